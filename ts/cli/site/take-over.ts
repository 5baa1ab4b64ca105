import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { storeIn } from '../../data-directory/locate.js'
import { readRecord, updateRecord } from '../../data-directory/record.js'
import { knownSecurity } from '../../data-directory/replica.js'
import { type SecuritySettings, asSettings } from '../../data-directory/security.js'
import { takeOverStore, FIRST_GROUP } from '../../native.js'
import { parsePeer } from '../../server/peers.js'
import { readStandbyOf, readTakeOver, writeStandbyOf } from '../../server/standby.js'
import { clock, confirm } from '../admin/command.js'
import { printWarning } from '../backup/progress.js'
import type { Terminal } from '../terminal.js'
import { rootsOf, startCommand } from './stopped-node.js'

const CONNECT_TIMEOUT_MS = 3_000

const NO_USERS =
  "this standby has not copied its cluster's users. Give its first start an administrator in ROCKETMQ_ACCESS_KEY and " +
  'ROCKETMQ_SECRET_KEY, and create the others again'

interface Options {
  readonly force?: true
  readonly yes?: true
}

/** `rocketmq-native site take-over` */
export async function takeOver(terminal: Terminal, directory: string, options: Options): Promise<void> {
  const controllers = await readStandbyOf(directory)
  if (controllers === undefined)
    throw new Error(`${directory} is not the directory of a standby, or has taken over already`)
  const roots = rootsOf(directory)
  const running = options.force ? undefined : await Promise.any(controllers.map(reach)).catch(() => undefined)
  if (running !== undefined)
    throw new Error(`the first site still runs at ${running}. Nothing was changed; stop its nodes, or pass --force`)
  const inherits = securityOf(directory)
  if ('authenticationEnabled' in inherits && !hasUsers(directory)) printWarning(terminal, NO_USERS)
  await confirm(
    terminal,
    `Take over from ${controllers.join(';')}? What this standby has not copied will be missing.`,
    options
  )
  // First, so that no interruption leaves a store that would serve unsecured.
  for (const root of roots) await updateRecord(root, { madeBy: 'takeOver', inherits })
  // The first group comes last, because it stops the first site.
  for (const root of roots.toReversed())
    terminal.printError(
      `${root} has the messages up to ${clock(await takeOverStore(storeIn(root), root === directory ? controllers : []))}`
    )
  await writeStandbyOf(directory, undefined)
  const { brokerName } = (await readTakeOver(directory))!
  terminal.print('taken over; start it together with two empty nodes:')
  terminal.print(`${startCommand(directory, brokerName)} --peers <nodes>`)
  if (brokerName !== FIRST_GROUP)
    terminal.print('for an additional node set, add --join with the nodes of the new first set')
}

/** What the standby and its cluster demand. One of an earlier release has no record, and only its users tell. */
function securityOf(directory: string): SecuritySettings {
  const { security, inherits } = readRecord(directory) ?? {}
  const users = security === undefined && hasUsers(directory)
  // A start that was unsecured on purpose does not end what the directory required before.
  return { ...inherits, ...asSettings({ users, tls: false }), ...knownSecurity(directory) }
}

function hasUsers(directory: string): boolean {
  return existsSync(join(directory, 'config', 'users.json'))
}

/** It sends no request, because one that fails for its TLS or credentials would look like a lost site. */
async function reach(address: string): Promise<string> {
  const { host, port } = parsePeer(address, 0)
  const socket = connect({ host, port })
  await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS) }).finally(() => socket.destroy())
  return address
}
