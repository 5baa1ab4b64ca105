/**
 * Which snapshots of a broker belong together. A series has those of one store, and those of the stores before it whose
 * last snapshot its log continues, as after a restore. A series is called after its newest store.
 */
import { createHash, randomBytes } from 'node:crypto'
import type { BrokerBackup, LogFile } from './snapshot.js'

/** Begins the id of a store that has not told its own, because its broker is of an earlier release. */
const INFERRED = 'old-'
const INFERRED_DIGITS = 8
const BRANCH = '.'
const BRANCH_BYTES = 2

/** The summary of one broker in one snapshot. */
export interface Copy {
  /** The stem of the snapshot. */
  readonly snapshot: string
  readonly brokerName: string
  readonly time: string
  readonly store: string
  /** See {@link BrokerBackup}, also for the next four. */
  readonly groups: readonly string[]
  readonly continues: readonly string[]
  readonly replaces: readonly string[]
  readonly stateMs: number | undefined
  readonly messages: number | undefined
  readonly bytes: number
  /** How many of its files are missing, or have another size. */
  readonly lacking: number
  readonly firstFile: LogFile | undefined
  readonly lastFile: LogFile | undefined
}

/** An id for a store without one. */
export function inferredStore(seed: string): string {
  return INFERRED + createHash('sha256').update(seed).digest('hex').slice(0, INFERRED_DIGITS)
}

/** An id for a store that has the log id of an earlier one, but does not continue that one's last snapshot. */
export function branchOf(logId: string): string {
  return `${logId}${BRANCH}${randomBytes(BRANCH_BYTES).toString('hex')}`
}

/** The id that the broker of a store has told. */
export function logIdOf(store: string): string {
  return store.split(BRANCH)[0]!
}

/** Whether only the log can tell this store from another. */
export function isInferred(store: string): boolean {
  return store.startsWith(INFERRED)
}

/** Whether a backup of format 1 is of the same store as an earlier copy. That format reuses every file that agrees. */
export function isInferredFrom({ store, firstFile, lastFile }: Copy, { log }: BrokerBackup): boolean {
  if (!isInferred(store)) return false
  const hasOverlap = lastFile !== undefined && (log[0]?.start ?? 0) < lastFile.end
  return !hasOverlap || log.some(({ name }) => name === lastFile.name || name === firstFile?.name)
}

/** The series of one broker. */
export class Series {
  /** The last copy of each store. */
  readonly #lasts = new Map<string, Copy>()
  /** For a store, the one that continues its last copy. */
  readonly #successors = new Map<string, string>()
  /** From all copies, because one that release 0.6.0 has written does not repeat them. */
  readonly #replaced: ReadonlySet<string>

  /** @param copies oldest first */
  constructor(copies: readonly Copy[]) {
    this.#replaced = new Set(copies.flatMap(({ replaces }) => replaces))
    for (const copy of copies) {
      // A store that is backed up again has gone on by itself, so the store that was restored from it is another one.
      this.#successors.delete(copy.store)
      this.#lasts.delete(copy.store)
      for (const { store, snapshot } of this.#lasts.values())
        if (copy.continues.includes(snapshot) && !this.#successors.has(store)) this.#successors.set(store, copy.store)
      this.#lasts.set(copy.store, copy)
    }
  }

  /** The last copy of each store, oldest first. */
  get lasts(): Copy[] {
    return [...this.#lasts.values()]
  }

  /** The last copy of each series, oldest first. */
  get heads(): Copy[] {
    return this.lasts.filter(({ store }) => !this.#successors.has(store))
  }

  /** The heads that no other store has replaced. A restore may choose by itself only if there is one. */
  get rivals(): Copy[] {
    return this.heads.filter(({ snapshot }) => !this.#replaced.has(snapshot))
  }

  /** The series that a store belongs to. */
  of(store: string): string {
    const successor = this.#successors.get(store)
    return successor === undefined ? store : this.of(successor)
  }

  /** The last copy of a store, and those of all the stores that it continues. */
  ancestry(store: string): Copy[] {
    const predecessors = [...this.#successors].filter(([, successor]) => successor === store)
    const last = this.#lasts.get(store)
    return [...predecessors.flatMap(([each]) => this.ancestry(each)), ...(last === undefined ? [] : [last])]
  }
}
