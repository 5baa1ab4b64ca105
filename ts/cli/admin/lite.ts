import { Command } from 'commander'
import type { LiteTopicDetails, LiteTopicPage, LiteTopicStats } from '../../admin/topics/lite-topics.js'
import { counted, grouped } from '../../format.js'
import { nonBlank, whole } from '../arguments.js'
import { addHelpCommand } from '../help.js'
import { table, tableOr } from '../table.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import { adminCommand, clock, show, watchOption, withAdmin } from './command.js'
import { liteTailCommand } from './lite-tail.js'

interface Options extends AdminCommandOptions {
  readonly topic: string
  readonly prefix?: string
  readonly after?: string
  readonly group?: string
  readonly byLag?: true
  readonly max: number
}

const NOTES = `
LAG is the number of unconsumed messages of the GROUP that is furthest behind,
and "-" if no group subscribes to the name. Apache's broker lists names only
with --group and --by-lag.`

/** `rocketmq-native lite` */
export function liteCommand(terminal: Terminal): Command {
  const lite = new Command('lite')
    .summary('list, show and tail lite topics')
    .description('Lists, shows and tails the lite topics of a parent topic.')
  lite.addCommand(
    withParent(adminCommand('ls', 'list the lite topics of a parent with their lag'))
      .option('--prefix <text>', 'only names that begin with this')
      .option('-g, --group <group>', 'only the lag of this lite group')
      .option('--by-lag', 'the largest lag first')
      .option('--after <name>', 'start after this name, or where the last page has ended', nonBlank)
      .option('--max <n>', 'maximum number of names', whole(1, 10_000), 100)
      .addOption(watchOption())
      .addHelpText('after', NOTES)
      .action((options: Options) => list(terminal, options))
  )
  lite.addCommand(
    withParent(adminCommand('show', 'print offsets, lag and subscribers of a lite topic'))
      .argument('<name>')
      .addOption(watchOption())
      .action((name: string, options: Options) => describe(terminal, name, options))
  )
  lite.addCommand(liteTailCommand(terminal))
  addHelpCommand(lite)
  return lite
}

function withParent(command: Command): Command {
  return command.requiredOption('-t, --topic <topic>', 'parent topic')
}

async function list(terminal: Terminal, options: Options): Promise<void> {
  const { topic, prefix, after, group, byLag, max } = options
  await withAdmin(terminal, options, admin =>
    show(terminal, options, () => admin.liteTopics.list(topic, { prefix, after, group, byLag, max }), pageLines)
  )
}

function pageLines({ total, liteTopics, next }: LiteTopicPage, width: number): string[] {
  if (liteTopics.length === 0) return [total === 0 ? 'no lite topics' : `none of ${counted(total, 'lite topic')}`]
  const rows = liteTopics.map(each => {
    const [group, lag] = Object.entries(each.lag).sort(([, a], [, b]) => b - a)[0] ?? []
    const messages = grouped(each.maxOffset - each.minOffset)
    return [each.name, messages, clock(each.lastTimestamp), lag === undefined ? '-' : grouped(lag), group ?? '-']
  })
  const more = next === undefined ? '' : `; continue with --after ${next}`
  return [
    ...table(['NAME', 'MESSAGES', 'LAST STORED', 'LAG', 'GROUP'], rows, width),
    '',
    `${grouped(rows.length)} of ${counted(total, 'lite topic')}${more}`
  ]
}

async function describe(terminal: Terminal, name: string, options: Options): Promise<void> {
  await withAdmin(terminal, options, admin =>
    show(terminal, options, () => admin.liteTopics.get(options.topic, name), detailLines)
  )
}

function detailLines({ brokers, subscribers }: LiteTopicDetails, width: number): string[] {
  const places = brokers.map(({ brokerName, minOffset, maxOffset, lastTimestamp }) => [
    brokerName,
    ...[minOffset, maxOffset, maxOffset - minOffset].map(grouped),
    clock(lastTimestamp)
  ])
  const groups = new Set([...brokers.flatMap(({ lag }) => Object.keys(lag)), ...subscribers.map(({ group }) => group)])
  const rows = [...groups].sort().map(group => {
    const members = subscribers.filter(each => each.group === group).map(({ clientId }) => clientId)
    return [group, grouped(lagOf(group, brokers)), members.join(', ') || '-']
  })
  return [
    ...tableOr('no messages', ['BROKER', 'OLDEST', 'NEXT', 'MESSAGES', 'LAST STORED'], places, width),
    '',
    ...tableOr('no group subscribes to it', ['GROUP', 'LAG', 'SUBSCRIBERS'], rows, width)
  ]
}

function lagOf(group: string, brokers: readonly LiteTopicStats[]): number {
  return brokers.reduce((sum, { lag }) => sum + (lag[group] ?? 0), 0)
}
