import { statfs } from 'node:fs/promises'
import { Command } from 'commander'
import type { BackupDirectory, BrokerBackup, Snapshot } from '../backup/directory.js'
import { counted, localTime, size } from '../format.js'
import { type BrokerFlags, changeCommand, done, onBrokers, withAdmin } from './admin/command.js'
import { directoryPath, duration } from './arguments.js'
import { type ConnectionFlags, connectionOf } from './connection.js'
import { ProgressBar } from './progress-bar.js'
import { quotedPath } from './shell.js'
import { exitOnOutputError, print, printErrorWrapped } from './terminal.js'

interface BackupFlags extends ConnectionFlags, BrokerFlags {
  /** In milliseconds. */
  readonly keep?: number
  readonly forget?: readonly string[]
}

interface RestoreFlags {
  readonly data?: string
  readonly snapshot?: string
  readonly broker?: string
  readonly verify?: true
}

/** A page of 4 MiB may come from a cold disk, over a slow link. */
const REQUEST_TIMEOUT_MS = 30_000
/** The default of `diskSpaceCleanForciblyRatio`. */
const FORCED_CLEANING_PERCENT = 85

const BACKUP_NOTES = `
Copies messages, topics, groups, offsets, schedules and users while the brokers
run. A later run copies only what is new. No file is ever changed, so any sync
tool can carry the directory. It has passwords, so it needs a super user.

Example:
  rocketmq-native backup /backup/mq --keep 14d`

const RESTORE_NOTES = `
Verifies the backup, and fills an empty data directory. Start a single broker on
it, or a node of a new cluster. Retention counts from that start.

Example:
  rocketmq-native restore /backup/mq --data /var/lib/rocketmq`

/** `rocketmq-native backup` */
export function backupCommand(): Command {
  return onBrokers(changeCommand('backup', 'copy a running broker or cluster into a directory'))
    .argument('<directory>', 'directory of the backups', directoryPath)
    .option('--keep <duration>', 'then remove the backups that are older, such as 14d (default: none)', duration)
    .option('--forget <brokers...>', 'brokers of earlier backups that are gone for good')
    .addHelpText('after', BACKUP_NOTES)
    .action(backUp)
}

/** `rocketmq-native restore` */
export function restoreCommand(): Command {
  return new Command('restore')
    .summary('make a data directory from a backup')
    .description('Makes a data directory from a backup.')
    .argument('<directory>', 'directory of the backups', directoryPath)
    .option('--data <dir>', 'the data directory to fill; it must be empty', directoryPath)
    .option('--snapshot <time>', 'the last one whose name or time starts so, such as 2026-03-01 (default: the latest)')
    .option('-b, --broker <name>', 'only this broker, with the further replica groups of its node')
    .option('--verify', 'only check the files of all snapshots, or of the one in --snapshot')
    .addHelpText('after', RESTORE_NOTES)
    .action(restore)
}

async function open(path: string): Promise<BackupDirectory> {
  return new (await import('../backup/directory.js')).BackupDirectory(path)
}

async function backUp(path: string, flags: BackupFlags): Promise<void> {
  const directory = await open(path)
  await directory.exclusively(() => backUpInto(directory, flags))
}

async function backUpInto(directory: BackupDirectory, flags: BackupFlags): Promise<void> {
  const { bytesOf, filesOf, stemOf } = await import('../backup/directory.js')
  const { takeBackup } = await import('../backup/take.js')
  using bar = new ProgressBar()
  const onWarning = (text: string): void => {
    bar.end()
    printErrorWrapped(`warning: ${text}`)
  }
  const password = connectionOf(flags).credentials?.secretKey
  const { cluster, broker, forget: forgotten = [] } = flags
  const options = { cluster, brokers: broker, forgotten, password, onProgress: bar.update, onWarning }
  const taken = await withAdmin(flags, admin => takeBackup(admin, directory, options), REQUEST_TIMEOUT_MS)
  bar.end()
  const { time, brokers } = taken.snapshot
  const copied = brokers.filter(each => each.time === time)
  done(
    `backed up ${namesOf(copied)}: ${size(bytesOf(filesOf(copied)))}, with ${size(taken.copiedBytes)} of new messages`
  )
  warnOfOlder(taken.snapshot, '; if it is gone for good, pass --forget with its name')
  print(stemOf(taken.name))
  const removed = flags.keep === undefined ? 0 : await directory.removeBefore(Date.parse(time) - flags.keep)
  if (removed > 0) done(`removed ${counted(removed, 'older snapshot')}`)
}

async function restore(path: string, { data, snapshot: wanted, broker, verify }: RestoreFlags): Promise<void> {
  exitOnOutputError()
  if ((data === undefined) === (verify === undefined)) throw new Error('restore needs either --data or --verify')
  const { bytesOf, filesOf } = await import('../backup/directory.js')
  const {
    checkEmpty,
    chooseNode,
    filesOfAllSnapshots,
    findSnapshot,
    hasDamagedArchive,
    protectionOf,
    restoreNode,
    verifyBackup
  } = await import('../backup/restore.js')
  const { flagsFor } = await import('../server/recorded-start.js')
  const directory = await open(path)
  const snapshot = await findSnapshot(directory, wanted)
  const brokers = verify && broker === undefined ? snapshot.brokers : chooseNode(snapshot, broker)
  if (data !== undefined) await checkEmpty(data)
  const what = `${namesOf(brokers)} of ${localTime(Date.parse(snapshot.time))}, ${size(bytesOf(filesOf(brokers)))}`
  warnOfOlder({ ...snapshot, brokers })
  const lacking = new Set(broker === undefined ? brokers.flatMap(({ groups }) => groups) : [])
  for (const { brokerName } of brokers) lacking.delete(brokerName)
  for (const name of lacking)
    printErrorWrapped(`warning: this backup lacks broker ${name}, which ran on the same nodes`)
  for (const { brokerName } of brokers.filter(hasDamagedArchive))
    printErrorWrapped(
      `warning: the archive of broker ${brokerName} was damaged, so this backup lacks some of its messages`
    )
  const isWholeBackup = verify === true && wanted === undefined
  const chosenNames = broker === undefined ? undefined : brokers.map(({ brokerName }) => brokerName)
  const files = isWholeBackup ? await filesOfAllSnapshots(directory, chosenNames) : filesOf(brokers)
  done(`verifying ${what}${isWholeBackup ? ', and all older snapshots' : ''}`)
  await withBar(onProgress => verifyBackup(directory, files, onProgress, done))
  if (data === undefined) return print('all files of the backup are intact')
  done(`restoring into ${data}`)
  await withBar(onProgress => restoreNode(directory, { ...snapshot, brokers }, data, onProgress))
  await warnOfFullDisk(data)
  const security = flagsFor(protectionOf(brokers))
  const cluster = `--peers <nodes>${brokers.length > 1 ? ` --replica-groups ${brokers.length}` : ''}`
  print(`restored ${namesOf(brokers)}; start it with`)
  if (brokers.length === 1) print(`  rocketmq-native broker --data ${quotedPath(data)}${security}`)
  print(`  rocketmq-native broker --data ${quotedPath(data)}${security} ${cluster}`)
  if (security !== '') print('a cluster also needs the credentials and TLS flags of its nodes')
  if (snapshot.nameServer !== undefined)
    print('for a cluster, restore on every node: each name server keeps the ordered topics by itself')
}

function warnOfOlder({ time, brokers }: Snapshot, advice = ''): void {
  for (const older of brokers.filter(each => each.time !== time))
    printErrorWrapped(
      `warning: broker ${older.brokerName} was not copied this time, so the snapshot has it as of ${localTime(Date.parse(older.time))}${advice}`
    )
}

async function withBar(work: (onProgress: ProgressBar['update']) => Promise<void>): Promise<void> {
  using bar = new ProgressBar()
  await work(bar.update)
}

function namesOf(brokers: readonly BrokerBackup[]): string {
  return brokers.map(({ brokerName }) => brokerName).join(', ')
}

async function warnOfFullDisk(data: string): Promise<void> {
  const { blocks, bfree, bavail } = await statfs(data)
  const percent = Math.ceil((100 * (blocks - bfree)) / (blocks - bfree + bavail))
  if (percent >= FORCED_CLEANING_PERCENT)
    printErrorWrapped(
      `warning: the disk is ${percent} % full, so a broker would delete its oldest messages; make room before you start it`
    )
}
