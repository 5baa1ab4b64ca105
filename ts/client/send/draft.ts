import { DELAY_FIELDS, type MessageInit, isCallersField, isOrdinaryName } from '../../message/message.js'
import { nextUniqueCount, uniqueId, uniqueIdHead } from '../../message/message-id.js'
import { MessageConst } from '../../message/properties.js'
import { PropertyBuffer } from '../../message/sent-properties.js'
import { isPlainObject } from '../../realm.js'
import type { SendContent } from './types.js'

/** A longer text is encoded into a buffer of its own. */
const MAX_TEXT_UNITS = 16 * 1024
const NO_BODY: Buffer = Buffer.alloc(0)

let idle: Draft | undefined

/**
 * The content of the usual send, read from its init object without a `Message` in between. It is reused, so such a send
 * leaves nothing for the garbage collector until its result.
 *
 * It takes only what is plainly valid. Anything else makes a `Message`, which has the rules and the errors.
 */
export class Draft implements SendContent {
  topic = ''
  body = NO_BODY
  flag = 0
  tags: string | undefined = undefined
  keys: string | undefined = undefined
  orderingKey: string | undefined = undefined
  delayed = false
  timer = false
  bornTimestampMs = 0
  readonly properties = new PropertyBuffer()
  readonly waitStoreMsgOK = true
  readonly sysFlag = 0
  readonly batch = false
  readonly reply = false
  readonly compress = false
  readonly deduplicationIds = undefined
  readonly liteTopic = undefined
  readonly priority = undefined
  #idHead = ''
  #idCount = 0
  #text: Buffer | undefined

  /** The caller has it until {@link release}. A send that starts meanwhile, as from a getter, gets another one. */
  static take(): Draft {
    const draft = idle ?? new Draft()
    idle = undefined
    return draft
  }

  release(): void {
    this.body = NO_BODY
    // oxlint-disable-next-line typescript/no-this-alias
    idle = this
  }

  get msgId(): string {
    return uniqueId(this.#idHead, this.#idCount)
  }

  get uniqueId(): string {
    return this.msgId
  }

  /**
   * Returns false if the message needs a `Message`. The topic is not checked.
   *
   * @param body replaces `init.body`, for example with its serialized form
   * @throws InvalidArgumentError if a field name is misspelt
   */
  read(init: MessageInit<unknown>, body: unknown, maxBodyBytes: number, nowMs: number): boolean {
    if (!isPlainObject(init) || !this.#readBody(body, maxBodyBytes)) return false
    let tags, keys, orderingKey, properties, delayField
    let flag: number | undefined
    let unseen = Object.getOwnPropertyNames(init).length
    for (const name in init) {
      unseen--
      if (name === 'topic' || name === 'body') continue
      else if (name === 'tags') tags = init[name]
      else if (name === 'keys') keys = init[name]
      else if (name === 'properties') properties = init[name]
      else if (name === 'orderingKey') orderingKey = init[name]
      else if (name === 'flag') flag = init[name]
      else if (DELAY_FIELDS.has(name) && delayField === undefined) delayField = name as keyof MessageInit
      // The caller's own fields are not read, because they may be getters.
      else if (!isCallersField(init, name) && init[name as keyof MessageInit] !== undefined) return false
    }
    // The loop misses fields that are not enumerable.
    if (unseen !== 0 || (flag !== undefined && !(typeof flag === 'number' && flag === (flag | 0)))) return false
    this.#idHead = uniqueIdHead(nowMs)
    this.#idCount = nextUniqueCount()
    const written = this.properties
    written.begin(this.#idHead, this.#idCount)
    if (tags !== undefined && !written.add(MessageConst.TAGS, tags)) return false
    if (keys !== undefined && !written.add(MessageConst.KEYS, keys)) return false
    if (orderingKey !== undefined && !written.add(MessageConst.SHARDING_KEY, orderingKey)) return false
    if (!this.#addDelay(init, delayField)) return false
    if (properties !== undefined && !this.#addUserProperties(properties)) return false
    this.topic = init.topic
    this.flag = flag ?? 0
    this.tags = tags
    this.keys = keys as string | undefined
    this.orderingKey = orderingKey
    this.bornTimestampMs = nowMs
    return true
  }

  /** The same content, for a send that keeps it. */
  copy(): SendContent {
    const { topic, flag, bornTimestampMs, msgId, timer, orderingKey } = this
    return {
      topic,
      sysFlag: 0,
      flag,
      bornTimestampMs,
      properties: this.properties.toString(),
      body: this.body.buffer === this.#text?.buffer ? Buffer.from(this.body) : this.body,
      msgId,
      uniqueId: msgId,
      batch: false,
      timer,
      reply: false,
      compress: false,
      deduplicationIds: undefined,
      liteTopic: undefined,
      orderingKey,
      priority: undefined
    }
  }

  #readBody(body: unknown, maxBytes: number): boolean {
    if (typeof body === 'string' && body.length <= Math.min(maxBytes, MAX_TEXT_UNITS)) {
      // UTF-8 needs at most three bytes for a UTF-16 unit.
      const text = (this.#text ??= Buffer.allocUnsafeSlow(3 * MAX_TEXT_UNITS))
      this.body = text.subarray(0, text.write(body))
    } else if (Buffer.isBuffer(body)) {
      this.body = body
    } else {
      return false
    }
    return this.body.length > 0 && this.body.length <= maxBytes
  }

  #addDelay(init: MessageInit<unknown>, field: keyof MessageInit | undefined): boolean {
    const given = field === undefined ? undefined : init[field]
    this.delayed = given !== undefined
    this.timer = this.delayed && field !== 'delayTimeLevel'
    if (given === undefined) return true
    const delay = field === 'deliverAt' ? Number(given) : (given as number)
    return Number.isSafeInteger(delay) && delay > 0 && this.properties.add(DELAY_FIELDS.get(field!)!, String(delay))
  }

  #addUserProperties(properties: unknown): boolean {
    if (typeof properties !== 'object' || properties === null || !isPlainObject(properties)) return false
    const record = properties as Readonly<Record<string, unknown>>
    for (const name in record) {
      if (!Object.prototype.hasOwnProperty.call(record, name)) continue
      if (!isOrdinaryName(name) || !this.properties.add(name, record[name])) return false
    }
    return true
  }
}
