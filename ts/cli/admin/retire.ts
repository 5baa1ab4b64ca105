import type { Command } from 'commander'
import type { AdminCommandOptions } from './command.js'
import { changeCommand, confirm, withAdmin, yesOption } from './command.js'
import type { Terminal } from '../terminal.js'

const NOTES = `
While a broker is absent, the commands that need all brokers fail and name it.
Retire it once it is gone for good. Should it start again, it counts again, and
still has the topics, groups and users that were deleted meanwhile.

Example:
  rocketmq-native retire broker-b`

/** `rocketmq-native retire` */
export function retireCommand(terminal: Terminal): Command {
  return changeCommand('retire', 'go on without a broker that is gone for good')
    .argument('<broker>', 'the name of an absent broker')
    .addOption(yesOption())
    .addHelpText('after', NOTES)
    .action(async (broker: string, options: AdminCommandOptions) => {
      await confirm(terminal, `Leave broker ${broker} and its messages out of all answers and changes?`, options)
      await withAdmin(terminal, options, admin => admin.brokers.retire(broker))
      terminal.printError(`retired broker ${broker}`)
    })
}
