/** The leases and the waits of lite topics: which clock ends them, and how the tools show them. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { examineGroup } from '../../../ts/doctor/group.js'
import type { GroupLimitSettings, MessageState } from '../../../ts/index.js'
import { VirtualClock, startServer } from '../../../ts/index.js'
import { EXPIRED, LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { startConsumer } from '../../support/checks/lite-consumers.js'
import { numbers, setUp } from '../../support/checks/lite-topics.js'
import { until } from '../../support/until.js'
import { LiteWorker } from '../helpers/lite-worker.js'

const HOUR = 3_600_000

/** A wildcard group on a server whose clock is a day behind, so that the tools take every message for old. */
async function setUpGroup(limits: GroupLimitSettings = {}) {
  const clock = new VirtualClock(Date.now() - 24 * HOUR)
  const server = await startServer({ clock })
  const t = await setUp(server)
  const { topic } = t.at
  const group = 'workers'
  await t.admin.apply({ groups: { [group]: { liteParent: topic, liteMode: 'wildcard', ...limits } } })
  return {
    ...t,
    clock,
    options: { ...t.at, consumerGroup: group },
    lag: () => t.admin.groups.lag(group),
    findings: async () => JSON.stringify(await examineGroup(t.admin, group, undefined, 0)),
    job: async (liteTopic: string) => (await t.producer.send({ topic, liteTopic, body: 'job' })).msgId,
    reaches: (id: string, state: MessageState) =>
      until(`the job is ${state}`, async () => {
        const [status] = await t.admin.messages.status(topic, { id }, { group })
        return status?.state === state && status
      }),
    async [Symbol.asyncDispose]() {
      await t[Symbol.asyncDispose]()
      await server.shutdown()
    }
  }
}

describe('a virtual clock', () => {
  for (const [which, renewals] of [
    ['a new lease', 0],
    ['a renewed lease', 3]
  ] as const) {
    it(`ends the wait of a lite topic, but not ${which} of a connected member`, async () => {
      await using t = await setUpGroup()
      const calls: string[] = []
      let renewed = 0
      let isFinished = false
      const rpcHook = {
        doBeforeRequest() {},
        doAfterResponse(_address: string, { extFields }: { extFields: Record<string, unknown> }) {
          if (extFields['renews'] === true && extFields['extraInfo'] !== undefined) renewed++
        }
      }
      const options = { ...t.options, rpcHook, invisibleTimeMs: renewals > 0 ? 2_000 : 30_000 }
      await using _ = await startConsumer(options, async (_message, context) => {
        calls.push(context.liteTopic)
        if (context.liteTopic === 'suspended') return context.suspend(HOUR)
        await until('the test ends', () => isFinished)
      })
      try {
        const running = await t.job('running')
        const suspended = await t.job('suspended')
        await until('both have started', () => calls.length === 2)
        await until('the broker has the wait', async () => (await t.reaches(suspended, 'waiting')).detail)
        await until('the lease is renewed', () => renewed >= renewals)
        t.clock.advance(HOUR + 1_000)
        // A lease that had expired would be due before the wait, so its lite topic would be delivered first.
        await until('the wait has ended', () => calls.lastIndexOf('suspended') > 1)
        const [status] = await t.admin.messages.status(t.at.topic, { id: running })
        assert.deepEqual([status?.state, status?.attempts], ['running', 1])
      } finally {
        isFinished = true
      }
    })
  }

  it('that stands still does not hold up a retry whose back-off has passed in real time', async () => {
    await using t = await setUpGroup()
    await t.job('a')
    const calls: number[] = []
    const options = { ...t.options, retry: { backoff: 1_200 }, onError: allow(LISTENER_FAILURE) }
    await using _ = await startConsumer(options, () => {
      if (calls.push(performance.now()) === 1) throw new Error('no good')
    })
    await until('it is retried', () => calls.length === 2)
    assert.ok(calls[1]! - calls[0]! >= 1_200)
  })

  it('ends the lease of a member once it has crashed', async () => {
    await using t = await setUpGroup()
    const id = await t.job('a')
    {
      await using worker = new LiteWorker({ ...t.options, invisibleTimeMs: HOUR })
      await until('it has started', () => worker.started.length === 1)
      t.clock.advance(HOUR)
      await t.reaches(id, 'running')
    }
    await until('the broker has ended the lease', async () => {
      t.clock.advance(1_000)
      return (await t.lag()).inflight.eq(0)
    })
    assert.equal((await t.reaches(id, 'retrying')).attempts, 1)
  })
})

it('a suspension that is too long is cut to three days, and uses no attempt', async () => {
  await using t = await setUpGroup()
  const id = await t.job('a')
  const calls: number[] = []
  await using _ = await startConsumer(t.options, ({ reconsumeTimes }, context) => {
    if (calls.push(reconsumeTimes) === 1) context.suspend(30 * 24 * HOUR)
  })
  await until('the broker has the wait', async () => (await t.reaches(id, 'waiting')).detail)
  t.clock.advance(72 * HOUR)
  await until('it runs again', () => calls.length === 2)
  assert.deepEqual(calls, [0, 0])
})

describe('a purge', () => {
  for (const when of ['during its wait', 'during its call'] as const) {
    it(`that removes a job ${when} does not leave the next job waiting`, async () => {
      await using t = await setUpGroup()
      const purge = () =>
        t.admin.topics.purge(t.at.topic, { before: t.clock.now.getTime() + 1_000, includeWaiting: true })
      const id = await t.job('a')
      const calls: string[] = []
      await using _ = await startConsumer({ ...t.options, onError: allow(EXPIRED) }, async ({ body }, context) => {
        if (calls.length === 0) context.suspend(HOUR)
        if (calls.length === 0 && when === 'during its call') await purge()
        calls.push(String(body))
      })
      await until('it has had its call', () => calls.length === 1)
      if (when === 'during its wait') {
        await until('the broker has the wait', async () => (await t.reaches(id, 'waiting')).detail)
        await purge()
      }
      await t.send('a', 'next')
      await until('the next job has run', () => {
        // The broker's upkeep follows this clock. All steps together are far less than the wait.
        t.clock.advance(100)
        return calls.length === 2
      })
      assert.deepEqual(calls, ['job', 'next'])
    })
  }
})

describe('the tools', () => {
  it('show the attempts, the failure and the next attempt of a lite job whose back-off the broker holds', async () => {
    await using t = await setUpGroup()
    const [id, next] = [await t.job('a'), await t.job('a')]
    let isFinished = false
    const options = { ...t.options, retry: { backoff: () => HOUR }, onError: allow(LISTENER_FAILURE) }
    await using _ = await startConsumer(options, async ({ reconsumeTimes }) => {
      if (reconsumeTimes === 0 && !isFinished) throw new Error('no good')
      await until('it may finish', () => isFinished)
    })
    const { attempts, failure, nextAttemptAt } = await t.reaches(id, 'retrying')
    assert.deepEqual([attempts, failure?.message], [1, 'no good'])
    assert.equal(Math.round((nextAttemptAt! - t.clock.now.getTime()) / 60_000), 60)
    assert.match((await t.reaches(next, 'waiting')).detail!, /^lite topic a waits until /)
    t.clock.advance(HOUR)
    const running = await t.reaches(id, 'running')
    const findings = await t.findings()
    isFinished = true
    assert.match(findings, /its consumers are at work/)
    assert.deepEqual([running.attempts, running.failure?.message], [2, 'no good'])
    await t.reaches(next, 'done')
  })

  it('name the rate that keeps the old messages of a lite group waiting', async () => {
    await using t = await setUpGroup({ rateLimit: 0.02 })
    for (const tenant of numbers(3)) await t.job(tenant)
    await using _ = await startConsumer(t.options, () => {})
    await until('one is done', async () => (await t.lag()).lag.eq(2))
    const findings = await t.findings()
    assert.match(findings, /it is at its limit of 1 in 50 s.*--rate-limit raises the limit/)
    assert.doesNotMatch(findings, /consumers run/)
  })

  it('take a suspended tenant neither for fetched nor for overdue, until its wait ends', async () => {
    await using t = await setUpGroup()
    await t.send('a', ...numbers(40))
    {
      let calls = 0
      await using _ = await startConsumer(t.options, (_message, context) => {
        calls++
        context.suspend(HOUR)
      })
      await until('nothing is fetched any more', async () => calls > 0 && (await t.lag()).inflight.eq(0))
    }
    assert.match(await t.findings(), /"lite group workers has 40 messages waiting; its members are unknown"/)
    t.clock.advance(HOUR)
    await until('the missing consumers are reported', async () =>
      /check that its consumers run/.test(await t.findings())
    )
  })
})
