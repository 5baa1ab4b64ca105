import type { SubscriptionData } from '../../client/heartbeat.js'
import type { MessageExt } from '../../message/message-ext.js'
import { timers } from '../../timers.js'
import type { Checkpoint } from './transport.js'

/** How long a broker may hold a pop. */
export const LONG_POLL_MS = 15_000
/** Apache's broker ends a long poll up to this much early, and does not hold a shorter one. */
const EARLY_RETURN_MS = 50
/** The other sources wait no longer than this for one that does not respond. */
const MAX_BROKER_WAIT_MS = 500

/** One request to a source. */
export interface Pop {
  readonly source: Source
  /** How much of the sink's demand it asks for. With 0 it is a **probe**, which takes no message. */
  readonly count: number
  readonly minPriority: number
  readonly invisibleTimeMs: number
  /** How long the broker may hold it. */
  readonly pollMs: number
  /** Whether it ends the source's long poll. */
  readonly endsHeld: boolean
  readonly sentMs: number
}

/** The messages of a response that share a checkpoint. */
export interface Part {
  readonly checkpoint: Checkpoint
  readonly messages: readonly MessageExt[]
}

/** The messages of a part that the sink may get. */
export interface Admitted {
  readonly messages: readonly MessageExt[]
  passOn(): void
}

/**
 * One topic on one broker. The receiver decides when it is asked and for how much. A subclass speaks the protocol, and
 * states what its server can do.
 */
export abstract class Source<Kind extends Part = Part> {
  readonly subscription: SubscriptionData
  readonly brokerName: string
  /** Its requests in flight, oldest first. */
  readonly pops: Pop[] = []
  /** Whether the broker may hold a pop that the member can end, and has not ended. */
  isHeld = false
  /** Whether the broker is known to have messages for the group. */
  hasBacklog = false
  /** Whether that backlog waits for its turn among the others. */
  awaitsTurn = false
  /** How urgent that backlog is, if that is known. See `Ranking`. */
  offer: number | undefined
  /** Why the last request failed. */
  error: Error | undefined
  /** Set when the receiver stops, or no longer has this source. */
  isStopped = false
  readonly #wake: () => void
  #pause: NodeJS.Timeout | undefined

  /** Whether it can be asked for messages. Until then it only gets probes. */
  abstract readonly isReady: boolean
  /** Until then, its offer needs no probe. */
  abstract readonly freshUntilMs: number
  /** The largest {@link Pop.count}. */
  abstract readonly maxCount: number
  /** How many pops may be in flight. */
  abstract readonly maxPops: number
  abstract readonly maxPollMs: number
  abstract readonly canEndPoll: boolean

  /** @param wake called when a pause has ended */
  constructor(subscription: SubscriptionData, brokerName: string, wake: () => void) {
    this.subscription = subscription
    this.brokerName = brokerName
    this.#wake = wake
  }

  /**
   * Makes the request, and resolves when its messages are with the receiver's `Deliveries` and have been dealt with.
   */
  abstract pop(pop: Pop): Promise<void>
  /**
   * For how long the response to a pop is expected. Until then it reserves workers, and a shutdown waits for it. It is
   * 0 for a pop that the server may hold, and `Infinity` for one to which it has to respond.
   */
  abstract expectedMs(pop: Pop): number
  /** Whether its messages wait in the member when the sink cannot take them, instead of going back to the group. */
  abstract keeps(arrivedMs: number): boolean
  /** Whether the member still subscribes to these messages, given that it subscribes to the topic. */
  abstract wants(part: Kind): boolean
  /** Reads the messages, and settles those that the sink must not get. @param retryLimit how many retries they get */
  abstract admit(part: Kind, arrivedMs: number, retryLimit: number): Promise<Admitted>
  /** Reports a failure, and returns how long to pause. {@link error} is still the failure before it. */
  protected abstract failed(error: Error): number

  get isPaused(): boolean {
    return this.#pause !== undefined
  }

  get isProbed(): boolean {
    return this.pops.some(isProbe)
  }

  isResponsive(nowMs: number): boolean {
    const oldest = this.pops.find(({ pollMs }) => pollMs === 0)
    return this.error === undefined && nowMs - (oldest?.sentMs ?? nowMs) < MAX_BROKER_WAIT_MS
  }

  setBacklog(hasBacklog: boolean, offer?: number): void {
    this.hasBacklog = hasBacklog
    this.offer = hasBacklog ? offer : undefined
  }

  fail(error: Error): void {
    if (this.isStopped) return
    const pauseMs = this.failed(error)
    this.error = error
    this.setBacklog(false)
    this.pause(pauseMs)
  }

  /** Goes on now, because the broker is back or the application has resumed. */
  resume(): void {
    this.endPause()
  }

  endPause(): void {
    timers.clearTimeout(this.#pause)
    this.#pause = undefined
  }

  stop(): void {
    this.isStopped = true
    this.endPause()
  }

  /** A pop has found nothing. The pause keeps the member from spinning at a broker that does not hold long polls. */
  protected foundNothing({ pollMs, sentMs }: Pop): void {
    if (timers.now() - sentMs < Math.min(pollMs, EARLY_RETURN_MS)) this.pause(EARLY_RETURN_MS)
  }

  protected pause(ms: number): void {
    if (this.isStopped) return
    const end = (): void => {
      this.#pause = undefined
      this.#wake()
    }
    timers.clearTimeout(this.#pause)
    this.#pause = timers.setTimeout(end, ms).unref()
  }
}

export function isProbe({ count }: Pop): boolean {
  return count === 0
}
