/** Every way in which an application gets messages, behind one function. */
import { pipeline } from 'node:stream/promises'
import {
  Admin,
  LitePullConsumer,
  LiteTopicConsumer,
  type MessageExt,
  MessageStore,
  PushConsumer,
  SimpleConsumer,
  follow
} from '../../../ts/index.js'

export type Handler = (message: MessageExt) => void | Promise<void>

/** A topic with a backlog. */
export interface Backlog {
  readonly namesrvAddr: string
  readonly topic: string
  /** A closed store with the same messages in queue 0. */
  readonly directory: string
  readonly liteTopics: readonly string[]
}

interface Way {
  /** A listener is called by the client, while a loop runs in the application's own context. */
  readonly isListener: boolean
  readonly isLite?: true
  /** Passes messages to the handler until the signal fires. */
  receive(backlog: Backlog, handle: Handler, signal: AbortSignal): Promise<unknown>
}

/** The limit of a consumer's memory, and how many calls or loops it has at a time. */
export const LIMIT_MIB = 4
export const CONCURRENCY = 12

let groups = 0
const member = ({ namesrvAddr }: Backlog) => ({ namesrvAddr, consumerGroup: `group-${++groups}` })
const fromFirst = (backlog: Backlog) => ({ ...member(backlog), consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' }) as const
const aborted = (signal: AbortSignal) =>
  signal.aborted ? undefined : new Promise(resolve => signal.addEventListener('abort', resolve))
const sideBySide = (loop: () => Promise<void>) => Promise.all(Array.from({ length: CONCURRENCY }, loop))

async function each(messages: AsyncIterable<MessageExt>, handle: Handler): Promise<void> {
  for await (const message of messages) await handle(message)
}

function pushing(options: { consumeMode?: 'POP' }, order?: { orderly: true }): Way {
  return {
    isListener: true,
    async receive(backlog, handle, signal) {
      const limits = options.consumeMode === 'POP' ? {} : { pullThresholdSizeForTopic: LIMIT_MIB }
      await using consumer = new PushConsumer({
        ...fromFirst(backlog),
        ...options,
        ...limits,
        consumeThreadMax: CONCURRENCY
      })
      consumer.subscribe(backlog.topic)
      if (order === undefined) consumer.eachMessage(handle)
      else consumer.eachMessage(handle, order)
      await consumer.start()
      await aborted(signal)
    }
  }
}

function pulling(
  read: (consumer: LitePullConsumer, handle: Handler, signal: AbortSignal) => Promise<unknown>,
  options = {}
): Way {
  return {
    isListener: false,
    async receive(backlog, handle, signal) {
      await using consumer = new LitePullConsumer({ ...fromFirst(backlog), pullThresholdSizeForQueue: 1, ...options })
      consumer.subscribe(backlog.topic)
      await consumer.start()
      await read(consumer, handle, signal)
    }
  }
}

function stored(read: (store: MessageStore, topic: string) => AsyncIterable<MessageExt>): Way {
  return {
    isListener: false,
    async receive({ directory, topic }, handle) {
      await using store = await MessageStore.open({ directory, readOnly: true })
      await each(read(store, topic), handle)
    }
  }
}

export const WAYS: Readonly<Record<string, Way>> = {
  'a listener': pushing({}),
  'an orderly listener': pushing({}, { orderly: true }),
  'a listener in POP mode': pushing({ consumeMode: 'POP' }),
  'a listener of lite topics': {
    isListener: true,
    isLite: true,
    async receive(backlog, handle, signal) {
      await using consumer = new LiteTopicConsumer({
        ...member(backlog),
        topic: backlog.topic,
        consumeThreadMax: CONCURRENCY
      })
      consumer.eachMessage(handle)
      await consumer.start()
      await consumer.subscribe(backlog.liteTopics)
      await aborted(signal)
    }
  },
  'a loop': pulling((consumer, handle, signal) => each(consumer.messages({ signal }), handle)),
  'several loops': pulling((consumer, handle, signal) => sideBySide(() => each(consumer.messages({ signal }), handle))),
  'a stream': pulling((consumer, handle, signal) =>
    pipeline(consumer.asReadable({ signal }), messages =>
      each(messages as AsyncIterable<MessageExt>, async message => {
        await handle(message)
        consumer.ack(message)
      })
    )
  ),
  'poll()': pulling(
    async (consumer, handle, signal) => {
      while (!signal.aborted) for (const message of await consumer.poll(50)) await handle(message)
      await consumer.commit()
    },
    { pullBatchSize: 2 }
  ),
  'the loops of a SimpleConsumer': {
    isListener: false,
    async receive(backlog, handle, signal) {
      await using consumer = new SimpleConsumer(fromFirst(backlog))
      consumer.subscribe(backlog.topic)
      await consumer.start()
      await sideBySide(() =>
        each(consumer.messages({ signal }), async message => {
          await handle(message)
          await consumer.ack(message)
        })
      )
    }
  },
  'follow()': {
    isListener: false,
    receive: ({ namesrvAddr, topic }, handle, signal) => each(follow({ namesrvAddr, topic, signal }), handle)
  },
  'follow() of a lite topic': {
    isListener: false,
    isLite: true,
    receive: ({ namesrvAddr, topic, liteTopics }, handle, signal) =>
      Promise.all(liteTopics.map(liteTopic => each(follow({ namesrvAddr, topic, liteTopic, signal }), handle)))
  },
  'the iterator of Admin': {
    isListener: false,
    async receive({ namesrvAddr, topic }, handle) {
      await using admin = new Admin({ namesrvAddr })
      await admin.start()
      await each(admin.messages.read(topic), handle)
    }
  },
  'a queue of MessageStore': stored((store, topic) => store.queue(topic)),
  'the log of MessageStore': stored(store => store.log())
}
