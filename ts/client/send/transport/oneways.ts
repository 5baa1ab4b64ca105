import { ConnectionError, type RocketMQError, SendError } from '../../../errors.js'
import type { MessageQueue } from '../../../message/message-queue.js'
import { SOON, timers } from '../../../timers.js'
import { IdleMap } from '../../idle-map.js'
import { ONEWAY_LOSS } from '../../outages.js'
import type { Routing } from '../route/publish-table.js'

const REPORT_INTERVAL_MS = 1_000
const SAMPLE_INTERVAL_MS = 1_000

/** Finds and reports one-way sends that were dropped. Their promises have resolved, so their caller learns no more. */
export class Oneways {
  /** The brokers that have got one-way sends. */
  readonly addresses = new Set<string>()
  /** By broker and topic, when the next sample is due. */
  readonly #samplesAtMs = new IdleMap<number>()
  readonly #routing: Routing
  readonly #byBroker = new Map<string, { count: number; readonly cause: RocketMQError }>()
  #reportedAtMs = -Infinity
  #timer: NodeJS.Timeout | undefined

  constructor(routing: Routing) {
    this.#routing = routing
  }

  /**
   * Whether a one-way send to Apache's broker asks for a response, as one in each second does. That broker says
   * nothing when it refuses the others.
   */
  takesSample({ brokerName, topic }: MessageQueue): boolean {
    const key = `${brokerName} ${topic}`
    const nowMs = timers.now()
    const dueMs = this.#samplesAtMs.get(key)
    if (dueMs !== undefined && nowMs < dueMs) return false
    this.#samplesAtMs.set(key, nowMs + SAMPLE_INTERVAL_MS)
    return dueMs !== undefined
  }

  dropped(count: number, brokerName: string, cause: RocketMQError): void {
    if (this.#byBroker.size === 0) this.#schedule()
    const known = this.#byBroker.get(brokerName)
    if (known === undefined) this.#byBroker.set(brokerName, { count, cause })
    else known.count += count
  }

  /** Reports what has not been reported yet. */
  flush(): void {
    const { instance, table } = this.#routing
    const dropped = [...this.#byBroker]
    this.#byBroker.clear()
    timers.clearTimeout(this.#timer)
    this.#reportedAtMs = timers.now()
    for (const [brokerName, { count, cause }] of dropped) {
      const sends = count === 1 ? 'a one-way send' : `${count} one-way sends`
      // Only a send that has asked for a response can fail after it has left.
      const fate = cause instanceof SendError ? 'may not be stored' : 'may not have left this process'
      const text = `${sends} to broker ${brokerName} ${fate}: ${cause.message}; use send() for messages that must not be lost`
      const error = new ConnectionError(text, instance.routes.masterAddress(brokerName) ?? '', { cause })
      const reporter = table.status ?? instance
      reporter.report(error, ONEWAY_LOSS.dropped)
    }
  }

  #schedule(): void {
    const waitMs = this.#reportedAtMs + REPORT_INTERVAL_MS - timers.now()
    if (waitMs > 0) this.#timer = timers.setTimeout(() => this.flush(), waitMs)
    else void SOON.then(() => this.flush())
  }
}
