import { Command } from 'commander'
import type { Admin } from '../../admin/admin.js'
import { effectNotes, effectText } from '../../admin/groups/reset-effect.js'
import type { QueuePosition, ResetEffect } from '../../admin/groups/reset-preview.js'
import { time } from '../arguments.js'
import { addHelpCommand } from '../help.js'
import { ResourceArgument } from '../namespace.js'
import { table } from '../table.js'
import { grouped } from '../../format.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import { adminCommand, changeCommand, confirm, show, withAdmin, yesOption } from './command.js'
import type { PositionFlags } from './position.js'
import { offsetOption, positionOf, queueOption } from './position.js'

interface Options extends AdminCommandOptions, PositionFlags {
  readonly group: string
  readonly topic: string
  readonly to?: number | 'begin' | 'end'
}

const NOTES = `
Moving back redelivers messages, and moving forward skips them. Running members
apply the new offsets within 15 seconds. --to end also drops the retries and the
jobs in flight of POP workers. The command says which retries stay.

Examples:
  rocketmq-native offsets reset -g billing -t Orders --to 10:00
  rocketmq-native offsets reset -g billing -t Orders --to end
  rocketmq-native offsets reset -g billing -t Orders --queue broker-a:3 --offset 17`

/** `rocketmq-native offsets` */
export function offsetsCommand(terminal: Terminal): Command {
  const offsets = new Command('offsets')
    .summary('reset or copy the offsets of a consumer group')
    .description('Resets and copies the offsets of consumer groups.')
  offsets.addCommand(
    adminCommand('reset', "reset a group's offsets in a topic")
      .requiredOption('-g, --group <group>', 'consumer group')
      .requiredOption('-t, --topic <topic>', 'topic')
      .option('--to <time>', 'begin, end, or a time: now, 10m (ago), 10:30, 2026-12-31T10:30', place)
      .addOption(queueOption('only this queue, with --offset'))
      .addOption(offsetOption('offset of the next message to deliver'))
      .addOption(yesOption())
      .addHelpText('after', NOTES)
      .action((options: Options) => reset(terminal, options))
  )
  offsets.addCommand(
    changeCommand('clone', "copy a group's offsets in a topic to another group")
      .addArgument(new ResourceArgument('<from>', 'source group'))
      .addArgument(new ResourceArgument('<to>', 'target group'))
      .requiredOption('-t, --topic <topic>', 'topic')
      .addOption(yesOption())
      .action((from: string, to: string, options: Options) => clone(terminal, from, to, options))
  )
  addHelpCommand(offsets)
  return offsets
}

function place(text: string): number | 'begin' | 'end' {
  return text === 'begin' || text === 'end' ? text : time(text)
}

async function reset(terminal: Terminal, options: Options): Promise<void> {
  const { group, topic, to } = options
  if (
    (to === undefined) === (options.queue === undefined) ||
    (options.queue === undefined) !== (options.offset === undefined)
  ) {
    throw new Error('give either --to, or --queue and --offset')
  }
  await withAdmin(terminal, options, async admin => {
    const target = to ?? positionOf(topic, options.queue!, options.offset!)
    const effect = await admin.offsets.resetEffect(group, topic, target)
    const notes = effectNotes(effect)
    const question = `Reset group ${group} in topic ${topic}? This ${effectText(effect)}.`
    await confirm(terminal, [...notes, question].join(' '), options)
    if (options.yes) for (const note of notes) terminal.printErrorWrapped(note)
    if (typeof target === 'object') {
      await admin.offsets.set(group, target.queue, target.offset)
      return showMoves(terminal, options, effect, effect.queues)
    }
    if (effect.offsets === 'lite') return resetLite(terminal, admin, target, options)
    await showMoves(terminal, options, effect, await admin.offsets.reset(group, topic, target))
  })
}

function showMoves(
  terminal: Terminal,
  options: Options,
  before: ResetEffect,
  positions: readonly QueuePosition[]
): Promise<void> {
  const known = before.offsets === 'queues' ? before.queues : []
  const present = new Map(known.map(({ queue: mq, from }) => [mq.key, grouped(from.toNumber())]))
  const rows = positions.map(({ queue: mq, offset: next }) => [
    mq.brokerName,
    String(mq.queueId),
    present.get(mq.key) ?? '-',
    grouped(next.toNumber())
  ])
  return show(
    terminal,
    options,
    async () => positions,
    (_, width) => table(['BROKER', 'ID', 'FROM', 'TO'], rows, width)
  )
}

/** A lite group has an offset in each lite topic, so only its lag shows the move. */
async function resetLite(
  terminal: Terminal,
  admin: Admin,
  to: number | 'begin' | 'end',
  options: Options
): Promise<void> {
  const { group, topic } = options
  const lag = async (): Promise<string> => grouped((await admin.groups.lag(group, { topic })).lag.toNumber())
  const before = await lag()
  const positions = await admin.offsets.reset(group, topic, to)
  const after = await lag()
  await show(
    terminal,
    options,
    async () => positions,
    () => [`the lag was ${before}, and is ${after}`]
  )
}

async function clone(terminal: Terminal, from: string, to: string, options: Options): Promise<void> {
  await withAdmin(terminal, options, async admin => {
    await confirm(
      terminal,
      `Replace the offsets of group ${to} in topic ${options.topic} with those of ${from}?`,
      options
    )
    await admin.offsets.clone(from, to, options.topic, { offline: true })
  })
  terminal.printError(`copied the offsets in topic ${options.topic} from group ${from} to ${to}`)
}
