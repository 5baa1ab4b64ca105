/** Asks brokers which master keeps the state of their cluster, and compares their copies with it. */
import { NotSupportedError, toError } from '../../errors.js'
import type { ChangeReport, Members, ReplicaStanding } from '../../remoting/bodies.js'
import { Operation } from '../../remoting/request-code.js'
import type { RemotingCommand } from '../../remoting/types.js'
import { parseBody } from '../../route/fast-json.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'

/** For a replica that its controller takes for dead, so that it does not hold up every change. */
const DEAD_TIMEOUT_MS = 500

/** What to do about a node from before 0.6.0. */
export const STEPS_BELOW_FLOOR = 'upgrade every node to 0.6.0 first, or stop all nodes and start them on this release'

/** A node is of a release that knows no keeper. */
export class BelowFloorError extends NotSupportedError {
  constructor(address: string) {
    super(
      `the broker at ${address} runs a release before 0.6.0, which has no state of the cluster; ${STEPS_BELOW_FLOOR}`
    )
  }
}

/**
 * A broker that lacks a change of the cluster's users, policies, quotas or settings. It keeps serving with those that
 * it has.
 */
export interface OutdatedBroker {
  readonly brokerName: string
  /** `host:port` */
  readonly address: string
  /** Why it could not be compared with the cluster. Without this, it is known to differ. */
  readonly error?: string
}

/**
 * An entry in which a set of nodes differed from the cluster when it was upgraded. The set keeps its own version until
 * one is chosen.
 */
export interface Difference {
  /** `User:name` for a user with its policies, or `Quota:User:name`, `Quota:Topic:name` or `Quota:Default`. */
  readonly entry: string
  /** The name of the set's first broker. */
  readonly set: string
}

/** The replica group that keeps the state, as its master describes it. */
export interface Keeper {
  readonly name: string
  /** The names of the brokers that have its state, its own included. */
  readonly brokerNames: readonly string[]
  /** The name of its set, for each broker of an additional node set. */
  readonly sets: Readonly<Record<string, string>>
  /** All replicas that its controllers know, which includes those that are down and those of other brokers. */
  readonly replicas: readonly (BrokerAt & { readonly isAlive: boolean })[]
  readonly differences: readonly Difference[]
  /** What a broker compares its copy with. */
  readonly digests: Readonly<Record<string, string | undefined>>
}

/** How the replicas of a keeper's brokers stand. */
export interface Comparison {
  readonly outdated: readonly OutdatedBroker[]
  /** Apache's brokers, which copy nothing. */
  readonly foreign: readonly BrokerAt[]
}

/** What the keeper says about a change that it has confirmed. */
export interface Report extends Comparison {
  /** The names of the brokers that have its state, its own included. */
  readonly brokerNames: readonly string[]
  /** The replicas that are down, of brokers that keep their own state. */
  readonly unreached: readonly BrokerAt[]
}

/** The report in the response to a change. Apache's brokers and those before 0.7.0 give none. */
export function reportIn(response: RemotingCommand | void): Report | undefined {
  if (response === undefined || response.body.length === 0) return undefined
  const { groups, replicas } = parseBody<ChangeReport>(response.body, 'the report on a change')
  const withStanding = (wanted: ReplicaStanding['standing']): BrokerAt[] =>
    replicas.filter(({ standing }) => standing === wanted).map(brokerIn)
  const unknown = replicas.flatMap(each =>
    each.standing === 'unknown' ? [{ ...brokerIn(each), error: each.error }] : []
  )
  return {
    brokerNames: groups,
    outdated: [...withStanding('outdated'), ...unknown],
    foreign: withStanding('foreign'),
    unreached: withStanding('unreached')
  }
}

function brokerIn({ brokerName, address }: ReplicaStanding): BrokerAt {
  return { brokerName, address }
}

/**
 * The keeper that a broker reaches; undefined for a broker that does not know the request, such as Apache's.
 *
 * @throws BelowFloorError
 */
export async function keeperOf(
  requests: AdminRequests,
  address: string,
  options: AdminCallOptions
): Promise<Keeper | undefined> {
  const fields = { withMembers: true }
  const { extFields, body } = await requests.perform(address, Operation.GetStateDigests, { fields }, options)
  const { group: name, epoch, digest, sharedDigest } = extFields
  if (name === undefined) return undefined
  if (sharedDigest === undefined) throw new BelowFloorError(address)
  const digests = { epoch, digest, sharedDigest }
  const { groups, sets, replicas, differences } = parseBody<Members>(body, 'the members of the cluster')
  return { name, brokerNames: groups, sets, replicas, differences, digests }
}

/**
 * Compares all replicas with their keeper. One that differs first tries for 2 s to get the state. It never rejects.
 *
 * @param registered the replicas that a name server lists. With fixed roles no controller knows them
 * @param options with `awaitsDead`, a replica that is only cut off from its controller has the time to say that it
 * differs
 */
export async function compareWith(
  requests: AdminRequests,
  keeper: Keeper,
  registered: readonly BrokerAt[],
  options: AdminCallOptions & { readonly awaitsDead?: boolean }
): Promise<Comparison> {
  const followers = [...registered, ...keeper.replicas].filter(({ brokerName }) =>
    keeper.brokerNames.includes(brokerName)
  )
  const replicas = new Map(followers.map(({ brokerName, address }) => [address, brokerName]))
  // A replaced machine leaves a dead replica at the address of a live one.
  const isDead = (address: string): boolean => {
    const known = keeper.replicas.filter(each => each.address === address)
    return known.length > 0 && !known.some(({ isAlive }) => isAlive)
  }
  const ask = async (address: string): Promise<RemotingCommand> => {
    const isBrief = options.awaitsDead !== true && isDead(address)
    const limits = { ...requests.limits(options), ...(isBrief && { timeoutMs: DEAD_TIMEOUT_MS }) }
    const { code, fields } = Operation.CompareState
    return requests.instance.brokerApi.invoke(address, code, { ...fields, ...keeper.digests }, limits)
  }
  const brokers = Array.from(replicas, ([address, brokerName]) => ({ brokerName, address }))
  const results = await Promise.allSettled(brokers.map(({ address }) => ask(address)))
  const outdated: OutdatedBroker[] = []
  const foreign: BrokerAt[] = []
  for (const [at, result] of results.entries()) {
    const broker = brokers[at]!
    if (result.status === 'rejected') {
      outdated.push({ ...broker, error: toError(result.reason).message })
      continue
    }
    const { isCurrent, keeper: followed } = result.value.extFields
    if (isCurrent === undefined) foreign.push(broker)
    else if (followed === undefined) outdated.push({ ...broker, error: new BelowFloorError(broker.address).message })
    else if (isCurrent !== 'true') outdated.push(broker)
  }
  return { outdated, foreign }
}
