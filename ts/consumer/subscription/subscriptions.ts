import type { ClientInstance } from '../../client/client-instance.js'
import type { SubscriptionData } from '../../client/heartbeat.js'

/** A member's subscriptions by topic, and the versions that its brokers have received. */
export class Subscriptions {
  /** The subscriptions that heartbeats carry. */
  readonly current = new Map<string, SubscriptionData>()
  readonly #instance: ClientInstance
  #announced: ReadonlyMap<string, SubscriptionData> = new Map()
  /** The topics whose new filter is on its way to the brokers. */
  readonly #changes = new Set<{ readonly topic: string }>()

  constructor(instance: ClientInstance) {
    this.#instance = instance
  }

  /** The subscriptions that brokers may have: the current ones, and those last announced. */
  get possible(): readonly ReadonlyMap<string, SubscriptionData>[] {
    return [this.current, this.#announced]
  }

  /**
   * The subscription to pull with, since brokers refuse versions newer than theirs. It is undefined if the topic is not
   * subscribed, or while its filter changes.
   */
  announced(topic: string): SubscriptionData | undefined {
    for (const change of this.#changes) if (change.topic === topic) return undefined
    const current = this.current.get(topic)
    // A broker may register us before its response arrives; its version is unknown until then.
    return current === undefined ? undefined : (this.#announced.get(topic) ?? { ...current, subVersion: 0 })
  }

  /** Returns the function that ends the change. */
  beginChange(topic: string): () => void {
    const change = { topic }
    this.#changes.add(change)
    return () => this.#changes.delete(change)
  }

  /** Whether the brokers have been sent a subscription to this topic. */
  isAnnounced(topic: string): boolean {
    return this.#announced.has(topic)
  }

  /** Sends the subscriptions to the brokers; false if there is no broker. */
  async announce(): Promise<boolean> {
    const sent = new Map(this.current)
    const reached = await this.#instance.sendHeartbeatToAllBrokers()
    this.#announced = sent
    return reached
  }

  /**
   * Announces a newer version of all, because the assigned queues changed. Apache's broker filters for the whole group
   * by the highest version, which may be that of a member that has left (`RebalancePushImpl.java#messageQueueChanged`).
   */
  renew(): void {
    const subVersion = Date.now()
    for (const [topic, subscription] of this.current) this.current.set(topic, { ...subscription, subVersion })
    void this.announce()
  }
}
