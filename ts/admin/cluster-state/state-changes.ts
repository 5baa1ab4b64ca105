/**
 * Brings a change of users, quotas or settings to all chosen brokers. A cluster of this package takes it once, at its
 * keeper, which reports who lacks it. Apache's brokers and separate brokers each have their own state, and get the
 * change one by one.
 */
import { ConnectionError, InvalidArgumentError, RocketMQError, TimeoutError, toError } from '../../errors.js'
import type { RemotingCommand } from '../../remoting/types.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import { whileMasterMoves } from '../requests/moving-master.js'
import type { AdminRequests, BrokerAt, BrokerChoice } from '../requests/requests.js'
import { isNativeBroker } from '../servers/runtime-info.js'
import {
  BelowFloorError,
  type Keeper,
  type OutdatedBroker,
  type Report,
  compareWith,
  keeperOf,
  reportIn
} from './state-copies.js'

/** The part of a request's timeout for which the keeper may wait for the other nodes. */
const REPORT_PART = 0.8
const UNREACHED = "it is down and does not follow the cluster's state yet, so repeat the change when it runs"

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
  /** Whether it is of users, which a slave of this package always copies from its master. */
  readonly isOfUsers?: boolean
  /** Has to be safe to repeat. `fields` belong into the header of a request that a keeper may get. */
  toMaster(master: BrokerAt, fields: object, isRepeat: boolean): Promise<RemotingCommand | void>
  /**
   * Whether a broker has refused the change only because an earlier call, which failed elsewhere, has made it there.
   */
  readonly wasMade?: ((broker: BrokerAt, refusal: Error) => Promise<boolean>) | undefined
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

/** A master that has confirmed the change. */
interface Confirmed {
  readonly master: BrokerAt
  readonly report: Report | undefined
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
  await delivery.excuseRepeats()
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
  async toMasters(): Promise<Confirmed[]> {
    const { names, masters } = this.chosen
    // A set that is down or cut off must neither delay nor fail a revocation, so only its keeper gets the change.
    const found = names.length > 1 ? await findKeepers(this.requests, masters, names, this.where) : []
    const keepers = found.flatMap(({ keeper }) => keeper ?? [])
    // Which of such brokers share their users is unknown, so one change could reach those twice.
    const belowFloor = found.find(({ error }) => error instanceof BelowFloorError)
    if (belowFloor !== undefined && keepers.length === 0) throw belowFloor.error
    const targets = new Set(names.map(name => keepers.find(it => it.brokerNames.includes(name))?.name ?? name))
    const results = await Promise.all([...targets].map(name => this.#noting(name, this.#toMaster(name))))
    const confirmed = results.filter(result => result !== undefined)
    if (confirmed.length > 0) return confirmed
    // A broker that is down may lack the change, even if the others refuse it because they have it.
    const failures = [...this.#failures.values()]
    throw failures.find(error => error instanceof RocketMQError && error.retryable) ?? failures[0]
  }

  #toMaster(name: string): Promise<Confirmed> {
    const limits = this.requests.limits(this.where)
    // A replica that hangs must not make a confirmed change time out.
    const fields = { reportWithinMs: Math.floor(limits.timeoutMs * REPORT_PART) }
    return whileMasterMoves(limits, async isRepeat => {
      const known = isRepeat ? undefined : this.chosen.masters.find(({ brokerName }) => brokerName === name)
      const master = known ?? (await this.requests.broker(name, this.where))
      return { master, report: reportIn(await this.change.toMaster(master, fields, isRepeat)) }
    })
  }

  /** Notes the replicas that have yet to copy the change from these masters, and sends it to those that never do. */
  async followUp(confirmed: readonly Confirmed[]): Promise<void> {
    // Masters that have passed the change on give the report of the same keeper.
    const reports = new Map(confirmed.flatMap(({ report }) => (report ? [[report.brokerNames[0], report]] : [])))
    const silent = confirmed.filter(({ report }) => report === undefined).map(({ master }) => master)
    const names = silent.map(({ brokerName }) => brokerName)
    const uncopied: Replica[] = []
    for (const found of await findKeepers(this.requests, silent, names, this.where)) {
      const { keeper } = found
      if (keeper === undefined) uncopied.push(...(await this.#uncopiedSlaves(found)))
      else if (!reports.has(keeper.brokerNames[0])) reports.set(keeper.brokerNames[0], await this.#reportFor(keeper))
    }
    for (const report of reports.values()) uncopied.push(...this.#uncopiedFollowers(report))
    await Promise.all(uncopied.map(replica => this.#noting(replica.address, this.change.toReplica(replica))))
  }

  /** For a master without a keeper. If it may have one, its slaves count as outdated instead. */
  async #uncopiedSlaves({ master, error }: Found): Promise<Replica[]> {
    const replicas = this.chosen.registered.filter(({ brokerName }) => brokerName === master.brokerName)
    const slaves = replicas.filter(({ address }) => address !== master.address)
    if (slaves.length === 0) return slaves
    const isOurs = await isNative(this.requests, master, this.where)
    // Only a keeper has quotas and settings of the cluster, so a caller that could change them may just not ask for it.
    const mayHaveKeeper = error !== undefined && !(error instanceof BelowFloorError) && isOurs !== false
    const areCopied = this.change.isOfUsers ? isOurs === true : mayHaveKeeper
    if (!areCopied) return slaves
    if (error !== undefined) this.#outdated.push(...slaves.map(slave => unknown(slave, error)))
    return []
  }

  /** For a keeper that has given none. */
  async #reportFor(keeper: Keeper): Promise<Report> {
    const { brokerNames, replicas } = keeper
    const unreached = replicas.filter(({ brokerName, isAlive }) => !isAlive && !brokerNames.includes(brokerName))
    return { ...(await compareWith(this.requests, keeper, this.chosen.registered, this.where)), brokerNames, unreached }
  }

  /** Notes those of a keeper's brokers that are outdated. */
  #uncopiedFollowers({ brokerNames, outdated, foreign, unreached }: Report): Replica[] {
    const { registered } = this.chosen
    this.#outdated.push(...outdated)
    if (this.where.brokers === undefined) {
      const missed = unreached.filter(({ brokerName }) => !registered.some(each => each.brokerName === brokerName))
      this.#outdated.push(...missed.map(replica => unknown(replica, new Error(UNREACHED))))
    }
    // A master that could not pass the change on gets it from the keeper.
    for (const name of brokerNames) this.#failures.delete(name)
    const isMaster = ({ address }: BrokerAt): boolean => registered.some(it => it.address === address && it.isMaster)
    return foreign.map(replica => ({ ...replica, isMaster: isMaster(replica) }))
  }

  /** Call it once some broker has taken the change. */
  async excuseRepeats(): Promise<void> {
    for (const [key, error] of this.#failures) {
      const address = this.#addressOf(key)
      if (await this.change.wasMade?.({ brokerName: key, address }, error)) this.#failures.delete(key)
    }
  }

  #addressOf(broker: string): string {
    return this.chosen.masters.find(({ brokerName }) => brokerName === broker)?.address ?? broker
  }

  /** @throws as {@link changeState} */
  result(): StateChange {
    const [error] = this.#failures.values()
    if (error === undefined) return stateChange(this.#outdated)
    const failed = Array.from(this.#failures.keys(), broker => this.#addressOf(broker))
    const lacking = [...failed, ...this.#outdated.map(({ address }) => address)]
    error.message += `; the change was applied on all brokers except ${[...new Set(lacking)].join(', ')}`
    throw error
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

/** The masters that hold the states of the chosen brokers. */
interface Holders {
  /** One that responds for each state. A cluster has one state, and a separate broker has its own. */
  readonly masters: readonly BrokerAt[]
  /** Why a state cannot be read. Within `inPart()` an absent broker is no such cause. */
  readonly gap: Error | undefined
}

/** @throws if no state can be read */
async function stateHolders(requests: AdminRequests, where: BrokerChoice): Promise<Holders> {
  const { names, masters } = await choose(requests, where)
  if (masters.length === 1 && names.length === 1) return { masters, gap: undefined }
  const found = await findKeepers(requests, masters, names, where)
  const following = new Set(found.flatMap(({ keeper }) => keeper?.brokerNames ?? []))
  const separate = found.filter(({ master, keeper }) => keeper === undefined && !following.has(master.brokerName))
  const silent = separate.filter(({ error }) => error instanceof TimeoutError || error instanceof ConnectionError)
  const byKeeper = new Map(found.flatMap(({ master, keeper }) => (keeper ? [[keeper.name, master]] : [])))
  const holding = new Set([
    ...byKeeper.values(),
    ...separate.flatMap(each => (silent.includes(each) ? [] : each.master))
  ])
  const requireOthers = async (): Promise<undefined> => {
    const needed = (await requests.cluster(where)).filter(
      ({ brokerName, brokerAddrs }) => brokerAddrs.has(MASTER_ID) || !following.has(brokerName)
    )
    await requests.mastersAmong(needed, 'shared', where)
  }
  const gap = silent[0]?.error ?? (masters.length < names.length ? await requireOthers().catch(toError) : undefined)
  if (holding.size === 0) throw gap ?? new InvalidArgumentError('brokers must name at least one broker')
  return { masters: masters.filter(master => holding.has(master)), gap }
}

/**
 * The first of the chosen masters that responds, for reading the state that they all have.
 *
 * @throws RouteError, ConnectionError or TimeoutError if a broker is down that has a state of its own
 */
export async function anyMaster(requests: AdminRequests, where: BrokerChoice): Promise<BrokerAt> {
  const { masters, gap } = await stateHolders(requests, where)
  if (gap !== undefined) throw gap
  return masters[0]!
}

/** Reads from every state that can be read, for what has to be revoked wherever it is. */
export async function readEachState<T>(
  requests: AdminRequests,
  where: BrokerChoice,
  read: (one: BrokerChoice) => Promise<readonly T[]>
): Promise<{ found: T[]; isComplete: boolean }> {
  const { masters, gap } = await stateHolders(requests, where)
  const parts = await Promise.all(masters.map(({ address }) => read({ brokers: [address], signal: where.signal })))
  return { found: parts.flat(), isComplete: gap === undefined }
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
  if (named?.every(({ brokerName, address }) => brokerName === address))
    return { names: named.map(({ brokerName }) => brokerName), masters: named, registered: [] }
  const listing =
    named !== undefined || (isOfAllClusters && cluster === undefined)
      ? requests.expected(where)
      : requests.cluster(where)
  const all = await listing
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
