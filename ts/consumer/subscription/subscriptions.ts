import type { ClientInstance } from '../../client/client-instance.js'
import type { SubscriptionData } from '../../client/heartbeat.js'

/** What a member subscribes to, by topic, and how much of that its brokers have heard. */
export class Subscriptions {
  /** What heartbeats say. */
  readonly current = new Map<string, SubscriptionData>()
  readonly #instance: ClientInstance
  #announced: ReadonlyMap<string, SubscriptionData> = new Map()

  constructor(instance: ClientInstance) {
    this.#instance = instance
  }

  /** What brokers may believe: what is subscribed, and what they heard last. */
  get believed(): readonly ReadonlyMap<string, SubscriptionData>[] {
    return [this.current, this.#announced]
  }

  /** What pulls of a topic go by, as brokers refuse newer versions than they have heard of; undefined when it is not subscribed. */
  announced(topic: string): SubscriptionData | undefined {
    const current = this.current.get(topic)
    // A broker may know of us before it has said so; which version it knows is open then.
    return current === undefined ? undefined : (this.#announced.get(topic) ?? { ...current, subVersion: 0 })
  }

  /** Tells the brokers what is subscribed; false when there is no broker to tell. */
  async announce(): Promise<boolean> {
    const said = new Map(this.current)
    const told = await this.#instance.sendHeartbeatToAllBrokers()
    this.#announced = said
    return told
  }

  /** Tells them anew, by a later version: other queues of the topic are read (`RebalancePushImpl.java#messageQueueChanged`). */
  renew(topic: string): void {
    const subscription = this.current.get(topic)
    if (subscription !== undefined) this.current.set(topic, { ...subscription, subVersion: Date.now() })
    void this.announce()
  }
}
