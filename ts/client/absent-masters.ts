import { MAX_ABSENCE_MS } from '../route/key-queues.js'
import { MASTER_ID, type TopicRouteData } from '../route/topic-route-data.js'
import { timers } from '../timers.js'
import { Backoff } from './backoff.js'
import { mapPaced } from './paced.js'

const FIRST_PAUSE_MS = 500
const MAX_PAUSE_MS = 4_000
/** A master may have been retired. After this time, only the periodic refresh of the routes finds it. */
const MAX_SEARCH_MS = 600_000

interface Absence {
  readonly address: string
  /** The topics whose routes have lost the master, and when. */
  readonly topics: Map<string, number>
  readonly pause: Backoff
  timer?: NodeJS.Timeout
}

/**
 * Looks for the masters that have left a route. A failure takes one out of the routes within seconds, but nothing fails
 * when it returns, so its queues would stay unused until the periodic refresh.
 */
export class AbsentMasters {
  readonly #refresh: (topic: string) => Promise<void>
  /** By broker name. */
  readonly #absent = new Map<string, Absence>()
  #isStopped = false

  /** @param refresh looks up a route if it is still in use, and never rejects */
  constructor(refresh: (topic: string) => Promise<void>) {
    this.#refresh = refresh
  }

  routeChanged(topic: string, before: TopicRouteData | undefined, route: TopicRouteData): void {
    const masters = mastersIn(route)
    for (const brokerName of masters.keys()) this.#absent.get(brokerName)?.topics.delete(topic)
    for (const [brokerName, address] of mastersIn(before)) {
      if (!masters.has(brokerName)) this.#noteLeft(brokerName, address, topic)
    }
  }

  /** The last addresses of the masters that have left one of these topics so recently that they may be restarting. */
  expectedFor(topics: readonly string[]): string[] {
    return [...this.#absent.values()]
      .filter(absence => topics.some(topic => isRecent(absence.topics.get(topic))))
      .map(({ address }) => address)
  }

  stop(): void {
    this.#isStopped = true
    for (const { timer } of this.#absent.values()) timers.clearTimeout(timer)
  }

  #noteLeft(brokerName: string, address: string, topic: string): void {
    const earlier = this.#absent.get(brokerName)
    timers.clearTimeout(earlier?.timer)
    const topics = (earlier?.topics ?? new Map<string, number>()).set(topic, timers.now())
    const absence = { address, topics, pause: new Backoff(FIRST_PAUSE_MS, MAX_PAUSE_MS) }
    this.#absent.set(brokerName, absence)
    this.#searchLater(brokerName, absence, 0)
  }

  #searchLater(brokerName: string, absence: Absence, round: number): void {
    if (this.#isStopped || this.#absent.get(brokerName) !== absence) return
    absence.timer = timers.setTimeout(() => void this.#search(brokerName, absence, round), absence.pause.ms).unref()
    absence.pause.grow()
  }

  /** One topic stands for all. They take turns, because some may have been deleted from that broker. */
  async #search(brokerName: string, absence: Absence, round: number): Promise<void> {
    const { topics } = absence
    for (const [topic, leftAtMs] of topics) if (timers.now() - leftAtMs >= MAX_SEARCH_MS) topics.delete(topic)
    if (topics.size === 0) return void this.#absent.delete(brokerName)
    const topic = [...topics.keys()][round % topics.size]!
    await this.#refresh(topic)
    if (!topics.has(topic)) await mapPaced([...topics.keys()], each => this.#refresh(each))
    this.#searchLater(brokerName, absence, round + 1)
  }
}

function isRecent(leftAtMs: number | undefined): boolean {
  return leftAtMs !== undefined && timers.now() - leftAtMs < MAX_ABSENCE_MS
}

/** Their addresses, by broker name. */
function mastersIn(route: TopicRouteData | undefined): Map<string, string> {
  const masters = new Map<string, string>()
  for (const { brokerName, brokerAddrs } of route?.brokerDatas ?? []) {
    const address = brokerAddrs.get(MASTER_ID)
    if (address !== undefined) masters.set(brokerName, address)
  }
  return masters
}
