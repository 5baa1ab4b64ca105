/** An ordinary user may not name a schedule, but a scheduled job that such a user runs again keeps its own. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Admin, type MessageExt, NonRetryableError } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { TestConsumer } from '../../support/clients/clients.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'
import { until } from '../../support/until.js'

const topic = 'Reports'
const SEND = 310

function listener(): never {
  throw new NonRetryableError('the database is down')
}

/** A schedule has sent one job, which is a dead letter of the group `g`. */
async function setUp() {
  const secured = await setUpSecured([topic, 'Other', '%DLQ%h'], { clock: 'virtual' })
  const { server, admin, namesrvAddr } = secured
  await secured.addUser('team', 'Allow All Topic:*', 'Allow All Group:*', 'Allow All Cluster:*')
  const team = new Admin({ namesrvAddr, credentials: keyOf('team') })
  await team.start()
  await team.schedules.set('nightly', { everyMs: 60_000, message: { topic, body: 'job' } })
  const options = { topic, consumerGroup: 'g', credentials: keyOf('team'), listener, onError: allow(LISTENER_FAILURE) }
  await using worker = await TestConsumer.start(server, options)
  server.clock.advance(60_000)
  await until('the job is a dead letter', async () => (await admin.messages.countDeadLetters('g')) === 1)
  await worker.consumer.shutdown()
  const last = async (name = topic): Promise<MessageExt> => {
    const all = []
    for await (const message of admin.messages.read(name)) all.push(message)
    return all.at(-1)!
  }
  const job = await last()
  assert.equal(job.schedule?.name, 'nightly')
  return {
    admin,
    team,
    job,
    last,
    /** Sends a message that claims to be from a schedule, and returns the schedule that it was stored with. */
    async claim(to: string, body: string, more: Record<string, string>) {
      const properties = Object.entries({ __SCHEDULE: 'forged', __SCHEDULE_DUE_MS: '1', ...more })
      const i = properties.map(([name, value]) => `${name}\u0001${value}\u0002`).join('')
      const header = { a: 'p', b: to, c: 'TBW102', d: 1, e: 0, f: 0, g: Date.now(), h: 0, i }
      assert.equal((await secured.signed('team', SEND, header, body)).code, 0)
      return (await last(to)).schedule
    },
    async [Symbol.asyncDispose]() {
      await team.shutdown()
      await secured[Symbol.asyncDispose]()
    }
  }
}

describe("the schedule of an ordinary user's copy", { concurrency: true }, () => {
  it('is that of the dead letter, also when the first message is gone', async () => {
    await using t = await setUp()
    await t.admin.topics.purge(topic, { before: 2 ** 45 })
    await t.team.messages.replay('g', { onlyGroup: false })
    const copy = await t.last()
    assert.notEqual(copy.msgId, t.job.msgId)
    assert.deepEqual(copy.schedule, t.job.schedule)
  })

  it('comes from the stored message, and only with its topic, tags and body', async () => {
    await using t = await setUp()
    for (const named of [{ __REPLAY_OF: `%DLQ%g/${t.job.msgId}` }, { __ORIGINAL_MSG_ID: t.job.msgId }]) {
      assert.deepEqual(await t.claim(topic, 'job', named), t.job.schedule)
      assert.equal(await t.claim(topic, 'another job', named), undefined)
      assert.equal(await t.claim(topic, 'job', { ...named, TAGS: 'other' }), undefined)
      assert.equal(await t.claim('Other', 'job', named), undefined)
    }
  })

  it('does not come from a dead letter that the user has made up', async () => {
    await using t = await setUp()
    assert.equal((await t.claim('%DLQ%h', 'job', { UNIQ_KEY: t.job.msgId, RETRY_TOPIC: topic }))?.name, 'forged')
    assert.equal(await t.claim(topic, 'job', { __REPLAY_OF: `%DLQ%h/${t.job.msgId}` }), undefined)
  })
})
