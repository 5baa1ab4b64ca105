import { isIP } from 'node:net'
import type { SecureContextOptions } from 'node:tls'
import { CLIENT_OPTIONS, nameServerSource } from '../client/client-config.js'
import { ConfigError, quoted } from '../errors.js'
import { needsUsers } from '../exposure.js'
import type { OptionsInput, OptionsOf } from '../options.js'
import { bool, custom, int, readOptions, timeMs } from '../options.js'

const MIB = 1024 * 1024

/** The options that a gateway has beside those of its connection to the cluster. */
export const GATEWAY_OPTIONS = {
  /** The IP address to listen on, or `0.0.0.0` for all. @default '127.0.0.1' */
  host: custom<string>('127.0.0.1', (key, given) => {
    if (typeof given === 'string' && isIP(given) !== 0) return given
    throw new ConfigError(`option ${key} must be an IP address, not ${quoted(given)}`)
  }),
  /**
   * Lets a gateway beyond loopback serve whomever the brokers serve. Without it, each caller there needs a user whose
   * password a broker has checked.
   * @default false
   */
  allowUnsecured: bool(false),
  /** The port to listen on; 0 takes a free one. @default 0 */
  port: int(0, 0, 65_535),
  /** Serves HTTPS with this `cert` and `key` in PEM, and the key's `passphrase`. @default plain HTTP */
  https: custom<Pick<SecureContextOptions, 'cert' | 'key' | 'passphrase'> | undefined>(undefined, (key, given) => {
    if (given?.cert !== undefined && given.key !== undefined) return given
    throw new ConfigError(`option ${key} must have a cert and a key`)
  }),
  /** The origins whose web pages may call it, such as `https://shop.example.com`. @default [] */
  origins: custom<readonly string[]>([], (key, given) => listOf(key, given, isOrigin, 'https://shop.example.com')),
  /**
   * The host names under which it is called over plain HTTP, besides its address and `localhost`. `*` allows all, and
   * gives up the protection against DNS rebinding.
   * @default []
   */
  hostNames: custom<readonly string[]>([], (key, given) => listOf(key, given, isHostName, 'mq.example.com')),
  /** The largest body of a message, in bytes, up to 15 MiB. A batch may have four times as much. @default 4194304 */
  maxMessageSize: int(4 * MIB, 1, 15 * MIB),
  /** The timeout of a send, including all retries, in milliseconds. @default 10000 */
  sendMsgTimeout: timeMs(10_000, 1),
  /** Further connections are closed at once. @default 20000 */
  maxConnections: int(20_000, 1),
  /** The most receives that wait at a time. @default 10000 */
  maxPolls: int(10_000, 1),
  /** The most event streams at a time. @default 1000 */
  maxStreams: int(1_000, 1),
  /** The most users for whom it keeps connections to the cluster. One that is idle makes room. @default 100 */
  maxUsers: int(100, 1)
}

/** It has no `credentials` and no `rpcHook`, which could sign: every request is made as its caller. */
const CONNECTION_OPTIONS = [
  'namesrvAddr',
  'namespace',
  'namespaceV2',
  'tls',
  'tunnel',
  'wireCompression',
  'mqClientApiTimeout',
  'onError',
  'logger'
] as const

/**
 * How a gateway reaches the cluster, as a client's options.
 *
 * @group Supporting types, not for direct use
 */
export type ConnectionOptions = Pick<OptionsInput<typeof CLIENT_OPTIONS>, (typeof CONNECTION_OPTIONS)[number]>

/** The options of `startGateway()`. @interface */
export type GatewayOptions = OptionsInput<typeof GATEWAY_OPTIONS> & ConnectionOptions

export type GatewayConfig = OptionsOf<typeof GATEWAY_OPTIONS> & {
  readonly connection: ConnectionOptions
  /** Whether it serves only callers whose password a broker has checked. */
  readonly needsUsers: boolean
}

/** @throws ConfigError if an option is unknown or invalid, or no name server is given */
export function readGatewayOptions(given: GatewayOptions): GatewayConfig {
  if (typeof given === 'object' && given !== null && 'credentials' in given) {
    throw new ConfigError('a gateway has no credentials of its own: each caller sends a user and password with Basic')
  }
  const ofClients = Object.fromEntries(CONNECTION_OPTIONS.map(name => [name, CLIENT_OPTIONS[name]]))
  const config = readOptions('startGateway()', { ...ofClients, ...GATEWAY_OPTIONS }, given)
  // Unparsed, because each client reads them again.
  const connection = Object.fromEntries(CONNECTION_OPTIONS.map(name => [name, given[name]]))
  // Its clients start on first use, which is too late for this mistake.
  nameServerSource(readOptions('startGateway()', CLIENT_OPTIONS, connection))
  return { ...config, connection, needsUsers: needsUsers(config) }
}

function listOf(key: string, given: readonly string[], isValid: (text: string) => boolean, example: string): string[] {
  if (Array.isArray(given) && given.every(each => typeof each === 'string' && isValid(each))) return [...given]
  throw new ConfigError(`option ${key} must be a list of values such as ${example}`)
}

function isOrigin(text: string): boolean {
  return URL.canParse(text) && new URL(text).origin === text
}

function isHostName(text: string): boolean {
  return /^(?:\*|[a-z\d._-]+)$/.test(text)
}
