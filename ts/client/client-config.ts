import { randomBytes } from 'node:crypto'
import { env, pid } from 'node:process'
import type { ErrorReporter, Logger } from '../diagnostics.js'
import { ConfigError, quoted } from '../errors.js'
import { localAddress } from '../message/local-address.js'
import type { RPCHook } from '../remoting/rpc-hook.js'
import { bool, custom, timeMs, optionalStr, oneOf, str } from '../options.js'
import type { OptionsOf } from '../options.js'
import type { NameServerFunction, NameServerList, NameServerSource } from './name-server-source.js'
import {
  ComputedNameServers,
  HttpNameServers,
  ListedNameServers,
  keepName,
  parseNameServerList,
  systemLookup
} from './name-server-source.js'
import { NAMESPACE_RULE, isNamespace, namespaceOfEndpoint } from './namespace.js'
import type { SessionCredentialsInit } from '../remoting/session-credentials.js'
import { SessionCredentials, parseCredentials } from '../remoting/session-credentials.js'
import type { TlsOptions, TlsSettings } from '../remoting/tls-settings.js'
import { parseTls } from '../remoting/tls-settings.js'
import { parseLogger } from './logger.js'

/** The options of all clients (`client/ClientConfig.java`). Times are in milliseconds. */
export const CLIENT_OPTIONS = {
  /**
   * The name servers as `host:port`: an array, a string separated by `;`, or a function that returns either, possibly
   * asynchronously. A list that can change is read at startup and every 2 minutes. A host name with several addresses
   * expands to all of them, except with `tls`.
   * @default the environment variable `NAMESRV_ADDR`, else the response of `namesrvDomain`, else `start()` fails
   */
  namesrvAddr: custom<readonly string[] | NameServerFunction | undefined, NameServerList | NameServerFunction>(
    undefined,
    (key, given) => (typeof given === 'function' ? given : parseNameServerList(`option ${key}`, given))
  ),
  /**
   * The HTTP server that provides the name servers if `namesrvAddr` is not set, as `host` or `host:port`. Java calls
   * it `rocketmq.namesrv.domain`.
   * @default the environment variable `ROCKETMQ_NAMESRV_DOMAIN`, else none
   */
  namesrvDomain: optionalStr(),
  /**
   * The last part of the path on that server: `http://<namesrvDomain>:8080/rocketmq/<namesrvDomainSubgroup>`. Java
   * calls it `rocketmq.namesrv.domain.subgroup`.
   * @default the environment variable `ROCKETMQ_NAMESRV_DOMAIN_SUBGROUP`, else `'nsaddr'`
   */
  namesrvDomainSubgroup: optionalStr(),
  /**
   * Reaches every server through `namesrvAddr`, for a client that cannot reach the addresses in the routes. It may be a
   * mapped port or a load balancer. The name servers need `allowTunnels`.
   * @default false
   */
  tunnel: bool(false),
  /**
   * Compresses all that goes to and from a broker with LZ4, if that has the setting `wireCompression` too. The lengths
   * of compressed data can reveal what TLS hides.
   * @default false
   */
  wireCompression: bool(false),
  /** The IP address in the client id. @default this machine's address, ignoring bridges (Docker) and tunnels */
  clientIP: optionalStr(),
  /**
   * The middle part of the client id. Clients in one process with the same `clientIP`, `instanceName` and `unitName`
   * share their connections. `DEFAULT` is replaced with a unique name.
   * @default 'DEFAULT'
   */
  instanceName: str('DEFAULT'),
  /** The last part of the client id. @default none */
  unitName: optionalStr(),
  /** Marks this client's topics and groups as belonging to a unit (Apache's unit mode). @default false */
  unitMode: bool(false),
  /**
   * Prefixes topic and group names with `namespace%` on the wire. The application sees them without the prefix.
   * @default the instance id in a `namesrvAddr` such as `http://MQ_INST_1_abc.region.example.com:80`, else none
   */
  namespace: custom<string | undefined, string>(undefined, (key, given) => {
    if (!isNamespace(given)) throw new ConfigError(`option ${key} ${NAMESPACE_RULE}, not ${quoted(given)}`)
    return given
  }),
  /**
   * A namespace that is sent as a header of every request, for hosted services that support it. Names are not changed.
   * This package's broker refuses it: use `namespace` there.
   * @default none
   */
  namespaceV2: optionalStr(),
  /** The interval between route refreshes, in milliseconds. @default 30000 */
  pollNameServerInterval: timeMs(30_000, 10),
  /** The interval between heartbeats to brokers, in milliseconds. @default 30000 */
  heartbeatBrokerInterval: timeMs(30_000, 10),
  /** The interval between a consumer's offset commits, in milliseconds. @default 5000 */
  persistConsumerOffsetInterval: timeMs(5_000, 10),
  /**
   * The request timeout, in milliseconds. It begins again while a slow link makes progress. Sends and long polls
   * have their own. @default 3000
   */
  mqClientApiTimeout: timeMs(3_000, 1),
  /** Omits unchanged subscriptions from heartbeats. Needs RocketMQ 5.1.1 or later. @default false */
  useHeartbeatV2: bool(false),
  /** Sends messages to the broker's VIP channel, which is its port minus 2. @default false */
  vipChannelEnabled: bool(false),
  /**
   * One or more hooks that see each request and its response. Clients that share connections use the hooks of the
   * first client.
   * @default none
   */
  rpcHook: custom<readonly RPCHook[], RPCHook | readonly RPCHook[]>([], (key, given) => {
    const hooks = Array.isArray(given) ? (given as readonly RPCHook[]) : [given as RPCHook]
    for (const hook of hooks) {
      if (typeof hook?.doBeforeRequest !== 'function' || typeof hook.doAfterResponse !== 'function') {
        throw new ConfigError(`option ${key} must have the methods doBeforeRequest and doAfterResponse`)
      }
    }
    return hooks
  }),
  /** The encoding of request headers. Responses may use either. @default 'ROCKETMQ' */
  serializeType: oneOf(['ROCKETMQ', 'JSON'], 'ROCKETMQ'),
  /**
   * Connects to brokers and name servers over TLS: `true`, or an object of TLS options. Server certificates are
   * verified by default.
   * @default false
   */
  tls: custom<TlsSettings | undefined, boolean | TlsOptions>(undefined, parseTls),
  /**
   * Signs every request, for brokers with ACL 1.0 or 2.0. To rotate keys at run time, pass a `SessionCredentials`
   * object and call its `update()`.
   * @default none
   */
  credentials: custom<SessionCredentials | undefined, SessionCredentials | SessionCredentialsInit>(
    undefined,
    parseCredentials
  ),
  /**
   * Called with each background error, the operation that failed, and the message concerned, if any. During an outage
   * it is called for the 1st, 2nd, 4th, 8th ... failure.
   * @default none; without a `logger` either, errors become process warnings, at most one per operation every 30
   *   seconds
   */
  onError: custom<ErrorReporter | undefined, ErrorReporter>(undefined, (key, given) => {
    if (typeof given !== 'function') throw new ConfigError(`option ${key} must be a function`)
    return given
  }),
  /**
   * Logs connections, route changes and background errors. An outage is logged once at its start and once at its end.
   * Pass a pino or winston logger, or an object whose `debug`, `info`, `warn` and `error` take fields and a message,
   * as pino's do.
   * @default none
   */
  logger: custom<Logger | undefined, Logger>(undefined, parseLogger)
}

/** The checked values of {@link CLIENT_OPTIONS}. */
export type ClientConfig = OptionsOf<typeof CLIENT_OPTIONS>

/**
 * The source of a client's name servers: the option, else the environment, else an address server
 * (`impl/factory/MQClientInstance.java#start`). Unlike Apache's client it has no default for that server, because
 * whoever controls that host could send this process to any broker.
 *
 * @throws ConfigError if none is given, NAMESRV_ADDR is not a list of name servers, or the address server has
 *   credentials in it
 */
export function nameServerSource(config: ClientConfig): NameServerSource {
  const { namesrvAddr, namesrvDomain, namesrvDomainSubgroup, unitName, tls, logger } = config
  const lookup = tls === undefined ? systemLookup : keepName
  if (typeof namesrvAddr === 'function') return new ComputedNameServers(namesrvAddr, lookup)
  if (namesrvAddr !== undefined) return new ListedNameServers('the option namesrvAddr', namesrvAddr, lookup)
  const listed = env['NAMESRV_ADDR']
  if (listed !== undefined && listed !== '') {
    const what = 'the environment variable NAMESRV_ADDR'
    return new ListedNameServers(what, parseNameServerList(what, listed), lookup)
  }
  const domain = namesrvDomain ?? (env['ROCKETMQ_NAMESRV_DOMAIN'] || undefined)
  if (domain === undefined) {
    throw new ConfigError(
      'no name server is given; set the option namesrvAddr or the environment variable NAMESRV_ADDR to host:port of ' +
        'a name server'
    )
  }
  if (domain.includes('@')) throw new ConfigError(`the address server must be host or host:port, not ${quoted(domain)}`)
  const subgroup = namesrvDomainSubgroup ?? (env['ROCKETMQ_NAMESRV_DOMAIN_SUBGROUP'] || 'nsaddr')
  return new HttpNameServers(domain, subgroup, unitName, lookup, logger)
}

/**
 * The default namespace: the instance id in the name server's endpoint (`client/ClientConfig.java#getNamespace`).
 */
export function impliedNamespace({ namesrvAddr }: Pick<ClientConfig, 'namesrvAddr'>): string | undefined {
  if (typeof namesrvAddr === 'function') return undefined
  return namespaceOfEndpoint(namesrvAddr?.[0] ?? env['NAMESRV_ADDR'] ?? '')
}

/**
 * `ip@instanceName[@unitName]` (`client/ClientConfig.java#buildMQClientId`).
 *
 * @param ownInstance whether `DEFAULT` becomes `pid#number` (`#changeInstanceNameToPID`). Java's number is the time
 * since boot; containers that share an address all have pid 1 and may start together, so here it is random
 */
export function buildClientId(config: ClientConfig, ownInstance: boolean): string {
  const instanceName =
    ownInstance && config.instanceName === 'DEFAULT' ? `${pid}#${randomNumber()}` : config.instanceName
  const unit = config.unitName === undefined ? '' : `@${config.unitName}`
  return `${config.clientIP ?? localAddress()}@${instanceName}${unit}`
}

/** A random number with as many digits as Java's `System.nanoTime()`. */
function randomNumber(): bigint {
  return randomBytes(8).readBigUInt64BE() >> 1n
}
