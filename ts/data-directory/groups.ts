/** The replica groups in the data directory of a node. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { REPLICA_IDENTITY, RESTORED_SETTINGS, STANDBY_OF, TAKE_OVER } from './files.js'

/** Each group has its own threads, files and buffers on every node. */
export const MAX_REPLICA_GROUPS = 8

/** The files that show that a store has been part of a cluster. */
const CLUSTER_MARKS = [REPLICA_IDENTITY, TAKE_OVER, STANDBY_OF]

/** What tells the name, the directory and the log of the group at `index` from those of the first. */
export function letterOf(index: number): string {
  return String.fromCodePoint('a'.codePointAt(0)! + index)
}

/** The data directory of the group at `index`. */
export function groupDirectory(dataDir: string, index: number): string {
  return index === 0 ? dataDir : join(dataDir, `group-${letterOf(index)}`)
}

/**
 * The indexes of the groups after the first that have data in `dataDir`. The record lists those that were started,
 * which may be more: a replica stores nothing before it has an identity, unless it was restored or has changed sites.
 */
export function storedGroups(dataDir: string): number[] {
  const further = Array.from({ length: MAX_REPLICA_GROUPS - 1 }, (_, index) => index + 1)
  return further.filter(index => hasAny(groupDirectory(dataDir, index), [RESTORED_SETTINGS, ...CLUSTER_MARKS]))
}

/** How many groups a restore has put into `dataDir`. It is 1 if there was none, or a cluster has used them since. */
export function restoredGroupCount(dataDir: string): number {
  const further = storedGroups(dataDir)
  const wasInCluster = further.some(index => hasAny(groupDirectory(dataDir, index), CLUSTER_MARKS))
  return wasInCluster ? 1 : (further.at(-1) ?? 0) + 1
}

function hasAny(directory: string, names: readonly string[]): boolean {
  return names.some(name => existsSync(join(directory, name)))
}
