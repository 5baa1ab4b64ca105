import { Command } from 'commander'
import type { Catalog, ListedSnapshot } from '../../backup/catalog.js'
import type { Pruned } from '../../backup/prune.js'
import type { Repository } from '../../backup/repository.js'
import type { Copy } from '../../backup/series.js'
import { counted, size } from '../../format.js'
import { type BrokerFlags, changeCommand, onBrokers, withAdmin } from '../admin/command.js'
import { duration } from '../arguments.js'
import { type ConnectionFlags, connectionOf } from '../connection.js'
import type { Terminal } from '../terminal.js'
import { type KeyFlags, openLocation, withLocation } from './location.js'
import { printWarning, withProgress } from './progress.js'
import { describeUnreadable, namesOf, shownTime, warnOfOlder } from './report.js'

interface BackupFlags extends ConnectionFlags, BrokerFlags, KeyFlags {
  /** As it was typed, because its unit matters. */
  readonly keep?: string
  readonly forget?: readonly string[]
  readonly forgetStore?: readonly string[]
  readonly forgetIncomplete?: true
}

/** Below this, a number with `m` is more likely to mean months, as it does for restic. */
const MIN_KEEP_MINUTES = 60
const DAYS_OF_A_MONTH = 31

const BACKUP_NOTES = `
Copies messages, topics, groups, offsets, schedules and users while the brokers
run. A later run copies only what is new. It has passwords, so it needs a super
user, and with a key it is encrypted. A bucket needs the package
@aws-sdk/client-s3, which reads AWS's usual variables and files.

Examples:
  rocketmq-native backup /backup/mq --keep 14d
  rocketmq-native backup s3://backups/mq --keep 14d --key-file mq.key`

const KEY_NOTES = `
The key is an identity of age, and needs the package age-encryption. Without the
key nobody can restore the backups, so keep a copy away from the cluster.

Example:
  (umask 077; rocketmq-native backup-key > mq.key)`

/** `rocketmq-native backup` */
export function backupCommand(terminal: Terminal): Command {
  return withLocation(onBrokers(changeCommand('backup', 'copy a running broker or cluster to a directory or S3')))
    .option('--keep <duration>', "then remove this store's older backups, such as 14d (default: none)", checkedDuration)
    .option('--forget <brokers...>', 'brokers that are gone for good, and that new snapshots leave out')
    .option('--forget-store <ids...>', 'then remove all snapshots of these other stores')
    .option('--forget-incomplete', 'then remove all snapshots that lack a file')
    .addHelpText('after', BACKUP_NOTES)
    .action(async (location: string, flags: BackupFlags) => {
      using repository = await openLocation(terminal, location, flags)
      await repository.storage.exclusively(() => backUp(terminal, repository, flags))
    })
}

/** `rocketmq-native backup-key` */
export function backupKeyCommand(terminal: Terminal): Command {
  return new Command('backup-key')
    .summary('print a new key for encrypted backups')
    .description('Prints a new key for encrypted backups.')
    .addHelpText('after', KEY_NOTES)
    .action(async () => {
      terminal.exitOnOutputError()
      const { generateKey } = await import('../../backup/cipher.js')
      terminal.print(await generateKey())
    })
}

function checkedDuration(text: string): string {
  duration(text)
  return text
}

async function backUp(terminal: Terminal, repository: Repository, flags: BackupFlags): Promise<void> {
  const { Catalog } = await import('../../backup/catalog.js')
  const { takeBackup } = await import('../../backup/take.js')
  const { prune } = await import('../../backup/prune.js')
  const { cluster, broker: brokers, forget: forgotten = [], forgetStore: forgottenStores = [] } = flags
  const catalog = await Catalog.load(repository)
  for (const snapshot of catalog.unreadable) printWarning(terminal, describeUnreadable(snapshot))
  const password = connectionOf(flags, terminal.env).credentials?.secretKey
  const choice = { cluster, brokers, forgotten, forgottenStores, password }
  const { listed, snapshot, newBytes } = await withProgress(terminal, ({ update, warn }) => {
    const options = { ...choice, onProgress: update, onWarning: warn }
    return withAdmin(terminal, flags, admin => takeBackup(admin, catalog, options))
  })
  const copied = listed.copies.filter(({ time }) => time === listed.time)
  const bytes = copied.reduce((sum, copy) => sum + copy.bytes, 0)
  terminal.printError(`backed up ${namesOf(copied)}: ${size(bytes)}, with ${size(newBytes)} of new messages`)
  warnOfOlder(terminal, snapshot, '; if it is gone for good, pass --forget with its name')
  terminal.print(listed.stem)
  for (const { brokerName } of copied.filter(copy => forgotten.includes(copy.brokerName)))
    printWarning(terminal, `--forget ${brokerName} has no effect, because that broker runs`)
  reportOtherStores(terminal, catalog, listed, forgottenStores)

  const keepMs = keepMsOf(terminal, flags)
  const forgetsIncomplete = flags.forgetIncomplete === true && replacesIncomplete(terminal, listed)
  if (keepMs === undefined && forgottenStores.length === 0 && !forgetsIncomplete) return
  const beforeMs = Date.parse(listed.time) - (keepMs ?? Infinity)
  const pruning = { taken: listed, laterFiles: snapshot.laterFiles, beforeMs, forgottenStores, forgetsIncomplete }
  reportPruned(terminal, await prune(catalog, pruning))
}

/** While the new snapshot repeats an incomplete copy, removing the others would cost history and repair nothing. */
function replacesIncomplete(terminal: Terminal, { copies }: ListedSnapshot): boolean {
  const names = copies.filter(({ lacking }) => lacking > 0).map(({ brokerName }) => brokerName)
  if (names.length === 0) return true
  printWarning(
    terminal,
    `--forget-incomplete removes nothing, because the new snapshot lacks files of broker ${names.join(', ')} too. ` +
      `Run it again when that broker is copied, or with --forget ${names.join(' ')} if it is gone for good`
  )
  return false
}

/** `undefined` if no snapshot is removed for its age. */
function keepMsOf(terminal: Terminal, { keep }: BackupFlags): number | undefined {
  if (keep === undefined) return undefined
  const minutes = keep.endsWith('m') ? Number.parseInt(keep) : 0
  if (minutes === 0 || minutes >= MIN_KEEP_MINUTES) return duration(keep)
  printWarning(
    terminal,
    `--keep ${keep} removes nothing, because m means minutes and not months. Write --keep ` +
      `${minutes * DAYS_OF_A_MONTH}d for ${counted(minutes, 'month')}, or --keep ${minutes * 60}s for ` +
      counted(minutes, 'minute')
  )
  return undefined
}

function reportPruned(terminal: Terminal, { removed, spared, sparedStores, unforgotten }: Pruned): void {
  if (removed > 0) terminal.printError(`removed ${counted(removed, 'older snapshot')}`)
  if (spared > 0)
    terminal.printErrorWrapped(
      `--keep has left ${counted(spared, 'older snapshot')} of stores that this backup does not continue. Once you ` +
        `no longer need those, pass --forget-store ${sparedStores.join(' ')}`
    )
  if (unforgotten > 0)
    printWarning(
      terminal,
      `--forget-store has left ${counted(unforgotten, 'snapshot')} for the sake of the other brokers in there. Pass ` +
        'it until --keep has removed their history too, and name all stores that are to go'
    )
}

/** Every run warns of a rival, because the broker may have lost its data without anybody noticing. */
function reportOtherStores(
  terminal: Terminal,
  catalog: Catalog,
  taken: ListedSnapshot,
  forgotten: readonly string[]
): void {
  const allSeries = catalog.series()
  const isOwn = (head: Copy): boolean => taken.copies.includes(head)
  const others = [...allSeries.values()].flatMap(({ heads }) => heads).filter(head => !isOwn(head))
  for (const store of forgotten.filter(each => !others.some(head => head.store === each)))
    printWarning(terminal, `--forget-store ${store} removes nothing, because no other store has that id`)
  for (const own of taken.copies) {
    const { brokerName } = own
    const { rivals } = allSeries.get(brokerName)!
    const isFirst = catalog.copiesOf(brokerName).find(({ store }) => store === own.store) === own
    for (const head of others.filter(each => each.brokerName === brokerName && !forgotten.includes(each.store))) {
      const had = `broker ${brokerName} had another store on ${shownTime(head.time)}`
      const removal = `--keep leaves that store's snapshots; to remove them, pass --forget-store ${head.store}`
      if (rivals.includes(head))
        printWarning(
          terminal,
          `${had}, and its log does not continue that one's, so this backup is of another series. If it has lost ` +
            `its data, restore with --snapshot ${head.store}. ${removal}`
        )
      else if (isFirst)
        terminal.printErrorWrapped(`${had}, and was restored since, so "restore" now takes the new one. ${removal}`)
    }
  }
}
