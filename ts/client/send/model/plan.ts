import type { RocketMQError } from '../../../errors.js'
import type { MessageQueue } from '../../../message/message-queue.js'
import type { UnusualFields } from '../../../remoting/send-header.js'
import type { TopicPublishInfo } from '../../../route/topic-publish-info.js'
import { SOON } from '../../../timers.js'
import type { Bulk } from '../flow/bulk.js'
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
  fillsOneQueue(): boolean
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

/** How the caller gets the result of a send. */
export type SendMode = 'promise' | 'callback' | 'oneway'

/**
 * What a send cannot leave: its `queue` if the caller or a key chose that, or its `broker` if only that one would
 * recognize a duplicate or check its order.
 */
export type Binding = 'queue' | 'broker' | 'none'

/** What a caller decides about a send. Several sends may share one. It is a class so that all have one shape. */
export class SendPlan {
  mode: SendMode = 'promise'
  timeoutMs: number | undefined = undefined
  signal: AbortSignal | undefined = undefined
  observer: AttemptObserver | undefined = undefined
  trace: SendTrace | undefined = undefined
  /** The stream, list, import or restore that it belongs to. */
  bulk: Bulk | undefined = undefined
  /** Its queue. */
  mq: MessageQueue | undefined = undefined
  /** Chooses its queue, in place of a key or round-robin. */
  choose: ChooseQueue | undefined = undefined
  /** Chooses the queue of its first attempt, if no key does. Retries may go elsewhere. */
  chooseFirst: ((info: TopicPublishInfo) => MessageQueue | undefined) | undefined = undefined
  /** Whether it stays in that queue, in order with the sends before it. */
  keepsFirstQueue = false
  /** Resolves to whether it keeps its priority, once its topic's type is known. It waits for that. */
  keepsPriority: Promise<boolean> | undefined = undefined
  /** Whether it is a part of a call that holds its keys, so that it must not wait for them. */
  holdsKeys = false
  /** False if its listener only counts, and so gets no result. */
  needsResult = true
  unusualFields: UnusualFields | undefined = undefined

  static of(fields: { [Name in keyof SendPlan]?: SendPlan[Name] }): SendPlan {
    return Object.assign(new SendPlan(), fields)
  }
}

/** The reason of a signal with which the deadline of a whole list ends its sends. */
export const OUT_OF_TIME = Symbol('out of time')

/** Receives the outcome of an operation: an error or the result. */
export interface ResultListener<T> {
  notify(error: RocketMQError | undefined, result: T | undefined): void
  /** Gets the topic and the size of the message, as soon as those are known. */
  onRead?(topic: string, bodyBytes: number): void
}

/** A promise, unless the send has a listener. The promise of a one-way send resolves to undefined. */
export type SendOutcome = Promise<SendResult | undefined> | undefined

/** Settles a promise. Thousands may be pending, and each garbage collection copies them, so `reject` is not kept. */
export type Resolve = (result: SendResult | undefined | Promise<never>) => void

/** All that stays of an ordinary send while it is in flight: its promise, or its callback. */
export type Waiter = Resolve | ResultListener<SendResult>

/** @param result undefined for a one-way send */
export function fulfil(waiter: Waiter, result: SendResult | undefined): void {
  if (typeof waiter === 'function') waiter(result)
  else waiter.notify(undefined, result)
}

export function reject(waiter: Waiter, error: RocketMQError): void {
  if (typeof waiter === 'function') waiter(Promise.reject(error))
  else waiter.notify(error, undefined)
}

/** For a failure inside `send()`, where a callback is never called. */
export function rejectSoon(waiter: Waiter, reason: RocketMQError): void {
  void SOON.then(() => reject(waiter, reason))
}
