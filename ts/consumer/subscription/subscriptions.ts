import type { ClientInstance } from '../../client/client-instance.js'
import type { SubscriptionData } from '../../client/heartbeat.js'

/** A new filter on its way to the brokers. */
export interface FilterChange {
  readonly subscription: SubscriptionData
  /** The addresses of the brokers that have it. */
  readonly confirmedBy: Set<string>
}

/** A member's subscriptions by topic, and the versions that its brokers have received. */
export class Subscriptions {
  /** The subscriptions that heartbeats carry. */
  readonly current = new Map<string, SubscriptionData>()
  /** Oldest first. */
  readonly changes = new Set<FilterChange>()
  readonly #instance: ClientInstance
  #announced: ReadonlyMap<string, SubscriptionData> = new Map()

  constructor(instance: ClientInstance) {
    this.#instance = instance
  }

  /** The subscriptions that brokers may have: the current ones, and those last announced. */
  get possible(): readonly ReadonlyMap<string, SubscriptionData>[] {
    return [this.current, this.#announced]
  }

  /**
   * The subscription to pull with, since brokers refuse versions newer than theirs. It is undefined if the topic is not
   * subscribed, or while this broker has not confirmed a new filter.
   */
  announced(topic: string, address: string): SubscriptionData | undefined {
    const current = this.current.get(topic)
    if (current === undefined) return undefined
    let announced = this.#announced.get(topic)
    for (const { subscription, confirmedBy } of this.changes) {
      if (subscription.topic !== topic) continue
      if (!confirmedBy.has(address)) return undefined
      announced = { ...current, subVersion: subscription.subVersion }
    }
    // A broker may register us before its response arrives; its version is unknown until then.
    return announced ?? { ...current, subVersion: 0 }
  }

  /** Whether the brokers have been sent a subscription to this topic. */
  isAnnounced(topic: string): boolean {
    return this.#announced.has(topic)
  }

  /** Sends the subscriptions to the brokers; false if there is no broker. */
  async announce(onAccepted?: (address: string) => void): Promise<boolean> {
    const sent = new Map(this.current)
    const reached = await this.#instance.sendHeartbeatToAllBrokers(onAccepted)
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
