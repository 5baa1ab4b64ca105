/** Compiled, never run: in every form of a send the parameters of functions get their types from it. */
import type { Message, MessageQueue, Producer, RocketMQError, SendResult } from '../../../ts/index.js'
import { selectMessageQueueByRandom } from '../../../ts/index.js'

type Callback = (error: RocketMQError | undefined, result: SendResult | undefined) => void

const choose = (queues: readonly MessageQueue[], _message: Message, index: number): MessageQueue => queues[index]!
const first = (queues: readonly MessageQueue[]): MessageQueue => queues[0]!

/** Fails to compile when a parameter has no type or the wrong one. */
export async function sendForms(producer: Producer, queue: MessageQueue, tell: Callback): Promise<SendResult[]> {
  const message = { topic: 'T', body: 'b' }
  producer.send(message, (error, result) => tell(error, result))
  producer.send([message], (error, result) => tell(error, result))
  producer.send(message, 30, (error, result) => tell(error, result))
  producer.send(message, { timeoutMs: 30 }, (error, result) => tell(error, result))
  producer.send(message, queue, (error, result) => tell(error, result))
  producer.send(message, queue, 30, (error, result) => tell(error, result))
  producer.send(
    message,
    (queues, given, arg) => choose(queues, given, arg),
    3,
    (error, result) => tell(error, result)
  )
  producer.send(
    message,
    (queues, given, arg) => choose(queues, given, arg),
    3,
    30,
    (error, result) => tell(error, result)
  )
  producer.send(message, first, (error, result) => tell(error, result))
  await producer.sendOneway(message, first)
  await producer.request(message, selectMessageQueueByRandom, undefined)
  // @ts-expect-error a selector needs its argument
  await producer.request(message, first)
  // @ts-expect-error a selector needs its argument
  await producer.send(message, first)
  return [
    await producer.send(message, first, undefined),
    await producer.send(message, selectMessageQueueByRandom, undefined),
    await producer.send(message, { select: first }, undefined),
    await producer.send(message, { select: (queues, given, arg) => choose(queues, given, arg) }, 3),
    await producer.send(message),
    await producer.send(message, undefined),
    await producer.send(message, 30),
    await producer.send(message, queue),
    await producer.send(message, queue, 30),
    await producer.send(message, (queues, given, arg) => choose(queues, given, arg), 3),
    await producer.send(message, (queues, given, arg) => choose(queues, given, arg), 3, { timeoutMs: 30 })
  ]
}
