import type { Command } from 'commander'
import type { Admin } from '../admin/admin.js'
import type { StorePaths } from '../data-directory/locate.js'
import { counted } from '../format.js'
import { type AdminCommandOptions, adminCommand, withAdmin } from './admin/command.js'
import { directoryPath } from './arguments.js'
import { CONNECTION_FLAGS } from './connection.js'
import { noEffect } from './ignored-words.js'
import type { Terminal } from './terminal.js'

interface Options extends AdminCommandOptions {
  readonly config?: string
  readonly data?: string
}

interface Item {
  /** The broker or file that it is about. */
  readonly subject: string
  readonly verdict: 'works' | 'differs' | 'refused'
  readonly what: string
  /** Absent if `what` says it, or nothing needs to be done. */
  readonly remedy?: string
}

const NOTES = `
Asks every broker at the name servers, or with -c or --data reads the files of
one. It changes nothing. The exit code is 1 if something would be refused.

Examples:
  rocketmq-native check-migration -n mq1:9876
  rocketmq-native check-migration -c broker.conf --data ~/store`

const MARKS = { works: 'works  ', differs: 'differs', refused: 'REFUSED' } as const
const INDENT = ' '.repeat(8)

/** `rocketmq-native check-migration` */
export function checkMigrationCommand(terminal: Terminal): Command {
  const command = adminCommand('check-migration', "list what a move from Apache's brokers would change")
    .option('-c, --config <file>', 'the broker.conf of one of them')
    .option('--data <dir>', 'its data directory (default: as for the command broker)', directoryPath)
  return noEffect(command, CONNECTION_FLAGS, 'with --config or --data', readsFiles)
    .addHelpText('after', NOTES)
    .action((options: Options) => run(terminal, options))
}

function readsFiles({ config, data }: Options): boolean {
  return (config ?? data) !== undefined
}

async function run(terminal: Terminal, options: Options): Promise<void> {
  const items = await (readsFiles(options) ? ofFiles(options) : withAdmin(terminal, options, ofCluster))
  const count = (verdict: Item['verdict']): number => items.filter(item => item.verdict === verdict).length
  if (count('refused') > 0) terminal.exitCode = 1
  if (options.json) return terminal.print(JSON.stringify(items))
  for (const [index, { subject, verdict, what, remedy }] of items.entries()) {
    if (subject !== items[index - 1]?.subject) {
      if (index > 0) terminal.print()
      terminal.print(subject)
    }
    terminal.printBeside(`${MARKS[verdict]} `, what)
    if (remedy !== undefined) terminal.printBeside(`${INDENT}-> `, remedy)
  }
  terminal.print()
  terminal.print(`${counted(count('refused'), 'refusal')}, ${counted(count('differs'), 'difference')}`)
}

async function examine(subject: string, settings: string, topics?: Buffer): Promise<Item[]> {
  const { checkMigration } = await import('../native.js')
  const items = JSON.parse(checkMigration(settings, topics).toString()) as Omit<Item, 'subject'>[]
  return items.map(item => Object.assign({ subject }, item))
}

async function ofFiles({ config, data }: Options): Promise<Item[]> {
  const { readUncheckedConf } = await import('./broker-conf.js')
  const { DEFAULT_DATA_DIR, locateStore } = await import('../data-directory/locate.js')
  const { brokerConf } = await import('../server/broker-conf.js')
  const subject = (config ?? data)!
  const configText = config === undefined ? '' : await readUncheckedConf(config)
  const store = locateStore({ configText, dataDir: data }, DEFAULT_DATA_DIR)
  const settings = configText + brokerConf(store.settings)
  const items = await examine(subject, settings)
  if (!items.some(({ verdict }) => verdict === 'refused')) items.push(...(await ofLogFiles(subject, store, settings)))
  const ofLog = store.warnings.map((what): Item => ({ subject, verdict: 'differs', what }))
  const firstRefused = items.findIndex(({ verdict }) => verdict === 'refused')
  return items.toSpliced(firstRefused < 0 ? items.length : firstRefused, 0, ...ofLog)
}

async function ofLogFiles(subject: string, store: StorePaths, settings: string): Promise<Item[]> {
  const { checkLog } = await import('../data-directory/log.js')
  const { toError } = await import('../errors.js')
  const { readBrokerConf } = await import('../native.js')
  try {
    checkLog(store, readBrokerConf(settings))
    return []
  } catch (error) {
    return [{ subject, verdict: 'refused', what: toError(error).message }]
  }
}

async function ofCluster({ requests }: Admin): Promise<Item[]> {
  const { RequestCode } = await import('../remoting/request-code.js')
  const items: Item[] = []
  for (const { brokerName, brokerAddrs } of await requests.everyBroker({})) {
    for (const address of brokerAddrs.values()) {
      const read = async (code: number): Promise<Buffer> => (await requests.invoke(address, code, {}, {})).body
      // Apache's broker does not escape the values that it lists.
      const settings = (await read(RequestCode.GET_BROKER_CONFIG)).toString().replaceAll('\\', '\\\\')
      items.push(
        ...(await examine(`broker ${brokerName} at ${address}`, settings, await read(RequestCode.GET_ALL_TOPIC_CONFIG)))
      )
    }
  }
  if (items.length === 0) throw new Error('no broker is registered at these name servers')
  return items
}
