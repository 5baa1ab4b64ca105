/**
 * A directory that a restore or a take-over has made is protected as the server that it comes from, and a node of a
 * cluster as at its last start.
 */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { type DirectoryRecord, readRecord } from '../data-directory/record.js'
import type { SecuritySettings } from '../data-directory/security.js'
import { ConfigError } from '../errors.js'
import { readSecurity, readSetting } from '../native.js'
import { brokerConf } from './broker.js'
import { serverError } from './server-error.js'

/**
 * A start has to ask for these itself, and is refused otherwise. The empty nodes that join it need the same flags, and
 * a backup of 0.6.0 has nothing else, so that they alone could leave its client certificates out unnoticed.
 */
const SWITCHES = [
  { key: 'authenticationEnabled', name: 'users', flag: '--auth', option: 'auth' },
  { key: 'authorizationEnabled', name: 'permissions', flag: '--auth', option: 'auth' },
  { key: 'tls.server.mode', name: 'TLS', flag: '--tls-mode enforcing', option: "tls.mode 'enforcing'" }
] as const

/** No start may turn these off. It may replace the other settings, such as the paths of files. */
const DEMANDS = [
  ...SWITCHES,
  { key: 'tls.server.need.client.auth', name: 'client certificates', flag: '--tls-ca', option: 'tls.ca' }
] as const

const FILES: Readonly<Record<string, string>> = {
  'tls.server.certPath': 'tls.cert (--tls-cert)',
  'tls.server.keyPath': 'tls.key (--tls-key)',
  'tls.server.trustCertPath': 'tls.ca (--tls-ca)'
}

/** Its value is not recorded, only that it had one. */
const NAME_SERVER_CREDENTIALS = 'namesrvCredentials'

const OR_OPEN = 'or open it on purpose with allowUnsecured (--allow-unsecured)'

/** The flags that a start with these inherited settings needs, each after a space. */
export function flagsFor(inherits: SecuritySettings = {}): string {
  const flags = SWITCHES.filter(({ key }) => key in inherits).map(({ flag }) => ` ${flag}`)
  return [...new Set(flags)].join('')
}

/** The files that these settings name, and that do not exist for the directory `root`. */
export function missingFiles(root: string, settings: SecuritySettings): { key: string; path: string }[] {
  const files = Object.entries(settings).filter(([key]) => key in FILES)
  return files.map(([key, path]) => ({ key, path: resolve(root, path) })).filter(({ path }) => !existsSync(path))
}

/** What a start gets from its directory. */
export interface Inheritance {
  /** Lines of a broker.conf, which the start's own settings override. */
  readonly defaults: string
  /** One if `allowUnsecured` opens the directory. */
  readonly warnings: readonly string[]
}

/**
 * Runs before anything listens or writes.
 *
 * @throws ConfigError if a broker with the settings `conf` would be protected less, or lack a file
 */
export function inheritSecurity(root: string, conf: string): Inheritance {
  const record = readRecord(root)
  const inherits = record?.inherits ?? {}
  if (record === undefined || Object.keys(inherits).length === 0) return { defaults: '', warnings: [] }
  const allowUnsecured = isOn(conf, 'allowUnsecured')
  const unset = allowUnsecured ? {} : leftUnset(inherits, conf)
  const located = Object.entries(unset).map(([key, value]) => [key, key in FILES ? resolve(root, value) : value])
  const defaults = brokerConf(Object.fromEntries(located) as SecuritySettings)

  const given = securityOf(defaults + conf)
  const lack = findLack(inherits, given)
  if (lack !== undefined && allowUnsecured) {
    const warning = `this data comes from a server that required ${lack.names}, and is now served without`
    return { defaults, warnings: [warning] }
  }
  if (lack !== undefined) throw new ConfigError(`${originOf(root, record)} that required ${lack.names}: ${lack.remedy}`)

  const missing = missingFiles(root, unset)
  if (missing.length === 0) return { defaults, warnings: [] }
  const paths = missing.map(({ path }) => path).join(' and ')
  const options = missing.map(({ key }) => FILES[key]).join(' and ')
  throw new ConfigError(
    `${originOf(root, record)} whose TLS needs ${paths}, which this machine lacks: copy what is missing, ` +
      `or start it with ${options}, ${OR_OPEN}`
  )
}

/**
 * The broker keeps a node out that checks less than its cluster, but only once it knows that cluster's checks, and it
 * cannot close the name server beside it.
 *
 * @throws ConfigError if a node of a cluster with the settings `conf` would check less than at its last start
 */
export function checkLastStart(root: string, conf: string): void {
  if (!isOn(conf, 'enableControllerMode') || isOn(conf, 'allowUnsecured')) return
  const lack = findLack(readRecord(root)?.security ?? {}, securityOf(conf))
  if (lack !== undefined) throw new ConfigError(`the node in ${root} has required ${lack.names} so far: ${lack.remedy}`)
}

/** What the `given` settings do not demand, although `before` did. */
function findLack(before: SecuritySettings, given: SecuritySettings): { names: string; remedy: string } | undefined {
  const lacking = DEMANDS.filter(({ key }) => key in before && !(key in given))
    // Permissions need users, and the same flag gives both, so only the first of them is named.
    .filter(({ key }) => key !== 'authorizationEnabled' || 'authenticationEnabled' in given)
  if (lacking.length === 0) return undefined
  const flags = lacking.map(({ flag }) => flag).join(' ')
  const options = lacking.map(({ option }) => option).join(' and ')
  const names = lacking.map(({ name }) => name).join(' and ')
  return { names, remedy: `start it with ${options} (${flags}), ${OR_OPEN}` }
}

/** The inherited settings that apply by themselves to a start with the settings `conf`. */
function leftUnset(inherits: SecuritySettings, conf: string): SecuritySettings {
  // Any setting of a broker.conf wins over a tls.properties, so a default would hide the operator's line in that file.
  if (readSetting(conf, 'tls.config.file')) return {}
  const isDefault = (key: string): boolean =>
    key !== NAME_SERVER_CREDENTIALS && !SWITCHES.some(each => each.key === key) && readSetting(conf, key) === null
  return Object.fromEntries(Object.entries(inherits).filter(([key]) => isDefault(key)))
}

/**
 * Lines of a broker.conf that keep the name server of this process closed, if the original's was. Only its own brokers
 * need its credentials unless it has peers, so those can be random.
 *
 * @throws ConfigError if it has peers, and `conf` has no credentials
 */
export function inheritNameServerCredentials(root: string, conf: string, hasPeers: boolean): string {
  if (isOn(conf, 'allowUnsecured')) return ''
  const record = readRecord(root)
  if (record?.inherits?.[NAME_SERVER_CREDENTIALS] === undefined || readSetting(conf, NAME_SERVER_CREDENTIALS)) return ''
  if (hasPeers) {
    throw new ConfigError(
      `${originOf(root, record)} whose name server required credentials: give all nodes the same nameServerCredentials ` +
        `(ROCKETMQ_NAMESRV_ACCESS_KEY and ROCKETMQ_NAMESRV_SECRET_KEY), ${OR_OPEN}`
    )
  }
  // A random name too, so that it is that of no user.
  const [accessKey, secretKey] = [`broker-${randomBytes(4).toString('hex')}`, randomBytes(16).toString('hex')]
  return brokerConf({ [NAME_SERVER_CREDENTIALS]: JSON.stringify({ accessKey, secretKey }) })
}

function isOn(conf: string, key: string): boolean {
  return readSetting(conf, key)?.toLowerCase() === 'true'
}

function originOf(root: string, { madeBy }: DirectoryRecord): string {
  return `${root} ${madeBy === 'restore' ? 'was restored' : 'has taken over'} from a server`
}

function securityOf(conf: string): SecuritySettings {
  try {
    return readSecurity(conf)
  } catch (error) {
    throw serverError(error)
  }
}
