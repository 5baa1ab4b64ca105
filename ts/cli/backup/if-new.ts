/** `restore --if-new`, for a script or an init container that runs before every start of a node. */
import { type Command, Option } from 'commander'
import type { StartPlan } from '../../backup/first-start.js'
import type { Extent } from '../../backup/restore.js'
import { withAdmin } from '../admin/command.js'
import { hosts } from '../arguments.js'
import type { ConnectionFlags } from '../connection.js'
import type { Terminal } from '../terminal.js'

/** The flags that {@link addIfNewOptions} adds, and those that it uses. */
export interface IfNewFlags extends Partial<ConnectionFlags> {
  readonly data?: string
  readonly ifNew?: true
  readonly peers?: readonly string[]
  readonly node?: string
}

export function addIfNewOptions(command: Command): Command {
  return command
    .option(
      '--if-new',
      'with --data: succeed without a restore if the directory has data, or the cluster of --peers exists'
    )
    .addOption(
      new Option(
        '--peers <list>',
        'with --if-new: all nodes; if all are empty, the first gets the messages and the others the settings'
      ).argParser(hosts)
    )
    .option('--node <host>', "this node's entry in --peers")
}

/**
 * It is `all` without `--if-new`. Prints why there is nothing to restore.
 *
 * @throws Error if the flags do not fit together
 */
export async function extentOf(terminal: Terminal, flags: IfNewFlags): Promise<Extent | 'nothing'> {
  const { data, ifNew, peers, node } = flags
  if (ifNew === undefined) {
    if (peers !== undefined || node !== undefined) throw new Error('--peers and --node need --if-new')
    return 'all'
  }
  if (data === undefined) throw new Error('--if-new needs --data')
  switch (await plan(terminal, data, flags)) {
    case 'restoreAll':
      return 'all'
    case 'restoreSettings':
      return 'settings'
    case 'hasData':
      terminal.print(`${data} has data, so nothing was restored`)
      return 'nothing'
    case 'clusterExists':
      terminal.print(
        'the cluster exists, so nothing was restored: this node copies from its peers, once those have a master'
      )
      return 'nothing'
  }
}

async function plan(terminal: Terminal, data: string, flags: IfNewFlags): Promise<StartPlan> {
  const { planStart } = await import('../../backup/first-start.js')
  if (flags.peers === undefined && flags.node === undefined) return planStart(data, undefined)
  const { withDefaultPort } = await import('../../server/peers.js')
  const peers = (flags.peers ?? []).map(withDefaultPort)
  const node = withDefaultPort(flags.node ?? '')
  if (!peers.includes(node)) throw new Error('--node must be one of --peers')
  return withAdmin(terminal, { ...flags, nameServer: peers }, ({ requests }) =>
    planStart(data, { peers, node, requests, onWaiting: reason => terminal.printError(`waiting: ${reason}`) })
  )
}
