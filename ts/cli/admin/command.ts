import { setTimeout as pause } from 'node:timers/promises'
import { createInterface } from 'node:readline/promises'
import { Argument, type Command, InvalidArgumentError, Option } from 'commander'
import Long from 'long'
import type { Admin } from '../../admin/admin.js'
import { UnreachedNameServers } from '../../admin/topics/unreached-name-servers.js'
import { localTime } from '../../format.js'
import { toError } from '../../errors.js'
import { nearest } from '../../options.js'
import type { BrokerData } from '../../route/topic-route-data.js'
import { addressOf } from '../../admin/servers/broker-address.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import { addresses, whole } from '../arguments.js'
import type { ConnectionFlags } from '../connection.js'
import { clientCommand, connectionOf } from '../connection.js'
import { noEffect } from '../ignored-words.js'
import type { Terminal } from '../terminal.js'

/** Options common to the administration commands. */
export interface AdminCommandOptions extends ConnectionFlags {
  readonly json?: true
  /** The refresh interval in seconds. */
  readonly watch?: number
  /** Skips the confirmation. */
  readonly yes?: true
}

const WATCH_SECONDS = 2
const CLEAR_SCREEN = '\u001b[H\u001b[2J\u001b[3J'

/** A command with the connection options, and without `--json`. */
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
  command
    .option('-c, --cluster <name>', 'cluster name; needed if there are several')
    .option('-b, --broker <broker...>', 'only these brokers: names or addresses')
  return noEffect(command, ['--cluster'], 'with --broker', ({ broker }: BrokerFlags) => broker !== undefined)
}

/** Adds the subcommand that runs when `parent` is called without one. */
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

/** A command for one node, whose address is its argument. */
export function nodeCommand(name: string, summary: string): Command {
  const command = adminCommand(name, summary).addArgument(nodeArgument())
  const usesDefault = (): boolean => command.args.length === 0
  return noEffect(command, ['--name-server'], "on which node is meant; give its broker's host:port", usesDefault)
}

function nodeArgument(): Argument {
  return new Argument('[address]', "host:port of the node's broker").default('127.0.0.1:10911').argParser(text => {
    const [address, ...others] = addresses(text)
    if (address === undefined || others.length > 0) throw new InvalidArgumentError('It must be one host:port.')
    return address
  })
}

/** `--watch`, for output that changes over time. */
export function watchOption(): Option {
  return new Option('--watch [seconds]', 'refresh every few seconds')
    .preset(String(WATCH_SECONDS))
    .argParser(whole(1, 86_400))
}

/** `--yes`, for commands that ask for confirmation. */
export function yesOption(): Option {
  return new Option('-y, --yes', 'skip the confirmation')
}

/** Runs `work` with a started admin client. @param timeoutMs for each request */
export async function withAdmin<T>(
  terminal: Terminal,
  flags: ConnectionFlags,
  work: (admin: Admin) => Promise<T>,
  timeoutMs?: number
): Promise<T> {
  terminal.exitOnOutputError()
  const { Admin } = await import('../../admin/admin.js')
  await using admin = new Admin({
    namesrvAddr: flags.nameServer,
    ...connectionOf(flags, terminal.env),
    mqClientApiTimeout: timeoutMs,
    // The failing call reports its own error.
    onError: error => {
      if (error instanceof UnreachedNameServers) terminal.printError(`warning: ${error.message}`)
    }
  })
  await admin.start()
  return await work(admin)
}

/** As {@link withAdmin}. While a broker is absent it works with the others, says so, and sets the exit code to 1. */
export async function withRunningBrokers<T>(
  terminal: Terminal,
  flags: ConnectionFlags,
  work: (admin: Admin) => Promise<T>
): Promise<T> {
  const { inPart } = await import('../../admin/requests/roster.js')
  const { result, absent } = await withAdmin(terminal, flags, admin => inPart(() => work(admin)))
  absent.map(incompleteText).forEach(terminal.printError)
  if (absent.length > 0) terminal.exitCode = 1
  return result
}

function incompleteText(brokerName: string): string {
  return `this is incomplete: broker ${brokerName} could not be asked; "doctor" says why`
}

/** Brokers treat a misspelt group like an idle one. @throws RouteError if the group does not exist */
export async function checkKnown(admin: Admin, group: string): Promise<void> {
  await admin.groups.lag(group)
}

/** For a command that accepts a topic before it exists. @returns whether it has warned */
export async function warnOfMissingTopic(terminal: Terminal, admin: Admin, topic: string): Promise<boolean> {
  const { missingTopicText, routeOf } = await import('../../doctor/topic.js')
  // The command's own requests report a name server that fails.
  const isMissing = await routeOf(admin, topic).then(
    route => route === undefined,
    () => false
  )
  if (isMissing) terminal.printErrorWrapped(`warning: ${await missingTopicText(admin, topic)}`)
  return isMissing
}

/** Reports that the output is incomplete, and why. */
export type ReportGap = (line: string) => void

/**
 * Prints the result of `load` as JSON, or as the lines of `format`. With `--watch` it repeats, and survives errors.
 * While a broker is absent it prints what the others have, says so, and sets the exit code to 1.
 *
 * @param format receives the terminal width
 */
export async function show<T>(
  terminal: Terminal,
  { json, watch }: Pick<AdminCommandOptions, 'json' | 'watch'>,
  load: (report: ReportGap) => Promise<T>,
  format: (result: T, width: number) => string[]
): Promise<void> {
  const { stdout } = terminal
  const { inPart } = await import('../../admin/requests/roster.js')
  let missing: string[] = []
  const render = async (): Promise<string[]> => {
    missing = []
    const { result: given, absent } = await inPart(() => load(line => missing.push(line)))
    missing.push(...absent.map(incompleteText))
    if (absent.length > 0 && watch === undefined) terminal.exitCode = 1
    return json ? [toJson(given)] : format(given, terminal.width)
  }
  if (watch === undefined) {
    for (const line of await render()) terminal.print(line)
    return missing.forEach(terminal.printError)
  }
  for (;;) {
    const lines = await render().catch((error: Error) => {
      // Standard output stays JSON.
      missing.push(error.message)
      return []
    })
    const isScreen = stdout.isTTY && !json
    if (isScreen) stdout.write(CLEAR_SCREEN)
    for (const line of isScreen ? lines.slice(0, (stdout.rows || Infinity) - 1 - missing.length) : lines)
      terminal.print(line)
    missing.forEach(terminal.printError)
    if (!isScreen && !json) terminal.print()
    await pause(watch * 1_000)
  }
}

/**
 * Calls `load` for each broker of a cluster, or of all clusters. Brokers that fail are reported, and do not hide the others.
 *
 * @throws Error if the cluster does not exist, and the first error if every broker fails
 */
export async function forEachBroker(
  admin: Admin,
  cluster: string | undefined,
  load: (broker: BrokerData, address: string) => Promise<void>,
  report: ReportGap
): Promise<void> {
  const brokers = await admin.requests.everyBroker({ cluster })
  if (brokers.length === 0 && cluster !== undefined) {
    const names = [...new Set((await admin.brokers.list()).map(each => each.cluster))]
    throw new Error(`cluster ${cluster} does not exist; registered clusters: ${names.join(', ') || 'none'}`)
  }
  const results = await Promise.allSettled(brokers.map(broker => load(broker, addressOf(broker))))
  const failures = results.flatMap((result, at) =>
    result.status === 'rejected' ? [{ name: brokers[at]!.brokerName, error: toError(result.reason) }] : []
  )
  if (failures.length > 0 && failures.length === brokers.length) throw failures[0]!.error
  const { leaveOut } = await import('../../admin/requests/roster.js')
  for (const { name, error } of failures) {
    leaveOut(name)
    report(`broker ${name} is omitted: ${error.message}`)
  }
  for (const [at, { brokerName, brokerAddrs }] of brokers.entries()) {
    if (brokerAddrs.has(MASTER_ID) || results[at]!.status === 'rejected') continue
    report(`broker ${brokerName} has no master: its data comes from a slave, and may be out of date`)
  }
}

/** Serializes Longs as strings, because JSON numbers lose precision, and maps as objects. */
export function toJson(value: unknown): string {
  return JSON.stringify(value, (_key, each: unknown) => {
    if (Long.isLong(each)) return each.toString()
    return each instanceof Map ? Object.fromEntries(each) : each
  })
}

/**
 * Asks for confirmation.
 *
 * @throws Error if the user declines, or there is no terminal
 */
export async function confirm(
  terminal: Terminal,
  question: string,
  { yes }: Pick<AdminCommandOptions, 'yes'>
): Promise<void> {
  if (yes) return
  if (!terminal.stdin.isTTY) throw new Error(`${question} Not a terminal: confirm with --yes`)
  const prompt = createInterface({ input: terminal.stdin, output: terminal.stderr })
  const answer = await prompt.question(`${question} [y/N] `).finally(() => prompt.close())
  if (!/^y(?:es)?$/i.test(answer.trim())) throw new Error('nothing was changed')
}

/** Local time to the second; `-` for none. */
export function clock(ms: number): string {
  return ms <= 0 ? '-' : localTime(ms)
}
