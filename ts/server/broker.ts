import type { NativeBroker, NativeShutdownSummary } from '../native.js'
import { readOptions } from '../options.js'
import { brokerConf } from './broker-conf.js'
import { BROKER_OPTIONS, type BrokerOptions } from './options.js'
import { RunningNode, SINGLE } from './running-node.js'

/** Statistics of a broker's run, returned by `shutdown()`. */
export type ShutdownSummary = NativeShutdownSummary

/** The effective security settings of a broker. */
export interface ServerSecurity {
  /** Whether TLS is disabled, optional or required. */
  readonly tlsMode: 'disabled' | 'permissive' | 'enforcing'
  /** Whether requests must be signed by a known user. */
  readonly requiresCredentials: boolean
}

/** A broker with its message store, in this process. */
export class Broker {
  readonly #node: RunningNode
  readonly #native: NativeBroker

  private constructor(node: RunningNode) {
    this.#node = node
    this.#native = node.native.brokers[0]!
  }

  /**
   * Opens and recovers the store. Resolves once the broker is listening and has tried to register with its name
   * servers.
   * @throws ConfigError if an option is unknown or invalid, or the settings contain PEM data or a name server URL with
   *   a password, or it would listen beyond loopback without users, or a secured node or a directory that comes from
   *   one would start unsecured or lacks its certificate
   * @throws ServerError if a setting is invalid, the directory is locked or not writable, or the port is in use
   */
  static async start(options: BrokerOptions = {}): Promise<Broker> {
    const own = readOptions('Broker', BROKER_OPTIONS, options)
    const { config, configText, grpcPort, tls, auth, nameServerCredentials } = own
    const conf =
      configText +
      brokerConf({ ...tls, ...auth, namesrvCredentials: nameServerCredentials, grpcPort }) +
      brokerConf({ allowUnsecured: own.allowUnsecured || undefined, ...config })
    return new Broker(await RunningNode.start({ membership: SINGLE, brokers: [conf] }, own))
  }

  /** `host:port` of the broker, with the actual port if 0 was requested. */
  get address(): string {
    return this.#native.address
  }

  /** `host:port` of the gRPC port; `undefined` without `grpcPort`. */
  get grpcAddress(): string | undefined {
    return this.#native.grpcAddress
  }

  /** `host:port` of the Prometheus endpoint `/metrics`, or `undefined` if it is disabled. */
  get metricsAddress(): string | undefined {
    return this.#native.metricsAddress
  }

  /** The effective security settings. */
  get security(): ServerSecurity {
    return { tlsMode: this.#native.tlsMode, requiresCredentials: this.#native.requiresCredentials }
  }

  /** Warnings about unknown or ineffective settings, and about missing protection. */
  get warnings(): readonly string[] {
    return this.#node.warnings
  }

  /** Completes pending pulls, unregisters from the name servers, and flushes and closes the store. Idempotent. */
  async shutdown(): Promise<ShutdownSummary> {
    return (await this.#node.shutdown()).brokers!
  }

  /** The same as {@link shutdown}, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.shutdown()
  }
}
