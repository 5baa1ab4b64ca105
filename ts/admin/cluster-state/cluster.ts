import { InvalidArgumentError, NotSupportedError, quoted } from '../../errors.js'
import type { ClusterChange } from '../../remoting/bodies.js'
import { RequestCode } from '../../remoting/request-code.js'
import type { RemotingCommand } from '../../remoting/types.js'
import type { BrokerAdmin } from '../servers/brokers.js'
import { checkSettings } from '../requests/properties.js'
import type { AdminCallOptions, AdminRequests, BrokerAt, Sent } from '../requests/requests.js'
import { orIfUnsupported } from '../requests/requests.js'
import { type StateChange, anyMaster, changeState, stateChange, surveyState } from './state-changes.js'
import type { Difference, OutdatedBroker } from './state-copies.js'

/** Selects a cluster. */
export interface ClusterChoice extends AdminCallOptions {
  /** @default the only cluster */
  readonly cluster?: string | undefined
}

/**
 * What belongs to a whole cluster, besides its users and quotas; `admin.cluster`.
 *
 * ```ts
 * await admin.cluster.updateSettings({ fileReservedTime: '720' })
 * ```
 */
export class ClusterAdmin {
  readonly #requests: AdminRequests
  readonly #brokers: BrokerAdmin

  constructor(requests: AdminRequests, brokers: BrokerAdmin) {
    this.#requests = requests
    this.#brokers = brokers
  }

  /**
   * Changes settings of all brokers, also of standbys and of nodes that start later. `null` lets each broker go back to
   * its own value. Only settings that can change while a broker runs can be set, so ports and paths stay local.
   * Apache's brokers get the change one by one, as far as they are registered.
   *
   * @param options `broker` limits it to the replicas with that name, without standbys
   * @throws InvalidArgumentError or BrokerError for a name or value that a broker does not accept
   * @throws NotSupportedError for `null` on Apache's brokers and earlier releases
   */
  async updateSettings(
    values: Readonly<Record<string, string | null>>,
    options: ClusterChoice & { readonly broker?: string | undefined } = {}
  ): Promise<StateChange> {
    const { broker, cluster, signal } = options
    if (typeof values !== 'object' || values === null)
      throw new InvalidArgumentError(`the settings must be names with their values, not ${quoted(values)}`)
    checkSettings(Object.fromEntries(Object.entries(values).map(([key, value]) => [key, value === null ? '' : value])))
    if (broker !== undefined && (await this.#requests.broker(broker, options)).address === broker)
      throw new InvalidArgumentError(`the replicas of a broker need its name, not the address ${broker}`)
    const left: OutdatedBroker[] = []
    const setOnOne = async ({ brokerName, address }: BrokerAt): Promise<void> => {
      if (broker !== undefined && brokerName !== broker) return
      if (Object.values(values).includes(null))
        throw new NotSupportedError(`broker ${brokerName} has no settings of the cluster to remove; set a value`)
      // It may differ on purpose, such as by a longer retention.
      if ((await this.#brokers.config(address, options))['asyncLearner'] === 'true')
        left.push({ brokerName, address, error: 'it is a standby, and the cluster has no settings of its own yet' })
      else await this.#brokers.updateConfig(address, values as Record<string, string>, options)
    }
    const body: Sent<ClusterChange> = { settings: { values, broker } }
    const toKeeper = (master: BrokerAt, fields: object): Promise<RemotingCommand | void> =>
      orIfUnsupported<RemotingCommand | void>(
        this.#requests.invoke(
          master.address,
          RequestCode.CHANGE_CLUSTER_STATE,
          { fields: { ...fields }, body },
          options
        ),
        () => setOnOne(master)
      )
    const where = { cluster, signal, brokers: broker === undefined ? undefined : [broker] }
    const { outdatedBrokers } = await changeState(this.#requests, { toMaster: toKeeper, toReplica: setOnOne }, where)
    return stateChange([...outdatedBrokers, ...left])
  }

  /**
   * Each setting that can be set for the cluster, with its value as it was given, or `null` where every broker has its
   * own. Undefined on Apache's brokers and earlier releases.
   */
  async settings(options: ClusterChoice = {}): Promise<Readonly<Record<string, string | null>> | undefined> {
    const { address } = await anyMaster(this.#requests, options)
    const request = { fields: { withSources: true } }
    const { extFields } = await this.#requests.invoke(address, RequestCode.GET_BROKER_CONFIG, request, options)
    const { ofCluster } = extFields
    return ofCluster === undefined ? undefined : (JSON.parse(ofCluster) as Record<string, string | null>)
  }

  /**
   * The users and quotas in which sets of nodes differed when they were upgraded, and of which no version has been
   * chosen yet.
   */
  async differences(options: ClusterChoice = {}): Promise<Difference[]> {
    return (await surveyState(this.#requests, options)).keepers.flatMap(({ differences }) => differences)
  }

  /**
   * Gives all sets one version of an entry of {@link differences}. It needs a super user.
   *
   * @param from the name of a broker that has that version
   * @throws InvalidArgumentError if the sets do not differ in the entry, or the cluster has no such broker
   */
  async choose(entry: string, from: string, options: ClusterChoice = {}): Promise<StateChange> {
    const { keepers } = await surveyState(this.#requests, options)
    const keeper = keepers.find(({ differences }) => differences.some(each => each.entry === entry))
    if (keeper === undefined) throw new InvalidArgumentError(`the sets of nodes do not differ in ${quoted(entry)}`)
    if (!keeper.brokerNames.includes(from))
      throw new InvalidArgumentError(`there is no broker ${quoted(from)}; use ${keeper.brokerNames.join(', ')}`)
    const set = keeper.sets[from]
    const name = entry.slice(entry.indexOf(':') + 1)
    const request = entry.startsWith('User:')
      ? { fields: { username: name, set } }
      : { body: { chooseQuota: { subject: name, set } } satisfies Sent<ClusterChange> }
    const toMaster = ({ address }: BrokerAt, more: object): Promise<RemotingCommand> => {
      const fields = { ...request.fields, ...more }
      return this.#requests.invoke(address, RequestCode.CHANGE_CLUSTER_STATE, { ...request, fields }, options)
    }
    const where = { signal: options.signal, brokers: [keeper.name] }
    return changeState(this.#requests, { toMaster, toReplica: async () => undefined }, where)
  }
}
