import { Command } from 'commander'
import type { Catalog, ListedSnapshot } from '../../backup/catalog.js'
import type { Repository } from '../../backup/repository.js'
import type { Copy } from '../../backup/series.js'
import { counted, size } from '../../format.js'
import { type BrokerFlags, changeCommand, onBrokers, withAdmin } from '../admin/command.js'
import { duration } from '../arguments.js'
import { type ConnectionFlags, connectionOf } from '../connection.js'
import type { Terminal } from '../terminal.js'
import { type KeyFlags, openLocation, withLocation } from './location.js'
import { printWarning, withProgress } from './progress.js'
import { namesOf, shownTime, warnOfOlder } from './report.js'

interface BackupFlags extends ConnectionFlags, BrokerFlags, KeyFlags {
  /** In milliseconds. */
  readonly keep?: number
  readonly forget?: readonly string[]
  readonly forgetStore?: readonly string[]
}

/** A page of 4 MiB may come from a cold disk, over a slow link. */
const REQUEST_TIMEOUT_MS = 30_000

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
    .option('--keep <duration>', "then remove this store's older backups, such as 14d (default: none)", duration)
    .option('--forget <brokers...>', 'brokers of earlier backups that are gone for good')
    .option('--forget-store <ids...>', 'then remove all snapshots of these other stores')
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

async function backUp(terminal: Terminal, repository: Repository, flags: BackupFlags): Promise<void> {
  const { Catalog } = await import('../../backup/catalog.js')
  const { takeBackup } = await import('../../backup/take.js')
  const catalog = await Catalog.load(repository)
  for (const { fault } of catalog.unreadable) printWarning(terminal, fault)
  const password = connectionOf(flags, terminal.env).credentials?.secretKey
  const choice = { cluster: flags.cluster, brokers: flags.broker, forgotten: flags.forget ?? [], password }
  const { listed, snapshot, newBytes } = await withProgress(terminal, ({ update, warn }) => {
    const options = { ...choice, onProgress: update, onWarning: warn }
    return withAdmin(terminal, flags, admin => takeBackup(admin, catalog, options), REQUEST_TIMEOUT_MS)
  })
  const copied = listed.copies.filter(({ time }) => time === listed.time)
  const bytes = copied.reduce((sum, copy) => sum + copy.bytes, 0)
  terminal.printError(`backed up ${namesOf(copied)}: ${size(bytes)}, with ${size(newBytes)} of new messages`)
  warnOfOlder(terminal, snapshot, '; if it is gone for good, pass --forget with its name')
  terminal.print(listed.stem)
  const forgottenStores = flags.forgetStore ?? []
  const otherStores = warnOfOtherStores(terminal, catalog, listed, forgottenStores)
  for (const store of forgottenStores.filter(each => !otherStores.includes(each)))
    printWarning(terminal, `--forget-store ${store} removes nothing, because no other store has that id`)
  if (flags.keep === undefined && forgottenStores.length === 0) return
  const { prune } = await import('../../backup/prune.js')
  const beforeMs = Date.parse(listed.time) - (flags.keep ?? Infinity)
  const removed = await prune(catalog, { taken: listed, beforeMs, forgottenStores })
  if (removed.size > 0) terminal.printError(`removed ${counted(removed.size, 'older snapshot')}`)
  warnOfRemaining(terminal, catalog, removed, forgottenStores)
}

function warnOfRemaining(
  terminal: Terminal,
  catalog: Catalog,
  removed: ReadonlySet<ListedSnapshot>,
  stores: readonly string[]
): void {
  const allSeries = catalog.series()
  const isForgotten = ({ brokerName, store }: Copy): boolean => stores.includes(allSeries.get(brokerName)!.of(store))
  const remaining = catalog.snapshots.filter(snapshot => !removed.has(snapshot) && snapshot.copies.some(isForgotten))
  if (remaining.length === 0) return
  printWarning(
    terminal,
    `--forget-store has left ${counted(remaining.length, 'snapshot')} for the sake of the other brokers in there. Pass ` +
      'it until --keep has removed their history too, and name all stores that are to go'
  )
}

/** Every run warns, because the broker may have lost its data without anybody noticing. @returns their ids */
function warnOfOtherStores(
  terminal: Terminal,
  catalog: Catalog,
  taken: ListedSnapshot,
  forgotten: readonly string[]
): string[] {
  const allSeries = catalog.series()
  const others = taken.copies.flatMap(({ brokerName, store }) => {
    const series = allSeries.get(brokerName)!
    return series.heads.filter(head => head.store !== series.of(store))
  })
  for (const { brokerName, store, time } of others.filter(head => !forgotten.includes(head.store)))
    printWarning(
      terminal,
      `broker ${brokerName} had another store on ${shownTime(time)}, and its log does not continue that one's, so ` +
        `this backup is of another series. If it has lost its data, restore with --snapshot ${store}. --keep leaves ` +
        `those snapshots; to remove them, pass --forget-store ${store}`
    )
  return others.map(({ store }) => store)
}
