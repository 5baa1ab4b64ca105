/** Finds the series that a master's next snapshot belongs to. */
import { randomUUID } from 'node:crypto'
import { agrees } from './log-match.js'
import type { Repository } from './repository.js'
import { type Copy, type Series, branchOf, inferredStore, isInferred, logIdOf } from './series.js'
import type { Source } from './source.js'

/** The id of a store, and the last copy of each store in its series, its own included. */
export interface Lineage {
  readonly store: string
  readonly ancestry: readonly Copy[]
}

/**
 * The id of a log does not suffice, because it stays when a disk is put back to an earlier image, or when a standby
 * that lags takes over. Such a store must not prune the snapshots that have what it has lost, so it gets an id of its
 * own.
 */
export async function findLineage(source: Source, repository: Repository, series: Series): Promise<Lineage> {
  const logId = source.summary.store
  const ofSameLog = series.lasts.filter(({ store }) => logIdOf(store) === logId)
  const continued: string[] = []
  for (const last of new Set([...series.heads, ...ofSameLog]))
    if (await isContinued(source, repository, last)) continued.push(last.store)
  const known = continued.findLast(store => (logId === undefined ? isInferred(store) : logIdOf(store) === logId))
  const store = known ?? newStore(logId, ofSameLog.length > 0)
  return { store, ancestry: [...new Set(continued.flatMap(each => series.ancestry(each)))] }
}

/** Whether the master's log continues a copy. */
export async function isContinued(source: Source, repository: Repository, copy: Copy): Promise<boolean> {
  const { store, lastFile, stateMs } = copy
  const { summary } = source
  if (lastFile !== undefined && lastFile.start >= summary.logStart) return agrees(source, repository, lastFile, 'any')
  // No record can be compared: the copy has none, or this log has grown so far beyond it that retention has deleted
  // them.
  if (isInferred(store) || summary.store === undefined) return true
  return logIdOf(store) === summary.store || summary.lastBackupMs === stateMs
}

function newStore(logId: string | undefined, isTaken: boolean): string {
  if (logId === undefined) return inferredStore(randomUUID())
  return isTaken ? branchOf(logId) : logId
}
