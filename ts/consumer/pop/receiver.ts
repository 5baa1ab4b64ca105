import { BrokerError, NotSupportedError, RouteError, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { isReadable } from '../../message/sys-flag.js'
import { DEAD_LETTER_PREFIX } from '../../message/topics.js'
import { inflateRecords, viewableRecords } from '../../message/view-record.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { coalesced, timers } from '../../timers.js'
import type { RetryOptions } from '../config/retry.js'
import type { Lane } from '../queues/rotation.js'
import { Rotation } from '../queues/rotation.js'
import type { GroupMember } from '../member/group-member.js'
import type { Popping, SharedQueue } from '../member/popping.js'
import type { ReadingOptions } from '../member/deserializing.js'
import type { HeldMessages } from '../queues/arrivals.js'
import { endsWithin } from '../queues/in-flight.js'
import { SUB_ALL, buildSubscriptionData } from '../subscription/subscription.js'
import { reportGaps } from './gaps.js'
import { Intake, type OwnFilter } from './intake.js'
import { Leases, MAX_WAIT_MS, TICK_MS } from './leases.js'
import { PoppedMessages, messagesOf } from './popped-messages.js'
import type { SharedWorkers } from './portions.js'
import { portionsOf } from './portions.js'
import { Ranking } from './ranking.js'
import type { PopResponse } from './requests.js'
import { MAX_POP_MESSAGES } from './requests.js'
import type { Reservation } from './reservations.js'
import { Reservations } from './reservations.js'
import { PopRetries } from './retries.js'
import type { Source } from './sources.js'
import { Sources } from './sources.js'
import type { Checkpoint } from './transport.js'
import { PROXY_POLL_MS, PopTransport, Proxies } from './transport.js'

/** How long a broker may hold a request. */
const LONG_POLL_MS = 15_000
/** Apache's broker does not wake requests for a group's retry topic. It only reads the topic again when they expire. */
const RETRY_TOPIC_POLL_MS = 1_000
/** Apache's broker ends a long poll up to this much early, and does not hold a shorter one. */
const EARLY_RETURN_MS = 50
const MAX_REQUESTS_PER_SOURCE = 4
/** At shutdown a long poll gets this long to return. Apache's broker does not end it, and its response may be in flight. */
const LONG_POLL_GRACE_MS = 100

/** What the application can take right now. */
export interface Demand {
  readonly count: number
  readonly invisibleTimeMs: number
  /** How long it is willing to wait. */
  readonly waitMs: number
}

/** Where popped messages go. It calls {@link PopReceiver.wake} when its demand grows. */
export interface PopSink {
  /** Whether its messages stay held, and are renewed, while the application has them. */
  readonly renews: boolean
  readonly ownFilter?: OwnFilter | undefined
  /** Absent if the application takes the messages itself. */
  readonly workers?: SharedWorkers
  demand(): Demand
  take(messages: readonly MessageExt[], queue: HeldMessages): void
  /** Removes and returns the messages of the stale queues for which no call is waiting. */
  withdraw(isStale: (queue: HeldMessages) => boolean): MessageExt[]
  /** Called when every subscribed topic fails on every broker. */
  failed?(error: Error): void
}

/** What a request has asked for, and when. */
interface Asked {
  readonly maxMessages: number
  readonly minPriority: number
  readonly pollMs: number
  readonly startMs: number
}

/** The messages of a response, whose leases are held. */
interface Arrival {
  readonly source: Source
  readonly grouped: ReadonlyMap<Checkpoint, readonly MessageExt[]>
  readonly count: number
  readonly arrivedMs: number
}

/** One whose bodies are not inflated yet. */
interface CompressedArrival extends Arrival {
  readonly response: PopResponse<Checkpoint>
}

/** Pops as many messages as its sink can take, from all brokers of all subscribed topics. */
export class PopReceiver implements Popping {
  readonly leases: Leases
  readonly retries: PopRetries
  readonly #member: GroupMember
  readonly #sink: PopSink
  readonly #proxies = new Proxies()
  readonly #transport: PopTransport
  readonly #sources: Sources
  readonly #intake: Intake
  /** The requests in flight that brokers respond to immediately, and those that they may hold. */
  readonly #immediate = new Set<Promise<unknown>>()
  readonly #longPolls = new Set<Promise<void>>()
  readonly #reservations = new Reservations()
  /** How many messages are inflated, and have not reached the sink yet. */
  #delivering = 0
  /** The responses for which the sink had no room, oldest first. */
  #compressed: CompressedArrival[] = []
  /** The sources with a backlog that wait for the sink's demand. */
  readonly #backlogs = new Rotation<{ readonly source: Source; readonly lane: Lane }>()
  /** Whether the last poll compared offers. No response ends the wait for a silent broker, so each tick polls again. */
  #wasContested = false
  /** Set once this member has begun to take itself off the remoting port of a proxy. */
  #withdrawal: Promise<void> | undefined
  #ticks: NodeJS.Timeout | undefined
  #state: 'created' | 'running' | 'stopping' | 'closed' = 'created'

  constructor(member: GroupMember, sink: PopSink, options: ReadingOptions & { readonly retry: RetryOptions }) {
    const { config, report } = member
    this.#member = member
    this.#sink = sink
    this.#transport = new PopTransport(member, this.#proxies)
    this.#sources = new Sources(member)
    this.leases = new Leases(this.#transport, config.mqClientApiTimeout, report, this.wake)
    this.retries = new PopRetries(this.#transport, this.leases, options.retry)
    this.#intake = new Intake(member, this.leases, this.retries, options, sink.ownFilter)
  }

  get queues(): SharedQueue[] {
    const { routes } = this.#member.instance
    const held = new Map<string, number>()
    for (const { topic, brokerName, queueId } of this.leases.checkpoints) {
      const { key } = new MessageQueue(topic, brokerName, queueId)
      held.set(key, (held.get(key) ?? 0) + 1)
    }
    return this.#sources.all.flatMap(({ subscription: { topic }, brokerName, error }) => {
      const length = routes.get(topic)?.queueDatas.find(data => data.brokerName === brokerName)?.readQueueNums ?? 0
      return Array.from({ length }, (_, queueId) => {
        const mq = new MessageQueue(topic, brokerName, queueId)
        return { mq, heldMessages: held.get(mq.key) ?? 0, ...(error && { error }) }
      })
    })
  }

  get checkpoints(): Checkpoint[] {
    return this.leases.checkpoints
  }

  get isBehindProxy(): boolean {
    return !this.#proxies.isEmpty
  }

  get invisibleTimeMs(): number {
    return this.#sink.demand().invisibleTimeMs
  }

  /** The error of a subscribed topic, if all of them fail on all brokers. */
  get error(): Error | undefined {
    const sources = this.#topicSources()
    return sources.every(({ error }) => error !== undefined) ? sources[0]?.error : undefined
  }

  async start(): Promise<void> {
    const { instance, retryTopic } = this.#member
    // The first heartbeat has just created the retry topic.
    if (instance.routes.get(retryTopic) === undefined) await instance.updateTopicRoute(retryTopic)
    if (this.#state !== 'created') return
    this.#state = 'running'
    this.#ticks = timers.setInterval(() => this.#tick(), TICK_MS).unref()
    this.#sources.update()
    await this.pollNow()
    const fatal = this.#topicSources().find(({ error }) => isFatal(error))
    if (fatal !== undefined) throw fatal.error
  }

  topicMissing(topic: string): void {
    this.#sources.topicMissing(topic)
  }

  update(): void {
    if (this.#state !== 'running') return
    const before = this.#sources.all
    this.#sources.update()
    this.cancel(before.filter(source => !this.#sources.all.includes(source)))
    this.wake()
  }

  resume(): void {
    for (const source of this.#sources.all) this.#endPause(source)
    this.wake()
  }

  /**
   * Sends acknowledgements and requests for the sink's demand, once all workers that finish in this event loop
   * iteration are free.
   */
  readonly wake = coalesced(() => this.#poll())

  /** Sends requests now, and waits for those that brokers respond to immediately. */
  async pollNow(): Promise<void> {
    for (const source of this.#sources.all) if (source.error === undefined) this.#endPause(source)
    this.#poll(true)
    await Promise.all(this.#immediate)
  }

  /** Ends the long polls, so that they take nothing that another member could process. */
  cancel(sources = this.#sources.all): void {
    for (const source of sources) if (source.isHeld) this.#request(source, 0, 0, this.#sink.demand())
  }

  /**
   * Hands back the messages that arrived before this time and that the application has not got, unless they are kept.
   */
  releaseWaiting(beforeMs: number): void {
    const stale = this.#compressed.filter(
      ({ source, arrivedMs }) =>
        arrivedMs < beforeMs && !this.#keeps(source.subscription.topic, source.brokerName, arrivedMs)
    )
    this.#compressed = this.#compressed.filter(arrival => !stale.includes(arrival))
    const withdrawn = this.#sink.withdraw(
      ({ messageQueue, heldSinceMs }) =>
        heldSinceMs < beforeMs && !this.#keeps(messageQueue.topic, messageQueue.brokerName, heldSinceMs)
    )
    this.leases.release([...stale.flatMap(({ grouped }) => messagesIn(grouped)), ...withdrawn])
  }

  stop(): void {
    this.#state = 'stopping'
    this.leases.stop()
    this.cancel()
    this.#sources.stop()
    for (const source of this.#sources.all) this.#endPause(source)
    this.releaseWaiting(Infinity)
  }

  flush(): Promise<void> {
    return this.leases.flush()
  }

  async close(): Promise<void> {
    await Promise.all(this.#immediate)
    await endsWithin(LONG_POLL_GRACE_MS, Promise.all(this.#longPolls))
    // Dead letters in flight must not be handed back.
    await this.leases.flush()
    timers.clearInterval(this.#ticks)
    this.leases.release()
    await this.leases.flush()
    this.#state = 'closed'
    await this.#proxies.close()
  }

  #topicSources(): Source[] {
    return this.#sources.all.filter(({ subscription }) => subscription.topic !== this.#member.retryTopic)
  }

  #tick(): void {
    // While all workers are busy, messages from a long poll would wait here and use up the group's limits.
    if (this.#member.suspended || (this.#sink.renews && this.#sink.demand().count <= 0)) this.cancel()
    this.releaseWaiting(timers.now() - MAX_WAIT_MS)
    this.leases.renew()
    if (this.#wasContested || !this.#reservations.isEmpty) this.wake()
    for (const { subscription } of this.#sources.all) this.#member.stats(subscription.topic).sample(timers.now())
  }

  /**
   * @param isLastChance the demand ends with the responses to these requests, so they neither wait for offers nor rely
   * on them
   */
  #poll(isLastChance = false): void {
    // They share a write with the pops. They go first, because they make room under the group's `maxInFlight`.
    this.leases.sendAcks()
    if (this.#state !== 'running') return
    const inflated = this.#inflateWaiting()
    const { all } = this.#sources
    const demand = this.#sink.demand()
    const count = this.#member.suspended ? 0 : demand.count - inflated
    const nowMs = timers.now()
    const reservations = this.#reservations
    reservations.check(nowMs)
    const ranking = new Ranking(all, nowMs)
    const outdated = count > reservations.count() ? ranking.outdated() : []
    for (const source of outdated) this.#request(source, 0, 0, demand)
    // Other topics wait too. Otherwise they would take every worker that becomes free.
    const waits = !isLastChance && (outdated.length > 0 || ranking.awaitsOffer)
    this.#wasContested = ranking.isContested
    const drainable = new Set<Source>()
    for (const source of all) {
      if (source.pause !== undefined || reservations.isOverdue(source)) continue
      if (source.isReady && (waits || ranking.isOutranked(source))) continue
      if (source.isReady && source.hasBacklog) drainable.add(source)
      else if (source.inFlight === 0) {
        if (!source.isReady) this.#request(source, 0, 0, demand)
        else if (count > 0) this.#longPoll(source, count, demand)
      }
    }
    for (const source of drainable) this.#awaitTurn(source)
    if (waits) return
    const portions = this.#portions(drainable, count - reservations.count(), nowMs)
    while (count > reservations.count() && this.#backlogs.length > 0) {
      const { source } = this.#backlogs.shift()
      source.awaitsTurn = false
      if (!drainable.has(source)) continue
      const { topic } = source.subscription
      const ofTopic = (portions?.get(topic) ?? Infinity) - reservations.count(topic)
      const room = Math.min(count - reservations.count(), ofTopic)
      this.#drainBacklog(source, room, demand, isLastChance ? 0 : ranking.minPriority(source))
    }
  }

  /** Undefined if no topics compete for workers. */
  #portions(drainable: ReadonlySet<Source>, free: number, nowMs: number): Map<string, number> | undefined {
    const { workers } = this.#sink
    if (workers === undefined || drainable.size < 2 || free <= 0) return undefined
    const topics = [...new Set([...drainable].map(({ subscription }) => subscription.topic))]
    return portionsOf(topics, free, workers, this.#reservations, nowMs)
  }

  #awaitTurn(source: Source): void {
    if (source.awaitsTurn) return
    source.awaitsTurn = true
    const lane = this.#backlogs.laneOf({ topic: source.subscription.topic, key: source.brokerName })
    this.#backlogs.push({ source, lane })
  }

  /** Only full requests run in parallel, so that single free slots add up to larger requests. */
  #drainBacklog(source: Source, room: number, demand: Demand, minPriority: number): void {
    for (let left = room; source.inFlight < MAX_REQUESTS_PER_SOURCE; left -= source.maxMessages) {
      const wanted = Math.min(left, source.maxMessages)
      if (wanted < (source.inFlight === source.probes ? 1 : MAX_POP_MESSAGES)) break
      this.#request(source, wanted, 0, demand, minPriority)
    }
  }

  /** Any source may have the next message, so all are polled, each for its share of the demand. */
  #longPoll(source: Source, count: number, demand: Demand): void {
    const isRetryTopic = source.subscription.topic === this.#member.retryTopic
    const share = Math.min(Math.ceil(count / Math.max(1, this.#topicSources().length)), source.maxMessages)
    this.#request(source, share, Math.min(demand.waitMs, isRetryTopic ? RETRY_TOPIC_POLL_MS : LONG_POLL_MS), demand)
  }

  #request(source: Source, maxMessages: number, pollMs: number, { invisibleTimeMs }: Demand, minPriority = 0): void {
    const { brokerName, subscription, heldAfterMs } = source
    const startMs = timers.now()
    const reservation = { source, count: source.hasBacklog ? maxMessages : 0, sinceMs: startMs }
    const endsHeld = source.isHeld
    // A proxy cannot end a poll.
    source.isHeld = pollMs > 0 && heldAfterMs === undefined
    source.inFlight++
    if (maxMessages === 0) source.probes++
    if (pollMs === 0) source.sentMs.push(startMs)
    this.#reservations.add(reservation)
    const takesAllTags = this.#sink.ownFilter !== undefined && subscription.tagsSet.length > 0
    const pop = (): Promise<PopResponse<Checkpoint>> =>
      this.#transport.pop({
        brokerName,
        subscription: takesAllTags ? buildSubscriptionData(subscription.topic, SUB_ALL, 0) : subscription,
        handles: takesAllTags ? subscription.subString : undefined,
        maxMessages,
        minPriority,
        invisibleTimeMs,
        pollMs,
        fromFirstOffset: source.fromFirstOffset,
        endsHeld,
        renews: this.#sink.renews
      })
    const request: Promise<void> = (this.#sources.pinStart(source)?.then(pop) ?? pop())
      .then(response => {
        const asked = { maxMessages, minPriority, pollMs, startMs }
        const isFirstOfProxy = response.heldAfterMs !== undefined && source.heldAfterMs === undefined
        if (!isFirstOfProxy) return this.#responded(source, asked, response)
        return this.#moveBehindProxy(source).then(() => this.#responded(source, asked, response))
      })
      .catch((error: unknown) => this.#failed(source, toError(error)))
      .finally(() => {
        if (pollMs > 0) source.isHeld = false
        else source.sentMs.splice(source.sentMs.indexOf(startMs), 1)
        if (maxMessages === 0) source.probes--
        source.inFlight--
        if (!mayBeHeldUnasked) this.#reservations.delete(reservation)
        inFlight.delete(request)
        this.wake()
      })
    const mayBeHeldUnasked = heldAfterMs !== undefined && maxMessages > 0
    const inFlight = pollMs > 0 || mayBeHeldUnasked ? this.#longPolls : this.#immediate
    inFlight.add(request)
    if (mayBeHeldUnasked) this.#expect(reservation, endsWithin(heldAfterMs, request))
  }

  /**
   * A proxy holds every pop that finds nothing, and does not say so. Its pop therefore counts as immediate only until
   * it is overdue. After that it reserves no workers, which another broker may need.
   */
  #expect(reservation: Reservation, isInTime: Promise<boolean>): void {
    const { source } = reservation
    const expected: Promise<unknown> = isInTime
      .then(hasResponded => (source.hasBacklog &&= hasResponded))
      .finally(() => {
        this.#reservations.delete(reservation)
        this.#immediate.delete(expected)
        this.wake()
      })
    this.#immediate.add(expected)
  }

  /** Some clouds allow only one protocol within a group, and the first heartbeat has gone over remoting. */
  async #moveBehindProxy(source: Source): Promise<void> {
    const { instance, config } = this.#member
    this.#withdrawal ??= instance.withdrawConsumer(config.consumerGroup)
    await Promise.all([this.#withdrawal, this.#sources.pinBehindProxy(source)])
  }

  #responded(source: Source, asked: Asked, response: PopResponse<Checkpoint>): Promise<void> | undefined {
    const { maxMessages, minPriority, pollMs, startMs } = asked
    const { hasMore, restPriority, heldAfterMs, gaps } = response
    const isEmpty = response.records.length === 0
    const tookMs = timers.now() - startMs
    if (gaps !== undefined) reportGaps(this.#member, source.brokerName, source.subscription.topic, gaps)
    source.error = undefined
    source.isReady = true
    source.countsReleases = response.countsReleases
    source.heldAfterMs = heldAfterMs
    // The group has offsets now, so a queue without one is new.
    source.fromFirstOffset = true
    // If the broker has kept back messages that this request would have taken, only a long poll finds out when they
    // are free.
    const isKeptBack = isEmpty && maxMessages > 0 && (restPriority ?? minPriority) >= minPriority
    // One message fills a poll for one message, although it may have been the only one for a while.
    const wasHeldByProxy = heldAfterMs !== undefined && tookMs > heldAfterMs
    source.reported(hasMore && !isKeptBack && !wasHeldByProxy, restPriority, pollMs === 0 ? tookMs : 0)
    if (!isEmpty) return this.#received(source, response, startMs, pollMs > 0 || wasHeldByProxy)
    if (pollMs > 0 && tookMs < Math.min(pollMs, EARLY_RETURN_MS)) this.#pause(source, EARLY_RETURN_MS)
    return undefined
  }

  #received(
    source: Source,
    response: PopResponse<Checkpoint>,
    startMs: number,
    wasHeld: boolean
  ): Promise<void> | undefined {
    const nowMs = timers.now()
    // Every source has a long poll, so together they may bring far more than the sink has asked for.
    const hasRoom = !wasHeld || this.#hasRoom()
    const grouped = messagesOf(this.#member, response, hasRoom ? inflateRecords : viewableRecords)
    const stats = this.#member.stats(source.subscription.topic)
    // It is unknown how much of its time a long poll has spent on the link.
    const transitMs = wasHeld ? undefined : nowMs - startMs
    let count = 0
    for (const [checkpoint, messages] of grouped) {
      for (const message of messages) this.leases.hold(message, checkpoint, nowMs, transitMs)
      count += messages.length
    }
    if (transitMs !== undefined) source.fetchLimit.record(count, response.records.length, transitMs)
    stats.pulledMessages += count
    stats.pulls++
    stats.pullMs += nowMs - startMs
    const arrival = { source, grouped, count, arrivedMs: nowMs }
    // While it stops, a delivery only hands the messages back.
    if (hasRoom || this.#state !== 'running' || messagesIn(grouped).every(isReadable)) return this.#deliver(arrival)
    this.#compressed.push({ ...arrival, response })
    return undefined
  }

  #hasRoom(): boolean {
    return !this.#member.suspended && this.#sink.demand().count > this.#delivering
  }

  /**
   * Inflates the responses that waited, as far as the sink has room for them now. Returns the number of their messages.
   */
  #inflateWaiting(): number {
    let count = 0
    while (this.#compressed.length > 0 && this.#hasRoom()) {
      const waiting = this.#compressed.shift()!
      count += waiting.count
      const delivery: Promise<void> = this.#inflate(waiting)
        .catch((error: unknown) => this.#failed(waiting.source, toError(error)))
        .finally(() => {
          this.#immediate.delete(delivery)
          this.wake()
        })
      this.#immediate.add(delivery)
    }
    return count
  }

  async #inflate(waiting: CompressedArrival): Promise<void> {
    const stored = messagesIn(waiting.grouped)
    const grouped = messagesOf(this.#member, waiting.response, inflateRecords)
    messagesIn(grouped).forEach((message, at) => this.leases.transfer(stored[at]!, message))
    await this.#deliver({ ...waiting, grouped })
  }

  /** Whether messages that the application cannot take now wait here for it. */
  #keeps(topic: string, brokerName: string, arrivedMs: number): boolean {
    if (this.#state !== 'running') return false
    const source = this.#sources.all.find(each => each.brokerName === brokerName && each.subscription.topic === topic)
    if (source === undefined) return false
    // Handing them back would use an attempt, so one could become a dead letter without having run.
    if (source.countsReleases) return true
    // A proxy's poll outlasts a short `receive()`. Its messages would go back each time, just before the next call.
    return source.heldAfterMs !== undefined && !this.#sink.renews && timers.now() - arrivedMs < PROXY_POLL_MS
  }

  async #deliver({ source, grouped, count, arrivedMs }: Arrival): Promise<void> {
    const { subscription, brokerName } = source
    const member = this.#member
    const isWanted = (): boolean =>
      this.#state === 'running' &&
      member.subscriptions.current.has(subscription.topic) &&
      (!member.suspended || this.#keeps(subscription.topic, brokerName, arrivedMs))
    const admitted = new Map<PoppedMessages, readonly MessageExt[]>()
    this.#delivering += count
    try {
      const hasRetries = [...grouped.values()].some(messages => messages.some(each => each.reconsumeTimes > 0))
      // When Apache's broker revives a dead letter, it keeps the count of the group that failed.
      const isLimited = hasRetries && !subscription.topic.startsWith(DEAD_LETTER_PREFIX)
      const isChecked = isLimited && this.#state === 'running'
      const retryLimit = isChecked ? await this.#transport.retryLimit([...grouped.keys()][0]!) : Infinity
      for (const [checkpoint, messages] of grouped) {
        const queue = new PoppedMessages(member, this.leases, checkpoint, arrivedMs)
        if (isWanted()) admitted.set(queue, await this.#intake.admit(messages, queue, subscription, retryLimit))
        else this.leases.release(messages)
      }
    } finally {
      this.#delivering -= count
    }
    // All at once, so that a `receive()` gets the whole response.
    for (const [queue, messages] of admitted) {
      if (isWanted()) this.#sink.take(messages, queue)
      else this.leases.release(messages)
    }
  }

  #failed(source: Source, error: Error): void {
    if (this.#state !== 'running' || !this.#sources.all.includes(source)) return
    const { instance, config, report, retryTopic } = this.#member
    const { topic } = source.subscription
    const wasFailing = source.error !== undefined
    source.error = error
    source.isReady = false
    source.hasBacklog = false
    this.#pause(source, config.pullTimeDelayMillsWhenException)
    // The application does not know the retry topic, so only its first failure is reported.
    if (topic !== retryTopic || !wasFailing) {
      report(
        error,
        `receiving topic ${topic} from ${instance.routes.masterAddress(source.brokerName) ?? source.brokerName}`
      )
    }
    if (error instanceof RouteError) instance.refreshRoute(topic, report)
    if (this.error !== undefined) this.#sink.failed?.(this.error)
  }

  #pause(source: Source, ms: number): void {
    if (this.#state !== 'running') return
    timers.clearTimeout(source.pause)
    source.pause = timers
      .setTimeout(() => {
        source.pause = undefined
        this.#poll()
      }, ms)
      .unref()
  }

  #endPause(source: Source): void {
    timers.clearTimeout(source.pause)
    source.pause = undefined
  }
}

function messagesIn(grouped: Arrival['grouped']): MessageExt[] {
  return [...grouped.values()].flat()
}

/** Whether the consumer can never work with this broker as it is configured. */
function isFatal(error: Error | undefined): boolean {
  const refusals: number[] = [ResponseCode.SUBSCRIPTION_PARSE_FAILED, ResponseCode.INVALID_PARAMETER]
  return error instanceof BrokerError ? refusals.includes(error.responseCode) : error instanceof NotSupportedError
}
