/** Finds the snapshot that a user means. */
import { counted } from '../format.js'
import { type Catalog, type ListedSnapshot, isComplete } from './catalog.js'

/** What a user has asked for. */
export interface Wish {
  /** The number, the store, or the beginning of the name or of the time in it. Without it, the newest is meant. */
  readonly text: string | undefined
  /** The time that `text` stands for, if it is one. It counts if no snapshot is called so. */
  readonly timeMs: number | undefined
  /** The one broker whose snapshots count. */
  readonly brokerName: string | undefined
}

/** A complete snapshot, and the newer ones that would have been chosen if they were complete. */
export interface Choice {
  readonly chosen: ListedSnapshot
  readonly skipped: readonly ListedSnapshot[]
  /** The brokers that also have snapshots of another store. */
  readonly ambiguous: readonly string[]
}

/** The snapshots that fit a wish, complete or not, oldest first. @throws Error if there is none */
export function matching(catalog: Catalog, { text, timeMs }: Wish): ListedSnapshot[] {
  const { snapshots, unreadable, repository } = catalog
  if (snapshots.length === 0) {
    const advice = unreadable[0]?.fault ?? 'run "backup" until it ends'
    throw new Error(`${repository.location} has no complete backup: ${advice}`)
  }
  if (text === undefined) return snapshots
  const allSeries = catalog.series()
  const tests: ((snapshot: ListedSnapshot) => boolean)[] = [
    ({ stem }) => /^\d+$/.test(text) && Number.parseInt(stem) === Number(text),
    ({ stem }) => isCalled(stem, text),
    ({ copies }) => copies.some(({ brokerName, store }) => allSeries.get(brokerName)!.of(store) === text),
    ({ time }) => timeMs !== undefined && Date.parse(time) <= timeMs
  ]
  const found = tests.map(test => snapshots.filter(test)).find(({ length }) => length > 0)
  if (found !== undefined) return found
  const what = timeMs === undefined ? text : `from ${text} or before`
  throw new Error(
    `${repository.location} has no snapshot ${what}; the oldest is ${snapshots[0]!.stem}, and the latest is ` +
      `${snapshots.at(-1)!.stem}. "snapshots" lists them`
  )
}

/** The newest complete snapshot that fits. @throws Error if there is none */
export function chooseSnapshot(catalog: Catalog, wish: Wish): Choice {
  const candidates = matching(catalog, wish)
  const chosen = candidates.findLast(snapshot => isCompleteFor(snapshot, wish))
  if (chosen === undefined) throw incompleteError(catalog, candidates.at(-1)!, wish)
  const allSeries = catalog.series()
  const brokerNames = wantedCopies(chosen, wish).map(({ brokerName }) => brokerName)
  return {
    chosen,
    skipped: candidates.slice(candidates.indexOf(chosen) + 1),
    ambiguous: brokerNames.filter(name => allSeries.get(name)!.heads.length > 1)
  }
}

/** Why a snapshot is incomplete. */
export function describeLack({ copies }: ListedSnapshot): string {
  const lacking = copies.reduce((sum, copy) => sum + copy.lacking, 0)
  return `${counted(lacking, 'file')} of it ${lacking === 1 ? 'is' : 'are'} missing or cut short`
}

/** A number counts only whole, so that 2026-12-3 is not the beginning of 2026-12-31. */
function isCalled(stem: string, text: string): boolean {
  const time = stem.slice(stem.indexOf('-') + 1)
  return [stem, time].some(name => name.startsWith(text) && !/^\d\d/.test(name.slice(text.length - 1)))
}

/** The copies that a restore of this broker's node needs. */
function wantedCopies({ copies }: ListedSnapshot, { brokerName }: Wish): ListedSnapshot['copies'] {
  const named = copies.find(copy => copy.brokerName === brokerName)
  if (named === undefined) return copies
  return named.groups[0] === brokerName ? copies.filter(copy => named.groups.includes(copy.brokerName)) : [named]
}

function isCompleteFor(snapshot: ListedSnapshot, wish: Wish): boolean {
  return isComplete({ ...snapshot, copies: wantedCopies(snapshot, wish) })
}

function incompleteError({ snapshots }: Catalog, snapshot: ListedSnapshot, wish: Wish): Error {
  const complete = snapshots.findLast(each => isCompleteFor(each, wish))
  const advice = complete === undefined ? 'no snapshot is complete' : `the newest complete one is ${complete.stem}`
  return new Error(`snapshot ${snapshot.stem} is incomplete: ${describeLack(snapshot)}; ${advice}`)
}
