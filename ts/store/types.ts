import type Long from 'long'
import type { Message } from '../message/message.js'
import type { MessageExt } from '../message/message-ext.js'
import type { LongLike } from '../message/record.js'
import type { MessageBody } from '../message/serializer.js'
import type { AnyTopic, GivenTopic, NameOr, TopicMessage, TopicMessageInit } from '../message/typed-topic.js'
import type { ExactTime, TimeLike } from '../time.js'

/** A message to store: a message to send, and the fields that a producer or broker would set. */
export interface StoreMessage extends StoreFields {
  /** At most 127 ASCII letters, digits, `_`, `-`, `%` and `|`. */
  readonly topic: string
  /**
   * A string, stored as UTF-8, or bytes. The store does not compress: compress the body yourself and set `sysFlag`
   * accordingly.
   */
  readonly body: MessageBody
  readonly tags?: string | undefined
  /** The key or keys to index the message by. */
  readonly keys?: string | readonly string[] | undefined
  /** It is stored for the consumers of a broker. Only `queueId` chooses the queue. */
  readonly orderingKey?: string | undefined
  /**
   * Additional properties. Reserved ones are allowed, except those of inner batches (`INNER_NUM`) and light queues
   * (`INNER_MULTI_DISPATCH` with a `%LMQ%` name). `UNIQ_KEY` is generated if missing.
   */
  readonly properties?: Readonly<Record<string, string>> | ReadonlyMap<string, string> | undefined
  /** An application-defined 32-bit integer. @default 0 */
  readonly flag?: number | undefined
  /**
   * With `SYNC_FLUSH`, whether a put waits for the disk. `false` is stored as the property `WAIT`. A batch waits if one
   * of its messages does. @default true
   */
  readonly waitStoreMsgOK?: boolean | undefined
}

/** The fields of a message to store that a message to send lacks. */
export interface StoreFields {
  /** From 0 to 65,535. @default 0 */
  readonly queueId?: number | undefined
  /** `MessageSysFlag` bits, except those of inner batches. The store sets the IPv6 host bits itself. @default 0 */
  readonly sysFlag?: number | undefined
  /** Milliseconds since 1970. @default now */
  readonly bornTimestamp?: number | undefined
  /** `ip:port` or `[ip]:port`. @default the option `storeHost` */
  readonly bornHost?: string | undefined
  /** `ip:port` or `[ip]:port`. @default the option `storeHost` */
  readonly storeHost?: string | undefined
  /** @default 0 */
  readonly reconsumeTimes?: number | undefined
  /** @default 0 */
  readonly preparedTransactionOffset?: LongLike | undefined
}

/**
 * Anything that can be stored. A received or stored message (`MessageExt`) is stored as it is, with its id and its
 * queue id.
 */
export type Storable<Topic extends AnyTopic = AnyTopic> =
  StoreMessage | Message | MessageExt | (TopicMessageInit<Topic> & StoreFields)

/** A message that was read from a store. It has a `value` if its topic was given as a definition. */
export type StoredMessage<Topic extends AnyTopic = AnyTopic> = GivenTopic<Topic, MessageExt, TopicMessage<Topic>>

/**
 * The status of a put (`store/PutMessageStatus.java`). `FLUSH_DISK_TIMEOUT` means that the message is stored and
 * readable, but `SYNC_FLUSH` did not complete in time.
 */
export type PutMessageStatus = 'PUT_OK' | 'FLUSH_DISK_TIMEOUT'

/** The options of a put. */
export interface PutOptions {
  /**
   * The offset that the first message has to get. If its queue ends elsewhere, the put fails with an
   * `OffsetConflictError`. All messages of the put must be for that queue. @default any
   */
  readonly expectedOffset?: LongLike | undefined
}

/** The values of Apache's `GetMessageStatus`, in the addon's order. */
export const GET_STATUSES = [
  'FOUND',
  'NO_MATCHED_MESSAGE',
  'MESSAGE_WAS_REMOVING',
  'OFFSET_FOUND_NULL',
  'OFFSET_OVERFLOW_BADLY',
  'OFFSET_OVERFLOW_ONE',
  'OFFSET_TOO_SMALL',
  'NO_MATCHED_LOGIC_QUEUE',
  'NO_MESSAGE_IN_QUEUE'
] as const
/** The status of a get, as in Apache's `GetMessageStatus`. */
export type GetMessageStatus = (typeof GET_STATUSES)[number]

/** Which messages to read from a queue. */
export interface GetRequest<Topic extends AnyTopic = AnyTopic> {
  readonly topic: NameOr<Topic>
  /** @default 0 */
  readonly queueId?: number | undefined
  /** The offset of the first message, or a time at or after which it was stored. */
  readonly offset: LongLike | Date | ExactTime
  /** Maximum number of messages. @default 32 */
  readonly maxCount?: number | undefined
  /** Maximum bytes of stored records. At least one message is returned. @default 262144 */
  readonly maxBytes?: number | undefined
  /** Only messages with one of these tags: a list, or a text such as `A || B`. @default all messages */
  readonly tags?: string | readonly string[] | undefined
}

/** The messages that a get found. */
export interface GetMessageResult<Stored = MessageExt> {
  readonly status: GetMessageStatus
  /** Set if the messages before `nextBeginOffset` are damaged on disk. The status is then `MESSAGE_WAS_REMOVING`. */
  readonly damaged?: true
  readonly messages: Stored[]
  /** The offset for the next get. */
  readonly nextBeginOffset: Long
  readonly minOffset: Long
  /** One more than the last offset. */
  readonly maxOffset: Long
}

/** Which messages `query()` finds. */
export interface QueryRequest<Topic extends AnyTopic = AnyTopic> {
  readonly topic: NameOr<Topic>
  /** One of the message's keys, or its unique key. */
  readonly key: string
  /** Maximum number of messages; the newest are returned. @default 32 */
  readonly maxCount?: number | undefined
  /** Only messages that were stored at this time or later, in milliseconds since 1970. @default 0 */
  readonly begin?: TimeLike | undefined
  /** Only messages that were stored at this time or earlier, in milliseconds since 1970. @default no end */
  readonly end?: TimeLike | undefined
  /**
   * Only messages before this offset of the commit log. For the next older page, pass the `commitLogOffset` of the
   * first message of a result. @default no limit
   */
  readonly before?: LongLike | undefined
  /** Only messages with one of these tags: a list, or a text such as `A || B`. @default all messages */
  readonly tags?: string | readonly string[] | undefined
}

/** The messages that a query found (`QueryMessageResult`). */
export interface QueryMessageResult<Stored = MessageExt> {
  /** In commit log order. */
  readonly messages: Stored[]
  /** Whether older messages match too. See {@link QueryRequest.before}. */
  readonly hasMore: boolean
  /** The store time of the last indexed message, in milliseconds since 1970, or 0 if there is none. */
  readonly indexLastUpdateTimestamp: number
  /** The commit log offset of the last indexed message. */
  readonly indexLastUpdatePhyOffset: Long
}

/**
 * Which messages a loop reads from a queue or from the commit log. A number is an offset, and a `Date` a store time.
 */
export interface Range {
  /** Where to begin. @default the oldest message */
  readonly from?: LongLike | Date | ExactTime | undefined
  /**
   * The loop ends before the first message at or after this. With `follow` it must be an offset.
   * @default the end when the loop starts, unless it follows
   */
  readonly to?: LongLike | Date | ExactTime | undefined
  /** Only messages with one of these tags: a list, or a text such as `A || B`. @default all messages */
  readonly tags?: string | readonly string[] | undefined
  /** Waits for new messages, until the signal fires or the store is closed. @default false */
  readonly follow?: boolean | undefined
  /** Ends the loop, without an error. */
  readonly signal?: AbortSignal | undefined
}

/** What a truncation has done. */
export interface TruncateResult {
  /** How many messages the queue has lost. */
  readonly droppedMessages: number
  /** The size of the commit log files that were deleted. */
  readonly freedBytes: number
}

/** A queue and its offsets. */
export interface StoredQueue {
  readonly topic: string
  readonly queueId: number
  readonly minOffset: Long
  /** One more than the last offset. */
  readonly maxOffset: Long
}

/** Statistics of a store. */
export interface StoreStats {
  readonly directory: string
  readonly commitLog: {
    readonly minOffset: Long
    readonly maxOffset: Long
    /** Everything below this offset is on disk. */
    readonly flushedOffset: Long
    readonly files: number
    /** Total size of the files. */
    readonly bytes: number
  }
  readonly consumeQueue: { readonly files: number; readonly bytes: number }
  readonly index: { readonly files: number; readonly bytes: number }
  /** The files with messages that have outlived their log files. */
  readonly archive: { readonly files: number; readonly bytes: number }
  readonly topics: number
  /** The number of messages in all queues. */
  readonly depth: Long
  readonly queues: readonly (StoredQueue & {
    /** The number of messages in the queue. */
    readonly depth: Long
  })[]
}
