import { Command } from 'commander'
import type { Catalog } from '../../backup/catalog.js'
import { numberOf } from '../../backup/snapshot.js'
import { grouped, size } from '../../format.js'
import { show } from '../admin/command.js'
import { table } from '../table.js'
import type { Terminal } from '../terminal.js'
import { type KeyFlags, openLocation, withLocation } from './location.js'
import { describeUnreadable, shownTime } from './report.js'

/** One broker in one snapshot. */
export interface SnapshotRow {
  readonly snapshot: string
  /** When this broker was copied, in ISO 8601. */
  readonly time: string
  readonly brokerName: string
  /** The store that the snapshot belongs to now. */
  readonly store: string
  /** What a restore reads. Snapshots share most of it. */
  readonly bytes: number
  /** `null` for a backup or a broker of an earlier release. */
  readonly messages: number | null
  readonly complete: boolean
}

const NOTES = `
Prints a line for each broker of each snapshot, oldest first. SIZE is what a
restore reads; snapshots share most of their files. Times are local.

Example:
  rocketmq-native snapshots s3://backups/mq`

/** `rocketmq-native snapshots` */
export function snapshotsCommand(terminal: Terminal): Command {
  const command = new Command('snapshots')
    .summary('list the snapshots of a backup')
    .description('Lists the snapshots of a backup.')
  return withLocation(command)
    .option('--json', 'print JSON')
    .addHelpText('after', NOTES)
    .action((location: string, flags: KeyFlags & { readonly json?: true }) => list(terminal, location, flags))
}

async function list(terminal: Terminal, location: string, flags: KeyFlags & { readonly json?: true }): Promise<void> {
  terminal.exitOnOutputError()
  const { Catalog } = await import('../../backup/catalog.js')
  using repository = await openLocation(terminal, location, flags)
  const catalog = await Catalog.load(repository)
  const load = (report: (line: string) => void): Promise<SnapshotRow[]> => {
    for (const snapshot of catalog.unreadable) report(`warning: ${describeUnreadable(snapshot)}`)
    return Promise.resolve(rowsOf(catalog))
  }
  const format = (rows: readonly SnapshotRow[], width: number): string[] =>
    rows.length === 0 ? [`${location} has no snapshots`] : snapshotTable(rows, width)
  await show(terminal, flags, load, format)
}

/** Oldest first. */
export function rowsOf(catalog: Catalog): SnapshotRow[] {
  const allSeries = catalog.series()
  const copies = catalog.snapshots.flatMap(snapshot => snapshot.copies)
  return copies.map(({ snapshot, time, brokerName, store, bytes, messages, lacking }) => ({
    snapshot,
    time,
    brokerName,
    store: allSeries.get(brokerName)!.of(store),
    bytes,
    messages: messages ?? null,
    complete: lacking === 0
  }))
}

/** The lines for a terminal of this width. */
export function snapshotTable(rows: readonly SnapshotRow[], width: number): string[] {
  const cells = rows.map(({ snapshot, time, brokerName, store, bytes, messages, complete }) => [
    `${numberOf(snapshot)}${complete ? '' : ' (incomplete)'}`,
    shownTime(time),
    brokerName,
    store,
    size(bytes),
    messages === null ? '-' : grouped(messages)
  ])
  return table(['SNAPSHOT', 'TIME', 'BROKER', 'STORE', 'SIZE', 'MESSAGES'], cells, width, { whole: 'STORE' })
}
