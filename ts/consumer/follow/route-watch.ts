import type { ClientStatus } from '../../client/client-status.js'
import { Backoff } from '../../client/backoff.js'
import { toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { isLogical, realBroker } from '../../route/logical-queues.js'
import type { TopicRouteData } from '../../route/topic-route-data.js'
import { MASTER_ID, subscribeQueues, topicRouteChanged } from '../../route/topic-route-data.js'
import { timers } from '../../timers.js'

const FIRST_PAUSE_MS = 50
const MISSING_PAUSE_MS = 1_000

export interface RouteListener {
  /** Where the reader's background errors go. */
  readonly status: ClientStatus
  routeChanged(): void
  routeFailed(error: Error): void
}

/** The route of one topic, for all its readers. It is looked up often at first and after a failure, and then ever more rarely. */
export class RouteWatch {
  readonly listeners = new Set<RouteListener>()
  /** Whether a name server has responded. */
  isKnown = false
  route: TopicRouteData | undefined
  queues: readonly MessageQueue[] = []
  readonly #topic: string
  readonly #lookUp: () => Promise<TopicRouteData | undefined>
  readonly #pause: Backoff
  #timer: NodeJS.Timeout | undefined
  #isLooking = false
  #isStopped = false

  constructor(topic: string, intervalMs: number, lookUp: () => Promise<TopicRouteData | undefined>) {
    this.#topic = topic
    this.#lookUp = lookUp
    this.#pause = new Backoff(Math.min(FIRST_PAUSE_MS, intervalMs), intervalMs)
    void this.refresh()
  }

  /** The broker that has a queue, and its master. */
  locate(mq: MessageQueue): { brokerName: string; address: string | undefined } {
    const brokerName = isLogical(mq.brokerName) ? realBroker(this.route?.logicalQueues, mq) : mq.brokerName
    const broker = this.route?.brokerDatas.find(data => data.brokerName === brokerName)
    return { brokerName, address: broker?.brokerAddrs.get(MASTER_ID) }
  }

  /** A request has failed, so the route may be out of date. */
  markStale(): void {
    if (this.#pause.ms <= MISSING_PAUSE_MS) return
    this.#pause.reset()
    void this.refresh()
  }

  /** Never rejects. */
  async refresh(): Promise<void> {
    if (this.#isLooking || this.#isStopped) return
    this.#isLooking = true
    timers.clearTimeout(this.#timer)
    try {
      this.put(await this.#lookUp())
    } catch (error) {
      for (const listener of this.listeners) listener.routeFailed(toError(error))
    }
    this.#isLooking = false
    if (this.#isStopped) return
    const pauseMs = Math.min(this.#pause.ms, this.route === undefined ? MISSING_PAUSE_MS : Infinity)
    this.#pause.grow()
    // This timer keeps the process alive while readers wait.
    this.#timer = timers.setTimeout(() => void this.refresh(), pauseMs)
  }

  /** A route that has vanished is kept, because a name server may just have restarted. */
  put(route: TopicRouteData | undefined): void {
    if (this.isKnown && (route === undefined || !topicRouteChanged(this.route, route))) return
    this.queues = route === undefined ? [] : subscribeQueues(this.#topic, route)
    this.route = route
    this.isKnown = true
    this.#pause.reset()
    for (const listener of this.listeners) listener.routeChanged()
  }

  stop(): void {
    this.#isStopped = true
    timers.clearTimeout(this.#timer)
  }
}
