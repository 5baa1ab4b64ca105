import { Writable } from 'node:stream'
import { MESSAGE_OVERHEAD_BYTES } from '../client/send/back-pressure.js'
import { warnOfMistake } from '../diagnostics.js'
import { ConfigError, InvalidArgumentError, WriteError, asRocketMQError, isOverRate, quoted } from '../errors.js'
import { Message, bodyBytesOf, isMessageField } from '../message/message.js'
import type { MessageInit } from '../message/message.js'
import type { MessageBody, Serializer } from '../message/serializer.js'
import { custom, int, optionalStr, readOptions } from '../options.js'
import type { OptionsInput, OptionsOf } from '../options.js'
import type { ProducerConfig } from './options.js'
import { Pace } from './pace.js'
import { OF_STREAM, type StreamArguments } from './send/arguments.js'
import { readMessage, withOwnBody } from './send/content.js'
import { StreamPacer, orderOf } from './stream-pacer.js'
import { StreamPositions } from './stream-positions.js'
import type { SendOptions } from './types.js'
import type { SendResult } from '../client/send/result.js'

/** Options of `Producer.asWritable()`. */
export const WRITABLE_OPTIONS = {
  /** The topic for plain bodies and for messages without a topic. @default none */
  topic: optionalStr(),
  /**
   * What the chunks are: `'values'`, each of which is a whole body for `topic`, or `'messages'`.
   * @default a chunk with a field `body` is a message, and any other a value
   */
  chunks: custom<'values' | 'messages' | undefined>(undefined, (key, given) => {
    if (given === 'values' || given === 'messages') return given
    throw new ConfigError(`option ${key} must be 'values' or 'messages', not ${quoted(given)}`)
  }),
  /** Maximum number of unacknowledged messages before the stream applies back-pressure. @default 1024 */
  maxInFlightMessages: int(1_024, 1),
  /** Maximum unacknowledged body bytes before the stream applies back-pressure. @default 16777216 */
  maxInFlightBytes: int(16 * 1024 * 1024, 1)
}

/** The options of `Producer.asWritable()`. @interface */
export type WritableOptions = OptionsInput<typeof WRITABLE_OPTIONS> & {
  /** Destroys the stream when aborted. Messages in flight may still be stored. */
  signal?: AbortSignal | undefined
}

/** A chunk: a `Message`, a message object, or a plain body if the stream has a topic. */
export type WritableChunk<Body = MessageBody> =
  Message | (Omit<MessageInit<Body>, 'topic'> & { topic?: string | undefined }) | Body

interface Write<Body> {
  readonly chunk: WritableChunk<Body>
  readonly message: Message
  readonly position: number
  readonly bytes: number
  /** After compression. Only this shows what the link can carry, because later bodies may not shrink. */
  wireBytes: number
}

/**
 * An object-mode `Writable` that sends each chunk.
 *
 * Writes complete immediately while the messages in flight are within the limits, and within what the connection can
 * carry in time. A chunk may be changed once its write has completed. `finish` is emitted once every
 * message is acknowledged. The first failure destroys the stream with a `WriteError` that contains the message; other
 * messages may still be in flight. Resume from {@link acknowledgedUpTo}. The rate of a quota only slows the stream down.
 */
export class MessageWritable<Body = MessageBody> extends Writable {
  readonly #send: (message: Message, options?: SendOptions) => Promise<SendResult>
  readonly #serializer: Serializer<unknown> | undefined
  readonly #options: OptionsOf<typeof WRITABLE_OPTIONS>
  readonly #pacer = new StreamPacer<Write<Body>>()
  readonly #pace: Pace
  readonly #logger: ProducerConfig['logger']
  readonly #compressesFromBytes: number
  #hasWarned = false
  readonly #positions = new StreamPositions()
  #bytes = 0
  /** Callbacks that complete a write blocked by back-pressure, and the stream's final flush. */
  #resume: (() => void) | undefined
  #finish: (() => void) | undefined

  /**
   * @param send sends a message
   * @param serializer the producer's serializer, if it has one
   * @throws ConfigError if an option is unknown or invalid
   */
  constructor(
    send: (message: Message, options?: SendOptions) => Promise<SendResult>,
    serializer: Serializer<unknown> | undefined,
    given: WritableOptions,
    producer: Pick<ProducerConfig, 'sendMsgTimeout' | 'logger' | 'compressMsgBodyOverHowmuch'> = {
      sendMsgTimeout: 3_000,
      compressMsgBodyOverHowmuch: 4_096,
      logger: undefined
    }
  ) {
    const { signal, ...options } = given
    const checked = readOptions('asWritable', WRITABLE_OPTIONS, options) // before anything listens to the signal
    super({ objectMode: true, ...(signal === undefined ? {} : { signal }) })
    this.#send = send
    this.#serializer = serializer
    this.#options = checked
    this.#pace = new Pace(producer.sendMsgTimeout)
    this.#logger = producer.logger
    this.#compressesFromBytes = producer.compressMsgBodyOverHowmuch
  }

  /** The number of acknowledged messages, in any order. */
  get acknowledged(): number {
    return this.#positions.acknowledged
  }

  /**
   * The number of consecutive acknowledged messages from the start of the stream. After a failure, an import can skip
   * this many without loss. It can still grow after the failure, and is final after the producer's `shutdown()`.
   */
  get acknowledgedUpTo(): number {
    return this.#positions.acknowledgedUpTo
  }

  override _write(chunk: WritableChunk<Body>, _encoding: BufferEncoding, callback: (error?: Error) => void): void {
    let message: Message
    try {
      message = this.#messageOf(chunk)
    } catch (error) {
      callback(this.#failure(chunk, '', error))
      return
    }
    const position = this.#positions.add()
    const bytes = bodyBytesOf(message)
    this.#bytes += bytes
    const write = { chunk, message, position, bytes, wireBytes: bytes }
    if (this.#pacer.admit(write)) this.#start(write)
    if (this.#hasRoom) callback()
    else this.#resume = callback
  }

  override _final(callback: () => void): void {
    if (this.#positions.open === 0) callback()
    else this.#finish = callback
  }

  get #hasRoom(): boolean {
    const { maxInFlightMessages, maxInFlightBytes } = this.#options
    const count = this.#positions.open
    const fitsLink = this.#bytes + count * MESSAGE_OVERHEAD_BYTES < this.#pace.bytes
    return count < maxInFlightMessages && this.#bytes < maxInFlightBytes && fitsLink && this.#pacer.hasRoom
  }

  #failure(chunk: WritableChunk<Body>, topic: string, error: unknown): WriteError {
    return new WriteError(chunk, topic, asRocketMQError(error), this.acknowledgedUpTo)
  }

  #start(write: Write<Body>): void {
    const { message } = write
    const given: StreamArguments = {}
    if (orderOf(message) !== undefined) given.series = this.#pacer.series
    if (write.bytes >= this.#compressesFromBytes) given.onStored = bytes => (write.wireBytes = bytes)
    const options = (given.series ?? given.onStored) === undefined ? undefined : ({ [OF_STREAM]: given } as SendOptions)
    this.#send(message, options).then(
      () => this.#onAcknowledged(write),
      (error: unknown) => {
        if (!isOverRate(error)) return void this.destroy(this.#failure(write.chunk, message.topic, error))
        this.#pacer.refused(write, error)
        this.#continue()
      }
    )
  }

  #onAcknowledged(write: Write<Body>): void {
    this.#positions.acknowledge(write.position)
    this.#bytes -= write.bytes
    this.#pace.acknowledged(write.wireBytes + MESSAGE_OVERHEAD_BYTES)
    const overtaken = this.#pacer.acknowledged(write)
    if (overtaken !== undefined)
      this.destroy(this.#failure(overtaken.write.chunk, write.message.topic, overtaken.error))
    this.#continue()
  }

  #continue(): void {
    if (this.destroyed) return
    for (let write; (write = this.#pacer.next()) !== undefined;) this.#start(write)
    const resume = this.#resume
    if (resume !== undefined && this.#hasRoom) {
      this.#resume = undefined
      resume()
    }
    if (this.#positions.open === 0) this.#finish?.()
  }

  /** The message of a chunk, with bytes of its own: it may be sent long after the write's callback. */
  #messageOf(chunk: WritableChunk<Body>): Message {
    const { chunks } = this.#options
    if (chunk instanceof Message && chunks !== 'values') return withOwnBody(chunk.clone())
    const isMessage = chunks !== 'values' && hasBody(chunk)
    if (chunks === 'messages' && !isMessage) {
      throw new InvalidArgumentError("the chunk has no body, but the stream has the option chunks: 'messages'")
    }
    const init = isMessage ? chunk : { body: chunk as Body }
    const topic = init.topic ?? this.#options.topic
    if (topic === undefined)
      throw new InvalidArgumentError('the message has no topic: set one on the message or in asWritable({ topic })')
    if (isMessage && chunks === undefined && init.topic === undefined) this.#warnOfDroppedFields(init, topic)
    const message = readMessage(
      init.topic === topic ? (init as MessageInit<Body>) : { ...init, topic },
      this.#serializer
    )
    return withOwnBody(message)
  }

  /** With a serializer, an object with a field `body` may be meant as a value. */
  #warnOfDroppedFields(chunk: object, topic: string): void {
    if (this.#hasWarned || this.#serializer === undefined) return
    const dropped = Object.keys(chunk).filter(name => !isMessageField(name))
    if (dropped.length === 0) return
    this.#hasWarned = true
    const warning =
      `a chunk for topic ${topic} has a field body, so it is read as a message, and these fields are not sent: ` +
      `${dropped.join(', ')}; give asWritable() the option chunks: 'values' to send whole chunks, or 'messages'`
    warnOfMistake(this.#logger, { topic }, warning)
  }
}

function hasBody<Body>(
  chunk: WritableChunk<Body>
): chunk is Omit<MessageInit<Body>, 'topic'> & { topic?: string | undefined } {
  return typeof chunk === 'object' && chunk !== null && 'body' in chunk
}
