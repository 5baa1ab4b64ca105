import type { GroupSubscriptions, TopicFilter } from '../../client/broker-api.js'
import type { ClientInstance } from '../../client/client-instance.js'
import type { SubscriptionData } from '../../client/heartbeat.js'
import { MessageModel } from '../../client/heartbeat.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { ConfigError, firstOf } from '../../errors.js'
import { RETRY_PREFIX } from '../../message/topics.js'
import { timers } from '../../timers.js'
import { withoutRetries } from './member-topics.js'

/**
 * The delay before rechecking after a membership change. By then all members have sent another heartbeat, and a
 * different one may be the latest.
 */
const RECHECK_DELAY_MS = 500
/**
 * For this long afterwards, each rebalance checks too: a broker notifies all members when a heartbeat has different
 * topics from the previous one.
 */
const RECHECK_PERIOD_MS = 60_000
/** Filters that differ without a loss are reported after this time, which most rolling deployments stay within. */
const LASTING_MINUTES = 15
/** Only the first members of the list check after every change, because each response of Apache's broker lists all. */
const WATCHERS = 3
/** The others check once the group has not changed for this long, because the watchers may all be Java's. */
const CALM_MS = 30_000
/** The maximum number of members named in a report. */
const MAX_NAMES = 5

/** Subscriptions by topic. */
type Subscriptions = ReadonlyMap<string, SubscriptionData>

/**
 * Detects inconsistent subscriptions in a group. Apache's broker uses the latest heartbeat of any member
 * (`broker/client/ConsumerGroupInfo.java#updateSubscription`). So each member gets only part of its messages, and pulls
 * are refused intermittently.
 * Our broker loses nothing, so there different topics are not reported, and different filters only when they last.
 *
 * A new member and the {@link WATCHERS} check right after a change. If the new one differs from them, the broker's
 * subscriptions differ from at least one side, whoever has sent the latest heartbeat.
 */
export class SubscriptionWatch {
  readonly #instance: ClientInstance
  readonly #group: string
  readonly #own: () => readonly Subscriptions[]
  readonly #report: ErrorReporter
  readonly #onOtherTopics: () => void
  #others: readonly string[] = []
  #changedMs = 0
  #isNew = true
  /** The last report; empty while there is nothing to report. */
  #reported = ''
  #fetching: Promise<void> | undefined
  #timer: NodeJS.Timeout | undefined
  /** Set while the filters differ without a loss. */
  #lasting: NodeJS.Timeout | undefined

  /**
   * @param own this member's current subscriptions, and those that brokers may still have
   * @param onOtherTopics called whenever a broker has other topics than this member
   */
  constructor(
    instance: ClientInstance,
    group: string,
    own: () => readonly Subscriptions[],
    report: ErrorReporter,
    onOtherTopics: () => void
  ) {
    this.#onOtherTopics = onOtherTopics
    this.#instance = instance
    this.#group = group
    this.#own = own
    this.#report = report
  }

  /** Takes the sorted member list of the broker at `address`, and fetches the subscriptions from it if that is due. */
  check(address: string, members: readonly string[]): void {
    const { clientId } = this.#instance
    const others = members.filter(member => member !== clientId)
    const isWatcher = members.slice(0, WATCHERS).includes(clientId)
    if (others.join() === this.#others.join()) {
      const mayDiffer = others.length > 0 && this.#reported === '' && timers.now() - this.#changedMs < RECHECK_PERIOD_MS
      if (isWatcher && mayDiffer) void this.#fetch(address)
      return
    }
    this.#others = others
    this.#changedMs = timers.now()
    // A deployment is still going on.
    this.#stopWaiting()
    if (others.length === 0) this.#reported = ''
    // While members keep joining and leaving, one check after the last change is enough.
    else if (isWatcher && this.#timer === undefined) void this.#fetch(address)
    const delayMs = isWatcher || this.#isNew ? RECHECK_DELAY_MS : CALM_MS
    timers.clearTimeout(this.#timer)
    this.#timer = timers
      .setTimeout(() => {
        this.#timer = undefined
        this.#isNew = false
        if (this.#others.length > 0) void this.#fetch(address)
      }, delayMs)
      .unref()
  }

  /** Called when a broker does not know our subscription. Returns whether another member caused that, and reports it if so. */
  async explains(address: string): Promise<boolean> {
    if (this.#others.length > 0 && this.#reported === '') await this.#fetch(address)
    return this.#reported !== ''
  }

  /** Stops checking. */
  stop(): void {
    this.#others = []
    timers.clearTimeout(this.#timer)
    this.#stopWaiting()
  }

  #stopWaiting(): void {
    timers.clearTimeout(this.#lasting)
    this.#lasting = undefined
  }

  #fetch(address: string, hasLasted = false): Promise<void> {
    this.#fetching ??= this.#subscriptionsAt(address)
      .then(group => this.#compare(address, group, hasLasted))
      // A failed or refused request is ignored: nothing depends on it.
      .catch(() => undefined)
      .finally(() => (this.#fetching = undefined))
    return this.#fetching
  }

  #subscriptionsAt(address: string): Promise<GroupSubscriptions> {
    return this.#instance.brokerApi.getGroupSubscriptions(address, this.#group, this.#instance.waitOptions())
  }

  async #compare(address: string, group: GroupSubscriptions, hasLasted: boolean): Promise<void> {
    const owns = this.#own().map(own => textOf(own.values()))
    const theirs = textOf(this.#ofOthers(group), group.messageModel)
    const others = firstOf(this.#others, MAX_NAMES)
    const summary = `${others} ${theirs} ${owns[0]}`
    if (owns.includes(theirs)) return
    const topics = withoutRetries(group.subscriptions.map(({ topic }) => topic)).join()
    const hasOtherTopics = topics !== withoutRetries(this.#own()[0]!.keys()).join()
    if (hasOtherTopics) this.#onOtherTopics()
    if (summary === this.#reported) return
    const who = this.#others.length === 1 ? others : `one of ${others}`
    const difference = `this one (${this.#instance.clientId}) subscribes to ${owns[0]}, and another (${who}) to ${theirs}`
    const remedy = 'subscribe to the same topics and tags in all of them, or move those that differ to another group'
    if (!group.defersMessages || !(await this.#othersDefer(address))) {
      this.#reported = summary
      const effect = hasOtherTopics
        ? 'a retry may reach a member that lacks its topic, and other clients leave queues unread'
        : 'each gets only a part of its messages'
      this.#tell(`must have the same subscriptions, but ${difference}; ${effect}: ${remedy}`)
    } else if (hasLasted) {
      this.#tell(
        `have had different filters for ${LASTING_MINUTES} minutes: ${difference}; messages that only some of them ` +
          `want are delayed, and may become dead letters: finish the deployment, ${remedy}`
      )
    } else if (this.#others.length > 0) {
      this.#lasting ??= timers.setTimeout(() => void this.#fetch(address, true), LASTING_MINUTES * 60_000).unref()
    }
  }

  /** The latest heartbeat may be this member's, so a filter that is known to be another's takes precedence. */
  #ofOthers({ subscriptions, memberFilters, defersMessages }: GroupSubscriptions): TopicFilter[] {
    // Such a broker also divides each topic among its subscribers, so the topics of the others do not matter.
    const matters = ({ topic }: TopicFilter): boolean => !defersMessages || this.#own()[0]!.has(topic)
    const owns = new Set(this.#own().flatMap(own => [...own.values()].map(each => textOf([each]))))
    const foreign = memberFilters.filter(each => !owns.has(textOf([each])))
    return subscriptions.filter(matters).map(latest => foreign.find(({ topic }) => topic === latest.topic) ?? latest)
  }

  /** Whether the other brokers of the topics defer messages too, as far as they respond. */
  async #othersDefer(known: string): Promise<boolean> {
    const brokers = [...this.#own()[0]!.keys()].flatMap(topic => this.#instance.routes.brokersOf(topic))
    const addresses = new Set(brokers.map(({ address }) => address).filter(address => address !== known))
    const responses = await Promise.allSettled([...addresses].map(address => this.#subscriptionsAt(address)))
    return responses.every(response => response.status === 'rejected' || response.value.defersMessages)
  }

  #tell(text: string): void {
    const error = new ConfigError(`the members of the consumer group ${this.#group} ${text}`)
    this.#report(error, 'comparing the subscriptions of the group')
  }
}

/** `T: TagA || TagB; U: *`, without the retry topic. */
function textOf(subscriptions: Iterable<TopicFilter>, model: string = MessageModel.CLUSTERING): string {
  const texts = [...subscriptions]
    .filter(({ topic }) => !topic.startsWith(RETRY_PREFIX))
    .map(({ topic, subString, tagsSet }) => `${topic}: ${[...tagsSet].sort().join(' || ') || subString}`)
  return `${texts.sort().join('; ') || 'nothing'}${model === MessageModel.BROADCASTING ? ' (broadcasting)' : ''}`
}
