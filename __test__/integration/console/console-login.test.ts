import assert from 'node:assert/strict'
import { createPrivateKey } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { startConsole } from '../../../ts/cli/console.js'
import { Terminal } from '../../../ts/cli/terminal.js'
import { Console } from '../../../ts/console/console.js'
import { type Server, startServer } from '../../../ts/index.js'
import { Cli } from '../../support/cli.js'
import { MemoryIo } from '../../support/memory-io.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { tlsFixture } from '../../support/tls.js'

function statusOf(url: string, auth?: string, method = 'GET'): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const options = { auth, method, ca: readFileSync(tlsFixture('ca.pem')) }
    request(url, options, response => resolve(response.resume().statusCode))
      .on('error', reject)
      .end()
  })
}

describe('the login of the console', () => {
  let server: Server
  before(async () => void (server = await startServer()))
  after(() => server.shutdown())

  const run = (flags: string[], password = ''): Cli =>
    new Cli(['console', '-n', server.nameServerAddress, '--console-port', '0', ...flags], {
      ROCKETMQ_CONSOLE_PASSWORD: password
    })

  it('guards the page and every route, over HTTPS', async () => {
    await using page = run(
      ['--console-login', 'ops', '--console-cert', tlsFixture('server.pem'), '--console-key', tlsFixture('server.key')],
      'sesame'
    )
    await page.untilServing()
    const [url] = /https:\S+/.exec(page.stdout)!
    for (const path of ['/', '/api/brokers']) {
      assert.deepEqual(
        await Promise.all(
          [undefined, 'ops:wrong', 'other:sesame', 'ops:sesame'].map(auth => statusOf(url + path, auth))
        ),
        [401, 401, 401, 200]
      )
    }
    assert.equal(await statusOf(`${url}/api/dead-letters/replay?group=g`, undefined, 'POST'), 401)
    assert.doesNotMatch(page.stdout + page.stderr, /sesame|warning/)
  })

  it('does not start half configured', async () => {
    await using noPassword = run(['--console-login', 'ops'])
    await noPassword.failsWith(/ROCKETMQ_CONSOLE_PASSWORD/)
    await using wrongKey = run(['--console-cert', tlsFixture('server.pem'), '--console-key', tlsFixture('client.key')])
    await wrongKey.failsWith(/client\.key: .*mismatch/)
  })

  it('is missed at start-up when the console is reachable from the network', async t => {
    t.mock.method(Console, 'start', async () => undefined)
    const io = new MemoryIo()
    await startConsole(new Terminal(io), [server.nameServerAddress], { consoleHost: '0.0.0.0' })
    assert.match(io.stderr.text, /reachable from the network without a login/)
  })
})

for (const mode of ['permissive', 'enforcing']) {
  it(`a broker and its console share an encrypted key (TLS ${mode})`, async () => {
    using directory = new TemporaryDirectory()
    const [cert, key, passphrase] = [tlsFixture('server.pem'), join(directory.path, 'server.key'), 'the passphrase']
    const plain = createPrivateKey(readFileSync(tlsFixture('server.key')))
    writeFileSync(key, plain.export({ type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase }))
    const flags = {
      port: '0',
      'name-server-port': '0',
      data: join(directory.path, 'data'),
      'tls-mode': mode,
      'tls-cert': cert,
      'tls-key': key,
      'console-port': '0',
      'console-cert': cert,
      'console-key': key
    }
    const words = Object.entries(flags).flatMap(([name, value]) => [`--${name}`, value])
    await using broker = new Cli(['broker', ...words], { ROCKETMQ_TLS_PASSPHRASE: passphrase })
    await broker.untilServing()
    assert.equal(await statusOf(`${/https:\S+/.exec(broker.stdout)![0]}/api/topics`), 200)
  })
}
