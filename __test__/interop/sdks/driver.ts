/** Drives Apache's SDK for Node.js by JSON lines; see helpers/sdks.ts. */
import { createInterface } from 'node:readline'
import {
  ConsumeResult,
  ConsumeResultSuspend,
  LitePushConsumerImpl,
  OffsetOption,
  type MessageView,
  Producer,
  PushConsumer,
  SimpleConsumer
} from 'rocketmq-client-nodejs'
import type { SdkMessage } from '../helpers/sdks.js'

interface Request extends SdkMessage {
  id: number
  op: string
  name: string
  endpoints: string
  accessKey?: string
  secretKey: string
  topic: string
  group: string
  filter: string
  handle: string
  ack: boolean
  from?: string
}

const COMMIT = 1
const clients = new Map<string, Producer | SimpleConsumer | PushConsumer>()
const suspended = new Set<string>()
const emit = (value: object) => console.log(JSON.stringify(value))

const view = ({ messageId, body, tag, keys, properties, deliveryAttempt, liteTopic }: MessageView) => ({
  id: messageId,
  body: body.toString(),
  tag: tag ?? '',
  keys,
  properties: Object.fromEntries(properties),
  attempt: deliveryAttempt,
  liteTopic: liteTopic || undefined
})

function create({ op, name, endpoints, accessKey, secretKey, topic, group, filter }: Request) {
  const credentials = accessKey === undefined ? {} : { sessionCredentials: { accessKey, accessSecret: secretKey } }
  const options = { endpoints, namespace: '', ...credentials }
  if (op === 'producer') return new Producer({ ...options, topic, checker: { check: async () => COMMIT } })
  const consumer = { ...options, consumerGroup: group, subscriptions: new Map([[topic, filter]]) }
  if (op === 'simple') return new SimpleConsumer({ ...consumer, awaitDuration: 1_000 })
  const consume = (message: MessageView) => {
    emit({ name, message: view(message) })
    if (message.body.toString() === 'suspend' && !suspended.has(name)) {
      suspended.add(name)
      return ConsumeResultSuspend.of(1_000)
    }
    return message.body.toString() === 'fail' ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS
  }
  if (op === 'litePush')
    return new LitePushConsumerImpl({
      ...consumer,
      bindTopic: topic,
      messageListener: { consume }
    })
  return new PushConsumer({ ...consumer, messageListener: { consume } })
}

async function send(producer: Producer, { body, properties, deliverAtMs, transaction: end, ...rest }: Request) {
  const message = {
    ...rest,
    body: Buffer.from(body),
    properties: new Map(Object.entries(properties ?? {})),
    ...(deliverAtMs === undefined ? {} : { deliveryTimestamp: new Date(deliverAtMs) })
  }
  const transaction = end && producer.beginTransaction()
  const { messageId, recallHandle } = await producer.send(message, transaction)
  if (end === 'commit' || end === 'rollback') await transaction![end]()
  return { id: messageId, recallHandle }
}

async function receive(consumer: SimpleConsumer, { ack }: Request) {
  const messages = await consumer.receive(32, 60_000)
  for (const message of messages) await (ack ? consumer.ack(message) : consumer.changeInvisibleDuration(message, 1_000))
  return messages.map(view)
}

function offsetOption(from: string): OffsetOption {
  const [kind, value] = from.split(' ')
  if (kind === 'min' || kind === 'max') return kind === 'min' ? OffsetOption.MIN_OFFSET : OffsetOption.MAX_OFFSET
  return OffsetOption[kind === 'offset' ? 'ofOffset' : kind === 'tail' ? 'ofTailN' : 'ofTimestamp'](Number(value))
}

async function run(request: Request): Promise<unknown> {
  const client = clients.get(request.name)
  if (request.op === 'send') return send(client as Producer, request)
  if (request.op === 'receive') return receive(client as SimpleConsumer, request)
  if (request.op === 'recall') return void (await (client as Producer).recallMessage(request.topic, request.handle))
  if (client instanceof LitePushConsumerImpl) {
    const { op, liteTopic = '', from } = request
    if (op === 'subscribe')
      return from ? client.subscribeLite(liteTopic, offsetOption(from)) : client.subscribeLite(liteTopic)
    if (op === 'unsubscribe') return client.unsubscribeLite(liteTopic)
  }
  if (request.op === 'close') return client!.shutdown()
  const created = create(request)
  clients.set(request.name, created)
  return created.startup()
}

createInterface({ input: process.stdin })
  .on('line', line => {
    const request = JSON.parse(line) as Request
    run(request).then(
      result => emit({ id: request.id, result }),
      (error: Error) => emit({ id: request.id, error: `${String(error)} ${String(error.cause)}` })
    )
  })
  .on('close', () => process.exit())
