import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { parseHandler, parseTagHandlers } from '../../../../ts/consumer/listener/handlers.js'
import { Listeners } from '../../../../ts/consumer/listener/listeners.js'
import type { MessageExt, PushConsumerOptions } from '../../../../ts/index.js'
import { PushConsumer } from '../../../../ts/index.js'
import { timers } from '../../../../ts/timers.js'
import { ScriptedQueue } from '../../helpers/scripted-queue.js'
import { withEndlessSlices } from '../../helpers/mock-timers.js'

withEndlessSlices()

const of = (topic: string): MessageExt => ({ topic }) as MessageExt
const nothing = (): undefined => undefined

const create = (options: Partial<PushConsumerOptions>) => new PushConsumer({ consumerGroup: 'g', ...options })

describe('handlers of subscriptions', () => {
  it('get the messages of their topic one at a time, and the listener gets the rest', () => {
    const listeners = new Listeners(32)
    listeners.setListener(() => 'listener', { orderly: () => 'any' }, true)
    listeners.setHandlers(
      'A',
      parseHandler('A', (message: MessageExt) => `handler of ${message.topic}`),
      { orderly: () => 7 }
    )
    assert.deepEqual(listeners.start(['A', 'B']), { ordering: 'key' })
    const results = ['A', 'B'].map(topic => [listeners.dispatch([of(topic)], {} as never), listeners.keyOf(of(topic))])
    assert.deepEqual(results.flat(), ['handler of A', 7, 'listener', 'any'])
  })

  it('must cover every topic, and agree on ordering', () => {
    const listeners = new Listeners(1)
    listeners.setHandlers('A', parseHandler('A', nothing), undefined)
    assert.throws(() => listeners.start(['A', 'B']), /topic B has no handler/)
    listeners.start(['A'])
    assert.throws(() => listeners.dispatch([of('B')], {} as never), /topic B has no handler/)
    assert.throws(() => listeners.setHandlers('B', undefined, undefined), /topic B has no handler/)
    assert.throws(
      () => listeners.setHandlers('B', parseHandler('B', nothing), { orderly: true }),
      /must all be concurrent/
    )
  })
})

const tagged = (tags: string | undefined): MessageExt => ({ topic: 'Jobs', tags }) as MessageExt
const set = (listeners: Listeners, given: Record<string, unknown>) =>
  listeners.setHandlers('Jobs', parseTagHandlers('Jobs', given), undefined)

describe('handlers by tag', () => {
  it('leave other tags to that of *, then to the listener, and otherwise fail them', () => {
    const listeners = new Listeners(1)
    const results = () => ['email', 'other', undefined].map(tags => listeners.dispatch([tagged(tags)], {} as never))
    set(listeners, { email: () => 'email' })
    assert.throws(results, /topic Jobs has no handler for the tag other/)
    listeners.setListener(() => 'listener', undefined, false)
    assert.deepEqual(results(), ['email', 'listener', 'listener'])
    set(listeners, { email: () => 'email', '*': () => 'rest' })
    assert.deepEqual(results(), ['email', 'rest', 'rest'])
  })

  const schema = { deserialize: String }
  const refused: [unknown, RegExp][] = [
    [{}, /a handler for each tag/],
    [{ 'a || b': nothing }, /needs one tag or '\*' as its key/],
    [{ a: undefined }, /the handler of tag a of topic Jobs must be a function or/],
    [{ a: { schema, handler: nothing, orderly: true } }, /must be a function or/],
    [{ a: { schema: {}, handler: nothing } }, /the schema of tag a of topic Jobs must be/],
    [{ schema, handler: nothing }, /needs an expression/]
  ]
  it('are refused if one could not be called', () => {
    for (const [given, message] of refused) {
      assert.throws(() => create({}).subscribe('Jobs', given as never), { code: 'RMQ_ARGUMENT', message })
    }
  })
})

describe('a replaced handler', () => {
  it('gives the messages to the new handler', () => {
    const listeners = new Listeners(1)
    for (const name of ['first', 'second'])
      listeners.setHandlers(
        'Jobs',
        parseHandler('Jobs', () => name),
        undefined
      )
    assert.equal(listeners.dispatch([of('Jobs')], {} as never), 'second')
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
