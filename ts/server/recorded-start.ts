/** What the record of a data directory says to a start, and what a start adds to it. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { OWN_LOG } from '../data-directory/files.js'
import { type StorePaths, hasLogFiles, isSameDirectory } from '../data-directory/locate.js'
import { claimLog } from '../data-directory/log.js'
import { lastBrokerName, readRecord, recordedPaths, updateRecord } from '../data-directory/record.js'
import type { SecuritySettings } from '../data-directory/security.js'
import { ConfigError, toError } from '../errors.js'
import { readBrokerConf, readSecurity, readSetting } from '../native.js'
import { type Inheritance, inheritSecurity } from './inherited-security.js'
import { checkLastStart, roleOf } from './replica-start.js'
import { securityOf } from './security-settings.js'
import { checkBrokerClosed } from './unsecured.js'

const TLS_MODE = 'tls.server.mode'

/**
 * Runs before anything listens or writes.
 *
 * @throws ConfigError if a replica or a restored or taken-over directory would lose its protection or its log, or
 *   the broker would be open to the network
 */
export function checkStart(store: StorePaths, conf: string): Inheritance {
  const record = readRecord(store.root)
  if (record?.madeBy === 'restore' && record.security === undefined) checkRestoredLog(store)
  const inheritance = inheritSecurity(store.root, conf)
  checkLastStart(store.root, inheritance.defaults + conf)
  checkPlainClientsStay(store.root, record?.security, inheritance.defaults + conf)
  // Last, because its advice would open a node that has only lost its flags.
  checkBrokerClosed(inheritance.defaults + conf)
  return inheritance
}

/** A certificate enforces TLS by default. A server that has had one without doing so may still have plain clients. */
function checkPlainClientsStay(root: string, before: SecuritySettings | undefined, conf: string): void {
  if (before === undefined || !('tls.server.certPath' in before) || TLS_MODE in before) return
  if (!(TLS_MODE in securityOf(conf)) || namesTlsMode(conf)) return
  throw new ConfigError(
    `the broker in ${root} has accepted plain connections so far, and its certificate would now shut them out: pass ` +
      '--tls-mode permissive (the option tls.mode) to keep them, or --tls-mode enforcing'
  )
}

function namesTlsMode(conf: string): boolean {
  if (readSetting(conf, TLS_MODE) !== null) return true
  const file = readSetting(conf, 'tls.config.file')
  return Boolean(file) && readSetting(readFileSync(file!, 'utf8'), TLS_MODE) !== null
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

/**
 * The name that the broker of a directory had, for a start without peers. Cursors and the offsets of clients have it.
 * Beside other brokers, a copy of a directory would replace its original under that name, so there only a directory
 * that has taken over keeps it.
 */
export function recordedName(root: string, hasOwnNameServer: boolean): string | undefined {
  return hasOwnNameServer || readRecord(root)?.madeBy !== undefined ? lastBrokerName(root) : undefined
}

/**
 * Runs while the broker holds the lock of its store.
 *
 * @param replicaGroups the names of its node's replica groups
 * @returns a warning if it fails, because a broker starts on a full disk too
 */
export async function recordStart(
  { root, log }: StorePaths,
  conf: string,
  replicaGroups: readonly string[]
): Promise<string[]> {
  try {
    await claimLog({ root, log })
    const { brokerName } = readBrokerConf(conf)
    const start = { brokerName, replicaGroups, role: roleOf(conf), security: readSecurity(conf) }
    await updateRecord(root, { ...recordedPaths(root, log), ...start })
    return []
  } catch (error) {
    return [`cannot record this start in ${root}, so commands may not find its log: ${toError(error).message}`]
  }
}
