import { Command, InvalidArgumentError } from 'commander'
import type Long from 'long'
import type { Admin } from '../../admin/admin.js'
import type { QueuePosition } from '../../admin/offsets.js'
import { MessageQueue } from '../../message/message-queue.js'
import { subscribeQueues } from '../../route/topic-route-data.js'
import { time } from '../arguments.js'
import { addHelpCommand } from '../help.js'
import { table } from '../table.js'
import { grouped } from '../../format.js'
import type { AdminCommandOptions } from './command.js'
import { adminCommand, changeCommand, confirm, done, show, withAdmin, yesOption } from './command.js'

interface Options extends AdminCommandOptions {
  readonly group: string
  readonly topic: string
  readonly to?: number | 'begin' | 'end'
  readonly queue?: { readonly brokerName: string; readonly queueId: number }
  readonly offset?: number
}

const NOTES = `
Messages behind the new place come again, those before it are left out. Running
members hear of it within 15 seconds.

Examples:
  rocketmq-native offsets reset -g billing -t Orders --to 10:00
  rocketmq-native offsets reset -g billing -t Orders --to end
  rocketmq-native offsets reset -g billing -t Orders --queue broker-a:3 --offset 17`

/** `rocketmq-native offsets` */
export function offsetsCommand(): Command {
  const offsets = new Command('offsets')
    .summary('change how far a group has consumed')
    .description('Works on the offsets of consumer groups.')
  offsets.addCommand(
    adminCommand('reset', 'have a group go on from another place in a topic')
      .requiredOption('-g, --group <group>', 'consumer group')
      .requiredOption('-t, --topic <topic>', 'topic')
      .option('--to <time>', 'begin, end, or a time: now, 10m (ago), 10:30, 2026-12-31T10:30', place)
      .option('--queue <broker:id>', 'only this queue, with --offset', queue)
      .option('--offset <n>', 'the next message', offset)
      .addOption(yesOption())
      .addHelpText('after', NOTES)
      .action(reset)
  )
  offsets.addCommand(
    changeCommand('clone', 'give a group the offsets that another has of a topic')
      .argument('<from>', 'the group that has them')
      .argument('<to>', 'the group that gets them')
      .requiredOption('-t, --topic <topic>', 'topic')
      .addOption(yesOption())
      .action(clone)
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

async function reset(options: Options): Promise<void> {
  const { group, topic, to } = options
  if (
    (to === undefined) === (options.queue === undefined) ||
    (options.queue === undefined) !== (options.offset === undefined)
  ) {
    throw new Error('give either --to, or --queue and --offset')
  }
  await withAdmin(options, async admin => {
    const [{ queues }, wanted] = await Promise.all([admin.groups.lag(group, { topic }), wantedPlaces(admin, options)])
    const present = new Map(queues.map(each => [each.queue.key, each.consumerOffset]))
    const moves = wanted.map(each => ({ ...each, from: present.get(each.queue.key) }))
    await confirm(question(group, topic, moves), options)
    if (to === undefined) {
      for (const each of wanted) await admin.offsets.set(group, each.queue, each.offset)
    }
    const positions = to === undefined ? wanted : await admin.offsets.reset(group, topic, to)
    await show(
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

/** Where the group would go on. */
async function wantedPlaces(admin: Admin, { topic, to, queue: only, offset: next }: Options): Promise<QueuePosition[]> {
  const { queues } = await admin.topics.stats(topic)
  if (only !== undefined) {
    const { default: Long } = await import('long')
    const mq = new MessageQueue(topic, only.brokerName, only.queueId)
    const readable = subscribeQueues(topic, await admin.topics.route(topic))
    if (![...readable, ...queues.map(each => each.queue)].some(({ key }) => key === mq.key)) {
      throw new Error(`topic ${topic} has no queue ${mq.brokerName}:${mq.queueId}; topics show lists them`)
    }
    return [{ queue: mq, offset: Long.fromNumber(next!) }]
  }
  return Promise.all(
    queues.map(async ({ queue: mq, minOffset, maxOffset }) => ({
      queue: mq,
      offset: to === 'begin' ? minOffset : to === 'end' ? maxOffset : await admin.offsets.search(mq, to!)
    }))
  )
}

function question(
  group: string,
  topic: string,
  moves: readonly (QueuePosition & { readonly from: Long | undefined })[]
): string {
  const distances = moves.map(({ offset: next, from }) => (from === undefined ? 0 : next.sub(from).toNumber()))
  const skipped = distances.reduce((sum, each) => sum + Math.max(0, each), 0)
  const repeated = distances.reduce((sum, each) => sum + Math.max(0, -each), 0)
  return `Move group ${group} in topic ${topic}: ${grouped(skipped)} messages are left out, ${grouped(repeated)} come again?`
}

async function clone(from: string, to: string, options: Options): Promise<void> {
  await withAdmin(options, async admin => {
    await confirm(`Replace the offsets that group ${to} has of topic ${options.topic} by those of ${from}?`, options)
    await admin.offsets.clone(from, to, options.topic, { offline: true })
  })
  done(`group ${to} goes on in topic ${options.topic} where ${from} is`)
}
