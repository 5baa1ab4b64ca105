import assert from 'node:assert/strict'
import { createPrivateKey } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { type Server, startServer } from '../../../ts/index.js'
import { ask } from '../../support/checks/console.js'
import { Cli } from '../../support/cli.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { tlsFixture } from '../../support/tls.js'

const CREDENTIALS = ['--access-key', 'shop', '--secret-key', 'sesame']
const HTTPS = ['--console-cert', tlsFixture('server.pem'), '--console-key', tlsFixture('server.key')]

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
    await using page = run(['--console-login', 'ops', ...HTTPS], 'sesame')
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

  it('tells a wrong password from a missing one', async () => {
    await using page = run(['--console-login', 'ops'], 'sesame')
    await page.untilServing()
    const [url] = /http:\S+/.exec(page.stdout)!
    assert.match((await ask(url)).text, /requires a login/)
    assert.match((await ask(url, { authorization: `Basic ${btoa('ops:guess')}` })).text, /password is wrong/)
  })

  it('does not start half configured', async () => {
    await using noPassword = run(['--console-login', 'ops'])
    await noPassword.failsWith(/ROCKETMQ_CONSOLE_PASSWORD/)
    await using wrongKey = run(['--console-cert', tlsFixture('server.pem'), '--console-key', tlsFixture('client.key')])
    await wrongKey.failsWith(/client\.key: .*mismatch/)
  })

  it('is needed beyond loopback, unless the console is opened on purpose', async () => {
    // Reserved for documentation, so a console that passes the check then fails to bind it.
    const foreign = ['--console-host', '192.0.2.1']
    await run(foreign).failsWith(/--console-login.*--allow-unsecured/)
    await run([...foreign, '--allow-unsecured']).failsWith(/cannot listen/)
    await run([...foreign, '--console-login', 'ops'], 'sesame').failsWith(/cannot listen/)
    // Its own secret key does not cross the network in plain text.
    await run([...foreign, ...CREDENTIALS]).failsWith(/--console-login/)
    await run([...foreign, ...CREDENTIALS, ...HTTPS]).failsWith(/cannot listen/)
  })

  it('is by default the user as which the console acts', async () => {
    await using page = run([...CREDENTIALS, ...HTTPS])
    await page.untilServing()
    const [url] = /https:\S+/.exec(page.stdout)!
    assert.deepEqual([await statusOf(url), await statusOf(url, 'shop:sesame')], [401, 200])
    assert.match(page.stdout, /log in as shop/)
    assert.doesNotMatch(page.stdout + page.stderr, /sesame/)

    await using open = run([...CREDENTIALS, ...HTTPS, '--allow-unsecured'])
    await open.untilServing()
    assert.equal(await statusOf(/https:\S+/.exec(open.stdout)![0]), 200)
  })

  it('stays in a broker with users, whatever --allow-unsecured is for', async () => {
    using directory = new TemporaryDirectory()
    const words = ['broker', '--port', '0', '--name-server-port', '0', '--data', directory.path, '--auth']
    const env = { ROCKETMQ_ACCESS_KEY: 'admin', ROCKETMQ_SECRET_KEY: 'the-secret-of-admin' }
    await using broker = new Cli([...words, '--allow-unsecured', '--console-port', '0', ...HTTPS], env)
    await broker.untilServing()
    const url = `${/https:\S+/.exec(broker.stdout)![0]}/api/topics`
    assert.deepEqual([await statusOf(url), await statusOf(url, 'admin:the-secret-of-admin')], [401, 200])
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
