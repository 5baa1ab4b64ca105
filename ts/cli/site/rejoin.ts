import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Admin } from '../../admin/admin.js'
import { FRESH_COPY } from '../../data-directory/files.js'
import { storeIn } from '../../data-directory/locate.js'
import { counted, grouped } from '../../format.js'
import { findUnreplicated, rejoinStore } from '../../native.js'
import { Operation } from '../../remoting/request-code.js'
import { readStandbyOf, readTakeOver, writeStandbyOf } from '../../server/standby.js'
import { type AdminCommandOptions, withAdmin } from '../admin/command.js'
import { quotedAddress } from '../shell.js'
import { table } from '../table.js'
import type { Terminal } from '../terminal.js'
import { type SetAside, setAside } from './set-aside.js'
import { rootsOf, startCommand } from './stopped-node.js'

/** `rocketmq-native site rejoin` */
export async function rejoin(terminal: Terminal, directory: string, options: AdminCommandOptions): Promise<void> {
  const roots = rootsOf(directory)
  const [takeOvers, controllers] = await withAdmin(terminal, options, admin =>
    Promise.all([readTakeOvers(admin), admin.replicas.controllers()])
  )
  // Nothing changes before every group is known to belong to that site.
  const positions = await Promise.all(roots.map(root => unreplicatedFrom(root, takeOvers)))
  for (const [index, root] of roots.entries()) {
    const position = positions[index]!
    if (position !== null) report(terminal, root, await setAside(terminal, root, position))
    await writeStandbyOf(root, options.nameServer)
    await rejoinStore(storeIn(root), position)
  }
  await rm(join(directory, 'namesrv', 'controller'), { recursive: true, force: true })
  for (const root of roots.filter(each => existsSync(join(each, FRESH_COPY)))) {
    terminal.print(
      `${root}: a deletion or purge that the other site lacks cannot be undone, so it will be copied afresh`
    )
    terminal.print(`its old files stay in ${join(root, 'set-aside')} until then, so the disk needs room for both`)
  }
  const condition = controllers.length === 0 ? 'once the other site runs with --peers, ' : ''
  terminal.print(`${condition}start it as a standby, under its former broker name:`)
  terminal.print(`${startCommand(directory)} --join ${quotedAddress(options.nameServer.join(';'))} --standby`)
}

/** `null` if it has rejoined already. */
async function unreplicatedFrom(root: string, takeOvers: Buffer[]): Promise<number | null> {
  const position = await findUnreplicated(root, takeOvers)
  if (position !== null || (await readStandbyOf(root)) !== undefined) return position
  // It has taken over and run alone.
  const own = await readTakeOver(root)
  if (own === undefined) throw new Error(`${root} is not the directory of a cluster's node. Nothing was changed`)
  return own.logEnd
}

/** Each broker has that of its own log. Of an earlier release, only the former standbys do. */
async function readTakeOvers({ brokers, requests }: Admin): Promise<Buffer[]> {
  const addresses = (await brokers.list()).flatMap(({ brokerAddrs }) => Array.from(brokerAddrs.values()))
  const responses = await Promise.all(
    addresses.map(address => requests.perform(address, Operation.GetTakeOver, {}, {}))
  )
  return responses.map(({ body }) => body).filter(({ length }) => length > 0)
}

function report(terminal: Terminal, root: string, { folder, files, changes }: SetAside): void {
  const total = [...files.values()].reduce((sum, count) => sum + count, 0)
  if (total === 0) terminal.print(`${root}: the other site has all of its messages`)
  else {
    terminal.print(`${root}: ${counted(total, 'message')} that the other site lacks, set aside in`)
    terminal.print(folder)
    const rows = [...files].map(([name, count]) => [name, grouped(count)])
    for (const line of table(['FILE', 'MESSAGES'], rows, terminal.width)) terminal.print(line)
    terminal.print('send them again with: rocketmq-native messages import -t <topic> <file>')
  }
  if (changes > 0)
    terminal.print(`dropped ${counted(changes, 'change')} of topics, groups, users or offsets that it lacks too`)
}
