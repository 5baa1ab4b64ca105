/** Finds the series that a master's next snapshot belongs to. */
import { randomUUID } from 'node:crypto'
import { agrees } from './log-match.js'
import type { Repository } from './repository.js'
import { type Copy, Series, branchOf, inferredStore, isInferred, logIdOf } from './series.js'
import type { BrokerBackup, LogFile } from './snapshot.js'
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
  const { store, stateMs } = copy
  const { summary } = source
  if (isComparable(source, copy)) return agrees(source, repository, copy.lastFile)
  if (isInferred(store) || summary.store === undefined) return true
  return logIdOf(store) === summary.store || summary.lastBackupMs === stateMs
}

/**
 * The last snapshots of the other series that the operator has given up: by a restore, or by forgetting their stores.
 * Each snapshot repeats them, because the first one is pruned some day.
 *
 * @param copies all that this broker has so far
 */
export async function findReplaced(
  source: Source,
  repository: Repository,
  copies: readonly Copy[],
  { store, continues = [] }: Pick<BrokerBackup, 'store' | 'continues'>,
  forgottenStores: readonly string[]
): Promise<string[]> {
  const { heads } = new Series(copies)
  const isOwn = (copy: Copy): boolean => copy.store === store || continues.includes(copy.snapshot)
  const others = heads.filter(head => !isOwn(head))
  if (others.length === 0) return []
  const isRestored = await wasRestored(source, repository, copies)
  const earlier = new Set(copies.filter(isOwn).flatMap(({ replaces }) => replaces))
  return others
    .filter(head => isRestored || earlier.has(head.snapshot) || forgottenStores.includes(head.store))
    .map(({ snapshot }) => snapshot)
}

/**
 * Whether the master has a new store that was restored from one of these copies. That takes an operator's choice, which
 * an emptied server or an older disk image does not.
 */
async function wasRestored(source: Source, repository: Repository, copies: readonly Copy[]): Promise<boolean> {
  const { store: logId, lastBackupMs } = source.summary
  if (logId === undefined || typeof lastBackupMs !== 'number') return false
  if (copies.some(({ store }) => logIdOf(store) === logId)) return false
  if (copies.some(({ stateMs }) => stateMs === lastBackupMs)) return true
  // A backup to another place has changed that time since, or the copy is of format 1, which lacks it.
  for (const copy of copies.toReversed())
    if (isComparable(source, copy) && (await agrees(source, repository, copy.lastFile))) return true
  return false
}

/** It is not if the copy has no record, or if the log has grown so far beyond it that retention has deleted them. */
function isComparable({ summary }: Source, copy: Copy): copy is Copy & { readonly lastFile: LogFile } {
  return copy.lastFile !== undefined && copy.lastFile.start >= summary.logStart
}

function newStore(logId: string | undefined, isTaken: boolean): string {
  if (logId === undefined) return inferredStore(randomUUID())
  return isTaken ? branchOf(logId) : logId
}
