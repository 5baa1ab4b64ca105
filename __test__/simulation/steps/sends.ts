import type { Writable } from 'node:stream'
import { finished } from 'node:stream/promises'
import { setImmediate as nextTurn } from 'node:timers/promises'
import * as fc from 'fast-check'
import { type MessageInit, type Producer, type SendResult, selectMessageQueueByHash } from '../../../ts/index.js'
import { reusedBuffer, toInit } from '../clients/producers.js'
import type { MessageSpec, SentMessage } from '../model/message.js'
import { isRetriedTooLate } from '../oracle/audit.js'
import { Violation } from '../oracle/violation.js'
import type { World } from '../world.js'
import { step } from './define.js'
import { TOPIC, ensureTopic } from './topics.js'

const rarely = fc.constantFrom(false, false, true)

export const MESSAGE: fc.Arbitrary<MessageSpec> = fc.record(
  { topic: TOPIC, fails: fc.constantFrom(0, 1, 99), blocks: rarely, filtered: rarely, large: rarely },
  { requiredKeys: ['topic'] }
)

/** `stored` is an acknowledgement without a position. */
export type Outcome = SendResult | 'stored' | 'unknown'
type Send = (producer: Producer, messages: MessageInit[], world: World) => Promise<Outcome>[]

const abortably: Send = (producer, messages, { producers }) =>
  messages.map(message => producers.sendAbortably(producer, message))

/** Overwrites each body as soon as its write has called back. */
async function writeFromOneBuffer(stream: Writable, messages: MessageInit[]): Promise<void> {
  const copy = reusedBuffer()
  for (const message of messages) {
    const body = copy(message.body)
    await new Promise<void>((resolve, reject) =>
      stream.write({ ...message, body }, error => (error ? reject(error) : resolve()))
    )
    body.fill(0)
  }
  stream.end()
}

/** A list with a bad row, and two single sends that do not await it. `flush()` has to outlast them all. */
const listAndSends: Send = (producer, messages, { wait }) => {
  const listed = messages.slice(0, -2)
  const refused: number[] = []
  const onRefused = (_error: unknown, _message: unknown, index: number) => void refused.push(index)
  const list = producer.sendBatch([...listed, { ...listed[0]!, body: '' }], { onRefused })
  const singles = messages.slice(-2).map(message => producer.send(message))
  let open = 1 + singles.length
  for (const sent of [list, ...singles]) void Promise.allSettled([sent]).then(() => open--)
  const check = (): unknown => open > 0 && wait.fail(new Violation('flush', `${open} sends have not ended`))
  void producer
    .flush()
    .then(() => nextTurn())
    .then(check)
  // The broker may refuse further rows, which then have no result.
  const resultAt = async (at: number) => (await list)[at - refused.filter(index => index < at).length]!
  const outcomes = listed.map((_, at) => resultAt(at).then(result => (refused.includes(at) ? 'unknown' : result)))
  return [...outcomes, ...singles]
}

/** Each sends all its messages at once, and gives an outcome for each. */
export const SENDS = {
  plain: (producer, messages) => messages.map(message => producer.send(message)),
  keyed: abortably,
  identified: abortably,
  autoBatch: abortably,
  selector: (producer, messages) => messages.map((message, at) => producer.send(message, selectMessageQueueByHash, at)),
  queue: (producer, messages) => {
    const queues = producer.fetchPublishMessageQueues(messages[0]!.topic)
    return messages.map(async message => producer.send(message, (await queues).at(-1)!))
  },
  callback: (producer, messages) =>
    messages.map(
      message =>
        new Promise((resolve, reject) =>
          producer.send(message, (error, result) => (error ? reject(error) : resolve(result!)))
        )
    ),
  oneway: (producer, messages) => messages.map(message => producer.sendOneway(message).then(() => 'unknown')),
  batch: (producer, messages) => {
    const sent = producer.send(messages)
    return messages.map((_, at) => sent.then(result => ({ ...result, queueOffset: result.queueOffset.add(at) })))
  },
  sendBatch: (producer, messages) => {
    const sent = producer.sendBatch(messages)
    return messages.map(async (_, at) => (await sent)[at]!)
  },
  stream: (producer, messages) => {
    const stream = producer.asWritable()
    const written = Promise.all([finished(stream), writeFromOneBuffer(stream, messages)])
    return messages.map(() => written.then(() => 'stored'))
  }
} satisfies Record<string, Send>

/** Records the outcome of a send. One that failed promises nothing. */
export async function track(
  { model: { time }, trace }: World,
  message: SentMessage,
  sent: Promise<Outcome>
): Promise<void> {
  const { leadMs } = time
  const outcome = await sent.catch((error: Error) => {
    message.failure = error.message
    trace.count('unacknowledged', `${message.id}: ${error.message}`)
  })
  message.serverLeadMs = Math.max(message.serverLeadMs, time.leadMs - leadMs)
  if (outcome === undefined || outcome === 'unknown') return
  if (outcome !== 'stored') {
    if (outcome.sendStatus !== 'SEND_OK') return
    message.recallHandle = outcome.recallHandle
    if (!message.delay && !message.transaction) {
      const { brokerName, queueId } = outcome.messageQueue
      message.position = { brokerName, queueId, offset: outcome.queueOffset.toNumber() }
    }
  }
  message.acknowledge()
  trace.count('acknowledged', String(message))
}

/** Only the first message is as `spec` says, so that ordinary ones queue up behind it. */
export async function send(
  world: World,
  how: keyof typeof SENDS,
  count: number,
  spec: MessageSpec
): Promise<SentMessage[]> {
  await ensureTopic(world, spec.topic)
  const producer = await world.producers.plain(how === 'autoBatch')
  // A list is not compressed, so with mixed bodies the broker would refuse many.
  const create = how === 'batch' || how === 'sendBatch' ? 'createMessage' : 'createMixedMessage'
  const messages = Array.from({ length: count }, (_, at) => world.model[create](at ? { topic: spec.topic } : spec))
  const isMixed = how === 'sendBatch' && count > 2 && count % 2 === 0
  if (how === 'keyed' || isMixed) for (const [at, message] of messages.entries()) message.key = `key-${at % 2}`
  if (how === 'identified') for (const message of messages) message.deduplicationId = `id-${message.id}`
  const sendAll: Send = isMixed ? listAndSends : SENDS[how]
  const sends = sendAll(producer, messages.map(toInit), world).map((sent, at) => track(world, messages[at]!, sent))
  await world.wait.during('a send', Promise.all(sends))
  return messages
}

/** The messages that have the same key must be stored in the order of the list. */
export function checkOrder(
  messages: readonly SentMessage[],
  keyOf: (message: SentMessage) => string | undefined
): void {
  const earlier = new Map<string, SentMessage[]>()
  for (const message of messages) {
    const [key, { position }] = [keyOf(message), message]
    if (key === undefined || position === undefined) continue
    const keyInQueue = `${key} ${position.brokerName} ${position.queueId}`
    if (!earlier.has(keyInQueue)) earlier.set(keyInQueue, [])
    const overtaken = earlier.get(keyInQueue)!.filter(each => each.position!.offset > position.offset)
    if (!overtaken.every(isRetriedTooLate)) throw new Violation('order', `${message} overtook an earlier send`)
    // The audit looks for its first copy.
    message.follows = overtaken.at(-1)
    earlier.get(keyInQueue)!.push(message)
  }
}

const HOW = fc.constantFrom(...(Object.keys(SENDS) as (keyof typeof SENDS)[]), 'keyed', 'keyed', 'identified')

export const SEND_STEPS = {
  send: step(
    12,
    fc.record({ how: HOW, count: fc.integer({ min: 1, max: 12 }), message: MESSAGE }),
    (world, { how, count, message }) =>
      world.producers.observing(async () => checkOrder(await send(world, how, count, message), ({ key }) => key))
  )
}
