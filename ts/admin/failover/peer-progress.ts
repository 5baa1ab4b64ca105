import { MASTER_ID, parseClusterInfo } from '../../route/topic-route-data.js'
import { RequestCode } from '../../remoting/request-code.js'
import { problemUnder } from './controllers.js'
import type { ControllerStatus, ReplicaGroup } from './failover-state.js'
import { groupGaps } from './node-layout.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { ResponseBody } from '../requests/response-body.js'

/** A replica that is copying its master's log. */
export interface LogCopy {
  readonly brokerName: string
  /** `host:port` of the replica. */
  readonly address: string
  readonly copiedBytes: number
  /** The size of the master's log, which grows meanwhile. */
  readonly totalBytes: number
}

/** What a change of the peers waits for. */
export interface PeerProgress {
  /** It continues the words "waiting for". */
  readonly waitingFor: string
  /** The replicas that are not in sync yet, while it waits for them. */
  readonly copies: readonly LogCopy[]
}

/** The cluster at one moment. */
export interface ClusterView {
  readonly leader: ControllerStatus
  /** By the address in the leader's peers. */
  readonly peers: ReadonlyMap<string, ControllerStatus>
  readonly groups: readonly ReplicaGroup[]
}

export function waitingFor(what: string): PeerProgress {
  return { waitingFor: what, copies: [] }
}

/** What keeps these peers from voting, being in sync in every group and serving routes; `undefined` if nothing does. */
export async function progressOf(
  requests: AdminRequests,
  { leader, peers, groups }: ClusterView,
  addresses: readonly string[],
  options: AdminCallOptions
): Promise<PeerProgress | undefined> {
  for (const address of addresses) {
    const peer = peers.get(address)
    if (peer === undefined) return waitingFor(`${address} to be a peer`)
    const votes = (peer.state === 'leader' || peer.state === 'follower') && !leader.joining?.includes(address)
    if (!votes || !peer.hasQuorum) {
      // An empty node advises the very change that is under way.
      const isEmpty = peer.state === 'waiting' && peer.clusterId === undefined
      const why = isEmpty ? 'it is joining; if that lasts, run `doctor`' : problemUnder(leader, peer)
      return waitingFor(`the controller at ${address} to vote (${why ?? 'it is catching up'})`)
    }
    if (peer.brokers === undefined) return waitingFor(`the node at ${address} to open its store`)
  }
  const gap = groupGaps([...peers.values()], groups).find(({ address }) => addresses.includes(address))
  if (gap !== undefined)
    return waitingFor(`the node at ${gap.address} to run ${gap.brokerNames.join(', ')} (${gap.remedy})`)
  const copies: Promise<LogCopy>[] = []
  for (const broker of addresses.flatMap(address => peers.get(address)!.brokers!)) {
    const group = groups.find(({ replicas }) => replicas.some(({ address, alive }) => alive && address === broker))
    if (group === undefined) {
      const refusal = leader.refusals?.find(why => why.includes(broker))
      return waitingFor(`the broker at ${broker} to register${refusal === undefined ? '' : ` (${refusal})`}`)
    }
    const { brokerName, master, replicas, noMasterCause = 'its master is down' } = group
    if (master?.alive !== true) return waitingFor(`a master of ${brokerName} (${noMasterCause})`)
    if (!replicas.some(({ address, alive, inSync }) => alive && inSync && address === broker))
      copies.push(copyOf(requests, brokerName, master.address, broker, options))
  }
  if (copies.length > 0) return { waitingFor: 'the replicas to copy the log', copies: await Promise.all(copies) }
  for (const address of addresses.filter(each => peers.get(each)!.brokers!.length > 0)) {
    const { body } = await requests.invoke(address, RequestCode.GET_BROKER_CLUSTER_INFO, {}, options)
    const listed = new Set(parseClusterInfo(body).map(({ brokerAddrs }) => brokerAddrs.get(MASTER_ID)))
    const own = new Set([...peers.values()].flatMap(peer => peer.brokers ?? []))
    const missing = groups.find(({ master }) => master?.alive && own.has(master.address) && !listed.has(master.address))
    if (missing !== undefined)
      return waitingFor(`the name server at ${address} to get the routes of ${missing.brokerName}`)
  }
  return undefined
}

async function copyOf(
  requests: AdminRequests,
  brokerName: string,
  master: string,
  address: string,
  options: AdminCallOptions
): Promise<LogCopy> {
  const [source, copy] = await Promise.all([logOf(requests, master, options), logOf(requests, address, options)])
  const totalBytes = source.end - source.start
  return { brokerName, address, copiedBytes: Math.min(totalBytes, Math.max(0, copy.end - source.start)), totalBytes }
}

/** The commit log of one broker process. `lastTimestamp` is 0 if it is empty, or the broker does not report it. */
export async function logOf(
  requests: AdminRequests,
  address: string,
  options: AdminCallOptions
): Promise<{ start: number; end: number; lastTimestamp: number }> {
  const { body } = await requests.invoke(address, RequestCode.GET_BROKER_RUNTIME_INFO, {}, options)
  const table = ResponseBody.parse('the runtime information', body).object('table')
  return {
    start: table.number('commitLogMinOffset'),
    end: table.number('commitLogMaxOffset'),
    lastTimestamp: table.number('latestMessageTimeStamp')
  }
}
