/** Limits for all members of a lite group together. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { GroupDetails } from '../../../ts/console/types.js'
import type { GroupLimitSettings, LiteTopicConsumerOptions, LiteTopicListener, Server } from '../../../ts/index.js'
import { VirtualClock, startServer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { ask, startConsole } from '../../support/checks/console.js'
import { startConsumer } from '../../support/checks/lite-consumers.js'
import { numbers, setUp } from '../../support/checks/lite-topics.js'
import { succeeds } from '../../support/cli.js'
import { gateway } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'
import { LiteWorker } from '../helpers/lite-worker.js'

async function startMembers(count: number, options: LiteTopicConsumerOptions, listener: LiteTopicListener) {
  const members = await Promise.all(
    numbers(count).map(instanceName => startConsumer({ ...options, instanceName }, listener))
  )
  return { [Symbol.asyncDispose]: async () => void (await Promise.all(members.map(each => each.shutdown()))) }
}

describe('the limits of a lite group', () => {
  const clock = new VirtualClock()
  let server: Server
  before(async () => void (server = await startServer({ clock })))
  after(() => server.shutdown())

  async function limited(limits: GroupLimitSettings) {
    const t = await setUp(server)
    const consumerGroup = `of-${t.at.topic}`
    await t.admin.apply({ groups: { [consumerGroup]: { liteParent: t.at.topic, liteMode: 'wildcard', ...limits } } })
    return { ...t, options: { ...t.at, consumerGroup } }
  }

  /** A job that a limit has failed to hold back starts before one of a group that is only created now. */
  async function untilAnotherGroupHasRun(): Promise<void> {
    await using t = await limited({})
    await t.send('marker', 'job')
    let hasRun = false
    await using _ = await startConsumer(t.options, () => void (hasRun = true))
    await until('the other group has run its job', () => hasRun)
  }

  it('hold for three workers together, also after one has crashed', async () => {
    await using t = await limited({ maxInFlight: 3, rateLimit: 5 })
    for (const tenant of numbers(10)) await t.send(tenant, ...numbers(3))
    await using crashing = new LiteWorker({ ...t.options, consumeThreadMax: 1 })
    await until('the first worker has a job', () => crashing.started.length === 1)
    const { passed, open } = gateway()
    const startsBySecond = new Map<number, number>([[clock.now.getTime(), 1]])
    const done: string[] = []
    let [running, most] = [0, 0]
    await using _ = await startMembers(2, t.options, async ({ body }, { liteTopic }) => {
      startsBySecond.set(clock.now.getTime(), (startsBySecond.get(clock.now.getTime()) ?? 0) + 1)
      most = Math.max(most, ++running)
      await passed
      running--
      done.push(`${liteTopic} ${body}`)
    })
    try {
      await until('the others have two', () => running === 2)
      await crashing.kill()
      await untilAnotherGroupHasRun()
      assert.equal(most, 2, 'the job of the crashed worker still counts')
    } finally {
      open()
    }
    // Each second allows five starts, and the crashed worker's tenant comes last, when its lease has ended.
    for (const count of [4, 9, 14, 19, 24, 27]) {
      await until(`${count} are done`, () => done.length >= count)
      await untilAnotherGroupHasRun()
      assert.equal(done.length, count)
      clock.advance(count < 27 ? 1_000 : 30_000)
    }
    await until('all are done', () => done.length === 30)
    assert.deepEqual([most <= 3, Math.max(...startsBySecond.values())], [true, 5])
    for (const tenant of numbers(10)) {
      const own = done.filter(job => job.startsWith(`${tenant} `))
      assert.deepEqual(own, [`${tenant} 0`, `${tenant} 1`, `${tenant} 2`])
    }
  })

  it('do not count a tenant that waits, however briefly', async () => {
    await using t = await limited({ maxInFlight: 1 })
    await t.send('waits', 'job')
    const calls: string[] = []
    await using _ = await startConsumer(t.options, async (_message, context) => {
      if (calls.push(context.liteTopic) > 1) return
      await t.send('other', 'job')
      context.suspend(900)
    })
    await until('the next call', () => calls.length >= 2)
    assert.deepEqual(calls.slice(0, 2), ['waits', 'other'])
  })

  it('count a retry toward the rate, however short its back-off', async () => {
    await using t = await limited({ rateLimit: 1 })
    await t.send('a', 'fails')
    const attempts: number[] = []
    const options = { ...t.options, retry: { backoff: 0 }, onError: allow(LISTENER_FAILURE) }
    await using _ = await startConsumer(options, ({ reconsumeTimes }) => {
      if (attempts.push(reconsumeTimes) < 3) throw new Error('no good')
    })
    for (const count of [1, 2, 3]) {
      await until(`attempt ${count}`, () => attempts.length >= count)
      await untilAnotherGroupHasRun()
      assert.deepEqual(attempts, [0, 1, 2].slice(0, count))
      clock.advance(1_000)
    }
  })

  it('are set on the command line, and the tools name the one that is reached', async () => {
    await using t = await setUp(server)
    const { topic, namesrvAddr } = t.at
    const output = async (line: string) => (await succeeds([...line.split(' '), '-n', namesrvAddr])).stdout
    await output(`groups create Tools --lite-parent ${topic} --lite-mode wildcard --max-in-flight 2`)
    for (const tenant of numbers(5)) await t.send(tenant, 'job')
    await using worker = new LiteWorker({ ...t.at, consumerGroup: 'Tools' })
    await until('two are running', () => worker.started.length === 2)
    const limits = { maxInFlight: 2, reached: 'maxInFlight' }
    assert.deepEqual((await t.admin.groups.lag('Tools')).limits, limits)
    assert.match(await output('lag'), /^group Tools: messages wait at the group's limit of 2 in flight$/m)
    const served = await startConsole(namesrvAddr)
    const page = await ask(`${served.url}/api/group?group=Tools`).finally(() => served.close())
    assert.deepEqual((JSON.parse(page.text) as GroupDetails).limits, limits)
    await t.admin.groups.update('Tools', { maxInFlight: null })
    await until('all are running', () => worker.started.length === 5)
  })
})
