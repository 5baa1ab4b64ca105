import type { ConsumeMessageDirectlyResult } from '../../client/consumer-info.js'
import { ConfigError, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { Deserializer } from '../../message/serializer.js'
import { isReadable } from '../../message/sys-flag.js'
import type { Arrivals } from '../queues/arrivals.js'
import { valueOf } from '../config/deserializer.js'
import type { GroupMember } from './group-member.js'
import type { PushConsumerConfig } from '../config/options.js'
import type { ProcessQueue } from '../queues/process-queue.js'
import { DEAD_LETTER } from './send-back.js'
import { InFlight } from '../queues/in-flight.js'
import { timers } from '../../timers.js'
import type { Frame } from '../queues/call-stack.js'

/** A dead letter that its broker did not take is sent again after this. */
const RETRY_MS = 5_000

/** How messages get their values. */
interface ReadingOptions extends Pick<PushConsumerConfig, 'whenUnreadable'> {
  readonly deserializer: Deserializer<unknown>
}

/** Puts the deserializer of a consumer before the place where its messages go, if it has one. */
export function withValues(
  next: Arrivals,
  member: GroupMember,
  { deserializer, whenUnreadable }: Pick<PushConsumerConfig, 'deserializer' | 'whenUnreadable'>
): Arrivals {
  return deserializer === undefined ? next : new TypedArrivals(next, member, { deserializer, whenUnreadable })
}

/** Gives messages their values on their way to others, and keeps from them what cannot be read. */
class TypedArrivals implements Arrivals {
  readonly #next: Arrivals
  readonly #member: GroupMember
  readonly #options: ReadingOptions
  readonly #inFlight = new InFlight()
  #stopped = false

  constructor(next: Arrivals, member: GroupMember, options: ReadingOptions) {
    this.#next = next
    this.#member = member
    this.#options = options
  }

  get concurrency(): number {
    return this.#next.concurrency
  }

  get maxSpan(): number {
    return this.#next.maxSpan
  }

  wants(queue: ProcessQueue): boolean {
    return this.#next.wants?.(queue) ?? true
  }

  take(messages: readonly MessageExt[], queue: ProcessQueue): void {
    const unreadable = messages.filter(message => isReadable(message) && !this.#read(message))
    this.#next.take(unreadable.length === 0 ? messages : messages.filter(each => !unreadable.includes(each)), queue)
    queue.stats.failed += unreadable.length
    if (this.#options.whenUnreadable === 'skip' || !this.#member.clustering) this.#done(unreadable, queue)
    else for (const message of unreadable) void this.#deadLetter(message, queue)
  }

  async stop(deadlineMs: number, signal?: AbortSignal): Promise<boolean> {
    this.#stopped = true
    const ended = await Promise.all([this.#next.stop(deadlineMs, signal), this.#inFlight.drain(deadlineMs, signal)])
    return !ended.includes(false)
  }

  drainOthers(callers: readonly Frame[]): Promise<void> | undefined {
    return this.#next.drainOthers(callers)
  }

  isPaused(queue: ProcessQueue): boolean {
    return this.#next.isPaused?.(queue) ?? false
  }

  consumeDirectly(message: MessageExt): Promise<ConsumeMessageDirectlyResult> {
    this.#read(message)
    return this.#next.consumeDirectly(message)
  }

  /** Whether others may have the message. */
  #read(message: MessageExt): boolean {
    const { deserializer, whenUnreadable } = this.#options
    try {
      Object.assign(message, { value: valueOf(deserializer, message) })
      return true
    } catch (error) {
      this.#member.report(toError(error), 'reading messages by the option deserializer')
      Object.defineProperty(message, 'value', {
        get() {
          throw error
        }
      })
      // A schema that cannot be used is not the fault of the message: to skip would lose them all.
      return whenUnreadable === 'fail' || toError(error).cause instanceof ConfigError
    }
  }

  async #deadLetter(message: MessageExt, queue: ProcessQueue): Promise<void> {
    if (this.#stopped || queue.dropped) return
    this.#inFlight.began(queue)
    try {
      await this.#member.sendMessageBack(message, DEAD_LETTER)
      this.#done([message], queue)
    } catch (error) {
      this.#member.report(toError(error), `sending ${message.toString()} to the dead letters`)
      timers.setTimeout(() => void this.#deadLetter(message, queue), RETRY_MS).unref()
    }
    this.#inFlight.ended(queue)
  }

  #done(messages: readonly MessageExt[], queue: ProcessQueue): void {
    const offset = messages.length === 0 ? -1 : queue.remove(messages)
    if (offset >= 0) this.#member.assignment.skipTo(queue.messageQueue, offset)
  }
}
