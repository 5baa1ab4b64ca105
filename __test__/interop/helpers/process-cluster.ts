import { Network } from '../../../ts/cluster/network.js'
import { Admin } from '../../../ts/index.js'
import { NodeProcess } from '../../long/failover/processes.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { PATIENT_CLUSTER } from '../../support/servers/patient-cluster.js'
import type { BrokerProperties } from '../../support/servers/server-process.js'
import { until } from '../../support/until.js'

/** Three nodes with gRPC ports, in processes that can be killed. */
export class ProcessCluster implements AsyncDisposable {
  readonly admin: Admin
  readonly nodes: NodeProcess[]

  private constructor(
    readonly network: Network,
    private readonly directory: TemporaryDirectory,
    private readonly groups: number,
    settings: BrokerProperties
  ) {
    this.admin = new Admin({ namesrvAddr: network.nameServerAddress, onError: () => undefined })
    this.nodes = network.nodes.map((plan, index) => {
      // The relays are not needed, and that of a node's process serves only its first group.
      const own = { grpcPort: plan.grpcPort, haAdvertisedPort: plan.port + 1 }
      return new NodeProcess(index, plan, { ...PATIENT_CLUSTER, ...own, ...settings }, [
        '--replica-groups',
        String(groups)
      ])
    })
  }

  static async start(groups = 1, settings: BrokerProperties = {}): Promise<ProcessCluster> {
    const directory = new TemporaryDirectory()
    const cluster = new ProcessCluster(await Network.open(3, directory.path, groups), directory, groups, settings)
    await Promise.all([cluster.admin.start(), ...cluster.nodes.map(node => node.start())])
    return cluster
  }

  /** The master of the first group, once all replicas of all groups are in sync. */
  master(): Promise<NodeProcess> {
    return until('all nodes are in sync', async () => {
      const groups = await this.admin.replicas.list()
      const inSync = groups.flatMap(({ replicas }) => replicas).filter(replica => replica.inSync)
      const isWhole = inSync.length === this.groups * this.nodes.length
      return isWhole && this.nodes.find(node => node.address === groups[0]!.master?.address)
    })
  }

  /** Returns once every group has it. */
  async createTopic(topic: string): Promise<void> {
    await this.master()
    await until('every group has the topic', async () => {
      await this.admin.topics.create(topic)
      return (
        new Set((await this.admin.topics.stats(topic)).queues.map(each => each.queue.brokerName)).size === this.groups
      )
    })
  }

  async handOver(to: NodeProcess): Promise<void> {
    await this.admin.replicas.handOver('broker-a', { to: to.address })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.admin.shutdown()
    await Promise.all(this.nodes.filter(node => node.isRunning).map(node => node.stop('SIGKILL')))
    this.network.close()
    this.directory[Symbol.dispose]()
  }
}
