/** Finds the snapshot that a user means. */
import { counted, localTime } from '../format.js'
import { type Catalog, type ListedSnapshot, type UnreadableSnapshot, isComplete } from './catalog.js'
import { NUMBER_DIGITS, OtherKey } from './repository.js'
import type { Copy } from './series.js'
import { compareStems, numberOf } from './snapshot.js'

/** Times from `fromMs` up to and including `toMs`. */
export interface Period {
  readonly fromMs: number
  readonly toMs: number
}

/** What a user has asked for. */
export interface Wish {
  /** The number, the store, or the beginning of the name or of the time in it. Without it, the newest is meant. */
  readonly text: string | undefined
  /** The times that `text` stands for, if any. Names are in UTC, so such a text is never compared with them. */
  readonly period: Period | undefined
  /** The one broker whose snapshots count. */
  readonly brokerName: string | undefined
}

/** A complete snapshot, and the newer ones that would have been chosen if they were complete. */
export interface Choice {
  readonly chosen: ListedSnapshot
  readonly skipped: readonly ListedSnapshot[]
  /** The brokers that have another store whose snapshots may be the right ones. */
  readonly ambiguous: readonly string[]
}

/** The snapshots that fit a wish. */
export interface Matches {
  /** Complete or not, oldest first. There is at least one. */
  readonly readable: readonly ListedSnapshot[]
  /** Those that are newer than all of these, but cannot be read. */
  readonly passedOver: readonly UnreadableSnapshot[]
}

/** @throws Error if no snapshot that fits can be read, or if a newer one that fits needs another key */
export function matching(catalog: Catalog, wish: Wish): Matches {
  const { snapshots, unreadable, repository } = catalog
  if (snapshots.length === 0) throw new Error(`${repository.location} has no complete backup: ${whyEmpty(catalog)}`)
  const candidates = [...snapshots, ...unreadable.map(each => ({ ...each, time: timeInName(each.stem), copies: [] }))]
  const found = fitting(catalog, candidates, wish)
  const readable = snapshots.filter(snapshot => found.has(snapshot.stem))
  const isNewest = (stem: string): boolean => readable.every(each => compareStems(each.stem, stem) < 0)
  const passedOver = unreadable.filter(({ stem }) => found.has(stem) && isNewest(stem))
  const locked = passedOver.findLast(({ fault }) => fault instanceof OtherKey)
  if (locked !== undefined) throw new Error(`${locked.fault.message}, or choose another snapshot with --snapshot`)
  if (readable.length > 0) return { readable, passedOver }
  if (passedOver.length > 0) throw new Error(passedOver.at(-1)!.explanation)
  const [oldest, latest] = [snapshots[0]!, snapshots.at(-1)!].map(describe)
  throw new Error(
    `${repository.location} has no snapshot ${describeWish(wish)}; the oldest is ${oldest}, and the latest is ` +
      `${latest}. "snapshots" lists them`
  )
}

/** The newest complete snapshot that fits. @throws as {@link matching}, and if none is complete */
export function chooseSnapshot(catalog: Catalog, wish: Wish): Choice {
  const candidates = matching(catalog, wish).readable
  const chosen = candidates.findLast(snapshot => isCompleteFor(snapshot, wish))
  if (chosen === undefined) throw incompleteError(catalog, candidates.at(-1)!, wish)
  const allSeries = catalog.series()
  const hasRival = ({ brokerName, store }: Copy): boolean => {
    const series = allSeries.get(brokerName)!
    return series.rivals.some(rival => rival.store !== series.of(store))
  }
  return {
    chosen,
    skipped: candidates.slice(candidates.indexOf(chosen) + 1),
    ambiguous: wantedCopies(chosen, wish)
      .filter(hasRival)
      .map(({ brokerName }) => brokerName)
  }
}

/** Why a snapshot is incomplete. */
export function describeLack({ copies }: ListedSnapshot): string {
  const lacking = copies.reduce((sum, copy) => sum + copy.lacking, 0)
  return `${counted(lacking, 'file')} of it ${lacking === 1 ? 'is' : 'are'} missing or cut short`
}

/** The stems of the candidates that fit the first reading of the wish that any fits. */
function fitting(catalog: Catalog, candidates: readonly ListedSnapshot[], { text, period }: Wish): Set<string> {
  if (text === undefined) return new Set(candidates.map(({ stem }) => stem))
  const allSeries = catalog.series()
  const tests: ((snapshot: ListedSnapshot) => boolean)[] = [
    ({ stem }) => /^\d+$/.test(text) && numberOf(stem) === Number(text),
    ({ copies }) => copies.some(({ brokerName, store }) => allSeries.get(brokerName)!.of(store) === text),
    ({ stem, time }) => (period === undefined ? isCalled(stem, text) : isWithin(period, Date.parse(time)))
  ]
  // The number of a snapshot that is gone must not pass for a year.
  const readings = isShortNumber(text) ? tests.slice(0, 1) : tests
  const found = readings.map(test => candidates.filter(test)).find(({ length }) => length > 0) ?? []
  return new Set(found.map(({ stem }) => stem))
}

/** Longer ones may be times, such as 20260301143000. */
function isShortNumber(text = ''): boolean {
  return /^\d+$/.test(text) && text.length <= NUMBER_DIGITS
}

function isWithin({ fromMs, toMs }: Period, timeMs: number): boolean {
  return fromMs <= timeMs && timeMs <= toMs
}

/** In ISO 8601. */
function timeInName(stem: string): string {
  return stem.replace(/^\d+-(.+T\d\d)-(\d\d)-(\d\d)-/, '$1:$2:$3.')
}

/** It never advises a backup, which on the day of a restore may be one of the emptied server. */
function whyEmpty({ unreadable, files }: Catalog): string {
  if (unreadable.length > 0) return unreadable.at(-1)!.explanation
  if (files.size > 0) return 'it has files but no snapshot, so the first backup or a copy to this place has not ended'
  return 'it does not exist, or no backup was written to it; check its name, and that its disk is mounted'
}

function describe({ stem, time }: ListedSnapshot): string {
  return `number ${numberOf(stem)} of ${localTime(Date.parse(time))}`
}

function describeWish({ text, period }: Wish): string {
  if (period === undefined || isShortNumber(text)) return `${text}`
  return period.fromMs === -Infinity ? `from ${text} or before` : `of ${text} in local time`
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
