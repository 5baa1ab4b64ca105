import type { RocketMQError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { UnusualFields } from '../../remoting/send-header.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
import type { Bulk } from './bulk.js'
import type { SendContent } from './content.js'
import type { SendResult } from './result.js'

/** The options of a producer that its sends follow. `ProducerOptions` describes them. */
export interface SendSettings {
  readonly producerGroup: string
  readonly namespace: string | undefined
  readonly unitMode: boolean
  readonly createTopicKey: string
  readonly defaultTopicQueueNums: number
  readonly sendMsgTimeout: number
  readonly sendMsgMaxTimeoutPerRequest: number
  readonly retryTimesWhenSendFailed: number
  readonly retryTimesWhenSendAsyncFailed: number
  readonly retryAnotherBrokerWhenNotStoreOK: boolean
  readonly retryResponseCodes: ReadonlySet<number>
  readonly compressMsgBodyOverHowmuch: number
  readonly compressType: 'ZLIB' | 'LZ4' | 'ZSTD'
  readonly compressLevel: number
  /** The most milliseconds after its start that a send waits for a broker or a route. @default its timeout */
  readonly maxWaitMs?: number
}

/** How a producer combines sends into Apache's lists. */
export interface ListSettings {
  /**
   * Whether `autoBatch` is true. Its lists may linger, and are Java's batches, which a topic with queues of type
   * BatchCQ stores as one message. Without it, a broker stores the messages of a list as it does single ones.
   */
  readonly isAutoBatch: boolean
  /** Whether a list takes the sends for any queue of its broker. Otherwise each send keeps the queue of its turn. */
  readonly fillsOneQueue: boolean
  readonly maxBytes: number
  /** For sends with a key. Those that find no room wait for a whole round trip. */
  readonly maxKeyedBytes: number
  readonly maxMessages: number
  readonly maxDelayMs: number
}

/** Chooses among the queues of a topic; throws when it chooses none of them. */
export type ChooseQueue = (info: TopicPublishInfo) => MessageQueue

/** Hooks and tracing subscribers, as a send sees them. */
export interface AttemptObserver {
  /** Hooks are told the size of the compressed body before it is sent. */
  readonly hasHooks: boolean
  /**
   * @returns the content to send: hooks may have added properties
   * @throws RocketMQError when a hook vetoes the attempt, or adds an invalid property
   */
  attempt(mq: MessageQueue, brokerAddr: string, content: SendContent): SendContent
  /** An attempt has ended; others may follow. */
  attemptEnded(error: RocketMQError | undefined, result: SendResult | undefined): void
  ended(error: RocketMQError | undefined, result: SendResult | undefined): void
}

/** The message trace, as a send sees it. */
export interface SendTrace {
  /** An attempt begins later than the send did. */
  restart(): void
  stored(result: SendResult, bodyBytes: number): void
}

/** What follows a send until it ends. */
export interface Followers {
  readonly signal?: AbortSignal | undefined
  readonly observer?: AttemptObserver | undefined
  readonly trace?: SendTrace | undefined
  /** The stream, list, import or restore that it belongs to. */
  readonly bulk?: Bulk | undefined
}

/** What a caller decides about one send. */
export interface SendPlan extends Followers {
  /** Its queue. */
  readonly mq?: MessageQueue | undefined
  /** Chooses its queue, in place of a key or round-robin. */
  readonly choose?: ChooseQueue | undefined
  readonly timeoutMs?: number | undefined
  /** Whether the body's memory may be reused as soon as the call returns. */
  readonly isBodyBorrowed?: boolean | undefined
  /** Resolves to whether it keeps its priority, once its topic's type is known. It waits for that. */
  readonly keepsPriority?: Promise<boolean> | undefined
  /** Chooses the queue of its first attempt, if no key does. Retries may go elsewhere. */
  readonly chooseFirst?: ((info: TopicPublishInfo) => MessageQueue | undefined) | undefined
  /** Whether it stays in that queue, in order with the sends before it. */
  readonly keepsFirstQueue?: boolean | undefined
  readonly unusualFields?: UnusualFields | undefined
}

/** Receives the outcome of an operation: an error or the result. */
export interface ResultListener<T> {
  notify(error: RocketMQError | undefined, result: T | undefined): void
}
