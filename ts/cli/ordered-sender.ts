import { Bulk } from '../client/send/flow/bulk.js'
import type { SendResult } from '../client/send/model/result.js'
import { type RocketMQError, asRocketMQError } from '../errors.js'
import { counted } from '../format.js'
import type { MessageInit } from '../message/message.js'
import { type Producer, publishInfoOf } from '../producer/producer.js'
import { selectMessageQueueByHash } from '../producer/queue-selector.js'
import { inBulk } from '../producer/send/arguments.js'
import { type Terminal, escapeControls } from './terminal.js'

/** The limits of a stream. They count the messages whose results are not printed yet. */
const MAX_MESSAGES = 1_024
const MAX_BYTES = 16 * 1024 * 1024

/** A message whose result is not printed yet. */
interface Pending {
  readonly message: MessageInit
  /** Its line of standard input. */
  readonly line: number | undefined
  readonly bytes: number
  result?: SendResult
  error?: RocketMQError
}

/** The line that `send` prints for a message. */
export function resultLine({ sendStatus, msgId, messageQueue, queueOffset, duplicate }: SendResult): string {
  const place = `${messageQueue.brokerName} ${messageQueue.queueId} ${queueOffset.toString()}`
  return `${sendStatus} ${msgId} ${place}${duplicate === true ? ' duplicate' : ''}`
}

/**
 * Sends the messages of `send` concurrently, and prints their results in order, up to the first failure. A stream
 * would not give those results.
 */
export class OrderedSender {
  readonly #terminal: Terminal
  readonly #producer: Producer
  readonly #onFailure: () => void
  readonly #bulk = new Bulk({ outlastsShutdown: false })
  readonly #options = inBulk(this.#bulk)
  readonly #unsent: Pending[] = []
  readonly #sent: Pending[] = []
  #bytes = 0
  #inFlight = 0
  #turn = 0
  /** How many queues it takes in turn; 0 if the producer chooses. */
  #queueCount = 0
  #hasFailed = false
  #isScheduled = false
  #progress = Promise.withResolvers<void>()

  /** @param onFailure called when a send has failed */
  constructor(terminal: Terminal, producer: Producer, onFailure: () => void) {
    this.#terminal = terminal
    this.#producer = producer
    this.#onFailure = onFailure
  }

  /**
   * Sends that may go to any queue can overtake each other, and sends with the hash selector cannot. Selected sends
   * never move to another broker, so this applies only to a topic that has no other. The queues of a priority topic
   * are not equal.
   */
  async fixQueues(topic: string): Promise<void> {
    // The sends report a missing route themselves.
    const info = await publishInfoOf(this.#producer, topic).catch(() => undefined)
    if (info === undefined || info.hasPriorities) return
    const queues = info.messageQueues
    if (queues.every(({ brokerName }) => brokerName === queues[0]!.brokerName)) this.#queueCount = queues.length
  }

  /** Takes a message once there is room. @returns false after a failure or the producer's shutdown */
  async add(message: MessageInit, line: number | undefined): Promise<boolean> {
    while (this.#isFull && !this.#hasEnded) await this.#progress.promise
    if (this.#hasEnded) return false
    const bytes = Buffer.byteLength(message.body as string | Buffer)
    this.#unsent.push({ message, line, bytes })
    this.#bytes += bytes
    this.#advanceSoon()
    return true
  }

  /** Waits for all sends, and prints the remaining results. @throws Error for the first message that has failed */
  async finish(): Promise<void> {
    this.#startSends()
    while (this.#inFlight > 0) await this.#progress.promise
    this.#print()
    const [first, ...later] = this.#sent
    if (first === undefined) return
    const stored = later.filter(({ result, error }) => result !== undefined || error!.mayBeStored).length
    const place = first.line === undefined ? '' : `line ${first.line}: `
    const doubt = stored === 0 ? '' : `; ${counted(stored, 'later message')} may be stored`
    throw new Error(`${place}${first.error!.message}${doubt}`, { cause: first.error })
  }

  get #isFull(): boolean {
    return this.#unsent.length + this.#sent.length >= MAX_MESSAGES || this.#bytes >= MAX_BYTES
  }

  /** An invalid message fails the bulk before its promise settles. */
  get #hasEnded(): boolean {
    return this.#hasFailed || this.#bulk.failure !== undefined || this.#producer.state !== 'RUNNING'
  }

  #startSends(): void {
    for (const pending of this.#unsent.splice(0)) {
      if (this.#hasEnded) return
      this.#sent.push(pending)
      void this.#follow(pending, this.#send(pending.message))
    }
  }

  #send(message: MessageInit): Promise<SendResult> {
    if (this.#queueCount === 0) return this.#producer.send(message, this.#options)
    this.#turn = (this.#turn + 1) % this.#queueCount
    return this.#producer.send(message, selectMessageQueueByHash, this.#turn, this.#options)
  }

  async #follow(pending: Pending, send: Promise<SendResult>): Promise<void> {
    this.#inFlight++
    try {
      pending.result = await send
    } catch (error) {
      pending.error = asRocketMQError(error)
      this.#hasFailed = true
      this.#onFailure()
    }
    this.#inFlight--
    this.#advanceSoon()
  }

  /** The lines of one read share a request, and the results of one response share a write. */
  #advanceSoon(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      this.#startSends()
      this.#print()
      this.#progress.resolve()
      this.#progress = Promise.withResolvers()
    })
  }

  #print(): void {
    const open = this.#sent.findIndex(({ result }) => result === undefined)
    const stored = this.#sent.splice(0, open < 0 ? this.#sent.length : open)
    if (stored.length === 0) return
    for (const { bytes } of stored) this.#bytes -= bytes
    this.#terminal.stdout.write(stored.map(({ result }) => `${escapeControls(resultLine(result!))}\n`).join(''))
  }
}
