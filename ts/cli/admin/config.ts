import { type Command, Option } from 'commander'
import type { Admin } from '../../admin/admin.js'
import { printableSetting } from '../../admin/properties.js'
import { toError } from '../../errors.js'
import type { BrokerData } from '../../route/topic-route-data.js'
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
    .addOption(
      new Option('--replicas', 'with --set: on all replicas of the broker, except standbys').conflicts('nameServers')
    )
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

/** Settings are not replicated, so a change on one replica ends with its role. */
async function setOnBroker(admin: Admin, set: Settings, options: Options): Promise<void> {
  const broker = await theBroker(admin, options)
  const registered = async (): Promise<BrokerData | undefined> =>
    (await admin.brokers.list()).find(
      ({ brokerName, brokerAddrs }) => brokerName === broker || [...brokerAddrs.values()].includes(broker)
    )
  if (options.replicas) {
    const known = await registered()
    if (known === undefined) throw new Error(`no name server lists the broker ${broker}, so its replicas are unknown`)
    return setOnReplicas(admin, set, known)
  }
  await admin.brokers.updateConfig(broker, set)
  done(`${Object.keys(set).join(', ')} changed on ${broker}`)
  // A broker that is named by its address needs no name server, so only the warning depends on one.
  const known = await registered().catch(() => undefined)
  if (known !== undefined && known.brokerAddrs.size > 1)
    printErrorWrapped(`warning: the other replicas of ${known.brokerName} are unchanged; --replicas changes all`)
}

/** Changes as many as it can. @throws Error that names the others */
async function setOnReplicas(admin: Admin, set: Settings, { brokerName, brokerAddrs }: BrokerData): Promise<void> {
  // Name servers forget a replica that is down, but a controller does not.
  const isElected = (await admin.replicas.controllers()).some(({ brokerNames }) => brokerNames?.includes(brokerName))
  const replicas = isElected ? (await admin.replicas.get(brokerName)).replicas : []
  const failures: string[] = []
  for (const address of new Set([...brokerAddrs.values(), ...replicas.map(each => each.address)])) {
    try {
      // A standby often differs on purpose, such as by a longer retention.
      if ((await admin.brokers.config(address))['asyncLearner'] === 'true') {
        done(`the standby ${address} is left as it is; --broker ${address} changes it`)
        continue
      }
      await admin.brokers.updateConfig(address, set)
      done(`${Object.keys(set).join(', ')} changed on ${address}`)
    } catch (error) {
      failures.push(`${address}: ${toError(error).message}`)
    }
  }
  if (failures.length > 0) throw new Error(`some replicas of ${brokerName} may be unchanged: ${failures.join('; ')}`)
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
