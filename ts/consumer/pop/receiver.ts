import { BrokerError, NotSupportedError, toError } from '../../errors.js'
import { invariant, invariants } from '../../invariants.js'
import type { MessageExt } from '../../message/message-ext.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { coalesced, timers } from '../../timers.js'
import type { RetryOptions } from '../config/retry.js'
import type { GroupMember } from '../member/group-member.js'
import type { Popping, SharedQueue } from '../member/popping.js'
import type { HeldMessages } from '../queues/arrivals.js'
import { endsWithin } from '../queues/in-flight.js'
import type { Lane } from '../queues/rotation.js'
import { Rotation } from '../queues/rotation.js'
import { Deliveries } from './deliveries.js'
import type { OwnFilter } from './intake.js'
import { Leases, MAX_WAIT_MS, TICK_MS } from './leases.js'
import type { SharedWorkers } from './portions.js'
import { portionsOf } from './portions.js'
import { Ranking } from './ranking.js'
import { MAX_POP_MESSAGES } from './requests.js'
import { Reservations } from './reservations.js'
import { PopRetries } from './retries.js'
import type { Pop, Source } from './source.js'
import { isProbe } from './source.js'
import type { Sources } from './sources.js'
import type { Checkpoint } from './transport.js'
import { PopTransport, Proxies } from './transport.js'

/**
 * At shutdown a long poll gets this long to return. Apache's broker does not end it, and its response may be in flight.
 */
const LONG_POLL_GRACE_MS = 100

/** What the application can take right now. */
export interface Demand {
  /** The number of messages, or for a lite group the number of lite topics. */
  readonly count: number
  readonly invisibleTimeMs: number
  /** How long it is willing to wait. */
  readonly waitMs: number
}

/** Where popped messages go. It calls {@link Receiver.wake} when its demand grows. */
export interface Sink {
  /** Whether its messages stay held, and are renewed, while the application has them. */
  readonly renews: boolean
  /** Absent unless several topics share the workers of a listener. */
  readonly workers?: SharedWorkers
  demand(): Demand
  /**
   * Removes the messages of the stale queues for which no call is waiting. Returns those that it has not handed back.
   */
  withdraw(isStale: (queue: HeldMessages) => boolean): MessageExt[]
  /** Called when every subscribed topic fails on every broker. */
  failed?(error: Error): void
}

/** The sink for the messages of topics. */
export interface PopSink extends Sink {
  readonly ownFilter?: OwnFilter | undefined
  take(messages: readonly MessageExt[], queue: HeldMessages): void
}

/** A pop in flight. Neither promise rejects. */
interface Pending {
  readonly ended: Promise<void>
  /** Resolves when the pop has ended or is no longer expected. Undefined if it never was. See `Source.expectedMs`. */
  readonly expected: Promise<void> | undefined
}

/**
 * Pops as much as its sink can take, from all its sources, and hands back what the sink does not start. It asserts
 * that:
 *
 * - each source lists exactly its pops in flight, and only those reserve workers;
 * - a long poll begins only at a source without another pop;
 * - only a running receiver asks for messages;
 * - each held message is deferred, being delivered, with the sink or being settled;
 * - no message and no reservation is left after {@link close}.
 */
export class Receiver<Kind extends Sources = Sources> implements Popping {
  readonly member: GroupMember
  readonly sink: Sink
  readonly transport: PopTransport
  readonly leases: Leases
  readonly retries: PopRetries
  readonly deliveries: Deliveries = new Deliveries(this)
  readonly sources: Kind
  readonly #proxies = new Proxies()
  readonly #pending = new Map<Pop, Pending>()
  readonly #reservations = new Reservations()
  /** The sources with a backlog that wait for the sink's demand. */
  readonly #backlogs = new Rotation<{ readonly source: Source; readonly lane: Lane }>()
  #ticks: NodeJS.Timeout | undefined
  #state: 'created' | 'running' | 'stopped' = 'created'

  constructor(member: GroupMember, sink: Sink, retry: RetryOptions, createSources: (receiver: Receiver) => Kind) {
    this.member = member
    this.sink = sink
    this.transport = new PopTransport(member, this.#proxies)
    this.leases = new Leases(this.transport, member.config.mqClientApiTimeout, member.report, this.wake)
    this.retries = new PopRetries(this.transport, this.leases, retry)
    this.sources = createSources(this)
  }

  get isRunning(): boolean {
    return this.#state === 'running'
  }

  get queues(): readonly SharedQueue[] {
    return this.sources.queues
  }

  get checkpoints(): Checkpoint[] {
    return this.leases.checkpoints
  }

  get isBehindProxy(): boolean {
    return !this.#proxies.isEmpty
  }

  get invisibleTimeMs(): number {
    return this.sink.demand().invisibleTimeMs
  }

  /** The error of a subscribed topic, if all of them fail on all brokers. */
  get error(): Error | undefined {
    const { subscribed } = this.sources
    return subscribed.every(({ error }) => error !== undefined) ? subscribed[0]?.error : undefined
  }

  async start(): Promise<void> {
    await this.sources.prepare()
    if (this.#state !== 'created') return
    this.#state = 'running'
    this.#ticks = timers.setInterval(() => this.#tick(), TICK_MS).unref()
    this.sources.update()
    this.#poll()
    // No listener call has to precede the end of the start, so it waits only for the probes.
    await Promise.all(this.#pending.entries().map(([pop, { expected }]) => (isProbe(pop) ? expected : undefined)))
    const fatal = this.sources.subscribed.find(({ error }) => isFatal(error))
    if (fatal !== undefined) throw fatal.error
  }

  topicMissing(topic: string): void {
    this.sources.topicMissing?.(topic)
  }

  isEnabledAt(brokerName: string): Promise<boolean> | undefined {
    return this.sources.isEnabledAt?.(brokerName)
  }

  update(): void {
    if (!this.isRunning) return
    this.cancel(this.sources.update())
    this.wake()
  }

  resume(): void {
    if (!this.isRunning) return
    for (const source of this.sources.all) source.resume()
    this.wake()
  }

  /**
   * Sends acknowledgements and pops for the sink's demand, once all workers that finish in this event loop iteration
   * are free.
   */
  readonly wake = coalesced(() => this.#poll())

  /** Sends pops now, and waits for the responses that are expected. */
  async pollNow(): Promise<void> {
    for (const source of this.sources.all) if (source.error === undefined) source.endPause()
    this.#poll(true)
    await this.#expected()
  }

  /** Ends the long polls, so that they take nothing that another member could process. */
  cancel(sources: readonly Source[] = this.sources.all): void {
    for (const source of sources) if (source.isHeld) this.#send(source, 0, 0, this.sink.demand())
  }

  /**
   * Hands back the messages that arrived before this time and that the application has not got, unless they are kept.
   */
  releaseWaiting(beforeMs: number): void {
    const isStale = (topic: string, brokerName: string, arrivedMs: number): boolean =>
      arrivedMs < beforeMs && !this.keeps(topic, brokerName, arrivedMs)
    this.deliveries.handBackDeferred(({ source, arrivedMs }) =>
      isStale(source.subscription.topic, source.brokerName, arrivedMs)
    )
    this.leases.release(
      this.sink.withdraw(({ messageQueue: mq, heldSinceMs }) => isStale(mq.topic, mq.brokerName, heldSinceMs))
    )
  }

  /** Whether messages that the sink cannot take now wait here for it. */
  keeps(topic: string, brokerName: string, arrivedMs: number): boolean {
    return this.isRunning && this.sources.find(topic, brokerName)?.keeps(arrivedMs) === true
  }

  /** A request or a delivery of a source has failed. */
  failed(source: Source, error: Error): void {
    if (source.isStopped) return
    source.fail(error)
    if (this.error !== undefined) this.sink.failed?.(this.error)
  }

  stop(): void {
    this.#state = 'stopped'
    this.leases.stop()
    this.cancel()
    this.sources.stop()
    this.releaseWaiting(Infinity)
  }

  flush(): Promise<void> {
    return this.leases.flush()
  }

  async close(): Promise<void> {
    await this.#expected()
    await endsWithin(LONG_POLL_GRACE_MS, Promise.all(this.#pending.values().map(({ ended }) => ended)))
    // Dead letters in flight must not be handed back.
    await this.leases.flush()
    timers.clearInterval(this.#ticks)
    this.leases.release()
    await this.leases.flush()
    await this.sources.leave?.()
    // A held pop may have returned meanwhile.
    await this.leases.flush()
    await this.#proxies.close()
    invariant(this.leases.heldCount === 0 && this.#reservations.isCoveredBy([]), 'a closed receiver holds nothing')
  }

  #expected(): Promise<unknown> {
    return Promise.all([...this.#pending.values().map(({ expected }) => expected), ...this.deliveries.resumed])
  }

  #tick(): void {
    // While all workers are busy, messages from a long poll would wait here and use up the group's limits.
    if (this.member.suspended || (this.sink.renews && this.sink.demand().count <= 0)) this.cancel()
    this.releaseWaiting(timers.now() - MAX_WAIT_MS)
    this.leases.renew()
    this.sources.tick?.()
    // No event ends the wait for a broker that is silent.
    this.wake()
    for (const { subscription } of this.sources.all) this.member.stats(subscription.topic).sample(timers.now())
    if (invariants.isStrict) this.#check()
  }

  #check(): void {
    const pops = [...this.#pending.keys()]
    const areListed = pops.every(pop => pop.source.pops.includes(pop))
    const areInFlight = (source: Source): boolean => source.pops.every(pop => this.#pending.has(pop))
    invariant(areListed && this.sources.all.every(areInFlight), 'each source lists its pops in flight')
    invariant(this.#reservations.isCoveredBy(pops), 'only pops in flight reserve workers')
    this.deliveries.check()
  }

  /**
   * @param isLastChance the demand ends with the responses to these pops, so they neither wait for offers nor rely on
   * them
   */
  #poll(isLastChance = false): void {
    // They share a write with the pops. They go first, because they make room under the group's `maxInFlight`.
    this.leases.sendAcks()
    if (!this.isRunning) return
    const resumed = this.deliveries.resume()
    const { all } = this.sources
    const demand = this.sink.demand()
    const count = this.member.suspended ? 0 : demand.count - resumed
    const nowMs = timers.now()
    const reservations = this.#reservations
    reservations.check(nowMs)
    const ranking = Ranking.of(all, nowMs)
    const outdated = count > reservations.count() ? ranking.outdated() : []
    for (const source of outdated) this.#send(source, 0, 0, demand)
    // Other topics wait too. Otherwise they would take every worker that becomes free.
    const waits = !isLastChance && (outdated.length > 0 || ranking.awaitsOffer)
    // Backlogs go first, because only the first pop to a broker can carry the acknowledgements, and no long poll can.
    if (!waits) this.#drainBacklogs(ranking, count, demand, nowMs, isLastChance)
    for (const source of all) {
      if (source.pops.length > 0 || !this.#mayAsk(source, ranking)) continue
      if (!source.isReady) this.#send(source, 0, 0, demand)
      else if (!source.hasBacklog && !waits && count > 0) this.#longPoll(source, count, demand)
    }
  }

  #drainBacklogs(ranking: Ranking, count: number, demand: Demand, nowMs: number, isLastChance: boolean): void {
    const reservations = this.#reservations
    for (const source of this.sources.all) if (this.#mayDrain(source, ranking)) this.#awaitTurn(source)
    const portions = this.#portions(ranking, count - reservations.count(), nowMs)
    while (count > reservations.count() && this.#backlogs.length > 0) {
      const { source } = this.#backlogs.shift()
      source.awaitsTurn = false
      if (!this.#mayDrain(source, ranking)) continue
      const { topic } = source.subscription
      const ofTopic = portions === undefined ? Infinity : portions.get(topic)! - reservations.count(topic)
      const room = Math.min(count - reservations.count(), ofTopic)
      this.#drainBacklog(source, room, demand, isLastChance ? 0 : ranking.minPriority(source))
    }
  }

  #mayAsk(source: Source, ranking: Ranking): boolean {
    if (source.isStopped || source.isPaused || this.#reservations.isOverdue(source)) return false
    return !source.isReady || !ranking.isOutranked(source)
  }

  #mayDrain(source: Source, ranking: Ranking): boolean {
    return source.isReady && source.hasBacklog && this.#mayAsk(source, ranking)
  }

  /** Undefined if no topics compete for workers. */
  #portions(ranking: Ranking, free: number, nowMs: number): Map<string, number> | undefined {
    const { workers } = this.sink
    if (workers === undefined || this.#backlogs.length < 2 || free <= 0) return undefined
    const drainable = this.sources.all.filter(source => this.#mayDrain(source, ranking))
    if (drainable.length < 2) return undefined
    const topics = [...new Set(drainable.map(({ subscription }) => subscription.topic))]
    return portionsOf(topics, free, workers, this.#reservations, nowMs)
  }

  #awaitTurn(source: Source): void {
    if (source.awaitsTurn) return
    source.awaitsTurn = true
    const lane = this.#backlogs.laneOf({ topic: source.subscription.topic, key: source.brokerName })
    this.#backlogs.push({ source, lane })
  }

  /** Only full pops run in parallel, so that single free slots add up to larger pops. */
  #drainBacklog(source: Source, room: number, demand: Demand, minPriority: number): void {
    for (let left = room; source.pops.length < source.maxPops; left -= source.maxCount) {
      const wanted = Math.min(left, source.maxCount)
      if (wanted < (source.pops.every(isProbe) ? 1 : MAX_POP_MESSAGES)) break
      this.#send(source, wanted, 0, demand, minPriority)
    }
  }

  /** Any source may have the next message, so all are polled, each for its share of the demand. */
  #longPoll(source: Source, count: number, demand: Demand): void {
    const share = Math.min(this.sources.shareOf(count), source.maxCount)
    this.#send(source, share, Math.min(demand.waitMs, source.maxPollMs), demand)
  }

  #send(source: Source, count: number, pollMs: number, { invisibleTimeMs }: Demand, minPriority = 0): void {
    invariant(count === 0 || this.isRunning, 'only a running receiver asks for messages')
    invariant(pollMs === 0 || source.pops.length === 0, 'a long poll begins only at a source without another pop')
    const pop = { source, count, minPriority, invisibleTimeMs, pollMs, endsHeld: source.isHeld, sentMs: timers.now() }
    source.isHeld = pollMs > 0 && source.canEndPoll
    source.pops.push(pop)
    if (source.hasBacklog && count > 0) this.#reservations.add(pop)
    const ended = this.#run(pop)
    this.#pending.set(pop, { ended, expected: this.#expect(pop, ended) })
  }

  async #run(pop: Pop): Promise<void> {
    const { source } = pop
    try {
      await source.pop(pop)
    } catch (error) {
      this.failed(source, toError(error))
    } finally {
      if (pop.pollMs > 0) source.isHeld = false
      source.pops.splice(source.pops.indexOf(pop), 1)
      this.#reservations.delete(pop)
      this.#pending.delete(pop)
      this.wake()
    }
  }

  #expect(pop: Pop, ended: Promise<void>): Promise<void> | undefined {
    const expectedMs = pop.source.expectedMs(pop)
    if (expectedMs === 0) return undefined
    return expectedMs === Infinity ? ended : this.#expectWithin(expectedMs, pop, ended)
  }

  /** A pop that is no longer expected has found no backlog, and reserves no workers, which another source may need. */
  async #expectWithin(expectedMs: number, pop: Pop, ended: Promise<void>): Promise<void> {
    if (await endsWithin(expectedMs, ended)) return
    pop.source.setBacklog(false)
    this.#reservations.delete(pop)
    this.wake()
  }
}

/** Whether the consumer can never work with this broker as it is configured. */
function isFatal(error: Error | undefined): boolean {
  const refusals: number[] = [ResponseCode.SUBSCRIPTION_PARSE_FAILED, ResponseCode.INVALID_PARAMETER]
  return error instanceof BrokerError ? refusals.includes(error.responseCode) : error instanceof NotSupportedError
}
