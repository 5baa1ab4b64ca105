/** What Apache's client for Node.js needs: the package from npm, and Apache's proxy in front of a cluster. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ownClassPath, PEER_JVM_FLAGS } from '../../__test__/interop/helpers/java-peer.js'
import { OwnedProcess, TemporaryDirectory } from '../../__test__/support/owned.js'
import { repositoryRoot } from '../../__test__/support/repository.js'
import { installPackages } from '../install-packages.js'

export const NODEJS_CLIENT = 'rocketmq-client-nodejs@1.0.8'

/** The directory of the package; npm installs it there on first use. */
export function nodejsClient(): Promise<string> {
  return installPackages([NODEJS_CLIENT])
}

/** Apache's proxy in a process of its own. */
export class GrpcProxy implements AsyncDisposable {
  private constructor(
    private readonly process: OwnedProcess,
    private readonly home: TemporaryDirectory,
    /** `host:port` for clients that speak gRPC. */
    readonly address: string
  ) {}

  /** Its process id. */
  get pid(): number {
    return this.process.pid
  }

  /** Starts it for the brokers of a name server, and resolves once it listens. */
  static async start(nameServer: string, settings: object = {}): Promise<GrpcProxy> {
    const home = new TemporaryDirectory()
    const config = join(home.path, 'rmq-proxy.json')
    writeFileSync(
      config,
      JSON.stringify({
        rocketMQClusterName: 'DefaultCluster',
        proxyMode: 'CLUSTER',
        namesrvAddr: nameServer,
        localServeAddr: '127.0.0.1',
        ...settings
      })
    )
    const flags = ['-Xms1g', '-Xmx1g', `-Duser.home=${home.path}`, `-Dcom.rocketmq.proxy.configPath=${config}`]
    const classPath = await ownClassPath(join(repositoryRoot(), 'benches', 'e2e', 'proxy'))
    const java = [...flags, ...PEER_JVM_FLAGS, '-cp', classPath, 'LoopbackProxy']
    let listens!: (port: string) => void
    const port = new Promise<string>(resolve => (listens = resolve))
    const process = new OwnedProcess('java', java, { onLine: listens })
    const left = process.exited().then(code => {
      throw new Error(`Apache's proxy left with ${code}:\n${process.output}`)
    })
    left.catch(() => undefined) // after the start, its clients say so
    return new GrpcProxy(process, home, `127.0.0.1:${await Promise.race([port, left])}`)
  }

  /** Kills it. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.process.kill()
    this.home[Symbol.dispose]()
  }
}
