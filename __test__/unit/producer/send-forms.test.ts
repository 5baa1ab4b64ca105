import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { MessageQueue, SendResult } from '../../../ts/index.js'
import { Producer, selectMessageQueueByHash, selectMessageQueueByRandom } from '../../../ts/index.js'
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
const byIndex = (queues: readonly MessageQueue[], _message: unknown, index: number): MessageQueue => queues[index]!

class LastQueue {
  readonly #back = 1
  select(queues: readonly MessageQueue[]): MessageQueue {
    return queues.at(-this.#back)!
  }
}

describe('a selector that needs no argument', () => {
  it('chooses the queue in every form of a send', async () => {
    const { producer, remoting, send } = await started()
    const told = new Promise(resolve => send(MESSAGE, third, (_error: unknown, result: unknown) => resolve(result)))
    const results = [
      await send(MESSAGE, third, undefined),
      await send(MESSAGE, { select: third }, undefined),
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
    assert.equal((await send(MESSAGE, new LastQueue(), undefined)).messageQueue.queueId, 3)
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
      producer.request(MESSAGE, (queues: readonly MessageQueue[]) => queues[3]!, undefined),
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
    await assert.rejects(send(MESSAGE, LastQueue, undefined), { code: 'RMQ_ARGUMENT', message: /selector threw/ })
    await producer.shutdown()
  })
})

describe('a function alone behind a message', () => {
  it('is refused before anything is sent if it has three parameters, or is a selector of this package', async () => {
    const { producer, remoting, send } = await started()
    const request = producer.request.bind(producer) as (...args: unknown[]) => Promise<unknown>
    const refusal = { code: 'RMQ_ARGUMENT', message: /\(message, selector, undefined\)/ }
    for (const selector of [byIndex, selectMessageQueueByHash, selectMessageQueueByRandom]) {
      await assert.rejects(send(MESSAGE, selector), refusal)
      await assert.rejects(request(MESSAGE, selector), refusal)
    }
    await producer.shutdown()
    assert.equal(remoting.sends.length, 0)
  })

  it('is a callback even if its source looks like a selector', async () => {
    const { producer, send } = await started()
    const { promise, resolve } = Promise.withResolvers<SendResult>()
    const callback = (list: unknown[], sent: SendResult): unknown => (sent.queueOffset ? resolve(sent) : list[0])
    assert.equal(send(MESSAGE, callback), undefined)
    assert.equal((await promise).sendStatus, 'SEND_OK')
    await producer.shutdown()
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
