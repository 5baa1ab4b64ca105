import type { SubscriptionData } from '../../client/heartbeat.js'
import { BrokerError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { PermName } from '../../route/topic-route-data.js'
import { timers } from '../../timers.js'
import type { FetchLimit } from '../queues/fetch-limit.js'
import type { GroupMember } from '../member/group-member.js'
import { TopicSearch } from '../rebalance/topic-search.js'
import { MAX_POP_MESSAGES } from './requests.js'

/** The other brokers of a priority topic wait no longer than this for one that does not respond. */
const MAX_BROKER_WAIT_MS = 500
/** An offer is trusted for so many round trips, which bounds the share of time that workers wait for offers. */
const FRESH_ROUND_TRIPS = 10
const MIN_FRESH_MS = 20

/** One topic on one broker. A POP request reads all of its queues. */
export class Source {
  readonly subscription: SubscriptionData
  readonly brokerName: string
  readonly fetchLimit: FetchLimit
  /** Where the group starts in a queue for which it has no offset. */
  fromFirstOffset: boolean
  /** Whether the broker has accepted a request since the last failure. Until then it only gets pops for zero messages. */
  isReady = false
  /** Whether the last response reported more messages. */
  hasBacklog = false
  /** Whether that backlog waits for its turn among the others. */
  awaitsTurn = false
  /** The highest priority in that backlog, if the broker has said so. */
  offer: number | undefined
  /** Until then, its last response stands for what it offers. */
  freshUntilMs = 0
  /** When the requests in flight that the broker may not hold were sent, oldest first. */
  readonly sentMs: number[] = []
  inFlight = 0
  /** See `PopResponse.countsReleases`. */
  countsReleases = false
  /** See `PopResponse.heldAfterMs`. It is set once the group's start is stored behind a proxy. */
  heldAfterMs: number | undefined
  /** How many of the requests in flight are for zero messages. */
  probes = 0
  /** Whether the broker may hold a request that this member has not cancelled. */
  isHeld = false
  /** Set while it waits before its next request. */
  pause: NodeJS.Timeout | undefined
  error: Error | undefined

  constructor(subscription: SubscriptionData, brokerName: string, fromFirstOffset: boolean, fetchLimit: FetchLimit) {
    this.fetchLimit = fetchLimit
    this.subscription = subscription
    this.brokerName = brokerName
    this.fromFirstOffset = fromFirstOffset
  }

  /** The most messages that one request may take. */
  get maxMessages(): number {
    return Math.min(this.fetchLimit.count, MAX_POP_MESSAGES)
  }

  isResponsive(nowMs: number): boolean {
    return this.error === undefined && nowMs - (this.sentMs[0] ?? nowMs) < MAX_BROKER_WAIT_MS
  }

  /** Notes what a response says about the backlog. */
  reported(hasBacklog: boolean, offer: number | undefined, roundTripMs: number): void {
    this.hasBacklog = hasBacklog
    this.offer = hasBacklog ? offer : undefined
    this.freshUntilMs =
      timers.now() + Math.max(MIN_FRESH_MS, FRESH_ROUND_TRIPS * Math.min(roundTripMs, MAX_BROKER_WAIT_MS))
  }
}

/** The sources of a member's subscriptions, according to the known routes. */
export class Sources {
  all: readonly Source[] = []
  readonly #member: GroupMember
  readonly #search: TopicSearch
  /** Topics that did not exist when they were subscribed to. */
  readonly #wereMissing = new Set<string>()

  constructor(member: GroupMember) {
    const { instance, subscriptions, report } = member
    this.#member = member
    this.#search = new TopicSearch(
      () => [...subscriptions.current.keys()].filter(topic => instance.routes.get(topic) === undefined),
      topic => instance.updateTopicRoute(topic),
      report
    )
  }

  /** A topic that does not exist yet is read from its first message. */
  topicMissing(topic: string): void {
    this.#wereMissing.add(topic)
  }

  /** Decides where the first pop of a source starts. Undefined if there is nothing to wait for. */
  pinStart(source: Source): Promise<void> | undefined {
    if (source.fromFirstOffset || source.subscription.topic === this.#member.retryTopic) return undefined
    return this.#pin(source)
  }

  /** A receive through a proxy cannot say where to start. */
  async pinBehindProxy(source: Source): Promise<void> {
    if (source.subscription.topic === this.#member.retryTopic) return
    const { storeStart } = await import('./proxy-offsets.js')
    await storeStart(this.#member, this.#queuesOf(source), source.fromFirstOffset)
  }

  #queuesOf({ subscription, brokerName }: Source): MessageQueue[] {
    return this.#member.queuesOf(subscription.topic).filter(mq => mq.brokerName === brokerName)
  }

  async #pin(source: Source): Promise<void> {
    const member = this.#member
    const { subscription } = source
    const { startOffset } = member
    const queues = this.#queuesOf(source)
    if (queues.length === 0) return
    // The heartbeat creates the group on a broker that is new to it.
    if (!startOffset.isStarting) await member.subscriptions.announce()
    try {
      const isNew = await startOffset.isNew(queues)
      // While the consumer starts, the pop gives a new group its offsets in time. Later it would skip what was sent
      // since the subscription.
      if (isNew && startOffset.startsAtCurrentEnd(queues[0]!)) return
      await (isNew ? startOffset.pin(queues) : startOffset.awaitOtherPins(queues))
      if (!isNew) await startOffset.commitPins(queues)
      source.fromFirstOffset = true
    } catch (error) {
      // An ACL may allow only pops.
      if (!(error instanceof BrokerError) || error.retryable) throw error
      member.report(error, `storing where the group starts in topic ${subscription.topic}`)
    }
  }

  /** A changed subscription gets a new source, because Apache's broker holds the long poll with the old filter to its end. */
  update(): void {
    const { instance, subscriptions, config } = this.#member
    this.#search.begin()
    for (const topic of this.#wereMissing) if (!subscriptions.current.has(topic)) this.#wereMissing.delete(topic)
    const before = new Map(this.all.map(source => [keyOf(source.subscription, source.brokerName), source]))
    this.all = [...subscriptions.current.values()].flatMap(subscription => {
      const { topic } = subscription
      const fromFirstOffset = config.consumeFromWhere === 'CONSUME_FROM_FIRST_OFFSET' || this.#wereMissing.has(topic)
      return (instance.routes.get(topic)?.queueDatas ?? [])
        .filter(({ perm, readQueueNums }) => (perm & PermName.READ) !== 0 && readQueueNums > 0)
        .map(
          ({ brokerName }) =>
            before.get(keyOf(subscription, brokerName)) ??
            new Source(subscription, brokerName, fromFirstOffset, this.#member.fetchLimit(topic, brokerName))
        )
    })
  }

  stop(): void {
    this.#search.stop()
  }
}

function keyOf({ topic, expressionType, subString }: SubscriptionData, brokerName: string): string {
  return JSON.stringify([topic, brokerName, expressionType, subString])
}
