import { type MessageQueue, compareMessageQueues } from '../message/message-queue.js'
import { timers } from '../timers.js'
import { queueOfOrderingKey } from './ordering-key.js'
import { MASTER_ID, type TopicRouteData } from './topic-route-data.js'

/**
 * How long a broker that is away keeps its ordering keys, deduplication ids and lite topics. That outlasts a restart,
 * and the moment in which a new topic is on only one of its brokers. The gRPC port waits as long.
 */
export const MAX_ABSENCE_MS = 35_000

/**
 * The queues that ordering keys are spread over. A key's queue follows from their number, so without the queues of a
 * master that restarts, most keys of the other masters would move too.
 */
export class KeyQueues {
  #queues: readonly MessageQueue[]
  /** The brokers without a master keep their queues until these times. */
  readonly #away = new Map<string, number>()

  /** @param current the queues that the route has for keys */
  constructor(
    current: readonly MessageQueue[],
    route: TopicRouteData,
    before: KeyQueues | undefined,
    removedFrom: readonly string[]
  ) {
    this.#queues = current
    // The queues of these topics do not depend on which brokers are there.
    if (before === undefined || route.orderTopicConf !== undefined || route.logicalQueues !== undefined) return
    // A master that is there without writable queues is being drained, so its keys have to move.
    const masters = route.brokerDatas.filter(({ brokerAddrs }) => brokerAddrs.has(MASTER_ID))
    const present = new Set([...current, ...masters].map(({ brokerName }) => brokerName).concat(removedFrom))
    const kept = before.#queues.filter(({ brokerName }) => !present.has(brokerName))
    const untilMs = timers.now() + MAX_ABSENCE_MS
    for (const { brokerName } of kept) this.#away.set(brokerName, before.#away.get(brokerName) ?? untilMs)
    if (kept.length > 0) this.#queues = [...current, ...kept].sort(compareMessageQueues)
  }

  /** The broker of this queue may be away at the moment. */
  of(key: string): MessageQueue {
    if (this.#away.size > 0) this.#dropExpired()
    return queueOfOrderingKey(this.#queues, key)
  }

  #dropExpired(): void {
    for (const [name, untilMs] of this.#away) {
      if (timers.now() < untilMs) continue
      this.#away.delete(name)
      this.#queues = this.#queues.filter(({ brokerName }) => brokerName !== name)
    }
  }
}
