import { Command, Option } from 'commander'
import type { Admin } from '../../admin/admin.js'
import type { GroupLimitSettings } from '../../admin/groups/group-limit-settings.js'
import type { GroupMembers } from '../../admin/groups/group-members.js'
import type { GroupConfig, GroupSettings } from '../../admin/groups/group-settings.js'
import type { LiteGroupSettings } from '../../admin/groups/lite-group-settings.js'
import { unlessRefused } from '../../admin/requests/requests.js'
import { limitsText } from '../../client/group-limits.js'
import { compareText } from '../../message/message-queue.js'
import { RETRY_PREFIX, retryTopicOf } from '../../message/topics.js'
import type { BrokerData } from '../../route/topic-route-data.js'
import { positive, whole } from '../arguments.js'
import { addHelpCommand } from '../help.js'
import { table, tableOr } from '../table.js'
import type { GroupTopicSettings } from '../../admin/groups/group-topic-settings.js'
import { grouped } from '../../format.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions, ReportGap } from './command.js'
import {
  addDefaultCommand,
  adminCommand,
  forEachBroker,
  changeCommand,
  confirm,
  onBrokers,
  show,
  watchOption,
  withAdmin,
  yesOption
} from './command.js'
import type { Attempts, GroupActivity } from './group-activity.js'
import { attemptsText, readActivity, readAttempts } from './group-activity.js'
import { listGroups } from './group-list.js'
import { type GroupReport, forEachGroup, lagLines, readGroup } from './lag.js'
import { countedRetries, inFlightOf, inFlightText, waitingFor } from './purge.js'
import { whereOf } from './topics.js'

interface Options extends AdminCommandOptions {
  readonly cluster?: string
  readonly broker?: string[]
  readonly all?: true
  readonly retries?: number
  readonly topics?: string[]
  readonly orderly?: boolean
  readonly enabled?: boolean
  /** False removes the limit. */
  readonly maxInFlight?: number | false
  readonly rateLimit?: number | false
  readonly liteParent?: string
  readonly liteMode?: string
  readonly keepOffsets?: true
}

const LIST_NOTES = `
ATTEMPTS is how often the connected members deliver a message that keeps
failing, and RETRIES is one less. "(group)" marks the group's own setting,
which applies unless a consumer sets its attempts. SKIPPED counts the messages
that the group's filter has passed over since the broker's start.`

const OVERRIDDEN = 'RETRIES does not apply to members that have their own ATTEMPTS'

/** `rocketmq-native groups` */
export function groupsCommand(terminal: Terminal): Command {
  const groups = new Command('groups')
    .summary('list, create, change and delete consumer groups')
    .description('Manages consumer groups.')
  addDefaultCommand(
    groups,
    adminCommand('ls', 'list consumer groups')
      .option('--all', 'include system groups')
      .option('-c, --cluster <name>', 'cluster name; needed if there are several')
      .addHelpText('after', LIST_NOTES)
      .action((options: Options) => list(terminal, options))
  )
  groups.addCommand(
    adminCommand('show', 'print members, subscriptions, lag and settings of a group')
      .argument('<group>')
      .addOption(watchOption())
      .action((group: string, options: Options) => describe(terminal, group, options))
  )
  groups.addCommand(
    settings(changeCommand('create', 'create a group'))
      .option('--lite-parent <topic>', 'make it a lite group of this topic, orderly by default')
      .action((group: string, options: Options) => create(terminal, group, options))
  )
  groups.addCommand(
    settings(changeCommand('update', 'change the given settings of a group')).action(
      (group: string, options: Options) => update(terminal, group, options)
    )
  )
  groups.addCommand(
    changeCommand('delete', 'delete a group, its offsets and its dead letters')
      .argument('<group>')
      .option('-c, --cluster <name>', 'cluster name; needed if there are several')
      .option('--keep-offsets', 'keep its offsets, so that a new group of this name resumes there')
      .addOption(yesOption())
      .action((group: string, options: Options) => remove(terminal, group, options))
  )
  addHelpCommand(groups)
  return groups
}

function settings(command: Command): Command {
  return onBrokers(command)
    .argument('<group>')
    .option(
      '--retries <n>',
      'retries before a message becomes a dead letter, unless the consumer sets maxReconsumeTimes',
      whole(0, 1_000_000)
    )
    .option('--topics <names>', 'the topics that it reads, with commas; their messages wait for it', text =>
      text.split(',').filter(name => name !== '')
    )
    .option('--orderly', 'mark the group as ordered (POP and gRPC consumers)')
    .option('--no-orderly', 'mark the group as unordered')
    .option('--enabled', 'allow the group to consume')
    .option('--no-enabled', 'stop deliveries to the group')
    .option(
      '--max-in-flight <n>',
      'messages that its POP and gRPC consumers may hold at a time, per broker',
      whole(1, 1_000_000)
    )
    .option('--no-max-in-flight', 'remove that limit')
    .option('--rate-limit <n>', 'deliveries per second to its POP and gRPC consumers, per broker: 50, 0.1', positive)
    .option('--no-rate-limit', 'remove that limit')
    .addOption(
      new Option('--lite-mode <mode>', 'how a lite group assigns lite topics to its members').choices([
        'shared',
        'exclusive',
        'wildcard'
      ])
    )
}

type ListedGroup = GroupConfig & GroupActivity

async function list(terminal: Terminal, options: Options): Promise<void> {
  await withAdmin(terminal, options, async admin => {
    const load = async (report: ReportGap): Promise<ListedGroup[]> => {
      let isComplete = true
      const configs = await listGroups(admin, options, line => {
        isComplete = false
        report(line)
      })
      // A broker that hangs would cost a timeout for every group.
      if (!isComplete) return configs
      const found = new Map<string, GroupActivity>()
      await forEachGroup(configs, async config => void found.set(config.group, await readActivity(admin, config)))
      return configs.map(config => ({ ...config, ...found.get(config.group) }))
    }
    await show(terminal, options, load, listLines)
  })
}

function listLines(groups: readonly ListedGroup[], width: number): string[] {
  // Otherwise RETRIES says it all.
  const hasOwnAttempts = groups.some(({ attempts }) => attempts?.some(({ setBy }) => setBy === 'consumer'))
  const columns: Column<ListedGroup>[] = [
    ['GROUP', ({ group }) => group],
    ...SWITCH_COLUMNS,
    ['RETRIES', retriesText],
    ...OPTIONAL_COLUMNS,
    ['ATTEMPTS', ({ attempts }) => (hasOwnAttempts ? attempts?.map(attemptsText).join(', ') || '?' : undefined)],
    ['SKIPPED', ({ skipped }) => (skipped ? grouped(skipped) : undefined)]
  ]
  return columnLines('no groups', columns, groups, width)
}

function retriesText({ attempts, retryMaxTimes }: ListedGroup): string {
  if (attempts === undefined) return grouped(retryMaxTimes)
  return attempts.map(({ count }) => (count === null ? 'unlimited' : grouped(count - 1))).join(', ') || '?'
}

/** A title, and the cell of a row. A column without any cell is left out. */
type Column<Row> = readonly [string, (row: Row) => string | undefined]

const SWITCH_COLUMNS: readonly Column<GroupConfig>[] = [
  ['ENABLED', ({ consumeEnable }) => (consumeEnable ? 'yes' : 'no')],
  ['ORDERLY', ({ consumeMessageOrderly }) => (consumeMessageOrderly ? 'yes' : 'no')]
]

const OPTIONAL_COLUMNS: readonly Column<GroupConfig>[] = [
  ['LIMITS', config => limitsText(config) || undefined],
  ['LITE PARENT', ({ liteParent }) => liteParent],
  ['LITE MODE', ({ liteParent, liteMode }) => liteParent && liteMode]
]

const BROKER_COLUMNS: readonly Column<BrokerGroupConfig>[] = [
  ['BROKER', ({ brokerName }) => brokerName],
  ...SWITCH_COLUMNS,
  ['RETRIES', ({ retryMaxTimes }) => grouped(retryMaxTimes)],
  ...OPTIONAL_COLUMNS
]

function columnLines<Row>(
  empty: string,
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  width: number
): string[] {
  const used = columns.filter(([, cell]) => rows.some(row => cell(row) !== undefined))
  const cells = rows.map(row => used.map(([, cell]) => cell(row) ?? '-'))
  const titles = used.map(([title]) => title)
  return tableOr(empty, titles, cells, width, { minor: ['ORDERLY', 'RETRIES'] })
}

type BrokerGroupConfig = GroupConfig & { readonly brokerName: string }

interface GroupDetails {
  readonly members: GroupMembers | null
  readonly lag: GroupReport
  readonly configs: readonly BrokerGroupConfig[]
  /** Of the members that respond, by client id. */
  readonly attempts: ReadonlyMap<string, Attempts>
}

async function describe(terminal: Terminal, group: string, options: Options): Promise<void> {
  await withAdmin(terminal, options, async admin => {
    const load = async (report: ReportGap): Promise<GroupDetails> => {
      const configs: BrokerGroupConfig[] = []
      const add = async ({ brokerName }: BrokerData, address: string): Promise<void> => {
        const config = await admin.groups.config(group, address)
        if (config !== undefined) configs.push({ brokerName, ...config })
      }
      const [members, lag] = await Promise.all([
        admin.groups.members(group),
        readGroup(admin, group),
        forEachBroker(admin, undefined, add, report)
      ])
      const [config] = configs.sort((a, b) => compareText(a.brokerName, b.brokerName))
      const attempts = members && config ? await readAttempts(admin, config, members) : new Map<string, Attempts>()
      return { members: members ?? null, lag, configs, attempts }
    }
    await show(terminal, options, load, ({ members, lag, configs, attempts }, width) => [
      ...(members === null
        ? [
            lag.queues.some(({ lite }) => lite)
              ? 'its members are unknown; "lite show" prints the subscribers of a name'
              : 'no members are connected'
          ]
        : memberLines(members, attempts, width)),
      '',
      ...lagLines(lag, width),
      '',
      ...columnLines('no broker has settings for this group', BROKER_COLUMNS, configs, width),
      ...([...attempts.values()].some(({ setBy }) => setBy === 'consumer') ? ['', OVERRIDDEN] : [])
    ])
  })
}

const CONSUMER_KINDS: Readonly<Record<string, string>> = {
  CONSUME_PASSIVELY: 'push consumers',
  CONSUME_ACTIVELY: 'pull consumers',
  CONSUME_POP: 'POP consumers'
}

function memberLines(
  { connections, subscriptions, consumeType, messageModel }: GroupMembers,
  attempts: ReadonlyMap<string, Attempts>,
  width: number
): string[] {
  return [
    ...table(
      ['MEMBER', 'ADDRESS', 'LANGUAGE', 'ATTEMPTS'],
      connections.map(({ clientId, clientAddr, language }) => [
        clientId,
        clientAddr,
        language,
        attemptsText(attempts.get(clientId))
      ]),
      width
    ),
    '',
    ...table(
      ['TOPIC', 'FILTER'],
      subscriptions.map(({ topic, subString }) => [topic, subString]),
      width
    ),
    '',
    `${consumeType}, ${messageModel}: ${CONSUMER_KINDS[consumeType] ?? 'consumers'} that ${messageModel === 'BROADCASTING' ? 'each get all messages' : 'share the messages'}`
  ]
}

function settingsOf(options: Options): GroupSettings & GroupLimitSettings & GroupTopicSettings & LiteGroupSettings {
  const { retries, topics, orderly, enabled, maxInFlight, rateLimit, liteParent, liteMode } = options
  const given: Record<string, unknown> = {
    retryMaxTimes: retries,
    topics,
    consumeMessageOrderly: orderly,
    consumeEnable: enabled,
    maxInFlight: maxInFlight === false ? null : maxInFlight,
    rateLimit: rateLimit === false ? null : rateLimit,
    liteParent,
    liteMode
  }
  return given
}

function limitNote({ maxInFlight, rateLimit }: Options): string {
  return maxInFlight || rateLimit
    ? '; each broker applies its limits to POP and gRPC consumers, not to those in pull mode'
    : ''
}

async function create(terminal: Terminal, group: string, options: Options): Promise<void> {
  await withAdmin(terminal, options, admin => admin.groups.create(group, settingsOf(options), whereOf(options)))
  terminal.printError(`group ${group} was created${limitNote(options)}`)
}

async function update(terminal: Terminal, group: string, options: Options): Promise<void> {
  const changes = settingsOf(options)
  if (Object.values(changes).every(value => value === undefined))
    throw new Error('no settings were given; --help lists them')
  await withAdmin(terminal, options, admin => admin.groups.update(group, changes, whereOf(options)))
  terminal.printError(`group ${group} was changed${limitNote(options)}`)
}

async function remove(terminal: Terminal, group: string, options: Options): Promise<void> {
  await withAdmin(terminal, options, async admin => {
    const [members, letters, { retries, inFlight }] = await Promise.all([
      admin.groups.members(group),
      admin.messages.countDeadLetters(group, { all: true }),
      countUnfinished(admin, group, options)
    ])
    const online = members === undefined ? '' : ` It has ${members.connections.length} connected members.`
    const also = retries === 0 ? '' : ` and ${countedRetries(retries)}`
    await confirm(
      terminal,
      `Delete group ${group} with ${grouped(letters)} dead letters${also}${inFlightText(inFlight)}?${online}`,
      options
    )
    await admin.groups.delete(group, { offsets: options.keepOffsets !== true, ...whereOf(options) })
    terminal.printError(
      `group ${group} was deleted${retries === 0 ? '' : `, with ${countedRetries(retries)}`}${inFlightText(inFlight)}`
    )
  })
}

/** POP retries go with the offsets, and the group's own retry topic goes unless brokers are named. */
async function countUnfinished(
  admin: Admin,
  group: string,
  options: Options
): Promise<{ retries: number; inFlight: number }> {
  const ownTopic = retryTopicOf(group)
  const isDeleted = (topic: string): boolean =>
    topic === ownTopic ? options.broker === undefined : topic.startsWith(RETRY_PREFIX) && options.keepOffsets !== true
  const queues = (await unlessRefused(admin.groups.lag(group, whereOf(options))))?.queues ?? []
  const due = queues.filter(({ queue }) => isDeleted(queue.topic)).reduce((sum, { lag }) => sum + lag.toNumber(), 0)
  const backingOff = isDeleted(ownTopic) ? await waitingFor(admin, ownTopic) : undefined
  const inFlight = options.keepOffsets
    ? 0
    : inFlightOf(queues.filter(({ queue }) => !queue.topic.startsWith(RETRY_PREFIX)))
  return { retries: due + (backingOff?.delayed ?? 0), inFlight }
}
