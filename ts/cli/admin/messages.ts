import { Command } from 'commander'
import type { Admin } from '../../admin/admin.js'
import { failureText, stackLines } from '../../admin/dead-letters/failure-reasons.js'
import type { MessageStatus } from '../../admin/status/types.js'
import { statusText } from '../../admin/status/types.js'
import type { MessageTrack } from '../../admin/status/track.js'
import { previewOf, readableBody } from '../../console/readable-body.js'
import type { MessageFailure } from '../../message/failure.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageConst } from '../../message/properties.js'
import { nonBlank, whole } from '../arguments.js'
import { jsonOf } from '../../message/message-json.js'
import { addHelpCommand } from '../help.js'
import { grouped, size } from '../../format.js'
import { table } from '../table.js'
import type { Terminal } from '../terminal.js'
import { blockingCommand, giveUpCommand } from './blocking.js'
import type { AdminCommandOptions, ReportGap } from './command.js'
import { adminCommand, clock, show, toJson, watchOption, withAdmin, withRunningBrokers } from './command.js'
import { exportCommand } from './export.js'
import { importCommand } from './import.js'
import type { MessageFlags } from './named-message.js'
import { namedMessage, namingMessage } from './named-message.js'
import type { TimeRange } from './time-range.js'
import { offsetRanges, withTimeRange } from './time-range.js'

interface Options extends AdminCommandOptions, MessageFlags, TimeRange {
  readonly key?: string
  readonly group?: string
  readonly max: number
  readonly to?: string
}

/** `rocketmq-native messages` */
export function messagesCommand(terminal: Terminal): Command {
  const messages = new Command('messages')
    .summary('find, show, resend, export and import messages')
    .description('Finds, shows, resends, exports and imports stored messages.')
  messages.addCommand(
    withTimeRange(withTopic(adminCommand('find', 'list messages of a topic: the newest, or by key or time')))
      .option('-k, --key <key>', 'only messages with this key')
      .option('--max <n>', 'maximum number of messages', whole(1, 1_000_000), 100)
      .action((options: Options) => find(terminal, options))
  )
  messages.addCommand(
    namingMessage(adminCommand('show', 'print a message and its delivery state in each group')).action(
      (id: string | undefined, options: Options) => describe(terminal, id, options)
    )
  )
  messages.addCommand(
    withTopic(adminCommand('status', 'print whether a message is scheduled, waiting, running, retrying, done or dead'))
      .argument('[id]', 'its msgId or offsetMsgId')
      .option('-k, --key <key>', 'the messages with this key, instead of an id', nonBlank)
      .option('-g, --group <group>', 'only this group')
      .option('--max <n>', 'maximum number of messages with the key', whole(1, 1_000_000), 100)
      .addOption(watchOption())
      .action((id: string | undefined, options: Options) => status(terminal, id, options))
  )
  messages.addCommand(
    namingMessage(adminCommand('resend', 'send a copy of a message'))
      .option('--to <topic>', 'send it to this topic instead')
      .action((id: string | undefined, options: Options) => resend(terminal, id, options))
  )
  messages.addCommand(blockingCommand(terminal)).addCommand(giveUpCommand(terminal))
  messages.addCommand(exportCommand(terminal)).addCommand(importCommand(terminal))
  addHelpCommand(messages)
  return messages
}

function withTopic(command: Command): Command {
  return command.requiredOption('-t, --topic <topic>', 'topic')
}

async function find(terminal: Terminal, options: Options): Promise<void> {
  const { topic, key, max, begin } = options
  await withRunningBrokers(terminal, options, async admin => {
    if (key !== undefined) return findWithKey(terminal, admin, key, options)
    const found = await Promise.all(
      (await offsetRanges(admin, topic, options)).map(async ({ queue, from, to }) => {
        // Any one queue may hold all results: the newest messages, or with --begin the oldest.
        const range = begin === undefined ? [Math.max(from, to - max), to] : [from, Math.min(to, from + max)]
        const some: MessageExt[] = []
        for await (const message of admin.messages.readRange(queue, range[0]!, range[1]!)) some.push(message)
        return some
      })
    )
    const sorted = found.flat().sort((a, b) => a.storeTimestamp - b.storeTimestamp)
    list(terminal, options, begin === undefined ? sorted.slice(-max) : sorted.slice(0, max))
  })
}

async function findWithKey(terminal: Terminal, admin: Admin, key: string, options: Options): Promise<void> {
  const { topic, max, begin, end } = options
  const found: MessageExt[] = []
  let isCut = false
  try {
    for await (const message of admin.messages.readByKey(topic, key, { begin, end })) {
      isCut = found.length === max
      if (isCut) break
      found.push(message)
    }
  } catch (error) {
    // Apache's broker may fail to page further. What it has returned is still of use.
    if (found.length > 0) list(terminal, options, found.toReversed())
    throw error
  }
  list(terminal, options, found.toReversed())
  if (isCut) terminal.printError(cutText(max))
}

function cutText(max: number): string {
  return `more messages have this key, and these are the newest ${grouped(max)}; raise --max for the others`
}

/** Prints a line for each message, the oldest first. */
export function list(
  terminal: Terminal,
  { json }: AdminCommandOptions,
  messages: readonly MessageExt[],
  hasKeys = false
): void {
  const sorted = [...messages].sort((a, b) => a.storeTimestamp - b.storeTimestamp)
  if (json) {
    for (const message of sorted) terminal.print(JSON.stringify(jsonOf(message)))
    return
  }
  if (sorted.length === 0) return terminal.print('no messages')
  const rows = sorted.map(message => [
    clock(message.storeTimestamp).slice(5),
    message.msgId,
    ...(hasKeys ? [message.keys ?? '-'] : []),
    message.tags ?? '-',
    previewOf(message.body)
  ])
  const heading = ['STORED', 'ID', ...(hasKeys ? ['KEY'] : []), 'TAG', 'BODY']
  const fitting = { whole: 'ID', preview: 'BODY', minor: hasKeys ? ['STORED', 'TAG'] : [] }
  for (const line of table(heading, rows, terminal.width, fitting)) terminal.print(line)
}

async function describe(terminal: Terminal, id: string | undefined, options: Options): Promise<void> {
  await withRunningBrokers(terminal, options, async admin => {
    const message = await namedMessage(admin, id, options)
    const track = await admin.messages.track(message)
    if (options.json) return terminal.print(toJson({ ...jsonOf(message), offsetMsgId: message.offsetMsgId, track }))
    for (const line of [...messageLines(message), '', ...trackLines(track)]) terminal.print(line)
  })
}

function messageLines(message: MessageExt): string[] {
  const { brokerName, queueId, queueOffset, bornHost, bornTimestamp, storeTimestamp, reconsumeTimes, failure } = message
  const fields = {
    id: message.msgId,
    'offset id': message.offsetMsgId,
    position: `${brokerName}:${queueId}@${queueOffset}`,
    sent: `${clock(bornTimestamp)} by ${bornHost}`,
    stored: clock(storeTimestamp),
    retries: String(reconsumeTimes),
    ...(failure && { failure: failureText(failure), failed: `${clock(failure.timestamp)} on ${failure.clientId}` })
  }
  const properties = [...message.properties].filter(([name]) => name !== MessageConst.FAILURE || !failure)
  const width = Math.max(...Object.keys(fields).map(name => name.length))
  return [
    ...Object.entries(fields).map(([name, value]) => `${name.padEnd(width)}  ${value}`),
    '',
    // A sender chooses their names, so they are indented: no line of theirs can pass for a field.
    ...table(['PROPERTY', 'VALUE'], properties).map(line => `  ${line}`),
    ...stackSection(failure),
    '',
    ...bodyLines(message.body)
  ]
}

function stackSection(failure: MessageFailure | undefined): string[] {
  return failure?.stack === undefined ? [] : ['', failureText(failure), ...stackLines(failure)]
}

/** As the console shows it. */
function bodyLines(body: Buffer): string[] {
  const { text, isCut } = readableBody(body)
  const lines = text.split(/\r?\n/)
  return isCut ? [...lines, `(truncated; --json prints all ${size(body.length)})`] : lines
}

function trackLines(track: readonly MessageTrack[]): string[] {
  if (track.length === 0) return ['no group consumes this topic']
  return table(
    ['GROUP', 'STATE'],
    track.map(({ group, trackType, exceptionDesc, detail = exceptionDesc, failure }) => [
      group,
      [trackType, detail && `(${detail})`, failure && failureText(failure)].filter(Boolean).join(' ')
    ])
  )
}

async function status(terminal: Terminal, id: string | undefined, options: Options): Promise<void> {
  const { topic, key, group, max } = options
  if ((id === undefined) === (key === undefined)) throw new Error('give either an id or --key')
  await withAdmin(terminal, options, async admin => {
    const load = async (report: ReportGap): Promise<MessageStatus[]> => {
      const lookup = id === undefined ? { key: key! } : { id }
      // One more than is shown tells whether the list is cut.
      const found = await admin.messages.status(topic, lookup, { group, max: max + 1 })
      if (new Set(found.map(({ msgId }) => msgId)).size > max) {
        report(cutText(max))
        return found.filter(({ msgId }) => msgId !== found[0]!.msgId)
      }
      if (found.length > 0) return found
      throw new Error(
        `no message ${id ?? `with key ${key}`} was found in topic ${topic}: it may have expired, or the broker has no key index (messageIndexEnable) and finds only an offsetMsgId`
      )
    }
    await show(terminal, options, load, statusLines)
  })
}

function statusLines(statuses: readonly MessageStatus[], width: number): string[] {
  const rows = statuses.map(each => [
    each.msgId,
    each.group ?? '-',
    statusText(each),
    each.failure === undefined ? '-' : failureText(each.failure)
  ])
  const lines = table(['ID', 'GROUP', 'STATE', 'LAST ERROR'], rows, width, { whole: 'ID' })
  const failures = statuses.flatMap(({ failure }) => failure ?? [])
  const newest = failures.sort((a, b) => b.timestamp - a.timestamp)[0]
  return [...lines, ...stackSection(newest)]
}

async function resend(terminal: Terminal, id: string | undefined, options: Options): Promise<void> {
  const { topic, to } = options
  await withAdmin(terminal, options, async admin => {
    const msgId = await admin.messages.resend(
      await namedMessage(admin, id, options),
      to === undefined ? {} : { topic: to }
    )
    await show(
      terminal,
      options,
      async () => ({ msgId, topic: to ?? topic }),
      sent => [`${sent.msgId} was sent to ${sent.topic}`]
    )
  })
}
