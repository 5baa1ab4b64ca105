import type { SubscriptionData } from '../../client/heartbeat.js'
import { ClientStateError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { wrapNamespace } from '../../client/namespace.js'
import type { GroupMember } from '../member/group-member.js'
import type { Membership } from '../member/membership.js'
import { SUB_ALL, buildSubscriptionData } from '../subscription/subscription.js'

/** How queues are chosen (`DefaultLitePullConsumerImpl.java#SubscriptionType`). */
type Mode = 'subscribe' | 'assign'

/**
 * The queues that a consumer reads: its share of the topics it subscribes to, or those that the application assigns.
 * Topic names include the namespace.
 */
export class ChosenQueues {
  readonly #membership: Membership
  #mode: Mode | undefined
  #assigned: readonly MessageQueue[] = []

  constructor(membership: Membership) {
    this.#membership = membership
  }

  /** Whether the application assigns the queues, without rebalancing. */
  get areAssigned(): boolean {
    return this.#mode === 'assign'
  }

  /** The known queues, sorted, excluding retry queues. */
  get all(): readonly MessageQueue[] {
    const { member } = this.#membership
    return member?.assignment.allQueues.filter(mq => mq.topic !== member.retryTopic) ?? this.#assigned
  }

  /** @throws ClientStateError when queues are assigned */
  subscribe(subscription: SubscriptionData): void {
    this.#decide('subscribe')
    this.#membership.subscribe(subscription)
  }

  /** Sets the filter for a topic whose queues are assigned. @throws ClientStateError when there are subscriptions */
  filter(subscription: SubscriptionData): void {
    this.#decide('assign')
    this.#membership.subscriptions.set(subscription.topic, subscription)
  }

  /** Replaces the assigned queues. @throws ClientStateError when there are subscriptions */
  assign(queues: readonly MessageQueue[]): void {
    this.#decide('assign')
    this.#assigned = queues
    this.#readAssigned()
  }

  /** Stops reading all queues of a topic, which is given without the namespace. */
  forget(name: string): void {
    const { config, member } = this.#membership
    this.#membership.unsubscribe(name)
    const topic = wrapNamespace(config.namespace, name)
    this.#assigned = this.#assigned.filter(mq => mq.topic !== topic)
    if (this.areAssigned) member?.assignment.assign(topic, [], 'none')
  }

  /** Joins the group with these queues. */
  join(member: GroupMember): Promise<void> {
    if (!this.areAssigned) return member.join(this.#membership.subscriptions.values())
    const topics = new Set(this.#assigned.map(mq => mq.topic))
    const unfiltered = [...topics].filter(topic => !this.#membership.subscriptions.has(topic))
    const subscriptions = [
      ...this.#membership.subscriptions.values(),
      ...unfiltered.map(topic => this.#filterOf(topic))
    ]
    member.startOffset.assigned(this.#assigned)
    return member.join(subscriptions, this.#assigned)
  }

  /** Applies this member's current assignment; returns whether it is fully balanced. */
  async rebalance(): Promise<boolean> {
    if (!this.areAssigned) return this.#membership.member?.rebalance() ?? true
    this.#readAssigned()
    return true
  }

  /** Starts readers for assigned queues that have none: all at first, later those that were dropped. */
  #readAssigned(): void {
    const { member } = this.#membership
    if (!this.areAssigned || member === undefined) return
    const { subscriptions, assignment, retryTopic } = member
    assignment.isExclusive = false
    member.startOffset.assigned(this.#assigned)
    const byTopic = new Map<string, MessageQueue[]>(this.#assigned.map(({ topic }) => [topic, []]))
    for (const mq of this.#assigned) byTopic.get(mq.topic)!.push(mq)
    for (const topic of new Set([...subscriptions.current.keys(), ...byTopic.keys()])) {
      if (!byTopic.has(topic) && topic !== retryTopic) member.unsubscribe(topic)
      else if (!subscriptions.current.has(topic)) member.subscribe(this.#filterOf(topic))
      assignment.assign(topic, byTopic.get(topic) ?? [], 'none')
    }
  }

  #filterOf(topic: string): SubscriptionData {
    return this.#membership.subscriptions.get(topic) ?? buildSubscriptionData(topic, SUB_ALL, Date.now())
  }

  #decide(mode: Mode): void {
    this.#mode ??= mode
    if (this.#mode === mode) return
    const text = 'a consumer either subscribes to topics or has queues assigned, not both; use a separate consumer'
    throw new ClientStateError(text)
  }
}
