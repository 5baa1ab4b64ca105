import { type Command, Option } from 'commander'
import type { Admin } from '../../admin/admin.js'
import { printableSetting } from '../../admin/requests/properties.js'
import type { BrokerData } from '../../route/topic-route-data.js'
import { pairs } from '../arguments.js'
import { tableOr } from '../table.js'
import type { Terminal } from '../terminal.js'
import { warnOfOutdated } from './access-change.js'
import type { AdminCommandOptions } from './command.js'
import { adminCommand, show, withAdmin } from './command.js'

type Settings = Readonly<Record<string, string>>

interface Options extends AdminCommandOptions {
  readonly broker?: string
  readonly nameServers?: true
  readonly set?: Settings
  readonly replicas?: true
}

const NOTES = `
Examples:
  rocketmq-native config                            all settings of the broker
  rocketmq-native config flushDisk reservedTime     only names that contain one of these
  rocketmq-native config --set fileReservedTime=48  change one while the broker runs
  rocketmq-native config --replicas --set fileReservedTime=720
                                                    the same for the whole cluster`

/** `rocketmq-native config` */
export function configCommand(terminal: Terminal): Command {
  return adminCommand('config', 'print or change settings of a running broker')
    .argument('[parts...]', 'only settings whose names contain one of these')
    .option('-b, --broker <broker>', 'broker name or address; needed if there are several')
    .option('--name-servers', 'the settings of the name servers instead')
    .option('--set <name=value>', 'change a setting; can be repeated', pairs)
    .addOption(
      new Option('--replicas', 'with --set: for the cluster, or all replicas of --broker').conflicts('nameServers')
    )
    .addHelpText('after', NOTES)
    .action((parts: readonly string[], options: Options) => run(terminal, parts, options))
}

async function run(terminal: Terminal, parts: readonly string[], options: Options): Promise<void> {
  const { set, nameServers } = options
  if (options.replicas && set === undefined) throw new Error('--replicas needs --set')
  await withAdmin(terminal, options, async admin => {
    if (set !== undefined) {
      if (options.replicas) return setForCluster(terminal, admin, set, options)
      if (!nameServers) return setOnBroker(terminal, admin, set, options)
      await admin.nameServers.updateConfig(set)
      return terminal.printError(`${Object.keys(set).join(', ')} changed on ${admin.nameServers.addresses.join(', ')}`)
    }
    const load = async (): Promise<Settings> => {
      if (!nameServers) return admin.brokers.config(await theBroker(admin, options))
      return [...(await admin.nameServers.config()).values()][0] ?? {}
    }
    const chosen = async (): Promise<Settings> => {
      const all = Object.entries(await load()).sort(([a], [b]) => (a < b ? -1 : 1))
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

async function setOnBroker(terminal: Terminal, admin: Admin, set: Settings, options: Options): Promise<void> {
  const broker = await theBroker(admin, options)
  await admin.brokers.updateConfig(broker, set)
  terminal.printError(`${Object.keys(set).join(', ')} changed on ${broker}`)
  // A broker that is named by its address needs no name server, so only the warning depends on one.
  const known = await registered(admin, broker).catch(() => undefined)
  if (known !== undefined && known.brokerAddrs.size > 1)
    terminal.printErrorWrapped(
      `warning: the other replicas of ${known.brokerName} are unchanged; --replicas changes all`
    )
}

async function setForCluster(terminal: Terminal, admin: Admin, set: Settings, options: Options): Promise<void> {
  const known = options.broker === undefined ? undefined : await registered(admin, options.broker)
  if (options.broker !== undefined && known === undefined)
    throw new Error(`no name server lists the broker ${options.broker}, so its replicas are unknown`)
  const broker = known?.brokerName
  warnOfOutdated(terminal, await admin.cluster.updateSettings(set, { broker }))
  terminal.printError(
    `${Object.keys(set).join(', ')} changed for ${broker === undefined ? 'the cluster' : `the replicas of ${broker}`}`
  )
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
