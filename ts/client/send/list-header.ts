import { nextUniqueCount, uniqueId, uniqueIdHead } from '../../message/message-id.js'
import { KEY_SEPARATOR, MAX_PROPERTIES_BYTES, MessageConst, encodeProperty } from '../../message/properties.js'
import { SendContent } from './content.js'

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
