/**
 * All commands. They load their dependencies when they run, so that a broker starts without the client and `--help`
 * without the addon.
 */
import { Command } from 'commander'
import { aclCommand } from './admin/acl.js'
import { applyCommand, describeCommand } from './admin/apply.js'
import { chooseCommand } from './admin/choose.js'
import { clusterCommand } from './admin/cluster.js'
import { retireCommand } from './admin/retire.js'
import { configCommand } from './admin/config.js'
import { deadLettersCommand } from './admin/dead-letters.js'
import { delayedCommand } from './admin/delayed.js'
import { drainCommand } from './admin/drain.js'
import { groupsCommand } from './admin/groups.js'
import { lagCommand } from './admin/lag.js'
import { liteCommand } from './admin/lite.js'
import { messagesCommand } from './admin/messages.js'
import { offsetsCommand } from './admin/offsets.js'
import { peersCommand } from './admin/peers.js'
import { quotasCommand } from './admin/quotas.js'
import { readyCommand } from './admin/ready.js'
import { replicasCommand } from './admin/replicas.js'
import { schedulesCommand } from './admin/schedules.js'
import { topicsCommand } from './admin/topics.js'
import { usersCommand } from './admin/users.js'
import { suggestChoices } from './arguments.js'
import { backupCommand, backupKeyCommand } from './backup/backup.js'
import { restoreCommand } from './backup/restore.js'
import { snapshotsCommand } from './backup/snapshots.js'
import { brokerCommand } from './broker.js'
import { checkMigrationCommand } from './check-migration.js'
import { consumeCommand } from './consume.js'
import { consoleCommand } from './console.js'
import { demoCommand } from './demo.js'
import { doctorCommand } from './doctor.js'
import { gatewayCommand } from './gateway.js'
import { addHelpCommand } from './help.js'
import { addNamespaceFlag } from './namespace.js'
import { namesrvCommand } from './namesrv.js'
import { secretsCommand } from './secrets.js'
import { sendCommand } from './send.js'
import { siteCommand } from './site.js'
import { storeCommand } from './store.js'
import type { Terminal } from './terminal.js'
import { VERSION } from './version.js'

/** The headings of `--help` with their commands, in the order in which it lists them. */
const COMMANDS_BY_TASK: Record<string, ((terminal: Terminal) => Command)[]> = {
  'Get started:': [brokerCommand, sendCommand, consumeCommand, demoCommand],
  'Find a problem:': [doctorCommand, consoleCommand, lagCommand, clusterCommand, storeCommand],
  'Manage topics and groups:': [
    topicsCommand,
    groupsCommand,
    offsetsCommand,
    liteCommand,
    applyCommand,
    describeCommand
  ],
  'Manage messages:': [messagesCommand, deadLettersCommand, delayedCommand, schedulesCommand],
  'Control access:': [usersCommand, aclCommand, quotasCommand, secretsCommand],
  'Run servers and clusters:': [
    namesrvCommand,
    gatewayCommand,
    configCommand,
    readyCommand,
    drainCommand,
    replicasCommand,
    peersCommand,
    retireCommand
  ],
  'Back up and recover:': [backupCommand, backupKeyCommand, snapshotsCommand, restoreCommand, siteCommand],
  'Migrate and upgrade:': [checkMigrationCommand, chooseCommand]
}

/** The commands for one run: Commander keeps the parsed values in them. */
export function createProgram(terminal: Terminal): Command {
  const program = new Command('rocketmq-native')
    .description('Apache RocketMQ for Node.js: client and server, native, with no JVM.')
    .version(VERSION, '-v, --version', 'print the version')
    .helpOption('-h, --help', 'print this help')
    .configureHelp({ subcommandTerm: command => command.name() }) // Without arguments, each summary fits on one line.
    .addHelpText(
      'after',
      `
Examples:
  rocketmq-native broker                       start a name server and a broker
  rocketmq-native send -t TopicTest hello      send one message
  rocketmq-native consume -t TopicTest -g me   print messages as they arrive
  rocketmq-native doctor                       find out why messages are stuck
  rocketmq-native demo                         verify a million messages`
    )
  for (const [heading, commands] of Object.entries(COMMANDS_BY_TASK)) {
    for (const create of commands) program.addCommand(create(terminal).helpGroup(heading))
  }
  for (const command of program.commands) command.helpOption('-h, --help', 'print this help')
  addNamespaceFlag(program)
  suggestChoices(program)
  program.commandsGroup('Help:')
  addHelpCommand(program)
  return program
}
