import { FIXED_BYTES as MESSAGE_FIXED_BYTES } from '../../message/batch.js'
import { writeBody } from '../../message/sent-properties.js'
import { EntryBuffer, bodyStartOf } from '../../remoting/send-entries.js'
import type { SendFields } from '../../remoting/types.js'
import { Spares } from './slab.js'
import { nextUniqueCount, uniqueId, uniqueIdHead } from '../../message/message-id.js'
import { KEY_SEPARATOR, MAX_PROPERTIES_BYTES, MessageConst, encodeProperty } from '../../message/properties.js'
import { SendContent } from './content.js'

/** The sizes of buffers are powers of two from this on, so that a thousand queues with a few sends need little. */
const SMALLEST_SHIFT = 12
/** Where the flag, the length of the body and the body are in a message of a list. */
const FLAG_AT = 12
const BODY_LENGTH_AT = 16
const BODY_AT = 20

const setBytes = Uint8Array.prototype.set
/** By the power of two. */
const spares: Spares<EntryBuffer>[] = []

/** A buffer of at least this size, which {@link giveBack} takes when it is no longer needed. */
export function takeBuffer(bytes: number): EntryBuffer {
  const shift = Math.max(SMALLEST_SHIFT, 32 - Math.clz32(bytes - 1))
  return spares[shift]?.take() ?? new EntryBuffer(2 ** shift)
}

export function giveBack(buffer: EntryBuffer): void {
  const shift = 31 - Math.clz32(buffer.bytes.length)
  ;(spares[shift] ??= new Spares()).add(buffer)
}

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
    this.#reserve(MESSAGE_FIXED_BYTES + bodyBytes + propertiesBytes + added.length)
    const { bytes, view } = this.#buffer
    const start = this.end
    const propertiesStart = writeBody(bytes, start + BODY_AT, body, bodyBytes) + 2
    const ownBytes =
      typeof properties === 'string'
        ? bytes.write(properties, propertiesStart)
        : properties.writeTo(bytes, view, propertiesStart)
    setBytes.call(bytes, added, propertiesStart + ownBytes)
    const end = propertiesStart + ownBytes + added.length
    view.setInt32(start, end - start)
    view.setFloat64(start + 4, 0)
    view.setInt32(start + FLAG_AT, flag)
    view.setInt32(start + BODY_LENGTH_AT, bodyBytes)
    view.setInt16(propertiesStart - 2, end - propertiesStart)
    return end
  }

  /** Without the added properties. */
  read(start: number): ListedMessage {
    const { bytes, view } = this.#buffer
    const bodyEnd = start + BODY_AT + view.getInt32(start + BODY_LENGTH_AT)
    const end = start + view.getInt32(start) - this.#addedProperties.length
    const flag = view.getInt32(start + FLAG_AT)
    return { flag, body: bytes.subarray(start + BODY_AT, bodyEnd), properties: bytes.subarray(bodyEnd + 2, end) }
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
  /** The broker gives it to all messages. It is that of the youngest, so that none is born before its call. */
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
    this.#waitStoreMsgOK = first.labels!.waitStoreMsgOK
    this.#tags = first.labels!.tags
    this.#orderingKey = first.orderingKey
  }

  /** Whether it is true of this message too. */
  fits({ sysFlag, priority, labels, orderingKey, deduplicationIds }: SendContent): boolean {
    const { waitStoreMsgOK, tags, keys } = labels!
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

  add({ bornTimestampMs, labels }: SendContent): void {
    if (bornTimestampMs > this.bornTimestampMs) this.bornTimestampMs = bornTimestampMs
    if (this.isLabelled && labels!.keys !== undefined) this.#keys += ` ${labels!.keys}`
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
