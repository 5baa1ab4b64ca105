import { Command } from 'commander'

/** Adds `help [command...]`. Commander's own takes only one name, and accepts unknown ones. */
export function addHelpCommand(parent: Command): void {
  const help = new Command('help')
    .summary('print the help of a command')
    .description('Prints the help of a command.')
    .argument('[command...]', 'a command, optionally followed by a subcommand')
    .helpOption('-h, --help', 'print this help')
    .action((names: string[]) => {
      let command = parent
      for (const name of names) {
        const found = command.commands.find(each => each.name() === name)
        if (found === undefined) throw new Error(`unknown command '${name}'`)
        command = found
      }
      command.help()
    })
  parent.helpCommand(false).addCommand(help)
}
