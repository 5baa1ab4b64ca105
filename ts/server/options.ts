import { isIP } from 'node:net'
import { parseNameServerList } from '../client/name-server-source.js'
import { MAX_REPLICA_GROUPS } from '../data-directory/groups.js'
import { ConfigError, quoted } from '../errors.js'
import { type NativeRecoveryProgress, readBrokerConf } from '../native.js'
import { type OptionsInput, bool, custom, int, optionalFunction, optionalInt } from '../options.js'
import { pathOf } from '../paths.js'
import { isMap, isRecord } from '../realm.js'
import { peers } from './peers.js'
import { auth, credentials, tls } from './security-options.js'
import { serverError } from './server-error.js'
import { VirtualClock } from './virtual-clock.js'

const MAX_PORT = 65_535

/** A value of a broker.conf key. */
export type ConfigValue = string | number | boolean

/**
 * Recovery progress: `done` of `total` consume queues or commit log bytes. The byte total is an upper bound. `etaMs`
 * estimates the remaining time of the phase, and is unknown at its start.
 */
export type RecoveryProgress = NativeRecoveryProgress

/** The server's clock. @default the system clock */
const clock = custom<VirtualClock | undefined, VirtualClock>(undefined, (key, given) => {
  if (given instanceof VirtualClock) return given
  throw new ConfigError(`option ${key} must be a VirtualClock, not ${quoted(given)}`)
})

/** Validates the path of a data directory. */
function directory(key: string, given: string | URL): string {
  const path = pathOf(key, given)
  // A broker's directory passes through a broker.conf, whose values are trimmed.
  if (typeof path !== 'string' || path === '' || path !== path.trim() || path.includes('\n')) {
    throw new ConfigError(`option ${key} must be a directory, without surrounding whitespace, not ${quoted(given)}`)
  }
  return path
}

/** A single word without a value, which may begin with a drive of Windows. As a broker.conf it would set nothing. */
const FILE_NAME = /^(?:[a-z]:)?[^\s=:#!]+$/i

function confText(key: string, given: string): string {
  if (typeof given !== 'string') throw new ConfigError(`option ${key} must be a string, not ${quoted(given)}`)
  if (!FILE_NAME.test(given)) return given
  throw new ConfigError(
    `option ${key} takes the contents of a broker.conf, not its path: use readFileSync(path, 'utf8')`
  )
}

type Config = Readonly<Record<string, ConfigValue | undefined>>

function settings(key: string, given: Config): Config {
  const named = isMap(given) ? Object.fromEntries(given) : given
  if (!isRecord(named)) throw new ConfigError(`option ${key} must be an object with settings of a broker.conf`)
  for (const [name, value] of Object.entries(named)) {
    if (value !== undefined && !['string', 'number', 'bigint', 'boolean'].includes(typeof value)) {
      throw new ConfigError(`option ${key} must have strings, numbers and booleans, not ${quoted(value)} for ${name}`)
    }
  }
  return named
}

/** Options of a broker without a name server. */
export const BROKER_OPTIONS = {
  /** A virtual clock for tests. It drives delays, expiry and retention, but not connections. @default the system clock */
  clock,
  /**
   * Settings by their broker.conf names, such as `{ flushDiskType: 'SYNC_FLUSH' }`. They take precedence over all other
   * options.
   * @default {}
   */
  config: custom<Readonly<Record<string, ConfigValue | undefined>>>({}, settings),
  /** The contents of a broker.conf. @default none */
  configText: custom('', (key, given) => {
    checkConf(confText(key, given), `option ${key}`)
    return given
  }),
  /** The gRPC port, for Apache's 5.x SDKs; 0 picks a free port. @default none: gRPC is off */
  grpcPort: optionalInt(0, MAX_PORT),
  /** TLS mode, certificate and client certificates. @default TLS is optional, until there is a `cert` */
  tls,
  /** Requires credentials and a permission for every request. @default none: unrestricted, on loopback only */
  auth,
  /**
   * Lets a server without users listen beyond loopback. It also opens a secured cluster on purpose, or a data directory
   * that was restored, or has taken over, from a secured server.
   * @default false
   */
  allowUnsecured: bool(false),
  /**
   * The `{ accessKey, secretKey }` for registering with name servers. With `startServer()`, its own name server then
   * requires them.
   * @default none; with `auth`, a single server makes some up for its own name server
   */
  nameServerCredentials: credentials,
  /** Receives a log line for each background failure or change. @default none */
  onEvent: optionalFunction<(line: string) => void>(),
  /** Reports the progress of crash recovery: at the start of each phase, then at most every 200 ms. @default none */
  onRecovery: optionalFunction<(progress: RecoveryProgress) => void>()
}

/** The options of `Broker.start()`. @interface */
export type BrokerOptions = OptionsInput<typeof BROKER_OPTIONS>

/** Options of a name server without a broker. */
export const NAME_SERVER_OPTIONS = {
  /** Has no effect: routes and connections use real time. @default the system clock */
  clock,
  /**
   * The directory for its settings and KV data (`mqadmin updateKvConfig`). Routes are not stored: brokers register
   * them.
   * @default none: they are kept in memory
   */
  dataDir: custom<string | undefined, string | URL>(undefined, directory),
  /** The IP address to listen on. Beyond loopback it needs `credentials`. @default '127.0.0.1' */
  host: custom('127.0.0.1', ipAddress),
  /** The port to listen on; 0 picks a free port. @default 9876 */
  port: int(9_876, 0, MAX_PORT),
  /**
   * A second port, for clients in another network; 0 picks a free port. Its routes have the brokers' `outsideAddress`.
   * @default none
   */
  outsidePort: optionalInt(0, MAX_PORT),
  /**
   * All name servers, as `host` or `host:port`, in the same order on each. Together they run a controller that elects
   * masters. It needs `dataDir`, and a new cluster forms once all name servers run.
   * @default none: no controller
   */
  peers,
  /** This name server's host in `peers`. @default the entry that resolves to this machine */
  advertise: custom<string | undefined, string>(undefined, hostName),
  /** TLS mode, certificate and client certificates. @default TLS is optional, until there is a `cert` */
  tls,
  /** The `{ accessKey, secretKey }` required for all requests except lookups. @default none */
  credentials,
  /** Lets it listen beyond loopback without `credentials`. @default false */
  allowUnsecured: bool(false),
  /**
   * Lets clients with the option `tunnel` reach every server of the cluster through this name server's port.
   * @default false
   */
  allowTunnels: bool(false),
  /** Security settings in broker.conf syntax. The other options take precedence. @default none */
  configText: custom('', confText),
  /** Receives a log line for rejected connections and requests, and for administrative changes. @default none */
  onEvent: optionalFunction<(line: string) => void>()
}

/** The options of `NameServer.start()`. @interface */
export type NameServerOptions = OptionsInput<typeof NAME_SERVER_OPTIONS>

/** Options of a combined name server and broker. They take precedence over `configText`. */
export const SERVER_OPTIONS = {
  ...BROKER_OPTIONS,
  /**
   * With `'virtual'`, the server's time advances only through `server.clock.advance('2h')`. It drives delays, retries,
   * expiry and retention, but not connections. Several servers can share a `VirtualClock`.
   * @default 'system'
   */
  clock: custom<VirtualClock | undefined, VirtualClock | 'virtual' | 'system'>(undefined, (key, given) => {
    if (given === 'system') return undefined
    if (given === 'virtual') return new VirtualClock()
    if (given instanceof VirtualClock) return given
    throw new ConfigError(`option ${key} must be 'virtual', 'system' or a VirtualClock, not ${quoted(given)}`)
  }),
  /** The IP address that broker and name server listen on. Beyond loopback it needs `auth`. @default '127.0.0.1' */
  host: custom<string | undefined, string>(undefined, ipAddress),
  /** The broker's port; 0 picks a free port. @default 0 */
  port: optionalInt(0, MAX_PORT),
  /** The name server's port; 0 picks a free port. @default 0 */
  nameServerPort: int(0, 0, MAX_PORT),
  /**
   * The data directory. Messages, offsets and topics in it survive a restart.
   * @default a temporary directory, removed on `shutdown()` or process exit
   */
  dataDir: custom<string | undefined, string | URL>(undefined, directory),
  /**
   * The port of the Prometheus endpoint `/metrics`; 0 picks a free port. It listens on loopback unless the setting
   * `metricsPromExporterHost` is given.
   * @default none: disabled
   */
  metricsPort: optionalInt(0, MAX_PORT),
  /** The host name or IP address that clients connect to, if it differs from `host`. @default `host` */
  advertise: custom<string | undefined, string>(undefined, hostName),
  /**
   * The `host` or `host:port` at which clients in another network reach the broker. The port defaults to the one that
   * it listens on, and is 10 higher for each further replica group.
   * @default none
   */
  outsideAddress: custom<string | undefined, string>(undefined, outsideAddress),
  /**
   * A second port of the name server, for those clients; 0 picks a free port. Its routes have the outside addresses.
   * @default none
   */
  outsideNameServerPort: optionalInt(0, MAX_PORT),
  /**
   * The nodes of a cluster with automatic failover, as `host` or `host:port` of their name servers. List at least
   * three, in the same order on every node. This node's own entry sets `nameServerPort`, and the defaults of
   * `advertise` and `host`. A new cluster forms once all nodes run.
   * @default none: a single node
   */
  peers,
  /**
   * With `peers` or `join`: the number of replica groups, from 1 to 8 and the same on every node. Every node runs a
   * replica of each group, and the masters are spread over the nodes. Each additional group uses ports 10 higher than
   * the previous group, and a subdirectory of `dataDir`. The number can be raised, but not lowered. A restored
   * directory that starts without `peers` runs all of its groups.
   * @default 1
   */
  replicaGroups: int(1, 1, MAX_REPLICA_GROUPS),
  /**
   * The `peers` of a running cluster. This node uses that cluster's name servers and controllers instead of starting
   * its own. Combine it with `peers` and a new `brokerName` to add a set of nodes, or with `standby` for a copy at a
   * second site.
   * @default none
   */
  join: peers,
  /**
   * With `join`: this node copies every replica group of its `brokerName`, but no send waits for it.
   * @default false
   */
  standby: bool(false),
  /**
   * Lets clients with the option `tunnel` reach every server of the cluster through the port of its name server.
   * @default false
   */
  allowTunnels: bool(false),
  /** External name servers to register with, as `host:port`, instead of starting one. @default none: starts its own */
  nameServers: custom<readonly string[]>([], (key, given) => {
    if (!Array.isArray(given) || !given.every(each => typeof each === 'string')) {
      throw new ConfigError(`option ${key} must be a list of host:port, not ${quoted(given)}`)
    }
    return given.length === 0 ? [] : parseNameServerList(`option ${key}`, given)
  })
}

/** The options of `startServer()`. @interface */
export type ServerOptions = OptionsInput<typeof SERVER_OPTIONS>

/**
 * Validates a broker.conf on its own, so that errors have its line numbers.
 * @throws ServerError for a malformed or unsupported setting
 */
export function checkConf(conf: string, file: string): void {
  try {
    readBrokerConf(conf, file)
  } catch (error) {
    throw serverError(error)
  }
}

/** Validates the option `outsideAddress` by the rules of the setting. */
function outsideAddress(key: string, given: string): string {
  const problem =
    `option ${key} (--outside-address) must be one host or host:port that clients can connect to, ` +
    `such as mq.example:30911 or [2001:db8::1]:30911, not ${quoted(given)}`
  // These characters have a meaning in a broker.conf.
  if (typeof given !== 'string' || !/^[^\s\\]+$/.test(given)) throw new ConfigError(problem)
  try {
    readBrokerConf(`outsideAddress=${given}`)
  } catch (cause) {
    throw new ConfigError(problem, { cause })
  }
  return given
}

function ipAddress(key: string, given: string): string {
  if (typeof given !== 'string' || isIP(given) === 0) {
    throw new ConfigError(`option ${key} must be an IP address to listen on, not ${quoted(given)}`)
  }
  return given
}

function hostName(key: string, given: string): string {
  if (typeof given !== 'string' || (isIP(given) === 0 && !/^[\w.-]+$/.test(given))) {
    throw new ConfigError(`option ${key} must be a host name or an IP address, not ${quoted(given)}`)
  }
  return given
}
