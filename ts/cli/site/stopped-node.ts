/** What both commands need to know of a node's data directory. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { tryLock } from '../../native.js'
import { FIRST_GROUP } from '../../server/peers.js'
import { groupDirectory, storedGroups } from '../../server/replica-groups.js'
import { quotedPath } from '../shell.js'

/** The directories of its replica groups, the first one first. @throws Error unless it is the directory of a node that is stopped */
export function rootsOf(directory: string): string[] {
  if (!existsSync(join(directory, 'commitlog')))
    throw new Error(`${directory} is not a data directory: it has no commitlog/`)
  const lock = tryLock(join(directory, 'lock'))
  if (lock === null) throw new Error(`a broker runs on ${directory}. Nothing was changed; stop it first`)
  lock.release()
  return [0, ...storedGroups(directory)].map(index => groupDirectory(directory, index))
}

/** The command that starts it, without the flags that place it in a cluster. */
export function startCommand(directory: string, brokerName = FIRST_GROUP): string {
  const groups = (storedGroups(directory).at(-1) ?? 0) + 1
  const name = brokerName === FIRST_GROUP ? '' : ` --broker-name ${quotedPath(brokerName)}`
  return `  rocketmq-native broker --data ${quotedPath(directory)}${name}${groups > 1 ? ` --replica-groups ${groups}` : ''}`
}
