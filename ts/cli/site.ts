import { Command } from 'commander'
import { changeCommand, yesOption } from './admin/command.js'
import { directoryPath } from './arguments.js'
import { addHelpCommand } from './help.js'
import type { Terminal } from './terminal.js'

/** `rocketmq-native site`: one file a command in `site/`, loaded when it runs. */
export function siteCommand(terminal: Terminal): Command {
  const site = new Command('site')
    .summary('let a second site take over, and the first rejoin')
    .description('Moves a cluster between two sites. Both commands work on the data directory of a stopped node.')
  site.addCommand(
    new Command('take-over')
      .summary('make a standby the first master of a new cluster')
      .description('Makes a standby the first master of a new cluster.')
      .argument('<directory>', 'data directory of the standby', directoryPath)
      .option('--force', 'take over even if the first site still runs, which then stops')
      .addOption(yesOption())
      .action(async (directory: string, options: object) =>
        (await import('./site/take-over.js')).takeOver(terminal, directory, options as never)
      )
  )
  site.addCommand(
    changeCommand('rejoin', 'prepare a node of the lost site for the site at --name-server')
      .argument('<directory>', 'data directory of the node', directoryPath)
      .action(async (directory: string, options: object) =>
        (await import('./site/rejoin.js')).rejoin(terminal, directory, options as never)
      )
  )
  addHelpCommand(site)
  return site
}
