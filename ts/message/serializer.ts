import { Buffer } from 'node:buffer'
import { InvalidArgumentError, quoted, toError } from '../errors.js'
import { isArrayBuffer } from '../realm.js'
import { isOnlyAbsent, jsonLosses, lossError } from './json-losses.js'
import { parseJson, toJson } from './json.js'

/** A message body: a string, which is encoded as UTF-8, or bytes. */
export type MessageBody = string | ArrayBufferView | ArrayBuffer

/** Encodes values as message bodies; see the producer's `serializer` option. */
export interface Serializer<T> {
  /** Encodes a value. If it throws, the send fails. It may reuse the returned buffer in its next call. */
  serialize(value: T, topic: string): MessageBody
}

/** Parses message bodies; see the consumers' `deserializer` option. */
export interface Deserializer<T> {
  /** Parses a body, or throws if it is invalid. */
  deserialize(body: Buffer, topic: string): T
}

/**
 * Returns a JSON serializer and deserializer. It does not validate values against `T`; pass a Standard Schema for that.
 * It refuses a value that JSON would lose, such as NaN, an invalid Date or a Map. A `bigint` is written as an
 * integer, and an integer beyond ±2^53 is read as a `bigint`.
 *
 * ```ts
 * const producer = new Producer({ producerGroup: 'shop', serializer: jsonSerializer<Order>() })
 * await producer.send({ topic: 'Orders', body: { id: 1, items: ['tea'] } })
 * ```
 */
export function jsonSerializer<T>(): Serializer<T> & Deserializer<T> {
  return { serialize: toLosslessJson, deserialize: readingText(text => parseJson(text) as T) }
}

/** The methods `deserialize` that neither keep nor change a body, so that they need no copy of it. */
export const textReaders = new WeakSet<Deserializer<unknown>['deserialize']>()

/** Makes a method `deserialize` that reads a body as UTF-8. */
export function readingText<T>(read: (text: string) => T): Deserializer<T>['deserialize'] {
  const deserialize = (body: Buffer): T => read(body.toString())
  textReaders.add(deserialize)
  return deserialize
}

function toLosslessJson(value: unknown): string {
  const text = bodyJson(value)
  const loss = jsonLosses(value, text)?.find(each => !isOnlyAbsent(each, null))
  if (loss !== undefined) throw lossError(loss)
  return text
}

/** @throws InvalidArgumentError for bytes, which are a body already */
export function bodyJson(value: unknown): string {
  if (!ArrayBuffer.isView(value)) return toJson(value)
  throw new InvalidArgumentError(
    'the body is bytes, which JSON would store as a list of numbers: pass a value, such as json() of a received ' +
      'message, or send the bytes as they are in a new Message({ topic, body })'
  )
}

/** @throws InvalidArgumentError if the serializer throws */
export function serialize(serializer: Serializer<unknown>, value: unknown, topic: string): MessageBody {
  try {
    return serializer.serialize(value, topic)
  } catch (error) {
    throw new InvalidArgumentError(`the serializer failed for a message to topic ${topic}: ${toError(error).message}`, {
      cause: error
    })
  }
}

/**
 * The body as bytes; bytes given are not copied.
 *
 * @throws InvalidArgumentError if the value is neither text nor bytes
 */
export function bodyBytes(body: MessageBody): Buffer {
  if (typeof body === 'string') return Buffer.from(body)
  if (Buffer.isBuffer(body) && body.length > 0) return body
  if (ArrayBuffer.isView(body)) {
    // First, because a detached DataView throws when it is asked for its length.
    checkAttached(body.buffer)
    return Buffer.isBuffer(body) ? body : Buffer.from(body.buffer, body.byteOffset, body.byteLength)
  }
  if (isArrayBuffer(body)) {
    checkAttached(body)
    return Buffer.from(body)
  }
  throw new InvalidArgumentError(
    `the message body must be a string, a Buffer or another view of an ArrayBuffer, not ${quoted(body)}; set the producer's option serializer for other types`
  )
}

/**
 * A buffer that was transferred, for example to another thread, has no bytes, but must not pass as an empty body.
 *
 * @throws InvalidArgumentError for such a buffer
 */
export function checkAttached(buffer: ArrayBufferLike): void {
  if ('detached' in buffer && buffer.detached) {
    throw new InvalidArgumentError('the message body is in an ArrayBuffer that was transferred, and is now detached')
  }
}
