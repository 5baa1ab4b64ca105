/** Reads a message that is put, by the rules of a send. */
import { InvalidArgumentError } from '../errors.js'
import { DELAY_FIELDS } from '../message/delays.js'
import { Fields } from '../message/fields.js'
import { Message, isIgnoredField, jobFieldsOf, rawBodyOf } from '../message/message.js'
import { MessageExt } from '../message/message-ext.js'
import { nextUniqueCount, uniqueId, uniqueIdHead } from '../message/message-id.js'
import { MessageConst, checkProperties, checkPropertyText, encodeProperty } from '../message/properties.js'
import { writeText } from '../message/repeated-text.js'
import { SentProperties } from '../message/sent-properties.js'
import { type MessageBody, bodyBytes } from '../message/serializer.js'
import { withSpreadFields } from '../message/spread.js'
import { type AnyTopic, definedBody, isDefinition } from '../message/typed-topic.js'
import { isArrayBuffer, isMap } from '../realm.js'
import { checkObject, checkText, refuse } from './arguments.js'
import type { PutOptions, StoreFields, StoreMessage } from './types.js'

/** The fields that are written into the head of a record. */
const HEAD_FIELDS = [
  'queueId',
  'flag',
  'sysFlag',
  'bornTimestamp',
  'bornHost',
  'storeHost',
  'reconsumeTimes',
  'preparedTransactionOffset'
] satisfies (keyof StoreFields | 'flag')[]
const IN_HEAD: ReadonlySet<string> = new Set(HEAD_FIELDS)
/** `Message` checks the spelling of the other fields. */
const FIELDS = new Fields('a stored message', [...HEAD_FIELDS, 'expectedOffset'])

/** UTF-8 needs at most so many bytes for a UTF-16 unit. */
export const MAX_UNIT_BYTES = 3

/** Checks all fields but the properties, because a store also takes the reserved ones. */
class WithoutProperties extends Message {
  override putUserProperty(): this {
    return this
  }
}

/** The topic, body and properties of one message after another, in the same memory. */
export class PutContent {
  topic = ''
  /** A serializer may reuse its buffer, so it is valid only until the next message is read. */
  body: string | Buffer = ''
  msgId = ''
  /** Whether the message waits for the flush (`common/message/Message.java#isWaitStoreMsgOK`). */
  waits = true
  readonly #plain = new SentProperties(true)
  /** The encoded properties, unless they are in `#plain`. */
  #properties: string | undefined

  /** How many bytes {@link writeProperties} may overwrite. */
  get propertyBytesAtMost(): number {
    return this.#properties === undefined ? this.#plain.bytesAtMost : MAX_UNIT_BYTES * this.#properties.length
  }

  /** Returns where they end. */
  writeProperties(buffer: Buffer, start: number): number {
    if (this.#properties !== undefined) return writeText(buffer, start, this.#properties)
    return start + this.#plain.writeTo(buffer, start)
  }

  /**
   * @returns the object with the fields of the record's head
   * @throws InvalidArgumentError if the message is invalid, or has a field that needs a broker
   */
  read(given: object, nowMs: number): object {
    checkObject('message', given)
    if (given.constructor === Object && this.#readPlain(given as StoreMessage, nowMs)) return given
    const whole = withSpreadFields(given)
    const properties = given instanceof MessageExt ? this.#readCopy(given) : this.#readMessage(whole as StoreMessage)
    this.msgId = properties.get(MessageConst.UNIQ_KEY) ?? uniqueId(uniqueIdHead(nowMs), nextUniqueCount())
    this.waits = (properties.get(MessageConst.WAIT) ?? 'true').toLowerCase() === 'true'
    let text = encodeProperty(MessageConst.UNIQ_KEY, this.msgId)
    for (const [name, value] of properties) {
      const isImplied = name === MessageConst.UNIQ_KEY || (name === MessageConst.WAIT && this.waits)
      if (!isImplied) text += encodeProperty(name, value)
    }
    this.#properties = text
    return whole
  }

  /** Reads a message as a plain send does. Returns false, before any serializer runs, if it needs a closer look. */
  #readPlain(given: StoreMessage, nowMs: number): boolean {
    for (const name in given) {
      if (name === 'topic' || name === 'body' || name === 'tags' || name === 'keys' || name === 'properties') continue
      if (name === 'queueId' || name === 'orderingKey' || IN_HEAD.has(name)) continue
      if (!isIgnoredField(name) || !FIELDS.isHarmless(name)) return false
    }
    const { tags, keys, properties } = given
    if (properties !== undefined && properties?.constructor !== Object) return false
    // Its constructor shows that it is no Map.
    const record = properties as Readonly<Record<string, string>> | undefined
    if (!this.#plain.readPlain(tags, keys, given.orderingKey, record, undefined, undefined)) return false
    this.#readBody(given.topic, tags, given.body)
    const idHead = uniqueIdHead(nowMs)
    const idCount = nextUniqueCount()
    this.#plain.setId(idHead, idCount)
    this.msgId = uniqueId(idHead, idCount)
    this.waits = true
    this.#properties = undefined
    return true
  }

  #readCopy(message: MessageExt): ReadonlyMap<string, string> {
    this.topic = message.topic
    this.body = message.bodyView
    return message.properties
  }

  /** Returns all its properties. */
  #readMessage(given: StoreMessage | Message): ReadonlyMap<string, string> {
    FIELDS.check(given)
    if ((given as PutOptions).expectedOffset !== undefined) {
      throw new InvalidArgumentError(
        'expectedOffset is no field of a message: pass it as put(message, { expectedOffset })'
      )
    }
    const properties = given.properties ?? {}
    checkProperties(properties)
    const isMessage = given instanceof Message
    // The body is read below, because its topic may have a schema.
    const message = isMessage ? given : new WithoutProperties(given, '')
    checkNeedsNoBroker(message, given)
    this.#readBody(given.topic, message.tags, isMessage ? rawBodyOf(given) : given.body)
    const all = message.properties
    for (const [name, value] of isMap(properties) ? properties : Object.entries(properties)) {
      if (typeof name !== 'string' || name === '') refuse('the name of a property', 'a non-empty string', name)
      if (name === MessageConst.UNIQ_KEY && (value === undefined || value === '')) continue
      if (typeof value !== 'string' || value === '') refuse(`property ${name}`, 'a non-empty string', value)
      all.set(checkPropertyText('the name of a property', name), checkPropertyText(`property ${name}`, value))
    }
    return all
  }

  #readBody(topic: string | AnyTopic, tags: string | undefined, value: unknown): void {
    const isDefined = typeof topic !== 'string' && isDefinition(topic)
    if (!isDefined) checkText('topic', topic)
    const body = isDefined ? definedBody(topic, tags, value) : value
    if (typeof body !== 'string' && !ArrayBuffer.isView(body) && !isArrayBuffer(body)) {
      refuse('body', 'a string or bytes, unless the topic comes from defineTopic()', body)
    }
    this.topic = isDefined ? topic.name : (topic as string)
    this.body = typeof body === 'string' ? body : bodyBytes(body as MessageBody)
  }
}

/** @throws InvalidArgumentError that names the field */
function checkNeedsNoBroker(message: Message, given: object): void {
  const [jobField] = jobFieldsOf(message) ?? []
  const name = jobField ?? fieldForBroker(message, given)
  if (name === undefined) return
  const advice = name === 'deduplicationId' ? 'use the option expectedOffset' : 'send the message to a broker'
  const why =
    jobField === undefined ? `only a broker acts on it: leave it out, or ${advice}` : 'no message has it: leave it out'
  throw new InvalidArgumentError(`a store cannot honor the field ${name}, because ${why}`)
}

function fieldForBroker(message: Message, given: object): string | undefined {
  if (message.deduplicationId !== undefined) return 'deduplicationId'
  if (message.liteTopic !== undefined) return 'liteTopic'
  if ((message.priority ?? -1) !== -1) return 'priority'
  if (!message.delayed) return undefined
  const fields = given as Readonly<Record<string, unknown>>
  return DELAY_FIELDS.keys().find(name => (fields[name] ?? 0) !== 0) ?? 'delayMs'
}
