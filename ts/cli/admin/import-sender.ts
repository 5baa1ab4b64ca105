import { Bulk } from '../../client/send/flow/bulk.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { Message } from '../../message/message.js'
import type { Producer } from '../../producer/producer.js'
import { inBulk } from '../../producer/send/arguments.js'
import type { SendOptions } from '../../producer/types.js'
import type { SendResult } from '../../client/send/model/result.js'
import { queueOfOrderingKey } from '../../route/topic-publish-info.js'
import { queueOfPriority } from '../../route/priority.js'
import type { ImportedMessage } from '../../message/message-json.js'

/** A line of the input, ready to be sent. */
export interface ImportLine {
  readonly number: number
  readonly message: Message
  readonly source: ImportedMessage['source']
  readonly bytes: number
}

const MAX_CHUNK_MESSAGES = 256
const MAX_CHUNK_BYTES = 1024 * 1024
/** The producer compresses larger bodies, but not in batches. */
const MAX_BATCHED_BYTES = 64 * 1024
const SEND_TIMEOUT_MS = 30_000

/** Sends lines in chunks, as one list per queue, which keeps their order on any broker. */
export class ImportSender {
  /** Messages in the lines before {@link nextLine}. */
  sent = 0
  /** The first line that is not known to be stored. */
  nextLine: number
  /** Messages of a failed chunk, which may or may not be stored. */
  uncertain = 0
  /** How many messages were stored without the flush or replication that the broker is configured for, by status. */
  readonly unconfirmed = new Map<string, number>()
  readonly #producer: Producer
  readonly #targets = new Map<string, MessageQueue>()
  #queues: readonly MessageQueue[] | undefined
  #chunk: ImportLine[] = []
  #chunkBytes = 0
  #turn = 0
  #hasLiteTopics = false

  constructor(producer: Producer, firstLine: number) {
    this.#producer = producer
    this.nextLine = firstLine
  }

  /** Adds a line. @returns whether a chunk was sent */
  async add(line: ImportLine): Promise<boolean> {
    const isAlone = (this.#queues === undefined && !this.#hasLiteTopics) || line.bytes > MAX_BATCHED_BYTES
    if (isAlone) await this.flush()
    this.#chunk.push(line)
    this.#chunkBytes += line.bytes
    if (!isAlone && this.#chunk.length < MAX_CHUNK_MESSAGES && this.#chunkBytes < MAX_CHUNK_BYTES) return false
    await this.flush()
    return true
  }

  /** Sends the lines that were added. */
  async flush(): Promise<void> {
    const chunk = this.#chunk
    if (chunk.length === 0) return
    this.#chunk = []
    this.#chunkBytes = 0
    this.uncertain = chunk.length
    for (const { sendStatus } of await this.#send(chunk)) {
      if (sendStatus !== 'SEND_OK') this.unconfirmed.set(sendStatus, (this.unconfirmed.get(sendStatus) ?? 0) + 1)
    }
    this.uncertain = 0
    this.sent += chunk.length
    this.nextLine = chunk.at(-1)!.number + 1
  }

  async #send(chunk: readonly ImportLine[]): Promise<SendResult[]> {
    // Their names decide their queues.
    if (this.#hasLiteTopics || chunk.some(({ message }) => message.liteTopic !== undefined)) {
      this.#hasLiteTopics = true
      return this.#producer.sendBatch(
        chunk.map(({ message }) => message),
        limits()
      )
    }
    if (this.#queues === undefined) {
      // Only a selector learns the queues of a topic that its first message creates.
      const select = (queues: readonly MessageQueue[]): MessageQueue =>
        this.#queueOf(chunk[0]!, (this.#queues = queues))
      return [await this.#producer.send(chunk[0]!.message, select, undefined, limits())]
    }
    const batches = new Map<MessageQueue, Message[]>()
    for (const line of chunk) {
      const queue = this.#queueOf(line, this.#queues)
      if (!batches.has(queue)) batches.set(queue, [])
      batches.get(queue)!.push(line.message)
    }
    const sends = [...batches].map(([messageQueue, batch]) =>
      this.#producer.sendBatch(batch, { ...limits(), messageQueue })
    )
    await Promise.allSettled(sends)
    return (await Promise.all(sends)).flat()
  }

  #queueOf({ message: { orderingKey, priority }, source }: ImportLine, queues: readonly MessageQueue[]): MessageQueue {
    if (orderingKey !== undefined) return queueOfOrderingKey(queues, orderingKey)
    const target = this.#targetOf(source, queues)
    if (priority < 0) return target
    const own = queues.filter(({ brokerName }) => brokerName === target.brokerName)
    return queueOfPriority(own, priority) ?? target
  }

  #targetOf(source: ImportLine['source'], queues: readonly MessageQueue[]): MessageQueue {
    const next = (): MessageQueue => queues[this.#turn++ % queues.length]!
    if (source === undefined) return next()
    const { brokerName, queueId } = source
    const key = `${brokerName}:${queueId}`
    const target =
      this.#targets.get(key) ??
      queues.find(each => each.brokerName === brokerName && each.queueId === queueId) ??
      next()
    this.#targets.set(key, target)
    return target
  }
}

/** The options of one call, which waits for a quota as long as that takes. */
function limits(): SendOptions {
  return inBulk(new Bulk(), { timeoutMs: SEND_TIMEOUT_MS })
}
