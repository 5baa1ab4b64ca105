import type { AbsentMaster, BrokerData, QueueData, TopicRouteData } from '../route/topic-route-data.js'
import { MASTER_ID, MAX_ABSENCE_MS, byBrokerName, hasMaster } from '../route/topic-route-data.js'
import { timers } from '../timers.js'
import { Backoff } from './backoff.js'
import { mapPaced } from './paced.js'

const FIRST_PAUSE_MS = 500
const MAX_PAUSE_MS = 4_000
/** A slow response makes a departure seem this much later. Beyond that, the master has been back in between. */
const SAME_DEPARTURE_MS = 5_000
/**
 * After this time a master counts as retired, here and on our name server. Clients that saw it leave then agree again
 * with those that never heard of it, and only the periodic refresh of the routes finds it.
 */
export const RETIRED_AFTER_MS = 600_000

/** What a lookup has found out about a master that its route lacks. Without a finding, the master is away. */
export type Finding = 'responds' | 'lost the topic'

/** A master that the name server does not list for one topic. */
interface Gap {
  state: Finding | 'away'
  /** As they were last listed. */
  queues: QueueData
  /** Undefined if this client has never seen the master. */
  readonly broker: BrokerData | undefined
  sinceMs: number
  /** For the moment at which it becomes overdue, and then for its retirement. */
  timer?: NodeJS.Timeout
}

interface Absence {
  /** By topic. */
  readonly gaps: Map<string, Gap>
  pause: Backoff
  timer?: NodeJS.Timeout
}

/** Neither function throws or rejects, and both ignore a topic that is no longer in use. */
export interface AbsenceContext {
  /** Looks up a route. */
  refresh(topic: string): Promise<void>
  /** Passes a known route through {@link AbsentMasters.complete} again. */
  publishAgain(topic: string): void
}

/**
 * The one memory of the masters that have left a route. It also looks for them: a failure takes one out of the routes
 * within seconds, but nothing fails when it returns, so its queues would stay unused until the periodic refresh.
 */
export class AbsentMasters {
  readonly #context: AbsenceContext
  /** By broker name. */
  readonly #absences = new Map<string, Absence>()
  #isStopped = false

  constructor(context: AbsenceContext) {
    this.#context = context
  }

  /** The masters that had a topic for all that this client knows, and that a name server does not list for it. */
  missingFrom(topic: string, found: TopicRouteData, before: TopicRouteData | undefined): string[] {
    const away = this.#gapsOf(topic).filter(({ state }) => state === 'away')
    const known = [...mastersIn(before), ...away.map(({ queues }) => queues)]
    return [...new Set(known.map(({ brokerName }) => brokerName))].filter(name => !hasMaster(found, name))
  }

  /** Whether an earlier lookup of this topic has lacked that master already. */
  has(topic: string, brokerName: string): boolean {
    return this.#absences.get(brokerName)?.gaps.has(topic) === true
  }

  /** Takes note of what a name server has said about a topic. */
  note(
    topic: string,
    found: TopicRouteData,
    before: TopicRouteData | undefined,
    findings?: ReadonlyMap<string, Finding>
  ): void {
    const nowMs = timers.now()
    const fresh = { state: 'responds', sinceMs: nowMs } as const
    for (const broker of mastersIn(before)) {
      const queues = before!.queueDatas.find(({ brokerName }) => brokerName === broker.brokerName)
      if (queues !== undefined && !hasMaster(found, broker.brokerName)) this.#open(topic, { ...fresh, queues, broker })
    }
    const told = new Map(found.absent?.map(absent => [absent.queues.brokerName, absent]))
    for (const { queues } of told.values()) this.#open(topic, { ...fresh, state: 'away', queues, broker: undefined })
    for (const gap of this.#gapsOf(topic)) {
      const { brokerName } = gap.queues
      if (hasMaster(found, brokerName)) this.#close(topic, gap)
      else this.#update(topic, gap, stateOf(gap, found, findings?.get(brokerName)), told.get(brokerName))
    }
  }

  /** Adds to a route what is known of the masters that it lacks. It also takes a route that it has made earlier. */
  complete(topic: string, route: TopicRouteData): TopicRouteData {
    const gaps = this.#gapsOf(topic)
    if (gaps.length === 0) return route.absent === undefined ? route : { ...route, absent: undefined }
    const nowMs = timers.now()
    const absent: AbsentMaster[] = []
    let result = route
    for (const { state, queues, broker, sinceMs } of gaps) {
      const absentMs = nowMs - sinceMs
      const isOverdue = absentMs >= MAX_ABSENCE_MS
      if (state === 'responds' && !isOverdue) result = withMaster(result, broker!, queues)
      else if (state === 'responds') result = withoutBroker(result, queues.brokerName)
      // A master can be elected without a lookup.
      if (state === 'lost the topic' || hasMaster(result, queues.brokerName)) continue
      absent.push({ queues, absentMs, isOverdue })
    }
    absent.sort((a, b) => byBrokerName(a.queues, b.queues))
    return { ...result, absent: absent.length === 0 ? undefined : absent }
  }

  /** The last addresses of the masters that have left one of these topics so recently that they may be restarting. */
  expectedFor(topics: readonly string[]): string[] {
    const recent = topics
      .flatMap(topic => this.#gapsOf(topic))
      .filter(gap => timers.now() - gap.sinceMs < MAX_ABSENCE_MS)
    return [...new Set(recent.flatMap(({ broker }) => broker?.brokerAddrs.get(MASTER_ID) ?? []))]
  }

  /** A broker can be reached again, so it may be about to register. */
  searchSoon(): void {
    for (const [brokerName, { gaps }] of this.#absences) this.#startSearch(brokerName, gaps)
  }

  stop(): void {
    this.#isStopped = true
    for (const { gaps, timer } of this.#absences.values()) {
      timers.clearTimeout(timer)
      for (const gap of gaps.values()) timers.clearTimeout(gap.timer)
    }
  }

  #gapsOf(topic: string): Gap[] {
    return [...this.#absences.values()].flatMap(({ gaps }) => gaps.get(topic) ?? [])
  }

  /** An earlier gap stays as it is. */
  #open(topic: string, gap: Gap): void {
    const { brokerName } = gap.queues
    if (this.has(topic, brokerName)) return
    this.#startSearch(brokerName, (this.#absences.get(brokerName)?.gaps ?? new Map<string, Gap>()).set(topic, gap))
  }

  #startSearch(brokerName: string, gaps: Absence['gaps']): void {
    timers.clearTimeout(this.#absences.get(brokerName)?.timer)
    const absence = { gaps, pause: new Backoff(FIRST_PAUSE_MS, MAX_PAUSE_MS) }
    this.#absences.set(brokerName, absence)
    this.#searchLater(brokerName, absence, 0)
  }

  #update(topic: string, gap: Gap, state: Gap['state'], told: AbsentMaster | undefined): void {
    gap.state = told !== undefined && state === 'lost the topic' ? 'away' : state
    if (told !== undefined) {
      gap.queues = told.queues
      // The name server's clock decides, so that all clients move a key at the same moment.
      const sinceMs = timers.now() - told.absentMs
      if (sinceMs < gap.sinceMs || sinceMs > gap.sinceMs + SAME_DEPARTURE_MS) gap.sinceMs = sinceMs
    }
    this.#age(topic, gap)
  }

  /** Retires a master, or else waits for the next moment at which time alone changes the route. */
  #age(topic: string, gap: Gap): void {
    const absentMs = timers.now() - gap.sinceMs
    if (absentMs >= RETIRED_AFTER_MS) return this.#close(topic, gap)
    timers.clearTimeout(gap.timer)
    if (this.#isStopped) return
    const next = (): void => {
      this.#age(topic, gap)
      this.#context.publishAgain(topic)
    }
    gap.timer = timers
      .setTimeout(next, (absentMs < MAX_ABSENCE_MS ? MAX_ABSENCE_MS : RETIRED_AFTER_MS) - absentMs)
      .unref()
  }

  #close(topic: string, gap: Gap): void {
    timers.clearTimeout(gap.timer)
    this.#absences.get(gap.queues.brokerName)?.gaps.delete(topic)
  }

  #searchLater(brokerName: string, absence: Absence, round: number): void {
    if (this.#isStopped || this.#absences.get(brokerName) !== absence) return
    absence.timer = timers.setTimeout(() => void this.#search(brokerName, absence, round), absence.pause.ms).unref()
    absence.pause.grow()
  }

  /** One topic stands for all. They take turns, because some may have been deleted from that broker. */
  async #search(brokerName: string, absence: Absence, round: number): Promise<void> {
    const { gaps } = absence
    if (gaps.size === 0) return void this.#absences.delete(brokerName)
    const [topic, gap] = [...gaps][round % gaps.size]!
    const stateBefore = gap.state
    await this.#context.refresh(topic)
    const hasNews = !gaps.has(topic) || gap.state !== stateBefore
    const others = [...gaps.keys()].filter(other => other !== topic)
    if (hasNews) await mapPaced(others, other => this.#context.refresh(other))
    this.#searchLater(brokerName, absence, round + 1)
  }
}

/** The state of a gap after a lookup that has not closed it. */
function stateOf({ state, broker }: Gap, found: TopicRouteData, finding: Finding | undefined): Gap['state'] {
  if (state === 'lost the topic' || finding === 'lost the topic') return 'lost the topic'
  // A master that has been away may accept connections before it is ready.
  if (state === 'away' || finding === undefined) return 'away'
  const address = broker!.brokerAddrs.get(MASTER_ID)!
  const hasBecomeSlave = found.brokerDatas.some(
    ({ brokerName, brokerAddrs }) => brokerName === broker!.brokerName && [...brokerAddrs.values()].includes(address)
  )
  return hasBecomeSlave ? 'away' : 'responds'
}

function mastersIn(route: TopicRouteData | undefined): BrokerData[] {
  return route?.brokerDatas.filter(({ brokerAddrs }) => brokerAddrs.has(MASTER_ID)) ?? []
}

function withoutBroker(route: TopicRouteData, name: string): TopicRouteData {
  const isOther = ({ brokerName }: { brokerName: string }): boolean => brokerName !== name
  return { ...route, brokerDatas: route.brokerDatas.filter(isOther), queueDatas: route.queueDatas.filter(isOther) }
}

function withMaster(route: TopicRouteData, broker: BrokerData, queues: QueueData): TopicRouteData {
  const others = withoutBroker(route, broker.brokerName)
  return {
    ...others,
    brokerDatas: [...others.brokerDatas, broker].sort(byBrokerName),
    queueDatas: [...others.queueDatas, queues].sort(byBrokerName)
  }
}
