import { Command } from 'commander'
import type { Admin } from '../../admin/admin.js'
import { statusText } from '../../admin/status/types.js'
import type { DelayedMessage, DelayedSelection } from '../../console/delayed.js'
import { previewOf } from '../../console/readable-body.js'
import { grouped } from '../../format.js'
import { jsonOf } from '../../message/message-json.js'
import { nonBlank, whole } from '../arguments.js'
import { addHelpCommand } from '../help.js'
import { table } from '../table.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import { addDefaultCommand, adminCommand, clock, confirm, show, withRunningBrokers, yesOption } from './command.js'

interface ListOptions extends AdminCommandOptions {
  readonly topic?: string
  readonly key?: string
  readonly max: number
}

interface CancelOptions extends AdminCommandOptions {
  readonly topic: string
}

/** The delayed messages that were read. */
interface Listed {
  readonly messages: DelayedMessage[]
  readonly isPartial: boolean
}

/** The most that a broker lists at once. */
const MAX_PAGE = 1_000

const CANCEL_NOTES = `
The broker needs recallMessageEnable=true. A message with a delay level, and a
retry, cannot be cancelled. Beside Pub on the topic, a user needs Get on the
cluster, and Get and Sub on the topics SCHEDULE_TOPIC_XXXX and
rmq_sys_wheel_timer.

Example:
  rocketmq-native delayed ls -t Reminders -k order-7
  rocketmq-native delayed cancel -t Reminders <msgId>`

/** `rocketmq-native delayed` */
export function delayedCommand(terminal: Terminal): Command {
  const delayed = new Command('delayed')
    .summary('list and cancel delayed messages')
    .description('Lists and cancels the messages that wait for their time.')
  addDefaultCommand(
    delayed,
    adminCommand('ls', 'list delayed messages, the next first')
      .option('-t, --topic <topic>', 'only messages for this topic')
      .option('-k, --key <key>', 'only messages with this key', nonBlank)
      .option('--max <n>', 'maximum number of messages', whole(1, 1_000_000), 100)
      .action((options: ListOptions) => list(terminal, options))
  )
  delayed.addCommand(
    adminCommand('cancel', 'cancel a delayed message, so that it is never delivered')
      .argument('<id>', 'its msgId')
      .requiredOption('-t, --topic <topic>', 'the topic that it was sent to')
      .addOption(yesOption())
      .addHelpText('after', CANCEL_NOTES)
      .action((id: string, options: CancelOptions) => cancel(terminal, id, options))
  )
  addHelpCommand(delayed)
  return delayed
}

/** Reads pages until it has more than `max` messages, or all. @throws the error of a broker that could not be read */
async function read(admin: Admin, selection: DelayedSelection, max: number): Promise<Listed> {
  const { readDelayed } = await import('../../console/delayed.js')
  const messages: DelayedMessage[] = []
  let isPartial = false
  let cursor: ReadonlyMap<string, number> | undefined
  do {
    const page = await readDelayed(admin, { ...selection, cursor, max: Math.min(max + 1, MAX_PAGE) }, {})
    if (page.errors.length > 0) throw page.errors[0]
    messages.push(...page.messages)
    isPartial ||= page.isPartial
    cursor = page.next
  } while (cursor !== undefined && messages.length <= max)
  return { messages: messages.sort((a, b) => a.due - b.due), isPartial }
}

async function list(terminal: Terminal, { topic, key, max, ...options }: ListOptions): Promise<void> {
  const { messages, isPartial } = await withRunningBrokers(terminal, options, admin => read(admin, { topic, key }, max))
  const shown = messages.slice(0, max)
  for (const line of options.json ? shown.map(jsonLine) : tableLines(shown, terminal.width)) terminal.print(line)
  if (messages.length > max)
    terminal.printError(`more messages wait, and these are the next ${grouped(max)}; raise --max for the others`)
  if (isPartial) terminal.printError('some timer messages may be missing, because a broker cannot list all; use --key')
}

function jsonLine({ message, target, due }: DelayedMessage): string {
  return JSON.stringify({ ...jsonOf(message), topic: target, dueAt: due })
}

function tableLines(messages: readonly DelayedMessage[], width: number): string[] {
  if (messages.length === 0) return ['no delayed messages']
  const rows = messages.map(({ message, target, due }) => [
    clock(due),
    target,
    message.msgId,
    message.keys ?? '-',
    previewOf(message.body)
  ])
  return table(['DUE', 'TOPIC', 'ID', 'KEY', 'BODY'], rows, width, { whole: 'ID', preview: 'BODY' })
}

async function cancel(terminal: Terminal, id: string, options: CancelOptions): Promise<void> {
  const { topic } = options
  await withRunningBrokers(terminal, options, async admin => {
    const { messages } = await read(admin, { topic, key: id }, MAX_PAGE)
    // A send that was retried may be stored on several brokers.
    const copies = messages.filter(({ message }) => message.msgId === id)
    if (copies.length === 0) await checkIsCancelled(admin, topic, id)
    else await confirm(terminal, `Cancel message ${id}? Topic ${topic} will never get it.`, options)
    for (const { message } of copies) await admin.messages.recall(message)
    const result = { msgId: id, topic, wasWaiting: copies.length > 0 }
    const text = `message ${id} ${result.wasWaiting ? 'is cancelled' : 'was cancelled already'}`
    await show(
      terminal,
      options,
      async () => result,
      () => [text]
    )
  })
}

/** @throws Error with the reason why a message is no waiting timer, unless it was cancelled before */
async function checkIsCancelled(admin: Admin, topic: string, id: string): Promise<void> {
  const delivered = await admin.messages.find(topic, id)
  if (delivered !== undefined) {
    const { brokerName, storeTimestamp } = delivered
    throw new Error(
      `it is too late to cancel message ${id}: broker ${brokerName} has delivered it to topic ${topic} at ${clock(storeTimestamp)}`
    )
  }
  const [status] = await admin.messages.status(topic, { id })
  if (status?.state === 'recalled') return
  if (status === undefined) throw new Error(`topic ${topic} has no delayed message ${id}; "delayed ls" shows the ids`)
  throw new Error(
    `message ${id} cannot be cancelled, because it has a delay level or is being delivered: ${statusText(status)}`
  )
}
