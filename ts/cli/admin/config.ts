import { type Command, Option } from 'commander'
import type { Admin } from '../../admin/admin.js'
import { printableSetting } from '../../admin/requests/properties.js'
import { quoted } from '../../errors.js'
import type { BrokerData } from '../../route/topic-route-data.js'
import { pairs } from '../arguments.js'
import { noEffect } from '../ignored-words.js'
import { tableOr } from '../table.js'
import type { Terminal } from '../terminal.js'
import { warnOfOutdated } from './access-change.js'
import type { AdminCommandOptions, ReportGap } from './command.js'
import { adminCommand, show, withAdmin } from './command.js'

type Settings = Readonly<Record<string, string>>

interface Options extends AdminCommandOptions {
  readonly broker?: string
  readonly cluster?: string
  readonly nameServers?: true
  readonly set?: Settings
  readonly replicas?: true
}

const NOTES = `
Examples:
  rocketmq-native config                          all settings of the broker
  rocketmq-native config flushDisk reservedTime   names that contain either
  rocketmq-native config set fileReservedTime=48  change one for the cluster
  rocketmq-native config set brokerPermission=4 --broker broker-b
                                                  for the replicas of one broker`

const SET_USAGE = 'to change settings, write: rocketmq-native config set name=value [name=value ...]'

/** `rocketmq-native config` */
export function configCommand(terminal: Terminal): Command {
  const command = adminCommand('config', 'print or change settings of a running broker')
    .argument('[parts...]', 'only settings whose names contain one of these; or "set" and name=value')
    .option('-b, --broker <broker>', 'broker name, or the address of one replica')
    .addOption(new Option('-c, --cluster <name>', 'the cluster to change').conflicts(['broker', 'nameServers']))
    .option('--name-servers', 'the settings of the name servers instead')
    .option('--set <name=value>', 'change a setting; can be repeated', pairs)
    .addOption(
      new Option('--replicas', 'with an address as --broker, set for its other replicas too').conflicts('nameServers')
    )
  noEffect(command, ['--broker'], 'with --name-servers', ({ nameServers }: Options) => nameServers === true)
  noEffect(command, ['--cluster'], 'without a change', (options: Options) => !isChange(command.args, options))
  noEffect(command, ['--json'], 'on a change', (options: Options) => isChange(command.args, options))
  return command
    .addHelpText('after', NOTES)
    .action((words: readonly string[], options: Options) => run(terminal, words, options))
}

/** No setting has `=` in its name, and nobody who types `set` first is looking for `offset`. */
function isChange(words: readonly string[], { set }: Options): boolean {
  return set !== undefined || words[0] === 'set' || words.some(word => word.includes('='))
}

/** Those of `--set` and of the words. @throws Error if there is none, or a word is not `name=value` */
function changesOf(words: readonly string[], { set = {} }: Options): Settings {
  let changes = set
  for (const word of words[0] === 'set' ? words.slice(1) : words) {
    // As in `--set a=1 a`. The result names it anyway.
    if (Object.hasOwn(set, word)) continue
    // The word is not quoted, because it may be a password.
    if (word.indexOf('=') < 1) throw new Error(`an argument is not name=value, so nothing was changed; ${SET_USAGE}`)
    const earlier = changes
    changes = pairs(word, earlier)
    const twice = Object.keys(earlier).find(name => earlier[name] !== changes[name])
    if (twice !== undefined) throw new Error(`${twice} is given two values, so nothing was changed`)
  }
  if (Object.keys(changes).length === 0) throw new Error(SET_USAGE)
  return changes
}

async function run(terminal: Terminal, parts: readonly string[], options: Options): Promise<void> {
  const { nameServers } = options
  if (parts[0] === 'unset')
    throw new Error(
      `a setting cannot be unset that way; set it to its default, which for fileReservedTime is an empty value; ${SET_USAGE}`
    )
  const set = isChange(parts, options) ? changesOf(parts, options) : undefined
  if (options.replicas && set === undefined) throw new Error('--replicas needs --set')
  await withAdmin(terminal, options, async admin => {
    if (set !== undefined) {
      if (!nameServers) return setOnBrokers(terminal, admin, set, options)
      await admin.nameServers.updateConfig(set)
      return terminal.printError(`${Object.keys(set).join(', ')} changed on ${admin.nameServers.addresses.join(', ')}`)
    }
    const load = async (): Promise<Settings> => {
      if (!nameServers) return admin.brokers.config(await theBroker(admin, options))
      return [...(await admin.nameServers.config()).values()][0] ?? {}
    }
    const chosen = async (report: ReportGap): Promise<Settings> => {
      const all = Object.entries(await load()).sort(([a], [b]) => (a < b ? -1 : 1))
      for (const part of parts.filter(each => !all.some(([name]) => hasPart(name, [each]))))
        report(`warning: no setting has ${quoted(part)} in its name`)
      return Object.fromEntries(
        all.filter(([name]) => hasPart(name, parts)).map(([name, value]) => [name, printableSetting(name, value)])
      )
    }
    const sources = nameServers ? undefined : await admin.brokers.configSources(await theBroker(admin, options))
    await show(terminal, options, chosen, (settings, width) => {
      const rows = Object.entries(settings)
      if (sources === undefined) return tableOr('no such setting', ['SETTING', 'VALUE'], rows, width)
      const withSources = rows.map(([name, value]) => [name, value, sources[name] ?? 'default'])
      return tableOr('no such setting', ['SETTING', 'VALUE', 'FROM'], withSources, width)
    })
  })
}

async function setOnBrokers(terminal: Terminal, admin: Admin, set: Settings, options: Options): Promise<void> {
  const { broker, cluster, replicas } = options
  const names = Object.keys(set).join(', ')
  if (broker === undefined) {
    warnOfOutdated(terminal, await admin.cluster.updateSettings(set, { cluster }))
    return terminal.printError(`${names} changed for the cluster`)
  }
  const target = replicas ? (await registered(admin, broker))?.brokerName : broker
  if (target === undefined) throw new Error(`no name server lists the broker ${broker}, so its replicas are unknown`)
  warnOfOutdated(terminal, await admin.brokers.updateConfig(target, set))
  terminal.printError(`${names} changed on ${target}`)
}

/** @param broker a name or an address */
async function registered(admin: Admin, broker: string): Promise<BrokerData | undefined> {
  return (await admin.brokers.list()).find(
    ({ brokerName, brokerAddrs }) => brokerName === broker || [...brokerAddrs.values()].includes(broker)
  )
}

function hasPart(name: string, parts: readonly string[]): boolean {
  return parts.length === 0 || parts.some(part => name.toLowerCase().includes(part.toLowerCase()))
}

/** The broker that was named, or the only one. */
async function theBroker(admin: Admin, { broker }: Options): Promise<string> {
  if (broker !== undefined) return broker
  const names = (await admin.brokers.list()).map(({ brokerName }) => brokerName)
  if (names.length === 1) return names[0]!
  throw new Error(names.length === 0 ? 'no broker is registered' : `choose a broker with --broker: ${names.join(', ')}`)
}
