import { Command, Option } from 'commander'
import type { Admin } from '../../admin/admin.js'
import type { CatchUp, ScheduleInfo, ScheduleTiming } from '../../admin/schedules/schedule-settings.js'
import type { ScheduleCallOptions } from '../../admin/schedules/schedules.js'
import { grouped, timingText } from '../../format.js'
import { duration, nonBlank, pairs, whole } from '../arguments.js'
import { addHelpCommand } from '../help.js'
import { tableOr } from '../table.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import {
  addDefaultCommand,
  adminCommand,
  changeCommand,
  clock,
  confirm,
  show,
  watchOption,
  withAdmin,
  yesOption
} from './command.js'

interface Options extends AdminCommandOptions {
  readonly cluster?: string
  readonly force?: true
}

interface SetOptions extends Options {
  readonly topic: string
  readonly namespace?: string
  readonly cron?: string
  readonly timeZone?: string
  /** In milliseconds. */
  readonly every?: number
  readonly catchUp: CatchUp
  readonly waitFor?: string
  readonly tags?: string
  readonly keys?: string
  readonly property?: Readonly<Record<string, string>>
  readonly priority?: number
  readonly liteTopic?: string
}

const EXAMPLES = `
It replaces the whole definition. With the same timing, no due time shifts.

Examples:
  rocketmq-native schedules set report '{}' -t Jobs --cron '0 6 * * MON-FRI'
  rocketmq-native schedules set sync '{}' -t Jobs --every 5m`

/** `rocketmq-native schedules` */
export function schedulesCommand(terminal: Terminal): Command {
  const schedules = new Command('schedules')
    .summary('list, set, pause and delete recurring messages')
    .description('Lists, sets, pauses and deletes schedules, which send a message at recurring times.')
  addDefaultCommand(
    schedules,
    inCluster(adminCommand('list', 'list the schedules with their due times'))
      .addOption(watchOption())
      .action((options: Options) => list(terminal, options))
  )
  schedules.addCommand(
    named(adminCommand('set', 'create or change a schedule'))
      .argument('<body>', 'message body')
      .requiredOption('-t, --topic <topic>', 'topic to send to')
      .option('--cron <expression>', 'five fields, or six with seconds first', nonBlank)
      .option('--time-zone <zone>', 'IANA time zone of the expression (default: UTC)', nonBlank)
      .addOption(
        new Option('--every <duration>', 'interval: 30s, 10m, 2h or 1d')
          .argParser(duration)
          .conflicts(['cron', 'timeZone'])
      )
      .addOption(
        new Option('--catch-up <times>', 'which missed times get a message')
          .choices(['latest', 'all'])
          .default('latest')
      )
      .option('--wait-for <group>', 'skip times while this group has not finished the last', nonBlank)
      .option('--tags <tag>', 'tag, for consumers to filter by')
      .option('--keys <keys>', 'lookup keys, separated by spaces')
      .option('-p, --property <name=value>', 'user property; can be repeated', pairs)
      .option('--priority <n>', 'priority from 0, for priority topics', whole(0, 2 ** 31 - 1))
      .option('--lite-topic <name>', 'lite topic under the topic')
      .addHelpText('after', EXAMPLES)
      .action((name: string, body: string, options: SetOptions) => set(terminal, name, body, options))
  )
  schedules.addCommand(
    named(changeCommand('pause', 'stop a schedule until it is resumed')).action((name: string, options: Options) =>
      pause(terminal, name, options)
    )
  )
  schedules.addCommand(
    named(changeCommand('resume', 'continue a schedule with its next due time')).action(
      (name: string, options: Options) => resume(terminal, name, options)
    )
  )
  schedules.addCommand(
    named(changeCommand('delete', 'delete a schedule'))
      .option('--force', 'forget it although the broker that fires it is gone')
      .addOption(yesOption())
      .action((name: string, options: Options) => remove(terminal, name, options))
  )
  addHelpCommand(schedules)
  return schedules
}

function inCluster(command: Command): Command {
  return command.option('-c, --cluster <name>', 'cluster name; needed if there are several')
}

function clusterOf({ cluster }: Pick<Options, 'cluster'>): ScheduleCallOptions {
  return { cluster }
}

function named(command: Command): Command {
  return inCluster(command).argument('<name>', 'schedule name')
}

async function list(terminal: Terminal, options: Options): Promise<void> {
  await withAdmin(terminal, options, admin =>
    show(terminal, options, () => admin.schedules.list(clusterOf(options)), lines)
  )
}

function lines(schedules: readonly ScheduleInfo[], width: number): string[] {
  const rows = schedules.map(each => [
    each.name,
    each.topic,
    timingText(each),
    each.paused ? 'paused' : clock(each.nextDueAt ?? 0),
    clock(each.lastDueAt ?? 0),
    grouped(each.missed)
  ])
  const problems = schedules.flatMap(({ name, problem }) => (problem === undefined ? [] : `${name}: ${problem}`))
  const zone = new Intl.DateTimeFormat().resolvedOptions().timeZone
  return [
    ...tableOr('no schedules', ['NAME', 'TOPIC', 'WHEN', 'NEXT', 'LAST', 'MISSED'], rows, width, {
      minor: ['LAST', 'TOPIC']
    }),
    ...(schedules.some(({ timeZone }) => timeZone !== undefined && timeZone !== zone) ? [`times are in ${zone}`] : []),
    ...(problems.length === 0 ? [] : ['', ...problems])
  ]
}

function timingOf({ cron, timeZone, every }: SetOptions): ScheduleTiming {
  if (every !== undefined) return { everyMs: every }
  if (cron !== undefined) return { cron, timeZone }
  throw new Error('a schedule needs --cron or --every')
}

async function set(terminal: Terminal, name: string, body: string, options: SetOptions): Promise<void> {
  const { topic, tags, keys, priority, liteTopic, property: properties, catchUp, waitFor } = options
  const settings = {
    ...timingOf(options),
    catchUp,
    waitFor,
    message: { topic, body, tags, keys, priority, liteTopic, properties }
  }
  await withAdmin(terminal, options, async admin => {
    await checkNotOfOtherNamespace(admin, name, options)
    const { message: _message, ...info } = await admin.schedules.set(name, settings, clusterOf(options))
    await show(
      terminal,
      options,
      async () => info,
      (result, width) => lines([result], width)
    )
  })
}

/** The name of a schedule has no namespace, so two teams may choose the same one. */
async function checkNotOfOtherNamespace(admin: Admin, name: string, options: SetOptions): Promise<void> {
  const { namespace } = options
  if (namespace === undefined || namespace === '') return
  const { wrapNamespace } = await import('../../client/namespace.js')
  const existing = await admin.schedules.get(name, clusterOf(options))
  if (existing === undefined || wrapNamespace(namespace, existing.topic) === existing.topic) return
  throw new Error(
    `schedule ${name} exists for topic ${existing.topic}, outside the namespace ${namespace}; all namespaces share the ` +
      'names of schedules, so choose another one'
  )
}

async function pause(terminal: Terminal, name: string, options: Options): Promise<void> {
  await withAdmin(terminal, options, admin => admin.schedules.pause(name, clusterOf(options)))
  terminal.printError(`schedule ${name} is paused`)
}

async function resume(terminal: Terminal, name: string, options: Options): Promise<void> {
  await withAdmin(terminal, options, admin => admin.schedules.resume(name, clusterOf(options)))
  terminal.printError(`schedule ${name} is resumed`)
}

async function remove(terminal: Terminal, name: string, options: Options): Promise<void> {
  await withAdmin(terminal, options, async admin => {
    const schedule = await admin.schedules.get(name, clusterOf(options))
    if (schedule === undefined) throw new Error(`schedule ${name} does not exist`)
    await confirm(terminal, `Delete schedule ${name} of topic ${schedule.topic}?`, options)
    await admin.schedules.delete(name, { ...clusterOf(options), force: options.force })
  })
  terminal.printError(`schedule ${name} was deleted`)
}
