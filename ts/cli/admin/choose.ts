import type { Command } from 'commander'
import { warnOfOutdated } from './access-change.js'
import type { AdminCommandOptions } from './command.js'
import { changeCommand, withAdmin } from './command.js'
import type { Terminal } from '../terminal.js'

const NOTES = `
Sets of nodes that differed when they were upgraded keep their own version of a
user or quota until one is chosen. "rocketmq-native doctor" lists those entries.

Examples:
  rocketmq-native choose User:shop broker-a
  rocketmq-native choose Quota:Topic:Orders set2-a`

/** `rocketmq-native choose` */
export function chooseCommand(terminal: Terminal): Command {
  return changeCommand('choose', 'give all sets one version of a user or quota')
    .argument('<entry>', 'such as User:shop or Quota:User:shop')
    .argument('<broker>', 'the name of a broker that has the version to keep')
    .addHelpText('after', NOTES)
    .action(async (entry: string, broker: string, options: AdminCommandOptions) => {
      warnOfOutdated(terminal, await withAdmin(terminal, options, admin => admin.cluster.choose(entry, broker)))
      terminal.printError(`all sets have ${entry} as ${broker} had it`)
    })
}
