import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { ConsumeStats } from '../queues/consume-stats.js'
import type { HeldMessages } from '../queues/arrivals.js'
import { timers } from '../../timers.js'

/** Where messages of a queue wait for the listener. */
export interface Source {
  readonly processQueue: HeldMessages
}

/** Supplies a worker with messages, and receives the outcome of each call. */
export interface ListenerCalls<From extends Source, Context> {
  /** Sets a worker's next messages and their source. If there are none, marks it idle and returns false. */
  next(worker: ListenerWorker<From, Context>): boolean
  /** See `InFlight.frameName`. */
  readonly frameName: string
  newContext(mq: MessageQueue): Context
  /** The listener returned, or its promise was fulfilled. */
  returned(worker: ListenerWorker<From, Context>, context: Context, result: unknown): void
  /** The listener threw, or its promise was rejected. */
  threw(worker: ListenerWorker<From, Context>, context: Context, error: unknown): void
}

/** Runs one listener call at a time, until no messages are left. */
export class ListenerWorker<From extends Source, Context> {
  messages: readonly MessageExt[] = []
  source: From | undefined
  /** When the awaited call started, in epoch milliseconds; 0 if there is none. */
  waitsSinceMs = 0
  /** Whether the current call was reported as too slow. */
  timedOut = false
  /** Whether another worker replaced it after a timeout. It then takes no more messages. */
  replaced = false
  readonly #calls: ListenerCalls<From, Context>
  readonly #listener: (messages: readonly MessageExt[], context: Context) => unknown
  /** Uncounted calls for one topic since `#startMs`. Consecutive synchronous calls share one clock reading. */
  #stats: ConsumeStats | undefined
  #count = 0
  #startMs = 0

  constructor(
    calls: ListenerCalls<From, Context>,
    listener: (messages: readonly MessageExt[], context: Context) => unknown
  ) {
    this.#calls = calls
    this.#listener = listener
    Object.defineProperty(this.run, 'name', { value: calls.frameName })
  }

  /** Runs synchronously until the listener returns a promise. */
  readonly run = async (): Promise<void> => {
    while (!this.replaced && this.#calls.next(this)) {
      const { userQueue, stats } = this.source!.processQueue
      if (stats !== this.#stats) {
        this.#recordCalls()
        this.#stats = stats
      }
      this.#count++
      const context = this.#calls.newContext(userQueue)
      let result: unknown
      try {
        result = this.#listener(this.messages, context)
        if (isThenable(result)) {
          this.waitsSinceMs = this.#count === 1 ? this.#startMs : timers.now()
          result = await result
          this.#recordCalls()
        }
      } catch (error) {
        this.#recordCalls()
        this.#calls.threw(this, context, error)
        continue
      }
      this.#calls.returned(this, context, result)
    }
    if (this.#count > 0) this.#recordCalls()
    this.#stats = undefined
    this.messages = []
    this.source = undefined
  }

  #recordCalls(): void {
    const nowMs = timers.now()
    if (this.#stats !== undefined) {
      this.#stats.calls += this.#count
      this.#stats.callMs += nowMs - this.#startMs
    }
    this.#count = 0
    this.#startMs = nowMs
    this.waitsSinceMs = 0
    this.timedOut = false
  }
}

export function isThenable(result: unknown): result is PromiseLike<unknown> {
  return typeof result === 'object' && result !== null && 'then' in result && typeof result.then === 'function'
}
