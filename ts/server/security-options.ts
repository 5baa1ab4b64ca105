import { ConfigError } from '../errors.js'
import { type Option, type OptionsInput, type OptionsOf, custom, editDistance, oneOf, readOptions } from '../options.js'
import { pathOf } from '../paths.js'
import { isRecord } from '../realm.js'

/** A user name and its password. */
export interface ServerCredentials {
  readonly accessKey: string
  readonly secretKey: string
}

/** The credentials with which servers sign their requests to each other. */
export interface NodeCredentials extends ServerCredentials {
  /** A second pair that is accepted but signs nothing, for a rotation one server at a time. @default none */
  readonly alsoAccept?: ServerCredentials | undefined
}

/** Settings by their keys in a broker.conf. */
type Settings = Readonly<Record<string, string | boolean | undefined>>

/** No error of these options quotes a value: it may be a key or a password. */
function singleLine(expected: string): Option<string | undefined, string> {
  return custom<string | undefined, string>(undefined, (key, given) => {
    if (typeof given === 'string' && /^\S(?:.*\S)?$/.test(given) && !given.includes('-----BEGIN')) return given
    throw new ConfigError(`option ${key} must be ${expected}`)
  })
}

const path = singleLine('the path of a file, not its content')
const file = custom<string | undefined, string | URL>(undefined, (key, given) => path.parse(key, pathOf(key, given)))

function optionalOneOf<const W extends string>(...words: [W, ...W[]]): Option<W | undefined, W> {
  return { ...oneOf(words, words[0]), default: undefined }
}

function pair(key: string, given: ServerCredentials): ServerCredentials {
  const { accessKey, secretKey } = { ...given }
  if ([accessKey, secretKey].every(part => typeof part === 'string' && part !== '')) return { accessKey, secretKey }
  throw new ConfigError(`option ${key} must be an object with the strings accessKey and secretKey`)
}

/** The servers' own credentials as the JSON that a broker.conf has. */
export const credentials = custom<string | undefined, NodeCredentials>(undefined, (key, given) => {
  const first = pair(key, given)
  const { alsoAccept } = given
  // Other fields may be the caller's own. Without this one, a rotation would lock the other servers out.
  const misspelt = Object.keys(given).find(name => editDistance(name.toLowerCase(), 'alsoaccept') <= 2)
  if (alsoAccept === undefined && misspelt !== undefined && misspelt !== 'alsoAccept') {
    throw new ConfigError(`option ${key} has no field ${misspelt}; did you mean alsoAccept?`)
  }
  return JSON.stringify(
    alsoAccept === undefined ? first : { ...first, alsoAccept: pair(`${key}.alsoAccept`, alsoAccept) }
  )
})

/** TLS of a broker or name server. Files are PEM; renewed ones apply to the next connection. */
export const SERVER_TLS_OPTIONS = {
  /**
   * `'disabled'`, `'permissive'` (TLS and plain connections) or `'enforcing'` (TLS only). Sets `tls.server.mode`.
   * @default `'enforcing'` with a configured certificate, else `'permissive'`
   */
  mode: optionalOneOf('disabled', 'permissive', 'enforcing'),
  /**
   * The file with the server's certificate, followed by intermediate ones. Sets `tls.server.certPath`.
   * @default a self-signed one, created on first use
   */
  cert: file,
  /** The file with its private key. Sets `tls.server.keyPath`. @default none */
  key: file,
  /** Decrypts a PKCS #8 key. Sets `tls.server.keyPassword`. @default none */
  passphrase: singleLine('one line of text without spaces around it'),
  /** The file with the CAs of client certificates. Sets `tls.server.trustCertPath`. @default none */
  ca: file,
  /**
   * Client certificates: `'none'`, `'optional'` or `'require'`. Sets `tls.server.need.client.auth`.
   * @default `'require'` with `ca`, else `'none'`
   */
  clientAuth: optionalOneOf('none', 'optional', 'require'),
  /**
   * A broker connects to external name servers with TLS, and trusts the CAs in this file. Sets `tls.enable` and
   * `tls.client.trustCertPath`.
   * @default plain connections
   */
  nameServerCa: file,
  /** Apache's `tls.properties`. Other settings win over it. Sets `tls.config.file`. @default none */
  configFile: file
}

/** The option `tls` of a server. @interface */
export type ServerTlsOptions = OptionsInput<typeof SERVER_TLS_OPTIONS>

/** Authentication and authorization of a broker. */
export const AUTH_OPTIONS = {
  /** A super user, created unless it exists or was deleted. Sets `initAuthenticationUser`. @default none */
  admin: custom<string | undefined, ServerCredentials>(undefined, (key, given) => JSON.stringify(pair(key, given))),
  /** A `plain_acl.yml`, or a directory of them, whose accounts are imported. Sets `plainAclFile`. @default none */
  aclFile: file
}

/** The option `auth` of a broker. @interface */
export type ServerAuthOptions = OptionsInput<typeof AUTH_OPTIONS>

function asSettings<Table extends object>(
  table: Table,
  convert: (options: OptionsOf<Table>) => Settings
): Option<Settings, OptionsInput<Table>> {
  return custom({}, (key, given) => {
    if (!isRecord(given)) {
      throw new ConfigError(`option ${key} must be an object with any of ${Object.keys(table).join(', ')}`)
    }
    return convert(readOptions(key, table, given))
  })
}

/** The option `tls` as settings. */
export const tls: Option<Settings, ServerTlsOptions> = asSettings(SERVER_TLS_OPTIONS, options => ({
  'tls.server.mode': options.mode,
  'tls.server.certPath': options.cert,
  'tls.server.keyPath': options.key,
  'tls.server.keyPassword': options.passphrase,
  'tls.server.trustCertPath': options.ca,
  'tls.server.need.client.auth': options.clientAuth ?? (options.ca && 'require'),
  'tls.enable': options.nameServerCa && true,
  'tls.client.authServer': options.nameServerCa && true,
  'tls.client.trustCertPath': options.nameServerCa,
  'tls.config.file': options.configFile
}))

/** The option `auth` as settings. */
export const auth: Option<Settings, ServerAuthOptions> = asSettings(AUTH_OPTIONS, options => ({
  authenticationEnabled: true,
  authorizationEnabled: true,
  initAuthenticationUser: options.admin,
  plainAclFile: options.aclFile
}))
