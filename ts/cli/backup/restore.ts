import { statfs } from 'node:fs/promises'
import type { Command } from 'commander'
import type { Catalog } from '../../backup/catalog.js'
import type { Extent } from '../../backup/restore.js'
import { bytesOf, filesOf } from '../../backup/snapshot.js'
import { size } from '../../format.js'
import { directoryPath } from '../arguments.js'
import { CONNECTION_FLAGS, clientCommand } from '../connection.js'
import { noEffect } from '../ignored-words.js'
import { quotedPath } from '../shell.js'
import type { Terminal } from '../terminal.js'
import { chooseListed } from './choice.js'
import { type IfNewFlags, addIfNewOptions, extentOf } from './if-new.js'
import { type KeyFlags, openLocation, withLocation } from './location.js'
import { printWarning, withProgress } from './progress.js'
import { namesOf, shownTime, warnOfGaps } from './report.js'
import type { TopicFlags } from './restore-topic.js'

interface RestoreFlags extends TopicFlags, KeyFlags, Omit<IfNewFlags, 'nameServer'> {
  readonly data?: string
  readonly topic?: string
  readonly verify?: true
}

/** The default of `diskSpaceCleanForciblyRatio`. */
const FORCED_CLEANING_PERCENT = 85

const UNKNOWN_SECURITY =
  'this backup is of an earlier release, and does not tell whether the original had a certificate of its own, ' +
  'required client certificates, or had credentials for its name server. Give the broker what it had: ' +
  '--tls-cert and --tls-key, --tls-ca, ROCKETMQ_NAMESRV_ACCESS_KEY and ROCKETMQ_NAMESRV_SECRET_KEY, or --secure'

const NOTES = `
Fills an empty data directory, and checks each file as it arrives. Start a
broker on it, alone or as a node of a new cluster. Retention counts from then.

With --topic, it instead sends the messages of one topic to a running cluster.
It skips those that are there already, so it can be repeated.

--snapshot takes a number or a store that "snapshots" shows, or a time such as
"2026-03-01 14:30", 14:30 or 2h (ago), for the last snapshot up to then.

Examples:
  rocketmq-native restore /backup/mq --data /var/lib/rocketmq
  rocketmq-native restore /backup/mq --topic Orders -n mq1:9876
  rocketmq-native restore s3://backups/mq --verify`

/** `rocketmq-native restore` */
export function restoreCommand(terminal: Terminal): Command {
  const command = clientCommand('restore')
    .summary('bring back a data directory or a topic from a backup')
    .description('Brings back a data directory or a topic from a backup.')
  readNameServersOnlyForTopic(command)
  withLocation(command)
    .option('--data <dir>', 'the data directory to fill; it must be empty', directoryPath)
    .option('-t, --topic <topic>', 'restore only this topic, into a running cluster')
    .option('--as <topic>', 'the topic that gets its messages (default: the same name)')
    .option('-c, --cluster <name>', 'where to create that topic; needed if there are several')
    .option('--snapshot <which>', 'its number, name, store or time (default: the newest complete one)')
    .option('-b, --broker <name>', 'only this broker, with the further replica groups of its node')
    .option('--verify', 'only check the files and records of all snapshots, or of the one in --snapshot')
  noEffect(command, CONNECTION_FLAGS, 'without --topic or --peers', isOffline)
  noEffect(command, ['--name-server'], 'with --peers', ({ peers }: RestoreFlags) => peers !== undefined)
  return addIfNewOptions(command)
    .addHelpText('after', NOTES)
    .action((location: string, flags: RestoreFlags) => restore(terminal, location, flags))
}

/** An invalid NAMESRV_ADDR must not stop a restore that needs no name server. */
function readNameServersOnlyForTopic(command: Command): void {
  const option = command.options.find(({ long }) => long === '--name-server')!
  const variable = option.envVar!
  delete option.envVar
  command.on('option:topic', () => option.env(variable))
}

function isOffline({ topic, peers }: RestoreFlags): boolean {
  return topic === undefined && peers === undefined
}

async function restore(terminal: Terminal, location: string, flags: RestoreFlags): Promise<void> {
  terminal.exitOnOutputError()
  const { data, topic, verify } = flags
  if ([data, topic, verify].filter(flag => flag !== undefined).length !== 1)
    throw new Error('restore needs one of --data, --topic and --verify')
  if (topic === undefined && (flags.as ?? flags.cluster) !== undefined)
    throw new Error('--as and --cluster work only with --topic')
  const extent = await extentOf(terminal, flags)
  if (extent === 'nothing') return
  const { Catalog } = await import('../../backup/catalog.js')
  using repository = await openLocation(terminal, location, flags)
  const catalog = await Catalog.load(repository)
  if (data !== undefined) return await restoreDirectory(terminal, catalog, data, flags, extent)
  if (topic !== undefined)
    return await (await import('./restore-topic.js')).restoreOneTopic(terminal, catalog, topic, flags)
  const { verifySnapshots } = await import('./verify.js')
  await verifySnapshots(terminal, catalog, flags)
}

async function restoreDirectory(
  terminal: Terminal,
  catalog: Catalog,
  data: string,
  flags: RestoreFlags,
  extent: Extent
): Promise<void> {
  const { checkEmpty, chooseNode, restoreNode, securityOf } = await import('../../backup/restore.js')
  const { flagsFor, missingFiles } = await import('../../server/inherited-security.js')
  await checkEmpty(data)
  const listed = await chooseListed(terminal, catalog, flags)
  const whole = await catalog.repository.readSnapshot(listed.file)
  const brokers = chooseNode(whole, flags.broker)
  const snapshot = { ...whole, brokers }
  warnOfGaps(terminal, snapshot, flags.broker)
  const inherits = securityOf(brokers)
  if (Object.keys(inherits).length > 0 && brokers.some(({ security }) => security === undefined))
    printWarning(terminal, UNKNOWN_SECURITY)
  if (extent === 'settings') {
    await restoreNode(catalog.repository, snapshot, data, () => undefined, extent)
    return terminal.print(
      `restored the settings of snapshot ${listed.stem}; this node copies the messages from the first peer`
    )
  }
  const what = `${namesOf(brokers)} of ${shownTime(snapshot.time)}, ${size(bytesOf(filesOf(brokers)))}`
  terminal.printError(`taking snapshot ${listed.stem}`)
  terminal.printErrorWrapped(`restoring ${what}, into ${data}`)
  await withProgress(terminal, ({ update }) => restoreNode(catalog.repository, snapshot, data, update))
  await warnOfFullDisk(terminal, data)
  for (const { key, path } of missingFiles(data, inherits))
    printWarning(terminal, `${path} is not in the backup, and the broker needs it: copy it there, or set ${key}`)
  const security = flagsFor(inherits)
  const cluster = `--peers <nodes>${brokers.length > 1 ? ` --replica-groups ${brokers.length}` : ''}`
  terminal.print(`restored ${namesOf(brokers)}; start it with`)
  terminal.print(`  rocketmq-native broker --data ${quotedPath(data)}${security}`)
  terminal.print(`  rocketmq-native broker --data ${quotedPath(data)}${security} ${cluster}`)
  if (security !== '')
    terminal.print('a cluster also needs the --secrets, or the credentials and TLS flags, of its nodes')
  if (snapshot.nameServer !== undefined && flags.ifNew === undefined)
    terminal.print('for a cluster, restore on every node: each name server keeps the ordered topics by itself')
}

async function warnOfFullDisk(terminal: Terminal, data: string): Promise<void> {
  const { blocks, bfree, bavail } = await statfs(data)
  const percent = Math.ceil((100 * (blocks - bfree)) / (blocks - bfree + bavail))
  if (percent >= FORCED_CLEANING_PERCENT)
    printWarning(
      terminal,
      `the disk is ${percent} % full, so a broker would soon refuse sends, or remove messages early; make room before you start it`
    )
}
