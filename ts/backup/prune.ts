/** Removes old snapshots, and the files that only they need. */
import { type Catalog, type ListedSnapshot, isComplete } from './catalog.js'
import type { Copy, Series } from './series.js'
import { type LaterFiles, filesOf } from './snapshot.js'

/** Which snapshots to remove after a backup. */
export interface Pruning {
  /** The new snapshot, which stays. */
  readonly taken: ListedSnapshot
  /** As the new snapshot has them. If present, no other file is removed. */
  readonly laterFiles: LaterFiles | undefined
  /** Older snapshots of the series that it has continued are removed. */
  readonly beforeMs: number
  /** Other series that no longer keep a snapshot. One that has only those is removed whatever its age. */
  readonly forgottenStores: readonly string[]
  /** Whether the snapshots that lack a file are removed too. */
  readonly forgetsIncomplete: boolean
}

/** Numbers of snapshots. */
export interface Pruned {
  readonly removed: number
  /** Those that are old enough, but stay for the sake of `sparedStores`. */
  readonly spared: number
  readonly sparedStores: readonly string[]
  /** Those that have a forgotten store, but stay for the sake of another. */
  readonly unforgotten: number
}

/** How many files are removed at once. A bucket takes a round trip for each. */
const REMOVALS_IN_FLIGHT = 8

/** The caller holds the lock of the repository. */
export async function prune(catalog: Catalog, pruning: Pruning): Promise<Pruned> {
  const { repository } = catalog
  const rules = new Rules(catalog.series(), pruning)
  const obsolete = new Set(catalog.snapshots.filter(snapshot => rules.isObsolete(snapshot)))
  const remaining = catalog.snapshots.filter(snapshot => !obsolete.has(snapshot))
  const unneeded = new Set(pruning.laterFiles?.files ?? catalog.files.keys())
  for (const { file } of remaining) {
    const { brokers } = await repository.readSnapshot(file)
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
  const spared = remaining.filter(snapshot => rules.isOld(snapshot))
  return {
    removed: obsolete.size,
    spared: spared.length,
    sparedStores: [...new Set(spared.flatMap(snapshot => rules.otherStoresIn(snapshot)))],
    unforgotten: remaining.filter(({ copies }) => copies.some(copy => rules.isForgotten(copy))).length
  }
}

/**
 * What the next snapshot records while others cannot be read. Those may need any file that was there when a backup
 * first met them, so only files that came later may be removed. Each snapshot passes that list on to the next.
 *
 * @param earlier the names of the files from before this backup
 */
export async function laterFiles(catalog: Catalog, earlier: ReadonlySet<string>): Promise<LaterFiles | undefined> {
  const after = catalog.unreadable.map(({ file }) => file.name)
  if (after.length === 0) return undefined
  const last = catalog.snapshots.at(-1)
  const previous = last && (await catalog.repository.readSnapshot(last.file)).laterFiles
  const known = new Set(after.every(name => previous?.after.includes(name)) ? previous?.files : [])
  return { after, files: [...catalog.files.keys()].filter(name => known.has(name) || !earlier.has(name)) }
}

/** Decides which snapshots go. */
class Rules {
  /** The brokers that the new snapshot has copied, and not taken from an earlier one. */
  readonly #copied: readonly Copy[]

  constructor(
    private readonly allSeries: ReadonlyMap<string, Series>,
    private readonly pruning: Pruning
  ) {
    const { copies, time } = pruning.taken
    this.#copied = copies.filter(copy => copy.time === time)
  }

  isObsolete(snapshot: ListedSnapshot): boolean {
    const { copies } = snapshot
    if (snapshot === this.pruning.taken) return false
    if (this.pruning.forgetsIncomplete && !isComplete(snapshot)) return true
    if (copies.every(copy => this.isForgotten(copy))) return true
    if (!this.isOld(snapshot)) return false
    const others = copies.filter(copy => this.#isOfOtherStore(copy))
    return others.length < copies.length && others.every(copy => this.#isDuplicate(copy, snapshot))
  }

  isOld(snapshot: ListedSnapshot): boolean {
    return snapshot !== this.pruning.taken && Date.parse(snapshot.time) < this.pruning.beforeMs
  }

  isForgotten(copy: Copy): boolean {
    return !this.#isContinued(copy) && this.pruning.forgottenStores.includes(this.#seriesOf(copy))
  }

  otherStoresIn({ copies }: ListedSnapshot): string[] {
    return copies.filter(copy => this.#isOfOtherStore(copy)).map(copy => this.#seriesOf(copy))
  }

  #isOfOtherStore(copy: Copy): boolean {
    return !this.#isContinued(copy) && !this.isForgotten(copy)
  }

  /** A store keeps its id when its broker gets another name, and the new snapshot then leaves the former name out. */
  #isContinued({ brokerName, store }: Copy): boolean {
    const namesake = this.pruning.taken.copies.find(copy => copy.brokerName === brokerName)
    return this.#copied.some(own => {
      const series = this.allSeries.get(own.brokerName)!
      return (namesake === undefined || namesake === own) && series.of(store) === series.of(own.store)
    })
  }

  /** A broker that is not copied is repeated in each snapshot. The last repetition may be all that is left of it. */
  #isDuplicate(copy: Copy, snapshot: ListedSnapshot): boolean {
    const { brokerName, time } = copy
    if (this.pruning.taken.copies.some(each => each.brokerName === brokerName && each.time === time)) return true
    return time !== snapshot.time && !this.allSeries.get(brokerName)!.heads.includes(copy)
  }

  #seriesOf({ brokerName, store }: Copy): string {
    return this.allSeries.get(brokerName)!.of(store)
  }
}
