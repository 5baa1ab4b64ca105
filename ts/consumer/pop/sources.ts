import type { SubscriptionData } from '../../client/heartbeat.js'
import type { QueueData } from '../../route/topic-route-data.js'
import { PermName } from '../../route/topic-route-data.js'
import type { GroupMember } from '../member/group-member.js'
import type { SharedQueue } from '../member/popping.js'
import { TopicSearch } from '../rebalance/topic-search.js'
import type { Source } from './source.js'

/** The sources of a member's subscriptions, according to the known routes. */
export abstract class Sources<Kind extends Source = Source> {
  readonly member: GroupMember
  all: readonly Kind[] = []
  /** All but the sources of the group's retry topic, which the application does not know. */
  subscribed: readonly Kind[] = []
  readonly #search: TopicSearch
  #isStopped = false

  /** The queues that `health()` lists. */
  abstract readonly queues: readonly SharedQueue[]

  constructor(member: GroupMember) {
    const { instance, subscriptions, report } = member
    this.member = member
    this.#search = new TopicSearch(
      () => [...subscriptions.current.keys()].filter(topic => instance.routes.get(topic) === undefined),
      topic => instance.updateTopicRoute(topic),
      report
    )
  }

  /** Does what has to precede the first pop. */
  abstract prepare(): Promise<void>
  /** How much of the sink's demand one long poll asks for. */
  abstract shareOf(count: number): number
  protected abstract create(subscription: SubscriptionData, brokerName: string): Kind
  /** See `Popping.topicMissing`. */
  topicMissing?(topic: string): void
  /** See `Popping.isEnabledAt`. */
  isEnabledAt?(brokerName: string): Promise<boolean>
  /** Called at each tick of the receiver. */
  tick?(): void
  /** Called when the member has handed back all its messages. */
  leave?(): Promise<void>

  find(topic: string, brokerName: string): Kind | undefined {
    return this.all.find(source => source.brokerName === brokerName && source.subscription.topic === topic)
  }

  /**
   * Applies the subscriptions and routes, and returns the sources that are gone. A changed subscription gets a new
   * source, because Apache's broker holds the long poll with the old filter to its end.
   */
  update(): Kind[] {
    if (this.#isStopped) return []
    const { instance, subscriptions } = this.member
    this.#search.begin()
    const before = new Map(this.all.map(source => [keyOf(source.subscription, source.brokerName), source]))
    const sources = [...subscriptions.current.values()].flatMap(subscription =>
      (instance.routes.get(subscription.topic)?.queueDatas ?? [])
        .filter(data => this.isReadable(data))
        .map(({ brokerName }) => before.get(keyOf(subscription, brokerName)) ?? this.create(subscription, brokerName))
    )
    return this.replaceAll(sources)
  }

  stop(): void {
    this.#isStopped = true
    this.#search.stop()
    for (const source of this.all) source.stop()
  }

  protected isReadable({ perm }: QueueData): boolean {
    return (perm & PermName.READ) !== 0
  }

  /** Stops and returns the sources that are not among the given ones. */
  protected replaceAll(sources: readonly Kind[]): Kind[] {
    const staying = new Set(sources)
    const gone = this.all.filter(source => !staying.has(source))
    for (const source of gone) source.stop()
    this.all = sources
    this.subscribed = sources.filter(({ subscription }) => subscription.topic !== this.member.retryTopic)
    return gone
  }
}

function keyOf({ topic, expressionType, subString }: SubscriptionData, brokerName: string): string {
  return JSON.stringify([topic, brokerName, expressionType, subString])
}
