import { RequestCode, ResponseCode } from '../remoting/request-code.js'
import type { BrokerData, TopicRouteData } from '../route/topic-route-data.js'
import { MASTER_ID, parseMemberGroup } from '../route/topic-route-data.js'
import { pause, timers } from '../timers.js'
import type { WaitOptions } from './name-server-api.js'
import type { NameServers } from './name-servers.js'
import type { Remoting } from './remoting.js'

/** Poll intervals in milliseconds, for masters that are known to be elected and for others. */
const ELECTED = { idleMs: 500, urgentMs: 40 }
const OTHER = { idleMs: 5_000, urgentMs: 500 }
/** How long a failover is expected to take. Polls are urgent meanwhile, and routes keep the last master, so that ordering keys keep their queues. */
export const FAILOVER_MS = 3_000
const POLL_TIMEOUT_MS = 1_000

/** A replica group according to one name server. The epoch is 0 without an elected master, and always from Apache's. */
interface View {
  readonly broker: BrokerData
  readonly epoch: number
  /** The controller has elected a master that is not registered yet. */
  readonly expectsMaster: boolean
}

interface Group {
  /** As in the last route. */
  broker: BrokerData
  /** By name server. */
  readonly views: Map<string, View>
  readonly inFlight: Set<string>
  /** By name server, the replicas that its last view had and the routes lacked. */
  readonly unrouted: Map<string, readonly string[]>
  elected?: View
  confirmedMs: number
  urgentUntilMs: number
  timer?: NodeJS.Timeout
}

/** What a {@link MasterWatch} uses and notifies. */
export interface MasterWatchContext {
  readonly remoting: Remoting
  readonly nameServers: NameServers
  /** Whether a broker is still in some route. */
  isUsed(brokerName: string): boolean
  /** A master was elected; {@link MasterWatch.correct} puts it into routes from now on. */
  elected(brokerName: string): void
  /** A name server has a different master from the routes, or a replica that they lack. */
  outdated(): void
}

/**
 * Polls the name servers for the masters of brokers that have slaves. A frozen or isolated master closes no connection, and the name
 * server on its machine keeps naming it. So for elected masters all name servers are polled, and the highest epoch wins.
 */
export class MasterWatch {
  readonly #context: MasterWatchContext
  readonly #groups = new Map<string, Group>()
  #isStopped = false

  constructor(context: MasterWatchContext) {
    this.#context = context
  }

  /** Watches the replicated brokers of a route, and returns it with the latest masters. */
  correct(route: TopicRouteData): TopicRouteData {
    return { ...route, brokerDatas: route.brokerDatas.map(broker => this.#latest(broker)) }
  }

  /** Whether a controller replaces this broker's master when it fails. */
  failsOver(brokerName: string): boolean {
    return this.#groups.get(brokerName)?.elected !== undefined
  }

  /** Whether it fails over, and a name server still responds that could name the next master. */
  expectsMaster(brokerName: string): boolean {
    const views = [...(this.#groups.get(brokerName)?.views.values() ?? [])]
    return views.length > 0 && (this.failsOver(brokerName) || views.some(view => view.expectsMaster))
  }

  /** The server at this address has failed a request or closed its connection. */
  suspect(address: string): void {
    const nowMs = timers.now()
    for (const group of this.#groups.values()) {
      if (masterOf(group.broker) !== address || nowMs < group.urgentUntilMs) continue
      group.urgentUntilMs = nowMs + FAILOVER_MS
      this.#poll(group)
    }
  }

  /**
   * Repeats a lookup while one of its brokers lacks a master that is elected. The current name server may be cut off from
   * the cluster, and in a hand-over the old master leaves the routes before the new one enters them. The caller reports
   * the masters that are still missing.
   */
  async withMasters<T>(
    lookUp: () => Promise<T>,
    brokersIn: (found: T) => readonly BrokerData[],
    limits: WaitOptions
  ): Promise<T> {
    const deadlineMs = timers.now() + Math.min(FAILOVER_MS, limits.timeoutMs)
    for (let round = 0; ; round++) {
      const found = await lookUp()
      if (round > 0 && timers.now() >= deadlineMs) return found
      const missing = brokersIn(found).filter(broker => masterOf(broker) === undefined)
      const areElected = await Promise.all(missing.map(broker => this.#hasElectedMaster(broker, limits)))
      if (!areElected.includes(true)) return found
      if (round > 0) await pause(ELECTED.urgentMs)
    }
  }

  /** Turns to a name server that knows the master, if there is one. */
  async #hasElectedMaster(broker: BrokerData, limits: WaitOptions): Promise<boolean> {
    const { nameServers } = this.#context
    let isExpected = false
    const claims = nameServers.addresses.map(async address => {
      const view = await this.#fetch(address, broker, limits)
      if (view?.expectsMaster) isExpected = true
      return view?.epoch ? address : Promise.reject()
    })
    const knowing = await Promise.any(claims).catch(() => undefined)
    if (knowing === undefined) return isExpected
    nameServers.prefer(knowing)
    return true
  }

  stop(): void {
    this.#isStopped = true
    for (const { timer } of this.#groups.values()) timers.clearTimeout(timer)
  }

  #latest(broker: BrokerData): BrokerData {
    const group = this.#groups.get(broker.brokerName)
    if (group === undefined) {
      if ([...broker.brokerAddrs.keys()].some(id => id !== MASTER_ID)) this.#watch(broker)
      return broker
    }
    const elected = timers.now() - group.confirmedMs < FAILOVER_MS ? group.elected?.broker : undefined
    group.broker = elected === undefined || masterOf(elected) === masterOf(broker) ? broker : elected
    return group.broker
  }

  #watch(broker: BrokerData): void {
    // Urgent at first, because the client may have started in the middle of a failover.
    const urgentUntilMs = masterOf(broker) === undefined ? timers.now() + FAILOVER_MS : 0
    const group: Group = {
      broker,
      views: new Map(),
      inFlight: new Set(),
      unrouted: new Map(),
      confirmedMs: -Infinity,
      urgentUntilMs
    }
    this.#groups.set(broker.brokerName, group)
    this.#poll(group)
  }

  #poll(group: Group): void {
    if (this.#isStopped) return
    const { addresses, chosen } = this.#context.nameServers
    for (const address of group.views.keys()) if (!addresses.includes(address)) group.views.delete(address)
    const needsAll =
      group.elected !== undefined || masterOf(group.broker) === undefined || timers.now() < group.urgentUntilMs
    for (const address of needsAll || chosen === undefined ? addresses : [chosen]) {
      if (!group.inFlight.has(address)) void this.#query(group, address)
    }
    this.#schedule(group)
  }

  #schedule(group: Group): void {
    const { idleMs, urgentMs } = group.elected === undefined ? OTHER : ELECTED
    const { brokerName } = group.broker
    const next = (): unknown => (this.#context.isUsed(brokerName) ? this.#poll(group) : this.#groups.delete(brokerName))
    timers.clearTimeout(group.timer)
    group.timer = timers.setTimeout(next, timers.now() < group.urgentUntilMs ? urgentMs : idleMs).unref()
  }

  async #query(group: Group, address: string): Promise<void> {
    group.inFlight.add(address)
    // Route lookups report name servers that fail.
    const view = await this.#fetch(address, group.broker).catch(() => undefined)
    group.inFlight.delete(address)
    if (view === undefined) group.views.delete(address)
    else if (!this.#isStopped) this.#update(group, address, view)
  }

  async #fetch(address: string, { cluster, brokerName }: BrokerData, limits?: WaitOptions): Promise<View | undefined> {
    const request = { code: RequestCode.GET_BROKER_MEMBER_GROUP, extFields: { clusterName: cluster, brokerName } }
    const { code, extFields, body } = await this.#context.remoting.invoke(address, request, {
      timeoutMs: Math.min(POLL_TIMEOUT_MS, limits?.timeoutMs ?? Infinity),
      signal: limits?.signal
    })
    if (code !== ResponseCode.SUCCESS) return undefined
    const epoch = Number(extFields['masterEpoch']) || 0
    return { broker: parseMemberGroup(body), epoch, expectsMaster: extFields['expectsMaster'] === '1' }
  }

  #update(group: Group, address: string, view: View): void {
    const { nameServers, elected, outdated } = this.#context
    const master = masterOf(view.broker)
    const before = group.views.get(address)
    group.views.set(address, view)
    if (master === undefined || [...group.views.values()].some(({ epoch }) => epoch > view.epoch)) return
    const hasMoved = master !== masterOf(group.broker)
    if (view.epoch === 0) {
      if (hasMoved && master !== (before && masterOf(before.broker))) outdated()
      return
    }
    // An older epoch counts only once the newer one has vanished for good: the cluster was recreated.
    if (view.epoch < (group.elected?.epoch ?? 0) && timers.now() - group.confirmedMs < FAILOVER_MS) return
    const isFirst = group.elected === undefined
    group.elected = view
    group.confirmedMs = timers.now()
    if (group.views.get(nameServers.chosen ?? '')?.epoch !== view.epoch) nameServers.prefer(address)
    if (isFirst) this.#schedule(group)
    if (!hasMoved) return this.#findReplicas(group, address, view)
    group.urgentUntilMs = 0
    elected(view.broker.brokerName)
  }

  /**
   * A replica that has returned may be the next master within seconds, as in a rolling restart. By then it has to know
   * the members of each group and their claims, so the routes cannot wait for their regular refresh.
   */
  #findReplicas(group: Group, address: string, { broker }: View): void {
    const routed = new Set(group.broker.brokerAddrs.values())
    const unrouted = [...broker.brokerAddrs.values()].filter(replica => !routed.has(replica))
    const before = group.unrouted.get(address) ?? []
    group.unrouted.set(address, unrouted)
    // Only once, because the routes may come from a name server that does not list it.
    if (unrouted.some(replica => !before.includes(replica))) this.#context.outdated()
  }
}

function masterOf({ brokerAddrs }: BrokerData): string | undefined {
  return brokerAddrs.get(MASTER_ID)
}
