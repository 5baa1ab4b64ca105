/** Our client as the sender of a row; RealProducer.java is the same for Apache's. */
import { once } from 'node:events'
import type { Message, MessageInit, Producer } from '../../../ts/index.js'
import type { Connection } from '../connection.js'
import { type Client, OWN_LIBRARY, loadClient } from './library.js'
import { type RowRequest, bodiesOf, customerOf, keyOf, propertiesOf, tagOf } from './messages.js'
import { type Row, topicsOf } from './rows.js'
import type { Sender } from './saturate.js'

const HOUR_MS = 3_600_000
const UNCOMPRESSED = { compressMsgBodyOverHowmuch: 2 ** 30 }

const commit = () => 'COMMIT_MESSAGE' as const
const doNothing = () => {}

/** Every shape but `spread` is one literal, because V8 treats an object that was spread differently. */
function shapesOf(client: Client, request: RowRequest): Record<Row['shape'], (n: number) => MessageInit | Message> {
  const { topic } = request
  const { orderingKeys } = request.row
  const bodyOf = bodiesOf(request)
  const texts = request.bodies.map((_, n) => bodyOf(n).toString())
  const topics = topicsOf(request.row)
  const event = (n: number) => ({
    topic: topics[n % topics.length]!,
    body: bodyOf(n),
    tags: tagOf(n),
    keys: keyOf(n),
    properties: propertiesOf(n)
  })
  return {
    bare: n => ({ topic, body: bodyOf(n) }),
    event,
    spread: n => ({ ...event(n), flag: 1 }),
    instance: n => new client.Message(event(n)),
    text: n => ({ topic, body: texts[n % texts.length]!, tags: tagOf(n), keys: keyOf(n), properties: propertiesOf(n) }),
    identified: n => ({
      topic,
      body: bodyOf(n),
      tags: tagOf(n),
      keys: keyOf(n),
      properties: propertiesOf(n),
      deduplicationId: keyOf(n)
    }),
    ordered: n => ({
      topic,
      body: bodyOf(n),
      tags: tagOf(n),
      keys: keyOf(n),
      properties: propertiesOf(n),
      orderingKey: customerOf(n, orderingKeys)
    }),
    timer: n => ({
      topic,
      body: bodyOf(n),
      tags: tagOf(n),
      keys: keyOf(n),
      properties: propertiesOf(n),
      delayMs: HOUR_MS + (n % 60_000)
    })
  }
}

/** It counts writes, which back-pressure keeps about `inFlight` ahead of the acknowledgements. */
function streamSender(producer: Producer, inFlight: number, nextMessage: () => MessageInit | Message): Sender {
  const stream = producer.asWritable({ maxInFlightMessages: inFlight })
  return {
    callsInFlight: 1,
    messagesPerCall: inFlight,
    async send() {
      if (stream.errored) throw stream.errored
      for (let written = 0; written < inFlight; written++) {
        if (!stream.write(nextMessage())) await once(stream, 'drain')
      }
      return {}
    }
  }
}

/** Starts a producer that lives as long as its process. */
export async function startSender(connection: Connection, request: RowRequest, library = OWN_LIBRARY): Promise<Sender> {
  const client = loadClient(library)
  const { selectMessageQueueByHash } = client
  const { shape, autoBatch, batchBytes, enableTrace, compressType, openTelemetry, transaction } = request.row
  const { call, namespace, emptyHook, wireCompression } = request.row
  if (openTelemetry) (await import('./sampled-tracing.js')).traceSampled(0.01, library)
  const compression = compressType === undefined ? UNCOMPRESSED : { compressType }
  const wire = wireCompression && { wireCompression }
  const ofRow = { autoBatch, batchMaxBytes: batchBytes, enableTrace, namespace, ...compression, ...wire }
  const options = { ...connection, ...ofRow, producerGroup: 'real', sendMsgTimeout: 20_000 }
  const message = shapesOf(client, request)[shape]
  const calls = { callsInFlight: request.inFlight, messagesPerCall: 1 }
  let next = 0
  if (transaction) {
    const producer = new client.TransactionProducer({
      ...options,
      transactionListener: { checkLocalTransaction: commit }
    })
    await producer.start()
    return { ...calls, send: () => producer.sendMessageInTransaction(message(next++), commit) }
  }
  const producer = new client.Producer(options)
  if (emptyHook) {
    producer.registerSendMessageHook({ hookName: 'bench', sendMessageBefore: doNothing, sendMessageAfter: doNothing })
  }
  await producer.start()
  if (call === 'stream') return streamSender(producer, request.inFlight, () => message(next++))
  if (call === 'selector') {
    return { ...calls, send: () => producer.send(message(next), selectMessageQueueByHash, customerOf(next++)) }
  }
  if (call === 'timeout') return { ...calls, send: () => producer.send(message(next++), { timeoutMs: 20_000 }) }
  if (call === 'signal') {
    const shutdown = new AbortController()
    return { ...calls, send: () => producer.send(message(next++), { signal: shutdown.signal }) }
  }
  return { ...calls, send: () => producer.send(message(next++)) }
}
