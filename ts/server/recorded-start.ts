/** What the record of a data directory says to a start, and what a start adds to it. */
import { join } from 'node:path'
import { OWN_LOG } from '../data-directory/files.js'
import { type StorePaths, hasLogFiles, isSameDirectory } from '../data-directory/locate.js'
import { claimLog } from '../data-directory/log.js'
import { lastBrokerName, readRecord, recordedPaths, updateRecord } from '../data-directory/record.js'
import { ConfigError, toError } from '../errors.js'
import { readBrokerConf, readSecurity } from '../native.js'
import { type Inheritance, inheritSecurity } from './inherited-security.js'
import { checkLastStart, roleOf } from './replica-start.js'
import { checkBrokerClosed } from './unsecured.js'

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
  // Last, because its advice would open a node that has only lost its flags.
  checkBrokerClosed(inheritance.defaults + conf)
  return inheritance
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
