import type { SubscriptionData } from '../../client/heartbeat.js'
import { ClientStateError, toError } from '../../errors.js'
import type { ReadingOptions } from '../member/deserializing.js'
import type { Receiver } from '../pop/receiver.js'
import { Sources } from '../pop/sources.js'
import type { LiteTopicConsumerConfig } from './options.js'
import { isTransient } from './requests.js'
import type { LiteSink } from './sink.js'
import { LiteSource } from './source.js'
import type { Change } from './subscription-sync.js'

/** What a consumer has subscribed to when it starts. */
export interface Subscribed {
  /** The consumer goes on changing it. */
  readonly names: Set<string>
  /** The changes that were made before the start. */
  readonly early: Change[]
}

/**
 * All brokers of the parent, because a lite topic may be on any of them. Each gets all of the member's subscriptions.
 */
export class LiteSources extends Sources<LiteSource> {
  readonly queues = []
  readonly receiver: Receiver
  readonly sink: LiteSink
  readonly config: LiteTopicConsumerConfig & ReadingOptions
  readonly names: Set<string>
  /** Undefined once the brokers are known. */
  #early: Change[] | undefined
  /** A member that has never subscribed may be in a wildcard group, so it accepts messages of any lite topic. */
  #hasSubscribed = false

  constructor(receiver: Receiver, sink: LiteSink, config: LiteSources['config'], { names, early }: Subscribed) {
    super(receiver.member)
    this.receiver = receiver
    this.sink = sink
    this.config = config
    this.names = names
    this.#early = early
  }

  async prepare(): Promise<void> {
    await this.member.instance.updateTopicRoute(this.config.topic)
    const early = this.#early!
    this.#early = undefined
    this.update()
    await Promise.all(early.map(change => this.change(change)))
    await Promise.all(this.all.map(syncFirst))
  }

  /** A share would let the broker with the busy lite topics fill only a part of the workers. */
  shareOf(count: number): number {
    return count
  }

  accepts(name: string): boolean {
    return !this.#hasSubscribed || this.names.has(name)
  }

  /** Sends a change to all brokers. The caller has already applied it to {@link names}. */
  async change(change: Change): Promise<void> {
    if (this.#early !== undefined) return void this.#early.push(change)
    if (change.action === 'PARTIAL_REMOVE' || change.from !== undefined)
      change.names.forEach(name => this.sink.service.drop(name))
    await Promise.all(this.all.map(({ sync }) => sync.change(change)))
    this.#hasSubscribed = true
  }

  /**
   * Another member of an exclusive group has taken the lite topic. Every broker reports that, but only the first report
   * counts.
   */
  lost(name: string): void {
    if (!this.names.delete(name)) return
    this.sink.service.drop(name)
    void this.#notifyLost(name)
  }

  override async isEnabledAt(brokerName: string): Promise<boolean> {
    return this.find(this.config.topic, brokerName)?.sync.isGroupEnabled() ?? true
  }

  override tick(): void {
    this.sink.reportFull()
    for (const { sync, isStopped } of this.all) if (!isStopped) sync.tick()
  }

  override async leave(): Promise<void> {
    const failed = (error: unknown): void =>
      this.member.report(toError(error), `unsubscribing from the lite topics of ${this.config.topic}`)
    await Promise.all(this.all.map(({ sync }) => sync.leave().catch(failed)))
  }

  protected create(subscription: SubscriptionData, brokerName: string): LiteSource {
    return new LiteSource(this, subscription, brokerName)
  }

  async #notifyLost(name: string): Promise<void> {
    const { onLost, consumerGroup, topic } = this.config
    const doing = `unsubscribing from lite topic ${name} of ${topic}`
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

/** @throws if the broker refuses the subscriptions */
async function syncFirst(source: LiteSource): Promise<void> {
  try {
    await source.sync.sendAll()
  } catch (error) {
    if (!isTransient(error)) throw error
    // Its first probe tries again, and reports a failure.
    source.error = toError(error)
  }
}
