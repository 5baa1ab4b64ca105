import type { RocketMQError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { UnusualFields } from '../../remoting/send-header.js'
import type { SendFields } from '../../remoting/types.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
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
  readonly compressType: 'ZLIB' | 'LZ4' | 'ZSTD'
  readonly compressLevel: number
  /** The most milliseconds after its start that a send waits for a broker or a route. @default its timeout */
  readonly maxWaitMs?: number
  /** Whether a send that returns a promise is retried in a queue that it cannot leave. @default false, as in Java */
  readonly retriesFixedQueues?: boolean
}

/** The payload of a send, and its ids. */
export interface SendContent extends SendFields {
  readonly topic: string
  readonly body: Buffer
  /** The value of `SendResult.msgId`. */
  readonly msgId: string
  /** The unique id of the request: for one message its `msgId`, for a batch a separate id. */
  readonly uniqueId: string
  /** Whether it is delayed by a duration or until a time, not by a delay level. */
  readonly timer: boolean
  /** Whether the body still has to be compressed; `sysFlag` already marks it as compressed. */
  readonly compress: boolean
  readonly liteTopic: string | undefined
  /** Of a batch, the first that it has. */
  readonly orderingKey: string | undefined
  /** The priority that decides the queue, unless the caller or a key does. */
  readonly priority: number | undefined
}

/** Chooses among the queues of a topic; throws when it chooses none of them. */
export type ChooseQueue = (info: TopicPublishInfo) => MessageQueue

/** Hooks and tracing subscribers, as a send sees them. */
export interface AttemptObserver {
  /**
   * @param bodyBytes the size as sent, after any compression
   * @returns the properties to send: hooks may have added some
   * @throws RocketMQError when a hook vetoes the attempt, or adds an invalid property
   */
  attempt(mq: MessageQueue, brokerAddr: string, bodyBytes: number): SendContent['properties']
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

/** What a caller decides about one send. */
export interface SendPlan {
  /** Its queue. */
  readonly mq?: MessageQueue | undefined
  /** Chooses its queue, in place of a key or round-robin. */
  readonly choose?: ChooseQueue | undefined
  readonly timeoutMs?: number | undefined
  /** Once a quota has refused a send with this number, the broker refuses the others too, so that they cannot overtake it. */
  readonly series?: number | undefined
  /** A send with any of these needs state of its own. */
  readonly extras?: SendExtras | undefined
}

/** What few sends have. */
export interface SendExtras {
  readonly signal?: AbortSignal | undefined
  readonly observer?: AttemptObserver | undefined
  readonly trace?: SendTrace | undefined
  /** Resolves to whether it keeps its priority, once its topic's type is known. It waits for that. */
  readonly keepsPriority?: Promise<boolean> | undefined
  /** Chooses the queue of its first attempt, if no key does. Retries may go elsewhere. */
  readonly chooseFirst?: ((info: TopicPublishInfo) => MessageQueue | undefined) | undefined
  /** Set for an automatic batch, whose messages have passed back-pressure: how long it has been open, in milliseconds. */
  readonly openForMs?: number | undefined
  /** Gets the size of its body on the wire, if that was compressed. */
  readonly onCompressed?: ((bytes: number) => void) | undefined
  readonly unusualFields?: UnusualFields | undefined
}

/** Receives the outcome of an operation: an error or the result. */
export interface ResultListener<T> {
  notify(error: RocketMQError | undefined, result: T | undefined): void
}
