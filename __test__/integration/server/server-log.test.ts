import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import { Admin } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { keyOf } from '../../support/servers/secured-setup.js'
import { Site } from '../../support/servers/site.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const data = mkdtempSync(join(tmpdir(), 'rocketmq-log-'))
after(() => rmSync(data, { recursive: true, force: true }))

/** The log of a broker that registers and then receives a malformed frame. */
async function logOf(...flags: string[]): Promise<string[]> {
  await using server = cli('broker', '--port', '0', '--name-server-port', '0', '--data', data, ...flags)
  const { broker } = await server.untilServing()
  connect(Number(broker.split(':')[1]), '127.0.0.1')
    .on('error', () => undefined)
    .end(Buffer.alloc(16, 0xff))
  await until('the connection is logged', () => /connection from .*\n/.test(server.stderr))
  return server.stderr.trim().split('\n')
}

describe("the broker's log", () => {
  it('has one JSON object per line, with level, event and fields', async () => {
    const records = (await logOf('--log-format', 'json', '--log-level', 'debug')).map(line => JSON.parse(line))
    assert.deepEqual(new Set(records.map(record => record.level)), new Set(['DEBUG', 'INFO', 'WARN']))
    const refused = records.find(record => record.event === 'connection_refused')
    assert.match(refused.peer, /^127\.0\.0\.1:\d+$/)
    assert.ok(Date.parse(refused.timestamp) > 0)
  })

  it('has user, action, resource and result in the lines of the audit log', async () => {
    using directory = new TemporaryDirectory()
    const [root, conf] = [keyOf('root'), join(directory.path, 'broker.conf')]
    const first = JSON.stringify({ username: 'root', password: root.secretKey })
    writeFileSync(conf, `authenticationEnabled=true\nauthorizationEnabled=true\ninitAuthenticationUser=${first}\n`)
    const flags = ['--config', conf, '--data', join(directory.path, 'data'), '--log-format', 'json']
    await using server = cli('broker', '--port', '0', '--name-server-port', '0', ...flags)
    const { nameServer: namesrvAddr } = await server.untilServing()
    await using admin = new Admin({ namesrvAddr, credentials: root })
    await using shop = new Admin({ namesrvAddr, credentials: keyOf('shop') })
    await Promise.all([admin.start(), shop.start()])
    await admin.access.createUser('shop', { password: keyOf('shop').secretKey })
    await admin.topics.create('Orders')
    await admin.quotas.set({ user: 'shop' }, { maxTopics: 1 })
    await assert.rejects(shop.topics.storage('Orders'))
    await until('the refusal is logged', () => /access_refused.*\n/.test(server.stderr))
    const records = server.stderr.split('\n').filter(line => line.includes('"result"'))
    assert.deepEqual(
      records
        .map(line => JSON.parse(line))
        .map(({ user, action, resource, result }) => [user, action, resource, result].join(' ')),
      [
        'root AUTH_CREATE_USER User:shop accepted',
        'root UPDATE_AND_CREATE_TOPIC Topic:Orders accepted',
        'root SET_QUOTA User:shop accepted',
        'shop GET_TOPIC_STORAGE Topic:Orders refused'
      ]
    )
  })

  it('leaves out what is below the level', async () => {
    assert.match((await logOf('--log-level', 'warn')).join('\n'), /^\S+Z WARN connection from [^\n]+$/)
  })

  it('has no error while the first node of a new cluster waits for the others, and no warning of good news', async () => {
    await using site = await Site.plan()
    const [first, ...others] = site.nodes
    await first!.start(site.asCluster)
    await until('it waits', () => /WARN the broker waits for a controller/.test(first!.process!.stderr))
    assert.doesNotMatch(first!.process!.stderr, /ERROR/)
    await Promise.all(others.map(node => node.start(site.asCluster)))
    await until('the cluster is founded', () =>
      site.nodes.some(({ process }) => /INFO \S+ elected replica \d .* of epoch 1/.test(process!.stderr))
    )
  })
})
