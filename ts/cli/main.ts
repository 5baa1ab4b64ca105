#!/usr/bin/env node
import { Command, CommanderError } from 'commander'
import { aclCommand } from './admin/acl.js'
import { clusterCommand } from './admin/cluster.js'
import { configCommand } from './admin/config.js'
import { deadLettersCommand } from './admin/dead-letters.js'
import { groupsCommand } from './admin/groups.js'
import { lagCommand } from './admin/lag.js'
import { messagesCommand } from './admin/messages.js'
import { offsetsCommand } from './admin/offsets.js'
import { replicasCommand } from './admin/replicas.js'
import { topicsCommand } from './admin/topics.js'
import { usersCommand } from './admin/users.js'
import { brokerCommand } from './broker.js'
import { consumeCommand } from './consume.js'
import { consoleCommand } from './console.js'
import { demoCommand } from './demo.js'
import { doctorCommand } from './doctor.js'
import { addHelpCommand } from './help.js'
import { namesrvCommand } from './namesrv.js'
import { sendCommand } from './send.js'
import { storeCommand } from './store.js'
import { fail, exitOnOutputError } from './terminal.js'
import { VERSION } from './version.js'

/**
 * The command line. What a command needs beyond its options is loaded when it runs, so that a broker starts without the
 * client and `--help` without the addon.
 *
 * @packageDocumentation
 */

const program = new Command('rocketmq-native')
  .description('Apache RocketMQ for Node.js: client and server, native, with no JVM.')
  .version(VERSION, '-v, --version', 'print the version')
  .helpOption('-h, --help', 'print this help')
  .addHelpText(
    'after',
    `
Examples:
  rocketmq-native broker                       a name server and a broker, here
  rocketmq-native send -t TopicTest hello      send one message to them
  rocketmq-native consume -t TopicTest -g me   print what arrives
  rocketmq-native demo                         a million messages, checked`
  )
const servers = [brokerCommand(), namesrvCommand(), sendCommand(), consumeCommand(), demoCommand(), storeCommand()]
const administration = [
  clusterCommand(),
  replicasCommand(),
  topicsCommand(),
  groupsCommand(),
  lagCommand(),
  offsetsCommand(),
  messagesCommand(),
  deadLettersCommand(),
  configCommand(),
  usersCommand(),
  aclCommand(),
  doctorCommand(),
  consoleCommand()
]
for (const command of servers) program.addCommand(command)
for (const command of administration) program.addCommand(command.helpGroup('Administration:'))
for (const command of program.commands) command.helpOption('-h, --help', 'print this help')
addHelpCommand(program)
/** Help and version: `head` may have read enough of them. */
function writeOut(text: string): void {
  exitOnOutputError()
  process.stdout.write(text)
}
for (const command of [program, ...program.commands, ...program.commands.flatMap(({ commands }) => commands)]) {
  command.exitOverride().configureOutput({ writeOut, outputError: text => void text })
}

// Where errors cannot be told there is nobody to tell of that either.
process.stderr.on('error', () => undefined)
program.parseAsync().catch((error: unknown) => {
  const isCommander = error instanceof CommanderError
  // Help and version that were asked for end here too, and are printed already.
  if (isCommander && error.exitCode === 0) return
  // A call without a command printed the help; that is answer enough.
  if (isCommander && error.code === 'commander.help') process.exit(1)
  fail(error)
})
