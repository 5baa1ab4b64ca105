/** Removes old snapshots, and the files that only they need. */
import type { Catalog, ListedSnapshot } from './catalog.js'
import { filesOf } from './snapshot.js'

/** Which snapshots to remove after a backup. */
export interface Pruning {
  /** The new snapshot, which stays. */
  readonly taken: ListedSnapshot
  /** Those of its series that are older are removed. */
  readonly beforeMs: number
  /** Other series that no longer keep a snapshot. One that has only those is removed whatever its age. */
  readonly forgottenStores: readonly string[]
}

/** How many files are removed at once. A bucket takes a round trip for each. */
const REMOVALS_IN_FLIGHT = 8

/** The caller holds the lock of the repository. @returns the snapshots that it has removed */
export async function prune(catalog: Catalog, pruning: Pruning): Promise<ReadonlySet<ListedSnapshot>> {
  const { repository } = catalog
  const [unreadable] = catalog.unreadable
  // Nobody knows which files it needs, and a good copy of it may exist elsewhere.
  if (unreadable !== undefined)
    throw new Error(`the backup is complete, but nothing was removed, because ${unreadable.fault}; move it away`)
  const obsolete = obsoleteSnapshots(catalog, pruning)
  const unneeded = new Set(catalog.files.keys())
  for (const listed of catalog.snapshots) {
    if (obsolete.has(listed)) continue
    const { brokers } = await repository.readSnapshot(listed.file)
    for (const { name } of filesOf(brokers)) unneeded.delete(name)
  }
  // The snapshots go first, and the oldest of them first. A kill then leaves only files that the next run removes.
  for (const { file } of obsolete) await repository.remove(file.name)
  const names = [...unneeded]
  while (names.length > 0) {
    const removals = names.splice(-REMOVALS_IN_FLIGHT).map(name => repository.remove(name))
    // None may outlive the lock, even if another has failed.
    await Promise.allSettled(removals)
    await Promise.all(removals)
  }
  return obsolete
}

function obsoleteSnapshots(catalog: Catalog, { taken, beforeMs, forgottenStores }: Pruning): Set<ListedSnapshot> {
  const allSeries = catalog.series()
  const isObsolete = (snapshot: ListedSnapshot): boolean => {
    const foreign = snapshot.copies.flatMap(({ brokerName, store }) => {
      const series = allSeries.get(brokerName)!
      // A broker that was forgotten is not in the new snapshot.
      const own = taken.copies.find(copy => copy.brokerName === brokerName) ?? series.heads.at(-1)!
      return series.of(store) === series.of(own.store) ? [] : [series.of(store)]
    })
    if (!foreign.every(store => forgottenStores.includes(store))) return false
    if (foreign.length > 0 && foreign.length === snapshot.copies.length) return true
    return snapshot !== taken && Date.parse(snapshot.time) < beforeMs
  }
  return new Set(catalog.snapshots.filter(isObsolete))
}
