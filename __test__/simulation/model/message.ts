import { MAX_MESSAGE_BYTES } from '../system/settings.js'
import { type BodySpec, SMALL_BODY, createBody } from './body.js'
import type { Instant, Timeline } from './time.js'
import { SECOND } from './time.js'
import type { QueueName } from './topic.js'

/** How long after its time a waiting message is overdue: a timer slot, and a round of the service. */
export const DELIVERY_SLACK_MS = 2 * SECOND

const LARGE_BODY: BodySpec = { kind: 'ascii', bytes: MAX_MESSAGE_BYTES + 8_000 }

/** What a step chooses about a message. */
export interface MessageSpec {
  readonly topic: string
  /** Groups with a filter do not want it. */
  readonly filtered?: boolean
  /** How often listeners of each group fail on it. */
  readonly fails?: number
  /** Listeners block on it until the next `settle`. */
  readonly blocks?: boolean
  /** It fits the broker's size limit only when compressed. */
  readonly large?: boolean
  /** Unless it is `large`. */
  readonly body?: BodySpec
}

/** Every second message is sent with one, which may exceed the number of queues. */
export function priorityOf({ id }: SentMessage): number | undefined {
  return id % 2 === 0 ? id % 5 : undefined
}

/**
 * - `optional`: may arrive, for example because its send was not acknowledged
 * - `required`: must arrive
 * - `cancelled`: was recalled or rolled back, and must not arrive
 * - `orphaned`: its topic was deleted while it waited; must arrive in a recreated topic, or be reported as dropped
 * - `deleted`: was deleted with its topic, and must not be stored again
 */
type Fate = 'optional' | 'required' | 'cancelled' | 'orphaned' | 'deleted'

export class SentMessage {
  fate: Fate = 'optional'
  /** As the producer gets it. */
  readonly body: string | Buffer
  /** A copy that no producer can alter. */
  readonly bytes: Buffer
  /** A send hook has added its property. */
  isHooked = false
  /** The error of its send. */
  failure?: string
  /** That error has no `mayBeStored`. */
  isReportedUnstored = false
  /** The masters like Apache's whose response to it may have been lost, so that a retry stores it again. */
  mayBeRepeatedOn: readonly string[] = []
  /** Its producer may have stopped waiting for it while it was on its way, and the manual lets it be overtaken then. */
  mayBeLate = false
  key?: string
  deduplicationId?: string
  /** A purge may have freed its id. */
  mayBeForgotten = false
  /** A purge with `includeWaiting` may have dropped its delayed record or its retries. */
  wasPurged = false
  /** Where the broker acknowledged to have stored it, unless it waits. */
  position?: QueueName & { readonly offset: number }
  /** A range, because the delay of a level can change at a restart. */
  delay?: { minMs: number; maxMs: number; readonly level?: number }
  recallHandle?: string | undefined
  transaction?: {
    readonly commits: boolean
    readonly undecidedFor: number
    /** What its checks do while it is undecided, if they do not answer "unknown". */
    readonly checks?: 'throw' | 'hang'
    asked: number
    decided: boolean
  }
  /** The broker took it between these two. */
  readonly sentAt: Instant
  acknowledgedAt: Instant
  /** By how much the servers' time has outrun the producer's during the send. */
  serverLeadMs = 0
  /** An earlier send with its key that was acknowledged with a later offset, which may be that of a second copy. */
  follows: SentMessage | undefined
  /** How far its store timestamp may be ahead, because the clock had been set back. */
  readonly #stampAheadMs: number
  #lateMs = 0

  /** @param id from the model's sequence, so it also says what happened before the send */
  constructor(
    readonly id: number,
    readonly spec: MessageSpec,
    private readonly time: Timeline
  ) {
    this.body = createBody(id, spec.large ? LARGE_BODY : (spec.body ?? SMALL_BODY))
    this.bytes = Buffer.from(this.body)
    this.sentAt = time.reached
    this.acknowledgedAt = time.now
    this.#stampAheadMs = time.setBack
  }

  /** After a restart only its store timestamp tells when a delay level began. */
  brokerRestarted(): void {
    if (this.delay?.level !== undefined) this.#lateMs = this.#stampAheadMs
  }

  acknowledge(): void {
    this.acknowledgedAt = this.time.now
    if (this.fate === 'optional') this.fate = 'required'
  }

  /** Milliseconds until it may arrive; 0 or less if it may. */
  get earliestIn(): number {
    if (this.transaction !== undefined) return this.transaction.decided ? 0 : Infinity
    return (this.delay?.minMs ?? 0) - this.time.mostSince(this.sentAt)
  }

  /** Milliseconds until its delay is over by every clock. */
  get overdueIn(): number {
    return this.delay
      ? this.delay.maxMs + this.#lateMs + DELIVERY_SLACK_MS - this.time.leastSince(this.acknowledgedAt)
      : 0
  }

  toString(): string {
    const { spec, key, deduplicationId, position, delay, transaction } = this
    return `message ${this.id} ${JSON.stringify({ ...spec, key, deduplicationId, position, delay, transaction })}`
  }
}
