/** `consume` as a look at a topic. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin, type Server, startServer } from '../../../ts/index.js'
import { Cli, spawnCli, succeeds } from '../../support/cli.js'
import { until } from '../../support/until.js'

describe('rocketmq-native consume', () => {
  const credentials = { accessKey: 'admin', secretKey: 'the-secret-of-admin' }
  let server: Server
  let admin: Admin
  before(async () => {
    server = await startServer({ auth: { admin: credentials } })
    admin = new Admin({ namesrvAddr: server.nameServerAddress, credentials })
    await admin.start()
    await succeeds(['send', '-t', 'Orders', '--tags', 'new', 'first'], env())
    await succeeds(['send', '-t', 'Orders', '--tags', 'paid', 'second'], env())
  })
  after(async () => {
    for (const each of [admin, server]) await each.shutdown()
  })
  const env = (user = 'admin') => ({
    NAMESRV_ADDR: server.nameServerAddress,
    ROCKETMQ_ACCESS_KEY: user,
    ROCKETMQ_SECRET_KEY: `the-secret-of-${user}`
  })

  it('prints what was just sent, and leaves no group behind even if it is killed', async () => {
    await using consume = spawnCli(['consume', '-t', 'Orders'], env())
    await consume.untilPrinted(/second/)
    await consume.interrupt('SIGKILL')
    assert.deepEqual([await admin.groups.list(), await admin.topics.groups('Orders')], [[], []])
  })

  it('needs only Sub on the topic, and filters by tag', async () => {
    await admin.access.createUser('guest', { password: 'the-secret-of-guest' })
    await admin.access.allow('User:guest', [{ resource: 'Topic:Orders', actions: ['Sub'], decision: 'Allow' }])
    const consume = await succeeds(['consume', '-t', 'Orders', '--tags', 'paid', '--count', '1'], env('guest'))
    assert.match(consume.stdout, /^\S+ \S+ paid second\n$/)
    assert.equal(consume.stderr, 'consumed 1 message\n')
  })

  for (const [topic, ...group] of [['Order'], ['Ordres', '-g', 'readers', '--from-first']] as const) {
    it(`says that topic ${topic} does not exist, names a similar one, and waits for it`, async () => {
      await using consume = new Cli(['consume', '-t', topic, '--count', '1', ...group], env())
      await until('it waits', () => consume.stderr.includes('waiting'))
      assert.match(consume.stderr, new RegExp(`^warning: topic ${topic} does not exist; did you mean Orders?\\?\n`))
      await succeeds(['send', '-t', topic, 'late'], env())
      assert.equal(await consume.exited(), 0)
      assert.match(consume.stdout, / late\n$/)
    })
  }
})
