/** The replica groups in the data directory of a node. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { ConfigError } from '../errors.js'
import { type NativeBrokerConf, groupDirectory } from '../native.js'
import { REPLICA_IDENTITY, RESTORED_SETTINGS, STANDBY_OF, TAKE_OVER } from './files.js'

/** Each group has its own threads, files and buffers on every node. */
export const MAX_REPLICA_GROUPS = 8

/** The files that show that a store has been part of a cluster. */
const CLUSTER_MARKS = [REPLICA_IDENTITY, TAKE_OVER, STANDBY_OF]

/**
 * The indexes of the groups after the first that have data in `dataDir`. The record lists those that were started,
 * which may be more: a replica stores nothing before it has an identity, unless it was restored or has changed sites.
 */
export function storedGroups(dataDir: string): number[] {
  const further = Array.from({ length: MAX_REPLICA_GROUPS - 1 }, (_, index) => index + 1)
  return further.filter(index => hasAny(groupDirectory(dataDir, index), [RESTORED_SETTINGS, ...CLUSTER_MARKS]))
}

/**
 * How many of the `wanted` groups a node runs. Without replication, a restored directory runs all of its groups, each
 * as a single broker.
 *
 * @throws ConfigError if the node has the data of more groups
 */
export function groupsToRun({ storePathRootDir, isReplicated }: NativeBrokerConf, wanted: number): number {
  const count = isReplicated ? wanted : restoredGroupCount(storePathRootDir)
  const last = storedGroups(storePathRootDir).at(-1) ?? 0
  if (last < count) return count
  throw new ConfigError(
    `${groupDirectory(storePathRootDir, last)} has a replica of a group that would not run: start the node ` +
      `with peers and replicaGroups ${last + 1} (--replica-groups ${last + 1}), or move that directory away if its messages are not needed`
  )
}

/** How many groups a restore has put into `dataDir`. It is 1 if there was none, or a cluster has used them since. */
function restoredGroupCount(dataDir: string): number {
  const further = storedGroups(dataDir)
  const wasInCluster = further.some(index => hasAny(groupDirectory(dataDir, index), CLUSTER_MARKS))
  return wasInCluster ? 1 : (further.at(-1) ?? 0) + 1
}

function hasAny(directory: string, names: readonly string[]): boolean {
  return names.some(name => existsSync(join(directory, name)))
}
