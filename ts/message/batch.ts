import { InvalidArgumentError } from '../errors.js'
import { type Message, specialOf } from './message.js'
import { SOME_UNIQUE_ID, nextUniqueCount, uniqueId, uniqueIdHead } from './message-id.js'
import { MessageConst, REPLY_MESSAGE_FLAG } from './properties.js'
import { type PropertySource, SentProperties } from './sent-properties.js'
import { RETRY_PREFIX } from './topics.js'

/** Length, magic, CRC, flag, body length, properties length. */
const FIXED_BYTES = 4 + 4 + 4 + 4 + 4 + 2

/** The body of a SEND_BATCH_MESSAGE request and its message ids. */
export interface EncodedBatch {
  /** The concatenated encoded messages. */
  body: Buffer
  /** The unique ids of the messages, in order, separated by commas. */
  uniqueIds: string
}

/**
 * Checks that messages can be sent as one batch: one topic, one `waitStoreMsgOK`, no delay, no retry topic
 * (`common/message/MessageBatch.java#generateFromList`).
 *
 * @throws InvalidArgumentError naming the rule that is broken
 */
export function checkBatch(messages: readonly Message[]): Message {
  const first = messages[0]
  if (first === undefined) throw new InvalidArgumentError('a batch needs at least one message')
  for (const message of messages) {
    if (message.delayed) throw new InvalidArgumentError('delayed messages cannot be sent in a batch')
    // The batch would be stored like any other, and the reply would never be delivered.
    if (specialOf(message, MessageConst.MESSAGE_TYPE) === REPLY_MESSAGE_FLAG) {
      throw new InvalidArgumentError('replies cannot be sent in a batch')
    }
    if (message.topic.startsWith(RETRY_PREFIX)) {
      throw new InvalidArgumentError(`messages for the retry topic ${message.topic} cannot be sent in a batch`)
    }
    if (message.topic !== first.topic) {
      throw new InvalidArgumentError(
        `all messages of a batch must be for one topic, but these are for ${first.topic} and ${message.topic}`
      )
    }
    if (message.waitStoreMsgOK !== first.waitStoreMsgOK) {
      throw new InvalidArgumentError('all messages of a batch must have the same waitStoreMsgOK')
    }
  }
  return first
}

/** The size of a message in a batch. */
export function batchedBytesOf(message: Message): number {
  return FIXED_BYTES + message.body.length + Buffer.byteLength(message.encodeProperties(SOME_UNIQUE_ID))
}

/**
 * Encodes messages as Apache does for a batch (`common/message/MessageDecoder.java#encodeMessages`). Each gets a unique
 * id of its own: brokers add none to the messages of a batch.
 *
 * @throws InvalidArgumentError when the result would be larger than `maxBytes`
 */
export function encodeBatch(messages: readonly Message[], nowMs: number, maxBytes: number): EncodedBatch {
  let bodyBytes = 0
  for (const message of messages) bodyBytes += FIXED_BYTES + message.body.length
  if (bodyBytes > maxBytes) throw tooLarge(messages.length, bodyBytes, maxBytes)
  const encoder = (idleEncoder ??= new BatchEncoder(SLAB_BYTES))
  const idHead = uniqueIdHead(nowMs)
  const nextIdHead = `,${idHead}`
  // Concatenation builds a rope, which is flattened only if it is read.
  let uniqueIds = ''
  encoder.reset()
  for (const message of messages) {
    const count = nextUniqueCount()
    uniqueIds += uniqueId(uniqueIds === '' ? idHead : nextIdHead, count)
    encoder.append(message, new SentProperties(message, idHead, count))
  }
  if (encoder.used > maxBytes) throw tooLarge(messages.length, encoder.used, maxBytes)
  return { body: encoder.take(), uniqueIds }
}

function tooLarge(count: number, bytes: number, maxBytes: number): InvalidArgumentError {
  return new InvalidArgumentError(
    `the batch of ${count} messages takes ${bytes} bytes, but maxMessageSize is ${maxBytes}; sendBatch() sends it in parts`
  )
}

/** The messages of an encoded batch, each as it would be encoded alone. */
export function* messagesOf(batch: Buffer): Generator<Buffer> {
  for (let at = 0; at < batch.length;) {
    const end = at + batch.readInt32BE(at)
    yield batch.subarray(at, end)
    at = end
  }
}

/** Consecutive batches share a slab of this size; allocating for each took a tenth of a send. */
const SLAB_BYTES = 256 * 1024
/** A buffer that a large batch grew beyond this is released. */
const KEEP_BYTES = 1024 * 1024

/** Shared by all batches, since each is encoded synchronously. */
let idleEncoder: BatchEncoder | undefined

/** An upper bound on a message's bytes in a batch. */
export function batchBytesAtMost(message: Pick<Message, 'body'>, properties: PropertySource): number {
  return FIXED_BYTES + message.body.length + properties.bytesAtMost
}

/** Appends the messages of a batch to a reused buffer. */
export class BatchEncoder {
  readonly #slabBytes: number
  #buffer: Buffer
  #view: DataView
  /** Where the batch begins. */
  #start = 0
  /** Where it ends. */
  #end = 0

  constructor(slabBytes: number) {
    this.#slabBytes = slabBytes
    this.#buffer = Buffer.allocUnsafeSlow(slabBytes)
    this.#view = new DataView(this.#buffer.buffer)
  }

  /** Bytes written since the last `reset()` or `take()`. */
  get used(): number {
    return this.#end - this.#start
  }

  /** Discards what was written. */
  reset(): void {
    this.#end = this.#start
    if (this.#buffer.length > Math.max(KEEP_BYTES, this.#slabBytes)) this.#replace(this.#slabBytes)
  }

  /** What was written, until the next `reset()`. */
  written(): Buffer {
    return this.#buffer.subarray(this.#start, this.#end)
  }

  /** A copy of what was written. */
  copy(): Buffer {
    const copy = Buffer.allocUnsafe(this.used)
    copy.set(this.written())
    return copy
  }

  /** Returns what was written without copying; the next batch starts after it. The result retains the whole buffer. */
  take(): Buffer {
    const taken = this.#buffer.subarray(this.#start, this.#end)
    this.#start = this.#end
    return taken
  }

  /** Writes a message: total length, magic, CRC, flag, body with its length, properties with theirs. */
  append(message: Pick<Message, 'body' | 'flag'>, properties: PropertySource): void {
    const { body } = message
    this.#reserve(batchBytesAtMost(message, properties))
    const start = this.#end
    const bodyStart = start + FIXED_BYTES - 2
    const view = this.#view
    view.setInt32(start + 4, 0)
    view.setInt32(start + 8, 0)
    view.setInt32(start + 12, message.flag)
    view.setInt32(start + 16, body.length)
    const buffer = this.#buffer
    buffer.set(body, bodyStart)
    const propertiesStart = bodyStart + body.length + 2
    const propertiesBytes = properties.writeTo(buffer, propertiesStart)
    view.setInt16(propertiesStart - 2, propertiesBytes)
    const end = propertiesStart + propertiesBytes
    this.#end = end
    view.setInt32(start, end - start)
  }

  #reserve(bytes: number): void {
    if (this.#end + bytes <= this.#buffer.length) return
    const written = this.#buffer.subarray(this.#start, this.#end)
    const needed = written.length + bytes
    this.#replace(needed <= this.#slabBytes ? this.#slabBytes : Math.max(needed, written.length * 2))
    this.#buffer.set(written)
    this.#end = written.length
  }

  #replace(capacity: number): void {
    this.#buffer = Buffer.allocUnsafeSlow(capacity)
    this.#view = new DataView(this.#buffer.buffer)
    this.#start = 0
    this.#end = 0
  }
}
