import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { ConsumeStats } from '../queues/consume-stats.js'
import type { HeldMessages } from '../queues/arrivals.js'
import { timers } from '../../timers.js'

/** Where messages of a queue wait for the listener. */
export interface Source {
  readonly processQueue: HeldMessages
}

/** Gives a worker its messages, and hears how each call ended. */
export interface ListenerCalls<From extends Source, Context> {
  /** Gives a worker its next messages, and says from where; false, and the worker is idle, when there are none. */
  next(worker: ListenerWorker<From, Context>): boolean
  /** See `InFlight.frameName`. */
  readonly frameName: string
  newContext(mq: MessageQueue): Context
  /** The listener returned, or its promise was fulfilled. */
  returned(worker: ListenerWorker<From, Context>, context: Context, result: unknown): void
  /** The listener threw, or its promise was rejected. */
  threw(worker: ListenerWorker<From, Context>, context: Context, error: unknown): void
}

/** One of the calls that may be in flight at once; takes messages until there are none. */
export class ListenerWorker<From extends Source, Context> {
  messages: readonly MessageExt[] = []
  source: From | undefined
  /** When the call began whose promise is waited for, ms since 1970; 0 while there is none. */
  waitsSinceMs = 0
  /** Whether the current call was reported as too slow. */
  timedOut = false
  /** Whether its call took too long: another worker has its place, and it takes no further messages. */
  replaced = false
  readonly #calls: ListenerCalls<From, Context>
  readonly #listener: (messages: readonly MessageExt[], context: Context) => unknown
  /** Calls for one topic since `#startMs`, not yet counted: the clock is asked once for those that return at once. */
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
