import { Command } from 'commander'
import type { Admin } from '../../admin/admin.js'
import type { PeerProgress } from '../../admin/failover/peer-progress.js'
import type { RecoveryPlan } from '../../admin/failover/peer-recovery.js'
import type { PeerChangeOptions } from '../../admin/failover/peers.js'
import { grouped, size } from '../../format.js'
import { duration, hosts } from '../arguments.js'
import { addHelpCommand } from '../help.js'
import { noEffect } from '../ignored-words.js'
import { ProgressBar } from '../progress-bar.js'
import { table } from '../table.js'
import { type Terminal, wrapped } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import {
  addDefaultCommand,
  adminCommand,
  changeCommand,
  clock,
  confirm,
  show,
  watchOption,
  withAdmin,
  yesOption
} from './command.js'

interface Options extends AdminCommandOptions {
  /** In milliseconds. */
  readonly timeout?: number
  readonly dryRun?: true
}

/** Without a terminal, the bytes left are printed this often. */
const REPORT_MS = 5_000
/** The limit of Node's timers. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1

const NOTES = `
A node is named by host or host:port of its name server, as in --peers. A change
says when to start or stop a node. Interrupt it at any time, and run it again to
continue. Only "recover" differs, once the cluster has its new id: see its help.`

const RECOVERY_NOTES = `
If it is interrupted before the cluster has its new id, run it again. After
that, wait until "replicas" shows the survivor's replicas as alive, and run
"replicas remove" on the lost ones.`

const RUN_AGAIN = 'run it again to continue'
const FINISH_RECOVERY =
  'run "replicas remove" on the lost replicas that "replicas" still lists, once it shows the survivor\'s as alive'

/** `rocketmq-native peers` */
export function peersCommand(terminal: Terminal): Command {
  const command = new Command('peers')
    .summary('add, move or remove nodes, recover from one')
    .description('Shows and changes the nodes of a cluster that was started with --peers.')
    .helpOption('-h, --help', 'print this help')
    .addHelpText('after', NOTES)
  addDefaultCommand(
    command,
    adminCommand('ls', 'list the nodes')
      .addOption(watchOption())
      .action((options: Options) => list(terminal, options))
  )
  const recoverCommand = changeCommand('recover', 'continue the cluster from the one node that has data')
  noEffect(recoverCommand, ['--name-server'], 'here: the survivor is asked', () => true)
  const changes = [
    changeCommand('add', 'add empty nodes')
      .argument('<nodes...>', 'the new nodes')
      .action((nodes: string[], options: Options) =>
        change(terminal, options, (admin, call) => admin.peers.add(nodes.flatMap(hosts), call))
      ),
    changeCommand('move', 'move a node to a new address, with or without its data')
      .argument('<from>', 'its current address')
      .argument('<to>', 'its new address')
      .action((from: string, to: string, options: Options) => move(terminal, from, to, options)),
    changeCommand('remove', 'remove nodes and their replicas, one at a time')
      .argument('<nodes...>', 'the nodes to remove')
      .addOption(yesOption())
      .action((given: string[], options: Options) => remove(terminal, given, options)),
    changeCommand('wait', 'wait until all nodes vote and are in sync').action((options: Options) =>
      change(terminal, options, (admin, call) => admin.peers.wait(call))
    ),
    recoverCommand
      .argument('<survivor>', 'that node')
      .option('--dry-run', 'only print what may be lost')
      .addOption(yesOption())
      .addHelpText('after', RECOVERY_NOTES)
      .action((survivor: string, given: Options) => recover(terminal, survivor, given))
  ]
  for (const each of changes)
    command.addCommand(each.option('--timeout <duration>', 'fail after this long (default: never)', duration))
  addHelpCommand(command)
  return command
}

async function list(terminal: Terminal, options: Options): Promise<void> {
  await withAdmin(terminal, options, admin =>
    show(
      terminal,
      options,
      () => admin.peers.list(),
      (peers, width) => [
        ...table(
          ['ADDRESS', 'CONTROLLER', 'BROKERS'],
          peers.map(({ address, state, brokers }) => [address, state, brokers?.join(' ') || '-']),
          width
        ),
        ...peers.flatMap(({ address, problem }) =>
          problem === undefined ? [] : wrapped(`${address}: ${problem}`, width)
        )
      ]
    )
  )
}

async function move(terminal: Terminal, from: string, to: string, options: Options): Promise<void> {
  await change(terminal, options, async (admin, call) => {
    if (!(await admin.peers.move(from, to, call)))
      terminal.printErrorWrapped(`nothing had to be moved: ${from} is not a peer, and ${to} is one already`)
  })
}

async function remove(terminal: Terminal, given: string[], options: Options): Promise<void> {
  const nodes = given.flatMap(hosts)
  await confirm(terminal, `Remove ${nodes.join(', ')} from the cluster? A removed node can return only empty.`, options)
  await change(terminal, options, async (admin, call) => {
    const { UnknownPeerError } = await import('../../admin/failover/peers.js')
    let skipped = 0
    for (const node of nodes) {
      try {
        await admin.peers.remove(node, call)
        terminal.printError(`removed ${node}`)
      } catch (error) {
        // An interrupted run may have removed it. If that explains all names, a mistake is more likely.
        if (!(error instanceof UnknownPeerError) || ++skipped === nodes.length) throw error
        terminal.printError(`skipped ${node}, which is not a peer`)
      }
    }
  })
}

async function recover(terminal: Terminal, survivor: string, given: Options): Promise<void> {
  // The name servers of the environment may be the lost ones.
  const options = { ...given, nameServer: [/:\d+$/.test(survivor) ? survivor : `${survivor}:9876`] }
  const plan = await withAdmin(terminal, options, admin => admin.peers.previewRecovery(survivor))
  for (const line of describe(plan).flatMap(each => wrapped(each, terminal.width))) terminal.print(line)
  if (options.dryRun) return
  await confirm(terminal, `Recover the cluster from ${plan.address}?`, options)
  await change(
    terminal,
    options,
    (admin, call) => admin.peers.recover(plan, call),
    admin => restOfRecovery(admin, plan)
  )
}

/** A cluster that has its new id has nothing to recover, so running the command again would not remove the lost replicas. */
async function restOfRecovery(admin: Admin, { address, clusterId }: RecoveryPlan): Promise<string> {
  const now = (await admin.replicas.controllers()).find(each => each.address === address)?.clusterId
  if (now === undefined) return `if the cluster has its new id, ${FINISH_RECOVERY}; otherwise ${RUN_AGAIN}`
  return now === clusterId ? RUN_AGAIN : `the cluster has its new id: ${FINISH_RECOVERY}`
}

function describe({ address, clusterId, lostPeers, replicas, silentReplicas, waitingFor }: RecoveryPlan): string[] {
  return [
    `cluster ${clusterId || 'without an id'} continues from ${address} alone`,
    `every other directory is given up; ${lostPeers.join(', ')} must run with empty ones`,
    ...replicas.flatMap(({ brokerName, id, complete, epoch, logEnd, lastMessageTimestamp, lostReplicas }) => [
      '',
      `${brokerName}: replica ${id} survives`,
      complete
        ? '  complete      yes, at its last contact; messages acknowledged later are lost'
        : '  complete      NO: acknowledged messages after its log end are lost',
      `  log           ends at byte ${grouped(logEnd)}, in epoch ${epoch}`,
      `  last message  ${clock(lastMessageTimestamp)}`,
      ...lostReplicas.map(
        lost => `  given up      replica ${lost.id} at ${lost.address}${lost.complete ? ', which was complete' : ''}`
      )
    ]),
    ...silentReplicas.flatMap(({ brokerName, id, address: silent }) => [
      '',
      `${brokerName}: replica ${id} at ${silent} does not respond`,
      '  start it first: what only it has is lost'
    ]),
    ...(waitingFor === undefined ? [] : ['', `the recovery will wait for ${waitingFor}`])
  ]
}

/**
 * Runs a change with its progress on standard error, and prints the peers afterwards.
 *
 * @param rest what to do after a timeout
 */
async function change(
  terminal: Terminal,
  options: Options,
  run: (admin: Admin, call: PeerChangeOptions) => Promise<void>,
  rest?: (admin: Admin) => Promise<string>
): Promise<void> {
  await withAdmin(terminal, options, async admin => {
    using display = new ProgressDisplay(terminal)
    const { timeout } = options
    const signal = timeout === undefined ? undefined : AbortSignal.timeout(Math.min(timeout, MAX_TIMEOUT_MS))
    await run(admin, { signal, onProgress: display.update }).catch(async (error: unknown) => {
      if (signal?.aborted !== true) throw error
      throw new Error(
        `timed out while waiting for ${display.waitingFor ?? 'the cluster'}; ${(await rest?.(admin)) ?? RUN_AGAIN}`
      )
    })
    display.end()
    const peers = await admin.peers.list()
    terminal.print(`the peers are ${peers.map(({ address }) => address).join(',')}`)
    const outdated = peers.filter(peer => peer.hasOutdatedPeers).map(({ address }) => address)
    if (outdated.length > 0)
      terminal.printErrorWrapped(`give that list to the clients, and to ${outdated.join(', ')} before their next start`)
  })
}

class ProgressDisplay {
  waitingFor: string | undefined
  readonly #terminal: Terminal
  #bar: ProgressBar
  #reportedMs = -Infinity

  constructor(terminal: Terminal) {
    this.#terminal = terminal
    this.#bar = new ProgressBar(terminal.stderr)
  }

  readonly update = ({ waitingFor, copies }: PeerProgress): void => {
    if (waitingFor !== this.waitingFor) {
      this.end()
      this.#bar = new ProgressBar(this.#terminal.stderr)
      this.#reportedMs = -Infinity
      this.waitingFor = waitingFor
      this.#terminal.printErrorWrapped(`waiting for ${waitingFor}`)
    }
    if (copies.length === 0) return
    if (this.#terminal.stderr.isTTY) {
      const sum = (key: 'copiedBytes' | 'totalBytes'): number => copies.reduce((all, copy) => all + copy[key], 0)
      this.#bar.update(sum('copiedBytes'), sum('totalBytes'))
    } else if (performance.now() - this.#reportedMs >= REPORT_MS) {
      this.#reportedMs = performance.now()
      for (const { brokerName, address, copiedBytes, totalBytes } of copies)
        this.#terminal.printError(
          `  ${brokerName} at ${address}: ${size(copiedBytes)} copied, ${size(totalBytes - copiedBytes)} left`
        )
    }
  }

  end(): void {
    this.#bar.end()
  }

  [Symbol.dispose](): void {
    this.end()
  }
}
