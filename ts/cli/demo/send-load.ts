import type { RocketMQError } from '../../errors.js'
import { Message } from '../../message/message.js'
import type { Producer } from '../../producer/producer.js'
import { ReusableBody } from './body.js'
import { Latencies } from './latencies.js'

/** A busy broker rejects a send at once, and expects a retry shortly after. */
const REPEAT_AFTER_MS = 20
/** After this many retries a send counts as failed. */
const MAX_REPEATS = 250

/** Options of the load. */
export interface SendLoadOptions {
  readonly producer: Producer
  readonly topic: string
  readonly messages: number
  readonly bodyBytes: number
  /** Sends in flight. */
  readonly window: number
  /** Stops the load early. */
  readonly stop: AbortSignal
}

/** Sends messages with indexes from 0, keeping a fixed number in flight. */
export class SendLoad {
  /** Sends that were acknowledged. */
  acknowledged = 0
  /** Sends that were retried because the broker was busy or timed out. */
  repeated = 0
  /** Sends that failed. No new send starts after the first failure. */
  failed = 0
  /** Why the first one failed. */
  firstError: RocketMQError | undefined
  /** From call to acknowledgement. */
  readonly latencies = new Latencies()
  /** The total duration in milliseconds, once finished. */
  elapsedMs = 0
  readonly options: SendLoadOptions
  #nextIndex = 0
  #running = 0
  #onEnd: (() => void) | undefined

  constructor(options: SendLoadOptions) {
    this.options = options
  }

  /** Sends all messages; resolves when none is in flight. */
  async run(): Promise<void> {
    const startedAt = performance.now()
    const { window, messages } = this.options
    const slots = Array.from({ length: Math.min(window, messages) }, () => new Slot(this))
    await new Promise<void>(resolve => {
      this.#onEnd = resolve
      this.#running = slots.length
      for (const slot of slots) slot.sendNext()
    })
    this.elapsedMs = performance.now() - startedAt
  }

  /** The index of the next message, −1 when there is none. */
  takeIndex(): number {
    const { messages, stop } = this.options
    if (this.#nextIndex === messages || stop.aborted || this.failed > 0) {
      if (--this.#running === 0) this.#onEnd?.()
      return -1
    }
    return this.#nextIndex++
  }

  /** A send has ended. */
  ended(error: RocketMQError | undefined, latencyMs: number): void {
    if (error === undefined) {
      this.acknowledged++
      this.latencies.add(latencyMs)
    } else {
      this.failed++
      this.firstError ??= error
    }
  }
}

/** One slot of the window. Its message, body and callback are reused for every send. */
class Slot {
  readonly #load: SendLoad
  readonly #body: ReusableBody
  readonly #message: Message
  #sentAt = 0
  #repeats = 0
  readonly #send = (): void => this.#load.options.producer.send(this.#message, this.#onEnd)
  readonly #onEnd = (error: RocketMQError | undefined): void => {
    if (error?.retryable === true && this.#mayRepeat()) {
      setTimeout(this.#send, REPEAT_AFTER_MS)
      return
    }
    this.#load.ended(error, performance.now() - this.#sentAt)
    this.sendNext()
  }

  constructor(load: SendLoad) {
    this.#load = load
    this.#body = new ReusableBody(load.options.bodyBytes)
    this.#message = new Message({ topic: load.options.topic, body: this.#body.bytes })
  }

  sendNext(): void {
    const index = this.#load.takeIndex()
    if (index < 0) return
    this.#body.setIndex(index)
    this.#sentAt = performance.now()
    this.#repeats = 0
    this.#send()
  }

  #mayRepeat(): boolean {
    if (this.#load.options.stop.aborted || this.#repeats === MAX_REPEATS) return false
    this.#repeats++
    this.#load.repeated++
    return true
  }
}
