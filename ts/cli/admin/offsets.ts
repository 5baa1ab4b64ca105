import { Command, InvalidArgumentError } from 'commander'
import Long from 'long'
import type { Admin } from '../../admin/admin.js'
import type { GroupLag } from '../../admin/groups/lag.js'
import type { OffsetMove } from '../../admin/groups/offsets.js'
import { resetEffect } from '../../admin/groups/reset-effect.js'
import { MessageQueue } from '../../message/message-queue.js'
import { subscribeQueues } from '../../route/topic-route-data.js'
import { time } from '../arguments.js'
import { addHelpCommand } from '../help.js'
import { ResourceArgument } from '../namespace.js'
import { table } from '../table.js'
import { counted, grouped } from '../../format.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import { adminCommand, changeCommand, confirm, show, withAdmin, yesOption } from './command.js'

interface Options extends AdminCommandOptions {
  readonly group: string
  readonly topic: string
  readonly to?: number | 'begin' | 'end'
  readonly queue?: { readonly brokerName: string; readonly queueId: number }
  readonly offset?: number
}

const NOTES = `
Moving back redelivers messages, and moving forward skips them. Running members
apply the new offsets within 15 seconds.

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
      .option('--queue <broker:id>', 'only this queue, with --offset', queue)
      .option('--offset <n>', 'offset of the next message to deliver', offset)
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

function queue(text: string): Options['queue'] {
  const [, brokerName, queueId] = /^(.+):(\d{1,6})$/.exec(text) ?? []
  if (brokerName === undefined) throw new InvalidArgumentError('It must be broker:number, such as broker-a:3.')
  return { brokerName, queueId: Number(queueId) }
}

function offset(text: string): number {
  const value = Number(text)
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(value)) throw new InvalidArgumentError('It must be a whole number.')
  return value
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
    const lag = await admin.groups.lag(group, { topic })
    if (lag.queues.some(({ lite }) => lite)) return resetLite(terminal, admin, lag, options)
    const wanted =
      to === undefined ? [await singleMove(admin, options)] : await admin.offsets.previewReset(group, topic, to)
    const present = new Map(wanted.map(each => [each.queue.key, each.from]))
    const { skipped, redelivered } = resetEffect(wanted)
    const effect = `skips ${counted(skipped, 'message')} and redelivers ${grouped(redelivered)}`
    await confirm(terminal, `Reset group ${group} in topic ${topic}? This ${effect}.`, options)
    if (to === undefined) {
      for (const each of wanted) await admin.offsets.set(group, each.queue, each.offset)
    }
    const positions = to === undefined ? wanted : await admin.offsets.reset(group, topic, to)
    await show(
      terminal,
      options,
      async () => positions,
      (all, width) =>
        table(
          ['BROKER', 'ID', 'FROM', 'TO'],
          all.map(({ queue: mq, offset: next }) => [
            mq.brokerName,
            String(mq.queueId),
            present.has(mq.key) ? grouped(present.get(mq.key)!.toNumber()) : '-',
            grouped(next.toNumber())
          ]),
          width
        )
    )
  })
}

/** A lite group has an offset in each lite topic, so there is no preview. */
async function resetLite(terminal: Terminal, admin: Admin, before: GroupLag, options: Options): Promise<void> {
  const { group, topic, to } = options
  if (to === undefined)
    throw new Error(`group ${group} has an offset in each lite topic, and none in a queue: use --to`)
  const effect = to === 'end' ? `skips ${counted(before.lag.toNumber(), 'message')}` : 'may skip or redeliver messages'
  await confirm(terminal, `Reset group ${group} in all its lite topics of ${topic}? This ${effect}.`, options)
  const positions = await admin.offsets.reset(group, topic, to)
  const { lag } = await admin.groups.lag(group, { topic })
  await show(
    terminal,
    options,
    async () => positions,
    () => [`the lag was ${grouped(before.lag.toNumber())}, and is ${grouped(lag.toNumber())}`]
  )
}

/** The move that `--queue` and `--offset` describe. */
async function singleMove(admin: Admin, { group, topic, queue: only, offset: next }: Options): Promise<OffsetMove> {
  const mq = new MessageQueue(topic, only!.brokerName, only!.queueId)
  const [moves, route] = await Promise.all([admin.offsets.previewReset(group, topic, 'end'), admin.topics.route(topic)])
  const current = moves.find(each => each.queue.key === mq.key)
  if (current === undefined && !subscribeQueues(topic, route).some(({ key }) => key === mq.key)) {
    throw new Error(`topic ${topic} has no queue ${mq.brokerName}:${mq.queueId}; topics show lists its queues`)
  }
  const wanted = Long.fromNumber(next!)
  return { queue: mq, from: current?.from ?? wanted, offset: wanted }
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
