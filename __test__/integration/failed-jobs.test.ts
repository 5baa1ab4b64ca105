/** What a job that fails or takes too long is told, and leaves behind. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import type { MessageExt, PushConsumerOptions, Server } from '../../ts/index.js'
import { Admin, ConsumeTimeoutError, Message, PushConsumer, startServer } from '../../ts/index.js'
import { until } from '../interop/helpers/until.js'
import { startProducer } from './helpers/clients.js'

describe('a failed job', () => {
  let server: Server
  before(async () => void (server = await startServer()))
  after(() => server.shutdown())

  /** Its group has the topic's name. */
  function worker(topic: string, options: Partial<PushConsumerOptions>): PushConsumer {
    const common = { namesrvAddr: server.nameServerAddress, consumerGroup: topic, onError() {} }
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

  it('has one time limit', () => {
    assert.throws(() => worker('Both', { consumeTimeout: 1, consumeTimeoutMs: 1 }), /mutually exclusive/)
  })

  it('keeps the causes of its error as a dead letter, and its priority in a replay', async () => {
    await using producer = await startProducer(server)
    await producer.send(Object.assign(new Message({ topic: 'Hooks', body: 'x' }), { priority: 2 }))
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    const priorities: unknown[] = []
    await using consumer = worker('Hooks', { retry: { attempts: 1 } })
    consumer.subscribe('Hooks', '*', message => {
      if (priorities.push(message.getProperty('_SYS_MSG_PRIORITY_')) > 1) return
      const [first, second] = [new Error('refused by ::1'), new Error('refused by 127.0.0.1')]
      first.cause = first
      throw new TypeError('fetch failed', { cause: new AggregateError([first, second]) })
    })
    await consumer.start()
    await until('it is a dead letter', async () => (await admin.messages.countDeadLetters('Hooks')) === 1)
    const [first] = await admin.messages.deadLetterReasons('Hooks')
    assert.match(String(first?.reason), /^TypeError: fetch failed: refused by .*; refused by /)
    await admin.messages.replay('Hooks')
    await until('it is back', () => priorities.length === 2)
    assert.deepEqual(priorities, ['2', '2'])
  })
})
