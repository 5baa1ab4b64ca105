import { ConfigError } from '../errors.js'
import { readOptions } from '../options.js'
import { brokerConf } from './broker-conf.js'
import { NAME_SERVER_OPTIONS, type NameServerOptions } from './options.js'
import { findSelf } from './peers.js'
import { RunningNode, SINGLE } from './running-node.js'

/** A name server in this process. */
export class NameServer {
  /** Resolves if a panic stops it. @internal */
  readonly panicked: Promise<void>
  readonly #node: RunningNode

  private constructor(node: RunningNode) {
    this.#node = node
    this.panicked = node.panicked
  }

  /**
   * Starts a name server. Resolves once it is listening.
   * @throws ConfigError if an option is unknown or invalid, or it would listen beyond loopback without credentials
   * @throws ServerError if the address cannot be bound, or the directory, a setting or a certificate is unusable
   */
  static async start(options: NameServerOptions = {}): Promise<NameServer> {
    const own = readOptions('NameServer', NAME_SERVER_OPTIONS, options)
    const { tls, credentials, configText, host, port, outsidePort, dataDir, peers, advertise, allowTunnels } = own
    let membership = SINGLE
    if (peers.length > 0) {
      if (dataDir === undefined || own.clock !== undefined)
        throw new ConfigError('option peers needs a dataDir (--data) and the system clock')
      const { index } = await findSelf(peers, [advertise, host], port)
      membership = { peers: [...peers], index, join: [] }
    }
    const allowUnsecured = own.allowUnsecured || undefined
    const conf = configText + brokerConf({ ...tls, namesrvCredentials: credentials, allowUnsecured })
    // A program that only has clients does not load this.
    const { checkNameServerClosed } = await import('./unsecured.js')
    checkNameServerClosed(host, conf, ['authenticationEnabled', 'aclEnable'])
    const nameServer = { port, outsidePort, allowTunnels, alone: { host, dataDir, conf } }
    return new NameServer(await RunningNode.start({ membership, brokers: [], nameServer }, own))
  }

  /** Warnings about ineffective settings and missing protection. */
  get warnings(): readonly string[] {
    return this.#node.warnings
  }

  /** `host:port` of the name server, with the actual port if 0 was requested. */
  get address(): string {
    return this.#node.native.nameServer!.address
  }

  /** The port for clients in another network; `undefined` without the option `outsidePort`. */
  get outsidePort(): number | undefined {
    return this.#node.native.nameServer!.outsidePort
  }

  /** Sends pending responses and closes all connections. Resolves with the number of connections closed. Idempotent. */
  async shutdown(): Promise<number> {
    return (await this.#node.shutdown()).nameServerConnections
  }

  /** The same as {@link shutdown}, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.shutdown()
  }
}
