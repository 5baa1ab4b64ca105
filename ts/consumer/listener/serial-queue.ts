import type { MessageExt } from '../../message/message-ext.js'
import type { MessageList } from '../../message/message-list.js'
import type { HeldMessages } from '../queues/arrivals.js'
import type { Lane } from '../queues/rotation.js'
import { WaitingMessages } from '../queues/waiting-messages.js'

/** The messages of one queue, ordering key or lite topic, which are consumed in order, one listener call at a time. */
export class SerialQueue {
  readonly processQueue: HeldMessages
  /** Where it waits for a worker. */
  readonly lane: Lane
  /** Unique among serial queues; undefined for unordered messages. */
  readonly id: string | undefined
  /** Whether a call is in flight or scheduled, possibly after a delay. No other call may start meanwhile. */
  busy = false
  /** Set while it waits for a retry. */
  pause: NodeJS.Timeout | undefined
  /** Replaces this serial queue, once it is free, after its queue's reader has restarted. */
  successor: SerialQueue | undefined
  readonly messages = new WaitingMessages()
  /** Since when it has had messages for the listener without a break, in `timers.now()`. */
  sinceMs = 0
  /** Those that were delivered and are not committed. */
  #taken: MessageExt[] = []

  constructor(processQueue: HeldMessages, lane: Lane, id: string | undefined) {
    this.processQueue = processQueue
    this.lane = lane
    this.id = id
  }

  /** Whether there are messages for the listener. */
  get waits(): boolean {
    return this.messages.length > 0
  }

  /** Whether all messages are committed. */
  get empty(): boolean {
    return !this.waits && this.#taken.length === 0
  }

  add(list: MessageList, start: number, end: number, nowMs: number): void {
    if (!this.waits) this.sinceMs = nowMs
    this.messages.add(list, start, end)
  }

  /** The next messages, at most `count`. */
  peek(count: number): MessageExt[] {
    return this.messages.peek(count)
  }

  /** The listener gets these messages, which have left {@link messages}. */
  take(delivered: readonly MessageExt[]): void {
    for (const message of delivered) this.#taken.push(message)
  }

  /** Commits and returns all messages that were taken. */
  commit(): MessageExt[] {
    const done = this.#taken
    this.#taken = []
    return done
  }

  /** Commits and returns those that were taken, except these. */
  commitExcept(failed: readonly MessageExt[]): MessageExt[] {
    const kept = new Set(failed)
    const done = this.#taken.filter(message => !kept.has(message))
    this.#taken = [...failed]
    return done
  }

  /** Requeues these messages of the last batch, and discards the rest of that batch. */
  again(messages: readonly MessageExt[], taken: number): void {
    this.#taken.length -= taken
    this.messages.putBack(messages)
  }

  /** Requeues all uncommitted messages. */
  rollback(): void {
    this.messages.putBack(this.#taken.splice(0))
  }
}
