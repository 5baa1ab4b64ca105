/** `restore --verify` */
import type { Catalog, ListedSnapshot } from '../../backup/catalog.js'
import { matching } from '../../backup/choose.js'
import { DamagedFile, OtherKey } from '../../backup/repository.js'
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
  const { readable, passedOver } = matching(catalog, wish)
  const snapshots = readable.slice(isAll ? 0 : -1)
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
  const refused = (isAll ? catalog.unreadable : passedOver).filter(({ fault }) => !(fault instanceof OtherKey))
  const leftOut = catalog.unreadable.filter(snapshot => !refused.includes(snapshot))
  for (const snapshot of leftOut) printWarning(terminal, describeUnreadable(snapshot))
  if (faults.size + refused.length === 0) {
    terminal.printError(`checked ${counted(files, 'file')}, with ${counted(records, 'record')} of the log`)
    const whole = leftOut.length === 0 ? 'the backup' : 'the snapshots that this key opens'
    return terminal.print(`all files of ${isAll ? whole : 'this snapshot'} are intact`)
  }
  for (const { message } of faults.values()) terminal.printError(message)
  for (const { explanation } of refused) terminal.printError(explanation)
  let intact = ''
  // The brokers that the next backup would repeat with their faults, unless they are back.
  const { time, copies } = catalog.snapshots.at(-1)!
  const absent = new Set(copies.filter(copy => copy.time !== time).map(({ brokerName }) => brokerName))
  const [faulty, sound] = [new Set<string>(), new Set<string>()]
  for (const snapshot of snapshots) {
    const brokers = await brokersOf(snapshot)
    const broken = brokers.filter(broker => filesOf([broker]).some(({ name }) => faults.has(name)))
    if (broken.length === 0) intact = ` The newest intact snapshot is ${snapshot.stem}.`
    for (const broker of brokers) (broken.includes(broker) ? faulty : sound).add(broker.brokerName)
  }
  const lost = [...faulty].filter(name => absent.has(name) && !sound.has(name))
  const lack = `the backup lacks ${counted(faults.size + refused.length, 'intact file')}`
  throw new Error(`${lack}.${intact} ${remedy([...faults.values()], lost)}`)
}

/**
 * A new backup does not repair the older snapshots, because its files need not have the names of the lost ones.
 *
 * @param faults of the brokers' files
 * @param lost the brokers that the last backup has not copied, and that have no intact copy
 */
function remedy(faults: readonly Error[], lost: readonly string[]): string {
  if (faults.some(fault => fault instanceof OtherKey))
    return 'The files that need another key are not damaged: add it and verify again. Delete them only if it is lost'
  if (faults.length === 0) return 'The lines above say what to do with each'
  const deletion = faults.some(fault => fault instanceof DamagedFile) ? 'delete the damaged files, and ' : ''
  const first =
    lost.length === 0
      ? ''
      : `. The last backup has not copied broker ${lost.join(', ')}, so start it first, or add --forget ` +
        `${lost.join(' ')} if it is gone for good`
  return (
    `Get another copy if there is one; otherwise ${deletion}run "backup" with --forget-incomplete while the cluster ` +
    `still has its data, which takes a new snapshot and removes those that lack a file${first}`
  )
}
