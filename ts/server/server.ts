import { randomUUID } from 'node:crypto'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { LocatedStore } from '../data-directory/locate.js'
import { ClientStateError, ConfigError, toError } from '../errors.js'
import { type NativeBrokerConf, type NativeRunningTime, readBrokerConf, readSetting } from '../native.js'
import { type OptionsOf, readOptions } from '../options.js'
import { type ServerSecurity, type ShutdownSummary, brokerConf } from './broker.js'
import { asClusterNode } from './cluster-node.js'
import { NameServer } from './name-server.js'
import { NodeBrokers, type ServerBroker } from './node-brokers.js'
import { SERVER_OPTIONS, type ServerOptions } from './options.js'
import { planGroups } from './replica-groups.js'
import { serverError } from './server-error.js'
import { checkStandby } from './standby.js'
import type { VirtualClock } from './virtual-clock.js'
import { makeTemporaryDirectory, removeTemporaryDirectory, stopBeforeRemoval } from './temporary-directory.js'

/**
 * A name server and a broker in this process, ready for clients.
 *
 * ```ts
 * await using server = await startServer()
 * const producer = new Producer({ namesrvAddr: server.nameServerAddress, producerGroup: 'test' })
 * ```
 */
export class Server {
  /** `host:port` of the name servers, separated by `;`. It is the `namesrvAddr` of clients. */
  readonly nameServerAddress: string
  /** The name server's port for clients in another network; `undefined` without the option of that name. */
  readonly outsideNameServerPort?: number | undefined
  /** `host:port` of the broker; with `replicaGroups`, of the first group's broker. */
  readonly brokerAddress: string
  /** Its broker, or its replica of each of the `replicaGroups`. */
  readonly brokers: readonly ServerBroker[]
  /** `host:port` of the gRPC port, the `endpoints` of Apache's 5.x SDKs; `undefined` without `grpcPort`. */
  readonly grpcAddress: string | undefined
  /** `host:port` of the Prometheus endpoint `/metrics`, or `undefined` if it is disabled. */
  readonly metricsAddress: string | undefined
  /** The data directory. */
  readonly dataDir: string
  /** The broker's effective security settings. */
  readonly security: ServerSecurity
  /** Warnings about unknown or ineffective settings, and about missing protection. */
  readonly warnings: readonly string[]
  readonly #brokers: NodeBrokers
  readonly #nameServer: NameServer | undefined
  readonly #temporary: boolean
  readonly #clock: VirtualClock | undefined
  #stopped: Promise<ShutdownSummary> | undefined

  private constructor(
    brokers: NodeBrokers,
    nameServer: NameServer | undefined,
    nameServerAddress: string,
    store: LocatedStore,
    temporary: boolean,
    clock: VirtualClock | undefined
  ) {
    const broker = brokers.first
    this.#brokers = brokers
    this.brokers = brokers.described
    this.#nameServer = nameServer
    this.nameServerAddress = nameServerAddress
    this.outsideNameServerPort = nameServer?.outsidePort
    this.brokerAddress = broker.address
    this.grpcAddress = broker.grpcAddress
    this.metricsAddress = broker.metricsAddress
    this.dataDir = store.root
    this.#temporary = temporary
    this.#clock = clock
    this.warnings = [...new Set([...store.warnings, ...brokers.warnings, ...(nameServer?.warnings ?? [])])]
    this.security = broker.security
  }

  /** See {@link startServer}. */
  static async start(given: ServerOptions): Promise<Server> {
    const own = readOptions('startServer', SERVER_OPTIONS, given)
    // A program that only has clients does not load these.
    const { locateStore } = await import('../data-directory/locate.js')
    const { recordedName } = await import('./recorded-start.js')
    const { restoredDefaults } = await import('./restored.js')
    const temporaryDir = join(tmpdir(), `rocketmq-native-${randomUUID()}`)
    const store = locateStore(own, temporaryDir)
    const restored = restoredDefaults(store.root)
    const isInCluster = own.peers.length > 0 || own.join.length > 0
    const hasNameServer = isInCluster ? own.join.length === 0 : read(mergedConf(own, store)).namesrvAddrs.length === 0
    // A restored directory has its own broker name, which a cluster's default name must not replace.
    const brokerName =
      readSetting(restored, 'brokerName') || (isInCluster ? undefined : recordedName(store.root, hasNameServer))
    const options = await asClusterNode({ ...own, configText: brokerConf({ brokerName }) + own.configText })
    const { nameServerPort, peers, advertise, onEvent, onRecovery, clock } = options
    // Before the name server starts, which needs these settings too, and must not run for a broker that is refused.
    const { configText, warnings } = await securedConf(options, store, hasNameServer)
    // Each broker adds the restored settings of its own group. Those of the first group also stand for the node.
    const nodeText = restored + configText
    const conf = read(nodeText)
    const { bindAddress, storePathRootDir, namesrvAddrs } = conf
    if (options.allowTunnels && namesrvAddrs.length > 0 && peers.length === 0) {
      throw new ConfigError(
        'option allowTunnels (--allow-tunnels) belongs on the name servers, and this node runs none; tunnels reach it without the option'
      )
    }
    const plans = planGroups(conf, options.replicaGroups)
    checkOutsidePort(options.outsideNameServerPort, conf, hasNameServer)
    const temporary = storePathRootDir === temporaryDir
    let nameServer: NameServer | undefined
    try {
      if (temporary) await makeTemporaryDirectory(temporaryDir)
      await checkStandby(storePathRootDir, options.standby, namesrvAddrs)
      if (hasNameServer) {
        nameServer = await NameServer.startWith(
          {
            configText: nodeText,
            host: bindAddress,
            port: nameServerPort,
            outsidePort: options.outsideNameServerPort,
            peers,
            advertise,
            allowTunnels: options.allowTunnels,
            dataDir: join(storePathRootDir, 'namesrv'),
            onEvent: line => onEvent?.(`name server: ${line}`)
          },
          plans.length
        )
        stopBeforeRemoval(storePathRootDir, nameServer.native)
      }
      const namesrvAddr =
        nameServer === undefined || peers.length > 0 ? namesrvAddrs.join(';') : reachable(nameServer.address)
      const brokers = await NodeBrokers.start(
        plans,
        options.position,
        { configText, config: { namesrvAddr }, onEvent, onRecovery, clock },
        nameServer?.native
      )
      const located = { ...store, warnings: [...store.warnings, ...warnings] }
      return new Server(brokers, nameServer, namesrvAddr, located, temporary, clock)
    } catch (error) {
      // This shutdown rejects only if a failure has stopped the node. That failure is then why the brokers could not start.
      const failure = await nameServer?.shutdown().then(() => undefined, toError)
      if (temporary) await removeTemporaryDirectory(temporaryDir)
      throw failure ?? error
    }
  }

  /** The virtual clock. @throws ClientStateError if the server was started without `clock: 'virtual'` */
  get clock(): VirtualClock {
    if (this.#clock !== undefined) return this.#clock
    throw new ClientStateError("the server uses the system clock: start it with clock: 'virtual' to advance it")
  }

  /** Resolves if a panic stops it. Its brokers and its name server stop together. @internal */
  get panicked(): Promise<void> {
    return this.#brokers.first.panicked
  }

  /** For the `broker` command, which drains them before it stops. @internal */
  get nodeBrokers(): NodeBrokers {
    return this.#brokers
  }

  /** For `startCluster()`; `undefined` unless it runs a controller. @internal */
  runningTime(): NativeRunningTime | undefined {
    return this.#nameServer?.native.runningTime(this.#brokers.natives) ?? undefined
  }

  /** Whether the server started a name server itself. */
  get hasNameServer(): boolean {
    return this.#nameServer !== undefined
  }

  /**
   * Stops the broker, then the name server, and removes the data directory if it is temporary. Idempotent. With
   * `replicaGroups`, the summary adds up those of all groups.
   *
   * A node of a cluster stops at once, and the others elect new masters. To hand its masters over first, as the
   * `broker` command does on SIGTERM, call `admin.replicas.drain()` before.
   *
   * @throws ServerError if the store could not be flushed, or a panic has stopped the server
   */
  shutdown(): Promise<ShutdownSummary> {
    this.#stopped ??= this.#shutdown()
    return this.#stopped
  }

  /** The same as {@link shutdown}, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.shutdown()
  }

  async #shutdown(): Promise<ShutdownSummary> {
    try {
      return await this.#brokers.shutdown()
    } finally {
      try {
        await this.#nameServer?.shutdown()
      } finally {
        if (this.#temporary) await removeTemporaryDirectory(this.dataDir)
      }
    }
  }
}

/** The defaults, the user's text, and the user's options; the last duplicate key wins. */
function mergedConf(options: OptionsOf<typeof SERVER_OPTIONS>, store: LocatedStore): string {
  const { host, port, grpcPort, metricsPort, advertise, nameServers, config, configText } = options
  const defaults = { listenPort: 0 }
  const given = {
    bindAddress: host,
    listenPort: port,
    grpcPort,
    brokerIP1: advertise,
    outsideAddress: options.outsideAddress,
    metricsExporterType: metricsPort === undefined ? undefined : 'PROM',
    metricsPromExporterPort: metricsPort,
    namesrvAddr: nameServers.length === 0 ? undefined : nameServers.join(';'),
    ...config,
    ...store.settings
  }
  const security = { ...options.tls, ...options.auth, namesrvCredentials: options.nameServerCredentials }
  return brokerConf(defaults) + configText + brokerConf(security) + brokerConf(given)
}

/**
 * {@link mergedConf}, with what the directory has inherited, and with a node's certificate for its own connections.
 *
 * @throws ConfigError if that would not protect the directory
 */
async function securedConf(
  options: OptionsOf<typeof SERVER_OPTIONS>,
  store: LocatedStore,
  hasNameServer: boolean
): Promise<{ configText: string; warnings: readonly string[] }> {
  const { checkStart } = await import('./recorded-start.js')
  const { inheritNameServerCredentials } = await import('./inherited-security.js')
  const { defaultClientCertificate } = await import('./node-certificate.js')
  const given = mergedConf(options, store) + brokerConf({ allowUnsecured: options.allowUnsecured || undefined })
  const inherited = checkStart(store, given).defaults + given
  const hasPeers = options.peers.length > 0
  const conf = inherited + (hasPeers || options.join.length > 0 ? defaultClientCertificate(inherited) : '')
  if (!hasNameServer) return { configText: conf, warnings: [] }
  const { defaults, warnings } = inheritNameServerCredentials(store.root, conf, hasPeers)
  return { configText: conf + defaults, warnings }
}

/** @throws ConfigError if a node has an outside port that could not serve its routes */
function checkOutsidePort(port: number | undefined, conf: NativeBrokerConf, hasNameServer: boolean): void {
  if (port === undefined) return
  const option = 'option outsideNameServerPort (--outside-name-server-port)'
  if (!hasNameServer) {
    throw new ConfigError(`${option} needs a name server on this node: open that port where the name servers run`)
  }
  if (conf.outsideHost === undefined) throw new ConfigError(`${option} needs outsideAddress (--outside-address)`)
}

function read(configText: string): NativeBrokerConf {
  try {
    return readBrokerConf(configText)
  } catch (error) {
    throw serverError(error)
  }
}

/** Converts a listen address to one to connect to: a wildcard becomes loopback. */
function reachable(address: string): string {
  return address.replace(/^0\.0\.0\.0:/, '127.0.0.1:').replace(/^\[::\]:/, '[::1]:')
}

/**
 * Starts a name server and a broker in this process, and resolves once clients can connect. By default they listen on
 * free loopback ports and use a temporary data directory.
 *
 * If the process exits without `shutdown()`, it stops the servers in a temporary directory and removes the directory. It
 * waits at most five seconds for each broker and name server. The directory may stay if the server is still starting, or
 * runs in a worker thread that is terminated.
 * @throws ConfigError if an option is unknown or invalid, or a directory that comes from a secured server would start
 *   unsecured or lacks its certificate
 * @throws ServerError if a port is in use, the directory is locked or not writable, or a setting is invalid
 */
export function startServer(options: ServerOptions = {}): Promise<Server> {
  return Server.start(options)
}
