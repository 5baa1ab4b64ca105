/** Every way of receiving behind one interface, with default options. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { MessageExt, PushConsumerOptions } from '../../../ts/index.js'
import { Admin, LitePullConsumer, LiteTopicConsumer, PushConsumer, SimpleConsumer, follow } from '../../../ts/index.js'
import { threadHandler } from '../../../ts/threads/threads.js'
import { cli } from '../cli.js'

/** What a receiver is to read, and where that goes. Its group has the name of the topic. */
export interface Reception {
  readonly topic: string
  readonly client: { namesrvAddr: string; instanceName: string; onError(error: Error, doing: string): void }
  readonly directory: string
  onMessage(message: Pick<MessageExt, 'msgId' | 'reconsumeTimes'>): void
}

/** Starts to receive, and resolves with the function that shuts down. */
type Receiver = (reception: Reception) => Promise<() => Promise<void>>

const groupOptions = ({ client, topic }: Reception) =>
  ({ ...client, consumerGroup: topic, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' }) as const

function push(options: Partial<PushConsumerOptions>, orderly = false): Receiver {
  return async reception => {
    const { topic, directory, onMessage } = reception
    const consumer = new PushConsumer({ ...groupOptions(reception), localOffsetStoreDir: directory, ...options })
    consumer.subscribe(topic)
    if (orderly) consumer.eachMessage(onMessage, { orderly })
    else consumer.eachMessage(onMessage)
    await consumer.start()
    return () => consumer.shutdown()
  }
}

function inBackground({ client }: Reception, loop: () => Promise<void>, stop: () => unknown): () => Promise<void> {
  const ended = loop().catch((error: Error) => client.onError(error, 'looping'))
  return async () => void (await Promise.all([stop(), ended]))
}

function iterate(reception: Reception, messages: AsyncIterable<MessageExt>, stop: () => unknown): () => Promise<void> {
  const loop = async (): Promise<void> => {
    for await (const message of messages) reception.onMessage(message)
  }
  return inBackground(reception, loop, stop)
}

/** After a shutdown, the next one continues where they have stopped. */
export const MEMBERS = {
  concurrent: push({}),
  orderly: push({}, true),
  broadcasting: push({ messageModel: 'BROADCASTING' }),
  pop: push({ consumeMode: 'POP' }),

  async threads(reception) {
    const module = join(reception.directory, 'job.mjs')
    writeFileSync(module, 'export default () => {}')
    const handler = threadHandler(module)
    const consumer = new PushConsumer(groupOptions(reception))
    consumer.subscribe(reception.topic)
    consumer.eachMessage(async (message, context) => {
      await handler(message, context)
      reception.onMessage(message)
    })
    await consumer.start()
    return () => consumer.shutdown()
  },

  async litePull(reception) {
    const consumer = new LitePullConsumer(groupOptions(reception))
    consumer.subscribe(reception.topic)
    await consumer.start()
    return iterate(reception, consumer.messages(), () => consumer.shutdown())
  },

  async simple(reception) {
    const consumer = new SimpleConsumer(groupOptions(reception))
    consumer.subscribe(reception.topic)
    await consumer.start()
    const stopping = new AbortController()
    const loop = async (): Promise<void> => {
      while (!stopping.signal.aborted) {
        // One at a time, the round trips would take minutes.
        const messages = await consumer.receive({ maxMessages: 16 })
        messages.forEach(reception.onMessage)
        await Promise.all(messages.map(message => consumer.ack(message))).catch((error: Error) =>
          reception.client.onError(error, 'acknowledging')
        )
      }
    }
    return inBackground(reception, loop, () => {
      stopping.abort()
      return consumer.shutdown()
    })
  },

  async liteGroup({ client, topic, onMessage }) {
    const consumer = new LiteTopicConsumer({ ...client, topic, consumerGroup: topic })
    consumer.eachMessage(onMessage)
    await consumer.start()
    return () => consumer.shutdown()
  }
} satisfies Record<string, Receiver>

/** They have no group. */
const READERS = {
  async follow(reception) {
    const stopping = new AbortController()
    const messages = follow({ ...reception.client, topic: reception.topic, signal: stopping.signal })
    return iterate(reception, messages, () => stopping.abort())
  },

  async adminRead(reception) {
    const admin = new Admin(reception.client)
    await admin.start()
    const end = iterate(reception, admin.messages.read(reception.topic), () => undefined)
    return () => end().then(() => admin.shutdown())
  },

  async export(reception) {
    const run = async (): Promise<void> => {
      await using command = cli('messages', 'export', '-t', reception.topic, '-n', reception.client.namesrvAddr)
      assert.equal(await command.exited(), 0, command.stderr)
      for (const line of command.stdout.trim().split('\n')) reception.onMessage(JSON.parse(line))
    }
    return inBackground(reception, run, () => undefined)
  }
} satisfies Record<string, Receiver>

export const RECEIVERS = { ...MEMBERS, ...READERS }
export type ReceiverKind = keyof typeof RECEIVERS
export const RECEIVER_KINDS = Object.keys(RECEIVERS) as ReceiverKind[]
