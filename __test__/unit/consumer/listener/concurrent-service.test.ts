import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe, it } from 'node:test'
import { CallGate } from '../../../../ts/consumer/listener/call-gate.js'
import type { ConsumeServiceOptions } from '../../../../ts/consumer/listener/concurrent-service.js'
import { ConsumeConcurrentlyService } from '../../../../ts/consumer/listener/concurrent-service.js'
import { CONCURRENT_STATUSES, statusReader } from '../../../../ts/consumer/listener/results.js'
import { ConsumeTimeoutError } from '../../../../ts/consumer/listener/timeout-error.js'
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

const NOTHING = (): void => undefined

interface Fixture {
  service: ConsumeConcurrentlyService
  queue: ProcessQueue
  commits: number[]
  reports: string[]
  submit(offsets: number[]): MessageExt[]
}

function setUp(options: Partial<ConsumeServiceOptions>): Fixture {
  const commits: number[] = []
  const reports: string[] = []
  const queue = new ProcessQueue(new MessageQueue('T', 'a', 0), new ConsumeStats())
  const service = new ConsumeConcurrentlyService({
    listener: () => undefined,
    statusOf: statusReader(CONCURRENT_STATUSES, false, () => undefined),
    concurrency: 20,
    isLastAttempt: async () => false,
    timeoutMs: 900_000,
    maxSpan: 2_000,
    sendMessageBack: async () => undefined,
    commit: (_queue, offset) => commits.push(offset),
    report: (_error, doing) => reports.push(doing),
    ...options
  })
  const submit = (offsets: number[]): MessageExt[] => {
    // A message that has failed twice would come alone.
    const records = options.batching ? Buffer.concat(offsets.map(firstDeliveryAt)) : recordsAt(offsets)
    const messages = viewRecords(records, FROM)
    queue.put(messages)
    service.take(messages, queue)
    return messages
  }
  return { service, queue, commits, reports, submit }
}

function offsetsOf(messages: readonly MessageExt[]): number[] {
  return messages.map(message => message.queueOffsetNumber)
}

describe('the listener', () => {
  it('goes on with other brokers while its group is disabled on one', async () => {
    const gate = new CallGate()
    const brokers: string[] = []
    const { service, submit } = setUp({
      gate,
      listener: (_, { messageQueue }) => void brokers.push(messageQueue.brokerName)
    })
    gate.setEnabled('a', false)
    submit([0, 1])
    service.take(viewRecords(recordsAt([0]), FROM), new ProcessQueue(new MessageQueue('T', 'b', 0), new ConsumeStats()))
    assert.deepEqual(brokers, ['b'])
    gate.setEnabled('a', true)
    await settle()
    assert.deepEqual(brokers, ['b', 'a', 'a'])
  })

  for (const [brokerChoosesQueues, expected] of [
    [false, ['T0:0', 'Quiet0:0', 'T1:0', 'Quiet0:1', 'T0:1', 'T1:1']],
    [true, ['T0:0', 'Quiet0:0', 'T0:1', 'Quiet0:1', 'T1:0', 'T1:1']]
  ] as const) {
    it(`is called for topics in turn, and for their queues ${brokerChoosesQueues ? "in the broker's order" : 'too'}`, async t => {
      mockTimers(t)
      const [gate, calls] = [new CallGate(), [] as string[]]
      const { service } = setUp({
        gate,
        brokerChoosesQueues,
        listener: async (messages, { messageQueue: mq }) =>
          void calls.push(`${mq.topic}${mq.queueId}:${offsetsOf(messages)[0]}`)
      })
      gate.pause()
      for (const mq of [
        new MessageQueue('T', 'a', 0),
        new MessageQueue('T', 'a', 1),
        new MessageQueue('Quiet', 'a', 0)
      ]) {
        service.take(viewRecords(recordsAt([0, 1]), FROM), new ProcessQueue(mq, new ConsumeStats()))
      }
      gate.resume()
      await settle()
      assert.deepEqual(calls, expected)
    })
  }

  it('is not called for an administrator while it is paused', async () => {
    const gate = new CallGate()
    const { service } = setUp({ gate, listener: () => assert.fail('called') })
    gate.pause()
    const { remark } = await service.consumeDirectly(viewRecords(recordsAt([0]), FROM)[0]!)
    assert.match(remark!, /the consumer is paused/)
  })

  it('is counted with its time and its outcomes', async t => {
    mockTimers(t)
    const outcomes: (() => ReturnType<ConsumeServiceOptions['listener']>)[] = [
      () => t.mock.timers.tick(4),
      () => 'RECONSUME_LATER',
      () => {
        throw new Error('no')
      },
      () => new Promise(resolve => setTimeout(() => resolve('CONSUME_SUCCESS'), 6))
    ]
    const { submit, queue } = setUp({ concurrency: 1, listener: () => outcomes.shift()!() })
    submit(range(0, 4))
    t.mock.timers.tick(6)
    await settle()
    const { calls, callMs, consumed, failed } = queue.stats
    assert.deepEqual({ calls, callMs, consumed, failed }, { calls: 4, callMs: 10, consumed: 2, failed: 2 })
  })

  it('gets at most consumeMessageBatchMaxSize messages a call, in order', () => {
    const calls: number[][] = []
    const { submit, commits } = setUp({
      batching: batchesOf(3),
      listener: messages => void calls.push(offsetsOf(messages))
    })
    submit(range(0, 7))
    assert.deepEqual(calls, [[0, 1, 2], [3, 4, 5], [6]])
    assert.deepEqual(commits, [3, 6, 7])
  })

  it('is called at most consumeThreadMax times at once', async () => {
    const open: (() => void)[] = []
    const { submit, commits } = setUp({
      concurrency: 3,
      listener: () => new Promise<void>(resolve => open.push(resolve))
    })
    submit(range(0, 5))
    await settle()
    assert.equal(open.length, 3)
    open[1]!()
    await settle()
    assert.equal(open.length, 4)
    assert.deepEqual(commits, [0])
    open[0]!()
    await settle()
    assert.equal(open.length, 5)
    assert.deepEqual(commits, [0, 2])
  })

  for (const [what, value] of [
    ['nothing', undefined],
    ['CONSUME_SUCCESS', 'CONSUME_SUCCESS'],
    ['a promise of nothing', Promise.resolve()]
  ] as const) {
    it(`that returns ${what} is done with its messages`, async () => {
      const { submit, commits } = setUp({ listener: () => value })
      submit([4])
      await settle()
      assert.deepEqual(commits, [5])
    })
  }

  const failing: [string, ConsumeServiceOptions['listener']][] = [
    ['returns RECONSUME_LATER', () => 'RECONSUME_LATER'],
    ['resolves to RECONSUME_LATER', async () => 'RECONSUME_LATER' as const],
    ['throws', () => assert.fail('no')],
    ['rejects', async () => assert.fail('no')]
  ]
  for (const [what, listener] of failing) {
    it(`that ${what} gives its messages back to the broker, with the delay level it set`, async () => {
      const back: [number, number][] = []
      const { submit, commits, queue } = setUp({
        listener: (messages, context) => {
          context.delayLevelWhenNextConsume = 4
          return listener(messages, context)
        },
        sendMessageBack: async (message, level) => void back.push([message.queueOffsetNumber, level])
      })
      submit([4])
      await settle()
      assert.deepEqual(back, [[4, 4]])
      assert.deepEqual(commits, [5])
      assert.equal(queue.messageCount, 0)
    })
  }

  for (const [what, value] of [
    ["'RECONSUME_LATTER'", 'RECONSUME_LATTER'],
    ["'CONSUME_UNSUCCESS'", 'CONSUME_UNSUCCESS'],
    ["'retry'", Promise.resolve('retry')]
  ] as const) {
    it(`that returns ${what} has failed, and is told what it returned`, async () => {
      const back: number[] = []
      const errors: string[] = []
      const { submit, queue } = setUp({
        listener: () => value as unknown as undefined, // what a program in JavaScript may return
        sendMessageBack: async message => void back.push(message.queueOffsetNumber),
        report: (error, doing) => errors.push(`${doing}: ${error.message}`)
      })
      submit([4])
      await settle()
      assert.deepEqual([back, queue.stats.failed], [[4], 1])
      assert.equal(errors.length, 1)
      assert.ok(errors[0]!.startsWith('the message listener (MessageQueue [topic=T'))
      assert.ok(errors[0]!.includes(`must be nothing, CONSUME_SUCCESS or RECONSUME_LATER, not ${what};`), errors[0])
    })
  }

  it('that returns a value that is not meant as a status has succeeded', async () => {
    const values = [null, false, 1, '', 'OK', 'committed', 'order-17', [undefined], Promise.resolve({ rowCount: 1 })]
    const { submit, queue } = setUp({ listener: ([message]) => values[message!.queueOffsetNumber] as never })
    submit([...values.keys()])
    await settle()
    assert.deepEqual([queue.stats.consumed, queue.stats.failed], [values.length, 0])
  })

  for (const [field, value] of [
    ['ackIndex', NaN],
    ['ackIndex', '0'],
    ['ackIndex', 0.5],
    ['ackIndex', -2],
    ['delayLevelWhenNextConsume', '3'],
    ['delayLevelWhenNextConsume', undefined]
  ] as const) {
    it(`that sets ${field} to ${JSON.stringify(value) ?? value} of ${typeof value} has failed, and is told so`, async () => {
      const back: [number, number][] = []
      const errors: string[] = []
      const { submit } = setUp({
        batching: batchesOf(2),
        listener: (_messages, context) => void Object.assign(context, { [field]: value }),
        sendMessageBack: async (message, level) => void back.push([message.queueOffsetNumber, level]),
        report: error => errors.push(error.message)
      })
      submit([1, 2])
      await settle()
      assert.deepEqual(back, [
        [1, 0],
        [2, 0]
      ])
      assert.match(errors.join(), new RegExp(`^${field} must be .*the messages count as failed$`))
    })
  }

  it('that sets ackIndex is done with the messages up to it', async () => {
    const back: number[] = []
    const { submit, commits } = setUp({
      batching: batchesOf(4),
      listener: (_messages, context) => {
        context.ackIndex = 1
      },
      sendMessageBack: async message => void back.push(message.queueOffsetNumber)
    })
    submit(range(0, 4))
    await settle()
    assert.deepEqual(back, [2, 3])
    assert.deepEqual(commits, [2, 4])
  })

  it('gets no message of a queue that was dropped, and what it is at counts until the offset is given up', async () => {
    let finish = NOTHING
    const seen: number[] = []
    const { submit, commits, queue } = setUp({
      concurrency: 1,
      listener: messages => {
        seen.push(...offsetsOf(messages))
        return new Promise<void>(resolve => (finish = resolve))
      }
    })
    submit([1, 2, 3])
    finish()
    await settle()
    queue.dropped = true
    let isQuiet = false
    const quiet = queue.drain(60_000).then(() => (isQuiet = true))
    await settle()
    assert.deepEqual([seen, commits, isQuiet], [[1, 2], [2], false])
    finish()
    await quiet
    assert.deepEqual(
      [seen, commits],
      [
        [1, 2],
        [2, 3]
      ]
    )
  })

  for (const outcome of ['CONSUME_SUCCESS', 'RECONSUME_LATER'] as const) {
    it(`changes nothing by ${outcome} for a queue whose offset was given up`, async () => {
      let finish = NOTHING
      const back: number[] = []
      const { submit, commits, queue } = setUp({
        listener: () => new Promise(resolve => (finish = () => resolve(outcome))),
        sendMessageBack: async message => void back.push(message.queueOffsetNumber)
      })
      submit([1])
      queue.offsetReleased = true
      finish()
      await queue.drain(60_000)
      assert.deepEqual([commits, back, queue.stats.consumed, queue.stats.failed], [[], [], 0, 0])
    })
  }
})

describe('a message the broker does not take back', () => {
  it('is reported, stays, holds the offset, and comes again after 5 s with one more reconsume time', async t => {
    mockTimers(t)
    const seen: [number, number][] = []
    const { submit, commits, reports, queue } = setUp({
      listener: messages => {
        const { queueOffsetNumber, reconsumeTimes } = messages[0]!
        seen.push([queueOffsetNumber, reconsumeTimes])
        return queueOffsetNumber === 1 && reconsumeTimes === 2 ? 'RECONSUME_LATER' : 'CONSUME_SUCCESS'
      },
      sendMessageBack: async () => assert.fail('NOT_SUPPORTED')
    })
    submit([1, 2])
    await settle()
    assert.deepEqual(commits, [1])
    assert.equal(queue.messageCount, 1)
    assert.equal(reports.length, 1)
    assert.match(reports[0]!, /sending MessageExt .* back to the broker/)
    t.mock.timers.tick(4999)
    assert.equal(seen.length, 2)
    t.mock.timers.tick(1)
    await settle()
    assert.deepEqual(seen, [
      [1, 2],
      [2, 2],
      [1, 3]
    ])
    assert.deepEqual(commits, [1, 3])
  })

  it('is dropped, and loudly, in broadcasting once it has no attempt left', async () => {
    const { submit, commits, reports } = setUp({
      listener: () => 'RECONSUME_LATER',
      sendMessageBack: undefined,
      localDelayMs: () => undefined
    })
    submit([1])
    await settle()
    assert.deepEqual(commits, [2])
    assert.deepEqual(reports, ['consuming'])
  })
})

describe('a call of the listener that does not end', () => {
  const TIMEOUT_MS = 60_000

  it('fails after consumeTimeout: its messages go back, others have its place, and which it was is told', async t => {
    mockTimers(t)
    const seen: number[] = []
    const back: [number, number][] = []
    const errors: Error[] = []
    const { submit, commits, queue } = setUp({
      concurrency: 1,
      batching: batchesOf(2),
      timeoutMs: TIMEOUT_MS,
      listener: messages => {
        seen.push(...offsetsOf(messages))
        return messages[0]!.queueOffsetNumber === 1 ? new Promise(() => undefined) : undefined
      },
      sendMessageBack: async (message, level) => void back.push([message.queueOffsetNumber, level]),
      report: error => errors.push(error)
    })
    t.mock.timers.tick(5_000)
    submit([1, 2, 3])
    t.mock.timers.tick(TIMEOUT_MS - 1)
    await settle()
    assert.deepEqual([seen, back, errors], [[1, 2], [], []])
    t.mock.timers.tick(1)
    await settle()
    assert.deepEqual(back, [
      [1, 3],
      [2, 3]
    ])
    assert.deepEqual([seen, commits.at(-1), queue.messageCount], [[1, 2, 3], 4, 0])
    const [error] = errors
    assert.ok(error instanceof ConsumeTimeoutError)
    assert.deepEqual([offsetsOf(error.messages), error.heldMs, error.timeoutMs], [[1, 2], TIMEOUT_MS, TIMEOUT_MS])
    assert.match(
      error.message,
      /MessageExt \[topic=\w+, brokerName=a, queueId=\d, queueOffset=1, .* and 1 more for 60 s/
    )
  })

  it('has each its own time', async t => {
    mockTimers(t)
    const back: number[] = []
    const { submit } = setUp({
      timeoutMs: TIMEOUT_MS,
      listener: () => new Promise(() => undefined),
      sendMessageBack: async message => void back.push(message.queueOffsetNumber)
    })
    submit([1])
    await settle()
    t.mock.timers.tick(20_000)
    submit([2])
    t.mock.timers.tick(TIMEOUT_MS - 20_000)
    await settle()
    assert.deepEqual(back, [1])
    t.mock.timers.tick(20_000)
    await settle()
    assert.deepEqual(back, [1, 2])
  })

  it('gives nothing back a second time when it fails after all', async t => {
    mockTimers(t)
    let fail = NOTHING
    const back: number[] = []
    const { submit, reports } = setUp({
      timeoutMs: TIMEOUT_MS,
      listener: () => new Promise((_resolve, reject) => (fail = () => reject(new Error('no')))),
      sendMessageBack: async message => void back.push(message.queueOffsetNumber)
    })
    submit([1])
    t.mock.timers.tick(TIMEOUT_MS)
    await settle()
    fail()
    await settle()
    assert.deepEqual(back, [1])
    assert.equal(reports.length, 2, 'the error is told all the same')
  })

  it('keeps its message here when the broker refuses it, until a call is done with it in time', async t => {
    mockTimers(t)
    const open: (() => void)[] = []
    const { submit, commits, queue } = setUp({
      concurrency: 1,
      timeoutMs: TIMEOUT_MS,
      listener: () => new Promise<void>(resolve => open.push(resolve)),
      sendMessageBack: async () => assert.fail('NOT_SUPPORTED')
    })
    submit([1])
    t.mock.timers.tick(TIMEOUT_MS)
    await settle()
    assert.deepEqual([commits, queue.messageCount], [[], 1])
    t.mock.timers.tick(5_000)
    await settle()
    assert.equal(open.length, 2, 'tried again')
    open[0]!()
    await settle()
    assert.deepEqual(commits, [], 'the call that timed out cannot acknowledge')
    open[1]!()
    await settle()
    assert.deepEqual([commits, queue.messageCount], [[2], 0])
    t.mock.timers.tick(TIMEOUT_MS + 5_000)
    await settle()
    assert.equal(open.length, 2, 'done is done')
  })

  it('is ended too when it took the place of another one, and no further message comes', async t => {
    mockTimers(t)
    const { submit, commits } = setUp({ concurrency: 1, timeoutMs: TIMEOUT_MS, listener: () => new Promise(NOTHING) })
    submit([1, 2, 3])
    for (let call = 0; call < 3; call++) {
      t.mock.timers.tick(TIMEOUT_MS)
      await settle()
    }
    assert.deepEqual(commits, [2, 3, 4])
  })

  it('is not waited for at the end', async t => {
    mockTimers(t)
    const { submit, service } = setUp({ timeoutMs: TIMEOUT_MS, listener: () => new Promise(() => undefined) })
    submit([1])
    t.mock.timers.tick(TIMEOUT_MS)
    await settle()
    assert.equal(await service.stop(1000), true)
  })
})

describe('the end', () => {
  it('can be waited for by all calls at once, without a warning of a leak', async t => {
    const warn = t.mock.method(process, 'emitWarning', NOTHING)
    const { submit, service } = setUp({ listener: async (_, { signal }) => void (await once(signal, 'abort')) })
    submit(range(0, 20))
    assert.equal(await service.stop(60_000), true)
    assert.equal(warn.mock.callCount(), 0)
  })

  it('waits for calls in flight, and makes no further', async () => {
    let finish = NOTHING
    let calls = 0
    const { submit, service, commits } = setUp({
      concurrency: 1,
      listener: () => {
        calls++
        return new Promise<void>(resolve => (finish = resolve))
      }
    })
    submit([1, 2])
    let ended: boolean | undefined
    const stopping = service.stop(1000).then(all => (ended = all))
    await settle()
    assert.equal(ended, undefined)
    finish()
    await stopping
    assert.equal(ended, true)
    assert.equal(calls, 1)
    assert.deepEqual(commits, [2])
  })

  it('comes after the time allowed even if a call never ends', async t => {
    mockTimers(t)
    const { submit, service } = setUp({ listener: () => new Promise(() => undefined) })
    submit([1])
    const stopping = service.stop(1000)
    t.mock.timers.tick(1000)
    assert.equal(await stopping, false)
  })

  it('forgets messages that wait to come again', async t => {
    mockTimers(t)
    let calls = 0
    const { submit, service } = setUp({
      listener: () => {
        calls++
        return 'RECONSUME_LATER'
      },
      sendMessageBack: async () => assert.fail('no')
    })
    submit([1])
    await settle()
    assert.equal(await service.stop(0), true)
    t.mock.timers.tick(10_000)
    assert.equal(calls, 1)
  })
})
