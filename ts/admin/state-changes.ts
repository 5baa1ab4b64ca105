/**
 * Brings a change of users, quotas or settings to all chosen brokers. A cluster of this package takes it once, at its keeper. Apache's
 * brokers, separate brokers and earlier releases each have their own state, and get the change one by one.
 */
import { toError } from '../errors.js'
import { MASTER_ID } from '../route/topic-route-data.js'
import { whileMasterMoves } from './moving-master.js'
import type { AdminRequests, BrokerAt, BrokerChoice } from './requests.js'
import { isNativeBroker } from './runtime-info.js'
import { type Keeper, type OutdatedBroker, compareWith, keeperOf } from './state-copies.js'

/** The result of a change. It includes `void`, so that a program may go on returning it as a `Promise<void>`. */
export type StateChange = void & {
  /** The brokers that lack the change, or did not respond. Those that follow the cluster copy it as soon as a link to them works. */
  readonly outdatedBrokers: readonly OutdatedBroker[]
}

export function stateChange(outdatedBrokers: readonly OutdatedBroker[]): StateChange {
  return { outdatedBrokers } as StateChange
}

/** The requests of a change. */
export interface Change {
  /** Whether earlier releases pass it on to their slaves and replica groups, as they do with users. */
  readonly isOfUsers?: boolean
  /** With `false`, no keeper stores it, and every replica gets it by itself. */
  readonly isKept?: boolean
  /** Has to be safe to repeat. */
  toMaster(master: BrokerAt, isRepeat: boolean): Promise<unknown>
  /** For a replica that does not copy the change. It may be a master. */
  toReplica(replica: Replica): Promise<unknown>
}

/** A registered process. */
export interface Replica extends BrokerAt {
  readonly isMaster: boolean
}

/** The chosen brokers, as one name server lists them. A broker that is chosen by its address is its own master, and needs no name server. */
interface Chosen {
  readonly names: readonly string[]
  readonly masters: readonly BrokerAt[]
  readonly registered: readonly Replica[]
}

/** What a broker has said about its keeper. */
interface Found {
  readonly master: BrokerAt
  readonly keeper?: Keeper | undefined
  readonly error?: Error
}

/** @throws the first error of a broker that lacks the change for good, which names all such brokers if others have it */
export async function changeState(requests: AdminRequests, change: Change, where: BrokerChoice): Promise<StateChange> {
  const chosen = await choose(requests, where)
  const keeps = (keeper: Keeper | undefined): keeper is Keeper =>
    keeper !== undefined && change.isKept !== false && (change.isOfUsers === true || !keeper.isOfEarlierRelease)
  // A set that is down or cut off must neither delay nor fail a revocation.
  const found = chosen.names.length > 1 ? await findKeepers(requests, chosen.masters, chosen.names, where) : []
  const keepers = found.map(({ keeper }) => keeper).filter(keeps)
  const names = new Set(chosen.names.map(name => keepers.find(it => it.brokerNames.includes(name))?.name ?? name))

  const failures = new Map<string, Error>()
  const confirmed: BrokerAt[] = []
  const toMaster = (name: string): Promise<void> =>
    whileMasterMoves(requests.limits(where), async isRepeat => {
      const known = isRepeat ? undefined : chosen.masters.find(({ brokerName }) => brokerName === name)
      const master = known ?? (await requests.broker(name, where))
      await change.toMaster(master, isRepeat)
      confirmed.push(master)
    })
  await Promise.all([...names].map(name => toMaster(name).catch(error => void failures.set(name, toError(error)))))
  if (confirmed.length === 0) throw failures.values().next().value

  const outdated: OutdatedBroker[] = []
  const uncopied: Replica[] = []
  const compared = new Set<string>()
  const confirmedNames = confirmed.map(({ brokerName }) => brokerName)
  for (const { master, keeper, error } of await findKeepers(requests, confirmed, confirmedNames, where)) {
    const slaves = chosen.registered.filter(it => it.brokerName === master.brokerName && it.address !== master.address)
    if (!keeps(keeper)) {
      // An error says nothing about the release: the caller may only lack the permission to ask.
      const mayBeCopied = change.isOfUsers === true || (error !== undefined && change.isKept !== false)
      const isCopied = mayBeCopied && slaves.length > 0 && (await isNative(requests, master, where))
      if (!isCopied) uncopied.push(...slaves)
      else if (error !== undefined) outdated.push(...slaves.map(slave => unknown(slave, error)))
    } else if (!compared.has(keeper.name)) {
      compared.add(keeper.name)
      const comparison = await compareWith(requests, keeper, chosen.registered, where)
      const others = [...comparison.foreign, ...(change.isOfUsers ? [] : comparison.earlier)]
      outdated.push(...comparison.outdated, ...(where.brokers === undefined ? unreached(keeper, chosen) : []))
      uncopied.push(...chosen.registered.filter(it => others.some(({ address }) => address === it.address)))
      // A master that could not pass the change on gets it from the keeper.
      for (const name of keeper.brokerNames) failures.delete(name)
    }
  }
  await Promise.all(
    uncopied.map(replica =>
      change.toReplica(replica).catch(error => void failures.set(replica.address, toError(error)))
    )
  )
  const [error] = failures.values()
  if (error === undefined) return stateChange(outdated)
  const addressOf = (name: string): string => chosen.masters.find(it => it.brokerName === name)?.address ?? name
  const addresses = new Set([...Array.from(failures.keys(), addressOf), ...outdated.map(({ address }) => address)])
  error.message += `; the change was applied on all brokers except ${[...addresses].join(', ')}`
  throw error
}

/** The keepers of the chosen brokers, and the brokers that lack their state or could not be asked. */
export async function surveyState(
  requests: AdminRequests,
  where: BrokerChoice
): Promise<{ keepers: Keeper[]; outdated: () => Promise<OutdatedBroker[]> }> {
  const { names, masters, registered } = await choose(requests, where, true)
  const found = await findKeepers(requests, masters, names, where)
  const keepers = [...new Map(found.flatMap(({ keeper }) => (keeper ? [[keeper.name, keeper]] : []))).values()]
  const outdated = async (): Promise<OutdatedBroker[]> => {
    const options = { signal: where.signal, awaitsDead: true }
    const comparisons = await Promise.all(keepers.map(keeper => compareWith(requests, keeper, registered, options)))
    const all = comparisons.flatMap(comparison => comparison.outdated)
    for (const { master, error } of found) {
      const replicas = registered.filter(({ brokerName }) => brokerName === master.brokerName)
      const isCompared = keepers.some(({ brokerNames }) => brokerNames.includes(master.brokerName))
      if (error !== undefined && !isCompared && replicas.length > 1 && (await isNative(requests, master, where)))
        all.push(...replicas.map(replica => unknown(replica, error)))
    }
    where.signal?.throwIfAborted()
    return all
  }
  return { keepers, outdated }
}

/** @param isOfAllClusters whether all clusters are meant if none is named */
async function choose(requests: AdminRequests, where: BrokerChoice, isOfAllClusters = false): Promise<Chosen> {
  const { brokers, cluster } = where
  const named = brokers === undefined ? undefined : await requests.chosen(where)
  const needsNoNameServer = named?.every(({ brokerName, address }) => brokerName === address)
  const listing =
    named !== undefined || (isOfAllClusters && cluster === undefined)
      ? requests.allBrokers(where)
      : requests.cluster(where)
  const all = needsNoNameServer ? await listing.catch(() => []) : await listing
  const registered = all.flatMap(({ brokerName, brokerAddrs }) =>
    Array.from(brokerAddrs, ([id, address]) => ({ brokerName, address, isMaster: id === MASTER_ID }))
  )
  const masters = named ?? registered.filter(({ isMaster }) => isMaster)
  return { names: (named ?? all).map(({ brokerName }) => brokerName), masters, registered }
}

/** Asks all `masters` at once, and resolves as soon as the keepers of all `names` are known. It never rejects. */
function findKeepers(
  requests: AdminRequests,
  masters: readonly BrokerAt[],
  names: readonly string[],
  where: BrokerChoice
): Promise<Found[]> {
  const found: Found[] = []
  const isKnown = (name: string): boolean => found.some(({ keeper }) => keeper?.brokerNames.includes(name))
  return new Promise(resolve => {
    const add = (each: Found): void => {
      found.push(each)
      if (found.length === masters.length || names.every(isKnown)) resolve([...found])
    }
    if (masters.length === 0) resolve([])
    for (const master of masters) {
      keeperOf(requests, master.address, where).then(
        keeper => add({ master, keeper }),
        error => add({ master, error: toError(error) })
      )
    }
  })
}

/** The replicas of brokers that keep their own state and are down, such as a set of an earlier release. Only the controllers know them. */
function unreached(keeper: Keeper, { names }: Chosen): OutdatedBroker[] {
  const error = new Error("it is down and does not follow the cluster's state yet, so repeat the change when it runs")
  const missed = keeper.replicas.filter(({ brokerName }) => ![...keeper.brokerNames, ...names].includes(brokerName))
  return missed.filter(({ isAlive }) => !isAlive).map(replica => unknown(replica, error))
}

/** A broker that does not respond counts as this package's. */
async function isNative(requests: AdminRequests, { address }: BrokerAt, where: BrokerChoice): Promise<boolean> {
  return requests.runtimeOf(address, where).then(isNativeBroker, () => true)
}

function unknown({ brokerName, address }: BrokerAt, error: Error): OutdatedBroker {
  return { brokerName, address, error: error.message }
}
