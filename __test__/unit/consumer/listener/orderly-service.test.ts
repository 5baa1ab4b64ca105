import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { describe, it } from 'node:test'
import { CallGate } from '../../../../ts/consumer/listener/call-gate.js'
import type { OrderlyServiceOptions } from '../../../../ts/consumer/listener/orderly-service.js'
import { ConsumeOrderlyService } from '../../../../ts/consumer/listener/orderly-service.js'
import type { ConsumeOrderlyContext, OrderlyListenerResult } from '../../../../ts/consumer/listener/orderly-types.js'
import { ORDERLY_STATUSES, statusReader } from '../../../../ts/consumer/listener/results.js'
import { ConsumeStats } from '../../../../ts/consumer/queues/consume-stats.js'
import { ProcessQueue } from '../../../../ts/consumer/queues/process-queue.js'
import type { MessageExt } from '../../../../ts/message/message-ext.js'
import { viewRecords } from '../../../../ts/message/message-ext.js'
import { MessageQueue } from '../../../../ts/message/message-queue.js'
import { settle } from '../../../support/fakes/fake-remoting.js'
import { firstDeliveryAt, range, recordsAt } from '../../../support/fakes/records.js'
import { batchesOf } from '../../helpers/batching.js'
import { mockTimers, withEndlessSlices } from '../../helpers/mock-timers.js'

withEndlessSlices()

const FROM = { brokerName: 'a', offsetDelta: 0, minOffset: undefined, maxOffset: undefined, retryTopic: undefined }

/** `reconsumeTimes` of the record that the messages are made from. */
const DELIVERED = 2

/** A call of the listener that has not ended. */
interface Call {
  readonly offsets: number[]
  readonly context: ConsumeOrderlyContext
  end(result?: OrderlyListenerResult): Promise<void>
}

/** A service whose calls end when the test says so. */
class Fixture {
  readonly calls: Call[] = []
  readonly commits: number[] = []
  readonly dead: number[] = []
  readonly reports: string[] = []
  readonly service: ConsumeOrderlyService

  constructor(t: TestContext, options: Partial<OrderlyServiceOptions> = {}) {
    mockTimers(t)
    this.service = new ConsumeOrderlyService({
      listener: (messages, context) =>
        new Promise(resolve => {
          const end = (result?: OrderlyListenerResult): Promise<void> => {
            resolve(result)
            return settle()
          }
          this.calls.push({ offsets: messages.map(message => message.queueOffsetNumber), context, end })
        }),
      statusOf: statusReader(ORDERLY_STATUSES, false, () => undefined),
      keyOf: undefined,
      maxSpan: Infinity,
      concurrency: 20,
      timeoutMs: 900_000,
      suspendMs: () => 1_000,
      maxReconsumeTimes: Infinity,
      sendToDeadLetters: async message => void this.dead.push(message.queueOffsetNumber),
      commit: (_queue, offset) => this.commits.push(offset),
      report: (error, doing) => this.reports.push(`${doing}: ${error.message}`),
      ...options
    })
  }

  queue(queueId = 0): ProcessQueue {
    return new ProcessQueue(new MessageQueue('T', 'a', queueId), new ConsumeStats())
  }

  take(queue: ProcessQueue, offsets: number[], records = recordsAt(offsets)): void {
    const messages = viewRecords(records, FROM)
    queue.put(messages)
    this.service.take(messages, queue)
  }

  get offsets(): number[][] {
    return this.calls.map(call => call.offsets)
  }
}

/** The key of a message in these tests: whether its offset is odd; every tenth has none. */
function parity({ queueOffsetNumber: offset }: MessageExt): string | undefined {
  return offset % 10 === 0 ? undefined : String(offset % 2)
}

describe('an orderly listener', () => {
  it('has one call a queue at a time, several queues at once', async t => {
    const fixture = new Fixture(t)
    const [one, two] = [fixture.queue(0), fixture.queue(1)]
    fixture.take(one, [0, 1])
    fixture.take(two, [7])
    fixture.take(one, [2])
    await settle()
    assert.deepEqual(fixture.offsets, [[0], [7]])
    await fixture.calls[0]!.end()
    await fixture.calls[2]!.end('SUCCESS')
    assert.deepEqual(fixture.offsets, [[0], [7], [1], [2]])
    assert.deepEqual(fixture.commits, [1, 2])
  })

  it('gets a batch, and never more calls than consumeThreadMax', async t => {
    const fixture = new Fixture(t, { batching: batchesOf(3), concurrency: 1 })
    fixture.take(fixture.queue(0), range(0, 5), Buffer.concat(range(0, 5).map(firstDeliveryAt)))
    fixture.take(fixture.queue(1), [9])
    assert.deepEqual(fixture.offsets, [[0, 1, 2]])
    await fixture.calls[0]!.end()
    await fixture.calls[1]!.end()
    assert.deepEqual(fixture.offsets, [[0, 1, 2], [9], [3, 4]])
  })

  for (const [what, fail] of [
    ['returns SUSPEND_CURRENT_QUEUE_A_MOMENT', () => 'SUSPEND_CURRENT_QUEUE_A_MOMENT'],
    ['throws', () => assert.fail('no')],
    ['returns a misspelt status', () => 'SUSPEND']
  ] as [string, () => OrderlyListenerResult][]) {
    it(`that ${what} gets the same messages again after the pause, and nothing behind them before`, async t => {
      const times: number[] = []
      const seen: number[] = []
      const fixture = new Fixture(t, {
        listener: ([message]) => {
          seen.push(message!.queueOffsetNumber)
          times.push(message!.reconsumeTimes - DELIVERED)
          return seen.length < 3 ? fail() : undefined
        }
      })
      fixture.take(fixture.queue(), [4, 5])
      await settle()
      assert.deepEqual([seen, fixture.commits], [[4], []])
      t.mock.timers.tick(999)
      assert.deepEqual(seen, [4])
      t.mock.timers.tick(1)
      await settle()
      t.mock.timers.tick(1_000)
      assert.deepEqual(
        [seen, times],
        [
          [4, 4, 4, 5],
          [0, 1, 2, 0]
        ]
      )
      assert.deepEqual(fixture.commits, [5, 6])
    })
  }

  it('chooses the pause, from 10 ms to 30 s', async t => {
    const fixture = new Fixture(t)
    fixture.take(fixture.queue(), [0])
    for (const [given, pauseMs] of [
      [0, 10],
      [500, 500],
      [60_000, 30_000]
    ] as const) {
      const call = fixture.calls.at(-1)!
      const { length } = fixture.calls
      call.context.suspendCurrentQueueTimeMillis = given
      await call.end('SUSPEND_CURRENT_QUEUE_A_MOMENT')
      t.mock.timers.tick(pauseMs - 1)
      assert.equal(fixture.calls.length, length)
      t.mock.timers.tick(1)
      assert.equal(fixture.calls.length, length + 1)
    }
  })

  it('has a dead letter after maxReconsumeTimes, and goes on behind it', async t => {
    const fixture = new Fixture(t, { maxReconsumeTimes: DELIVERED + 1 })
    fixture.take(fixture.queue(), [0, 1])
    await fixture.calls[0]!.end('SUSPEND_CURRENT_QUEUE_A_MOMENT')
    assert.deepEqual(fixture.dead, [])
    t.mock.timers.tick(1_000)
    await fixture.calls[1]!.end('SUSPEND_CURRENT_QUEUE_A_MOMENT')
    assert.deepEqual([fixture.dead, fixture.commits, fixture.offsets], [[0], [1], [[0], [0], [1]]])
  })

  it('keeps a message that cannot become a dead letter', async t => {
    const fixture = new Fixture(t, { maxReconsumeTimes: 0, sendToDeadLetters: () => Promise.reject(new Error('down')) })
    fixture.take(fixture.queue(), [0])
    await fixture.calls[0]!.end('SUSPEND_CURRENT_QUEUE_A_MOMENT')
    t.mock.timers.tick(1_000)
    assert.deepEqual([fixture.offsets, fixture.commits], [[[0], [0]], []])
    assert.match(fixture.reports[0]!, /to the dead letters: down/)
  })

  it('commits and rolls back by itself without autoCommit', async t => {
    const fixture = new Fixture(t)
    fixture.take(fixture.queue(), range(0, 6))
    for (const result of ['SUCCESS', 'COMMIT', 'SUCCESS', 'ROLLBACK'] as const) {
      const call = fixture.calls.at(-1)!
      call.context.autoCommit = false
      await call.end(result)
    }
    assert.deepEqual(fixture.commits, [2])
    t.mock.timers.tick(1_000)
    assert.deepEqual(fixture.offsets, [[0], [1], [2], [3], [2]])
  })

  it('ends with a call before it gets the queue from another offset', async t => {
    const fixture = new Fixture(t)
    const [before, after] = [fixture.queue(), fixture.queue()]
    fixture.take(before, [5, 6])
    before.dropped = true
    before.offsetReleased = true
    fixture.take(after, [2])
    assert.deepEqual(fixture.offsets, [[5]])
    await fixture.calls[0]!.end()
    assert.deepEqual([fixture.offsets, fixture.commits], [[[5], [2]], []])
  })

  it('gets nothing of a queue whose lock may be lost', async t => {
    const fixture = new Fixture(t)
    const queue = fixture.queue()
    queue.lock = { mq: queue.messageQueue, confirmedMs: Date.now(), holds: false, address: 'a:1', contested: false }
    fixture.take(queue, [0])
    assert.deepEqual(fixture.offsets, [])
  })

  it('is waited for at the end, and gets nothing more', async t => {
    const fixture = new Fixture(t)
    fixture.take(fixture.queue(), [0, 1])
    const stopped = fixture.service.stop(500)
    await fixture.calls[0]!.end()
    assert.deepEqual([await stopped, fixture.offsets, fixture.commits], [true, [[0]], [1]])
  })
})

describe('an orderly listener by key', () => {
  it('has one call a key at a time, several keys of a queue at once, and no order for those without one', async t => {
    const fixture = new Fixture(t, { keyOf: parity })
    fixture.take(fixture.queue(), [1, 2, 3, 4, 10, 20])
    await settle()
    assert.deepEqual(fixture.offsets, [[1], [2], [10], [20]])
    await fixture.calls[1]!.end()
    assert.deepEqual(fixture.offsets.slice(4), [[4]])
    assert.deepEqual(fixture.commits, [1], 'the offset stays at the first message that is not done')
    await fixture.calls[0]!.end()
    assert.deepEqual(fixture.offsets.slice(5), [[3]])
    assert.deepEqual(fixture.commits, [1, 3])
  })

  it('holds up one key alone when it fails', async t => {
    const fixture = new Fixture(t, { keyOf: parity })
    fixture.take(fixture.queue(), [1, 2, 3, 4])
    await fixture.calls[0]!.end('SUSPEND_CURRENT_QUEUE_A_MOMENT')
    await fixture.calls[1]!.end()
    await fixture.calls[2]!.end()
    assert.deepEqual(fixture.offsets, [[1], [2], [4]])
    t.mock.timers.tick(1_000)
    await fixture.calls[3]!.end()
    assert.deepEqual(fixture.offsets, [[1], [2], [4], [1], [3]])
    assert.equal(fixture.commits.at(-1), 3)
  })

  it('keeps the order of messages whose key cannot be found', t => {
    const fixture = new Fixture(t, { keyOf: () => assert.fail('no key') })
    fixture.take(fixture.queue(), [1, 2])
    assert.deepEqual(fixture.offsets, [[1]])
    assert.match(fixture.reports[0]!, /finding the ordering key .*no key/)
  })
})

/** Message 1 runs, 3 and 5 wait behind it, 6 is finished, and 7 lies beyond all that has started. */
async function withGaps(t: TestContext) {
  const fixture = new Fixture(t, { keyOf: parity })
  const queue = fixture.queue()
  const offsets = [1, 3, 5, 6, 7]
  fixture.take(queue, offsets, Buffer.concat(offsets.map(firstDeliveryAt)))
  await settle()
  await fixture.calls[1]!.end()
  const pass = (ms: number): Promise<void> => (t.mock.timers.tick(ms), settle())
  return { fixture, queue, pass }
}

describe('the gaps of a queue that is given up', () => {
  const FAILURE = 'SUSPEND_CURRENT_QUEUE_A_MOMENT'

  it('are finished, also after a failure, and nothing beyond them starts', async t => {
    const { fixture, queue, pass } = await withGaps(t)
    void fixture.service.finishGaps(queue, 30_000)
    await fixture.calls[0]!.end(FAILURE)
    await pass(500)
    await pass(500)
    for (const index of [2, 3, 4]) await fixture.calls[index]!.end()
    await pass(100)
    assert.deepEqual([fixture.offsets, fixture.commits.at(-1), queue.dropped], [[[1], [6], [1], [3], [5]], 7, true])
  })

  for (const when of ['before', 'during'] as const) {
    it(`end at a message that has failed a second time ${when} the hand-over`, async t => {
      const { fixture, queue, pass } = await withGaps(t)
      await fixture.calls[0]!.end(FAILURE)
      await pass(1_000)
      if (when === 'during') void fixture.service.finishGaps(queue, 30_000)
      await fixture.calls[2]!.end(FAILURE)
      void fixture.service.finishGaps(queue, 30_000)
      await pass(100)
      assert.equal(queue.dropped, true)
    })
  }

  it('are left if the rate limit admits no call in time', async t => {
    const fixture = new Fixture(t, { keyOf: parity, rateLimit: { max: 2, intervalMs: 60_000 } })
    const queue = fixture.queue()
    fixture.take(queue, [1, 3, 4])
    await settle()
    void fixture.service.finishGaps(queue, 30_000)
    await settle()
    assert.equal(queue.dropped, true)
  })

  it('get half of the time of a shutdown, and then their calls are aborted', async t => {
    const { fixture, queue, pass } = await withGaps(t)
    void fixture.service.finishGaps(queue, 30_000)
    const stopped = fixture.service.stop(30_000)
    await fixture.calls[0]!.end()
    await pass(15_000)
    assert.equal(fixture.calls[2]!.context.signal.aborted, true)
    await fixture.calls[2]!.end()
    await pass(100)
    assert.deepEqual([await stopped, fixture.offsets], [true, [[1], [6], [3]]])
  })

  it('reach up to the last running call', async t => {
    const fixture = new Fixture(t, { keyOf: parity })
    const queue = fixture.queue()
    fixture.take(queue, [1, 3, 4, 5, 6])
    await settle()
    void fixture.service.finishGaps(queue, 30_000)
    for (const index of [0, 1, 2]) await fixture.calls[index]!.end()
    assert.deepEqual([fixture.offsets, fixture.commits.at(-1)], [[[1], [4], [3]], 5])
  })

  it('are left when their time is over', async t => {
    const { fixture, queue, pass } = await withGaps(t)
    void fixture.service.finishGaps(queue, 30_000)
    await pass(30_000)
    await fixture.calls[0]!.end()
    assert.deepEqual([fixture.offsets, queue.dropped], [[[1], [6]], true])
  })

  it('are left while the consumer is paused', async t => {
    const gate = new CallGate()
    const fixture = new Fixture(t, { keyOf: parity, gate })
    const queue = fixture.queue()
    fixture.take(queue, [1, 3, 4])
    await settle()
    gate.pause()
    assert.equal(fixture.service.finishGaps(queue, 30_000), undefined)
  })

  it('do not exist behind a failing message if the whole queue is ordered', async t => {
    const fixture = new Fixture(t)
    const queue = fixture.queue()
    fixture.take(queue, [1, 2, 3])
    await settle()
    await fixture.calls[0]!.end()
    await fixture.calls[1]!.end(FAILURE)
    assert.equal(fixture.service.finishGaps(queue, 30_000), undefined)
  })

  it('are waited for by a shutdown, which aborts only the calls that were running', async t => {
    const { fixture, queue, pass } = await withGaps(t)
    void fixture.service.finishGaps(queue, 30_000)
    const stopped = fixture.service.stop(30_000)
    await fixture.calls[0]!.end()
    await fixture.calls[2]!.end()
    const aborted = [0, 3].map(index => fixture.calls[index]!.context.signal.aborted)
    await fixture.calls[3]!.end()
    await pass(100)
    assert.deepEqual([await stopped, fixture.offsets, aborted], [true, [[1], [6], [3], [5]], [true, false]])
  })

  for (const when of ['before', 'during'] as const) {
    it(`end at a message that fails ${when} a shutdown`, async t => {
      const fixture = new Fixture(t, { keyOf: message => (message.queueOffsetNumber % 10 < 3 ? parity(message) : 'c') })
      const queue = fixture.queue()
      fixture.take(queue, [1, 2, 12, 13])
      await settle()
      if (when === 'before') await fixture.calls[0]!.end(FAILURE)
      void fixture.service.finishGaps(queue, 30_000)
      const stopped = fixture.service.stop(30_000)
      if (when === 'during') await fixture.calls[0]!.end(FAILURE)
      for (const index of [1, 2]) await fixture.calls[index]!.end()
      assert.deepEqual(fixture.offsets, [[1], [2], [13]])
      t.mock.timers.tick(100)
      assert.equal(await stopped, true)
    })
  }
})
