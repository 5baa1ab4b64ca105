import type { MessageQueue } from '../../message/message-queue.js'
import { compareMessageQueues } from '../../message/message-queue.js'
import type { QueueData, TopicRouteData } from '../../route/topic-route-data.js'
import { subscribeQueues } from '../../route/topic-route-data.js'

/** The queues of one topic, sorted. */
export interface TopicQueues {
  /** Those that its route has. */
  readonly readable: readonly MessageQueue[]
  /** Those that the members divide: the readable ones, and those that are reserved for an absent master. */
  readonly divided: readonly MessageQueue[]
}

interface Topic extends TopicQueues {
  readonly route: TopicRouteData
  /** The absent masters whose queues are no longer reserved, by broker name. */
  readonly givenUp: ReadonlySet<string>
}

/**
 * The queues of a member's topics. Those of a master that is away are **reserved**: they keep their place in the
 * division although nobody reads them, so that its restart moves no queue of another master.
 */
export class KnownQueues {
  readonly #topics = new Map<string, Topic>()
  readonly #onChanged: (topic: string) => void

  /** @param onChanged called when the divided queues of a topic have changed */
  constructor(onChanged: (topic: string) => void) {
    this.#onChanged = onChanged
  }

  get topics(): string[] {
    return [...this.#topics.keys()]
  }

  get hasReserved(): boolean {
    return [...this.#topics.values()].some(hasReserved)
  }

  /** Undefined until the topic has had a route. */
  of(topic: string): TopicQueues | undefined {
    return this.#topics.get(topic)
  }

  /** Returns whether the topic's queues have changed. */
  update(topic: string, route: TopicRouteData): boolean {
    const earlier = this.#topics.get(topic)?.givenUp
    const stillAbsent = absentNames(route).filter(name => earlier?.has(name))
    return this.#set(topic, route, new Set(stillAbsent))
  }

  /** Takes the reserved queues out of the division until their masters return. Returns whether there were any. */
  giveUpReserved(): boolean {
    const topics = [...this.#topics].filter(([, queues]) => hasReserved(queues))
    for (const [topic, { route }] of topics) this.#set(topic, route, new Set(absentNames(route)))
    return topics.length > 0
  }

  delete(topic: string): void {
    this.#topics.delete(topic)
  }

  #set(topic: string, route: TopicRouteData, givenUp: ReadonlySet<string>): boolean {
    const queuesOf = (queueDatas: readonly QueueData[]): MessageQueue[] =>
      subscribeQueues(topic, { ...route, queueDatas }).sort(compareMessageQueues)
    // The route keeps the queues of a master that has a slave.
    const isListed = (name: string): boolean => route.queueDatas.some(({ brokerName }) => brokerName === name)
    const reserved = (route.absent ?? [])
      .filter(
        ({ isOverdue, queues: { brokerName } }) => !isOverdue && !givenUp.has(brokerName) && !isListed(brokerName)
      )
      .map(({ queues }) => queues)
    const readable = queuesOf(route.queueDatas)
    const divided = reserved.length === 0 ? readable : queuesOf([...route.queueDatas, ...reserved])
    const before = this.#topics.get(topic)
    this.#topics.set(topic, { route, givenUp, readable, divided })
    if (before !== undefined && areSame(before.divided, divided)) return !areSame(before.readable, readable)
    this.#onChanged(topic)
    return true
  }
}

export function areSame(some: readonly MessageQueue[], others: readonly MessageQueue[]): boolean {
  return some.length === others.length && some.every(({ key }, at) => key === others[at]!.key)
}

function hasReserved({ readable, divided }: TopicQueues): boolean {
  return divided.length > readable.length
}

function absentNames({ absent = [] }: TopicRouteData): string[] {
  return absent.map(({ queues }) => queues.brokerName)
}
