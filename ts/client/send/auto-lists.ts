import { FIXED_BYTES } from '../../message/batch.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { MAX_PROPERTIES_BYTES } from '../../message/properties.js'
import { turnKeysOf } from './content.js'
import type { ListRules } from './list-support.js'
import type { PublishTable } from './publish-table.js'
import { mayShareNumber } from './sequence.js'
import type { ListSettings, SendContent } from './types.js'

/**
 * The header of a list has the keys of all its messages. This many UTF-16 units of them take at most half of its room.
 */
const MAX_KEYS_UNITS = MAX_PROPERTIES_BYTES / 2 / 3

/** Entries of a batch that go to one queue in one request. */
export interface AutoList {
  /** Its position among the lists of its batch. */
  readonly index: number
  readonly mq: MessageQueue
  /** Its first message. The others are alike in all that the header has. */
  readonly first: SendContent
  readonly series: number
  /** Whether it has an id of its own, so that a topic with queues of type BatchCQ stores it as one message. */
  readonly isJavaBatch: boolean
  /**
   * Whether its header has their tags and keys, which a topic with queues of type BatchCQ needs. Otherwise tags may
   * differ.
   */
  readonly isLabelled: boolean
  readonly entries: number[]
  keys: string
  bytes: number
  /** The broker gives it to all messages. It is that of the youngest, so that none is born before its call. */
  bornTimestampMs: number
}

/** Sorts the entries of one batch into lists (`client/producer/ProduceAccumulator.java#AggregateKey`). */
export class AutoLists {
  /** In the order in which they leave. */
  readonly all: AutoList[] = []
  /** Whether none is full. */
  mayWait = true
  /** Whether the list of the last entry has room for another one like it. */
  isFilling = false
  /** Whether the later sends of a key have to wait for one of these lists. */
  hasKeys = false
  readonly #settings: ListSettings
  readonly #table: PublishTable
  /** By {@link #orderOf}, the last list. Only that may grow, or sends would overtake each other. */
  readonly #lastInOrder = new Map<string, AutoList>()
  /** The keys of the queues that those are for. */
  readonly #orderedQueues = new Set<string>()
  /** The lists of the sends that keep no order: by topic if any queue will do, and otherwise by the key of a queue. */
  readonly #unordered = new Map<string, AutoList[]>()

  constructor(
    settings: ListSettings,
    table: PublishTable,
    readonly rules: ListRules
  ) {
    this.#settings = settings
    this.#table = table
  }

  /** Whether a later send to this queue must not leave before these. */
  precede(mq: MessageQueue): boolean {
    return this.#orderedQueues.has(mq.key)
  }

  /** Whether {@link add} would put a send with a fixed queue into this list. */
  wouldAddTo(list: AutoList, content: SendContent, series: number, payloadBytes: number): boolean {
    const isLast = this.#lastInOrder.get(this.#orderOf(list.mq, content)) === list
    return isLast && isAlike(list, content, series) && this.#hasRoom(list, content, payloadBytes)
  }

  add(
    entry: number,
    mq: MessageQueue,
    mayMove: boolean,
    content: SendContent,
    series: number,
    payloadBytes: number
  ): AutoList {
    const { keys } = content.labels!
    const list =
      mayMove && content.priority === undefined
        ? this.#unorderedFor(mq, content, series, payloadBytes)
        : this.#orderedFor(mq, content, series, payloadBytes)
    list.entries.push(entry)
    list.bytes += this.#listedBytes(payloadBytes)
    list.bornTimestampMs = Math.max(list.bornTimestampMs, content.bornTimestampMs)
    if (list.isLabelled && keys !== undefined) list.keys += ` ${keys}`
    this.isFilling = this.#hasRoom(list, content, payloadBytes)
    this.mayWait &&= this.isFilling
    return list
  }

  #orderedFor(mq: MessageQueue, content: SendContent, series: number, payloadBytes: number): AutoList {
    this.hasKeys ||= turnKeysOf(content) !== undefined
    const order = this.#orderOf(mq, content)
    const last = this.#lastInOrder.get(order)
    if (last !== undefined && isAlike(last, content, series) && this.#hasRoom(last, content, payloadBytes)) return last
    const list = this.#begin(mq, content, series)
    this.#lastInOrder.set(order, list)
    this.#orderedQueues.add(mq.key)
    return list
  }

  /** Names the sends that keep their order among each other. */
  #orderOf(mq: MessageQueue, { orderingKey }: SendContent): string {
    return this.rules.separatesKeys && orderingKey !== undefined ? `${mq.key} ${orderingKey}` : mq.key
  }

  #unorderedFor(mq: MessageQueue, content: SendContent, series: number, payloadBytes: number): AutoList {
    const { fillsOneQueue } = this.#settings
    const name = fillsOneQueue ? content.topic : mq.key
    const lists = this.#unordered.get(name)
    const last = lists === undefined ? undefined : lastAlike(lists, content, series)
    if (last !== undefined && this.#hasRoom(last, content, payloadBytes)) return last
    const list = this.#begin(fillsOneQueue ? this.#nextQueueBeside(mq) : mq, content, series)
    if (lists === undefined) this.#unordered.set(name, [list])
    else lists.push(list)
    return list
  }

  /** Lists take their own turns over the queues. By their first messages, lists of equal length could all go to one. */
  #nextQueueBeside(mq: MessageQueue): MessageQueue {
    const info = this.#table.get(mq.topic)
    return info?.lowestOn(info.selectOn(this.#table.brokerNameOf(mq))) ?? mq
  }

  #listedBytes(payloadBytes: number): number {
    return FIXED_BYTES + payloadBytes + this.rules.addedProperties.length
  }

  #hasRoom(list: AutoList, content: SendContent, payloadBytes: number): boolean {
    const { maxMessages, maxBytes, maxKeyedBytes } = this.#settings
    const { keys } = content.labels!
    if (list.isLabelled && keys !== undefined && list.keys.length + keys.length >= MAX_KEYS_UNITS) return false
    const limit = Math.min(turnKeysOf(content) === undefined ? maxBytes : maxKeyedBytes, this.rules.maxBytes)
    return list.entries.length < maxMessages && list.bytes + this.#listedBytes(payloadBytes) <= limit
  }

  #begin(mq: MessageQueue, first: SendContent, series: number): AutoList {
    const isJavaBatch = this.#settings.isAutoBatch && first.sysFlag === 0
    const isLabelled = isJavaBatch && this.#table.get(first.topic)?.splitsBatches !== true
    const index = this.all.length
    const list = {
      index,
      mq,
      first,
      series,
      isJavaBatch,
      isLabelled,
      entries: [],
      keys: '',
      bytes: 0,
      bornTimestampMs: 0
    }
    this.all.push(list)
    return list
  }
}

function lastAlike(lists: readonly AutoList[], content: SendContent, series: number): AutoList | undefined {
  for (let index = lists.length - 1; index >= 0; index--) {
    if (isAlike(lists[index]!, content, series)) return lists[index]
  }
  return undefined
}

function isAlike(list: AutoList, content: SendContent, series: number): boolean {
  const { first } = list
  return (
    mayShareNumber(list.series, series) &&
    first.sysFlag === content.sysFlag &&
    first.priority === content.priority &&
    first.labels!.waitStoreMsgOK === content.labels!.waitStoreMsgOK &&
    (!list.isLabelled || first.labels!.tags === content.labels!.tags) &&
    // Apache's proxy treats a whole list as either FIFO or normal messages.
    (first.orderingKey === undefined) === (content.orderingKey === undefined) &&
    (first.deduplicationIds === undefined) === (content.deduplicationIds === undefined)
  )
}
