import { setTimeout as sleep } from 'node:timers/promises'
import { SendError, type SendResult, TransactionProducer } from '../../../ts/index.js'
import type { World } from '../world.js'
import { clientOptions } from './options.js'

const SEND_INTERVAL_MS = 60
/** A hand-over is short, so most of the messages wait for a time. */
const MESSAGE_KINDS = ['plain', 'level', 'timer', 'level', 'transaction'] as const

export interface DeploymentMessage {
  readonly id: number
  readonly kind: (typeof MESSAGE_KINDS)[number]
  readonly brokerName: string
  /** A send with a key fails while its master is away, and may have been stored all the same. */
  readonly hasFailed: boolean
}

/** Sends every kind of message to the topic of a deployment, one after the other. */
export class DeploymentSender {
  readonly sent: DeploymentMessage[] = []
  /** Set once a member that wants the new tag has started. */
  sendsNewTag = false
  #sending: Promise<void> | undefined
  #isSending = false

  private constructor(
    private readonly world: World,
    private readonly topic: string,
    private readonly isLite: boolean,
    readonly producer: TransactionProducer
  ) {}

  static async open(world: World, topic: string, isLite: boolean): Promise<DeploymentSender> {
    const options = {
      ...clientOptions(world.cluster, world.trace, topic),
      producerGroup: topic,
      sendMsgTimeout: 30_000,
      transactionListener: {
        executeLocalTransaction: () => 'COMMIT_MESSAGE' as const,
        checkLocalTransaction: () => 'COMMIT_MESSAGE' as const
      }
    }
    return new DeploymentSender(world, topic, isLite, await world.start(() => new TransactionProducer(options)))
  }

  start(): void {
    this.#isSending = true
    this.#sending = this.#sendAll().catch((error: unknown) => this.world.wait.fail(error))
  }

  async stop(): Promise<void> {
    this.#isSending = false
    await this.#sending
  }

  async #sendAll(): Promise<void> {
    while (this.#isSending) {
      const id = this.sent.length
      const chosen = MESSAGE_KINDS[id % MESSAGE_KINDS.length]!
      const kind = chosen === 'timer' && this.world.cluster.hasOldMaster ? 'plain' : chosen
      try {
        const { messageQueue } = await this.#send(id, kind)
        this.sent.push({ id, kind, brokerName: messageQueue.brokerName, hasFailed: false })
      } catch (error) {
        if (!(error instanceof SendError)) throw error
        this.sent.push({ id, kind, brokerName: error.attempts.at(-1)?.brokerName ?? '', hasFailed: true })
      }
      await sleep(SEND_INTERVAL_MS)
    }
  }

  #send(id: number, kind: DeploymentMessage['kind']): Promise<SendResult> {
    const tags = this.sendsNewTag && id % 3 === 0 ? 'new' : 'old'
    const key = `key-${id % 17}`
    const message = {
      topic: this.topic,
      tags,
      body: String(id),
      ...(this.isLite ? { liteTopic: key } : { orderingKey: key })
    }
    if (kind === 'transaction') return this.producer.sendMessageInTransaction(message)
    if (kind === 'level') return this.producer.send({ ...message, delayTimeLevel: 1 })
    return this.producer.send(kind === 'timer' ? { ...message, delayMs: 1_500 } : message)
  }
}
