import { randomUUID } from 'node:crypto'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { LocatedStore } from '../data-directory/locate.js'
import { groupsToRun } from '../data-directory/groups.js'
import { ClientStateError, ConfigError, toError } from '../errors.js'
import {
  type NativeBrokerConf,
  type NativeGroupPlan,
  type NativeMembership,
  type NativeNode,
  nodeSettings,
  planGroups,
  readBrokerConf,
  readSetting
} from '../native.js'
import { type OptionsOf, readOptions } from '../options.js'
import { brokerConf } from './broker-conf.js'
import type { ServerSecurity, ShutdownSummary } from './broker.js'
import { checkOwnName, findMembership } from './cluster-node.js'
import { SERVER_OPTIONS, type ServerOptions } from './options.js'
import { RunningNode, SINGLE } from './running-node.js'
import { serverError } from './server-error.js'
import { checkStandby } from './standby.js'
import type { VirtualClock } from './virtual-clock.js'
import { makeTemporaryDirectory, removeTemporaryDirectory, stopBeforeRemoval } from './temporary-directory.js'

type Options = OptionsOf<typeof SERVER_OPTIONS>

/** A server's broker, or its replica of one of several groups. */
export interface ServerBroker {
  /** The name that the replicas of its group share. */
  readonly brokerName: string
  /** Its `host:port`. */
  readonly address: string
  /** `host:port` of its gRPC port; `undefined` without `grpcPort`. */
  readonly grpcAddress: string | undefined
  /** Its `host:port` for clients in another network; absent without `outsideAddress`. */
  readonly outsideAddress?: string
  /** The directory of its store. */
  readonly dataDir: string
}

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
  readonly #node: RunningNode
  readonly #temporary: boolean
  readonly #clock: VirtualClock | undefined
  #stopped: Promise<ShutdownSummary> | undefined

  private constructor(
    node: RunningNode,
    plans: readonly NativeGroupPlan[],
    store: LocatedStore,
    temporary: boolean,
    clock: VirtualClock | undefined
  ) {
    const { brokers, nameServer, nameServerAddresses } = node.native
    const first = brokers[0]!
    this.#node = node
    this.brokers = plans.map(({ brokerName, dataDir }, index) => {
      const { address, grpcAddress, outsideAddress } = brokers[index]!
      return { brokerName, address, grpcAddress, dataDir, ...(outsideAddress && { outsideAddress }) }
    })
    this.nameServerAddress = nameServerAddresses.join(';')
    this.outsideNameServerPort = nameServer?.outsidePort
    this.brokerAddress = first.address
    this.grpcAddress = first.grpcAddress
    this.metricsAddress = first.metricsAddress
    this.dataDir = store.root
    this.#temporary = temporary
    this.#clock = clock
    this.warnings = [...new Set([...store.warnings, ...node.warnings])]
    this.security = { tlsMode: first.tlsMode, requiresCredentials: first.requiresCredentials }
  }

  /** See {@link startServer}. */
  static async start(given: ServerOptions): Promise<Server> {
    const options = readOptions('startServer', SERVER_OPTIONS, given)
    const { allowTunnels, outsideNameServerPort: outsidePort } = options
    // A program that only has clients does not load these.
    const { locateStore } = await import('../data-directory/locate.js')
    const { recordedName } = await import('./recorded-start.js')
    const { restoredDefaults } = await import('./restored.js')
    const temporaryDir = join(tmpdir(), `rocketmq-native-${randomUUID()}`)
    const store = locateStore(options, temporaryDir)
    const restored = restoredDefaults(store.root)
    const hasNameServer = isInCluster(options)
      ? options.join.length === 0
      : read(mergedConf(options, SINGLE, store)).namesrvAddrs.length === 0
    // A restored directory has its own broker name, which a cluster's default name must not replace.
    const brokerName =
      readSetting(restored, 'brokerName') ||
      (isInCluster(options) ? undefined : recordedName(store.root, hasNameServer))
    const { membership, nameServerPort } = await findMembership(options)
    const merged = mergedConf(options, membership, store, brokerName)
    checkOwnName(membership, read(merged).brokerName)
    const { configText, warnings } = await securedConf(merged, options, store, hasNameServer)
    // Each broker adds the restored settings of its own group. Those of the first group also stand for the node.
    const conf = read(restored + configText)
    if (allowTunnels && !hasNameServer) {
      throw new ConfigError(
        'option allowTunnels (--allow-tunnels) belongs on the name servers, and this node runs none; tunnels reach it without the option'
      )
    }
    const plans = plan(restored + configText, groupsToRun(conf, options.replicaGroups))
    checkOutsidePort(outsidePort, conf, hasNameServer)
    const temporary = conf.storePathRootDir === temporaryDir
    try {
      if (temporary) await makeTemporaryDirectory(temporaryDir)
      await checkStandby(conf.storePathRootDir, options.standby, conf.namesrvAddrs)
      const brokers = plans.map(({ settings }) => configText + settings)
      const nameServer = hasNameServer ? { port: nameServerPort, outsidePort, allowTunnels } : undefined
      const node = await RunningNode.start({ membership, brokers, nameServer }, options)
      stopBeforeRemoval(conf.storePathRootDir, node.native)
      return new Server(node, plans, { ...store, warnings: [...store.warnings, ...warnings] }, temporary, options.clock)
    } catch (error) {
      if (temporary) await removeTemporaryDirectory(temporaryDir)
      throw error
    }
  }

  /** The virtual clock. @throws ClientStateError if the server was started without `clock: 'virtual'` */
  get clock(): VirtualClock {
    if (this.#clock !== undefined) return this.#clock
    throw new ClientStateError("the server uses the system clock: start it with clock: 'virtual' to advance it")
  }

  /** Resolves if a panic stops it. Its brokers and its name server stop together. @internal */
  get panicked(): Promise<void> {
    return this.#node.panicked
  }

  /** For the `broker` command, which drains it before it stops, and for `startCluster()`. @internal */
  get native(): NativeNode {
    return this.#node.native
  }

  /** Whether the server started a name server itself. */
  get hasNameServer(): boolean {
    return this.#node.native.nameServer !== null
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
      return (await this.#node.shutdown()).brokers!
    } finally {
      if (this.#temporary) await removeTemporaryDirectory(this.dataDir)
    }
  }
}

function isInCluster(options: Options): boolean {
  return options.peers.length > 0 || options.join.length > 0
}

/** The defaults, the user's text, the user's options and the option `config`; the last duplicate key wins. */
function mergedConf(options: Options, membership: NativeMembership, store: LocatedStore, brokerName?: string): string {
  const { host, port, grpcPort, metricsPort, advertise, nameServers, nameServerCredentials } = options
  const defaults = {
    listenPort: 0,
    brokerName,
    innerClientAuthenticationCredentials: isInCluster(options) ? nameServerCredentials : undefined
  }
  const ofOptions = {
    ...options.tls,
    ...options.auth,
    namesrvCredentials: nameServerCredentials,
    bindAddress: host,
    listenPort: port,
    grpcPort,
    brokerIP1: advertise,
    outsideAddress: options.outsideAddress,
    metricsExporterType: metricsPort === undefined ? undefined : 'PROM',
    metricsPromExporterPort: metricsPort,
    namesrvAddr: nameServers.length === 0 ? undefined : nameServers.join(';')
  }
  const given = brokerConf(defaults) + options.configText + brokerConf(ofOptions)
  return nodeSettings(membership, given, brokerConf({ ...options.config, ...store.settings }))
}

/**
 * The `merged` settings, with what the directory has inherited, and with a node's certificate for its own connections.
 *
 * @throws ConfigError if that would not protect the directory, or leave a port open to the network
 */
async function securedConf(
  merged: string,
  options: Options,
  store: LocatedStore,
  hasNameServer: boolean
): Promise<{ configText: string; warnings: readonly string[] }> {
  const { checkStart } = await import('./recorded-start.js')
  const { checkOutgoingTls, defaultClientCertificate } = await import('./node-certificate.js')
  const { closeNameServer } = await import('./own-name-server.js')
  const { checkNameServerClosed } = await import('./unsecured.js')
  const given = merged + brokerConf({ allowUnsecured: options.allowUnsecured || undefined })
  const inherited = checkStart(store, given).defaults + given
  if (isInCluster(options)) checkOutgoingTls(inherited)
  const conf = inherited + (isInCluster(options) ? defaultClientCertificate(inherited) : '')
  if (!hasNameServer) return { configText: conf, warnings: [] }
  const { defaults, warnings } = closeNameServer(store.root, conf, options.peers.length > 0)
  checkNameServerClosed(read(conf).bindAddress, conf + defaults)
  return { configText: conf + defaults, warnings }
}

/** @throws ConfigError if the ports of the replica groups do not fit */
function plan(configText: string, groups: number): NativeGroupPlan[] {
  try {
    return planGroups(configText, groups)
  } catch (cause) {
    throw new ConfigError(toError(cause).message, { cause })
  }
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

/**
 * Starts a name server and a broker in this process, and resolves once clients can connect. By default they listen on
 * free loopback ports and use a temporary data directory.
 *
 * If the process exits without `shutdown()`, it stops the servers in a temporary directory and removes the directory. It
 * waits at most five seconds for each server. The directory may stay if the server is still starting, or
 * runs in a worker thread that is terminated.
 * @throws ConfigError if an option is unknown or invalid, the server would listen beyond loopback without users, or a
 *   directory that comes from a secured server would start unsecured or lacks its certificate
 * @throws ServerError if a port is in use, the directory is locked or not writable, or a setting is invalid
 */
export function startServer(options: ServerOptions = {}): Promise<Server> {
  return Server.start(options)
}
