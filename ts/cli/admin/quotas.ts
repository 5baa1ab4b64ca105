import { Command, InvalidArgumentError, Option } from 'commander'
import type { Quota, QuotaName, QuotaSubject, QuotaUsage, WhenFull } from '../../admin/cluster-state/quota-settings.js'
import { QUOTA_NAMES } from '../../admin/cluster-state/quota-settings.js'
import type { BrokerChoice } from '../../admin/requests/requests.js'
import { quotaAmount, quotaState, quotaSubject } from '../../format.js'
import { nonBlank } from '../arguments.js'
import { addHelpCommand } from '../help.js'
import { tableOr } from '../table.js'
import type { Terminal } from '../terminal.js'
import { warnOfOutdated } from './access-change.js'
import type { AdminCommandOptions, BrokerFlags } from './command.js'
import {
  addDefaultCommand,
  adminCommand,
  changeCommand,
  confirm,
  onBrokers,
  show,
  warnOfMissingTopic,
  watchOption,
  withAdmin,
  yesOption
} from './command.js'

interface Options extends AdminCommandOptions, BrokerFlags {
  readonly user?: string
  readonly default?: true
  readonly topic?: string
}

type SetOptions = Options &
  Partial<Record<QuotaName, number | 'none'>> & { readonly whenFull?: 'refuse' | 'drop-oldest' }

const LIMITS: Readonly<Record<QuotaName, string>> = {
  sendMessagesPerSecond: 'user or topic: messages sent',
  sendBytesPerSecond: 'user or topic: bytes sent',
  readBytesPerSecond: 'user: bytes read',
  maxConnections: 'user: connections to a broker',
  maxTopics: 'user: topics that it creates',
  maxGroups: 'user: groups that it creates',
  maxSchedules: 'user: schedules that it creates',
  maxBytes: 'topic: stored bytes'
}
const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB']

const EXAMPLES = `
A limit that is not named stays as it is. "none" removes one, and "unlimited"
exempts a user from the default. Bytes may end in KiB, MiB, GiB or TiB.

Examples:
  rocketmq-native quotas set --default --send-bytes-per-second 10MiB
  rocketmq-native quotas set --user shop --max-topics 20
  rocketmq-native quotas set -t Clicks --max-bytes 5GiB --when-full drop-oldest`

/** `rocketmq-native quotas` */
export function quotasCommand(terminal: Terminal): Command {
  const quotas = new Command('quotas')
    .summary('limit the rates and sizes of users and topics')
    .description('Lists, sets and deletes the quotas of users and topics, and shows their use.')
  addDefaultCommand(
    quotas,
    onBrokers(adminCommand('list', 'list the quotas that are set')).action((options: Options) =>
      list(terminal, options)
    )
  )
  quotas.addCommand(
    onBrokers(adminCommand('usage', 'show the use of each limit, and who is slowed'))
      .addOption(watchOption())
      .action((options: Options) => usage(terminal, options))
  )
  const setCommand = withSubject(changeCommand('set', 'set or remove limits'))
  for (const name of QUOTA_NAMES) {
    const isBytes = name.includes('Bytes')
    const flag = name.replaceAll(/[A-Z]/g, letter => `-${letter.toLowerCase()}`)
    setCommand.option(`--${flag} <${isBytes ? 'size' : 'n'}>`, LIMITS[name], text => limitOf(text, isBytes))
  }
  quotas.addCommand(
    setCommand
      .addOption(new Option('--when-full <action>', 'topic: what to do then').choices(['refuse', 'drop-oldest']))
      .addOption(yesOption())
      .addHelpText('after', EXAMPLES)
      .action((options: SetOptions) => set(terminal, options))
  )
  quotas.addCommand(
    withSubject(changeCommand('delete', 'remove all limits of a quota')).action((options: Options) =>
      remove(terminal, options)
    )
  )
  addHelpCommand(quotas)
  return quotas
}

function withSubject(command: Command): Command {
  return onBrokers(command)
    .addOption(new Option('--user <name>', 'for this user').argParser(nonBlank).conflicts(['default', 'topic']))
    .addOption(new Option('--default', 'for every user').conflicts('topic'))
    .option('-t, --topic <topic>', 'for this topic', nonBlank)
}

function limitOf(text: string, isBytes: boolean): number | 'none' {
  if (text === 'none') return text
  if (text === 'unlimited') return Infinity
  const [, digits, unit = 'B'] = (isBytes ? /^(\d+(?:\.\d+)?) ?([KMGT]iB|B)?$/ : /^(\d+)$/).exec(text) ?? []
  if (digits !== undefined) return Math.round(Number(digits) * 1024 ** UNITS.indexOf(unit))
  const example = isBytes ? 'a size such as 500, 64KiB, 10MiB or 1.5GiB' : 'a whole number'
  throw new InvalidArgumentError(`It must be ${example}, none or unlimited.`)
}

function subjectOf({ user, topic, default: isDefault }: Options): QuotaSubject {
  if (user !== undefined) return { user }
  if (topic !== undefined) return { topic }
  if (isDefault) return { defaultUser: true }
  throw new Error('name whom the quota is for, with --user, --topic or --default')
}

function where({ cluster, broker }: Options): BrokerChoice {
  return { cluster, brokers: broker }
}

// JSON has no Infinity.
const forJson = (quota: Quota): Quota =>
  Object.assign({ ...quota }, ...QUOTA_NAMES.map(name => quota[name] === Infinity && { [name]: 'unlimited' }))

async function list(terminal: Terminal, options: Options): Promise<void> {
  await withAdmin(terminal, options, admin =>
    show(
      terminal,
      options,
      async () => (await admin.quotas.list(where(options))).map(quota => (options.json ? forJson(quota) : quota)),
      quotaLines
    )
  )
}

function quotaLines(quotas: readonly Quota[], width: number): string[] {
  const rows = quotas.flatMap(quota =>
    QUOTA_NAMES.filter(name => quota[name] !== undefined).map(name => [
      quotaSubject(quota.subject),
      name,
      quotaAmount(name, quota[name]!) +
        (name === 'maxBytes' && quota.whenFull === 'dropOldest' ? ', drops oldest' : ''),
      quota.brokers.join(', ')
    ])
  )
  return tableOr('no quotas', ['FOR', 'QUOTA', 'LIMIT', 'BROKERS'], rows, width, { whole: 'QUOTA' })
}

async function usage(terminal: Terminal, options: Options): Promise<void> {
  await withAdmin(terminal, options, admin =>
    show(terminal, options, () => admin.quotas.usage(where(options)), usageLines)
  )
}

function usageLines(all: readonly QuotaUsage[], width: number): string[] {
  const rows = all.map(each => [
    quotaSubject(each.subject),
    each.quota,
    quotaAmount(each.quota, each.used),
    quotaAmount(each.quota, each.limit),
    quotaState(each),
    each.brokerName
  ])
  return tableOr('no quota is in use', ['FOR', 'QUOTA', 'USED', 'LIMIT', 'STATE', 'BROKER'], rows, width, {
    whole: 'QUOTA'
  })
}

async function set(terminal: Terminal, options: SetOptions): Promise<void> {
  const subject = subjectOf(options)
  const limits = Object.fromEntries(QUOTA_NAMES.map(name => [name, options[name] === 'none' ? null : options[name]]))
  const whenFull: WhenFull | undefined = options.whenFull === 'drop-oldest' ? 'dropOldest' : options.whenFull
  await withAdmin(terminal, options, async admin => {
    const { topic, maxBytes } = options
    if (topic !== undefined && (whenFull ?? maxBytes) !== undefined && whenFull !== 'refuse' && maxBytes !== 'none') {
      const before = (await admin.quotas.list(where(options))).filter(
        each => 'topic' in each.subject && each.subject.topic === topic
      )
      if (whenFull === 'dropOldest' || before.some(each => each.whenFull === 'dropOldest'))
        await confirm(
          terminal,
          `Drop the oldest messages of topic ${topic} whenever it is above its size, read or not?`,
          options
        )
    }
    warnOfOutdated(terminal, await admin.quotas.set(subject, { ...limits, whenFull }, where(options)))
    if (topic !== undefined) await warnOfMissingTopic(terminal, admin, topic)
  })
  terminal.printError(`the quota of ${quotaSubject(subject)} was set`)
}

async function remove(terminal: Terminal, options: Options): Promise<void> {
  const subject = subjectOf(options)
  warnOfOutdated(terminal, await withAdmin(terminal, options, admin => admin.quotas.delete(subject, where(options))))
  terminal.printError(`${quotaSubject(subject)} has no quota of its own now`)
}
