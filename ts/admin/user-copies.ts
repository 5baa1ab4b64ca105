import { toError } from '../errors.js'
import { RequestCode } from '../remoting/request-code.js'
import type { BrokerData } from '../route/topic-route-data.js'
import type { BrokerAdmin } from './brokers.js'
import type { NameServerAdmin } from './name-servers.js'
import type { AdminCallOptions, AdminRequests, BrokerAt, BrokerChoice } from './requests.js'
import { isNativeBroker } from './runtime-info.js'

/** A server that does not know the field `part` lists the users whose names contain this. */
const NO_USER = '\t'

/** A broker that lacks a change of its master's users or policies. It keeps serving with those that it has. */
export interface OutdatedBroker {
  readonly brokerName: string
  /** `host:port` */
  readonly address: string
  /** Why it could not be compared with its master. Without this, it is known to differ. */
  readonly error?: string
}

/** The brokers that copy their users from a master. Apache's, and those of earlier releases, are in neither list. */
export interface Comparison {
  /** Addresses. */
  readonly current: ReadonlySet<string>
  readonly outdated: readonly OutdatedBroker[]
}

/** Compares the users of brokers with those of the master that keeps them. */
export class UserCopies {
  readonly #requests: AdminRequests
  readonly #brokers: BrokerAdmin
  readonly #nameServers: NameServerAdmin

  constructor(requests: AdminRequests, brokers: BrokerAdmin, nameServers: NameServerAdmin) {
    this.#requests = requests
    this.#brokers = brokers
    this.#nameServers = nameServers
  }

  /** Covers all brokers that share their users with a chosen one. One that differs first tries for 2 s to get them. */
  async compare(where: BrokerChoice): Promise<Comparison> {
    // A broker whose links are cut is registered with only some name servers.
    const views = [...(await this.#nameServers.brokers(where)).values()].filter(view => Array.isArray(view))
    const replicas = distinctReplicas(views.flat().filter(({ cluster }) => cluster === (where.cluster ?? cluster)))
    const chosen = replicas.filter(
      ({ brokerName, address }) => where.brokers?.some(each => each === brokerName || each === address) ?? true
    )
    const names = [...new Set(chosen.map(({ brokerName }) => brokerName))]
    const sharing = await Promise.all(names.map(name => this.#groupsSharingWith(name, replicas, where)))
    const byKeeper = new Map(sharing.filter(groups => groups.length > 0).map(groups => [groups[0]!, groups]))
    const comparisons = await Promise.all(
      [...byKeeper].map(([keeper, groups]) => {
        const members = replicas.filter(({ brokerName }) => groups.includes(brokerName))
        return this.#compareWithMaster(keeper, members, where)
      })
    )
    where.signal?.throwIfAborted()
    return {
      current: new Set(comparisons.flatMap(({ current }) => Array.from(current))),
      outdated: comparisons.flatMap(({ outdated }) => outdated)
    }
  }

  /** The replica groups with the same users, first the one that keeps them. Apache's brokers copy none. */
  async #groupsSharingWith(name: string, replicas: readonly BrokerAt[], options: AdminCallOptions): Promise<string[]> {
    const members = replicas.filter(({ brokerName }) => brokerName === name)
    // If none responds, the comparison reports why.
    const runtime = await Promise.any(members.map(({ address }) => this.#brokers.runtime(address, options))).catch(
      () => undefined
    )
    if (runtime !== undefined && !isNativeBroker(runtime)) return []
    return (runtime?.['replicaGroups'] || name).split(';')
  }

  async #compareWithMaster(keeper: string, members: BrokerAt[], options: AdminCallOptions): Promise<Comparison> {
    const [current, outdated] = [new Set<string>(), [] as OutdatedBroker[]]
    if (members.length < 2) return { current, outdated }
    let master: BrokerAt
    let original: Readonly<Record<string, string>>
    try {
      master = await this.#requests.broker(keeper, options)
      original = await this.#ask(master, { part: 'mastersDigest' }, options)
    } catch (thrown) {
      return { current, outdated: members.map(broker => ({ ...broker, error: toError(thrown).message })) }
    }
    const { digest, epoch = '0' } = original
    if (digest === undefined) return { current, outdated }
    const others = members.filter(({ address }) => address !== master.address)
    const results = await Promise.allSettled(
      others.map(broker => this.#ask(broker, { part: 'compare', digest, epoch }, options))
    )
    for (const [at, result] of results.entries()) {
      const broker = others[at]!
      if (result.status === 'rejected') outdated.push({ ...broker, error: toError(result.reason).message })
      else if (result.value['isCurrent'] === 'false') outdated.push(broker)
      else if (result.value['isCurrent'] === 'true') current.add(broker.address)
    }
    return { current, outdated }
  }

  async #ask(
    { address }: BrokerAt,
    fields: Record<string, string>,
    options: AdminCallOptions
  ): Promise<Readonly<Record<string, string>>> {
    const request = { fields: { filter: NO_USER, ...fields } }
    return (await this.#requests.invoke(address, RequestCode.AUTH_LIST_USER, request, options)).extFields
  }
}

function distinctReplicas(brokers: readonly BrokerData[]): BrokerAt[] {
  const all = brokers.flatMap(({ brokerName, brokerAddrs }) =>
    Array.from(brokerAddrs.values(), address => [address, { brokerName, address }] as const)
  )
  return [...new Map(all).values()]
}
