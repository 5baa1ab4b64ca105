import { SendContent } from '../../client/send/model/content.js'
import { InvalidArgumentError, type RocketMQError } from '../../errors.js'
import { BatchedMessages } from '../../message/batch.js'
import { nextUniqueCount, uniqueId, uniqueIdHead } from '../../message/message-id.js'
import { Message, copyOf, mustGoAlone, priorityOf, putUnchecked } from '../../message/message.js'
import { MessageConst, decodeProperties } from '../../message/properties.js'
import { sentPropertiesOf } from '../../message/sent-properties.js'
import { RETRY_PREFIX } from '../../message/topics.js'
import { type Draft, checkContent, contentOfMessage, contentOfPlain } from '../send/content.js'
import type { ProducerContext } from '../send/context.js'
import { isTraced } from '../send/event.js'
import { hasJobFields } from '../send/job-fields.js'
import { type Sendable, toMessage } from '../send/sendable.js'

/** Takes a message that cannot be sent, with its index in the input. A promise that it returns is awaited. */
export type OnRefused = (error: RocketMQError, message: unknown, index: number) => unknown

/** What reading a list needs of its producer. */
interface RowReader {
  readonly context: ProducerContext
  readonly draft: Draft
  checkedTopic(topic: string): string
}

/** The counter of a unique id has 16 bits, so the clock is read again long before that many messages. */
const ROWS_PER_READING = 1_024

/**
 * The checked messages of a list: of `sendBatch()`, or of `send()` with an array. Later changes to the given objects do
 * not affect it. A plain message becomes no `Message`, and its body is copied only when its request is written.
 */
export class Rows {
  /** Without its namespace. */
  topic = ''
  hasJobFields = false
  hasLiteTopic = false
  /** Whether any message decides where it goes. */
  hasDestinations = false
  /** By index. Most lists leave these empty. */
  readonly orderingKeys: (string | undefined)[] = []
  readonly liteTopics: (string | undefined)[] = []
  readonly deduplicationIds: (string | undefined)[] = []
  readonly priorities: (number | undefined)[] = []
  /** The messages of which the bytes do not tell enough, or all if subscribers will ask for them. */
  readonly #messages: (Message | undefined)[] = []
  readonly #reader: RowReader
  readonly #encoded: BatchedMessages
  readonly #keepsAll = isTraced()
  readonly #idHeads: string[] = []
  readonly #idCounts: number[] = []
  #givenTopic = ''
  #waitStoreMsgOK = true

  private constructor(reader: RowReader, expectedCount: number) {
    this.#reader = reader
    this.#encoded = new BatchedMessages(expectedCount)
  }

  /**
   * @param onInvalid takes an invalid message, which is then left out
   * @throws InvalidArgumentError if there is no message, one is invalid, or they cannot be batched together
   */
  static of(reader: RowReader, given: Iterable<unknown>, onInvalid?: OnRefused): Rows {
    const rows = new Rows(reader, Array.isArray(given) ? given.length : 0)
    const draft = reader.draft.take()
    let index = 0
    try {
      for (const each of given) {
        const error = rows.#tryAdd(each as Sendable<unknown>, draft, index)
        if (error !== undefined && onInvalid === undefined) throw error
        if (error !== undefined) onInvalid!(error, each, index)
        index++
      }
    } finally {
      draft.release()
    }
    if (index === 0) throw new InvalidArgumentError('a batch needs at least one message')
    return rows
  }

  get count(): number {
    return this.#encoded.count
  }

  get indexes(): number[] {
    const indexes = []
    for (let index = 0; index < this.count; index++) indexes.push(index)
    return indexes
  }

  get messages(): Message[] {
    return this.indexes.map(index => this.messageAt(index))
  }

  /** At least all that have a job field or have to go alone. */
  get unusualMessages(): Message[] {
    return Object.values(this.#messages) as Message[]
  }

  /** The distinct keys whose order its messages keep. */
  get keys(): string[] {
    const keys = new Set(this.orderingKeys)
    for (const name of this.liteTopics) keys.add(name)
    keys.delete(undefined)
    return [...keys] as string[]
  }

  /** The size of a message in a batch. */
  bytesAt(index: number): number {
    return this.#encoded.bytesAt(index)
  }

  /** Set at least for a message that has to go alone. */
  unusualAt(index: number): Message | undefined {
    return this.#messages[index]
  }

  /** The unique id that it has in a batch. Brokers add none to the messages of a batch. */
  idAt(index: number): string {
    return uniqueId(this.#idHeads[Math.floor(index / ROWS_PER_READING)]!, this.#idCounts[index]!)
  }

  messageAt(index: number): Message {
    const kept = this.#messages[index]
    if (kept !== undefined) return kept
    const { body, flag, properties } = this.#encoded.at(index)
    const message = new Message({ topic: this.#givenTopic, body, flag, waitStoreMsgOK: this.#waitStoreMsgOK })
    for (const [name, value] of decodeProperties(properties)) {
      if (name !== MessageConst.UNIQ_KEY && name !== MessageConst.WAIT) putUnchecked(message, name, value)
    }
    return message
  }

  /**
   * The content of a batch with these messages; never compressed, as in Java. Its header has the highest of their
   * priorities and the ordering key of the first, because Apache's proxy checks the type of a topic against that alone.
   *
   * @param needsIds whether its result has to list the ids of the messages
   * @throws InvalidArgumentError if it is too large, or has a message of a lite topic
   */
  contentOf(indexes: readonly number[], needsIds: boolean): SendContent {
    const { topic } = this
    const { maxMessageSize, namespace } = this.#reader.context.config
    let bytes = 0
    for (const index of indexes) bytes += this.bytesAt(index)
    if (valuesAt(this.liteTopics, indexes).length > 0) throw liteBatchError(topic)
    if (bytes > maxMessageSize) throw tooLarge(indexes.length, bytes, maxMessageSize)
    const keys = [...new Set(valuesAt(this.orderingKeys, indexes))]
    const ids = valuesAt(this.deduplicationIds, indexes)
    const priority = valuesAt(this.priorities, indexes).reduce((highest, each) => Math.max(highest, each), -1)
    const waitStoreMsgOK = this.#waitStoreMsgOK
    const header = new Message({
      topic,
      body: '',
      waitStoreMsgOK,
      orderingKey: this.orderingKeys[indexes[0]!],
      priority
    })
    const content = new SendContent(topic, this.#encoded.bodyOf(indexes), bytes, '', Date.now())
    content.idHead = uniqueIdHead(content.bornTimestampMs)
    content.idCount = nextUniqueCount()
    content.properties = sentPropertiesOf(header, namespace, uniqueId(content.idHead, content.idCount))
    content.batch = true
    content.waitStoreMsgOK = waitStoreMsgOK
    content.priority = priorityOf(header)
    content.orderingKey = keys[0]
    content.turnKeys = keys.length > 1 ? keys : keys[0]
    content.deduplicationIds = ids.length > 0 ? ids : undefined
    // A duplicate is recognized by its id.
    content.msgIds = needsIds || ids.length > 0 ? indexes.map(index => this.idAt(index)).join(',') : ''
    return content
  }

  /** Returns the error of an invalid message. */
  #tryAdd(given: Sendable<unknown>, draft: Draft, index: number): RocketMQError | undefined {
    try {
      this.#add(given, draft)
      return undefined
    } catch (error) {
      if (!(error instanceof InvalidArgumentError)) throw error
      const details = error.cause === undefined ? {} : { cause: error.cause }
      return Object.assign(new InvalidArgumentError(`${error.message} (at index ${index})`, details), { index })
    }
  }

  #add(given: Sendable<unknown>, draft: Draft): void {
    const { serializer, maxMessageSize } = this.#reader.context.config
    const plain = this.#keepsAll ? undefined : contentOfPlain(given, undefined, serializer, undefined, draft)
    const message = plain === undefined ? toMessage(given, serializer) : undefined
    const content = plain ?? contentOfMessage(message!, undefined, draft)
    const index = this.count
    this.#checkFits(content, message)
    checkContent(content, message, maxMessageSize)
    if (index % ROWS_PER_READING === 0) this.#idHeads.push(uniqueIdHead(Date.now()))
    const idCount = nextUniqueCount()
    this.#idCounts.push(idCount)
    draft.properties.setId(this.#idHeads[this.#idHeads.length - 1]!, idCount)
    const body = content.body as Buffer | string
    const ownBody = content.isBodyBorrowed && typeof body !== 'string' ? Buffer.from(body) : body
    this.#encoded.add(ownBody, content.bodyBytes, content.flag, draft.properties)
    this.#noteDestination(content, index)
    if (message === undefined) return
    this.hasJobFields ||= hasJobFields(message)
    if (this.#keepsAll || hasJobFields(message) || mustGoAlone(message)) this.#messages[index] = copyOf(message)
  }

  /** A batch has one topic and one `waitStoreMsgOK`, and no delay (`common/message/MessageBatch.java`). */
  #checkFits({ topic, waitStoreMsgOK, reply }: SendContent, message: Message | undefined): void {
    if (message?.delayed === true) throw new InvalidArgumentError('delayed messages cannot be sent in a batch')
    // The batch would be stored like any other, and the reply would never be delivered.
    if (reply) throw new InvalidArgumentError('replies cannot be sent in a batch')
    if (this.count === 0) {
      this.topic = this.#reader.checkedTopic(topic)
      if (topic.startsWith(RETRY_PREFIX))
        throw new InvalidArgumentError(`messages for the retry topic ${topic} cannot be sent in a batch`)
      this.#givenTopic = topic
      this.#waitStoreMsgOK = waitStoreMsgOK
    }
    if (topic !== this.#givenTopic) {
      throw new InvalidArgumentError(
        `all messages of a batch must be for one topic, but these are for ${this.#givenTopic} and ${topic}`
      )
    }
    if (waitStoreMsgOK !== this.#waitStoreMsgOK)
      throw new InvalidArgumentError('all messages of a batch must have the same waitStoreMsgOK')
  }

  #noteDestination({ orderingKey, liteTopic, deduplicationIds, priority }: SendContent, index: number): void {
    if ((orderingKey ?? liteTopic ?? deduplicationIds ?? priority) === undefined) return
    this.hasDestinations = true
    this.hasLiteTopic ||= liteTopic !== undefined
    if (orderingKey !== undefined) this.orderingKeys[index] = orderingKey
    if (liteTopic !== undefined) this.liteTopics[index] = liteTopic
    if (deduplicationIds !== undefined) this.deduplicationIds[index] = deduplicationIds[0]
    if (priority !== undefined) this.priorities[index] = priority
  }
}

function valuesAt<Value>(column: readonly (Value | undefined)[], indexes: readonly number[]): Value[] {
  return column.length === 0 ? [] : indexes.map(index => column[index]).filter(value => value !== undefined)
}

function liteBatchError(topic: string): InvalidArgumentError {
  return new InvalidArgumentError(
    `messages for lite topics of topic ${topic} cannot be one batch, which Apache's broker would never deliver; use sendBatch()`
  )
}

function tooLarge(count: number, bytes: number, maxBytes: number): InvalidArgumentError {
  return new InvalidArgumentError(
    `the batch of ${count} messages takes ${bytes} bytes, but maxMessageSize is ${maxBytes}; sendBatch() sends it in parts`
  )
}
