/** What a job that fails or takes too long is told, and leaves behind. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import type { MessageExt, PushConsumerOptions, Server } from '../../../ts/index.js'
import { Admin, ConsumeTimeoutError, Message, PushConsumer, startServer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { gateway, startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

describe('a failed job', () => {
  let server: Server
  before(async () => void (server = await startServer()))
  after(() => server.shutdown())

  /** Its group has the topic's name. */
  function worker(topic: string, options: Partial<PushConsumerOptions>): PushConsumer {
    const common = { namesrvAddr: server.nameServerAddress, consumerGroup: topic }
    return new PushConsumer({ ...common, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET', ...options })
  }

  for (const kind of ['PULL', 'POP', 'orderly'] as const) {
    it(`is aborted at its timeout, which is reported once: ${kind}`, async () => {
      await using producer = await startProducer(server)
      await producer.send({ topic: kind, body: 'slow' })
      const errors: Error[] = []
      await using consumer = worker(kind, {
        consumeMode: kind === 'POP' ? 'POP' : 'PULL',
        consumeTimeoutMs: 50,
        retry: { attempts: 1 },
        onError: error => errors.push(error)
      })
      let reason: unknown
      const handler = (_message: MessageExt, { timeoutSignal: signal }: { timeoutSignal: AbortSignal }) =>
        pause(60_000, undefined, { signal }).finally(() => (reason = signal.reason))
      if (kind === 'orderly') consumer.subscribe(kind, '*', handler, { orderly: true })
      else consumer.subscribe(kind, '*', handler)
      await consumer.start()
      await until('the call has ended', () => reason !== undefined)
      assert.ok(reason instanceof ConsumeTimeoutError)
      assert.deepEqual([reason.timeoutMs, errors], [50, [reason]])
    })
  }

  for (const consumeMode of ['PULL', 'POP'] as const) {
    it(`is reported and counted while it runs on after its timeout: ${consumeMode}`, async () => {
      const topic = `Deaf${consumeMode}`
      await using producer = await startProducer(server)
      await producer.send({ topic, body: 'slow' })
      const errors: string[] = []
      const onError = (error: Error) => errors.push(error.message)
      await using consumer = worker(topic, { consumeMode, consumeTimeoutMs: 50, retry: { attempts: 1 }, onError })
      const end = gateway()
      consumer.subscribe(topic, '*', () => end.passed)
      await consumer.start()
      await until('it is reported again', () => errors.length === 2)
      assert.match(errors[1]!, /still processing .* beside its retry \(overdue calls: 1\).*timeoutSignal/)
      assert.equal((await consumer.health()).overdueCalls, 1)
      end.open()
      await until('it has ended', async () => (await consumer.health()).overdueCalls === 0)
    })
  }

  it('still times out while the shutdown waits for it', async () => {
    await using producer = await startProducer(server)
    await producer.send({ topic: 'Closing', body: 'slow' })
    await using consumer = worker('Closing', {
      consumeTimeoutMs: 1_000,
      awaitTerminationMillisWhenShutdown: 20_000,
      onError: allow(LISTENER_FAILURE, /^ConsumeTimeoutError/)
    })
    let signal: AbortSignal | undefined
    consumer.subscribe('Closing', '*', (_message, { timeoutSignal }) =>
      pause(60_000, undefined, { signal: (signal = timeoutSignal), ref: false })
    )
    await consumer.start()
    await until('it runs', () => signal !== undefined)
    await consumer.shutdown()
    assert.ok(signal!.reason instanceof ConsumeTimeoutError)
  })

  it('is refused with the name of the limit if its delay is too long', async () => {
    await using producer = await startProducer(server)
    await assert.rejects(
      producer.send({ topic: 'Later', body: 'x', delayMs: 366 * 86_400_000 }),
      /: the send to topic Later failed on broker \S+ after \d+ ms: .*max delay \d+ms \(response code 13.*timerMaxDelaySec$/
    )
  })

  it('has one time limit', () => {
    assert.throws(() => worker('Both', { consumeTimeout: 1, consumeTimeoutMs: 1 }), /mutually exclusive/)
  })

  it('keeps the causes of its error as a dead letter, and its priority in a replay', async () => {
    await using producer = await startProducer(server)
    await producer.send(Object.assign(new Message({ topic: 'Hooks', body: 'x' }), { priority: 2 }))
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    const priorities: unknown[] = []
    await using consumer = worker('Hooks', { retry: { attempts: 1 }, onError: allow(LISTENER_FAILURE) })
    consumer.subscribe('Hooks', '*', message => {
      if (priorities.push(message.priority) > 1) return
      const [first, second] = [new Error('refused by ::1'), new Error('refused by 127.0.0.1')]
      first.cause = first
      second.cause = 'a text'
      throw new TypeError('fetch failed', { cause: new AggregateError([first, second]) })
    })
    await consumer.start()
    await until('it is a dead letter', async () => (await admin.messages.countDeadLetters('Hooks')) === 1)
    const [first] = await admin.messages.deadLetterReasons('Hooks')
    assert.match(String(first?.reason), /^TypeError: fetch failed: refused by .*; refused by .*: a text$/)
    await admin.messages.replay('Hooks')
    await until('it is back', () => priorities.length === 2)
    assert.deepEqual(priorities, [2, 2])
  })
})
