import { setTimeout as pause } from 'node:timers/promises'
import type { Command } from 'commander'
import type { Admin } from '../../admin/admin.js'
import type { Readiness } from '../../admin/failover/replicas.js'
import { NotSupportedError, toError } from '../../errors.js'
import { duration } from '../arguments.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import { nodeCommand, withAdmin } from './command.js'

interface Options extends AdminCommandOptions {
  /** In milliseconds. */
  readonly wait?: number
}

const POLL_MS = 250

const NOTES = `
A node of a cluster is ready if it is in sync, and any one other node may be
stopped. Without a controller, a master is ready while it acknowledges sends,
and a slave once it has caught up. The exit code is 0 if it is ready, else 1.`

/** `rocketmq-native ready` */
export function readyCommand(terminal: Terminal): Command {
  return nodeCommand('ready', 'check that a node is in sync, and the next may be stopped')
    .option('--wait <duration>', 'wait this long for it, such as 10m', duration)
    .addHelpText('after', NOTES)
    .action((address: string, options: Options) => run(terminal, address, options))
}

async function run(terminal: Terminal, address: string, options: Options): Promise<void> {
  const deadlineMs = performance.now() + (options.wait ?? 0)
  const readiness = await withAdmin(terminal, options, async admin => {
    for (let reported: string | undefined; ; await pause(POLL_MS)) {
      const result = await check(admin, address)
      if (result.ready || performance.now() >= deadlineMs) return result
      if (result.reason !== reported) terminal.printError(`waiting: ${result.reason}`)
      reported = result.reason
    }
  })
  if (options.json) terminal.print(JSON.stringify(readiness))
  else terminal.print(readiness.ready ? `${address} is ready` : `${address} is not ready: ${readiness.reason}`)
  if (!readiness.ready) terminal.exitCode = 1
}

async function check(admin: Admin, address: string): Promise<Readiness> {
  try {
    return await admin.replicas.readiness(address)
  } catch (error) {
    // Waiting does not help with a server that lacks the request. One that is starting refuses connections.
    if (error instanceof NotSupportedError) throw error
    return { ready: false, reason: toError(error).message }
  }
}
