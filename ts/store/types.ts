import Long from 'long'
import type { MessageExt } from '../message/message-ext.js'
import { encodeOffsetMessageId } from '../message/message-id.js'
import { type Host, hostBytes } from './host.js'
import type { LongLike } from '../message/record.js'

/** A message to store. It can include the fields that a producer or broker would normally set. */
export interface StoreMessage {
  readonly topic: string
  /** @default 0 */
  readonly queueId?: number | undefined
  /**
   * A string, stored as UTF-8, or bytes. The store does not compress: compress the body yourself and set `sysFlag`
   * accordingly.
   */
  readonly body: string | Uint8Array
  readonly tags?: string | undefined
  /** The key or keys to index the message by. */
  readonly keys?: string | readonly string[] | undefined
  /**
   * Additional properties. Reserved ones are allowed, except those of inner batches (`INNER_NUM`) and light queues
   * (`INNER_MULTI_DISPATCH` with a `%LMQ%` name). `UNIQ_KEY` is generated if missing.
   */
  readonly properties?: Readonly<Record<string, string>> | ReadonlyMap<string, string> | undefined
  /** An application-defined 32-bit integer. @default 0 */
  readonly flag?: number | undefined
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
  /**
   * With `SYNC_FLUSH`, whether a put waits for the disk. `false` is stored as the property `WAIT`. A batch waits if one
   * of its messages does. @default true
   */
  readonly waitStoreMsgOK?: boolean | undefined
}

/**
 * The status of a put (`store/PutMessageStatus.java`). `FLUSH_DISK_TIMEOUT` means that the message is stored and
 * readable, but `SYNC_FLUSH` did not complete in time.
 */
export type PutMessageStatus = 'PUT_OK' | 'FLUSH_DISK_TIMEOUT'

/** The status and position of a stored message. */
export class PutResult {
  /** Whether the message was flushed as `flushDiskType` requires. */
  readonly status: PutMessageStatus = 'PUT_OK'
  /** The store time, in milliseconds since 1970. */
  readonly storeTimestamp: number
  /** The unique key of the message. */
  readonly msgId: string
  readonly #queueLow: number
  readonly #queueHigh: number
  readonly #low: number
  readonly #high: number
  readonly #host: string | Host

  constructor(at: Int32Array, index: number, storeTimestamp: number, msgId: string, host: string | Host) {
    this.storeTimestamp = storeTimestamp
    this.msgId = msgId
    this.#queueLow = at[index]!
    this.#queueHigh = at[index + 1]!
    this.#low = at[index + 2]!
    this.#high = at[index + 3]!
    this.#host = host
  }

  /** The offset in the queue. 0 for prepared and rolled-back messages, which are in no queue. */
  get queueOffset(): Long {
    return new Long(this.#queueLow, this.#queueHigh)
  }

  /** The offset in the commit log. */
  get commitLogOffset(): Long {
    return new Long(this.#low, this.#high)
  }

  /** Encodes the store host and the commit log offset. {@link MessageStore.messageAt} accepts it. */
  get offsetMsgId(): string {
    const { address, port } = typeof this.#host === 'string' ? hostBytes('storeHost', this.#host) : this.#host
    return encodeOffsetMessageId(address, port, this.commitLogOffset)
  }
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
export interface GetRequest {
  readonly topic: string
  /** @default 0 */
  readonly queueId?: number | undefined
  /** The offset of the first message. */
  readonly offset: LongLike
  /** Maximum number of messages. @default 32 */
  readonly maxCount?: number | undefined
  /** Maximum bytes of stored records. At least one message is returned. @default 262144 */
  readonly maxBytes?: number | undefined
  /** Only messages with one of these tags. */
  readonly tags?: string | readonly string[] | undefined
}

/** The messages that a get found. */
export interface GetMessageResult {
  readonly status: GetMessageStatus
  /** Set if the messages before `nextBeginOffset` are damaged on disk. The status is then `MESSAGE_WAS_REMOVING`. */
  readonly damaged?: true
  readonly messages: MessageExt[]
  /** The offset for the next get. */
  readonly nextBeginOffset: Long
  readonly minOffset: Long
  /** One more than the last offset. */
  readonly maxOffset: Long
}

/** Which messages `query()` finds. */
export interface QueryRequest {
  readonly topic: string
  /** One of the message's keys, or its unique key. */
  readonly key: string
  /** Maximum number of messages; the newest are returned. @default 32 */
  readonly maxCount?: number | undefined
  /** Only messages that were stored at this time or later, in milliseconds since 1970. @default 0 */
  readonly begin?: number | undefined
  /** Only messages that were stored at this time or earlier, in milliseconds since 1970. @default no end */
  readonly end?: number | undefined
}

/** The messages that a query found (`QueryMessageResult`). */
export interface QueryMessageResult {
  /** In commit log order. */
  readonly messages: MessageExt[]
  /** The store time of the last indexed message, in milliseconds since 1970, or 0 if there is none. */
  readonly indexLastUpdateTimestamp: number
  /** The commit log offset of the last indexed message. */
  readonly indexLastUpdatePhyOffset: Long
}

/** A range of offsets in a queue or in the commit log. */
export interface Range {
  /** The first offset. @default the oldest */
  readonly from?: LongLike | undefined
  /** The end offset, exclusive. @default the end when iteration starts */
  readonly to?: LongLike | undefined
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
