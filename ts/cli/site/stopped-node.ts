/** What both commands need to know of a node's data directory. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { storedGroups } from '../../data-directory/groups.js'
import { storeIn } from '../../data-directory/locate.js'
import { checkedStoreIn } from '../../data-directory/log.js'
import { readRecord } from '../../data-directory/record.js'
import { knownSecurity } from '../../data-directory/replica.js'
import { tryLock, FIRST_GROUP, groupDirectory } from '../../native.js'
import { flagsFor } from '../../server/inherited-security.js'
import { quotedPath } from '../shell.js'

/** The directories of its replica groups, the first one first. @throws Error unless it is the directory of a node that is stopped */
export function rootsOf(directory: string): string[] {
  if (!existsSync(storeIn(directory).log))
    throw new Error(
      `${directory} is not a data directory: it has no commitlog/. If its log is elsewhere, mount that disk, or make commitlog a link to it`
    )
  const lock = tryLock(join(directory, 'lock'))
  if (lock === null) throw new Error(`a broker runs on ${directory}. Nothing was changed; stop it first`)
  lock.release()
  const roots = [0, ...storedGroups(directory)].map(index => groupDirectory(directory, index))
  for (const root of roots) checkedStoreIn(root)
  return roots
}

/** The command that starts it, without the flags that place it in a cluster. */
export function startCommand(directory: string, knownName?: string): string {
  const { replicaGroups = [], inherits } = readRecord(directory) ?? {}
  const brokerName = knownName ?? replicaGroups[0] ?? FIRST_GROUP
  const groups = Math.max(replicaGroups.length, (storedGroups(directory).at(-1) ?? 0) + 1)
  const name = brokerName === FIRST_GROUP ? '' : ` --broker-name ${quotedPath(brokerName)}`
  return `  rocketmq-native broker --data ${quotedPath(directory)}${name}${groups > 1 ? ` --replica-groups ${groups}` : ''}${flagsFor({ ...inherits, ...knownSecurity(directory) })}`
}
