/**
 * The group members through which a caller's polls receive. Polls for one topic, group and filter share a member, which
 * holds one pop at each broker for all of them.
 */
import { randomUUID } from 'node:crypto'
import { abortable } from '../../abort-listeners.js'
import { clientRegistry } from '../../client/client-registry.js'
import { withoutNamespace } from '../../client/namespace.js'
import { retriesUsed } from '../../consumer/config/attempts.js'
import { withPushDefaults } from '../../consumer/config/options.js'
import { DeliveryHooks } from '../../consumer/lite-pull/delivery-hooks.js'
import type { GroupMember } from '../../consumer/member/group-member.js'
import { Membership } from '../../consumer/member/membership.js'
import { readSimpleConsumerOptions } from '../../consumer/pop/options.js'
import type { Delivery } from '../../consumer/pop/receipts.js'
import type { ReceiveRequest } from '../../consumer/pop/receives.js'
import { Receives } from '../../consumer/pop/receives.js'
import type { HeldMessages } from '../../consumer/queues/arrivals.js'
import { buildSubscriptionData } from '../../consumer/subscription/subscription.js'
import { AbortedError, asRocketMQError, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { subscribeQueues } from '../../route/topic-route-data.js'
import { Brokers, noSuchTopic } from '../brokers.js'
import type { Caller, ClientKind } from '../callers.js'
import { Problem } from '../problem.js'
import type { Place } from './handle.js'
import { MEMBER_PREFIX, checkJoinable } from './joinable.js'

/** A member leaves its group after this long without a poll. Until then the brokers apply its filter to the group. */
const IDLE_MS = 60_000
/** For each caller. Every member has connections of its own. */
const MAX_MEMBERS = 256

export interface Poll extends ReceiveRequest {
  readonly tags: string
}

export interface Delivered {
  readonly message: MessageExt
  readonly delivery: Delivery
}

/** The next poll may go to another gateway, so only what would otherwise lose an attempt is kept for it. */
class Polls extends Receives {
  readonly #member: GroupMember
  #waiting = 0

  constructor(...given: ConstructorParameters<typeof Receives>) {
    super(...given)
    this.#member = given[0]
  }

  /** A consumer waits for its topic, so one that cannot be read would look like a quiet one. @throws Problem */
  async checkReadable(topic: string): Promise<void> {
    const { instance, config } = this.#member
    const known = instance.routes.get(topic)
    if (known !== undefined && subscribeQueues(topic, known).length > 0) return
    const route = await instance.updateTopicRoute(topic)
    const name = withoutNamespace(config.namespace, topic)
    if (route === undefined) throw noSuchTopic(name)
    // A route without brokers is an outage, which a poll waits through.
    if (route.queueDatas.length === 0 || subscribeQueues(topic, route).length > 0) return this.receiver.update()
    throw new Problem('forbidden', `topic ${name} has no queue that may be read; give it the permission to read`)
  }

  override async receive(request: ReceiveRequest): Promise<MessageExt[]> {
    this.#waiting++
    try {
      const messages = await super.receive(request)
      // They count as consumed until they fail, because their acknowledgements may go to another gateway.
      for (const message of messages) this.count(message, 'consumed')
      return messages
    } finally {
      if (--this.#waiting === 0) this.receiver.cancel()
      this.#handBackSurplus()
    }
  }

  countFailure({ checkpoint }: Delivery): void {
    const stats = this.#member.stats(checkpoint.topic)
    stats.consumed--
    stats.failed++
  }

  override take(messages: readonly MessageExt[], queue: HeldMessages): void {
    super.take(messages, queue)
    this.#handBackSurplus()
  }

  #handBackSurplus(): void {
    if (this.#waiting === 0) this.receiver.releaseWaiting(Infinity)
  }
}

class Member {
  readonly place: Place
  /** Its polls in progress. */
  polls = 0
  idle: NodeJS.Timeout | undefined
  readonly #membership: Membership
  readonly #started: Promise<Polls>
  /** Set once it has started. */
  #polls: Polls | undefined

  constructor(caller: Caller, place: Place, tags: string) {
    this.place = place
    const subscription = buildSubscriptionData(place.topic, tags, Date.now())
    const config = readSimpleConsumerOptions({
      ...caller.options,
      // A client has one member of a group, and a broker refuses its whole heartbeat for one forbidden group.
      instanceName: MEMBER_PREFIX + randomUUID(),
      consumerGroup: place.group
    })
    let polls: Polls
    const membership: Membership = new Membership('gateway', config, clientRegistry, {
      config: () => withPushDefaults({ ...config, consumeMode: 'POP' }),
      kind: () => ({
        consumeType: 'CONSUME_POP',
        orderly: false,
        createArrivals: member =>
          (polls = new Polls(member, config, new DeliveryHooks(membership.hooks, place.group, config.namespace))),
        createPopping: () => polls.receiver
      })
    })
    membership.subscribe(subscription)
    this.#membership = membership
    this.#started = caller
      .client(Brokers.KIND)
      .then(brokers => checkJoinable(brokers, place))
      .then(() => membership.lifecycle.start(undefined))
      .then(() => (this.#polls = polls))
  }

  async receive({ maxMessages, invisibleTimeMs, waitMs: wholeMs, signal }: Poll): Promise<Delivered[]> {
    const deadlineMs = performance.now() + wholeMs
    const polls = this.#polls ?? (await abortable('joining the group', this.#started, signal))
    const { error, leases } = polls.receiver
    if (error !== undefined && !asRocketMQError(error).retryable) throw error
    await polls.checkReadable(this.place.topic)
    const waitMs = Math.max(0, Math.ceil(deadlineMs - performance.now()))
    const messages = await polls.receive({ maxMessages, invisibleTimeMs, waitMs, signal })
    return messages.map(message => ({
      message,
      delivery: {
        checkpoint: leases.checkpointOf(message)!,
        offset: message.queueOffsetNumber,
        commitLogOffset: message.commitLogOffset.toNumber(),
        retries: retriesUsed(message),
        expiresAtMs: Math.floor(Date.now() + leases.remainingMs(message))
      }
    }))
  }

  countFailure(delivery: Delivery): void {
    this.#polls?.countFailure(delivery)
  }

  /** Whether it is still of use after a poll has failed with this error. */
  outlasts(error: unknown): boolean {
    if (error instanceof AbortedError) return true
    return this.#polls !== undefined && asRocketMQError(error).retryable
  }

  /** Never rejects. */
  async leave(): Promise<void> {
    const { lifecycle } = this.#membership
    clearTimeout(this.idle)
    // The failure of a start was its polls'.
    await this.#started.catch(() => undefined)
    await lifecycle
      .shutdown(undefined)
      .catch((error: unknown) => lifecycle.status.report(toError(error), 'leaving a group'))
  }
}

/** The members of a caller. */
export class Members {
  static readonly KIND: ClientKind<Members> = { start: async caller => new Members(caller) }

  readonly #caller: Caller
  readonly #known = new Map<string, Member>()
  readonly #leaving = new Set<Promise<void>>()

  private constructor(caller: Caller) {
    this.#caller = caller
  }

  /** @throws AbortedError if the signal fires; Problem; what `SimpleConsumer#receive()` throws */
  async receive(place: Place, poll: Poll): Promise<Delivered[]> {
    const key = `${place.topic} ${place.group} ${poll.tags}`
    const member = this.#known.get(key) ?? this.#add(key, place, poll.tags)
    clearTimeout(member.idle)
    member.polls++
    try {
      return await member.receive(poll)
    } catch (error) {
      // It would repeat a refused request in the background. The next poll starts afresh.
      if (!member.outlasts(error) && this.#known.get(key) === member) this.#known.delete(key)
      throw error
    } finally {
      if (--member.polls === 0) this.#rest(key, member)
    }
  }

  /** Shows it to `doctor` and the console, which ask the members of a group. Any member here can report it. */
  countFailure(place: Place, delivery: Delivery): void {
    for (const member of this.#known.values()) {
      if (member.place.topic === place.topic && member.place.group === place.group) return member.countFailure(delivery)
    }
  }

  async shutdown(): Promise<void> {
    for (const key of this.#known.keys()) this.#drop(key)
    await Promise.all(this.#leaving)
  }

  #add(key: string, place: Place, tags: string): Member {
    const idle = [...this.#known].filter(([, member]) => member.polls === 0)
    const isFull = this.#known.size >= MAX_MEMBERS
    if (isFull && idle.length === 0) {
      throw new Problem('busy', `a user may poll ${MAX_MEMBERS} combinations of topic, group and tags at a time`)
    }
    const member = new Member(this.#caller, place, tags)
    if (isFull) this.#drop(idle[0]![0])
    this.#known.set(key, member)
    return member
  }

  #rest(key: string, member: Member): void {
    if (this.#known.get(key) === member) member.idle = setTimeout(() => this.#drop(key), IDLE_MS).unref()
    else this.#leave(member)
  }

  #drop(key: string): void {
    this.#leave(this.#known.get(key)!)
    this.#known.delete(key)
  }

  #leave(member: Member): void {
    const left: Promise<void> = member.leave().finally(() => this.#leaving.delete(left))
    this.#leaving.add(left)
  }
}
