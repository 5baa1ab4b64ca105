import type { SubscriptionData } from '../../client/heartbeat.js'
import { PermName } from '../../route/topic-route-data.js'
import type { GroupMember } from '../member/group-member.js'
import { TopicSearch } from '../rebalance/topic-search.js'

/** One topic on one broker. A POP request reads all of its queues. */
export class Source {
  readonly subscription: SubscriptionData
  readonly brokerName: string
  /** Where the group starts in a queue for which it has no offset. */
  fromFirstOffset: boolean
  /** Whether the broker has accepted a request since the last failure. Until then it only gets pops for zero messages. */
  isReady = false
  /** Whether the last response reported more messages. */
  hasBacklog = false
  inFlight = 0
  /** Whether the broker may hold a request that this member has not cancelled. */
  isHeld = false
  /** Set while it waits before its next request. */
  pause: NodeJS.Timeout | undefined
  error: Error | undefined

  constructor(subscription: SubscriptionData, brokerName: string, fromFirstOffset: boolean) {
    this.subscription = subscription
    this.brokerName = brokerName
    this.fromFirstOffset = fromFirstOffset
  }
}

/** The sources of a member's subscriptions, according to the known routes. */
export class Sources {
  all: readonly Source[] = []
  readonly #member: GroupMember
  readonly #search: TopicSearch
  /** Topics that did not exist when they were subscribed to. */
  readonly #wereMissing = new Set<string>()

  constructor(member: GroupMember) {
    const { instance, subscriptions, report } = member
    this.#member = member
    this.#search = new TopicSearch(
      () => [...subscriptions.current.keys()].filter(topic => instance.routes.get(topic) === undefined),
      topic => instance.updateTopicRoute(topic),
      report
    )
  }

  /** A topic that does not exist yet is read from its first message. */
  topicMissing(topic: string): void {
    this.#wereMissing.add(topic)
  }

  /** A changed subscription gets a new source, because Apache's broker holds the long poll with the old filter to its end. */
  update(): void {
    const { instance, subscriptions, config } = this.#member
    this.#search.begin()
    this.all = [...subscriptions.current.values()].flatMap(subscription => {
      const { topic } = subscription
      const fromFirstOffset = config.consumeFromWhere === 'CONSUME_FROM_FIRST_OFFSET' || this.#wereMissing.has(topic)
      return (instance.routes.get(topic)?.queueDatas ?? [])
        .filter(({ perm, readQueueNums }) => (perm & PermName.READ) !== 0 && readQueueNums > 0)
        .map(
          ({ brokerName }) =>
            this.all.find(known => known.brokerName === brokerName && isSame(known.subscription, subscription)) ??
            new Source(subscription, brokerName, fromFirstOffset)
        )
    })
  }

  stop(): void {
    this.#search.stop()
  }
}

function isSame(a: SubscriptionData, b: SubscriptionData): boolean {
  return a.topic === b.topic && a.subString === b.subString && a.expressionType === b.expressionType
}
