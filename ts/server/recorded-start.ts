/** What the record of a data directory demands of a start, and what a start adds to it. */
import { join } from 'node:path'
import { OWN_LOG } from '../data-directory/files.js'
import { type StorePaths, hasLogFiles, isSameDirectory } from '../data-directory/locate.js'
import { claimLog } from '../data-directory/log.js'
import { type Protection, readRecord, recordedPaths, updateRecord } from '../data-directory/record.js'
import { ConfigError, toError } from '../errors.js'
import { readSecurity } from '../native.js'
import { serverError } from './server-error.js'

const PROTECTIONS = [
  { key: 'users', name: 'users', flag: '--auth', option: 'auth' },
  { key: 'permissions', name: 'permissions', flag: '--auth', option: 'auth' },
  { key: 'tls', name: 'TLS', flag: '--tls-mode enforcing', option: "tls.mode 'enforcing'" }
] as const

/** The flags with which a broker has this protection, each after a space. */
export function flagsFor(protection: Protection | undefined): string {
  const flags = PROTECTIONS.filter(({ key }) => protection?.[key]).map(({ flag }) => ` ${flag}`)
  return [...new Set(flags)].join('')
}

/**
 * Runs before anything listens or writes.
 *
 * @returns a warning if `allowUnsecured` opens the directory
 * @throws ConfigError if a restored or taken-over directory would lose its protection or its log
 */
export function checkStart(store: StorePaths, conf: string, allowUnsecured: boolean): string[] {
  const record = readRecord(store.root)
  if (record === undefined) return []
  const isRestored = record.madeBy === 'restore'
  if (isRestored && record.ranWith === undefined) checkRestoredLog(store)
  const needed = PROTECTIONS.filter(({ key }) => record.requires?.[key])
  if (needed.length === 0) return []
  const given = protectionOf(conf)
  // Permissions need users, and the same flag gives both, so only the first of them is named.
  const lacking = needed.filter(({ key }) => !given[key] && (key !== 'permissions' || given.users))
  if (lacking.length === 0) return []
  const names = lacking.map(({ name }) => name).join(' and ')
  if (allowUnsecured) return [`this data comes from a server that required ${names}, and is now served without`]
  const flags = lacking.map(({ flag }) => flag).join(' ')
  const options = lacking.map(({ option }) => option).join(' and ')
  throw new ConfigError(
    `${store.root} ${isRestored ? 'was restored' : 'has taken over'} from a server that required ${names}: start it with ${options} (${flags}), ` +
      'or open it on purpose with allowUnsecured (--allow-unsecured)'
  )
}

/**
 * A restore puts the log into the directory. With the former setting, the broker would drop all queues as lacking their
 * log.
 */
function checkRestoredLog({ root, log }: StorePaths): void {
  const restored = join(root, OWN_LOG)
  if (!hasLogFiles(restored) || isSameDirectory(log, restored)) return
  throw new ConfigError(
    `the restored log is in ${restored}, but storePathCommitLog is ${log}: move its files there, in place of any others, or remove that setting`
  )
}

function protectionOf(conf: string): Protection {
  try {
    return readSecurity(conf)
  } catch (error) {
    throw serverError(error)
  }
}

/**
 * Runs while the broker holds the lock of its store.
 * @returns a warning if it fails, because a broker starts on a full disk too
 */
export async function recordStart(
  { root, log }: StorePaths,
  replicaGroups: readonly string[],
  ranWith: Protection
): Promise<string[]> {
  try {
    await claimLog({ root, log })
    await updateRecord(root, { ...recordedPaths(root, log), replicaGroups, ranWith })
    return []
  } catch (error) {
    return [`cannot record this start in ${root}, so commands may not find its log: ${toError(error).message}`]
  }
}
