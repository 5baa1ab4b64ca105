import { LISTED_FIXED_BYTES, Listed, writeBody, writeListedFields } from '../../../../message/batch.js'
import { nextUniqueCount, uniqueId, uniqueIdHead } from '../../../../message/message-id.js'
import { KEY_SEPARATOR, MAX_PROPERTIES_BYTES, MessageConst, encodeProperty } from '../../../../message/properties.js'
import { type EntryBuffer, bodyStartOf } from '../../../../remoting/send-entries.js'
import type { SendFields } from '../../../../remoting/types.js'
import { SendContent } from '../../model/content.js'
import { giveBack, takeBuffer } from '../slab.js'

/** Looking it up on a Buffer costs as much as a short copy. */
const setBytes = Uint8Array.prototype.set

/** A message as it was written, in the memory of its list. */
export interface ListedMessage {
  readonly flag: number
  readonly body: Buffer
  readonly properties: Buffer
}

/**
 * The messages of a list in Apache's encoding (`common/message/MessageDecoder.java#encodeMessage`). They are written
 * once, behind room for the head of an entry, so the list can leave from here.
 */
export class ListBytes {
  /** Where the messages begin, and where they end. */
  readonly start: number
  end: number
  #buffer: EntryBuffer
  readonly #topic: string
  readonly #addedProperties: Buffer

  /** @param topic its name on the wire */
  constructor(topic: string, addedProperties: Buffer, expectedBytes: number) {
    this.start = this.end = bodyStartOf(topic)
    this.#buffer = takeBuffer(this.start + expectedBytes)
    this.#topic = topic
    this.#addedProperties = addedProperties
  }

  /** The encoded messages. */
  get body(): Buffer {
    return this.#buffer.bytes.subarray(this.start, this.end)
  }

  /** Writes a message behind the others, and returns where it ends. It is kept only if {@link end} is moved there. */
  write({ flag, body, bodyBytes, properties }: SendFields): number {
    const added = this.#addedProperties
    const propertiesBytes = typeof properties === 'string' ? 3 * properties.length : properties.bytesAtMost
    this.#reserve(LISTED_FIXED_BYTES + bodyBytes + propertiesBytes + added.length)
    const { bytes, view } = this.#buffer
    const start = this.end
    const propertiesStart = writeBody(bytes, start + Listed.Body, body, bodyBytes) + 2
    const ownBytes =
      typeof properties === 'string'
        ? bytes.write(properties, propertiesStart)
        : properties.writeTo(bytes, propertiesStart)
    if (added.length > 0) setBytes.call(bytes, added, propertiesStart + ownBytes)
    const end = propertiesStart + ownBytes + added.length
    writeListedFields(view, start, end, flag, bodyBytes)
    return end
  }

  /** Without the added properties. */
  read(start: number): ListedMessage {
    const { bytes, view } = this.#buffer
    const bodyEnd = start + Listed.Body + view.getInt32(start + Listed.BodyBytes)
    const end = start + view.getInt32(start) - this.#addedProperties.length
    const flag = view.getInt32(start + Listed.Flag)
    return { flag, body: bytes.subarray(start + Listed.Body, bodyEnd), properties: bytes.subarray(bodyEnd + 2, end) }
  }

  /** Drops all messages but those that begin at `starts`, and returns where those begin now. */
  keepOnly(starts: readonly number[]): number[] {
    const { bytes, view } = this.#buffer
    this.end = this.start
    return starts.map(start => {
      const at = this.end
      this.end += view.getInt32(start)
      bytes.copyWithin(at, start, start + this.end - at)
      return at
    })
  }

  /** The list as one entry, without a copy. @param header its fields, whose body is {@link body} */
  asEntry(queueId: number, header: SendFields & { readonly properties: string }, series: number): Buffer {
    this.#reserve(3 * header.properties.length)
    return this.#buffer.bytes.subarray(0, this.#buffer.writeAround(this.#topic, queueId, header, series))
  }

  release(): void {
    giveBack(this.#buffer)
  }

  #reserve(bytes: number): void {
    if (this.end + bytes <= this.#buffer.bytes.length) return
    const larger = takeBuffer(this.end + bytes)
    this.#buffer.bytes.copy(larger.bytes, 0, 0, this.end)
    giveBack(this.#buffer)
    this.#buffer = larger
  }
}

/** The keys of all messages take at most half of a header's room if they have this many UTF-16 units. */
const MAX_KEYS_UNITS = MAX_PROPERTIES_BYTES / 2 / 3

/** What the request of a list says of all its messages (`client/producer/ProduceAccumulator.java#AggregateKey`). */
export class ListHeader {
  /** The broker gives it to all messages. It is the youngest one's, so that none is born before its call. */
  bornTimestampMs = 0
  readonly sysFlag: number
  readonly deduplicationIds: readonly string[] | undefined
  readonly #topic: string
  readonly #priority: number | undefined
  readonly #waitStoreMsgOK: boolean
  readonly #tags: string | undefined
  readonly #orderingKey: string | undefined
  #keys = ''

  /**
   * @param isJavaBatch whether it has an id of its own, so that a topic with queues of type BatchCQ stores it as one
   *   message
   * @param isLabelled whether it has the tags and keys of the messages, which such a topic needs. Otherwise tags may
   *   differ
   * @param separatesKeys see `ListRules`
   */
  constructor(
    first: SendContent,
    readonly isJavaBatch: boolean,
    readonly isLabelled: boolean,
    readonly separatesKeys: boolean
  ) {
    this.sysFlag = first.sysFlag
    this.deduplicationIds = first.deduplicationIds
    this.#topic = first.topic
    this.#priority = first.priority
    this.#waitStoreMsgOK = first.waitStoreMsgOK
    this.#tags = first.tags
    this.#orderingKey = first.orderingKey
  }

  /** Whether it is true of this message too. */
  fits({ sysFlag, priority, waitStoreMsgOK, tags, keys, orderingKey, deduplicationIds }: SendContent): boolean {
    if (sysFlag !== this.sysFlag || priority !== this.#priority || waitStoreMsgOK !== this.#waitStoreMsgOK) return false
    if ((deduplicationIds === undefined) !== (this.deduplicationIds === undefined)) return false
    // Apache's proxy treats a whole list as either FIFO or normal messages.
    if ((orderingKey === undefined) !== (this.#orderingKey === undefined)) return false
    if (this.separatesKeys && orderingKey !== this.#orderingKey) return false
    return (
      !this.isLabelled ||
      (tags === this.#tags && (keys === undefined || this.#keys.length + keys.length < MAX_KEYS_UNITS))
    )
  }

  add({ bornTimestampMs, keys }: SendContent): void {
    if (bornTimestampMs > this.bornTimestampMs) this.bornTimestampMs = bornTimestampMs
    if (this.isLabelled && keys !== undefined) this.#keys += ` ${keys}`
  }

  /** The content of the request. @param body the encoded messages */
  around(body: Buffer): SendContent {
    const content = new SendContent(this.#topic, body, body.length, this.#properties(), this.bornTimestampMs)
    content.sysFlag = this.sysFlag
    content.deduplicationIds = this.deduplicationIds
    content.batch = true
    return content
  }

  /**
   * As in `ProduceAccumulator.java#MessageAccumulation.batch`. Apache's proxy checks the type of a topic against these.
   */
  #properties(): string {
    const id = this.isJavaBatch ? uniqueId(uniqueIdHead(this.bornTimestampMs), nextUniqueCount()) : undefined
    const keys = this.#keys === '' ? [] : [...new Set(this.#keys.split(KEY_SEPARATOR))].filter(key => key !== '')
    return (
      optional(MessageConst.UNIQ_KEY, id) +
      optional(MessageConst.WAIT, String(this.#waitStoreMsgOK)) +
      optional(MessageConst.PRIORITY, this.#priority?.toString()) +
      optional(MessageConst.SHARDING_KEY, this.#orderingKey) +
      optional(MessageConst.TAGS, this.isLabelled ? this.#tags : undefined) +
      optional(MessageConst.KEYS, keys.length > 0 ? keys.join(KEY_SEPARATOR) : undefined)
    )
  }
}

function optional(name: string, value: string | undefined): string {
  return value === undefined ? '' : encodeProperty(name, value)
}
