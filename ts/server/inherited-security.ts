/** A directory that a restore or a take-over has made is protected as the server that it comes from. */
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { type DirectoryRecord, readRecord } from '../data-directory/record.js'
import type { SecuritySettings } from '../data-directory/security.js'
import { ConfigError } from '../errors.js'
import { findMissingChecks, readSetting, settingsOfChecks } from '../native.js'
import { brokerConf } from './broker-conf.js'
import { securityOf } from './security-settings.js'
import { howToWeaken, mayWeaken } from './unsecured.js'

/**
 * A start has to ask for these itself, and is refused otherwise. The empty nodes that join it need the same flags, and
 * a backup of 0.6.0 has nothing else, so that they alone could leave its client certificates out unnoticed.
 */
const EXPLICIT_CHECKS = 'users,permissions,tls'

const CLIENT_AUTH = 'tls.server.need.client.auth'

/** How a start gives a setting. */
interface Argument {
  readonly flag: string
  readonly option: string
}

const FILES: Readonly<Record<string, Argument>> = {
  'tls.server.certPath': { flag: '--tls-cert', option: 'tls.cert' },
  'tls.server.keyPath': { flag: '--tls-key', option: 'tls.key' },
  'tls.server.trustCertPath': { flag: '--tls-ca', option: 'tls.ca' }
}

/** Its value is not recorded, only that it had one. */
export const NAME_SERVER_CREDENTIALS = 'namesrvCredentials'

/** The flags that a start with these inherited settings needs, each after a space. */
export function flagsFor(inherits: SecuritySettings = {}): string {
  // A start inherits the setting for client certificates, so it needs no flag for them unless it lacks their CAs.
  const missing = findMissingChecks(inherits, settingsOfChecks('clientCertificates'))
  return (missing === null ? '' : ` ${missing.flags}`) + (lacksCa(inherits) ? ' --tls-ca <file>' : '')
}

/** A standby that was kept out knows that its cluster requires client certificates, but not from which CAs. */
function lacksCa(inherits: SecuritySettings): boolean {
  return CLIENT_AUTH in inherits && !('tls.server.trustCertPath' in inherits)
}

/** The files that these settings name, and that do not exist for the directory `root`. */
export function missingFiles(root: string, settings: SecuritySettings): { key: string; path: string }[] {
  const files = Object.entries(settings).filter(([key]) => key in FILES)
  return files.map(([key, path]) => ({ key, path: resolve(root, path) })).filter(({ path }) => !existsSync(path))
}

/** What a start gets from an ordinary directory. */
export const NOTHING: Inheritance = { defaults: '', warnings: [] }

/** What a start gets from its directory. */
export interface Inheritance {
  /** Lines of a broker.conf, which the start's own settings override. */
  readonly defaults: string
  /** Of what `allowUnsecured` has opened. */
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
  if (record === undefined || Object.keys(inherits).length === 0) return NOTHING
  const mayBeWeaker = mayWeaken(root, conf)
  const unset = mayBeWeaker ? {} : leftUnset(inherits, conf)
  const located = Object.entries(unset).map(([key, value]) => [key, key in FILES ? resolve(root, value) : value])
  const defaults = brokerConf(Object.fromEntries(located) as SecuritySettings)

  const lack = findLack(inherits, defaults + conf)
  if (lack !== undefined && mayBeWeaker) {
    const warning = `this data comes from a server that required ${lack.names}, and is now served without`
    return { defaults, warnings: [warning] }
  }
  if (lack !== undefined) throw new ConfigError(`${originOf(root, record)} that required ${lack.names}: ${lack.remedy}`)

  const missing = missingFiles(root, unset)
  if (missing.length === 0) return { defaults, warnings: [] }
  const paths = missing.map(({ path }) => path).join(' and ')
  const options = missing.map(({ key }) => FILES[key]!.option).join(', ')
  const flags = missing.map(({ key }) => FILES[key]!.flag).join(' ')
  throw new ConfigError(
    `${originOf(root, record)} whose TLS needs ${paths}, which this machine lacks: copy what is missing, ` +
      `or ${startWith({ options, flags }, conf)}`
  )
}

/** What the settings `conf` do not demand, although `before` did. */
export function findLack(before: SecuritySettings, conf: string): { names: string; remedy: string } | undefined {
  const missing = findMissingChecks(before, securityOf(conf))
  return missing === null ? undefined : { names: missing.description, remedy: startWith(missing, conf) }
}

function startWith({ options, flags }: { options: string; flags: string }, conf: string): string {
  return `start it with ${options} (${flags}), ${howToWeaken(conf)}`
}

/** The inherited settings that apply by themselves to a start with the settings `conf`. */
function leftUnset(inherits: SecuritySettings, conf: string): SecuritySettings {
  // Any setting of a broker.conf wins over a tls.properties, so a default would hide the operator's line in that file.
  if (readSetting(conf, 'tls.config.file')) return {}
  const neverDefault = new Set<string>([NAME_SERVER_CREDENTIALS, ...Object.keys(settingsOfChecks(EXPLICIT_CHECKS))])
  if (lacksCa(inherits)) neverDefault.add(CLIENT_AUTH)
  const isDefault = (key: string): boolean => !neverDefault.has(key) && readSetting(conf, key) === null
  return Object.fromEntries(Object.entries(inherits).filter(([key]) => isDefault(key)))
}

/** Begins a refusal. */
export function originOf(root: string, { madeBy }: DirectoryRecord): string {
  return `${root} ${madeBy === 'restore' ? 'was restored' : 'has taken over'} from a server`
}
