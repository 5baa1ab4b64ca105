import { InvalidArgumentError } from '../errors.js'
import { type Message, bodyBytesOf, rawBodyOf, specialOf } from './message.js'
import { SOME_UNIQUE_ID, nextUniqueCount, uniqueId, uniqueIdHead } from './message-id.js'
import { MessageConst, REPLY_MESSAGE_FLAG } from './properties.js'
import { SentProperties, writeBody } from './sent-properties.js'
import { RETRY_PREFIX } from './topics.js'

/** Length, magic, CRC, flag, body length, properties length. */
export const FIXED_BYTES = 4 + 4 + 4 + 4 + 4 + 2
const BODY_OFFSET = FIXED_BYTES - 2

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
  return FIXED_BYTES + bodyBytesOf(message) + Buffer.byteLength(message.encodeProperties(SOME_UNIQUE_ID))
}

/**
 * Encodes messages as Apache does for a batch (`common/message/MessageDecoder.java#encodeMessages`). Each gets a unique
 * id of its own: brokers add none to the messages of a batch.
 *
 * @throws InvalidArgumentError when the result would be larger than `maxBytes`
 */
export function encodeBatch(messages: readonly Message[], nowMs: number, maxBytes: number): EncodedBatch {
  let bodyBytes = 0
  for (const message of messages) bodyBytes += FIXED_BYTES + bodyBytesOf(message)
  if (bodyBytes > maxBytes) throw tooLarge(messages.length, bodyBytes, maxBytes)
  const encoder = emptyEncoder()
  // A list that outgrows its buffer halfway has to be copied.
  encoder.reserve(bodyBytes + messages.length * USUAL_PROPERTIES_BYTES)
  const idHead = uniqueIdHead(nowMs)
  const nextIdHead = `,${idHead}`
  // Concatenation builds a rope, which is flattened only if it is read.
  let uniqueIds = ''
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

/** Consecutive batches share a slab of this size; allocating for each took a tenth of a send. */
const SLAB_BYTES = 256 * 1024
const USUAL_PROPERTIES_BYTES = 128
/** A buffer that a large batch grew beyond this is released. */
const KEEP_BYTES = 1024 * 1024

let sharedEncoder: BatchEncoder | undefined

/** The encoder that all batches share, since each is encoded synchronously. */
function emptyEncoder(): BatchEncoder {
  sharedEncoder ??= new BatchEncoder()
  sharedEncoder.reset()
  return sharedEncoder
}

/** Appends the messages of a batch to a reused buffer. */
class BatchEncoder {
  #buffer = Buffer.allocUnsafeSlow(SLAB_BYTES)
  #view = new DataView(this.#buffer.buffer)
  /** Where the batch begins. */
  #start = 0
  /** Where it ends. */
  #end = 0

  /** Bytes written since the last `reset()` or `take()`. */
  get used(): number {
    return this.#end - this.#start
  }

  /** Discards what was written. */
  reset(): void {
    this.#end = this.#start
    if (this.#buffer.length > KEEP_BYTES) this.#replace(SLAB_BYTES)
  }

  /** Returns what was written without copying; the next batch starts after it. The result retains the whole buffer. */
  take(): Buffer {
    const taken = this.#buffer.subarray(this.#start, this.#end)
    this.#start = this.#end
    return taken
  }

  append(message: Message, properties: SentProperties): void {
    const bodyBytes = bodyBytesOf(message)
    this.reserve(FIXED_BYTES + bodyBytes + properties.bytesAtMost)
    const bodyEnd = writeBody(this.#buffer, this.#end + BODY_OFFSET, rawBodyOf(message), bodyBytes)
    this.#finish(message.flag, bodyBytes, properties.writeTo(this.#buffer, this.#view, bodyEnd + 2))
  }

  /** Writes the fixed fields around a body and its properties. */
  #finish(flag: number, bodyBytes: number, propertiesBytes: number): void {
    const start = this.#end
    const view = this.#view
    this.#end = start + FIXED_BYTES + bodyBytes + propertiesBytes
    view.setInt32(start, this.#end - start)
    view.setInt32(start + 4, 0)
    view.setInt32(start + 8, 0)
    view.setInt32(start + 12, flag)
    view.setInt32(start + 16, bodyBytes)
    view.setInt16(start + BODY_OFFSET + bodyBytes, propertiesBytes)
  }

  /** Makes room for so many further bytes. */
  reserve(bytes: number): void {
    if (this.#end + bytes <= this.#buffer.length) return
    const written = this.#buffer.subarray(this.#start, this.#end)
    const needed = written.length + bytes
    this.#replace(needed <= SLAB_BYTES ? SLAB_BYTES : Math.max(needed, written.length * 2))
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
