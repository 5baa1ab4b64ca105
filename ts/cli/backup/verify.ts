/** `restore --verify` */
import type { Catalog, ListedSnapshot } from '../../backup/catalog.js'
import { matching } from '../../backup/choose.js'
import { chooseNode } from '../../backup/restore.js'
import { type BrokerBackup, filesOf } from '../../backup/snapshot.js'
import { Verification } from '../../backup/verify.js'
import { counted } from '../../format.js'
import type { Terminal } from '../terminal.js'
import { type ChoiceFlags, wishOf } from './choice.js'
import { printWarning, withProgress } from './progress.js'
import { describeUnreadable, warnOfGaps } from './report.js'

/** Checks all snapshots, or the one that the flags name. @throws Error if a file is missing or damaged */
export async function verifySnapshots(terminal: Terminal, catalog: Catalog, flags: ChoiceFlags): Promise<void> {
  const wish = wishOf(flags)
  const isAll = wish.text === undefined
  const snapshots = matching(catalog, wish).slice(isAll ? 0 : -1)
  const newest = await catalog.repository.readSnapshot(snapshots.at(-1)!.file)
  const node = flags.broker === undefined ? undefined : chooseNode(newest, flags.broker)
  const isWanted = (broker: BrokerBackup): boolean => node?.some(each => each.brokerName === broker.brokerName) ?? true
  const brokersOf = async ({ file }: ListedSnapshot): Promise<BrokerBackup[]> =>
    (await catalog.repository.readSnapshot(file)).brokers.filter(isWanted)
  warnOfGaps(terminal, { ...newest, brokers: node ?? newest.brokers }, flags.broker)
  terminal.printError(
    `verifying ${snapshots.length === 1 ? `snapshot ${snapshots[0]!.stem}` : `all ${snapshots.length} snapshots`}`
  )
  const verification = new Verification(catalog.repository)
  for (const snapshot of snapshots) for (const broker of await brokersOf(snapshot)) verification.add(broker)
  const { files, records, fillers, faults } = await withProgress(terminal, ({ update }) => verification.run(update))
  if (fillers > 0)
    printWarning(terminal, 'a log was damaged before it was copied, so the backup lacks some of its messages')
  const unreadable = isAll ? catalog.unreadable : []
  const locked = unreadable.filter(({ hasOtherKey }) => hasOtherKey)
  for (const snapshot of locked) printWarning(terminal, describeUnreadable(snapshot))
  const allFaults = new Map(faults)
  for (const { file, fault, hasOtherKey } of unreadable) if (!hasOtherKey) allFaults.set(file.name, fault)
  if (allFaults.size === 0) {
    terminal.printError(`checked ${counted(files, 'file')}, with ${counted(records, 'record')} of the log`)
    const whole = locked.length === 0 ? 'the backup' : 'the snapshots that this key opens'
    return terminal.print(`all files of ${isAll ? whole : 'this snapshot'} are intact`)
  }
  for (const fault of allFaults.values()) terminal.printError(fault)
  let intact = ''
  for (const snapshot of snapshots.toReversed()) {
    if (filesOf(await brokersOf(snapshot)).some(({ name }) => faults.has(name))) continue
    intact = ` The newest intact snapshot is ${snapshot.stem}.`
    break
  }
  const hasDamaged = allFaults.size > faults.size || [...faults.keys()].some(name => catalog.files.has(name))
  throw new Error(`the backup lacks ${counted(allFaults.size, 'intact file')}.${intact} ${remedy(hasDamaged)}`)
}

/** A new backup does not repair the older snapshots, because its files need not have the names of the lost ones. */
function remedy(hasDamaged: boolean): string {
  const deletion = hasDamaged ? 'delete the damaged files, and ' : ''
  return (
    `Get another copy if there is one; otherwise ${deletion}run "backup" with --forget-incomplete while the cluster ` +
    'still has its data, which takes a new snapshot and removes those that lack a file'
  )
}
