import { Command, Option } from 'commander'
import type { Admin } from '../../admin/admin.js'
import type { FailureReason } from '../../admin/dead-letters/failure-reasons.js'
import { countReasons, failureText, reasonOf, stackLines } from '../../admin/dead-letters/failure-reasons.js'
import { originOf } from '../../message/origin.js'
import { toError } from '../../errors.js'
import { counted, grouped } from '../../format.js'
import type { MessageExt } from '../../message/message-ext.js'
import { DEAD_LETTER_PREFIX } from '../../message/topics.js'
import { nonBlank, whole } from '../arguments.js'
import { addHelpCommand } from '../help.js'
import { noEffect } from '../ignored-words.js'
import { jsonOf } from '../../message/message-json.js'
import { ProgressBar } from '../progress-bar.js'
import { table } from '../table.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import {
  addDefaultCommand,
  adminCommand,
  checkKnown,
  clock,
  confirm,
  show,
  watchOption,
  withAdmin,
  withRunningBrokers,
  yesOption
} from './command.js'
import { list as listMessages } from './messages.js'
import type { PurgeFlags } from './purge.js'
import { confirmAndPurge, withPurgeFlags } from './purge.js'

interface Options extends AdminCommandOptions {
  readonly group?: string
  readonly all?: true
  readonly max: number
  readonly reason?: string
  readonly id?: readonly string[]
  readonly key?: string
  readonly onlyGroup?: true
  readonly toTopic?: true
}

/** A row of the list of groups. */
interface GroupSummary {
  readonly group: string
  readonly letters: number
  readonly waiting: number
  /** Empty if the user may count the letters but not read them. */
  readonly reasons: readonly FailureReason[]
}

/** The list of groups reads this many of the newest letters per broker to find the top reason. */
const SUMMARY_SAMPLE = 1_000
/** A replay of up to this many is given the letters that its preview has found. Each keeps its response in memory. */
const KEPT_LETTERS = 100
const SHOWN_REASONS = 20
const KEY_HELP = 'only dead letters with this key'
const REASON_HELP = 'only dead letters whose failure reason contains this text, in any case'

const NOTES = `
Only the group that failed gets its dead letters again. Those of a group that
reads no retries, such as a lite group, go to their topic if no other group
reads it. With --to-topic every group of the topic gets them; a terminal asks
first. Brokers record which ones were replayed, so the next run skips them.
Each copy has the original id in the property __ORIGINAL_MSG_ID.

Examples:
  rocketmq-native dlq replay -g billing
  rocketmq-native dlq replay -g billing --reason ECONNREFUSED
  rocketmq-native dlq replay -g billing --id <msgId>`

/** `rocketmq-native dlq` */
export function deadLettersCommand(terminal: Terminal): Command {
  const dlq = new Command('dlq')
    .summary('list, replay and discard dead letters')
    .description('Lists, replays and discards dead letters: messages that failed every delivery attempt.')
  const ls = adminCommand('ls', 'list groups with dead letters, or those of one group by reason')
    .option('-g, --group <group>', 'list the dead letters of this group')
    .option('--reason <text>', REASON_HELP, nonBlank)
    .option('--key <key>', KEY_HELP, nonBlank)
    .option('--all', 'include those that were replayed')
    .option('--max <n>', 'maximum number of dead letters to list', whole(1, 1_000_000), 100)
    .addOption(watchOption().conflicts('group'))
    .action((options: Options) => list(terminal, options))
  noEffect(ls, ['--max'], 'without --group', ({ group }: Options) => group === undefined)
  addDefaultCommand(dlq, ls)
  dlq.addCommand(
    adminCommand('replay', 'replay one, some or all dead letters of a group')
      .requiredOption('-g, --group <group>', 'consumer group')
      .option('--reason <text>', REASON_HELP, nonBlank)
      .option('--id <id...>', 'only the dead letters with these message ids')
      .option('--key <key>', KEY_HELP, nonBlank)
      .option('--all', 'include those that were replayed before')
      .option('--only-group', 'never publish to the original topics')
      .addOption(
        new Option('--to-topic', 'publish to the original topics, for all their groups').conflicts('onlyGroup')
      )
      .addOption(yesOption())
      .addHelpText('after', NOTES)
      .action((options: Options) => replay(terminal, options))
  )
  dlq.addCommand(
    withPurgeFlags(
      adminCommand('discard', "drop a group's dead letters up to a time").requiredOption(
        '-g, --group <group>',
        'consumer group'
      )
    ).action((flags: PurgeFlags & { readonly group: string }) => discard(terminal, flags))
  )
  addHelpCommand(dlq)
  return dlq
}

function filterOf({ reason, id, key }: Options): (letter: MessageExt) => boolean {
  const text = reason?.toLowerCase()
  const ids = id && new Set(id.map(each => each.toUpperCase()))
  return letter => {
    if (ids !== undefined && !idsOf(letter).some(each => ids.has(each))) return false
    if (key !== undefined && letter.keys?.split(' ').includes(key) !== true) return false
    if (text === undefined) return true
    const { failure } = letter
    return [reasonOf(failure), failure ? failureText(failure) : ''].some(each => each.toLowerCase().includes(text))
  }
}

function idsOf({ msgId, offsetMsgId }: MessageExt): string[] {
  return [msgId.toUpperCase(), offsetMsgId]
}

/** The letters that the options select, with a progress bar for the scan. */
async function* selectedLetters(
  terminal: Terminal,
  admin: Admin,
  group: string,
  options: Options
): AsyncGenerator<MessageExt, void, void> {
  const { all = false } = options
  const total = await admin.messages.countDeadLetters(group, { all })
  if (total === 0) await checkKnown(admin, group)
  const isSelected = filterOf(options)
  using bar = new ProgressBar(terminal.stderr, grouped)
  let scanned = 0
  for await (const letter of admin.messages.deadLetters(group, { all })) {
    bar.update(++scanned, total)
    if (isSelected(letter)) yield letter
  }
}

async function list(terminal: Terminal, options: Options): Promise<void> {
  const { group, reason, key } = options
  if (group === undefined && reason !== undefined) throw new Error('--reason needs --group')
  if (group === undefined && key !== undefined) throw new Error('--key needs --group')
  if (group === undefined) await withAdmin(terminal, options, admin => listGroups(terminal, admin, options))
  else await withRunningBrokers(terminal, options, admin => listLetters(terminal, admin, group, options))
}

async function listGroups(terminal: Terminal, admin: Admin, options: Options): Promise<void> {
  const { all = false } = options
  const load = async (report: (line: string) => void): Promise<GroupSummary[]> => {
    const topics = (await admin.topics.list({ all: true })).filter(topic => topic.startsWith(DEAD_LETTER_PREFIX))
    const summaries = await Promise.all(
      topics.map(async topic => {
        const group = topic.slice(DEAD_LETTER_PREFIX.length)
        const [letters, waiting, reasons] = await Promise.all([
          admin.messages.countDeadLetters(group, { all: true }),
          admin.messages.countDeadLetters(group),
          admin.messages.deadLetterReasons(group, { all, last: SUMMARY_SAMPLE }).catch((error: Error) => {
            report(`cannot read the dead letters of group ${group}: ${error.message}`)
            return []
          })
        ])
        return { group, letters, waiting, reasons }
      })
    )
    return summaries.filter(({ letters, waiting }) => (all ? letters : waiting) > 0)
  }
  await show(terminal, options, load, (summaries, width) => {
    if (summaries.length === 0) return [noLetters(options)]
    const rows = summaries.map(({ group, letters, waiting, reasons: [top, ...others] }) => [
      group,
      grouped(letters),
      grouped(waiting),
      `${top?.reason ?? '-'}${others.length > 0 ? ` (+${grouped(others.length)} more)` : ''}`
    ])
    return table(['GROUP', 'STORED', 'PENDING', 'TOP REASON'], rows, width)
  })
}

async function listLetters(terminal: Terminal, admin: Admin, group: string, options: Options): Promise<void> {
  const { max, json } = options
  const shown: MessageExt[] = []
  async function* keepingFirst(): AsyncGenerator<MessageExt, void, void> {
    for await (const letter of selectedLetters(terminal, admin, group, options)) {
      if (shown.length < max) shown.push(letter.withTopic(originOf(letter) ?? letter.topic))
      // JSON has no totals, so it needs no further letters.
      else if (json) return
      yield letter
    }
  }
  const reasons = await countReasons(keepingFirst())
  const replayed = options.all ? await replayedAmong(admin, group, shown) : new Set<string>()
  if (json) {
    for (const letter of shown.toSorted((a, b) => a.storeTimestamp - b.storeTimestamp))
      terminal.print(JSON.stringify({ ...jsonOf(letter), ...(replayed.has(letter.offsetMsgId) && { replayed: true }) }))
    return
  }
  if (shown.length === 0) return terminal.print(noLetters(options))
  const top = reasons.slice(0, SHOWN_REASONS)
  const rows = top.map(({ count, latest, reason }) => [grouped(count), clock(latest?.timestamp ?? 0), reason])
  for (const line of table(['COUNT', 'LAST FAILED', 'REASON'], rows, terminal.width)) terminal.print(line)
  if (reasons.length > top.length) terminal.print(`and ${counted(reasons.length - top.length, 'more reason')}`)
  const byReason = Map.groupBy(shown, ({ failure }) => reasonOf(failure))
  for (const { reason, latest } of reasons) {
    for (const wasReplayed of [false, true]) {
      const letters = byReason.get(reason)?.filter(({ offsetMsgId }) => replayed.has(offsetMsgId) === wasReplayed) ?? []
      if (letters.length === 0) continue
      terminal.print()
      terminal.print(wasReplayed ? `${reason} (already replayed)` : reason)
      const stack = wasReplayed ? [] : stackLines(latest)
      if (stack.length > 0) for (const line of [...stack, '']) terminal.print(line)
      listMessages(terminal, options, letters, true)
    }
  }
  const total = reasons.reduce((sum, { count }) => sum + count, 0)
  if (total > shown.length)
    terminal.printError(`listed ${grouped(shown.length)} of ${grouped(total)}; use --reason or --max for others`)
}

/** The `offsetMsgId`s of those that are no longer pending. */
async function replayedAmong(admin: Admin, group: string, letters: readonly MessageExt[]): Promise<Set<string>> {
  const ids = new Set(letters.map(({ offsetMsgId }) => offsetMsgId))
  // The last one that is listed of each queue, so that a large backlog after those is not read.
  const ends = new Map(letters.map(({ brokerName, queueId, queueOffset }) => [`${brokerName}:${queueId}`, queueOffset]))
  for await (const { offsetMsgId, brokerName, queueId, queueOffset } of admin.messages.deadLetters(group)) {
    ids.delete(offsetMsgId)
    const queue = `${brokerName}:${queueId}`
    if (ends.get(queue)?.lte(queueOffset) === true) ends.delete(queue)
    if (ends.size === 0) break
  }
  return ids
}

function noLetters({ all, reason, key }: Options): string {
  if (key !== undefined) return 'no matching dead letters with this key'
  if (reason !== undefined) return 'no dead letters with this reason'
  return all ? 'no dead letters' : 'no pending dead letters; --all includes replayed ones'
}

/** What a replay would send. */
interface Preview {
  readonly total: number
  readonly topics: string[]
  /** Absent if there are too many to keep. */
  readonly letters?: readonly MessageExt[]
}

/** Counts what a replay would send, and finds its topics. @throws Error if an id matches no letter */
async function preview(terminal: Terminal, admin: Admin, group: string, options: Options): Promise<Preview> {
  const missing = new Set(options.id?.map(id => id.toUpperCase()))
  const topics = new Set<string>()
  const letters: MessageExt[] = []
  let total = 0
  for await (const letter of selectedLetters(terminal, admin, group, options)) {
    if (++total <= KEPT_LETTERS) letters.push(letter)
    topics.add(originOf(letter) ?? letter.topic)
    for (const id of idsOf(letter)) missing.delete(id)
  }
  if (missing.size === 0) return { total, topics: [...topics], ...(total === letters.length && { letters }) }
  const hint = options.all ? '' : '; --all includes replayed ones'
  throw new Error(
    `group ${group} has no matching dead letter ${[...missing].join(', ')}, so nothing was replayed${hint}`
  )
}

async function confirmRepublish(
  terminal: Terminal,
  admin: Admin,
  total: number,
  topics: string[],
  options: Options
): Promise<void> {
  // The list only adds detail to the prompt, and needs a permission that the replay does not.
  const groups = await Promise.all(topics.map(topic => admin.topics.groups(topic).catch(() => [])))
  const others = [...new Set(groups.flat())].filter(group => group !== options.group)
  const including = others.length > 0 ? `, including ${others.join(', ')}` : ''
  terminal.printError(`Every group that subscribes to ${topics.join(', ')} will get these messages again${including}.`)
  await confirm(terminal, `Republish ${counted(total, 'dead letter')}?`, options)
}

async function replay(terminal: Terminal, options: Options): Promise<void> {
  const { all = false, toTopic = false, reason, id, key, yes } = options
  const group = options.group!
  const isSelective = [reason, id, key].some(given => given !== undefined)
  // Scripts are not prompted.
  const asks = toTopic && !yes && terminal.stdin.isTTY
  await withAdmin(terminal, options, async admin => {
    const { total, topics, letters }: Preview =
      isSelective || asks
        ? await preview(terminal, admin, group, options)
        : { total: await admin.messages.countDeadLetters(group, { all }), topics: [] }
    if (total === 0) await checkKnown(admin, group)
    else if (asks) await confirmRepublish(terminal, admin, total, topics, options)
    // Ctrl-C must not end the process between sending a letter and recording that.
    const signal = terminal.stopSignal()
    let sent = 0
    try {
      using bar = new ProgressBar(terminal.stderr, grouped)
      const onProgress = (count: number): void => bar.update((sent = count), total)
      await admin.messages.replay(group, {
        all,
        onlyGroup: toTopic ? false : options.onlyGroup,
        signal,
        onProgress,
        ...(isSelective && (letters === undefined ? { filter: filterOf(options) } : { letters }))
      })
    } catch (error) {
      const why = signal.aborted ? 'stopped' : toError(error).message
      throw new Error(`${why}; replayed ${grouped(sent)} of ${counted(total, 'dead letter')}`, { cause: error })
    }
    await show(
      terminal,
      options,
      async () => ({ group, sent }),
      () => [`replayed ${counted(sent, 'dead letter')} of group ${group}`]
    )
  })
}

async function discard(terminal: Terminal, flags: PurgeFlags & { readonly group: string }): Promise<void> {
  const { group } = flags
  await withAdmin(terminal, flags, async admin => {
    if ((await admin.messages.countDeadLetters(group, { all: true })) === 0) await checkKnown(admin, group)
    const purge = admin.messages.discardDeadLetters.bind(admin.messages, group)
    await confirmAndPurge(terminal, purge, 'dead letter', `group ${group}`, flags)
  })
}
