import type { ClientInstance } from '../../client/client-instance.js'
import { ConsumeFromWhere } from '../../client/heartbeat.js'
import { mapPaced } from '../../client/paced.js'
import { maxOffset, minOffset, offsetSince, searchOffset } from '../../client/queue-queries.js'
import type { ErrorReporter } from '../../diagnostics.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { timers } from '../../timers.js'
import type { MemberConfig } from '../config/options.js'
import type { AgeContext } from './group-age.js'
import { GroupAge } from './group-age.js'
import { Pins } from './pins.js'
import type { OffsetStore } from './store.js'

/** By default, CONSUME_FROM_TIMESTAMP starts this long before the consumer was created. */
const DEFAULT_CONSUME_BACK_MS = 30 * 60 * 1000

/** What a member's start offsets depend on, beside its options. */
export interface StartOptions {
  readonly retryTopic: string
  readonly report: ErrorReporter
  /** Whether offsets move only when the application commits. @default false */
  readonly explicitCommit?: boolean | undefined
}

/**
 * Finds the start offset of a newly assigned queue (`RebalancePushImpl.java#computePullFromWhereWithException`). Java
 * applies `consumeFromWhere` to every queue without an offset, so a stopped group skips the messages of an added queue.
 * Here it applies only to a group that is new to the topic. Java also starts a new group at the end that the queue has
 * by then, and skips what was sent since the subscription. Here the end is that of the subscription.
 */
export class StartOffset {
  /** Whether the consumer's `start()` is still running. The end of a queue is then early enough, and needs no clock. */
  isStarting = true
  readonly #instance: ClientInstance
  readonly #config: MemberConfig
  readonly #offsets: OffsetStore
  readonly #pins: Pins
  readonly #retryTopic: string
  /** Where a new group starts, if that is a time. */
  readonly #timestampMs: number | undefined
  readonly #ageContext: AgeContext
  /** By topic. */
  readonly #ages = new Map<string, GroupAge>()
  /** By queue key, what {@link pin} has found and no reader has used yet. Not every store keeps it. */
  readonly #pinned = new Map<string, number>()
  /** One at a time for each queue, because a second write could undo the progress made after the first. */
  readonly #pinning = new Map<string, Promise<void>>()

  constructor(instance: ClientInstance, config: MemberConfig, offsets: OffsetStore, options: StartOptions) {
    const { retryTopic, report, explicitCommit = false } = options
    const { routes } = instance
    const { consumeFromWhere, consumeTimestamp = Date.now() - DEFAULT_CONSUME_BACK_MS } = config
    const startsAtTimestamp = consumeFromWhere === ConsumeFromWhere.CONSUME_FROM_TIMESTAMP
    this.#instance = instance
    this.#config = config
    this.#offsets = offsets
    this.#timestampMs = startsAtTimestamp ? Math.max(0, consumeTimestamp) : undefined
    this.#pins = new Pins(routes, offsets, { explicitCommit, startsAtTimestamp })
    this.#retryTopic = retryTopic
    this.#ageContext = { routes, pins: this.#pins, report, startsAtMs: this.#timestampMs }
  }

  /** Notes that a topic is wanted from now on. */
  subscribed(topic: string): void {
    this.#ages.set(topic, new GroupAge(this.#ageContext, topic))
  }

  unsubscribed(topic: string): void {
    this.#ages.delete(topic)
  }

  /** Notes that the application has chosen these queues, so that the others are left to other programs. */
  assigned(queues: readonly MessageQueue[]): void {
    this.#pins.assigned = new Set(queues.map(({ key }) => key))
  }

  /**
   * Whether `consumeFromWhere` decides where the group starts in these queues of one master. Otherwise a queue without
   * an offset is read from its beginning. It waits for another master only if that changes where one of them starts.
   *
   * @throws the error of a broker, a connection or the store; RouteError if that other master does not respond
   */
  async isNew(queues: readonly MessageQueue[]): Promise<boolean> {
    const mq = queues[0]!
    if (this.#startsAtBeginning(mq)) return false
    const age = this.#ageOf(mq)
    await age.hadOffsetsBeside(mq)
    const isNew = await age.isNewSoFar(mq)
    await age.noteBeside(mq)
    if (isNew !== undefined) return isNew
    return (await mapPaced(queues, each => this.#dependsOnAge(each))).includes(true) && age.isNew()
  }

  /** Whether a new group starts at the end that the queues have now. Otherwise it starts at an earlier time. */
  startsAtCurrentEnd(mq: MessageQueue): boolean {
    return this.isStarting && this.#ageOf(mq).notedMs === undefined
  }

  /**
   * Stores where the group starts in a topic, if it may be new to it. That holds for every member, and also if this
   * process dies before its first commit.
   *
   * @param queues all queues of the topic, also if only some are assigned
   * @throws the first error of a broker, a connection or the store
   */
  async begin(queues: readonly MessageQueue[]): Promise<void> {
    const [mq] = queues
    if (mq === undefined || this.#startsAtBeginning(mq)) return
    const age = this.#ageOf(mq)
    // A master with offsets shows that the group is old, or that it has a note already.
    if (await age.hadOffsetsAtFirst()) return
    if ((await age.isNewSoFar(mq)) !== true) return this.#noteStart(age, queues)
    const { routes } = this.#instance
    const reachable = queues.filter(each => !this.#instance.isMasterSick(routes.brokerNameOf(each)))
    if (reachable.length < queues.length || routes.get(mq.topic)?.absent !== undefined) age.requireNotes()
    await this.#noteStart(age, queues)
    await age.noteUnlessPrompt(this.pin(reachable))
  }

  /**
   * A note has a time, which Apache's broker compares with its own clock. If that is behind, the group would skip what
   * is sent just after `start()`, so this member also keeps the current ends.
   */
  async #noteStart(age: GroupAge, queues: readonly MessageQueue[]): Promise<void> {
    await age.noteAll()
    const noted = queues.filter(mq => this.isStarting && age.isNotedBeside(mq))
    await mapPaced(noted, async mq => {
      const end = await maxOffset(this.#instance, mq, undefined)
      if (this.isStarting) age.endsAtStart.set(mq.key, end.toNumber())
    })
  }

  /**
   * Gives these queues of one topic their first offsets. The group must be new to it.
   *
   * @throws the first error of a broker, a connection or the store
   */
  async pin(queues: readonly MessageQueue[]): Promise<void> {
    const keys = queues.map(({ key }) => key)
    const unpinned = queues.filter(({ key }) => !this.#pinning.has(key))
    const pinning = this.#pin(unpinned).finally(() => unpinned.forEach(({ key }) => this.#pinning.delete(key)))
    for (const { key } of unpinned) this.#pinning.set(key, pinning)
    await Promise.all(new Set(keys.map(key => this.#pinning.get(key))))
  }

  /**
   * All offsets are found before the first is stored. Another member's `start()` resolves once it sees that one, and
   * what is sent from then on must not lie before any of them.
   */
  async #pin(queues: readonly MessageQueue[]): Promise<void> {
    const starts = new Map<MessageQueue, number>()
    try {
      await mapPaced(queues, async mq => {
        if (!(await this.#pins.has(mq))) starts.set(mq, await this.#startOfNewGroup(mq))
      })
      if (this.#pins.assigned !== undefined) await this.#followOtherPins(queues, starts)
    } finally {
      await mapPaced([...starts], ([mq, offset]) => {
        // A reader may have started meanwhile.
        const ofReader = this.#offsets.readFromMemory(mq)
        if (ofReader < 0) this.#pinned.set(mq.key, offset)
        return this.#pins.write(mq, ofReader < 0 ? offset : ofReader)
      })
    }
  }

  /**
   * A member with other queues may have begun the group while this one read the ends. Its pins for the queues of this
   * one are no offsets, and what was sent after its `start()` must not be skipped.
   */
  async #followOtherPins(queues: readonly MessageQueue[], starts: Map<MessageQueue, number>): Promise<void> {
    if (starts.size === 0 || !(await this.#offsets.hasAny(queues))) return
    await mapPaced([...starts], async ([mq, own]) => {
      const pin = await this.#pins.readApart(mq, false)
      if (pin >= 0) starts.set(mq, Math.min(pin, own))
    })
  }

  /** Forgets the pinned offsets of all other queues. Their topics may be recreated before this member gets them. */
  keepOnly(queues: readonly MessageQueue[]): void {
    if (this.#pinned.size === 0) return
    const keys = new Set(queues.map(mq => mq.key))
    for (const key of this.#pinned.keys()) if (!keys.has(key)) this.#pinned.delete(key)
  }

  /**
   * The group's stored offset. Without one, that given by `consumeFromWhere` if the group is new to the topic, and
   * otherwise the beginning of the queue.
   *
   * @param takes see `OffsetStore#read`
   * @throws the error of the broker or the connection
   */
  async find(mq: MessageQueue, takes = false): Promise<number> {
    const age = this.#ageOf(mq)
    // Asked first, because the commits of this queue's reader would change the result for the other queues.
    if (!this.#startsAtBeginning(mq) && !(await age.hadOffsetsBeside(mq))) await this.isNew([mq])
    const mayBePinned = this.#pinningLeftMs(mq) > 0
    const stored = await this.#offsets.readFromStore(mq, takes)
    const pinned = this.#pinned.get(mq.key)
    this.#pinned.delete(mq.key)
    if (stored >= 0) return stored
    if (this.#startsAtBeginning(mq)) return 0
    const isNew = await this.isNew([mq])
    const apart = await this.#startAtPin(mq, isNew)
    if (apart >= 0) return apart
    if (isNew) return pinned ?? this.#startOfNewGroup(mq)
    if (!mayBePinned) return this.#beginning(mq)
    await this.#waitForPinning(mq)
    return this.find(mq, takes)
  }

  /** Where the group stands in a queue, by what is stored; −1 for a group that may be new. It changes nothing. */
  async peek(mq: MessageQueue): Promise<number> {
    const stored = await this.#offsets.read(mq)
    if (stored >= 0) return stored
    const isNew = !this.#startsAtBeginning(mq) && (await this.#ageOf(mq).isNewSoFar(mq)) !== false
    const apart = await this.#startAtPin(mq, isNew)
    return apart >= 0 || isNew ? apart : this.#beginning(mq)
  }

  /** False if a new and an old group would start this queue alike, as when it has no older messages. */
  async #dependsOnAge(mq: MessageQueue): Promise<boolean> {
    return !(await this.#pins.has(mq)) && (await this.#startOfNewGroup(mq)) > (await this.#beginning(mq))
  }

  /**
   * −1 without a pin that applies. A pin is no commit: it keeps the group from starting later, and gives way to a member
   * that asks for an earlier start.
   */
  async #startAtPin(mq: MessageQueue, isNew: boolean): Promise<number> {
    if (this.#startsAtBeginning(mq)) return -1
    const pin = await this.#pins.readApart(mq, isNew)
    if (pin <= 0 || this.#timestampMs === undefined) return pin
    return Math.min(pin, await this.#offsetAt(mq, this.#timestampMs))
  }

  /** Stores the pins of those queues that have no offset as their offsets, because a pop knows no pins. */
  async commitPins(queues: readonly MessageQueue[]): Promise<void> {
    await mapPaced(queues, async mq => {
      const pin = await this.#startAtPin(mq, false)
      if (pin > 0 && !(await this.#offsets.has(mq))) await this.#offsets.begin?.(mq, pin)
    })
  }

  /** Resolves once those of a topic's queues that have no offset may be read from their beginning. */
  async awaitOtherPins(queues: readonly MessageQueue[]): Promise<void> {
    if (queues.length === 0 || this.#pinningLeftMs(queues[0]!) <= 0) return
    if ((await mapPaced(queues, mq => this.#pins.has(mq))).includes(false)) await this.#waitForPinning(queues[0]!)
  }

  /**
   * The offsets that this member has found may be the first pins of a member that is starting with it. This is how long
   * the others may still take.
   */
  #pinningLeftMs(mq: MessageQueue): number {
    const { foundMs } = this.#ageOf(mq)
    return foundMs === undefined ? 0 : foundMs + this.#offsets.pinningMs - timers.now()
  }

  #waitForPinning(mq: MessageQueue): Promise<void> {
    return new Promise(resolve => void timers.setTimeout(resolve, Math.max(0, Math.ceil(this.#pinningLeftMs(mq)))))
  }

  #ageOf({ topic }: MessageQueue): GroupAge {
    if (!this.#ages.has(topic)) this.subscribed(topic)
    return this.#ages.get(topic)!
  }

  /** Every message of the retry topic is unfinished work of this group. */
  #startsAtBeginning({ topic }: MessageQueue): boolean {
    return topic === this.#retryTopic || this.#config.consumeFromWhere === ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET
  }

  async #beginning(mq: MessageQueue): Promise<number> {
    return (await minOffset(this.#instance, mq, undefined)).toNumber()
  }

  async #offsetAt(mq: MessageQueue, timestampMs: number): Promise<number> {
    return (await searchOffset(this.#instance, mq, timestampMs, undefined)).toNumber()
  }

  async #startOfNewGroup(mq: MessageQueue): Promise<number> {
    if (this.#timestampMs !== undefined) {
      const notedMs = this.#pins.keepsEarlierTime ? this.#ageOf(mq).notedMs : undefined
      return this.#offsetAt(mq, Math.min(this.#timestampMs, notedMs ?? Infinity))
    }
    const end = await this.#endWhenSubscribed(mq)
    if (end === 0) return end
    // Read after the end: another member may have pinned an earlier one meanwhile, and brokers start a new group at the
    // first message of a young queue.
    const offsets = this.#offsets
    const stored = await Promise.all([offsets.read(mq), this.#pins.readApart(mq, true), offsets.declaredStart(mq)])
    return stored.find(offset => offset >= 0) ?? end
  }

  /** The subscription is this member's, or an earlier one that a note records. */
  async #endWhenSubscribed(mq: MessageQueue): Promise<number> {
    const end = this.startsAtCurrentEnd(mq) ? await maxOffset(this.#instance, mq, undefined) : undefined
    if (end !== undefined && this.startsAtCurrentEnd(mq)) return end.toNumber()
    const { sinceMs, notedMs = Infinity, endsAtStart } = this.#ageOf(mq)
    const momentMs = Math.min(sinceMs, timers.now() - (Date.now() - notedMs))
    const byTime = await offsetSince(this.#instance, mq, momentMs, undefined)
    return Math.min(byTime.toNumber(), endsAtStart.get(mq.key) ?? Infinity)
  }
}
