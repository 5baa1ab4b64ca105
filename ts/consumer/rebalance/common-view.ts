import type { ClientInstance } from '../../client/client-instance.js'
import { encodeHeartbeat } from '../../client/heartbeat.js'
import type { MemberList } from '../../client/member-list.js'
import { mapPaced } from '../../client/paced.js'
import { Rounds } from '../../client/rounds.js'
import { retryTopicOf } from '../../message/topics.js'
import { timers } from '../../timers.js'
import type { Subscriptions } from '../subscription/subscriptions.js'
import { KnownQueues } from './known-queues.js'

/** The notification of a change of the members can arrive this much later than a list that shows it. */
const LATE_NOTIFICATION_MS = 500
/** So many of the earlier members look up their routes when the members change. One that finds a change tells all. */
const SCOUTS = 3
/** A member that has joined this shortly before a master was missed may never have seen that master. */
export const RECENT_JOIN_MS = 5_000
/** The members have renewed their subscriptions this long after a change, by any clock that is nearly right. */
const RENEWED_WITHIN_MS = 3_000

/**
 * Keeps a member's view of the queues equal to that of the others, although each looks up its routes in its own time.
 * A member whose queues have changed has the broker notify the group. One that has a sign of another view looks up its
 * routes, and gives up its reserved queues, which the other may not know of.
 */
export class CommonView {
  readonly queues = new KnownQueues(topic => this.#queuesChanged(topic))
  readonly #instance: ClientInstance
  readonly #group: string
  readonly #subscriptions: Subscriptions
  readonly #lookups = new Rounds(() => this.#lookUpRoutes())
  /** The brokers that have sent a notification since the last list. */
  readonly #notifiedBy = new Set<string>()
  /** Whether the routes are to be looked up as soon as the members stay the same. */
  #isInDoubt = false
  /** Whether the queues have changed since the last list. Undefined before the first. */
  #hasNews: boolean | undefined
  #membersChangedAtMs = -Infinity
  #members: ReadonlySet<string> = new Set()
  #scouts: readonly string[] = []
  /** The time of day at which this member's list or queues have last changed. */
  #changedAtMs = 0
  #isClosed = false

  constructor(instance: ClientInstance, group: string, subscriptions: Subscriptions) {
    this.#instance = instance
    this.#group = group
    this.#subscriptions = subscriptions
  }

  notified(address: string): void {
    this.#notifiedBy.add(address)
  }

  /**
   * Takes the list by which the queues are about to be divided.
   *
   * @param haveMembersChanged whether it differs from the previous list
   * @returns whether the subscriptions have been renewed
   */
  listed(address: string, { agreement, clientIds }: MemberList, haveMembersChanged: boolean): boolean {
    const hasOthers = clientIds.some(id => id !== this.#instance.clientId)
    const mayDiffer = hasOthers && agreement !== 'queues'
    const isCompared = agreement !== undefined
    // Every master notifies of the same change, so only the one that is asked counts.
    const isNotified = this.#notifiedBy.has(address) || haveMembersChanged
    this.#notifiedBy.clear()
    if (haveMembersChanged) {
      this.#membersChangedAtMs = timers.now()
      this.#changedAtMs = Date.now()
      // A new member would find no change, unless all have started together and the routes have changed since.
      const earlier = this.#members.size === 0 ? clientIds : clientIds.filter(id => this.#members.has(id))
      this.#scouts = earlier.slice(0, SCOUTS)
      this.#members = new Set(clientIds)
    }
    const calmMs = timers.now() - this.#membersChangedAtMs
    const isSign = isNotified && (calmMs >= LATE_NOTIFICATION_MS || this.#isScout())
    this.#isInDoubt = mayDiffer && (this.#isInDoubt || isSign)
    // While members come and go, the lookups would be repeated for each of them. A round follows within a second.
    if (this.#isInDoubt && !haveMembersChanged) this.conform()
    if (mayDiffer && (isCompared || calmMs < RECENT_JOIN_MS)) this.queues.giveUpReserved()
    else if (mayDiffer && this.queues.hasReserved) void this.#lookForOtherDivision(address)
    const hasNews = this.#hasNews === true
    this.#hasNews = false
    if (!hasNews) return false
    // Our broker notifies the group when the digest of the queues in a heartbeat changes.
    if (isCompared || !hasOthers) this.#subscriptions.renew()
    else for (const master of this.#instance.routes.addresses(true)) void this.#renewAndNotify(master)
    return true
  }

  /** Another member may divide other queues. */
  conform(): void {
    this.#isInDoubt = false
    void this.#lookups.next()
  }

  close(): void {
    this.#isClosed = true
  }

  /** A master that does not respond may have left the routes, which changes no queues and is told to nobody. */
  #isScout(): boolean {
    const { clientId, health } = this.#instance
    return this.#scouts.includes(clientId) || !health.areAllHealthy
  }

  #queuesChanged(topic: string): void {
    this.#changedAtMs = Date.now()
    // Every member polls for the retry topic by itself, and a group that starts would notify itself once for each.
    if (this.#hasNews === false && topic !== retryTopicOf(this.#group)) this.#hasNews = true
  }

  async #lookUpRoutes(): Promise<void> {
    if (this.#isClosed) return
    await mapPaced(this.queues.topics, topic => this.#instance.refreshRouteIfUsed(topic))
    // Only now, because the other member may have given up a master that this one had not missed yet.
    const hadReserved = this.queues.giveUpReserved()
    // That member takes its queues half a second after the notification, so no heartbeat to a new master is awaited.
    if (hadReserved || this.#hasNews === true) this.#instance.rebalanceImmediately()
  }

  /**
   * Apache's broker notifies a group of no new version, but of a topic that comes or goes
   * (`ConsumerGroupInfo.java#updateSubscription`). So one heartbeat leaves out the retry topic, as those of Java's pull
   * consumers always do. It is no part of a round of heartbeats, in which it could wait for another master.
   */
  async #renewAndNotify(address: string): Promise<void> {
    const instance = this.#instance
    const data = instance.selectConsumer(this.#group)?.consumerData()
    if (data === undefined) return
    const subscriptionDataSet = data.subscriptionDataSet.filter(({ topic }) => topic !== retryTopicOf(this.#group))
    const body = encodeHeartbeat(instance.clientId, [], [{ ...data, subscriptionDataSet }])
    // The renewal's heartbeat reports a master that fails.
    await instance.brokerApi.heartbeat(address, body, instance.waitOptions()).catch(() => undefined)
    if (!this.#isClosed) this.#subscriptions.renew()
  }

  /**
   * Java's members and those of our earlier releases reserve no queues, and Apache's broker does not say whether the
   * group has one. But such a member renews its subscriptions when its share changes.
   */
  async #lookForOtherDivision(address: string): Promise<void> {
    const instance = this.#instance
    const request = instance.brokerApi.getGroupSubscriptions(address, this.#group, instance.waitOptions())
    // Without a response the queues stay reserved, which ends by itself.
    const { latestVersion } = await request.catch(() => ({ latestVersion: 0 }))
    if (latestVersion > this.#changedAtMs + RENEWED_WITHIN_MS) this.conform()
  }
}
