import type { SubscriptionData } from '../../client/heartbeat.js'
import { BrokerError, RouteError, toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { isReadable } from '../../message/sys-flag.js'
import { inflateRecords, viewableRecords } from '../../message/view-record.js'
import { timers } from '../../timers.js'
import type { FetchLimit } from '../queues/fetch-limit.js'
import { SUB_ALL, buildSubscriptionData } from '../subscription/subscription.js'
import { messagesIn } from './deliveries.js'
import { reportGaps } from './gaps.js'
import { PoppedMessages, messagesOf } from './popped-messages.js'
import type { PopResponse } from './requests.js'
import { MAX_POP_MESSAGES } from './requests.js'
import type { Admitted, Part, Pop } from './source.js'
import { LONG_POLL_MS, Source } from './source.js'
import type { TopicSources } from './topic-sources.js'
import type { Checkpoint } from './transport.js'

/** Apache's broker does not wake pops for a group's retry topic. It only reads the topic again when they expire. */
const RETRY_TOPIC_POLL_MS = 1_000
/** An offer is trusted for so many round trips, which bounds the share of time that workers wait for offers. */
const FRESH_ROUND_TRIPS = 10
const MIN_FRESH_MS = 20
const MAX_FRESH_MS = 5_000

/** A topic that is popped over remoting. A pop reads all its queues on the broker. */
export class TopicSource extends Source {
  readonly maxPops = 4
  readonly maxPollMs: number
  readonly canEndPoll: boolean = true
  readonly isBehindProxy: boolean = false
  readonly isRetryTopic: boolean
  /** Whether the broker has accepted a pop since the last failure. */
  isReady = false
  freshUntilMs = 0
  /** Where the group starts in a queue for which it has no offset. */
  fromFirstOffset: boolean
  protected readonly owner: TopicSources
  readonly #fetchLimit: FetchLimit
  #countsReleases = false

  constructor(owner: TopicSources, subscription: SubscriptionData, brokerName: string, fromFirstOffset: boolean) {
    const { member, wake } = owner.receiver
    super(subscription, brokerName, wake)
    this.owner = owner
    this.fromFirstOffset = fromFirstOffset
    this.isRetryTopic = subscription.topic === member.retryTopic
    this.maxPollMs = this.isRetryTopic ? RETRY_TOPIC_POLL_MS : LONG_POLL_MS
    this.#fetchLimit = member.fetchLimit(subscription.topic, brokerName)
  }

  get maxCount(): number {
    return Math.min(this.#fetchLimit.count, MAX_POP_MESSAGES)
  }

  get queues(): MessageQueue[] {
    return this.owner.member.queuesOf(this.subscription.topic).filter(mq => mq.brokerName === this.brokerName)
  }

  async pop(pop: Pop): Promise<void> {
    const { owner, subscription } = this
    const takesAllTags = owner.sink.ownFilter !== undefined && subscription.tagsSet.length > 0
    if (!this.fromFirstOffset && !this.isRetryTopic) await this.#pinStart()
    const response = await owner.receiver.transport.pop({
      brokerName: this.brokerName,
      subscription: takesAllTags ? buildSubscriptionData(subscription.topic, SUB_ALL, 0) : subscription,
      handles: takesAllTags ? subscription.subString : undefined,
      maxMessages: pop.count,
      minPriority: pop.minPriority,
      invisibleTimeMs: pop.invisibleTimeMs,
      pollMs: pop.pollMs,
      fromFirstOffset: this.fromFirstOffset,
      endsHeld: pop.endsHeld,
      renews: owner.sink.renews
    })
    const isOfProxy = response.heldAfterMs !== undefined
    await (isOfProxy === this.isBehindProxy ? this.responded(pop, response, false) : this.#move(pop, response))
  }

  expectedMs({ pollMs }: Pop): number {
    return pollMs > 0 ? 0 : Infinity
  }

  /** Handing them back would use an attempt, so one could become a dead letter without having run. */
  keeps(_arrivedMs: number): boolean {
    return this.#countsReleases
  }

  wants(): boolean {
    return true
  }

  async admit({ checkpoint, messages: popped }: Part, arrivedMs: number, retryLimit: number): Promise<Admitted> {
    const { member, receiver, intake, sink } = this.owner
    const queue = new PoppedMessages(member, receiver.leases, checkpoint, arrivedMs)
    const messages = await intake.admit(popped, queue, this.subscription, retryLimit)
    return { messages, passOn: () => sink.take(messages, queue) }
  }

  /** @param wasHeldUnasked whether the server has waited for messages although the pop may not have asked for that */
  protected responded(pop: Pop, response: PopResponse<Checkpoint>, wasHeldUnasked: boolean): Promise<void> | void {
    const { count, minPriority, pollMs, sentMs } = pop
    const { hasMore, restPriority, gaps } = response
    const isEmpty = response.records.length === 0
    if (gaps !== undefined) reportGaps(this.owner.member, this.brokerName, this.subscription.topic, gaps)
    this.error = undefined
    this.isReady = true
    this.#countsReleases = response.countsReleases
    // The group has offsets now, so a queue without one is new.
    this.fromFirstOffset = true
    // If the broker has kept back messages that this pop would have taken, only a long poll finds out when they are
    // free.
    const isKeptBack = isEmpty && count > 0 && (restPriority ?? minPriority) >= minPriority
    // One message fills a poll for one message, although it may have been the only one for a while.
    this.setBacklog(hasMore && !isKeptBack && !wasHeldUnasked, restPriority)
    const nowMs = timers.now()
    const roundTripMs = pollMs === 0 ? nowMs - sentMs : 0
    this.freshUntilMs = nowMs + Math.min(Math.max(FRESH_ROUND_TRIPS * roundTripMs, MIN_FRESH_MS), MAX_FRESH_MS)
    return isEmpty ? this.foundNothing(pop) : this.#received(pop, response, pollMs > 0 || wasHeldUnasked)
  }

  protected failed(error: Error): number {
    const { instance, config, report } = this.owner.member
    const { topic } = this.subscription
    this.isReady = false
    // The application does not know the retry topic, so only its first failure is reported.
    if (!this.isRetryTopic || this.error === undefined) {
      report(
        error,
        `receiving topic ${topic} from ${instance.routes.masterAddress(this.brokerName) ?? this.brokerName}`
      )
    }
    if (error instanceof RouteError) instance.refreshRoute(topic, report)
    return config.pullTimeDelayMillsWhenException
  }

  /** The response is for the source that replaces this one. */
  async #move(pop: Pop, response: PopResponse<Checkpoint>): Promise<void> {
    const moved = await this.owner.move(this)
    try {
      await moved.responded(pop, response, false)
    } catch (error) {
      this.owner.receiver.failed(moved, toError(error))
    }
  }

  #received(pop: Pop, response: PopResponse<Checkpoint>, wasHeld: boolean): Promise<void> | void {
    const { deliveries, isRunning } = this.owner.receiver
    // Every source has a long poll, so together they may bring far more than the sink has asked for.
    const hasRoom = !wasHeld || deliveries.hasRoom
    const parts = this.#partsOf(response, hasRoom ? inflateRecords : viewableRecords)
    const arrival = deliveries.hold(this, parts, pop, wasHeld)
    if (!wasHeld) this.#fetchLimit.record(arrival.count, response.records.length, arrival.arrivedMs - pop.sentMs)
    // After the stop, a delivery only hands the messages back.
    if (hasRoom || !isRunning || messagesIn(parts).every(isReadable)) return deliveries.deliver(arrival)
    return deliveries.defer(arrival, () => this.#partsOf(response, inflateRecords))
  }

  #partsOf(response: PopResponse<Checkpoint>, decode: (records: Buffer) => Buffer): Part[] {
    const parts: Part[] = []
    messagesOf(this.owner.member, response, decode).forEach((messages, checkpoint) =>
      parts.push({ checkpoint, messages })
    )
    return parts
  }

  /** Decides where the first pop starts. */
  async #pinStart(): Promise<void> {
    const { startOffset, subscriptions, report } = this.owner.member
    const { queues } = this
    if (queues.length === 0) return
    // The heartbeat creates the group on a broker that is new to it.
    if (!startOffset.isStarting) await subscriptions.announce()
    try {
      const isNew = await startOffset.isNew(queues)
      // While the consumer starts, the pop gives a new group its offsets in time. Later it would skip what was sent
      // since the subscription.
      if (isNew && startOffset.startsAtCurrentEnd(queues[0]!)) return
      await (isNew ? startOffset.pin(queues) : startOffset.awaitOtherPins(queues))
      if (!isNew) await startOffset.commitPins(queues)
      this.fromFirstOffset = true
    } catch (error) {
      // An ACL may allow only pops.
      if (!(error instanceof BrokerError) || error.retryable) throw error
      report(error, `storing where the group starts in topic ${this.subscription.topic}`)
    }
  }
}
