import type { SubscriptionData } from '../../client/heartbeat.js'
import { ClientStateError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { GroupMember } from '../member/group-member.js'
import { SUB_ALL, buildSubscriptionData } from '../subscription/subscription.js'

/** How queues are chosen (`DefaultLitePullConsumerImpl.java#SubscriptionType`). */
type Mode = 'subscribe' | 'assign'

/**
 * The queues that a consumer reads: its share of the topics it subscribes to, or those that the application assigns.
 * Topic names include the namespace.
 */
export class ChosenQueues {
  readonly #subscriptions = new Map<string, SubscriptionData>()
  #mode: Mode | undefined
  #assigned: readonly MessageQueue[] = []
  /** Set at the start. */
  #member: GroupMember | undefined

  /** Whether the application assigns the queues, without rebalancing. */
  get areAssigned(): boolean {
    return this.#mode === 'assign'
  }

  /** The known queues, sorted, excluding retry queues. */
  get all(): readonly MessageQueue[] {
    const member = this.#member
    return member?.assignment.allQueues.filter(mq => mq.topic !== member.retryTopic) ?? this.#assigned
  }

  /** @throws ClientStateError when queues are assigned */
  subscribe(subscription: SubscriptionData): void {
    this.#decide('subscribe')
    this.#subscriptions.set(subscription.topic, subscription)
    this.#member?.subscribe(subscription)
  }

  /** Sets the filter for a topic whose queues are assigned. @throws ClientStateError when there are subscriptions */
  filter(subscription: SubscriptionData): void {
    this.#decide('assign')
    this.#subscriptions.set(subscription.topic, subscription)
  }

  /** Replaces the assigned queues. @throws ClientStateError when there are subscriptions */
  assign(queues: readonly MessageQueue[]): void {
    this.#decide('assign')
    this.#assigned = queues
    this.#readAssigned()
  }

  /** Stops reading all queues of a topic. */
  forget(topic: string): void {
    this.#subscriptions.delete(topic)
    this.#assigned = this.#assigned.filter(mq => mq.topic !== topic)
    this.#member?.unsubscribe(topic)
    if (this.areAssigned) this.#member?.assignment.assign(topic, [], false)
  }

  /** Joins the group. @throws as {@link GroupMember.join} */
  async begin(member: GroupMember): Promise<void> {
    this.#member = member
    await member.join(this.#subscriptions.values())
  }

  /** Applies this member's current assignment; returns whether it is fully balanced. */
  async rebalance(): Promise<boolean> {
    if (!this.areAssigned) return this.#member?.rebalance() ?? true
    this.#readAssigned()
    return true
  }

  /** Starts readers for assigned queues that have none: all at first, later those that were dropped. */
  #readAssigned(): void {
    const member = this.#member
    if (!this.areAssigned || member === undefined) return
    const { subscriptions, assignment, retryTopic } = member
    assignment.isExclusive = false
    const topics = new Set(this.#assigned.map(mq => mq.topic))
    for (const topic of new Set([...subscriptions.current.keys(), ...topics])) {
      if (!topics.has(topic) && topic !== retryTopic) member.unsubscribe(topic)
      else if (!subscriptions.current.has(topic)) {
        member.subscribe(this.#subscriptions.get(topic) ?? buildSubscriptionData(topic, SUB_ALL, Date.now()))
      }
      const queues = this.#assigned.filter(mq => mq.topic === topic)
      assignment.assign(topic, queues, false)
    }
  }

  #decide(mode: Mode): void {
    this.#mode ??= mode
    if (this.#mode === mode) return
    const text = 'a consumer either subscribes to topics or has queues assigned, not both; use a separate consumer'
    throw new ClientStateError(text)
  }
}
