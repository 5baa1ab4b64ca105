import { statfs } from 'node:fs/promises'
import { Command } from 'commander'
import type { Catalog } from '../../backup/catalog.js'
import { bytesOf, filesOf } from '../../backup/snapshot.js'
import { size } from '../../format.js'
import { done } from '../admin/command.js'
import { directoryPath } from '../arguments.js'
import { quotedPath } from '../shell.js'
import { exitOnOutputError, print, printErrorWrapped } from '../terminal.js'
import { type ChoiceFlags, chooseListed } from './choice.js'
import { type KeyFlags, openLocation, withLocation } from './location.js'
import { printWarning, withProgress } from './progress.js'
import { namesOf, shownTime, warnOfGaps } from './report.js'

interface RestoreFlags extends ChoiceFlags, KeyFlags {
  readonly data?: string
  readonly verify?: true
}

/** The default of `diskSpaceCleanForciblyRatio`. */
const FORCED_CLEANING_PERCENT = 85

const NOTES = `
Fills an empty data directory, and checks each file as it arrives. Start a single
broker on it, or a node of a new cluster. Retention counts from that start.

--snapshot takes a number or a store that "snapshots" shows, or a time such as
"2026-03-01 14:30", 14:30 or 2h (ago), for the last snapshot up to then.

Examples:
  rocketmq-native restore /backup/mq --data /var/lib/rocketmq
  rocketmq-native restore s3://backups/mq --verify`

/** `rocketmq-native restore` */
export function restoreCommand(): Command {
  const command = new Command('restore')
    .summary('make a data directory from a backup')
    .description('Makes a data directory from a backup.')
  return withLocation(command)
    .option('--data <dir>', 'the data directory to fill; it must be empty', directoryPath)
    .option('--snapshot <which>', 'its number, name, store or time (default: the newest complete one)')
    .option('-b, --broker <name>', 'only this broker, with the further replica groups of its node')
    .option('--verify', 'only check the files and records of all snapshots, or of the one in --snapshot')
    .addHelpText('after', NOTES)
    .action(restore)
}

async function restore(location: string, flags: RestoreFlags): Promise<void> {
  exitOnOutputError()
  const { data, verify } = flags
  if ((data === undefined) === (verify === undefined)) throw new Error('restore needs either --data or --verify')
  const { Catalog } = await import('../../backup/catalog.js')
  using repository = await openLocation(location, flags)
  const catalog = await Catalog.load(repository)
  if (data !== undefined) return await restoreDirectory(catalog, data, flags)
  const { verifySnapshots } = await import('./verify.js')
  await verifySnapshots(catalog, flags)
}

async function restoreDirectory(catalog: Catalog, data: string, flags: ChoiceFlags): Promise<void> {
  const { checkEmpty, chooseNode, protectionOf, restoreNode } = await import('../../backup/restore.js')
  const { flagsFor } = await import('../../server/recorded-start.js')
  await checkEmpty(data)
  const listed = await chooseListed(catalog, flags)
  const whole = await catalog.repository.readSnapshot(listed.file)
  const brokers = chooseNode(whole, flags.broker)
  const snapshot = { ...whole, brokers }
  warnOfGaps(snapshot, flags.broker)
  const what = `${namesOf(brokers)} of ${shownTime(snapshot.time)}, ${size(bytesOf(filesOf(brokers)))}`
  done(`taking snapshot ${listed.stem}`)
  printErrorWrapped(`restoring ${what}, into ${data}`)
  await withProgress(({ update }) => restoreNode(catalog.repository, snapshot, data, update))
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

async function warnOfFullDisk(data: string): Promise<void> {
  const { blocks, bfree, bavail } = await statfs(data)
  const percent = Math.ceil((100 * (blocks - bfree)) / (blocks - bfree + bavail))
  if (percent >= FORCED_CLEANING_PERCENT)
    printWarning(
      `the disk is ${percent} % full, so a broker would delete its oldest messages; make room before you start it`
    )
}
