import { ConnectionError, InvalidArgumentError, TimeoutError } from '../../errors.js'
import type { OtherGroup, SurvivingGroup } from '../../remoting/bodies.js'
import { RequestCode } from '../../remoting/request-code.js'
import { logOf } from './peer-progress.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { ResponseBody } from '../requests/response-body.js'

/** What the survivor has of one replica group. */
export interface SurvivingReplica {
  readonly brokerName: string
  readonly id: number
  /** `host:port` */
  readonly address: string
  /**
   * Whether it had every acknowledged message when its controller last heard from the others. What they acknowledged after that,
   * without this node, is lost in any case.
   */
  readonly complete: boolean
  /** The last master epoch in its log. */
  readonly epoch: number
  /** The end of its commit log, in bytes. */
  readonly logEnd: number
  /** When its last message or change was stored, in milliseconds since 1970; 0 if there is none. */
  readonly lastMessageTimestamp: number
  /** The replicas that are given up. Messages that only they have are lost. */
  readonly lostReplicas: readonly { readonly id: number; readonly address: string; readonly complete: boolean }[]
}

/** What a recovery from one node keeps, and what it gives up. */
export interface RecoveryPlan {
  /** `host:port` of the survivor's name server. */
  readonly address: string
  /** The cluster's id until now. Directories that have it are refused afterwards, except the survivor's. */
  readonly clusterId: string
  /** The other peers, which have to run with empty directories. */
  readonly lostPeers: readonly string[]
  readonly replicas: readonly SurvivingReplica[]
  /**
   * Replicas that do not respond, of the groups that have none on this node. If one became master after the node last heard from
   * the others, what only it has is lost.
   */
  readonly silentReplicas: readonly { readonly brokerName: string; readonly id: number; readonly address: string }[]
  /** What the recovery would wait for now. */
  readonly waitingFor: string | undefined
}

export async function planRecovery(
  requests: AdminRequests,
  address: string,
  options: AdminCallOptions
): Promise<RecoveryPlan> {
  const status = await requests.call(address, RequestCode.CONTROLLER_RECOVER, { body: {} }, options)
  const { clusterId, lostPeers, groups, otherGroups } = status
  return {
    address,
    clusterId,
    lostPeers,
    replicas: await Promise.all(groups.map(group => survivorOf(requests, group, options))),
    silentReplicas: (await Promise.all(otherGroups.map(group => silentReplicasOf(requests, group, options)))).flat(),
    waitingFor: status.waitingFor ?? undefined
  }
}

async function survivorOf(
  requests: AdminRequests,
  { brokerName, survivor: id, address, masterEpoch, replicas }: SurvivingGroup,
  options: AdminCallOptions
): Promise<SurvivingReplica> {
  const log = await logOf(requests, address, options)
  const epoch = await lastEpochOf(requests, address, options)
  const own = replicas.find(each => each.id === id)
  if (own === undefined || epoch > masterEpoch) throw missedElection(brokerName, id, epoch)
  return {
    brokerName,
    id,
    address,
    complete: own.complete,
    epoch,
    logEnd: log.end,
    lastMessageTimestamp: log.lastTimestamp,
    lostReplicas: replicas.filter(each => each !== own)
  }
}

async function silentReplicasOf(
  requests: AdminRequests,
  { brokerName, masterEpoch, replicas }: OtherGroup,
  options: AdminCallOptions
): Promise<RecoveryPlan['silentReplicas']> {
  const checked = replicas.map(async ({ id, address }) => {
    const epoch = await lastEpochOf(requests, address, options).catch((error: unknown) => {
      if (!(error instanceof ConnectionError || error instanceof TimeoutError)) throw error
    })
    if (epoch === undefined) return [{ brokerName, id, address }]
    if (epoch > masterEpoch) throw missedElection(brokerName, id, epoch)
    return []
  })
  return (await Promise.all(checked)).flat()
}

async function lastEpochOf(requests: AdminRequests, address: string, options: AdminCallOptions): Promise<number> {
  const { body } = await requests.invoke(address, RequestCode.GET_BROKER_EPOCH_CACHE, {}, options)
  return ResponseBody.parse('the epochs', body).objects('epochList').at(-1)?.number('epoch') ?? 0
}

function missedElection(brokerName: string, id: number, epoch: number): InvalidArgumentError {
  return new InvalidArgumentError(
    `the controller of this node does not know replica ${id} of ${brokerName} in epoch ${epoch}, so it could elect one that lacks messages: recover from another node, or found a new cluster from that replica's store (docs/operate/membership.md#found-a-new-cluster-from-a-store)`
  )
}
