import { BrokerError, NotSupportedError, toError } from '../../errors.js'
import { RequestCode } from '../../remoting/request-code.js'
import type { ControllerStatus } from './failover-state.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'

interface Report {
  readonly status: ControllerStatus
  /** Its position in `peers`. */
  readonly index?: number
  readonly peers?: readonly string[]
  /** Whether an operator has changed the peers. Their addresses are then the same for all. */
  readonly hasChangedPeers?: boolean
}

/** The controllers at these addresses, and their other peers. Empty if none of the servers that respond runs a controller. */
export async function surveyControllers(
  requests: AdminRequests,
  addresses: readonly string[],
  options: AdminCallOptions
): Promise<ControllerStatus[]> {
  const ask = async (some: readonly string[]): Promise<Report[]> =>
    (await Promise.all(some.map(address => reportOf(requests, address, options)))).filter(each => each !== undefined)
  const reports = await ask(addresses)
  if (reports.every(({ status }) => status.state === 'unreachable')) return []
  const changed = reports.filter(report => report.hasChangedPeers)
  const current = (changed.find(({ status }) => status.hasQuorum) ?? changed[0])?.peers
  if (current !== undefined) {
    // The given addresses may be outdated: one that does not respond and is not a peer is not a controller.
    const running = reports.filter(({ status }) => status.state !== 'unreachable' || current.includes(status.address))
    const isKnown = (peer: string): boolean =>
      running.some(({ status, peers, index = -1 }) => status.address === peer || peers?.[index] === peer)
    return [...running, ...(await ask(current.filter(peer => !isKnown(peer))))].map(({ status }) => status)
  }
  // Nodes may know each other by other addresses than clients do, so peers are compared by position.
  const peers = reports.find(report => report.peers !== undefined)?.peers ?? []
  const isListed = (peer: string, at: number): boolean =>
    addresses.includes(peer) || reports.some(({ index }) => index === at)
  if (reports.length < peers.length) reports.push(...(await ask(peers.filter((peer, at) => !isListed(peer, at)))))
  return reports.map(({ status }) => status)
}

/**
 * The names of the replica groups that the leader knows, or without one, those that any controller knows. It is empty
 * for Apache's controllers and those of earlier releases, which cannot list their groups.
 */
export async function groupNames(
  requests: AdminRequests,
  addresses: readonly string[],
  options: AdminCallOptions
): Promise<string[]> {
  const responses = addresses.map(address => controllerAt(requests, address, options))
  // A frozen controller must not delay this.
  const claims = responses.map(async response => {
    const status = await response
    return status?.state === 'leader' && status.hasQuorum ? [status] : Promise.reject()
  })
  const statuses = await Promise.any(claims).catch(() => Promise.all(responses))
  return [...new Set(statuses.flatMap(status => status?.brokerNames ?? []))]
}

/**
 * A controller's problem, for a cluster that has a leader. The controller itself cannot tell joining, or being cut off, from the loss of
 * a majority, so it advises a recovery, which would give up the other nodes' data.
 */
export function problemUnder(
  leader: ControllerStatus,
  { address, state, problem }: ControllerStatus
): string | undefined {
  const isCatchingUp = state === 'learner' || (state === 'follower' && leader.joining?.includes(address))
  if (isCatchingUp) return undefined
  const sentences = problem?.split('. ').filter(sentence => !sentence.includes('peers recover'))
  return sentences?.join('. ') || undefined
}

/** `undefined` if the server there runs no controller. */
export async function controllerAt(
  requests: AdminRequests,
  address: string,
  options: AdminCallOptions
): Promise<ControllerStatus | undefined> {
  return (await reportOf(requests, address, options))?.status
}

async function reportOf(
  requests: AdminRequests,
  address: string,
  options: AdminCallOptions
): Promise<Report | undefined> {
  try {
    return await statusOf(requests, address, options).catch((error: unknown) => {
      // A name server of an earlier release asks for credentials before it finds the request unknown.
      if (error instanceof NotSupportedError || error instanceof BrokerError)
        return metadataOf(requests, address, options)
      throw error
    })
  } catch (error) {
    if (options.signal?.aborted === true) throw error
    if (error instanceof NotSupportedError || error instanceof BrokerError) return undefined
    return {
      status: { address, state: 'unreachable', hasQuorum: false, clusterId: undefined, problem: toError(error).message }
    }
  }
}

async function statusOf(requests: AdminRequests, address: string, options: AdminCallOptions): Promise<Report> {
  const report = await requests.call(address, RequestCode.CONTROLLER_GET_STATUS, {}, options)
  const { state, hasQuorum, peers, refusals, configuredPeers: configured, joining, brokerNames } = report
  const [clusterId, problem, index] = [report.clusterId ?? undefined, report.problem ?? undefined, report.index ?? -1]
  const status = { address, state, hasQuorum, clusterId, problem, refusals }
  if (configured.length === 0) return { status, index, peers }
  return {
    status: {
      ...status,
      peers,
      joining,
      hasOutdatedPeers: configured.length !== peers.length || configured.some(peer => !peers.includes(peer)),
      brokers: report.isOpening ? undefined : report.brokers,
      brokerNames
    },
    index,
    peers,
    hasChangedPeers: report.hasChangedPeers
  }
}

async function metadataOf(requests: AdminRequests, address: string, options: AdminCallOptions): Promise<Report> {
  const { extFields } = await requests.invoke(address, RequestCode.CONTROLLER_GET_METADATA_INFO, {}, options)
  const state = extFields['isLeader'] === 'true' ? 'leader' : 'follower'
  const hasQuorum = state === 'leader' || Boolean(extFields['controllerLeaderAddress'])
  return { status: { address, state, hasQuorum, clusterId: undefined, problem: undefined } }
}
