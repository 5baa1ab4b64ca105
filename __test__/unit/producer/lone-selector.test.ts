import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { MessageQueue, RocketMQError, SendResult } from '../../../ts/index.js'
import { Producer, selectMessageQueueByMachineRoom, selectMessageQueueByRandom } from '../../../ts/index.js'
import { isLoneSelector } from '../../../ts/producer/lone-selector.js'
import { FakeRemoting, registryOf } from '../../support/fakes/fake-remoting.js'
import { until } from '../../support/until.js'

const MESSAGE = { topic: 'T', body: 'b' }
/** Calls as JavaScript may make them, whatever the types say. */
type Untyped = (...args: unknown[]) => Promise<SendResult>

async function started(): Promise<{ producer: Producer; remoting: FakeRemoting; send: Untyped }> {
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 4 } })
  remoting.onSend = send => send.pending.onSent(0, send.template.queueId, 7, 0, 'ID', true, undefined)
  const producer = new Producer({ namesrvAddr: '127.0.0.1:1', producerGroup: 'g' }, registryOf(remoting))
  await producer.start()
  return { producer, remoting, send: producer.send.bind(producer) as Untyped }
}

const third = (queues: readonly MessageQueue[]): MessageQueue => queues[2]!

class LastQueue {
  readonly #back = 1
  select(queues: readonly MessageQueue[]): MessageQueue {
    return queues.at(-this.#back)!
  }
}

/** Functions from JavaScript without types, some as a minifier leaves them. */
function compiled(...texts: string[]): ((...args: never[]) => unknown)[] {
  return texts.map(text => new Function(`return (${text})`)() as () => unknown)
}

describe('a selector without its argument', () => {
  it('is deprecated, with one warning', async t => {
    const warn = t.mock.method(process, 'emitWarning', () => undefined)
    const { producer, send } = await started()
    await send(MESSAGE, third, undefined)
    assert.equal(warn.mock.callCount(), 0)
    await Promise.all([send(MESSAGE, third), send(MESSAGE, third)])
    assert.equal(warn.mock.callCount(), 1)
    await producer.shutdown()
  })

  it('chooses the queue in every form of a send', async () => {
    const { producer, remoting, send } = await started()
    const told = new Promise(resolve => send(MESSAGE, third, (_error: unknown, result: unknown) => resolve(result)))
    const results = [
      await send(MESSAGE, third),
      await send(MESSAGE, { select: third }),
      await send(MESSAGE, third, { timeoutMs: 50 }),
      (await told) as SendResult,
      await new Promise<SendResult>(resolve =>
        send(MESSAGE, third, undefined, (_error: unknown, result: SendResult) => resolve(result))
      )
    ]
    assert.deepEqual(
      results.map(result => result.messageQueue.queueId),
      [2, 2, 2, 2, 2]
    )
    assert.equal((await send(MESSAGE, new LastQueue())).messageQueue.queueId, 3)
    await producer.sendOneway(MESSAGE, third)
    assert.equal(remoting.onewaySends.at(-1)!.template.queueId, 2)
    await producer.shutdown()
  })

  it('has its limits where the argument would be', async () => {
    const { producer, remoting } = await started()
    remoting.onSend = () => undefined
    const signal = AbortSignal.abort(new Error('enough'))
    await assert.rejects(producer.send(MESSAGE, selectMessageQueueByRandom, { signal }), {
      code: 'RMQ_ABORTED'
    })
    await producer.shutdown({ signal })
  })

  it('may be that of a request', async () => {
    const { producer, remoting } = await started()
    const requests = [
      producer.request(MESSAGE, (queues: readonly MessageQueue[]) => queues[3]!),
      new Promise((_, reject) => producer.request(MESSAGE, new LastQueue(), reject))
    ]
    await until('all are sent', () => remoting.sends.length >= 2, { everyMs: 1 })
    assert.deepEqual(
      remoting.sends.map(({ template }) => template.queueId),
      [3, 3]
    )
    const ended = Promise.allSettled(requests)
    await producer.shutdown()
    assert.ok((await ended).every(({ status }) => status === 'rejected'))
  })

  it('is an error, not the end of the process, when it is a class', async () => {
    const { producer, send } = await started()
    await assert.rejects(send(MESSAGE, LastQueue), { code: 'RMQ_ARGUMENT', message: /selector threw/ })
    await producer.shutdown()
  })
})

describe('a function alone behind a message', () => {
  it('is a selector when it takes a third parameter, or the first one for a list', () => {
    const selectors = compiled(
      'queues => queues[0]',
      'e=>e[0]',
      '(queues, message) => queues[message.body.length % queues.length]',
      'function (queues) { return queues.find(queue => queue.queueId === 1) }',
      'function pick($q) { let last; for (const queue of $q) last = queue; return last }',
      '([first]) => first',
      '(q, { keys }) => q[keys.length % q.length]',
      'q => { if (!q || q.length === 0) throw new Error("no q.message"); return q[0] }',
      'q => { /* a function => a queue */ return q.at(-1) }',
      '(queues, message, arg) => pick(queues, message, arg)',
      '(queues, message, arg) => { if (!queues) throw new Error("none"); return pick(queues) }',
      '(e, t, n) => e ? pick(e) : fallback',
      '(failoverQueues, res, arg) => pick(failoverQueues)',
      '(q, m, arg) => pick(q, q.name, m.msgId)',
      `function (q, m, arg) { const key = m.keys.replace(/'/, ""); return pick(q, key, '') }`
    )
    for (const selector of [...selectors, selectMessageQueueByRandom, selectMessageQueueByMachineRoom(['a'])]) {
      assert.ok(isLoneSelector(selector), String(selector))
    }
  })

  it('is a callback else, whatever it does with an error or a result', () => {
    const callbacks = compiled(
      '() => [].length',
      '(e, r) => { for (const each of e?.attempts ?? []) log(each) }',
      '(e, r) => log("e[0] and e.length", `e.map`, r)',
      '(e, r) => e ? fail(e[field]) : done(r)',
      '(e, r) => e ? e[field] : done(r)',
      '(e, r) => r ? done(r.msgId) : fail(e[field])',
      'e => done(e && e.length)',
      'async (e, r, more) => done(e, r)',
      '(e, r, more) => { done(e, r) }',
      '(err, r, more) => done(err, r)',
      'error => error === undefined ? done() : fail(error)',
      '(error, result) => { if (error) throw error; console.log(result.msgId.length, [1][0]) }',
      'error => console.log(error.message, error["code"])',
      '(e,t)=>{if(e)return r(e);t.list.forEach(e=>e.length)}',
      '(e,t)=>{if(e)r(e);else{const e=t.msgId;n(e.length)}}',
      'function (error) { others.filter(error => error.length) }'
    )
    const more = [Promise.reject.bind(Promise), (error?: RocketMQError) => assert.equal(error, undefined)]
    for (const callback of [...callbacks, ...more]) assert.ok(!isLoneSelector(callback), String(callback))
  })

  it('is called back', async () => {
    const { producer, send } = await started()
    const result = await new Promise<unknown>(resolve => {
      assert.equal(
        send(MESSAGE, (_error: unknown, sent: unknown) => resolve(sent)),
        undefined
      )
    })
    assert.equal((result as SendResult).sendStatus, 'SEND_OK')
    await new Promise<unknown>(resolve => void send(MESSAGE, resolve))
    await producer.shutdown()
  })
})
