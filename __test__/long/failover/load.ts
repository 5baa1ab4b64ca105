/** Producers and a consumer that record what the cluster promised and delivered. */
import { setTimeout as pause } from 'node:timers/promises'
import { PushConsumer, type SendResult, TransactionProducer } from '../../../ts/index.js'

/** The settings of the nodes that take this load. */
export const NODE_SETTINGS = {
  // Small, so that replication and truncation cross the ends of files.
  mappedFileSizeCommitLog: 8 * 1024 * 1024,
  transactionCheckInterval: 1_000,
  transactionTimeOut: 2_000,
  transactionCheckMax: 1_000,
  messageDelayLevel: '1s 3s'
}

export const TOPIC = 'Soak'
const KINDS = ['plain', 'plain', 'plain', 'keyed', 'timer', 'level', 'commit', 'open', 'rollback'] as const
type Kind = (typeof KINDS)[number]

/** A message's name and its place, `queueId@queueOffset`. */
export type Sighting = readonly [name: string, place: string]

export function nameOf(body: Buffer): string {
  return body.toString('latin1', 0, 32).trim()
}

export class Load {
  /** Acknowledged messages that have to be delivered. */
  readonly promised = new Set<string>()
  /** Where sends were acknowledged to be. */
  readonly placed: Sighting[] = []
  readonly consumed: Sighting[] = []
  readonly failures: string[] = []
  readonly #producer: TransactionProducer
  readonly #consumer: PushConsumer
  #senders: Promise<void>[] = []
  #isSending = true
  #serial = 0
  #lastAckMs = performance.now()
  #longestGapMs = 0

  /** @param name tells its messages from those of another load */
  constructor(
    namesrvAddr: string,
    private readonly name = ''
  ) {
    this.#producer = new TransactionProducer({
      namesrvAddr,
      producerGroup: 'soak',
      sendMsgTimeout: 10_000,
      compressMsgBodyOverHowmuch: 1_000_000,
      transactionListener: {
        checkLocalTransaction: ({ body }) =>
          nameOf(body).startsWith('rollback') ? 'ROLLBACK_MESSAGE' : 'COMMIT_MESSAGE'
      }
    })
    this.#consumer = new PushConsumer({
      namesrvAddr,
      consumerGroup: 'soak',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
    })
    this.#consumer.subscribe(TOPIC)
    this.#consumer.eachMessage(
      ({ body, queueId, queueOffset }) => void this.consumed.push([nameOf(body), `${queueId}@${queueOffset}`])
    )
  }

  async start(): Promise<void> {
    await Promise.all([this.#producer.start(), this.#consumer.start()])
    this.#senders = KINDS.map(kind => this.#keepSending(kind))
  }

  /** The longest time without an acknowledgement since the last call. */
  takeLongestGapMs(): number {
    const gapMs = this.#longestGapMs
    this.#longestGapMs = 0
    return Math.round(gapMs)
  }

  undelivered(): string[] {
    const names = new Set(this.consumed.map(([name]) => name))
    return [...this.promised].filter(name => !names.has(name))
  }

  async stopSending(): Promise<void> {
    this.#isSending = false
    await Promise.all(this.#senders)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stopSending()
    await Promise.all([this.#producer.shutdown(), this.#consumer.shutdown()])
  }

  async #keepSending(kind: Kind): Promise<void> {
    const isImmediate = kind === 'plain' || kind === 'keyed'
    while (this.#isSending) {
      const name = `${kind}-${this.name}${this.#serial++}`
      try {
        const { sendStatus, messageQueue, queueOffset } = await this.#send(kind, name)
        if (sendStatus !== 'SEND_OK') throw new Error(sendStatus)
        if (kind !== 'rollback') this.promised.add(name)
        if (isImmediate) this.placed.push([name, `${messageQueue.queueId}@${queueOffset}`])
        this.#longestGapMs = Math.max(this.#longestGapMs, performance.now() - this.#lastAckMs)
        this.#lastAckMs = performance.now()
      } catch (error) {
        this.failures.push(`${name}: ${String(error)}`)
      }
      await pause(isImmediate ? 15 : 100)
    }
  }

  #send(kind: Kind, name: string): Promise<SendResult> {
    // Some records are larger than a replication frame.
    const message = { topic: TOPIC, body: name.padEnd(this.#serial % 50 === 0 ? 70_000 : 200) }
    switch (kind) {
      case 'plain':
        return this.#producer.send(message)
      case 'keyed':
        return this.#producer.send({ ...message, orderingKey: 'key' })
      case 'timer':
        return this.#producer.send({ ...message, delayMs: 1_000 + (this.#serial % 7) * 1_000 })
      case 'level':
        return this.#producer.send({ ...message, delayTimeLevel: 2 })
      default:
        return this.#producer.sendMessageInTransaction(message, () => (kind === 'commit' ? 'COMMIT_MESSAGE' : 'UNKNOW'))
    }
  }
}
