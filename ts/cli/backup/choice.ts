/** Turns `--snapshot` into a snapshot, and says what the user should know about it. */
import { InvalidArgumentError } from 'commander'
import type { Catalog, ListedSnapshot } from '../../backup/catalog.js'
import type { Period, Wish } from '../../backup/choose.js'
import { parsePeriod } from '../../time.js'
import { time } from '../arguments.js'
import type { Terminal } from '../terminal.js'
import { printWarning } from './progress.js'
import { describeUnreadable } from './report.js'
import { rowsOf, snapshotTable } from './snapshots.js'

/** The flags that choose a snapshot. */
export interface ChoiceFlags {
  readonly snapshot?: string
  readonly broker?: string
}

/** How long the last unit of a typed time is, by how the text ends. A snapshot of 14:30:25 is one of 14:30. */
const UNITS_MS: readonly (readonly [RegExp, number])[] = [
  [/(?:^|[T #])\d?\d:\d\d:\d\d(?:Z| ?[+-]\d\d:?\d\d| UTC)?$|^\d{14}$/, 1_000],
  [/(?:^|[T #])\d?\d:\d\d(?:Z| ?[+-]\d\d:?\d\d| UTC)?$/, 60_000]
]

export function wishOf({ snapshot, broker }: ChoiceFlags): Wish {
  const text = snapshot?.trim()
  if (text === undefined || text === '') return { text: undefined, period: undefined, brokerName: broker }
  return { text, period: parsePeriod(text) ?? upToTime(text), brokerName: broker }
}

/** The newest complete snapshot that fits. @throws Error if there is none, or if its store would be a guess */
export async function chooseListed(terminal: Terminal, catalog: Catalog, flags: ChoiceFlags): Promise<ListedSnapshot> {
  const { chooseSnapshot, describeLack } = await import('../../backup/choose.js')
  const wish = wishOf(flags)
  const { chosen, skipped, ambiguous } = chooseSnapshot(catalog, wish)
  for (const snapshot of catalog.unreadable) printWarning(terminal, describeUnreadable(snapshot))
  if (ambiguous.length > 0) {
    const cause = `broker ${ambiguous.join(', ')} has snapshots of several stores`
    const isNamed = wish.text !== undefined
    if (isNamed) printWarning(terminal, `${cause}, so check that this is the right one. The last snapshot of each is:`)
    printLastOfEachStore(terminal, catalog, ambiguous)
    if (!isNamed) throw new Error(`${cause}, whose last ones are listed above; choose with --snapshot and its number`)
  }
  for (const snapshot of skipped)
    printWarning(terminal, `snapshot ${snapshot.stem} is incomplete: ${describeLack(snapshot)}`)
  return chosen
}

function printLastOfEachStore(terminal: Terminal, catalog: Catalog, brokerNames: readonly string[]): void {
  const rows = rowsOf(catalog).filter(({ brokerName }) => brokerNames.includes(brokerName))
  // An incomplete one is shown only if its store has no other.
  const byPreference = [...rows.filter(({ complete }) => !complete), ...rows.filter(({ complete }) => complete)]
  const lasts = new Set(new Map(byPreference.map(row => [`${row.brokerName} ${row.store}`, row])).values())
  const shown = rows.filter(row => lasts.has(row))
  for (const line of snapshotTable(shown, terminal.stderr.columns || Infinity)) terminal.printError(line)
}

/** All times up to the last millisecond of this one; `undefined` if the text is none. */
function upToTime(text: string): Period | undefined {
  const unitMs = UNITS_MS.find(([ending]) => ending.test(text))?.[1] ?? 1
  try {
    return { fromMs: -Infinity, toMs: time(text) + unitMs - 1 }
  } catch (error) {
    if (error instanceof InvalidArgumentError) return undefined
    throw error
  }
}
