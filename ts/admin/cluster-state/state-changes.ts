/**
 * Brings a change of users, quotas or settings to all chosen brokers. A cluster of this package takes it once, at its
 * keeper. Apache's brokers, separate brokers and earlier releases each have their own state, and get the change one by
 * one.
 */
import { toError } from '../../errors.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import { whileMasterMoves } from '../requests/moving-master.js'
import type { AdminRequests, BrokerAt, BrokerChoice } from '../requests/requests.js'
import { isNativeBroker } from '../servers/runtime-info.js'
import { type Keeper, type OutdatedBroker, compareWith, keeperOf } from './state-copies.js'

/** The result of a change. It includes `void`, so that a program may go on returning it as a `Promise<void>`. */
export type StateChange = void & {
  /**
   * The brokers that lack the change, or did not respond. Those that follow the cluster copy it as soon as a link to
   * them works.
   */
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

/**
 * The chosen brokers, as one name server lists them. A broker that is chosen by its address is its own master, and
 * needs no name server.
 */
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

/**
 * @throws the first error of a broker that lacks the change for good, which names all such brokers if others have it
 */
export async function changeState(requests: AdminRequests, change: Change, where: BrokerChoice): Promise<StateChange> {
  const delivery = new Delivery(requests, change, where, await choose(requests, where))
  await delivery.followUp(await delivery.toMasters())
  return delivery.result()
}

/** One change on its way. */
class Delivery {
  /** By the name of a broker, or by the address of one replica. */
  readonly #failures = new Map<string, Error>()
  readonly #outdated: OutdatedBroker[] = []

  constructor(
    private readonly requests: AdminRequests,
    private readonly change: Change,
    private readonly where: BrokerChoice,
    private readonly chosen: Chosen
  ) {}

  /** Returns the masters that have confirmed it. @throws the first error if none has */
  async toMasters(): Promise<BrokerAt[]> {
    const { names, masters } = this.chosen
    // A set that is down or cut off must neither delay nor fail a revocation, so only its keeper gets the change.
    const found = names.length > 1 ? await findKeepers(this.requests, masters, names, this.where) : []
    const keepers = found.map(({ keeper }) => keeper).filter(keeper => this.#isKeptBy(keeper))
    const targets = new Set(names.map(name => keepers.find(it => it.brokerNames.includes(name))?.name ?? name))
    const results = await Promise.all([...targets].map(name => this.#noting(name, this.#toMaster(name))))
    const confirmed = results.filter(master => master !== undefined)
    if (confirmed.length === 0) throw this.#failures.values().next().value
    return confirmed
  }

  #toMaster(name: string): Promise<BrokerAt> {
    return whileMasterMoves(this.requests.limits(this.where), async isRepeat => {
      const known = isRepeat ? undefined : this.chosen.masters.find(({ brokerName }) => brokerName === name)
      const master = known ?? (await this.requests.broker(name, this.where))
      await this.change.toMaster(master, isRepeat)
      return master
    })
  }

  /** Waits for the replicas that copy the change from these masters, and sends it to those that do not. */
  async followUp(confirmed: readonly BrokerAt[]): Promise<void> {
    const names = confirmed.map(({ brokerName }) => brokerName)
    const keepers = new Map<string, Keeper>()
    const uncopied: Replica[] = []
    for (const found of await findKeepers(this.requests, confirmed, names, this.where)) {
      if (this.#isKeptBy(found.keeper)) keepers.set(found.keeper.name, found.keeper)
      else uncopied.push(...(await this.#uncopiedSlaves(found)))
    }
    for (const keeper of keepers.values()) uncopied.push(...(await this.#uncopiedFollowers(keeper)))
    await Promise.all(uncopied.map(replica => this.#noting(replica.address, this.change.toReplica(replica))))
  }

  /** For a master without a keeper. If it may have one, its slaves count as outdated instead. */
  async #uncopiedSlaves({ master, error }: Found): Promise<Replica[]> {
    const replicas = this.chosen.registered.filter(({ brokerName }) => brokerName === master.brokerName)
    const slaves = replicas.filter(({ address }) => address !== master.address)
    if (slaves.length === 0 || this.change.isKept === false) return slaves
    const isOurs = await isNative(this.requests, master, this.where)
    // Only a keeper has quotas and settings of the cluster, so a caller that could change them may just not ask for it.
    const areCopied = this.change.isOfUsers ? isOurs === true : error !== undefined && isOurs !== false
    if (!areCopied) return slaves
    if (error !== undefined) this.#outdated.push(...slaves.map(slave => unknown(slave, error)))
    return []
  }

  /** Compares a keeper's brokers with it, and notes those that are outdated. */
  async #uncopiedFollowers(keeper: Keeper): Promise<Replica[]> {
    const { registered } = this.chosen
    const { outdated, foreign, earlier } = await compareWith(this.requests, keeper, registered, this.where)
    this.#outdated.push(...outdated)
    if (this.where.brokers === undefined) this.#outdated.push(...unreached(keeper, this.chosen))
    // A master that could not pass the change on gets it from the keeper.
    for (const name of keeper.brokerNames) this.#failures.delete(name)
    const uncopied = this.change.isOfUsers ? foreign : [...foreign, ...earlier]
    return registered.filter(replica => uncopied.some(({ address }) => address === replica.address))
  }

  /** @throws as {@link changeState} */
  result(): StateChange {
    const [error] = this.#failures.values()
    if (error === undefined) return stateChange(this.#outdated)
    const addressOf = (name: string): string => this.chosen.masters.find(it => it.brokerName === name)?.address ?? name
    const lacking = [...Array.from(this.#failures.keys(), addressOf), ...this.#outdated.map(({ address }) => address)]
    error.message += `; the change was applied on all brokers except ${[...new Set(lacking)].join(', ')}`
    throw error
  }

  #isKeptBy(keeper: Keeper | undefined): keeper is Keeper {
    if (keeper === undefined || this.change.isKept === false) return false
    return this.change.isOfUsers === true || !keeper.isOfEarlierRelease
  }

  /** A failure at one broker must not keep the change from the others. */
  async #noting<T>(broker: string, request: Promise<T>): Promise<T | undefined> {
    try {
      return await request
    } catch (error) {
      this.#failures.set(broker, toError(error))
      return undefined
    }
  }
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
      if (
        error !== undefined &&
        !isCompared &&
        replicas.length > 1 &&
        (await isNative(requests, master, where)) !== false
      )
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

/**
 * The replicas of brokers that keep their own state and are down, such as a set of an earlier release. Only the
 * controllers know them.
 */
function unreached(keeper: Keeper, { names }: Chosen): OutdatedBroker[] {
  const error = new Error("it is down and does not follow the cluster's state yet, so repeat the change when it runs")
  const missed = keeper.replicas.filter(({ brokerName }) => ![...keeper.brokerNames, ...names].includes(brokerName))
  return missed.filter(({ isAlive }) => !isAlive).map(replica => unknown(replica, error))
}

/** Undefined if the broker does not tell. */
async function isNative(
  requests: AdminRequests,
  { address }: BrokerAt,
  where: BrokerChoice
): Promise<boolean | undefined> {
  return requests.runtimeOf(address, where).then(isNativeBroker, () => undefined)
}

function unknown({ brokerName, address }: BrokerAt, error: Error): OutdatedBroker {
  return { brokerName, address, error: error.message }
}
