/** A network namespace from which nothing of this machine can be reached, except the ports that a test maps into it. */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { OwnedProcess, TemporaryDirectory } from '../../support/owned.js'
import { repositoryRoot } from '../../support/repository.js'
import { TcpProxy } from '../../support/tcp-proxy.js'
import { until } from '../../support/until.js'

const UNSHARE = ['--user', '--map-root-user', '--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh']
const HOLDER = join(repositoryRoot(), 'build', '__test__', 'interop', 'helpers', 'other-network-child.js')

/** Why this machine cannot create such a namespace, for the `skip` of a test; `false` if it can. */
export function whyNoOtherNetwork(): string | false {
  const { status, error, stderr } = spawnSync('unshare', [...UNSHARE, 'nsenter', '--version'], { encoding: 'utf8' })
  return (
    status !== 0 && `it needs Linux's network namespaces, with unshare, nsenter and ip: ${error?.message ?? stderr}`
  )
}

/**
 * The namespace has a loopback interface of its own. Each mapped port there leads to this machine over a Unix socket.
 */
export class OtherNetwork implements AsyncDisposable {
  readonly #directory = new TemporaryDirectory()
  readonly #relays: TcpProxy[] = []
  readonly #holder: OwnedProcess

  private constructor(ports: readonly number[]) {
    const holder = [process.execPath, HOLDER, this.#directory.path, ...ports.map(String)]
    this.#holder = new OwnedProcess('unshare', [...UNSHARE, ...holder])
  }

  /**
   * @param mapped for each port of 127.0.0.1 in the namespace, the port of 127.0.0.1 on this machine that it leads to
   */
  static async open(mapped: ReadonlyMap<number, number>): Promise<OtherNetwork> {
    const network = new OtherNetwork([...mapped.keys()])
    try {
      for (const [port, target] of mapped) await network.#relay(port, target)
      const holder = network.#holder
      await until('the namespace is set up', () => !holder.running || holder.output.includes('listening'))
      if (!holder.running) throw new Error(`the namespace cannot be set up:\n${holder.output}`)
    } catch (error) {
      await network[Symbol.asyncDispose]()
      throw error
    }
    return network
  }

  /** The program and the arguments that run a command in the namespace. */
  command(program: string, programArguments: readonly string[]): [program: string, programArguments: string[]] {
    const enter = ['--target', String(this.#holder.pid), '--user', '--net', '--preserve-credentials']
    return ['nsenter', [...enter, program, ...programArguments]]
  }

  async #relay(port: number, target: number): Promise<void> {
    const relay = new TcpProxy()
    relay.target = target
    this.#relays.push(relay)
    await relay.listen(join(this.#directory.path, String(port)))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#holder.kill()
    for (const relay of this.#relays) relay[Symbol.dispose]()
    this.#directory[Symbol.dispose]()
  }
}
