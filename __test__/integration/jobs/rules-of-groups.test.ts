/** What a group of workers promises, whether it pops a topic or the lite topics of a parent. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { describe, it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { MAX_WAIT_MS, TICK_MS } from '../../../ts/consumer/pop/leases.js'
import type { MessageExt, RPCHook } from '../../../ts/index.js'
import { MessagesExpiredError, NonRetryableError } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import {
  DELIVERY_LIMIT,
  KILLED,
  LISTENER_FAILURE,
  OUTAGE,
  allow,
  allowInFile
} from '../../support/background-errors.js'
import { DAY_MS, HOUR_MS, SMALL_FILES } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'
import type { GroupKind, JobQueue } from '../helpers/job-queue.js'
import { GROUP, GROUP_KINDS, TOPIC, startJobQueue } from '../helpers/job-queue.js'

allowInFile(OUTAGE)

const ONE_WORKER = { consumeThreadMax: 1 }
const FAILS = { onError: allow(LISTENER_FAILURE) }
const POPS = new Set<number>([RequestCode.POP_MESSAGE, RequestCode.POP_LITE_MESSAGE])
const LOG_LIMIT = { ...SMALL_FILES, commitLogMaxBytes: 4 * SMALL_FILES.mappedFileSizeCommitLog }

const firstAttempts = (jobs: readonly string[]): string[] => jobs.map(job => `${job} 0`).toSorted()

/** The pops of a group's retry topic wait for a second only. */
function isLongPoll({ extFields }: { extFields?: Record<string, unknown> }): boolean {
  return Number(extFields?.['pollTime']) > 1_000
}

/** A job that runs until its worker shuts down. */
async function endless(_job: MessageExt, { signal }: { readonly signal?: AbortSignal }): Promise<void> {
  if (!signal!.aborted) await once(signal!, 'abort')
}

function failsOnce(name: string) {
  return ({ body, reconsumeTimes }: MessageExt): void => {
    if (String(body) === name && reconsumeTimes === 0) throw new Error('no good')
  }
}

/** Adds jobs of different tenants until each of two brokers has at least `count`. */
async function addToBothBrokers(queue: JobQueue, count: number): Promise<string[]> {
  const [jobs, counts] = [new Array<string>(), new Map<string, number>()]
  while (counts.size < 2 || Math.min(...counts.values()) < count) {
    jobs.push(`tenant${jobs.length}-0`)
    const brokerName = await queue.add(jobs.at(-1)!)
    counts.set(brokerName, (counts.get(brokerName) ?? 0) + 1)
  }
  return jobs
}

async function deadLetterOf({ admin }: JobQueue): Promise<MessageExt> {
  return until('there is a dead letter', async () => {
    for await (const letter of admin.messages.deadLetters(GROUP)) return letter
    return undefined
  })
}

/** Fills the log with another topic, until the files with the jobs so far are deleted. */
async function flood(queue: JobQueue): Promise<void> {
  const fileBytes = SMALL_FILES.mappedFileSizeCommitLog
  const send = () => queue.producer.send({ topic: 'Filler', body: randomBytes(fileBytes / 4) })
  const jobsEnd = Number.parseInt((await send()).offsetMsgId.slice(-16), 16)
  for (let sent = 0; sent < 24; sent++) await send()
  await queue.passUntil('the files are deleted', 11_000, async () => (await queue.logStart()) > jobsEnd)
  await queue.passUntil('the broker has reported that', 1_000, () =>
    queue.events.some(line => /Filler/.test(line) && /unread/.test(line))
  )
}

function handingBack(kind: GroupKind): void {
  it('leaves the jobs that a busy worker has not started to a free one, with all their attempts', async () => {
    await using queue = await startJobQueue(kind, { brokers: ['other'] })
    const jobs = await addToBothBrokers(queue, 1)
    await queue.startWorker(endless, ONE_WORKER)
    await until('the first worker is busy', () => queue.calls.length === 1)
    await queue.startWorker()
    await until('all have started', () => queue.calls.length >= jobs.length)
    assert.deepEqual(queue.calls.toSorted(), firstAttempts(jobs))
  })

  it('gives a worker with long jobs those of each broker in turn', async () => {
    await using queue = await startJobQueue(kind, { brokers: ['other'] })
    await addToBothBrokers(queue, 4)
    const brokers: string[] = []
    await queue.startWorker((job, context) => {
      // Such a job outlasts the time for which the worker keeps another one.
      return brokers.push(job.brokerName) < 4 ? pause(MAX_WAIT_MS + 2 * TICK_MS) : endless(job, context)
    }, ONE_WORKER)
    await until('four have started', () => brokers.length === 4)
    assert.equal(new Set(brokers).size, 2)
  })

  it('has no pop of a busy worker waiting at any broker', async () => {
    await using queue = await startJobQueue(kind, { brokers: ['other'] })
    const waiting = new Set<object>()
    const rpcHook: RPCHook = {
      doBeforeRequest: (_address, request) => void (POPS.has(request.code) && waiting.add(request)),
      doAfterResponse: (_address, request) => void waiting.delete(request)
    }
    await queue.startWorker(endless, { ...ONE_WORKER, rpcHook })
    await until('it waits at both brokers', () => [...waiting].filter(isLongPoll).length >= 2)
    await queue.add('a0')
    // A long poll lasts 15 seconds.
    await until('its pops have ended', () => queue.calls.length === 1 && waiting.size === 0, { timeoutMs: 10_000 })
  })

  it('leaves the jobs of a paused worker to the others, with all their attempts', async () => {
    await using queue = await startJobQueue(kind)
    const jobs = ['a0', 'b0', 'c0', 'a1', 'b1', 'c1']
    const paused = await queue.startWorker(() => paused.pause(), { consumeThreadMax: 3 })
    paused.pause()
    await queue.add(...jobs)
    paused.resume()
    await until('it has paused', () => paused.paused)
    await queue.startWorker()
    await until('all have run', () => queue.calls.length >= jobs.length)
    assert.deepEqual(queue.calls.toSorted(), firstAttempts(jobs))
  })

  it('uses no attempt of a job that a shutdown interrupts', async () => {
    await using queue = await startJobQueue(kind)
    await queue.add('a0')
    const interrupted = await queue.startWorker(async (job, context) => {
      await endless(job, context)
      throw new Error('interrupted')
    }, FAILS)
    await until('it runs', () => queue.calls.length === 1)
    await interrupted.shutdown()
    await queue.startWorker()
    await queue.passUntil('it runs again', 100, () => queue.calls.length === 2)
    assert.deepEqual(queue.calls, ['a0 0', 'a0 0'])
  })
}

function waits(kind: GroupKind): void {
  it('cuts a back-off that is too long, and keeps it with its reason when the worker is gone', async () => {
    await using queue = await startJobQueue(kind)
    await queue.add('a0')
    const first = await queue.startWorker(failsOnce('a0'), { ...FAILS, retry: { backoff: 20 * DAY_MS } })
    const { nextAttemptAt } = await queue.reaches('a0', 'retrying')
    assert.equal(Math.round((nextAttemptAt! - queue.clock.now.getTime()) / HOUR_MS), kind.maxWaitMs / HOUR_MS)
    await first.shutdown()
    let reason: string | undefined
    await queue.startWorker(job => void (reason = job.failure?.message))
    queue.clock.advance(kind.maxWaitMs)
    await queue.passUntil('it runs again', 1_000, () => queue.calls.length === 2)
    assert.deepEqual([queue.calls, reason], [['a0 0', 'a0 1'], 'no good'])
  })

  it('does not count a job that waits for its retry as running', async () => {
    await using queue = await startJobQueue(kind)
    await queue.admin.groups.update(GROUP, { maxInFlight: 1 })
    await queue.add('a0')
    await queue.startWorker(failsOnce('a0'), { ...FAILS, retry: { backoff: HOUR_MS } })
    await until('it has failed', () => queue.calls.length === 1)
    await queue.add('b0')
    await until('the other job has run', () => queue.calls.length === 2)
    assert.deepEqual(queue.calls, ['a0 0', 'b0 0'])
  })
}

function attempts(kind: GroupKind): void {
  for (const [what, error, calls] of [
    ['has used its attempts', new Error('no good'), ['a0 0', 'a0 1']],
    ['throws a NonRetryableError', new NonRetryableError('no good'), ['a0 0']]
  ] as const) {
    it(`makes a dead letter with its reason of a job that ${what}`, async () => {
      await using queue = await startJobQueue(kind)
      await queue.add('a0')
      const onError = allow(/no good/)
      await queue.startWorker(() => Promise.reject(error), { retry: { attempts: 2, backoff: 10 }, onError })
      await queue.passUntil('it has had its calls', 100, () => queue.calls.length >= calls.length)
      assert.equal((await deadLetterOf(queue)).failure?.message, 'no good')
      assert.deepEqual([queue.calls, (await queue.reaches('a0', 'dead')).attempts], [calls, calls.length])
    })
  }

  it('uses an attempt of a job whose worker crashes', async () => {
    await using queue = await startJobQueue(kind)
    await queue.add('a0')
    const crashing = await queue.startWorker(endless, { onError: allow(KILLED) })
    await until('it runs', () => queue.calls.length === 1)
    await crashing.kill()
    await queue.startWorker(undefined, { retry: { attempts: 1 }, onError: allow(DELIVERY_LIMIT) })
    await queue.passUntil('it is given up', 5_000, () => queue.admin.messages.countDeadLetters(GROUP))
    assert.deepEqual([queue.calls, (await deadLetterOf(queue)).failure?.name], [['a0 0'], 'DeliveryLimitError'])
  })
}

function retention(kind: GroupKind): void {
  it('has no finished job reported as unread when the log reaches its limit', async () => {
    await using queue = await startJobQueue(kind, { config: LOG_LIMIT })
    // Too much for the share of a small topic, which the archive would keep.
    for (const tenant of 'abcabcab') {
      await queue.producer.send({ topic: TOPIC, body: randomBytes(20_000), ...kind.fieldsOf(tenant) })
    }
    await queue.startWorker()
    await until('all are finished', async () => queue.calls.length === 8 && (await queue.messages('lag')) === 0)
    await flood(queue)
    assert.deepEqual(
      queue.events.filter(line => line.includes(TOPIC) && /unread/.test(line)),
      []
    )
  })

  it('has its unfinished jobs spared when another topic floods the log', async () => {
    await using queue = await startJobQueue(kind, { config: LOG_LIMIT })
    const first = await queue.startWorker()
    await queue.add('a0', 'b0')
    await until('both have run', () => queue.calls.length === 2)
    await first.shutdown()
    await queue.add('a1', 'c0')
    await flood(queue)
    await queue.startWorker()
    await until('all have run', () => queue.calls.length >= 4)
    assert.deepEqual(queue.calls.toSorted(), firstAttempts(['a0', 'b0', 'a1', 'c0']))
  })

  it('counts jobs that are gone as expired and not as lag, and reports them to a worker', async () => {
    await using queue = await startJobQueue(kind)
    const first = await queue.startWorker()
    await queue.add('a0')
    await until('it has run', () => queue.calls.length === 1)
    await first.shutdown()
    // The group has never had a job of tenant b.
    await queue.add('a1', 'a2', 'b0')
    queue.clock.advance('1s')
    const before = queue.clock.now
    queue.clock.advance('1s')
    await queue.add('a3', 'b1')
    await queue.admin.topics.purge(TOPIC, { before })
    assert.deepEqual([await queue.messages('lag'), await queue.messages('expired')], [2, 3])
    const { lag, queues } = await queue.admin.groups.lag(GROUP)
    assert.deepEqual([lag.toNumber(), queues.flatMap(({ expired }) => expired?.toNumber() ?? [])], [2, [3]])
    let reported = 0
    const onError = (error: Error) => void (reported += error instanceof MessagesExpiredError ? error.count : NaN)
    await queue.startWorker(undefined, { onError })
    await until('the others have run', () => queue.calls.length >= 3)
    assert.deepEqual([reported, await queue.messages('expired')], [3, 0])
  })
}

function backlog(kind: GroupKind): void {
  it('has a lag of all jobs that run, wait for a worker or wait for their retry', async () => {
    await using queue = await startJobQueue(kind)
    await queue.add('a0')
    const run = (job: MessageExt, context: object) =>
      queue.calls.length === 1 ? failsOnce('a0')(job) : endless(job, context)
    await queue.startWorker(run, { ...ONE_WORKER, ...FAILS, retry: { backoff: HOUR_MS } })
    await queue.reaches('a0', 'retrying')
    await queue.add('b0', 'c0')
    await queue.reaches('b0', 'running')
    await queue.reaches('c0', 'waiting')
    assert.deepEqual([(await queue.admin.groups.lag(GROUP)).lag.toNumber(), await queue.messages('lag')], [3, 3])
  })
}

function deletion(kind: GroupKind): void {
  for (const [what, offsets, calls] of [
    ['resumes with its waiting retries after a deletion that keeps its offsets', false, ['b0 1', 'c0 0']],
    ['starts anew after a deletion with its offsets', true, ['a0 0', 'b0 0', 'c0 0']]
  ] as const) {
    it(`${what}, and a restart`, async () => {
      await using queue = await startJobQueue(kind)
      await queue.add('a0', 'b0')
      const first = await queue.startWorker(failsOnce('b0'), { ...FAILS, retry: { backoff: HOUR_MS } })
      await queue.reaches('a0', 'done')
      await queue.reaches('b0', 'retrying')
      await first.shutdown()
      await queue.add('c0')
      await queue.admin.groups.delete(GROUP, { offsets })
      await queue.restart()
      await queue.declare()
      queue.calls.length = 0
      await queue.startWorker()
      await queue.passUntil('the jobs have run', HOUR_MS / 4, () => queue.calls.length >= calls.length)
      await until('none is left', async () => (await queue.messages('lag')) === 0)
      assert.deepEqual(queue.calls.toSorted(), calls)
    })
  }
}

for (const [name, kind] of Object.entries(GROUP_KINDS)) {
  describe(name, { concurrency: 4 }, () => {
    for (const rules of [handingBack, waits, attempts, retention, backlog, deletion]) rules(kind)
  })
}
