/** The results of a store's calls. */
import { type InspectOptions, inspect } from 'node:util'
import Long from 'long'
import type { MessageExt } from '../message/message-ext.js'
import { encodeOffsetMessageId } from '../message/message-id.js'
import { type Host, hostBytes } from './host.js'
import type { ReadResult } from './record-reader.js'
import {
  GET_STATUSES,
  type GetMessageResult,
  type GetMessageStatus,
  type PutMessageStatus,
  type QueryMessageResult
} from './types.js'

/** The addon adds this to the status of a get that has passed damaged messages. */
const DAMAGED = 0x100

/** The result of a read, whose offsets are readable in JSON and in a log. */
abstract class Printed {
  /** All fields. 64-bit integers are strings, to keep their precision. */
  toJSON(): object {
    return withOffsetsAsText(this)
  }

  /** What `util.inspect` and `console.log` print: {@link toJSON}. */
  [inspect.custom](_depth: number, options: InspectOptions): string {
    return printed(this, options)
  }
}

function printed(result: { toJSON(): object }, options: InspectOptions): string {
  return `${result.constructor.name} ${inspect(result.toJSON(), options)}`
}

function withOffsetsAsText(fields: object): object {
  const entries = Object.entries(fields).map(([name, value]) => [name, Long.isLong(value) ? value.toString() : value])
  return Object.fromEntries(entries) as object
}

const AS_TEXT: PropertyDescriptor = {
  value(this: object): object {
    return withOffsetsAsText(this)
  }
}

/** Makes a plain object print and serialize its 64-bit integers as strings. It stays plain for comparisons. */
export function withReadableOffsets<Fields extends object>(fields: Fields): Fields {
  return Object.defineProperties(fields, { toJSON: AS_TEXT, [inspect.custom]: AS_TEXT })
}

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

  /** All fields. 64-bit integers are strings, to keep their precision. */
  toJSON(): object {
    const { queueOffset, commitLogOffset, offsetMsgId } = this
    return withOffsetsAsText({ ...this, queueOffset, commitLogOffset, offsetMsgId })
  }

  /** What `util.inspect` and `console.log` print: {@link toJSON}. */
  [inspect.custom](_depth: number, options: InspectOptions): string {
    return printed(this, options)
  }
}

export class GetResult extends Printed implements GetMessageResult {
  readonly status: GetMessageStatus
  declare readonly damaged?: true
  readonly messages: MessageExt[]
  readonly nextBeginOffset: Long
  readonly minOffset: Long
  readonly maxOffset: Long

  constructor({ status, messages, next, min, max }: ReadResult) {
    super()
    this.status = GET_STATUSES[status % DAMAGED]!
    this.messages = messages
    this.nextBeginOffset = next
    this.minOffset = min
    this.maxOffset = max
    if (status >= DAMAGED) this.damaged = true
  }

  static ofMissingQueue(): GetResult {
    const status = GET_STATUSES.indexOf('NO_MATCHED_LOGIC_QUEUE')
    return new GetResult({ status, messages: [], next: Long.ZERO, min: Long.ZERO, max: Long.ZERO })
  }
}

export class QueryResult extends Printed implements QueryMessageResult {
  readonly messages: MessageExt[]
  readonly hasMore: boolean
  readonly indexLastUpdateTimestamp: number
  readonly indexLastUpdatePhyOffset: Long

  /** @param found the result of a lookup for more than `maxCount` messages */
  constructor({ messages, next, min }: ReadResult, maxCount: number) {
    super()
    if (messages.length > 1) messages.sort((a, b) => a.commitLogOffset.compare(b.commitLogOffset))
    this.hasMore = messages.length > maxCount
    this.messages = this.hasMore ? messages.slice(-maxCount) : messages
    this.indexLastUpdateTimestamp = min.toNumber()
    this.indexLastUpdatePhyOffset = next
  }
}
