/** Our client as the sender of a row; RealProducer.java is the same for Apache's. */
import { type MessageInit, Producer, TransactionProducer } from '../../../ts/index.js'
import type { Connection } from '../connection.js'
import { type RowRequest, bodiesOf, customerOf, keyOf, propertiesOf, tagOf } from './messages.js'
import { type Row, topicsOf } from './rows.js'
import type { Sender } from './saturate.js'

const HOUR_MS = 3_600_000

const commit = () => 'COMMIT_MESSAGE' as const

/** Every shape but `spread` is one literal, because V8 treats an object that was spread differently. */
function shapesOf(request: RowRequest): Record<Row['shape'], (n: number) => MessageInit> {
  const { topic } = request
  const bodyOf = bodiesOf(request)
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
    ordered: n => ({
      topic,
      body: bodyOf(n),
      tags: tagOf(n),
      keys: keyOf(n),
      properties: propertiesOf(n),
      orderingKey: customerOf(n)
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

/** Starts a producer that lives as long as its process. */
export async function startSender(connection: Connection, request: RowRequest): Promise<Sender> {
  const { shape, autoBatch, batchBytes, enableTrace, compressType, openTelemetry, transaction } = request.row
  if (openTelemetry) (await import('./sampled-tracing.js')).traceSampled(0.01)
  const ofRow = { autoBatch, batchMaxBytes: batchBytes, enableTrace, compressType }
  const options = { ...connection, ...ofRow, producerGroup: 'real', sendMsgTimeout: 20_000 }
  const message = shapesOf(request)[shape]
  const calls = { callsInFlight: request.inFlight, messagesPerCall: 1 }
  let next = 0
  if (transaction) {
    const producer = new TransactionProducer({ ...options, transactionListener: { checkLocalTransaction: commit } })
    await producer.start()
    return { ...calls, send: () => producer.sendMessageInTransaction(message(next++), commit) }
  }
  const producer = new Producer(options)
  await producer.start()
  return { ...calls, send: () => producer.send(message(next++)) }
}
