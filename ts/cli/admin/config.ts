import { type Command, Option } from 'commander'
import type { Admin } from '../../admin/admin.js'
import { printableSetting } from '../../admin/properties.js'
import { pairs } from '../arguments.js'
import { tableOr } from '../table.js'
import { printErrorWrapped } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import { adminCommand, done, show, withAdmin } from './command.js'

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
  rocketmq-native config --set fileReservedTime=48  change one while the broker runs`

/** `rocketmq-native config` */
export function configCommand(): Command {
  return adminCommand('config', 'print or change settings of a running broker')
    .argument('[parts...]', 'only settings whose names contain one of these')
    .option('-b, --broker <broker>', 'broker name or address; needed if there are several')
    .option('--name-servers', 'the settings of the name servers instead')
    .option('--set <name=value>', 'change a setting; can be repeated', pairs)
    .addOption(new Option('--replicas', 'with --set: on all replicas of the broker').conflicts('nameServers'))
    .addHelpText('after', NOTES)
    .action(run)
}

async function run(parts: readonly string[], options: Options): Promise<void> {
  const { set, nameServers } = options
  if (options.replicas && set === undefined) throw new Error('--replicas needs --set')
  await withAdmin(options, async admin => {
    if (set !== undefined) {
      if (!nameServers) return setOnBroker(admin, set, options)
      await admin.nameServers.updateConfig(set)
      return done(`${Object.keys(set).join(', ')} changed on ${admin.nameServers.addresses.join(', ')}`)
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
    await show(options, chosen, (settings, width) =>
      tableOr('no such setting', ['SETTING', 'VALUE'], Object.entries(settings), width)
    )
  })
}

/** Settings are not replicated, so a change on the master alone ends with its role. */
async function setOnBroker(admin: Admin, set: Settings, options: Options): Promise<void> {
  const broker = await theBroker(admin, options)
  const named = (await admin.brokers.list()).find(({ brokerName }) => brokerName === broker)
  const addresses = [...(named?.brokerAddrs.values() ?? [])]
  if (options.replicas && named === undefined)
    throw new Error(`--replicas needs the name of a registered broker, not ${broker}`)
  for (const target of options.replicas ? addresses : [broker]) {
    await admin.brokers.updateConfig(target, set)
    done(`${Object.keys(set).join(', ')} changed on ${target}`)
  }
  if (!options.replicas && addresses.length > 1)
    printErrorWrapped(
      `warning: the slaves of ${broker} are unchanged, so a failover undoes this; repeat it with --replicas`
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
