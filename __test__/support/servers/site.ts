/** Three nodes in processes of their own, which a test starts as a cluster, standbys or an additional node set. */
import { join } from 'node:path'
import { Network } from '../../../ts/cluster/network.js'
import { Admin, type AdminOptions } from '../../../ts/index.js'
import '../background-errors.js'
import { TemporaryDirectory } from '../owned.js'
import { until } from '../until.js'
import { NodeProcess } from './node-process.js'
import { PATIENT_CLUSTER } from './patient-cluster.js'
import type { BrokerProperties } from './server-process.js'

const NODES = 3
/** How much of each node's output an error quotes. */
const QUOTED_CHARACTERS = 4_096
const SMALL_AND_PATIENT = {
  ...PATIENT_CLUSTER,
  mappedFileSizeCommitLog: 1 << 20,
  maxMessageSize: 1 << 18,
  maxHashSlotNum: 1_000,
  maxIndexNum: 10_000,
  timerWheelFileEnable: false
}

interface SiteOptions {
  readonly groups?: number
  /** What `settings` are added to. By default the files are small, and a loaded machine causes no failovers. */
  readonly baseSettings?: BrokerProperties
  readonly settings?: BrokerProperties
  readonly flags?: readonly string[]
  readonly env?: NodeJS.ProcessEnv
  /** Options of {@link Site.admin}. */
  readonly client?: AdminOptions
  /** For data and logs that outlive the site. By default a temporary directory is used. */
  readonly directory?: string
}

export class Site implements AsyncDisposable {
  readonly nodes: readonly NodeProcess[]
  readonly admin: Admin

  /** @param network has the ports. Its relays carry only the links of nodes that are started with their addresses. */
  private constructor(
    readonly groups: number,
    readonly network: Network,
    private readonly directory: { readonly path: string } & Partial<Disposable>,
    { baseSettings = SMALL_AND_PATIENT, settings, flags = [], env = {}, client }: SiteOptions
  ) {
    const commonFlags = ['--replica-groups', String(groups), ...flags]
    this.nodes = network.nodes.map(
      (plan, index) => new NodeProcess(index, plan, commonFlags, { ...baseSettings, ...settings }, env)
    )
    this.admin = new Admin({ namesrvAddr: this.nameServerAddress, ...client })
  }

  /** Starts no node. */
  static async plan(options: SiteOptions = {}): Promise<Site> {
    const { groups = 1 } = options
    const directory = options.directory === undefined ? new TemporaryDirectory() : { path: options.directory }
    const site = new Site(groups, await Network.open(NODES, directory.path, groups), directory, options)
    await site.admin.start()
    return site
  }

  get nameServerAddress(): string {
    return this.network.nameServerAddress
  }

  /** The flags of its own nodes, as a cluster. */
  get asCluster(): string[] {
    return ['--peers', this.nameServerAddress]
  }

  /** The flags of a standby of it. */
  get asStandby(): string[] {
    return ['--join', this.nameServerAddress, '--standby']
  }

  /** The flags of its own nodes, as an additional node set of another site's cluster. */
  asSetOf(cluster: Site, brokerName: string): string[] {
    const peers = this.nodes.map(({ address }) => address).join(',')
    return ['--join', cluster.nameServerAddress, '--peers', peers, '--broker-name', brokerName]
  }

  path(name: string): string {
    return join(this.directory.path, name)
  }

  /** Starts the nodes as a cluster, and does not wait. `program` is the command line of another build. */
  spawn(program?: string): this {
    for (const node of this.nodes) node.spawn(this.asCluster, program)
    return this
  }

  /** Starts the nodes as a cluster, and waits until it is ready. */
  async start(program?: string): Promise<this> {
    await Promise.all(this.nodes.map(node => node.start(this.asCluster, program)))
    await this.ready()
    return this
  }

  /** Starts the nodes as an additional node set of another site's cluster. */
  async join(cluster: Site, brokerName: string): Promise<void> {
    await Promise.all(this.nodes.map(node => node.start(this.asSetOf(cluster, brokerName))))
    await this.ready(this.nodes, cluster.admin)
  }

  /** Waits until these nodes are ready, and their masters have routes. */
  async ready(nodes = this.nodes, admin = this.admin): Promise<void> {
    for (const { address } of nodes) {
      await this.#until(`${address} is ready`, async () => {
        const { ready, reason } = await admin.replicas.readiness(address)
        return ready || Promise.reject(new Error(reason))
      })
    }
    await this.#until('every name server has the masters', async () =>
      [...(await admin.nameServers.brokers()).values()].every(
        view =>
          !(view instanceof Error) && view.length >= this.groups && view.every(({ brokerAddrs }) => brokerAddrs.has(0))
      )
    )
  }

  /** The master of the first group, once all replicas of all groups are in sync. */
  master(): Promise<NodeProcess> {
    return this.#until('all nodes are in sync', async () => {
      const groups = await this.admin.replicas.list()
      const inSync = groups.flatMap(({ replicas }) => replicas).filter(replica => replica.inSync)
      const isWhole = inSync.length === this.groups * NODES
      return isWhole && this.nodes.find(node => node.address === groups[0]!.master?.address)
    })
  }

  /** Returns once every group has it. */
  async createTopic(topic: string): Promise<void> {
    await this.master()
    await this.#until('every group has the topic', async () => {
      await this.admin.topics.create(topic)
      const { queues } = await this.admin.topics.stats(topic)
      return new Set(queues.map(({ queue }) => queue.brokerName)).size === this.groups
    })
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    await Promise.all(this.nodes.map(node => node.stop(signal)))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.admin.shutdown()
    await this.stop('SIGKILL')
    this.network.close()
    this.directory[Symbol.dispose]?.()
  }

  /** Like `until`, with the end of each node's output in the error. */
  async #until<T>(what: string, condition: () => Promise<T>): Promise<Exclude<T, false | null | undefined>> {
    try {
      return await until(what, condition)
    } catch (cause) {
      const outputs = this.nodes.map(({ index, output }) => `node ${index}:\n${output.slice(-QUOTED_CHARACTERS)}`)
      throw new Error(`${what}: not so\n${outputs.join('\n')}`, { cause })
    }
  }
}
