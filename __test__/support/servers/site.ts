/** Nodes as an operator runs them: processes of `rocketmq-native broker`, with ports and directories that outlive them. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { reservePorts } from '../../../ts/cluster/ports.js'
import { Admin, type AdminOptions } from '../../../ts/index.js'
import { TemporaryDirectory } from '../owned.js'
import { PATIENT_CLUSTER } from './patient-cluster.js'
import { type BrokerProperties, writeProperties } from './server-process.js'
import { until } from '../until.js'
import { Cli } from '../cli.js'

const SETTINGS = {
  ...PATIENT_CLUSTER,
  mappedFileSizeCommitLog: 1 << 20,
  maxMessageSize: 1 << 18,
  maxHashSlotNum: 1_000,
  maxIndexNum: 10_000,
  timerWheelFileEnable: false
}

/** Runs a command, which has to succeed. */
export async function succeeds(commandArguments: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<Cli> {
  const command = new Cli(commandArguments, env)
  assert.equal(await command.exited(), 0, command.stderr)
  return command
}

export class SiteNode {
  readonly nameServer: string
  readonly address: string
  readonly grpcAddress: string
  process: Cli | undefined

  constructor(
    readonly dataDir: string,
    private readonly block: number,
    private readonly flags: readonly string[],
    public env: NodeJS.ProcessEnv
  ) {
    this.nameServer = `127.0.0.1:${block + 1}`
    this.address = `127.0.0.1:${block + 4}`
    this.grpcAddress = `127.0.0.1:${block + 6}`
  }

  /** Does not wait. `program` is the command line of another build. */
  spawn(flags: readonly string[], program?: string): Cli {
    const ports = ['--port', this.block + 4, '--grpc-port', this.block + 6]
    if (!flags.includes('--join')) ports.push('--name-server-port', this.block + 1)
    const all = ['broker', '--data', this.dataDir, ...ports.map(String), ...this.flags, ...flags]
    return (this.process = new Cli(all, this.env, 'pipe', program))
  }

  async start(flags: readonly string[], program?: string): Promise<void> {
    await this.spawn(flags, program).untilServing()
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await this.process?.interrupt(signal)
    this.process = undefined
  }
}

interface SiteOptions {
  readonly groups?: number
  readonly settings?: BrokerProperties
  readonly flags?: readonly string[]
  readonly env?: NodeJS.ProcessEnv
  readonly client?: AdminOptions
}

/** Three machines. */
export class Site implements AsyncDisposable {
  readonly nodes: SiteNode[] = []
  readonly #directory = new TemporaryDirectory()
  admin!: Admin

  private constructor(readonly groups: number) {}

  /** Starts no node. */
  static async plan({ groups = 1, settings, flags = [], env = {}, client }: SiteOptions = {}): Promise<Site> {
    const site = new Site(groups)
    const conf = writeProperties(site.path('broker.conf'), { ...SETTINGS, ...settings })
    for (const name of ['1', '2', '3']) {
      const common = ['-c', conf, '--replica-groups', String(groups), ...flags]
      site.nodes.push(new SiteNode(site.path(name), (await reservePorts(groups)).first, common, env))
    }
    site.admin = new Admin({ namesrvAddr: site.nameServerAddress, onError: () => undefined, ...client })
    await site.admin.start()
    return site
  }

  get nameServerAddress(): string {
    return this.nodes.map(({ nameServer }) => nameServer).join(';')
  }

  /** The flags of its own nodes, as a cluster. */
  get asCluster(): string[] {
    return ['--peers', this.nameServerAddress]
  }

  /** The flags of a standby of it. */
  get asStandby(): string[] {
    return ['--join', this.nameServerAddress, '--standby']
  }

  /** The flags of its own nodes, as a further set of another site's cluster. */
  asSetOf(cluster: Site, brokerName: string): string[] {
    const peers = this.nodes.map(({ address }) => address).join(',')
    return ['--join', cluster.nameServerAddress, '--peers', peers, '--broker-name', brokerName]
  }

  path(name: string): string {
    return join(this.#directory.path, name)
  }

  /** Starts the nodes as a cluster. */
  async start(program?: string): Promise<this> {
    await Promise.all(this.nodes.map(node => node.start(this.asCluster, program)))
    await this.ready()
    return this
  }

  /** Starts the nodes as a further set of another site's cluster. */
  async join(cluster: Site, brokerName: string): Promise<void> {
    await Promise.all(this.nodes.map(node => node.start(this.asSetOf(cluster, brokerName))))
    await this.ready(this.nodes, cluster.admin)
  }

  /** Waits until these nodes are ready, and their masters have routes. */
  async ready(nodes = this.nodes, admin = this.admin): Promise<void> {
    for (const { address } of nodes) {
      await until(`${address} is ready`, async () => {
        const { ready, reason } = await admin.replicas.readiness(address)
        return ready || Promise.reject(new Error(reason))
      })
    }
    await until('every name server has the masters', async () =>
      [...(await admin.nameServers.brokers()).values()].every(
        view =>
          !(view instanceof Error) && view.length >= this.groups && view.every(({ brokerAddrs }) => brokerAddrs.has(0))
      )
    )
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    await Promise.all(this.nodes.map(node => node.stop(signal)))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.admin.shutdown()
    await this.stop('SIGKILL')
    this.#directory[Symbol.dispose]()
  }
}
