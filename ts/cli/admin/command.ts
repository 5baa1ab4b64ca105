import { setTimeout as pause } from 'node:timers/promises'
import { createInterface } from 'node:readline/promises'
import { type Command, Option } from 'commander'
import Long from 'long'
import type { Admin } from '../../admin/admin.js'
import { localTime } from '../../format.js'
import { toError } from '../../errors.js'
import { nearest } from '../../options.js'
import type { BrokerData } from '../../route/topic-route-data.js'
import { addressOf } from '../../admin/broker-address.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import { whole } from '../arguments.js'
import type { ConnectionFlags } from '../connection.js'
import { clientCommand, connectionOf } from '../connection.js'
import { exitOnOutputError, print, printError, terminalWidth } from '../terminal.js'

/** What all commands of administration have. */
export interface AdminCommandOptions extends ConnectionFlags {
  readonly json?: true
  /** Seconds between two looks. */
  readonly watch?: number
  /** Whether nobody is asked. */
  readonly yes?: true
}

const WATCH_SECONDS = 2
const CLEAR_SCREEN = '\u001b[H\u001b[2J\u001b[3J'

/** A command that changes a cluster, with the options to connect. */
export function changeCommand(name: string, summary: string): Command {
  return clientCommand(name)
    .summary(summary)
    .description(`${summary[0]!.toUpperCase()}${summary.slice(1)}.`)
    .helpOption('-h, --help', 'print this help')
}

/** A command with a result, which `--json` prints as JSON. */
export function adminCommand(name: string, summary: string): Command {
  return changeCommand(name, summary).option('--json', 'print JSON')
}

/** The flags that {@link onBrokers} adds. */
export interface BrokerFlags {
  readonly cluster?: string
  readonly broker?: string[]
}

/** Adds the flags that choose a cluster or some brokers. */
export function onBrokers(command: Command): Command {
  return command
    .option('-c, --cluster <name>', 'the cluster, where there are several')
    .option('-b, --broker <broker...>', 'only these brokers: names or addresses')
}

/** Adds the command that is meant when `parent` is given options alone. */
export function addDefaultCommand(parent: Command, command: Command): void {
  parent.addCommand(command, { isDefault: true })
  parent.hook('preSubcommand', () => {
    const [name] = parent.args
    if (name === undefined || name.startsWith('-')) return
    const names = parent.commands.map(each => each.name())
    // It would be taken for an argument of the default command.
    if (!names.includes(name)) parent.error(`unknown command '${name}'\n(Did you mean ${nearest(name, names)}?)`)
  })
}

/** For what changes by itself. */
export function watchOption(): Option {
  return new Option('--watch [seconds]', 'print it again and again')
    .preset(String(WATCH_SECONDS))
    .argParser(whole(1, 86_400))
}

/** For what destroys something. */
export function yesOption(): Option {
  return new Option('-y, --yes', 'do not ask')
}

/** Gives a client that runs to `work`. */
export async function withAdmin<T>(flags: ConnectionFlags, work: (admin: Admin) => Promise<T>): Promise<T> {
  exitOnOutputError()
  const { Admin } = await import('../../admin/admin.js')
  await using admin = new Admin({
    namesrvAddr: flags.nameServer,
    ...connectionOf(flags),
    // What fails is told by the call that fails.
    onError: () => undefined
  })
  await admin.start()
  return await work(admin)
}

/** Brokers answer for a misspelt group as for one that has done nothing. @throws RouteError when no broker knows it */
export async function checkKnown(admin: Admin, group: string): Promise<void> {
  await admin.groups.lag(group)
}

/** Tells of a broker whose part is missing in what is printed. */
export type ReportGap = (line: string) => void

/**
 * Prints what `ask` gives: as JSON, or as the lines that `format` makes of it; again and again with `--watch`, where a failure does not end it.
 *
 * @param format gets the width of the terminal
 */
export async function show<T>(
  { json, watch }: AdminCommandOptions,
  load: (report: ReportGap) => Promise<T>,
  format: (answer: T, width: number) => string[]
): Promise<void> {
  const { stdout } = process
  let missing: string[] = []
  const answer = async (): Promise<string[]> => {
    missing = []
    const given = await load(line => missing.push(line))
    return json ? [toJson(given)] : format(given, terminalWidth())
  }
  if (watch === undefined) {
    for (const line of await answer()) print(line)
    return missing.forEach(printError)
  }
  for (;;) {
    const lines = await answer().catch((error: Error) => {
      // Standard output stays JSON.
      missing.push(error.message)
      return []
    })
    const isScreen = stdout.isTTY && !json
    if (isScreen) stdout.write(CLEAR_SCREEN)
    for (const line of isScreen ? lines.slice(0, (stdout.rows || Infinity) - 1 - missing.length) : lines) print(line)
    missing.forEach(printError)
    if (!isScreen && !json) print()
    await pause(watch * 1_000)
  }
}

/**
 * Asks the brokers of a cluster, or of all, and tells of those that do not answer: one that hangs hides nothing of the others.
 *
 * @throws Error for a cluster that there is not, and what the first one says when none answers
 */
export async function forEachBroker(
  admin: Admin,
  cluster: string | undefined,
  load: (broker: BrokerData, address: string) => Promise<void>,
  report: ReportGap
): Promise<void> {
  const all = await admin.brokers.list()
  const brokers = all.filter(each => cluster === undefined || each.cluster === cluster)
  if (brokers.length === 0 && cluster !== undefined) {
    const names = [...new Set(all.map(each => each.cluster))]
    throw new Error(`there is no cluster ${cluster}; there are ${names.join(', ') || 'none'}`)
  }
  const results = await Promise.allSettled(brokers.map(broker => load(broker, addressOf(broker))))
  const failures = results.flatMap((result, at) =>
    result.status === 'rejected' ? [{ name: brokers[at]!.brokerName, error: toError(result.reason) }] : []
  )
  if (failures.length > 0 && failures.length === brokers.length) throw failures[0]!.error
  for (const { name, error } of failures) report(`without broker ${name}: ${error.message}`)
  for (const [at, { brokerName, brokerAddrs }] of brokers.entries()) {
    if (brokerAddrs.has(MASTER_ID) || results[at]!.status === 'rejected') continue
    report(`broker ${brokerName} has no master: its part is from a slave, and may be out of date`)
  }
}

/** Longs as text, as JSON numbers lose digits; maps as objects. */
export function toJson(value: unknown): string {
  return JSON.stringify(value, (_key, each: unknown) => {
    if (Long.isLong(each)) return each.toString()
    return each instanceof Map ? Object.fromEntries(each) : each
  })
}

/**
 * Asks before something is destroyed.
 *
 * @throws Error when the answer is no, and when there is nobody to be asked
 */
export async function confirm(question: string, { yes }: Pick<AdminCommandOptions, 'yes'>): Promise<void> {
  if (yes) return
  if (!process.stdin.isTTY) throw new Error(`${question} Nobody can be asked here: give --yes`)
  const terminal = createInterface({ input: process.stdin, output: process.stderr })
  const answer = await terminal.question(`${question} [y/N] `).finally(() => terminal.close())
  if (!/^y(?:es)?$/i.test(answer.trim())) throw new Error('nothing was changed')
}

/** Tells what was done, where that is not the result. */
export function done(text: string): void {
  printError(text)
}

/** A time of here, to the second; `-` for none. */
export function clock(ms: number): string {
  return ms <= 0 ? '-' : localTime(ms)
}
