import { Command, InvalidArgumentError } from 'commander'
import type { Admin } from '../../admin/admin.js'
import { addressOf } from '../../admin/servers/broker-address.js'
import { orIfUnsupported, unlessRefused } from '../../admin/requests/requests.js'
import type { TopicStorage } from '../../admin/topics/retention.js'
import type { TopicConfig, TopicSettings } from '../../admin/topics/topic-settings.js'
import type { TopicStats } from '../../admin/topics/topics.js'
import { priorityOfQueue } from '../../route/priority.js'
import type { BrokerData } from '../../route/topic-route-data.js'
import { PermName } from '../../route/topic-route-data.js'
import { spanMs, whole } from '../arguments.js'
import { addHelpCommand } from '../help.js'
import { noEffect } from '../ignored-words.js'
import { table, tableOr } from '../table.js'
import { exactSpan, grouped, size } from '../../format.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions, ReportGap } from './command.js'
import {
  addDefaultCommand,
  adminCommand,
  forEachBroker,
  changeCommand,
  clock,
  confirm,
  onBrokers,
  show,
  watchOption,
  withAdmin,
  yesOption
} from './command.js'
import type { QueueChangeOptions } from '../../admin/topics/key-order.js'
import type { PurgeFlags } from './purge.js'
import { confirmAndPurge, inFlightOf, inFlightText, withPurgeFlags, waitingFor, waitingText } from './purge.js'
import { changeRetention, retentionOf } from './retention.js'

interface Options extends AdminCommandOptions {
  readonly cluster?: string
  readonly broker?: string[]
  readonly all?: true
  readonly queues?: number
  readonly readQueues?: number
  readonly writeQueues?: number
  readonly perm?: number
  readonly order?: true
  readonly static?: true
  readonly force?: true
  readonly type?: string
  readonly retention?: number | 'default'
  readonly liteExpiration?: number | 'never'
}

/** `rocketmq-native topics` */
export function topicsCommand(terminal: Terminal): Command {
  const topics = new Command('topics')
    .summary('list, create, change, purge and delete topics')
    .description('Manages topics.')
  addDefaultCommand(
    topics,
    adminCommand('ls', 'list topics')
      .option('--all', 'include retry, dead-letter and system topics')
      .option('-c, --cluster <name>', 'only the topics of this cluster')
      .action((options: Options) => list(terminal, options))
  )
  topics.addCommand(
    adminCommand('show', 'print settings, size and queues of a topic')
      .argument('<topic>')
      .addOption(watchOption())
      .action((topic: string, options: Options) => describe(terminal, topic, options))
  )
  topics.addCommand(
    settings(changeCommand('create', 'create a topic')).action((topic: string, options: Options) =>
      create(terminal, topic, options)
    )
  )
  topics.addCommand(
    settings(changeCommand('update', 'change the given settings of a topic'))
      .addOption(yesOption())
      .action((topic: string, options: Options) => update(terminal, topic, options))
  )
  topics.addCommand(
    withPurgeFlags(adminCommand('purge', 'drop the messages of a topic up to a time').argument('<topic>'))
      .option('--include-waiting', 'also drop its delayed messages and retries')
      .action((topic: string, flags: PurgeFlags) => purge(terminal, topic, flags))
  )
  topics.addCommand(
    changeCommand('delete', 'delete a topic with its messages')
      .argument('<topic>')
      .option('-c, --cluster <name>', 'only from this cluster')
      .addOption(yesOption())
      .action((topic: string, options: Options) => remove(terminal, topic, options))
  )
  addHelpCommand(topics)
  return topics
}

function settings(command: Command): Command {
  command
    .argument('<topic>')
    .option('-q, --queues <n>', 'queues on each broker, for reading and writing', whole(1, 65_535))
    .option('-r, --read-queues <n>', 'queues that consumers read', whole(1, 65_535))
    .option('-w, --write-queues <n>', 'queues that producers write to', whole(1, 65_535))
    .option('-p, --perm <perm>', 'rw, r or w', permOf)
    .option('--static', 'a static topic: --queues is the total across brokers, and can only increase')
    .option('--force', 'change queues even while an orderly group is behind')
    .option('--order', 'pin the queue list on the name servers, for ordered messages')
    .option(
      '--type <type>',
      'message type: NORMAL, FIFO, DELAY, TRANSACTION, PRIORITY, MIXED, or LITE for a parent of lite topics'
    )
    .option('--retention <duration>', 'how long messages are kept: 6h, 90d, or default', retentionOf)
    .option(
      '--lite-expiration <duration>',
      'remove a lite topic this long after its last message: 30m, 7d, or never',
      expirationOf
    )
  return noEffect(onBrokers(command), ['--queues'], 'with both --read-queues and --write-queues', hasBothCounts)
}

function expirationOf(text: string): number | 'never' {
  if (text === 'never') return text
  const ms = spanMs(text) ?? 0
  if (ms > 0 && ms % 60_000 === 0 && ms <= 30 * 86_400_000) return ms
  throw new InvalidArgumentError('It must be whole minutes from 1m to 30d, or never.')
}

function permOf(text: string): number {
  const perm = { rw: 6, wr: 6, r: 4, w: 2, 6: 6, 4: 4, 2: 2 }[text.toLowerCase()]
  if (perm === undefined) throw new InvalidArgumentError('It must be rw, r or w.')
  return perm
}

/** `RW`, `R` or `W`. */
export function permText(perm: number): string {
  return `${(perm & PermName.READ) === 0 ? '' : 'R'}${(perm & PermName.WRITE) === 0 ? '' : 'W'}` || '-'
}

function hasBothCounts({ readQueues, writeQueues }: Options): boolean {
  return readQueues !== undefined && writeQueues !== undefined
}

async function list(terminal: Terminal, options: Options): Promise<void> {
  await withAdmin(terminal, options, async admin => {
    const load = async (report: ReportGap): Promise<ListedTopic[]> => {
      const names = await admin.topics.list({ cluster: options.cluster, all: options.all === true })
      const found = new Map<string, [BrokerData, TopicConfig][]>(names.map(name => [name, []]))
      const add = async (data: BrokerData, address: string): Promise<void> => {
        for await (const config of admin.topics.configs(address)) found.get(config.topic)?.push([data, config])
      }
      await forEachBroker(admin, options.cluster, add, report)
      return [...found].map(([topic, places]) => ({
        topic,
        readQueueNums: sum(places, ({ readQueueNums }) => readQueueNums),
        writeQueueNums: sum(places, ({ writeQueueNums }) => writeQueueNums),
        perm: places.reduce((all, [, { perm }]) => all | perm, 0),
        type: places[0]?.[1].attributes['message.type'] ?? null,
        brokers: places.map(([{ brokerName }]) => brokerName).sort()
      }))
    }
    await show(terminal, options, load, (topics, width) => {
      const rows = topics.map(({ topic, readQueueNums, writeQueueNums, perm, type, brokers }) => {
        const queues =
          readQueueNums === writeQueueNums ? grouped(readQueueNums) : `${readQueueNums}r ${writeQueueNums}w`
        return [topic, queues, permText(perm), type ?? '-', brokers.join(', ')]
      })
      return tableOr('no topics', ['TOPIC', 'QUEUES', 'PERM', 'TYPE', 'BROKERS'], rows, width, { minor: ['BROKERS'] })
    })
  })
}

interface ListedTopic {
  readonly topic: string
  readonly readQueueNums: number
  readonly writeQueueNums: number
  readonly perm: number
  readonly type: string | null
  readonly brokers: readonly string[]
}

function sum(places: readonly [BrokerData, TopicConfig][], count: (config: TopicConfig) => number): number {
  return places.reduce((total, [, config]) => total + count(config), 0)
}

interface TopicDetails extends TopicStats {
  readonly queues: readonly (TopicStats['queues'][number] & { readonly priority: number | undefined })[]
  readonly configs: readonly (TopicConfig & { brokerName: string })[]
  readonly groups: readonly string[]
  readonly storage: TopicStorage | null
}

function configsOf(admin: Admin, topic: string, brokers: readonly BrokerData[]): Promise<TopicDetails['configs']> {
  return Promise.all(
    brokers.map(async data => ({ brokerName: data.brokerName, ...(await admin.topics.config(topic, addressOf(data))) }))
  )
}

async function describe(terminal: Terminal, topic: string, options: Options): Promise<void> {
  await withAdmin(terminal, options, async admin => {
    const load = async (): Promise<TopicDetails> => {
      const route = await admin.topics.wholeRoute(topic)
      const [stats, storage, groups, configs] = await Promise.all([
        admin.topics.stats(topic),
        orIfUnsupported<TopicStorage | null>(admin.topics.storage(topic), async () => null),
        admin.topics.groups(topic),
        configsOf(admin, topic, route.brokerDatas)
      ])
      const queues = stats.queues.map(each => ({ ...each, priority: priorityOfQueue(each.queue, route) }))
      return { configs, groups, storage, ...stats, queues }
    }
    await show(terminal, options, load, ({ configs, groups, storage, queues, putTps }, width) => [
      ...table(
        ['BROKER', 'READ', 'WRITE', 'PERM', 'ATTRIBUTES'],
        configs.map(({ brokerName, readQueueNums, writeQueueNums, perm, order, attributes }) => {
          const more = Object.entries(attributes).map(([name, value]) => `${name}=${value}`)
          const all = [...(order ? ['order'] : []), ...more].join(' ') || '-'
          return [brokerName, String(readQueueNums), String(writeQueueNums), permText(perm), all]
        }),
        width
      ),
      '',
      ...(storage === null ? [] : [...storageTable(storage, width), '']),
      ...queueTable(queues, width),
      '',
      `${putTps.toFixed(1)} messages/s; groups: ${groups.join(', ') || 'none'}`
    ])
  })
}

function queueTable(queues: TopicDetails['queues'], width: number): string[] {
  const hasPriorities = queues.some(({ priority }) => priority !== undefined)
  const rows = queues.map(({ queue, priority, minOffset, maxOffset, lastUpdateTimestamp }) => [
    queue.brokerName,
    String(queue.queueId),
    ...(hasPriorities ? [String(priority ?? '-')] : []),
    ...[minOffset, maxOffset, maxOffset.sub(minOffset)].map(offset => grouped(offset.toNumber())),
    clock(lastUpdateTimestamp)
  ])
  const heading = ['QUEUE', 'ID', ...(hasPriorities ? ['PRIORITY'] : []), 'OLDEST', 'NEXT', 'MESSAGES', 'LAST STORED']
  return table(heading, rows, width)
}

const RETENTION_SOURCES = { topic: '', deadLetters: ' (dead letters)', retries: ' (retries)', log: ' (broker)' }

function storageTable({ brokers }: TopicStorage, width: number): string[] {
  const rows = brokers.map(({ brokerName, retentionMs, retentionSource, oldestTimestamp, bytes, archivedBytes }) => [
    brokerName,
    exactSpan(retentionMs) + RETENTION_SOURCES[retentionSource],
    clock(oldestTimestamp),
    size(bytes),
    size(archivedBytes)
  ])
  return table(['BROKER', 'RETENTION', 'OLDEST MESSAGE', 'SIZE', 'ARCHIVED'], rows, width)
}

function settingsOf({
  queues,
  readQueues,
  writeQueues,
  perm,
  order,
  type,
  retention,
  liteExpiration
}: Options): TopicSettings {
  const given: Record<string, unknown> = {
    readQueueNums: readQueues ?? queues,
    writeQueueNums: writeQueues ?? queues,
    perm,
    order,
    retentionMs: retention === 'default' ? null : retention,
    liteExpirationMs: liteExpiration === 'never' ? null : liteExpiration,
    attributes: type === undefined ? undefined : { 'message.type': type.toUpperCase() }
  }
  return given
}

function changeOf(options: Options): QueueChangeOptions {
  return { ...whereOf(options), force: options.force }
}

async function create(terminal: Terminal, topic: string, options: Options): Promise<void> {
  if (options.static) return putStatic(terminal, topic, options)
  await withAdmin(terminal, options, admin => admin.topics.create(topic, settingsOf(options), changeOf(options)))
  terminal.printError(`topic ${topic} was created`)
}

async function putStatic(terminal: Terminal, topic: string, options: Options): Promise<void> {
  const { queues } = options
  if (queues === undefined) throw new Error('a static topic needs --queues')
  const { readQueues, writeQueues, perm, order, type, retention, liteExpiration } = options
  if ((readQueues ?? writeQueues ?? perm ?? order ?? type ?? retention ?? liteExpiration) !== undefined)
    throw new Error('a static topic accepts only --queues')
  await withAdmin(terminal, options, admin => admin.topics.putStatic(topic, queues, changeOf(options)))
  terminal.printError(`topic ${topic} has ${queues} queues`)
}

async function update(terminal: Terminal, topic: string, options: Options): Promise<void> {
  if (options.static) return putStatic(terminal, topic, options)
  const changes = settingsOf(options)
  if (Object.values(changes).every(value => value === undefined))
    throw new Error('no settings were given; --help lists them')
  const { retentionMs } = changes
  if (retentionMs !== undefined) {
    return withAdmin(terminal, options, admin =>
      changeRetention(terminal, admin, topic, { ...changes, retentionMs }, changeOf(options), options)
    )
  }
  await withAdmin(terminal, options, admin => admin.topics.update(topic, changes, changeOf(options)))
  terminal.printError(`topic ${topic} was changed`)
}

async function purge(terminal: Terminal, topic: string, flags: PurgeFlags): Promise<void> {
  await withAdmin(terminal, flags, admin =>
    confirmAndPurge(terminal, options => admin.topics.purge(topic, options), 'message', `topic ${topic}`, flags)
  )
}

async function remove(terminal: Terminal, topic: string, options: Options): Promise<void> {
  await withAdmin(terminal, options, async admin => {
    const { queues } = await admin.topics.stats(topic)
    const waiting = await waitingFor(admin, topic)
    const messages = queues.reduce((count, { minOffset, maxOffset }) => count + maxOffset.sub(minOffset).toNumber(), 0)
    const also = waiting === undefined ? '' : `, ${waitingText(waiting)}`
    const inFlight = inFlightText(await countInFlight(admin, topic))
    await confirm(terminal, `Delete topic ${topic} with ${grouped(messages)} messages${also}${inFlight}?`, options)
    await admin.topics.delete(topic, { cluster: options.cluster })
    terminal.printError(
      `topic ${topic} was deleted${waiting === undefined ? '' : `, with ${waitingText(waiting)}`}${inFlight}`
    )
  })
}

async function countInFlight(admin: Admin, topic: string): Promise<number> {
  let count = 0
  for (const group of (await unlessRefused(admin.topics.groups(topic))) ?? []) {
    const lag = await unlessRefused(admin.groups.lag(group, { topic }))
    count += inFlightOf(lag?.queues.filter(({ queue }) => queue.topic === topic) ?? [])
  }
  return count
}

/** Which brokers the options `--cluster` and `--broker` mean. */
export function whereOf({ cluster, broker }: { readonly cluster?: string; readonly broker?: string[] }): {
  cluster?: string | undefined
  brokers?: string[] | undefined
} {
  return { cluster, brokers: broker }
}
