import { BusyError, ClientStateError, toError } from '../../errors.js'
import { PermName } from '../../route/topic-route-data.js'
import { coalesced, timers } from '../../timers.js'
import type { GroupMember } from '../member/group-member.js'
import type { Popping } from '../member/popping.js'
import { faultsOf } from '../pop/intake.js'
import { MAX_WAIT_MS, TICK_MS } from '../pop/leases.js'
import type { Checkpoint } from '../pop/transport.js'
import { TopicSearch } from '../rebalance/topic-search.js'
import type { Batch } from './batch.js'
import type { Change, LinkOwner } from './link.js'
import { Link, isTransient } from './link.js'
import type { LiteTopicConsumerConfig } from './options.js'
import { PopSize } from './pop-size.js'
import type { LiteService } from './service.js'
import type { ReadingOptions } from '../member/deserializing.js'

/** These bound the memory of lite topics that are slow or wait in the member. Bodies count as inflated. */
const MAX_HELD_MESSAGES = 10_000
const MAX_HELD_MIB = 64
/**
 * A pop gets at most this part of the free memory, so that a few lite topics with large messages leave some to the
 * others.
 */
const MAX_SHARE = 1 / 8

/** A member's subscriptions, and its links to all brokers of the parent, because a lite topic may be on any of them. */
export class Links implements Popping, LinkOwner {
  readonly queues = []
  readonly member: GroupMember
  readonly topic: string
  readonly names: Set<string>
  readonly popSize = new PopSize()
  readonly #config: LiteTopicConsumerConfig & ReadingOptions
  readonly #service: LiteService
  readonly #links = new Map<string, Link>()
  /**
   * The links whose lite topics have gone back for lack of a worker. Each gets one pop alone, in this order. Otherwise
   * the broker that responds first would get every free worker, and the lite topics of the others would always go back.
   * A lasting order among the brokers would make free workers wait for the slowest.
   */
  readonly #passedOver = new Set<Link>()
  readonly #search: TopicSearch
  /** The subscription changes that were made before the start. */
  #early: Change[] | undefined
  /** A member that has never subscribed may be in a wildcard group, so it accepts messages of any lite topic. */
  #hasSubscribed = false
  #timer: NodeJS.Timeout | undefined
  /** Whether it has reported being full, and has stayed so. */
  #hasReportedFull = false
  #isStopped = false

  constructor(
    member: GroupMember,
    config: LiteTopicConsumerConfig & ReadingOptions,
    service: LiteService,
    names: Set<string>,
    early: Change[]
  ) {
    const { instance, report } = member
    this.member = member
    this.topic = config.topic
    this.names = names
    this.#config = config
    this.#service = service
    this.#early = early
    const missing = (): string[] => (instance.routes.get(this.topic) === undefined ? [this.topic] : [])
    this.#search = new TopicSearch(missing, topic => instance.updateTopicRoute(topic), report)
  }

  get all(): Link[] {
    return [...this.#links.values()]
  }

  get checkpoints(): Checkpoint[] {
    return this.#service.leases.checkpoints
  }

  async start(): Promise<void> {
    await this.member.instance.updateTopicRoute(this.topic)
    if (this.#isStopped) return
    const early = this.#early!
    this.#early = undefined
    this.#addLinks()
    await Promise.all(early.map(change => this.change(change)))
    await Promise.all(this.all.map(link => this.#firstSync(link)))
    if (this.#isStopped) return
    this.#timer = timers.setInterval(() => this.#tick(), TICK_MS)
    this.update()
  }

  /** Sends a change to all brokers. The caller has already applied it to {@link names}. */
  async change(change: Change): Promise<void> {
    if (this.#early !== undefined) return void this.#early.push(change)
    if (change.action === 'PARTIAL_REMOVE' || change.from !== undefined)
      change.names.forEach(name => this.#service.drop(name))
    await Promise.all(this.all.map(link => link.change(change)))
    this.#hasSubscribed = true
  }

  /** Another member of an exclusive group has taken the lite topic. Every broker reports that, but only the first report counts. */
  lost(name: string): void {
    if (!this.names.delete(name)) return
    this.#service.drop(name)
    void this.#notifyLost(name)
  }

  /** Pops once the current event loop iteration has freed all the workers that it will. */
  readonly wake = coalesced(() => this.#links.forEach(link => link.pop()))

  get wantedNames(): number {
    return this.#timer !== undefined && !this.#isFull ? this.#service.capacity : 0
  }

  get isPaused(): boolean {
    return this.#service.paused
  }

  get turnSize(): number {
    return this.#service.turnSize.count
  }

  get nextInLine(): Link | undefined {
    for (const link of this.#passedOver) {
      if (!link.isSilent) return link
      this.#passedOver.delete(link)
    }
    return undefined
  }

  popped(link: Link): void {
    if (this.#passedOver.delete(link)) this.wake()
  }

  /** Every link may have a response on its way. */
  get roomBytes(): number {
    return this.#freeBytes * Math.min(MAX_SHARE, 1 / this.#links.size)
  }

  /** The responses of all links may arrive before the first of them is counted. */
  get admittedBytes(): number {
    return Math.max(0, Math.ceil(this.#freeBytes / Math.max(1, this.#links.size)))
  }

  async isEnabledAt(brokerName: string): Promise<boolean> {
    return this.#links.get(brokerName)?.isGroupEnabled() ?? true
  }

  handBack(batch: Batch): void {
    this.#hold(batch)
    this.#service.leases.release(batch.messages)
  }

  async received(batch: Batch, retryLimit: number): Promise<void> {
    const { messages, checkpoint } = batch
    const { leases } = this.#service
    this.#hold(batch)
    const isWanted = (): boolean => !this.#isStopped && (!this.#hasSubscribed || this.names.has(checkpoint.liteTopic!))
    if (!isWanted()) return leases.release(messages)
    const faults = await faultsOf(messages, retryLimit, this.#config, this.member.report)
    if (isWanted()) this.#service.add(batch, faults)
    else leases.release(messages)
  }

  update(): void {
    if (this.#timer === undefined || this.#isStopped) return
    this.#search.begin()
    this.#addLinks()
    for (const link of this.all) {
      link.tick()
      link.pop()
    }
  }

  resume(): void {
    if (this.#timer !== undefined) for (const link of this.all) link.reconnected()
  }

  stop(): void {
    this.#isStopped = true
    this.#service.leases.stop()
    this.#search.stop()
    for (const link of this.all) {
      link.cancel()
      link.stop()
    }
  }

  flush(): Promise<void> {
    return this.#service.leases.flush()
  }

  async close(): Promise<void> {
    timers.clearInterval(this.#timer)
    this.#service.leases.release()
    await this.flush()
    const failed = (error: unknown): void =>
      this.member.report(toError(error), `unsubscribing from the lite topics of ${this.topic}`)
    await Promise.all(this.all.map(link => link.leave().catch(failed)))
    // A held pop may have returned meanwhile.
    await this.flush()
  }

  get #freeBytes(): number {
    return MAX_HELD_MIB * 1024 * 1024 - this.#service.heldBytes
  }

  get #isFull(): boolean {
    return this.#service.leases.heldCount >= MAX_HELD_MESSAGES || this.#freeBytes <= 0
  }

  #hold({ messages, checkpoint }: Batch): void {
    for (const message of messages) this.#service.leases.hold(message, checkpoint, timers.now())
  }

  #tick(): void {
    // While all workers are busy, what a long poll takes would wait here and use up the group's limits.
    if (this.wantedNames === 0) for (const link of this.all) link.cancel()
    this.#service.dropHeldBack()
    this.#dropWaiting()
    this.#service.leases.renew()
    this.#reportFull()
    this.wake()
    for (const link of this.all) link.tick()
  }

  #dropWaiting(): void {
    for (const brokerName of this.#service.dropWaiting(timers.now() - MAX_WAIT_MS)) {
      const link = this.#links.get(brokerName)
      if (link !== undefined) this.#passedOver.add(link)
    }
  }

  #reportFull(): void {
    this.#hasReportedFull &&= this.#isFull
    const { capacity, concurrency, leases } = this.#service
    const isTooMany = leases.heldCount >= MAX_HELD_MESSAGES
    // Large messages also fill the memory while the listener works through them, which is no fault.
    const isTooLarge = this.#freeBytes <= 0 && capacity === concurrency
    if (this.#hasReportedFull || !(isTooMany || isTooLarge)) return
    this.#hasReportedFull = true
    const amount = isTooMany ? MAX_HELD_MESSAGES : `${MAX_HELD_MIB} MiB of`
    const text = `${amount} messages wait for a retry or are suspended, so no other lite topic is fetched; add members`
    this.member.report(new BusyError(text), 'consuming lite topics')
  }

  async #firstSync(link: Link): Promise<void> {
    try {
      await link.sync()
    } catch (error) {
      if (!isTransient(error)) throw error
      // Its first pop tries again, and reports a failure.
      link.error = toError(error)
    }
  }

  #addLinks(): void {
    const queueDatas = this.member.instance.routes.get(this.topic)?.queueDatas ?? []
    const brokerNames = queueDatas.filter(({ perm }) => (perm & PermName.READ) !== 0).map(data => data.brokerName)
    for (const name of brokerNames) if (!this.#links.has(name)) this.#links.set(name, new Link(this, name))
    for (const [name, link] of this.#links) {
      if (brokerNames.includes(name)) continue
      link.stop()
      this.#links.delete(name)
      this.#passedOver.delete(link)
    }
  }

  async #notifyLost(name: string): Promise<void> {
    const { onLost, consumerGroup } = this.#config
    const doing = `unsubscribing from lite topic ${name} of ${this.topic}`
    if (onLost === undefined) {
      const text = `another member of the exclusive group ${consumerGroup} has subscribed to it; set the option onLost to handle this`
      return this.member.report(new ClientStateError(text), doing)
    }
    try {
      await onLost(name)
    } catch (error) {
      this.member.report(toError(error), doing)
    }
  }
}
