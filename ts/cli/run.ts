/** The command line as a function. */
import { type Command, CommanderError } from 'commander'
import { checkWords } from './ignored-words.js'
import type { Io } from './io.js'
import { createProgram } from './program.js'
import { Terminal } from './terminal.js'

/** Commander's default, for output that is not a terminal. */
const HELP_COLUMNS = 80

/**
 * Runs a command, and resolves with its exit code. Several may run at once, each with clients of its own.
 *
 * Some things belong to the process, whatever `io` says: the working, home and temporary directories, process warnings,
 * the log of servers, the connections of `lite tail`, and for S3 the environment and the signals that release its lock.
 *
 * @param argv the arguments after the name of the program
 */
export async function run(argv: readonly string[], io: Io): Promise<number> {
  const terminal = new Terminal(io)
  const program = createProgram(terminal)
  attach(terminal, program)
  checkWords(terminal, program)
  // Otherwise a `-v` anywhere would print the version in place of the command, with exit code 0.
  program.enablePositionalOptions(argv.at(-1) !== '--version')
  program.hook('preAction', (_, command) => terminal.setNameServerSource(command.getOptionValueSource('nameServer')))
  try {
    await program.parseAsync(argv, { from: 'user' })
  } catch (error) {
    // `--help`, `--version` and a call without a command end here too, after printing.
    const hasPrinted = error instanceof CommanderError && (error.exitCode === 0 || error.code === 'commander.help')
    if (hasPrinted) return error.exitCode
    terminal.fail(error)
  }
  return terminal.exitCode
}

/** Makes Commander use the terminal instead of the process, for this command and its subcommands. */
function attach(terminal: Terminal, command: Command): void {
  const { stdout, stderr, env } = terminal
  command.exitOverride().configureOutput({
    writeOut: text => {
      // A reader such as `head` may close the pipe early.
      terminal.exitOnOutputError()
      stdout.write(text)
    },
    writeErr: text => stderr.write(text),
    // The error is also thrown, and `run` prints it.
    outputError: () => undefined,
    getOutHelpWidth: () => stdout.columns ?? HELP_COLUMNS,
    getErrHelpWidth: () => stderr.columns ?? HELP_COLUMNS
  })
  // Commander reads `process.env` in this method, and has no setting for another environment.
  Object.assign(command, { _parseOptionsEnv: () => readVariables(command, env) })
  for (const subcommand of command.commands) attach(terminal, subcommand)
}

/** Sets the options that have a variable, unless their flag was given. */
function readVariables(command: Command, env: NodeJS.ProcessEnv): void {
  for (const option of command.options) {
    const value = option.envVar === undefined ? undefined : env[option.envVar]
    if (value === undefined || command.getOptionValueSource(option.attributeName()) === 'cli') continue
    const emitter = command as Command & NodeJS.EventEmitter
    emitter.emit(`optionEnv:${option.name()}`, value)
  }
}
