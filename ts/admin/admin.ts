import { abortable } from '../abort-listeners.js'
import { signalIn } from '../call-options.js'
import type { ClientInstance } from '../client/client-instance.js'
import { ClientLifecycle } from '../client/client-lifecycle.js'
import type { ClientRegistry } from '../client/client-registry.js'
import { clientRegistry } from '../client/client-registry.js'
import { ServiceState } from '../client/service-state.js'
import type { ClientEvent } from '../diagnostics.js'
import { readOptions } from '../options.js'
import { checkArguments, withCheckedArguments } from './arguments.js'
import { AccessAdmin } from './cluster-state/access.js'
import { BrokerAdmin } from './servers/brokers.js'
import { ClusterAdmin } from './cluster-state/cluster.js'
import { ClientAdmin } from './groups/clients.js'
import { apply, describe } from './declaration/apply.js'
import type { AdminParts } from './declaration/section.js'
import type {
  AnyKind,
  SettingDeclarations,
  AppliedChange,
  ApplyOptions,
  Declaration,
  DescribeOptions,
  UntypedDeclaration,
  UntypedKind
} from './declaration/types.js'
import { GroupAdmin } from './groups/groups.js'
import { OWN_SIGNATURES, SIGNATURES } from './signatures.js'
import { LiteTopicAdmin } from './topics/lite-topics.js'
import { MessageAdmin } from './messages/messages.js'
import { NameServerAdmin } from './servers/name-servers.js'
import { OffsetAdmin } from './groups/offsets.js'
import type { AdminOptions } from './options.js'
import { ADMIN_OPTIONS } from './options.js'
import { PeerAdmin } from './failover/peers.js'
import { QuotaAdmin } from './cluster-state/quotas.js'
import { ReplicaAdmin } from './failover/replicas.js'
import { AdminRequests } from './requests/requests.js'
import { ScheduleAdmin } from './schedules/schedules.js'
import { TopicAdmin } from './topics/topics.js'

/**
 * Inspects and manages a cluster of this package's or Apache's servers (`tools/admin/DefaultMQAdminExt.java`).
 *
 * ```ts
 * await using admin = new Admin({ namesrvAddr: '127.0.0.1:9876' })
 * await admin.start()
 * const { lag } = await admin.groups.lag('billing')
 * ```
 *
 * Any call can reject with BrokerError (the broker refused the request), NotSupportedError (it does not implement it), RouteError
 * (unknown topic, group or broker, or an absent one that the call needs), ConnectionError, TimeoutError or
 * AbortedError. Names include their namespace prefix.
 */
export class Admin {
  /** Topics, their settings and queues. */
  readonly topics: TopicAdmin
  /** The lite topics of a parent, their lag and subscribers. */
  readonly liteTopics: LiteTopicAdmin
  /** Consumer groups, their settings, members and lag. */
  readonly groups: GroupAdmin
  /** Reading and resetting consumer offsets. */
  readonly offsets: OffsetAdmin
  /** Stored messages: lookup, tracking, resending and dead letters. */
  readonly messages: MessageAdmin
  /** Recurring messages, by a cron expression or an interval. */
  readonly schedules: ScheduleAdmin
  /** Brokers: clusters, settings, statistics and file cleanup. */
  readonly brokers: BrokerAdmin
  /** Replicas: in-sync sets, lag, handing over the master role. */
  readonly replicas: ReplicaAdmin
  /** The nodes of a cluster: adding, moving and removing them, and recovering from one. */
  readonly peers: PeerAdmin
  /** Name servers: settings and their key-value configuration. */
  readonly nameServers: NameServerAdmin
  /** The runtime state of connected producers and consumers. */
  readonly clients: ClientAdmin
  /** Users and policies (ACL 2.0). */
  readonly access: AccessAdmin
  /** Limits for the rates and sizes of users and topics. */
  readonly quotas: QuotaAdmin
  /** The settings of a whole cluster, and the entries in which its sets of nodes differ. */
  readonly cluster: ClusterAdmin
  readonly #life: ClientLifecycle
  readonly #parts: AdminParts
  #instance: ClientInstance | undefined

  /**
   * Validates the options. It does not connect.
   *
   * @param registry the registry of client instances; for tests
   * @throws ConfigError for an unknown or invalid option
   */
  constructor(options: AdminOptions = {}, registry: ClientRegistry = clientRegistry) {
    const config = { ...readOptions('Admin', ADMIN_OPTIONS, options), namespace: undefined }
    this.#life = new ClientLifecycle('admin client', config, {
      open: async signal => {
        const instance = registry.getOrCreate(config, true)
        instance.registerAdmin(this.#life.status)
        try {
          await abortable('starting the admin client', instance.start(), signal)
        } catch (error) {
          await instance.unregisterAdmin(this.#life.status)
          throw error
        }
        this.#instance = instance
      },
      prepare: async () => undefined,
      close: async () => this.#instance?.unregisterAdmin(this.#life.status)
    })
    const running = (): ClientInstance => {
      if (this.#life.state !== ServiceState.RUNNING) throw this.#life.notRunning()
      return this.#instance!
    }
    const requests = new AdminRequests(running, config.mqClientApiTimeout, this.#life.status.report)
    const nameServers = new NameServerAdmin(requests)
    const topics = new TopicAdmin(requests, nameServers)
    const groups = new GroupAdmin(requests, topics)
    const schedules = new ScheduleAdmin(requests)
    const quotas = new QuotaAdmin(requests)
    const brokers: BrokerAdmin = new BrokerAdmin(requests, (values, where) => cluster.updateSettings(values, where))
    const cluster = new ClusterAdmin(requests, brokers)
    const replicas = new ReplicaAdmin(requests)
    const offsets = new OffsetAdmin(requests, topics, groups, brokers)
    const clients = new ClientAdmin(requests)
    const access = new AccessAdmin(requests)
    this.topics = withCheckedArguments('topics', topics, SIGNATURES.topics)
    this.liteTopics = withCheckedArguments('liteTopics', new LiteTopicAdmin(requests), SIGNATURES.liteTopics)
    this.groups = withCheckedArguments('groups', groups, SIGNATURES.groups)
    this.offsets = withCheckedArguments('offsets', offsets, SIGNATURES.offsets)
    this.messages = withCheckedArguments(
      'messages',
      new MessageAdmin(requests, topics, offsets, clients),
      SIGNATURES.messages
    )
    this.schedules = withCheckedArguments('schedules', schedules, SIGNATURES.schedules)
    this.brokers = withCheckedArguments('brokers', brokers, SIGNATURES.brokers)
    this.replicas = withCheckedArguments('replicas', replicas, SIGNATURES.replicas)
    this.peers = withCheckedArguments('peers', new PeerAdmin(requests, replicas), SIGNATURES.peers)
    this.nameServers = withCheckedArguments('nameServers', nameServers, SIGNATURES.nameServers)
    this.clients = withCheckedArguments('clients', clients, SIGNATURES.clients)
    this.access = withCheckedArguments('access', access, SIGNATURES.access)
    this.quotas = withCheckedArguments('quotas', quotas, SIGNATURES.quotas)
    this.cluster = withCheckedArguments('cluster', cluster, SIGNATURES.cluster)
    const caller = (): string | undefined => config.credentials?.accessKey
    this.#parts = { requests, brokers, cluster, topics, groups, access, quotas, schedules, caller }
  }

  /**
   * Creates and changes topics, groups, users, policies, quotas, schedules and settings until they are as declared. Any
   * number of instances may call it at each start. It checks the whole declaration before the first change, and leaves
   * alone what the declaration does not name. Users are created before topics, so that no client is routed to a broker
   * that does not know its user.
   *
   * ```ts
   * await admin.apply({ topics: { Orders: { queues: 8 } }, groups: { billing: { retryMaxTimes: 5 } } })
   * ```
   *
   * The message of an error starts with the entry that it belongs to. If a broker refuses a change, the earlier ones stay.
   *
   * @returns the changes that this call has made, or with `dryRun` those that it would make
   * @throws InvalidArgumentError for a mistake, and for a deletion or a loss of messages without `allowDeletions`
   * @throws InvalidArgumentError for a change of queues that would reorder the keys of an orderly group, without `force`
   * @throws RouteError if a broker stays absent for 10 s. If the others need no change, it only warns of that broker
   * @throws NotSupportedError for quotas, schedules, group limits and a topic's retention on Apache's brokers
   */
  apply(declaration: UntypedDeclaration, options?: ApplyOptions<UntypedKind>): Promise<AppliedChange<UntypedKind>[]>
  /** For a declaration with `settings`. */
  apply(
    declaration: Declaration & { readonly settings: SettingDeclarations },
    options?: ApplyOptions<AnyKind>
  ): Promise<AppliedChange<AnyKind>[]>
  /** For a declaration without `settings`, whose changes are never of the kind `setting`. */
  apply(declaration: Declaration, options?: ApplyOptions): Promise<AppliedChange[]>
  async apply(declaration: Declaration, options: ApplyOptions<never> = {}): Promise<AppliedChange<AnyKind>[]> {
    checkArguments('apply()', OWN_SIGNATURES.apply, [declaration, options])
    return apply(this.#parts, declaration, options as ApplyOptions<AnyKind>)
  }

  /**
   * What exists, in the form that {@link apply} takes. It leaves out passwords, the nodes' own user, static topics and
   * settings that have their default. It also leaves out what could not be made again, and warns of that.
   */
  async describe(options: DescribeOptions = {}): Promise<Declaration> {
    checkArguments('describe()', OWN_SIGNATURES.describe, [options])
    return describe(this.#parts, options)
  }

  /** For the commands that have no method here. @internal */
  get requests(): AdminRequests {
    return this.#parts.requests
  }

  /** The lifecycle state. */
  get state(): ServiceState {
    return this.#life.state
  }

  /** A stream of client events from now on; see `PushConsumer#status()`. */
  status(options: { signal?: AbortSignal } = {}): AsyncIterableIterator<ClientEvent> {
    return this.#life.status.stream(signalIn('status()', options))
  }

  /**
   * Resolves the name server addresses. Connections open on the first request. After a failed or aborted start it can
   * be called again.
   *
   * @throws ClientStateError if it is starting, running or shut down
   * @throws ConfigError, RouteError if no name server can be found, AbortedError
   */
  start(options: { signal?: AbortSignal } = {}): Promise<void> {
    return Promise.try(() => this.#life.start(signalIn('start()', options)))
  }

  /** Closes connections that no other client uses. */
  shutdown(): Promise<void> {
    return this.#life.shutdown(undefined)
  }

  /** The same as {@link shutdown}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.shutdown()
  }
}
