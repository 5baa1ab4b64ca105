import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Listeners } from '../../../../ts/consumer/listener/listeners.js'
import type { MessageExt, PushConsumerOptions } from '../../../../ts/index.js'
import { ConfigError, PushConsumer } from '../../../../ts/index.js'
import { timers } from '../../../../ts/timers.js'
import { ScriptedQueue } from '../../helpers/scripted-queue.js'

const of = (topic: string): MessageExt => ({ topic }) as MessageExt
const nothing = (): undefined => undefined

const create = (options: Partial<PushConsumerOptions>) => new PushConsumer({ consumerGroup: 'g', ...options })

describe('handlers of subscriptions', () => {
  it('get the messages of their topic one at a time, and the listener gets the rest', () => {
    const listeners = new Listeners(32)
    listeners.setListener(() => 'listener', { orderly: () => 'any' }, true)
    listeners.setHandler('A', (message: MessageExt) => `handler of ${message.topic}`, { orderly: () => 7 })
    assert.deepEqual(listeners.start(['A', 'B']), { ordering: 'key', batchMaxSize: 1 })
    const results = ['A', 'B'].map(topic => [listeners.dispatch([of(topic)], {}), listeners.keyOf(of(topic))])
    assert.deepEqual(results.flat(), ['handler of A', 7, 'listener', 'any'])
  })

  it('must cover every topic, and agree on ordering', () => {
    const listeners = new Listeners(1)
    listeners.setHandler('A', nothing, undefined)
    assert.throws(() => listeners.start(['A', 'B']), /topic B has no handler/)
    listeners.start(['A'])
    assert.throws(() => listeners.dispatch([of('B')], {}), /topic B has no handler/)
    assert.throws(() => listeners.setHandler('B', undefined, undefined), /topic B has no handler/)
    assert.throws(() => listeners.setHandler('B', nothing, { orderly: true }), /must all be concurrent/)
  })
})

function subscribed(): { consumer: PushConsumer; reports: Error[] } {
  const reports: Error[] = []
  const consumer = create({ namespace: 'ns', onError: error => reports.push(error) })
  consumer.subscribe('Jobs', 'email', nothing)
  return { consumer, reports }
}

describe('a second subscribe() to a topic', () => {
  it('reports that it displaces a handler, with the topic and the remedy', () => {
    const { consumer, reports } = subscribed()
    consumer.subscribe('Jobs', 'image', () => undefined)
    consumer.subscribe('Jobs', 'video')
    assert.equal(reports.length, 2)
    assert.ok(reports[0] instanceof ConfigError)
    assert.match(reports[0].message, /^topic Jobs already has a handler .*branch on message\.tags/)
  })

  it('reports nothing for the same handler, or after unsubscribe()', () => {
    const { consumer, reports } = subscribed()
    consumer.subscribe('Jobs', 'email || image', nothing)
    consumer.unsubscribe('Jobs')
    consumer.subscribe('Jobs', 'image', () => undefined)
    assert.deepEqual(reports, [])
  })

  it('gives the messages to the new handler', () => {
    const listeners = new Listeners(1)
    for (const name of ['first', 'second']) listeners.setHandler('Jobs', () => name, undefined)
    assert.equal(listeners.dispatch([of('Jobs')], {}), 'second')
  })
})

describe('a rate limit', () => {
  for (const orderly of [false, true]) {
    it(`admits at most max messages in any interval (orderly: ${orderly})`, async t => {
      await using queue = new ScriptedQueue(t, { rateLimit: { max: 2, intervalMs: 1_000 } })
      await queue.start(nothing, orderly)
      const startMs = timers.now()
      await queue.deliver([10])
      await queue.pass(600)
      await queue.deliver([11, 12, 13, 14])
      const counts = [queue.received.length]
      for (const atMs of [990, 1_010, 1_590, 1_610, 2_020]) {
        await queue.pass(startMs + atMs - timers.now())
        counts.push(queue.received.length)
      }
      assert.deepEqual(counts, [2, 2, 3, 3, 4, 5])
    })
  }
})

it('invalid combinations of options are rejected', async () => {
  assert.throws(() => create({ rateLimit: {} as never }), /rateLimit needs max/)
  assert.throws(() => create({ recordFailure: 'no' as never }), /recordFailure must be/)
  assert.throws(() => create({ consumeMode: 'POP', messageModel: 'BROADCASTING' }), /needs consumeMode 'PULL'/)
  const orderly = create({ consumeMode: 'POP', namesrvAddr: '127.0.0.1:1' })
  orderly.subscribe('T', '*', nothing, { orderly: true })
  await assert.rejects(orderly.start(), /orderly listener needs consumeMode 'PULL'/)
})
