/** How the commands describe snapshots. */
import type { UnreadableSnapshot } from '../../backup/catalog.js'
import { type Snapshot, wasDamaged } from '../../backup/snapshot.js'
import { localTime } from '../../format.js'
import type { Terminal } from '../terminal.js'
import { printWarning } from './progress.js'

export function namesOf(brokers: readonly { readonly brokerName: string }[]): string {
  return brokers.map(({ brokerName }) => brokerName).join(', ')
}

/** A time in ISO 8601 as local time. */
export function shownTime(time: string): string {
  return localTime(Date.parse(time))
}

/** The text of a warning. */
export function describeUnreadable({ explanation }: UnreadableSnapshot): string {
  return `${explanation}. Until then this snapshot is left out, and the files that it may need stay`
}

/** Warns of each broker that the snapshot has taken from an earlier one. */
export function warnOfOlder(terminal: Terminal, { time, brokers }: Snapshot, advice = ''): void {
  for (const older of brokers.filter(each => each.time !== time))
    printWarning(
      terminal,
      `broker ${older.brokerName} was not copied this time, so the snapshot has it as of ${shownTime(older.time)}${advice}`
    )
}

/** Warns of all that these brokers lack although their files are intact. @param named the broker in `--broker` */
export function warnOfGaps(terminal: Terminal, snapshot: Snapshot, named: string | undefined): void {
  const { brokers } = snapshot
  warnOfOlder(terminal, snapshot)
  const lacking = new Set(named === undefined ? brokers.flatMap(({ groups }) => groups) : [])
  for (const { brokerName } of brokers) lacking.delete(brokerName)
  for (const name of lacking) printWarning(terminal, `this backup lacks broker ${name}, which ran on the same nodes`)
  for (const { brokerName } of brokers.filter(({ archive }) => wasDamaged(archive)))
    printWarning(terminal, `the archive of broker ${brokerName} was damaged, so this backup lacks some of its messages`)
}
