/** Drains a node and waits for the result. The controller moves the node's masters, and the node reports how long clients still need it. */
import { InvalidArgumentError, RouteError, TimeoutError, quoted } from '../../errors.js'
import { span } from '../../format.js'
import { NativeDrain, controllersSuffice, replicasSuffice } from '../../native.js'
import { RequestCode } from '../../remoting/request-code.js'
import { pause, timers } from '../../timers.js'
import type { ControllerStatus, ReplicaGroup } from './failover-state.js'
import { parseProperties } from '../requests/properties.js'
import { type AdminCallOptions, type AdminRequests, orIfUnsupported } from '../requests/requests.js'

const DEFAULT_TIMEOUT_MS = 60_000
/** The pause between two looks at the cluster. */
const POLL_MS = 100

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
  /**
   * Set if the stop would leave these brokers too few in-sync replicas or controllers, so that their sends fail too.
   */
  readonly tooFewReplicas?: readonly string[]
}

type Where = AdminCallOptions & { readonly controllers: readonly string[] }

/** The calls to the controller. */
interface Controller {
  groups(names: readonly string[], where: Where): Promise<ReplicaGroup[]>
  controllers(where: Where): Promise<ControllerStatus[]>
  handOver(brokerName: string, where: Where & { readonly to: number }): Promise<unknown>
}

/** What a node reports about its drain. */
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
  const [progress, startMs] = [new NativeDrain(), timers.now()]
  for (let reported: string | undefined; ; await pause(POLL_MS)) {
    const node = await orIfUnsupported(askNode(requests, address, { signal }), () =>
      surveyOlderNode(requests, controller, address, { signal })
    )
    const where = { controllers: node.controllers, signal }
    const groups = await groupsOf(node, controller, where)
    const { drained, awaited, handOver } = progress.step(node, groups, timers.now() - startMs)
    if (handOver !== undefined) await controller.handOver(handOver.brokerName, { ...where, to: handOver.to })
    let outcome: DrainResult | string = drained ?? awaited!
    if (typeof outcome !== 'string' && node.controllers.length > 0)
      outcome = judgeStop(node, groups, await controller.controllers(where), outcome)
    if (typeof outcome !== 'string') return outcome
    if (timers.now() - startMs >= timeoutMs)
      throw new TimeoutError(`${address} is not drained after ${span(timeoutMs)} of waiting for ${outcome}`, timeoutMs)
    if (outcome !== reported) onProgress?.(outcome)
    reported = outcome
  }
}

/** None if the controllers have no leader, because then nobody can be elected. */
async function groupsOf({ brokerNames }: DrainedNode, controller: Controller, where: Where): Promise<ReplicaGroup[]> {
  if (where.controllers.length === 0) return []
  try {
    return await controller.groups(brokerNames, where)
  } catch (error) {
    if (error instanceof RouteError) return []
    throw error
  }
}

/** Completes the result by the rule of `ready`, or says which node has to catch up first. */
function judgeStop(
  node: DrainedNode,
  groups: readonly ReplicaGroup[],
  controllers: readonly ControllerStatus[],
  result: DrainResult
): DrainResult | string {
  const lacking = new Set<string>()
  for (const { brokerName, replicas } of groups) {
    const others = replicas.filter(({ address, standby }) => !node.addresses.includes(address) && !standby)
    const members = others.filter(({ inSync }) => inSync)
    if (replicasSuffice(members, node.minInSyncReplicas)) continue
    const behind = others.find(({ alive, inSync, draining }) => alive && !inSync && !draining)
    if (behind !== undefined && replicasSuffice(others, node.minInSyncReplicas))
      return `${behind.address} to be in sync with the master of ${brokerName}`
    lacking.add(brokerName)
  }
  const staying = controllers.filter(({ brokers }) => !brokers?.some(address => node.addresses.includes(address)))
  const losesMajority = staying.length < controllers.length && !controllersSuffice(staying)
  const learner = staying.find(({ state }) => state === 'learner')
  if (losesMajority && learner !== undefined) return `the controller at ${learner.address} to catch up`
  const keepsLeader = !losesMajority && controllers.some(({ hasQuorum }) => hasQuorum)
  const tooFewReplicas = node.brokerNames
    .filter(name => !result.kept.includes(name) && (lacking.has(name) || !keepsLeader))
    .toSorted()
  return tooFewReplicas.length > 0 ? { ...result, tooFewReplicas } : result
}

async function askNode(requests: AdminRequests, address: string, options: AdminCallOptions): Promise<DrainedNode> {
  const { replicas, ...node } = await requests.call(address, RequestCode.DRAIN_NODE, {}, options)
  return {
    ...node,
    brokerNames: replicas.map(({ brokerName }) => brokerName),
    addresses: replicas.map(each => each.address),
    leads: replicas.filter(({ isMaster }) => isMaster).map(({ brokerName }) => brokerName)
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
