import { Command } from 'commander'
import { crowdedMasters } from '../../admin/failover/node-layout.js'
import type { ControllerCallOptions } from '../../admin/failover/replicas.js'
import { addresses, whole } from '../arguments.js'
import { size } from '../../format.js'
import { addHelpCommand } from '../help.js'
import { table } from '../table.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import {
  addDefaultCommand,
  adminCommand,
  changeCommand,
  confirm,
  show,
  watchOption,
  withAdmin,
  yesOption
} from './command.js'

interface Options extends AdminCommandOptions {
  readonly controllers?: readonly string[]
  readonly to?: string
}

/** `rocketmq-native replicas` */
export function replicasCommand(terminal: Terminal): Command {
  const command = new Command('replicas')
    .summary('show in-sync replicas, hand over the master role')
    .description('Shows and changes the replica groups of a cluster with automatic failover.')
    .helpOption('-h, --help', 'print this help')
  addDefaultCommand(
    command,
    adminCommand('ls', 'list replicas: role, state, lag')
      .addOption(watchOption())
      .action((options: Options) => list(terminal, options))
  )
  command.addCommand(
    changeCommand('hand-over', 'move the master role to an in-sync slave')
      .argument('<broker>', 'the broker name')
      .option('--to <replica>', 'id or address of the new master (default: any in sync)')
      .action((broker: string, options: Options) => handOver(terminal, broker, options))
  )
  command.addCommand(
    changeCommand('balance', 'spread the masters over the nodes again').action((options: Options) =>
      balance(terminal, options)
    )
  )
  command.addCommand(
    changeCommand('remove', 'remove a replica whose data is lost')
      .argument('<broker>', 'the broker name')
      .argument('<id>', 'the id of the replica', whole(1, Number.MAX_SAFE_INTEGER))
      .addOption(yesOption())
      .action((broker: string, id: number, options: Options) => remove(terminal, broker, id, options))
  )
  for (const each of command.commands)
    each.option('--controllers <list>', 'host:port;... (default: the name servers)', addresses)
  addHelpCommand(command)
  return command
}

async function list(terminal: Terminal, options: Options): Promise<void> {
  await withAdmin(terminal, options, admin =>
    show(
      terminal,
      options,
      async () => {
        const [groups, lag] = await Promise.all([admin.replicas.list(controllersOf(options)), admin.replicas.lag()])
        return groups.flatMap(({ brokerName, master, masterEpoch, replicas, noMasterCause, held }) =>
          replicas.map(replica => ({
            brokerName,
            masterEpoch,
            noMasterCause,
            held,
            ...replica,
            role: replica === master ? 'master' : replica.standby ? 'standby' : 'slave',
            lagBytes: replica.alive ? lag.get(replica.address) : undefined
          }))
        )
      },
      (replicas, width) => {
        if (replicas.length === 0) return ['no broker is registered with the controller']
        const rows = replicas.map(
          ({ brokerName, id, address, role, alive, inSync, lagBytes, masterEpoch, eligible }) => [
            brokerName,
            String(id),
            address,
            role,
            alive ? 'yes' : 'no',
            inSync ? 'yes' : 'no',
            lagBytes === undefined ? '-' : size(lagBytes),
            String(masterEpoch),
            eligible ? 'yes' : 'no'
          ]
        )
        const causes = replicas.flatMap(({ brokerName, noMasterCause }) =>
          noMasterCause === undefined ? [] : [`${brokerName} has no master: ${noMasterCause}`]
        )
        const waiting = replicas
          .filter(({ preferred, role, draining }) => preferred && role === 'slave' && !draining)
          .map(({ brokerName, id, held }) =>
            held
              ? `${brokerName} keeps its master after a hand-over; "replicas balance" moves it back to replica ${id}`
              : `${brokerName} moves back to replica ${id} once that has been healthy for a while`
          )
        const drained = replicas.filter(({ draining }) => draining).map(({ address }) => `${address} is being drained`)
        const head = ['BROKER', 'ID', 'ADDRESS', 'ROLE', 'ALIVE', 'IN SYNC', 'LAG', 'EPOCH', 'ELIGIBLE']
        return [
          ...table(head, rows, width, { minor: ['EPOCH', 'ELIGIBLE'] }),
          ...new Set(causes),
          ...drained,
          ...waiting
        ]
      }
    )
  )
}

async function handOver(terminal: Terminal, broker: string, options: Options): Promise<void> {
  const to = /^\d+$/.test(options.to ?? '') ? Number(options.to) : options.to
  const { master, replicas } = await withAdmin(terminal, options, admin =>
    admin.replicas.handOver(broker, { ...controllersOf(options), to })
  )
  terminal.printError(
    `${master?.address} is the master of ${broker}; ${replicas.filter(({ inSync }) => inSync).length} of ${replicas.length} replicas are in sync`
  )
}

async function balance(terminal: Terminal, options: Options): Promise<void> {
  await withAdmin(terminal, options, async ({ replicas }) => {
    const moved = await replicas.balance(controllersOf(options))
    for (const { brokerName, master } of moved) terminal.printError(`${master?.address} is the master of ${brokerName}`)
    const crowded = crowdedMasters(
      ...(await Promise.all([replicas.controllers(controllersOf(options)), replicas.list(controllersOf(options))]))
    )
    if (crowded !== undefined) terminal.printErrorWrapped(`warning: ${crowded.what}; ${crowded.remedy}`)
    else if (moved.length === 0) terminal.printError('no master has to move to a node that runs')
  })
}

async function remove(terminal: Terminal, broker: string, id: number, options: Options): Promise<void> {
  await withAdmin(terminal, options, async admin => {
    const { replicas } = await admin.replicas.get(broker, controllersOf(options))
    const isLast = replicas.every(each => !each.eligible || each.id === id)
    await confirm(
      terminal,
      `Remove replica ${id} of ${broker}?${isLast ? ' No other is known to have every message, so messages may be lost.' : ''}`,
      options
    )
    await admin.replicas.remove(broker, id, controllersOf(options))
    terminal.printError(`removed replica ${id} of ${broker}`)
  })
}

function controllersOf({ controllers }: Options): ControllerCallOptions {
  return { controllers }
}
