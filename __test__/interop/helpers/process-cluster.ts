import { Network } from '../../../ts/cluster/network.js'
import { Admin } from '../../../ts/index.js'
import { NodeProcess } from '../../long/failover/processes.js'
import { TemporaryDirectory } from './owned.js'
import { until } from './until.js'

/** A loaded machine must not cause failovers of its own. */
const PATIENT = { controllerHeartBeatTimeoutMills: 10_000, haMaxTimeSlaveNotCatchup: 10_000 }

/** Three nodes with gRPC ports, in processes that can be killed. */
export class ProcessCluster implements AsyncDisposable {
  readonly admin: Admin
  readonly nodes: NodeProcess[]

  private constructor(
    readonly network: Network,
    private readonly directory: TemporaryDirectory
  ) {
    this.admin = new Admin({ namesrvAddr: network.nameServerAddress, onError: () => undefined })
    this.nodes = network.nodes.map(
      (plan, index) => new NodeProcess(index, plan, { ...PATIENT, grpcPort: plan.grpcPort })
    )
  }

  static async start(): Promise<ProcessCluster> {
    const directory = new TemporaryDirectory()
    const cluster = new ProcessCluster(await Network.open(3, directory.path), directory)
    await Promise.all([cluster.admin.start(), ...cluster.nodes.map(node => node.start())])
    return cluster
  }

  /** The master, once all are in sync. */
  master(): Promise<NodeProcess> {
    return until('all nodes are in sync', async () => {
      const { master, replicas } = await this.admin.replicas.get('broker-a')
      const isWhole = replicas.filter(({ inSync }) => inSync).length === this.nodes.length
      return isWhole && this.nodes.find(node => node.address === master?.address)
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
