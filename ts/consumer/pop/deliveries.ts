import { toError } from '../../errors.js'
import { invariant, invariants } from '../../invariants.js'
import type { MessageExt } from '../../message/message-ext.js'
import { DEAD_LETTER_PREFIX } from '../../message/topics.js'
import { timers } from '../../timers.js'
import type { Receiver } from './receiver.js'
import type { Admitted, Part, Pop, Source } from './source.js'

/** The messages of a response, whose leases are held. */
export interface Arrival<Kind extends Part = Part> {
  readonly source: Source<Kind>
  readonly parts: readonly Kind[]
  readonly count: number
  readonly arrivedMs: number
}

/** An arrival whose bodies are not inflated yet. */
interface Deferred extends Arrival {
  /** Returns the same messages with inflated bodies. */
  inflate(): readonly Part[]
}

/** Takes the messages of each response to the sink, or back to the group. */
export class Deliveries {
  /** The deliveries of deferred responses that have begun. They never reject. */
  readonly resumed = new Set<Promise<void>>()
  readonly #receiver: Receiver
  /** The responses for which the sink had no room, oldest first. */
  #deferred: Deferred[] = []
  /** How many messages are inflated, and have not reached the sink yet. */
  #delivering = 0
  /** The messages that the sink has got, or that are being settled in its place. Only strict checks fill it. */
  readonly #passedOn = new Set<MessageExt>()

  constructor(receiver: Receiver) {
    this.#receiver = receiver
  }

  /** Whether the sink can take more than is on its way there. */
  get hasRoom(): boolean {
    const { member, sink } = this.#receiver
    return !member.suspended && sink.demand().count > this.#delivering
  }

  /** Holds the leases of a response. @param wasHeld whether the broker may have waited for these messages */
  hold<Kind extends Part>(source: Source<Kind>, parts: readonly Kind[], pop: Pop, wasHeld: boolean): Arrival<Kind> {
    const { member, leases } = this.#receiver
    const arrivedMs = timers.now()
    // It is unknown how much of its time a long poll has spent on the link.
    const transitMs = wasHeld ? 0 : arrivedMs - pop.sentMs
    let count = 0
    for (const { checkpoint, messages } of parts) {
      for (const message of messages) leases.hold(message, checkpoint, arrivedMs, transitMs)
      count += messages.length
    }
    const stats = member.stats(source.subscription.topic)
    stats.pulledMessages += count
    stats.pulls++
    stats.pullMs += arrivedMs - pop.sentMs
    return { source, parts, count, arrivedMs }
  }

  /** Whether it resolves or rejects, each message is then with the sink, settled, or handed back. */
  async deliver<Kind extends Part>(arrival: Arrival<Kind>): Promise<void> {
    const { source, parts, count, arrivedMs } = arrival
    const { leases, transport } = this.#receiver
    const admitted: (Admitted | undefined)[] = []
    this.#delivering += count
    try {
      const retryLimit = this.#isLimited(arrival) ? await transport.retryLimit(parts[0]!.checkpoint) : Infinity
      for (const part of parts) {
        admitted.push(this.#wants(arrival, part) ? await source.admit(part, arrivedMs, retryLimit) : undefined)
      }
    } catch (error) {
      // Their leases would otherwise be renewed for as long as the member runs.
      parts.forEach((part, at) => leases.release((admitted[at] ?? part).messages))
      throw error
    } finally {
      this.#delivering -= count
      if (invariants.isStrict) this.#noteSettling(parts, admitted)
    }
    // All at once, so that a `receive()` gets the whole response.
    for (const [at, part] of parts.entries()) {
      const passing = admitted[at]
      if (passing !== undefined && this.#wants(arrival, part)) this.#passOn(passing)
      else leases.release((passing ?? part).messages)
    }
  }

  handBack({ parts }: Arrival): void {
    for (const { messages } of parts) this.#receiver.leases.release(messages)
  }

  /** Keeps a response compressed until the sink has room. */
  defer(arrival: Arrival, inflate: Deferred['inflate']): void {
    this.#deferred.push({ ...arrival, inflate })
  }

  /**
   * Delivers the deferred responses, as far as the sink has room for them now. Returns the number of their messages.
   */
  resume(): number {
    let count = 0
    while (this.#deferred.length > 0 && this.hasRoom) {
      const deferred = this.#deferred.shift()!
      count += deferred.count
      const delivery: Promise<void> = this.#inflate(deferred)
        .catch((error: unknown) => this.#receiver.failed(deferred.source, toError(error)))
        .finally(() => {
          this.resumed.delete(delivery)
          this.#receiver.wake()
        })
      this.resumed.add(delivery)
    }
    return count
  }

  /** Hands back the deferred responses that have waited for too long. */
  handBackDeferred(isStale: (arrival: Arrival) => boolean): void {
    const stale = this.#deferred.filter(isStale)
    this.#deferred = this.#deferred.filter(arrival => !stale.includes(arrival))
    for (const arrival of stale) this.handBack(arrival)
  }

  /** Only for strict checks. A lease that nobody answers for would be renewed for as long as the member runs. */
  check(): void {
    const { leases } = this.#receiver
    for (const message of this.#passedOn) if (!leases.holds(message)) this.#passedOn.delete(message)
    const unaccounted = this.#deferred.reduce((rest, { count }) => rest - count, leases.heldCount - this.#passedOn.size)
    invariant(
      unaccounted >= 0 && unaccounted <= this.#delivering,
      'each held message is deferred, being delivered, with the sink or being settled'
    )
  }

  async #inflate(deferred: Deferred): Promise<void> {
    let parts: readonly Part[]
    try {
      parts = deferred.inflate()
    } catch (error) {
      this.handBack(deferred)
      throw error
    }
    const stored = messagesIn(deferred.parts)
    messagesIn(parts).forEach((message, at) => this.#receiver.leases.transfer(stored[at]!, message))
    await this.deliver({ ...deferred, parts })
  }

  /** Whether a message may have used up its attempts. */
  #isLimited({ source, parts }: Arrival): boolean {
    // When Apache's broker revives a dead letter, it keeps the count of the group that failed.
    return (
      parts.some(hasRetries) && this.#receiver.isRunning && !source.subscription.topic.startsWith(DEAD_LETTER_PREFIX)
    )
  }

  #wants<Kind extends Part>({ source, arrivedMs }: Arrival<Kind>, part: Kind): boolean {
    const receiver = this.#receiver
    const { subscriptions, suspended } = receiver.member
    const { topic } = source.subscription
    if (!receiver.isRunning || !subscriptions.current.has(topic) || !source.wants(part)) return false
    return !suspended || receiver.keeps(topic, source.brokerName, arrivedMs)
  }

  #passOn(admitted: Admitted): void {
    if (invariants.isStrict) for (const message of admitted.messages) this.#passedOn.add(message)
    admitted.passOn()
  }

  /** The source settles the messages that it has not admitted. */
  #noteSettling(parts: readonly Part[], admitted: readonly (Admitted | undefined)[]): void {
    for (const [at, passing] of admitted.entries()) {
      for (const message of parts[at]!.messages) {
        if (passing?.messages.includes(message) === false) this.#passedOn.add(message)
      }
    }
  }
}

export function messagesIn(parts: readonly Part[]): MessageExt[] {
  return parts.flatMap(({ messages }) => messages)
}

function hasRetries({ messages }: Part): boolean {
  return messages.some(message => message.reconsumeTimes > 0)
}
