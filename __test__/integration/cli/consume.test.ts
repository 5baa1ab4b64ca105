/** `consume` as a look at a topic. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { type Server, startServer } from '../../../ts/index.js'
import { Cli, succeeds } from '../../support/cli.js'
import { until } from '../../support/until.js'

describe('rocketmq-native consume', () => {
  const credentials = { accessKey: 'admin', secretKey: 'the-secret-of-admin' }
  let server: Server
  before(async () => {
    server = await startServer({ auth: { admin: credentials } })
    await succeeds(['send', '-t', 'Orders', '--tags', 'new', 'first'], env())
    await succeeds(['send', '-t', 'Orders', '--tags', 'paid', 'second'], env())
  })
  after(() => server.shutdown())
  const env = () => ({
    NAMESRV_ADDR: server.nameServerAddress,
    ROCKETMQ_ACCESS_KEY: credentials.accessKey,
    ROCKETMQ_SECRET_KEY: credentials.secretKey
  })

  it('resumes where its last run stopped, and what it leaves unread is no problem', async () => {
    const consume = async () =>
      (await succeeds(['consume', '-t', 'Orders', '--from-first', '--count', '1'], env())).stdout
    const printed = [await consume(), await consume()].map(line => line.trim().split(' ').at(-1))
    assert.deepEqual(printed.toSorted(), ['first', 'second'])
    await succeeds(['send', '-t', 'Orders', 'unread'], env())
    assert.match((await succeeds(['doctor'], env())).stdout, /no problem in 1 consumer group/)
  })

  for (const [topic, ...group] of [
    ['Order', '--from-first'],
    ['Ordres', '-g', 'readers', '--from-first']
  ] as const) {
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
