import { FIXED_BYTES } from '../../message/batch.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { MAX_PROPERTIES_BYTES } from '../../message/properties.js'
import type { PublishTable } from './publish-table.js'
import { mayShareNumber } from './sequence.js'
import type { AutoBatchSettings, Labels, SendContent } from './types.js'

/**
 * The header of a list has the keys of all its messages. This many UTF-16 units of them take at most half of its room.
 */
const MAX_KEYS_UNITS = MAX_PROPERTIES_BYTES / 2 / 3

/** Entries of a batch that go to one queue in one request. */
export interface AutoList {
  readonly mq: MessageQueue
  /** Its first message. The others are alike in all that the header has. */
  readonly first: SendContent
  readonly series: number
  /**
   * Whether its header has their tags and keys, which a topic with queues of type BatchCQ needs. Otherwise tags may
   * differ.
   */
  readonly isLabelled: boolean
  readonly entries: number[]
  keys: string
  bytes: number
}

/**
 * Sorts the entries of one batch into lists, for `autoBatch` (`client/producer/ProduceAccumulator.java#AggregateKey`).
 */
export class AutoLists {
  /** In the order in which they leave. */
  readonly all: AutoList[] = []
  /** Whether none is full. */
  mayWait = true
  /** Whether the list of the last entry has room for another one like it. */
  isFilling = false
  readonly #table: PublishTable
  readonly #maxMessages: number
  /** Brokers apply their limit for one message to a list. */
  readonly #maxBytes: number
  /** By the key of a queue, its last list. Only that may grow, or sends would overtake each other. */
  readonly #lastOfQueue = new Map<string, AutoList>()
  /** By topic, the lists of the sends for which any queue will do. */
  readonly #ofTopic = new Map<string, AutoList[]>()

  constructor(settings: AutoBatchSettings, table: PublishTable) {
    this.#table = table
    this.#maxMessages = settings.batchMaxMessages
    this.#maxBytes = Math.min(settings.batchMaxBytes, settings.maxMessageSize)
  }

  /** Whether a later send to this queue must not leave before these. */
  precede(mq: MessageQueue): boolean {
    return this.#lastOfQueue.has(mq.key)
  }

  add(
    entry: number,
    mq: MessageQueue,
    mayMove: boolean,
    content: SendContent,
    series: number,
    payloadBytes: number
  ): AutoList {
    const labels = content.labels!
    const bytes = FIXED_BYTES + payloadBytes
    const takesAnyQueue = mayMove && content.priority === undefined
    let list = takesAnyQueue ? this.#lastAlike(content, series) : this.#lastOfQueue.get(mq.key)
    if (list === undefined || !isAlike(list, content, series) || !this.#hasRoom(list, bytes, labels)) {
      list = this.#begin(mq, takesAnyQueue, content, series)
    }
    list.entries.push(entry)
    list.bytes += bytes
    if (list.isLabelled && labels.keys !== undefined) list.keys += ` ${labels.keys}`
    this.isFilling = this.#hasRoom(list, bytes, labels)
    this.mayWait &&= this.isFilling
    return list
  }

  #lastAlike(content: SendContent, series: number): AutoList | undefined {
    const lists = this.#ofTopic.get(content.topic) ?? []
    for (let index = lists.length - 1; index >= 0; index--)
      if (isAlike(lists[index]!, content, series)) return lists[index]
    return undefined
  }

  #hasRoom(list: AutoList, bytes: number, { keys }: Labels): boolean {
    const hasRoomForKeys = !list.isLabelled || keys === undefined || list.keys.length + keys.length < MAX_KEYS_UNITS
    return hasRoomForKeys && list.entries.length < this.#maxMessages && list.bytes + bytes <= this.#maxBytes
  }

  #begin(given: MessageQueue, takesAnyQueue: boolean, first: SendContent, series: number): AutoList {
    const { topic } = first
    const info = this.#table.get(topic)
    // Lists take their own turns over the queues. By their first messages, lists of equal length could all go to one.
    const mq =
      takesAnyQueue && info !== undefined ? info.lowestOn(info.selectOn(this.#table.brokerNameOf(given))) : given
    const list = { mq, first, series, isLabelled: info?.splitsBatches !== true, entries: [], keys: '', bytes: 0 }
    this.all.push(list)
    if (!takesAnyQueue) this.#lastOfQueue.set(mq.key, list)
    else if (this.#ofTopic.get(topic)?.push(list) === undefined) this.#ofTopic.set(topic, [list])
    return list
  }
}

function isAlike(list: AutoList, content: SendContent, series: number): boolean {
  const { first } = list
  return (
    mayShareNumber(list.series, series) &&
    first.priority === content.priority &&
    first.labels!.waitStoreMsgOK === content.labels!.waitStoreMsgOK &&
    (!list.isLabelled || first.labels!.tags === content.labels!.tags) &&
    // Apache's proxy treats a whole list as either FIFO or normal messages.
    (first.orderingKey === undefined) === (content.orderingKey === undefined) &&
    (first.deduplicationIds === undefined) === (content.deduplicationIds === undefined)
  )
}
