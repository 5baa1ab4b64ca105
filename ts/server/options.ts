import { isIP } from 'node:net'
import { parseNameServerList } from '../client/name-server-source.js'
import { ConfigError, quoted } from '../errors.js'
import { type NativeRecoveryProgress, readBrokerConf } from '../native.js'
import { type OptionsInput, custom, int, optionalFunction, optionalInt } from '../options.js'
import { peers } from './peers.js'
import { auth, credentials, tls } from './security-options.js'
import { serverError } from './server-error.js'
import { VirtualClock } from './virtual-clock.js'

const MAX_PORT = 65_535

/** A value of a broker.conf key. */
export type ConfigValue = string | number | boolean

/**
 * How far recovery is: `done` of `total` consume queues, or bytes of the commit log, of which there may be fewer; `etaMs` is how
 * long the phase may still take, unknown when it begins.
 */
export type RecoveryProgress = NativeRecoveryProgress

/** The time that a server goes by. @default that of the system */
const clock = custom<VirtualClock | undefined, VirtualClock>(undefined, (key, given) => {
  if (given instanceof VirtualClock) return given
  throw new ConfigError(`option ${key} must be a VirtualClock, not ${quoted(given)}`)
})

/** A directory for data. */
function directory(key: string, given: string): string {
  // That of a broker passes through a broker.conf, whose values have no blanks around them.
  if (typeof given !== 'string' || given === '' || given !== given.trim() || given.includes('\n')) {
    throw new ConfigError(`option ${key} must be a directory, with no blanks around it, not ${quoted(given)}`)
  }
  return given
}

/** Options of a broker alone. */
export const BROKER_OPTIONS = {
  /**
   * The time that the broker goes by, for tests: delays, time-outs, expiry and retention follow it.
   * @default the system's
   */
  clock,
  /**
   * Settings by their names in a broker.conf, such as `{ flushDiskType: 'SYNC_FLUSH' }`. They win over all others.
   * @default {}
   */
  config: custom<Readonly<Record<string, ConfigValue | undefined>>>({}, (key, given) => {
    if (typeof given !== 'object' || given === null || Array.isArray(given)) {
      throw new ConfigError(`option ${key} must be an object with settings of a broker.conf`)
    }
    for (const [name, value] of Object.entries(given)) {
      if (value !== undefined && !['string', 'number', 'boolean'].includes(typeof value)) {
        throw new ConfigError(`option ${key} must have texts, numbers and booleans, not ${typeof value} for ${name}`)
      }
    }
    return given
  }),
  /** The text of a broker.conf. @default none */
  configText: custom('', (key, given) => {
    if (typeof given !== 'string') throw new ConfigError(`option ${key} must be a string, not ${quoted(given)}`)
    checkConf(given, `option ${key}`)
    return given
  }),
  /** The port for gRPC clients, which Apache's 5.x SDKs are; 0 takes any free one. @default none: gRPC is off */
  grpcPort: optionalInt(0, MAX_PORT),
  /** TLS mode, certificate and client certificates. @default TLS is optional, with a self-signed certificate */
  tls,
  /** Requires credentials and a permission for every request. @default none: everyone may do everything */
  auth,
  /**
   * The `{ accessKey, secretKey }` that the broker registers with. A name server that `startServer()` starts requires
   * credentials then.
   * @default none
   */
  nameServerCredentials: credentials,
  /** The broker calls it with a line for each failure or change that no caller waits for. @default none */
  onEvent: optionalFunction<(line: string) => void>(),
  /**
   * The broker calls it while its store recovers from an unclean stop: when a phase begins, then at most every 200 ms.
   * @default none
   */
  onRecovery: optionalFunction<(progress: RecoveryProgress) => void>()
}

/** How a broker is made. @interface */
export type BrokerOptions = OptionsInput<typeof BROKER_OPTIONS>

/** Options of a name server alone. */
export const NAME_SERVER_OPTIONS = {
  /** The time that the name server goes by, for tests. @default the system's */
  clock,
  /**
   * The directory for what administrators have it keep: settings, names and values (`mqadmin updateKvConfig`). Routes
   * come from the brokers.
   * @default none: that is lost when it ends
   */
  dataDir: custom<string | undefined, string>(undefined, directory),
  /** The IP address to listen on. @default '127.0.0.1' */
  host: custom('127.0.0.1', ipAddress),
  /** The port to listen on; 0 takes any free one. @default 9876 */
  port: int(9_876, 0, MAX_PORT),
  /**
   * All name servers, as `host` or `host:port`, in the same order on each. They run a controller that elects masters. Needs `dataDir`.
   * @default none: no controller
   */
  peers,
  /** This name server's host in `peers`. @default the one that is an address of this machine */
  advertise: custom<string | undefined, string>(undefined, hostName),
  /** TLS mode, certificate and client certificates. @default TLS is optional, with a self-signed certificate */
  tls,
  /** The `{ accessKey, secretKey }` that every request but a lookup must be signed with. @default none */
  credentials,
  /** Security settings in the form of a broker.conf. The other options win over them. @default none */
  configText: custom('', (key, given) => {
    if (typeof given !== 'string') throw new ConfigError(`option ${key} must be a string`)
    return given
  }),
  /**
   * The name server calls it with a line for refused connections and requests, and for administrative changes.
   * @default none
   */
  onEvent: optionalFunction<(line: string) => void>()
}

/** How a name server is made. @interface */
export type NameServerOptions = OptionsInput<typeof NAME_SERVER_OPTIONS>

/** Options of a server, which is a name server and a broker. Those of the broker win over `configText`. */
export const SERVER_OPTIONS = {
  ...BROKER_OPTIONS,
  /**
   * With `'virtual'` the server's time stands still until `server.clock.advance('2h')`. Delays, retries, time-outs,
   * expiry and retention follow it. Several servers can share a `VirtualClock`.
   * @default 'system'
   */
  clock: custom<VirtualClock | undefined, VirtualClock | 'virtual' | 'system'>(undefined, (key, given) => {
    if (given === 'system') return undefined
    if (given === 'virtual') return new VirtualClock()
    if (given instanceof VirtualClock) return given
    throw new ConfigError(`option ${key} must be 'virtual', 'system' or a VirtualClock, not ${quoted(given)}`)
  }),
  /** The IP address that broker and name server listen on. @default '127.0.0.1' */
  host: custom<string | undefined, string>(undefined, ipAddress),
  /** The port of the broker; 0 takes any free one. @default 0 */
  port: optionalInt(0, MAX_PORT),
  /** The port of the name server; 0 takes any free one. @default 0 */
  nameServerPort: int(0, 0, MAX_PORT),
  /**
   * The directory of the data. A server that starts on it again has its messages, offsets and topics.
   * @default a temporary directory that `shutdown()` or the end of the process removes
   */
  dataDir: custom<string | undefined, string>(undefined, directory),
  /**
   * The port to serve metrics on, for Prometheus, under `/metrics`; 0 takes any free one. The setting
   * `metricsPromExporterHost` opens it to others than this machine.
   * @default none: there are none
   */
  metricsPort: optionalInt(0, MAX_PORT),
  /** The host name or IP address that clients connect to, where it is another one than `host`. @default `host` */
  advertise: custom<string | undefined, string>(undefined, hostName),
  /**
   * The nodes of a cluster with automatic failover, as `host` or `host:port` of their name servers: at least three, in the same order
   * on each. This node's entry sets `nameServerPort`, and the defaults of `advertise` and `host`.
   * @default none: a single node
   */
  peers,
  /**
   * Existing name servers, as `host:port`, for the broker to register with. The server starts none of its own then.
   * @default none: it starts one
   */
  nameServers: custom<readonly string[]>([], (key, given) => {
    if (!Array.isArray(given) || !given.every(each => typeof each === 'string')) {
      throw new ConfigError(`option ${key} must be a list of host:port, not ${quoted(given)}`)
    }
    return given.length === 0 ? [] : parseNameServerList(`option ${key}`, given)
  })
}

/** How a server (name server and broker) is made. @interface */
export type ServerOptions = OptionsInput<typeof SERVER_OPTIONS>

/**
 * Reads a broker.conf alone, so that an error can say in which line of it.
 * @throws ServerError for what cannot be read or honoured
 */
export function checkConf(conf: string, file: string): void {
  try {
    readBrokerConf(conf, file)
  } catch (error) {
    throw serverError(error)
  }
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
