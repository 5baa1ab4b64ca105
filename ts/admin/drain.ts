/** Drains a node and waits for the result. The controller moves the node's masters, and the node reports how long clients still need it. */
import { InvalidArgumentError, RouteError, TimeoutError, quoted } from '../errors.js'
import { span } from '../format.js'
import { RequestCode } from '../remoting/request-code.js'
import { pause, timers } from '../timers.js'
import type { ControllerStatus, Replica, ReplicaGroup } from './failover-state.js'
import { parseProperties } from './properties.js'
import { type AdminCallOptions, type AdminRequests, orIfUnsupported } from './requests.js'
import { ResponseBody } from './response-body.js'

const DEFAULT_TIMEOUT_MS = 60_000
const POLL_MS = 100
/** A controller that has not heard of the drain by then is Apache's, or of an earlier release. */
const CONTROLLER_PATIENCE_MS = 3_000
/** For a node that cannot tell which clients it has: Apache's refresh their routes every 30 s. */
const ROUTE_REFRESH_MS = 32_000

/** Options of `admin.replicas.drain()`. */
export interface DrainOptions extends AdminCallOptions {
  /** In milliseconds. @default 60000 */
  readonly timeoutMs?: number | undefined
  /** Receives what it waits for, whenever that changes. The text continues the words "waiting for". */
  readonly onProgress?: ((waitingFor: string) => void) | undefined
}

/** What became of the masters of a drained node, by broker name. */
export interface DrainResult {
  readonly handedOver: readonly string[]
  /** No other replica can take these over, so their sends fail while the node is down. */
  readonly kept: readonly string[]
  /** Set if too few other replicas of these brokers run and are not being drained, so that their sends fail too. */
  readonly tooFewReplicas?: readonly string[]
}

type Where = AdminCallOptions & { readonly controllers: readonly string[] }

/** The calls to the controller. */
interface Controller {
  groups(names: readonly string[], where: Where): Promise<ReplicaGroup[]>
  controllers(where: Where): Promise<ControllerStatus[]>
  handOver(brokerName: string, where: Where & { readonly to: number }): Promise<unknown>
}

interface DrainedNode {
  readonly controllers: readonly string[]
  readonly brokerNames: readonly string[]
  /** Of its brokers, as the controller knows them. */
  readonly addresses: readonly string[]
  /** The brokers of which the node believes it is the master. */
  readonly leads: readonly string[]
  /** `undefined` if it does not know the request. */
  readonly clientsNeedMs: number | undefined
  readonly minInSyncReplicas: number
}

/** See `ReplicaAdmin#drain`. */
export async function drain(
  requests: AdminRequests,
  controller: Controller,
  address: string,
  { timeoutMs = DEFAULT_TIMEOUT_MS, onProgress, signal }: DrainOptions
): Promise<DrainResult> {
  if (!(timeoutMs >= 0)) throw new InvalidArgumentError(`timeoutMs must be 0 or more, not ${quoted(timeoutMs)}`)
  const progress = new Drain(controller, signal)
  for (let reported: string | undefined; ; await pause(POLL_MS)) {
    const node = await orIfUnsupported(askNode(requests, address, { signal }), () =>
      surveyOlderNode(requests, controller, address, { signal })
    )
    const outcome = await progress.step(node)
    if (typeof outcome !== 'string') return outcome
    if (timers.now() - progress.startMs >= timeoutMs)
      throw new TimeoutError(`${address} is not drained after ${span(timeoutMs)} of waiting for ${outcome}`, timeoutMs)
    if (outcome !== reported) onProgress?.(outcome)
    reported = outcome
  }
}

class Drain {
  readonly startMs = timers.now()
  readonly #led = new Set<string>()
  /** By broker name and id, the replicas that have been complete during the drain. */
  readonly #complete = new Set<string>()
  #lastLedMs = -Infinity

  constructor(
    private readonly controller: Controller,
    private readonly signal: AbortSignal | undefined
  ) {}

  /** The result, or what it waits for. */
  async step(node: DrainedNode): Promise<DrainResult | string> {
    const where = { controllers: node.controllers, signal: this.signal }
    for (const name of node.leads) this.#led.add(name)
    const groups = node.controllers.length === 0 ? [] : await this.#groups(node, where)
    if (groups.length === 0) return this.#result(node.leads)
    const isOwn = (replica: Replica | undefined): boolean => node.addresses.includes(replica?.address ?? '')
    const kept: string[] = []
    for (const { brokerName, master, replicas } of groups) {
      // Right after an election the slaves are only eligible.
      const others = replicas.filter(each => !isOwn(each) && each.alive && each.eligible)
      if (isOwn(master)) {
        this.#led.add(brokerName)
        const fit = others.filter(({ impaired, wrongClock, draining }) => (!impaired || wrongClock) && !draining)
        if (fit.length === 0) {
          kept.push(brokerName)
          continue
        }
        const isUnknown = node.clientsNeedMs === undefined || timers.now() - this.startMs > CONTROLLER_PATIENCE_MS
        const to = fit.find(({ inSync }) => inSync)?.id
        if (to !== undefined && isUnknown && !master!.draining)
          await this.controller.handOver(brokerName, { ...where, to })
        this.#lastLedMs = timers.now()
      }
      if (isOwn(master) || (master?.alive && node.leads.includes(brokerName))) return `another master of ${brokerName}`
      const joining = replicas.find(each => !isOwn(each) && this.#isExpected(brokerName, each) && !each.inSync)
      if (joining !== undefined && master?.alive)
        return `${joining.address} to be in sync with the master of ${brokerName}`
    }
    const clientsNeedMs = node.clientsNeedMs ?? this.#lastLedMs + ROUTE_REFRESH_MS - timers.now()
    if (kept.length === 0 && clientsNeedMs > 0) return "Apache's clients to refresh their routes"
    const stays = (each: Replica): boolean => !isOwn(each) && each.alive && !each.standby && !each.draining
    const tooFewReplicas = groups
      .filter(
        ({ brokerName, replicas }) =>
          !kept.includes(brokerName) && replicas.filter(stays).length < node.minInSyncReplicas
      )
      .map(({ brokerName }) => brokerName)
    return { ...this.#result(kept), ...(tooFewReplicas.length > 0 && { tooFewReplicas }) }
  }

  #isExpected(brokerName: string, { id, alive }: Replica): boolean {
    return alive && this.#complete.has(`${brokerName} ${id}`)
  }

  /** None if the controllers have no leader, because then nobody can be elected. */
  async #groups({ brokerNames }: DrainedNode, where: Where): Promise<ReplicaGroup[]> {
    const groups = await this.controller.groups(brokerNames, where).catch((error: unknown) => {
      if (error instanceof RouteError) return []
      throw error
    })
    for (const { brokerName, replicas } of groups)
      for (const { id } of replicas.filter(({ eligible }) => eligible)) this.#complete.add(`${brokerName} ${id}`)
    return groups
  }

  #result(kept: readonly string[]): DrainResult {
    return { handedOver: [...this.#led].filter(name => !kept.includes(name)).toSorted(), kept }
  }
}

async function askNode(requests: AdminRequests, address: string, options: AdminCallOptions): Promise<DrainedNode> {
  const { body } = await requests.invoke(address, RequestCode.DRAIN_NODE, {}, options)
  const node = ResponseBody.parse('the state of the drain', body)
  const replicas = node.objects('replicas')
  return {
    controllers: node.texts('controllers'),
    brokerNames: replicas.map(each => each.text('brokerName')),
    addresses: replicas.map(each => each.text('address')),
    leads: replicas.filter(each => each.flag('isMaster')).map(each => each.text('brokerName')),
    ...node.numbers(['clientsNeedMs', 'minInSyncReplicas'])
  }
}

/** The node that is being upgraded runs an earlier release. */
async function surveyOlderNode(
  requests: AdminRequests,
  controller: Controller,
  address: string,
  options: AdminCallOptions
): Promise<DrainedNode> {
  const { body } = await orIfUnsupported(requests.invoke(address, RequestCode.GET_BROKER_CONFIG, {}, options), () => {
    throw new InvalidArgumentError(`${address} is not a broker; name the broker's port, which is 10911 by default`)
  })
  const {
    brokerName = address,
    brokerId,
    brokerIP1,
    listenPort,
    advertisedPort,
    ...others
  } = parseProperties(body.toString())
  const controllers = (others['enableControllerMode'] === 'true' && others['controllerAddr']?.split(';')) || []
  const own = brokerIP1 === undefined ? address : `${brokerIP1}:${advertisedPort ?? listenPort}`
  const [groups, statuses] = await Promise.all([
    requests.replicaGroupsOf(address, options),
    controller.controllers({ ...options, controllers })
  ])
  return {
    controllers,
    brokerNames: groups.length > 0 ? groups : [brokerName],
    addresses: statuses.find(({ brokers }) => brokers?.includes(own))?.brokers ?? [own],
    leads: controllers.length === 0 && (brokerId ?? '0') === '0' ? [brokerName] : [],
    clientsNeedMs: undefined,
    minInSyncReplicas: Number(others['minInSyncReplicas'] ?? 1)
  }
}
