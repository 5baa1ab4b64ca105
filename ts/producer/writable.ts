import { Writable } from 'node:stream'
import { Bulk } from '../client/send/bulk.js'
import { noteMayBeStored } from '../client/send/outcome.js'
import type { SendResult } from '../client/send/result.js'
import type { ResultListener } from '../client/send/types.js'
import { warnOfMistake } from '../diagnostics.js'
import { ConfigError, InvalidArgumentError, WriteError, asRocketMQError, quoted } from '../errors.js'
import { Message, bodyBytesOf, isMessageField } from '../message/message.js'
import type { MessageInit } from '../message/message.js'
import type { MessageBody, Serializer } from '../message/serializer.js'
import type { AnyTopic, TopicChunk, TopicDefinition } from '../message/typed-topic.js'
import { isDefinition, nameOf, optionalTopic } from '../message/typed-topic.js'
import { custom, int, readOptions } from '../options.js'
import type { OptionsInput, OptionsOf } from '../options.js'
import { SOON } from '../timers.js'
import type { ProducerConfig } from './options.js'
import { readMessage } from './send/content.js'
import { StreamPositions } from './stream-positions.js'

/** The default `maxInFlightMessages` is enough for a round trip of this length, and grows with a longer one. */
const NEAR_MS = 25
const MAX_DISTANCE = 8

/** Options of `Producer.asWritable()`. */
export const WRITABLE_OPTIONS = {
  /** The topic for plain bodies and for messages without a topic. @default none */
  topic: optionalTopic(),
  /**
   * What the chunks are: `'values'`, each of which is a whole body for `topic`, or `'messages'`.
   * @default a chunk with a field `body` is a message, and any other a value
   */
  chunks: custom<'values' | 'messages' | undefined>(undefined, (key, given) => {
    if (given === 'values' || given === 'messages') return given
    throw new ConfigError(`option ${key} must be 'values' or 'messages', not ${quoted(given)}`)
  }),
  /**
   * Maximum number of unacknowledged messages before the stream applies back-pressure. Unless you set it, it grows
   * with a round trip above 25 ms, up to eight times. @default 1024
   */
  maxInFlightMessages: int(1_024, 1),
  /** Maximum unacknowledged body bytes before the stream applies back-pressure. @default 16777216 */
  maxInFlightBytes: int(16 * 1024 * 1024, 1)
}

/** The options of `Producer.asWritable()`. @interface */
export type WritableOptions<Topic extends string | TopicDefinition = string> = Omit<
  OptionsInput<typeof WRITABLE_OPTIONS>,
  'topic'
> & {
  /** The topic for plain bodies and for messages without a topic. @default none */
  topic?: Topic | undefined
  /** Destroys the stream when aborted. Messages in flight may still be stored. */
  signal?: AbortSignal | undefined
}

/** A chunk: a `Message`, a message object, or a plain body if the stream has a topic. */
export type WritableChunk<Body = MessageBody> =
  Message | (Omit<MessageInit<Body>, 'topic'> & { topic?: string | undefined }) | Body

/** Sends a message, which may change once this has returned. @throws RocketMQError for a mistake */
type SendChunk = (message: Message, bulk: Bulk, listener: ResultListener<SendResult>) => void

type WriteCallback = (error: Error | null | undefined) => void

/**
 * The stream of a defined topic. The compiler checks what is passed to `write()` and `end()`, but not the source of a
 * pipeline. The forms with `never` make it a Node.js stream, which has to accept strings.
 *
 * @group Supporting types, not for direct use
 */
export interface TopicWritable<Topic extends AnyTopic> extends MessageWritable<unknown> {
  write(chunk: TopicChunk<Topic> | Message, callback?: WriteCallback): boolean
  write(chunk: never, encoding: BufferEncoding | WriteCallback | undefined, callback?: WriteCallback): boolean
  end(callback?: () => void): this
  end(chunk: TopicChunk<Topic> | Message, callback?: () => void): this
  end(chunk: never, encoding: BufferEncoding | (() => void) | undefined, callback?: () => void): this
}

/**
 * An object-mode `Writable` that sends each chunk.
 *
 * Writes complete immediately while the messages in flight are within the limits, and within the window of their
 * connection. A chunk may be changed once its write has completed. `finish` is emitted once every
 * message is acknowledged. The first failure destroys the stream with a `WriteError` that contains the message; other
 * messages may still be in flight. Resume from {@link acknowledgedUpTo}. The rate of a quota only slows the stream
 * down.
 */
export class MessageWritable<Body = MessageBody> extends Writable {
  readonly #send: SendChunk
  readonly #serializer: Serializer<unknown> | undefined
  readonly #options: OptionsOf<typeof WRITABLE_OPTIONS>
  readonly #hasDefaultLimit: boolean
  readonly #bulk = new Bulk({ outlastsShutdown: false })
  readonly #logger: ProducerConfig['logger']
  #hasWarned = false
  readonly #positions = new StreamPositions()
  #bytes = 0
  /**
   * They complete a write that is blocked, and the final flush. Promises give those the async context of their calls.
   */
  #resume: (() => void) | undefined
  #finish: (() => void) | undefined

  /**
   * @param serializer the producer's serializer, if it has one
   * @throws ConfigError if an option is unknown or invalid
   * @internal
   */
  constructor(
    send: SendChunk,
    serializer: Serializer<unknown> | undefined,
    given: WritableOptions<string | TopicDefinition>,
    logger?: ProducerConfig['logger']
  ) {
    const { signal, ...options } = given
    const checked = readOptions('asWritable', WRITABLE_OPTIONS, options) // before anything listens to the signal
    super({ objectMode: true, ...(signal === undefined ? {} : { signal }) })
    this.#send = send
    this.#serializer = serializer
    this.#options = checked
    this.#hasDefaultLimit = options.maxInFlightMessages === undefined
    this.#logger = logger
    this.#bulk.onRoom = () => this.#resumeIfRoom()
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
      callback(this.#failure(chunk, '', error, this.#positions.toRepeat))
      return
    }
    const position = this.#positions.add()
    const bytes = bodyBytesOf(message)
    this.#bytes += bytes
    const { topic } = message
    const notify = (error: unknown): void =>
      error === undefined ? this.#onAcknowledged(position, bytes) : this.#onFailed(chunk, topic, error)
    try {
      this.#send(message, this.#bulk, { notify })
    } catch (error) {
      this.#bulk.fail(asRocketMQError(error))
      notify(error)
    }
    this.#complete(callback)
  }

  override _final(finish: () => void): void {
    if (this.#positions.open === 0) finish()
    else void new Promise<void>(resolve => (this.#finish = resolve)).then(finish)
  }

  override _destroy(error: Error | null, callback: (error: Error | null) => void): void {
    this.#bulk.isAbandoned = true
    callback(error)
  }

  get #hasRoom(): boolean {
    // The stream is destroyed a little later.
    if (this.#bulk.failure !== undefined) return false
    return (
      this.#positions.open < this.#maxMessages && this.#bytes < this.#options.maxInFlightBytes && this.#bulk.hasRoom
    )
  }

  get #maxMessages(): number {
    const distance = this.#hasDefaultLimit ? (this.#bulk.window?.roundTripMs ?? 0) / NEAR_MS : 1
    return this.#options.maxInFlightMessages * Math.min(MAX_DISTANCE, Math.max(1, distance))
  }

  /** @param others how many other messages the stream has taken from `acknowledgedUpTo` on */
  #failure(chunk: WritableChunk<Body>, topic: string, error: unknown, others: number): WriteError {
    const failure = new WriteError(chunk, topic, asRocketMQError(error), this.acknowledgedUpTo)
    noteMayBeStored(failure, others > 0)
    return failure
  }

  /** Completes a write once there is room for the next. */
  #complete(write: () => void): void {
    if (this.#hasRoom) return write()
    void new Promise<void>(resolve => (this.#resume = resolve)).then(() => this.destroyed || this.#complete(write))
  }

  /** The other outcomes of the same response count first. */
  #onFailed(chunk: WritableChunk<Body>, topic: string, error: unknown): void {
    void SOON.then(() => this.destroy(this.#failure(chunk, topic, error, this.#positions.toRepeat - 1)))
  }

  #onAcknowledged(position: number, bytes: number): void {
    this.#positions.acknowledge(position)
    this.#bytes -= bytes
    this.#resumeIfRoom()
    if (this.#positions.open === 0 && !this.destroyed) this.#finish?.()
  }

  #resumeIfRoom(): void {
    const resume = this.#resume
    if (resume === undefined || this.destroyed || !this.#hasRoom) return
    this.#resume = undefined
    resume()
  }

  #messageOf(chunk: WritableChunk<Body>): Message {
    const { chunks } = this.#options
    if (chunk instanceof Message && chunks !== 'values') return chunk
    const isMessage = chunks !== 'values' && hasBody(chunk)
    if (chunks === 'messages' && !isMessage) {
      throw new InvalidArgumentError("the chunk has no body, but the stream has the option chunks: 'messages'")
    }
    const init = isMessage ? chunk : { body: chunk as Body }
    const topic = init.topic ?? this.#options.topic
    if (topic === undefined)
      throw new InvalidArgumentError('the message has no topic: set one on the message or in asWritable({ topic })')
    if (isMessage && chunks === undefined && init.topic === undefined) this.#warnOfDroppedFields(init, topic)
    // `readMessage()` handles a definition.
    return readMessage((init.topic === topic ? init : { ...init, topic }) as MessageInit<Body>, this.#serializer)
  }

  /** With a serializer, an object with a field `body` may be meant as a value. */
  #warnOfDroppedFields(chunk: object, given: string | TopicDefinition): void {
    if (this.#hasWarned || (this.#serializer === undefined && !isDefinition(given))) return
    const dropped = Object.keys(chunk).filter(name => !isMessageField(name))
    if (dropped.length === 0) return
    this.#hasWarned = true
    const topic = nameOf(given)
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
