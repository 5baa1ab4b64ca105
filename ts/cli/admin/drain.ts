import type { Command } from 'commander'
import { duration } from '../arguments.js'
import { noEffect } from '../ignored-words.js'
import type { Terminal } from '../terminal.js'
import type { AdminCommandOptions } from './command.js'
import { nodeCommand, withAdmin } from './command.js'

interface Options extends AdminCommandOptions {
  /** In milliseconds. */
  readonly timeout?: number
  readonly cancel?: true
}

const NOTES = `
Moves the node's masters to other nodes, and ends when it may be stopped. That
takes a second, or 32 s if Apache's clients are connected, because they refresh
their routes every 30 s. The node forwards their requests meanwhile. It takes
masters again after its restart, or after ten minutes. It waits for a node that
is needed but still catching up. The exit code is 1 if a stop would end the
sends, because another node is away.

Example:
  rocketmq-native drain mq1:10911 && systemctl restart rocketmq`

/** `rocketmq-native drain` */
export function drainCommand(terminal: Terminal): Command {
  const command = nodeCommand('drain', 'prepare a node for a stop that no client notices')
    .option('--timeout <duration>', 'fail after this long (default: 60s)', duration)
    .option('--cancel', 'let a drained node take masters again')
  return noEffect(command, ['--timeout', '--json'], 'with --cancel', ({ cancel }: Options) => cancel === true)
    .addHelpText('after', NOTES)
    .action((address: string, options: Options) => run(terminal, address, options))
}

async function run(terminal: Terminal, address: string, options: Options): Promise<void> {
  if (options.cancel) {
    await withAdmin(terminal, options, ({ replicas }) => replicas.cancelDrain(address))
    return terminal.printError(`${address} takes masters again`)
  }
  const onProgress = (waitingFor: string): void => terminal.printError(`waiting for ${waitingFor}`)
  const result = await withAdmin(terminal, options, ({ replicas }) =>
    replicas.drain(address, { timeoutMs: options.timeout, onProgress })
  )
  if (result.tooFewReplicas !== undefined) terminal.exitCode = 1
  if (options.json) return terminal.print(JSON.stringify(result))
  if (result.kept.length > 0)
    terminal.printErrorWrapped(
      `warning: no replica can take over ${result.kept.join(', ')}, so sends fail while this node is down`
    )
  if (result.handedOver.length > 0) terminal.printError(`handed over ${result.handedOver.join(', ')}`)
  if (result.tooFewReplicas !== undefined)
    throw new Error(
      `another node is down or being drained, so sends to ${result.tooFewReplicas.join(', ')} fail while this one is down. This node stays drained: stop it all the same, or run drain ${address} --cancel and wait for the other`
    )
  terminal.print(`${address} may be stopped`)
}
