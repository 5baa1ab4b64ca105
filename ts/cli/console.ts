import type { Command } from 'commander'
import type { Console, ConsoleOptions } from '../console/console.js'
import { port } from './arguments.js'
import type { Connection, ConnectionFlags } from './connection.js'
import { clientCommand, connectionOf } from './connection.js'
import { isLoopback } from '../exposure.js'
import { httpsOf, ipAddress, printBanner } from './http-server.js'
import { type Terminal, untilStopped } from './terminal.js'

/** Options of the console; `broker` has them too. */
export interface ConsoleCommandOptions {
  readonly consolePort?: number
  readonly consoleHost?: string
  readonly consoleWrite?: boolean
  readonly consoleLogin?: string
  readonly consoleCert?: string
  readonly consoleKey?: string
}

const DEFAULT_PORT = 9877

const NOTES = `
Without --console-login, anyone who reaches the port can read all messages, and
with --console-write also replay, publish, reset offsets and change schedules.`

/** `rocketmq-native console` */
export function consoleCommand(terminal: Terminal): Command {
  const command = clientCommand('console')
    .summary('serve the web console')
    .description('Serves the web console: problems, topics, groups, messages and brokers.')
  return addConsoleOptions(command, `console port, 0 for any free one (default: ${DEFAULT_PORT})`)
    .addHelpText('after', NOTES)
    .action((options: ConsoleCommandOptions & ConnectionFlags) => run(terminal, options))
}

/** Adds the console options to a command. */
export function addConsoleOptions(command: Command, portText: string): Command {
  return command
    .option('--console-port <port>', portText, port)
    .option('--console-host <ip>', 'IP address of the console (default: 127.0.0.1)', ipAddress)
    .option('--console-write', 'allow replay, publishing, offset resets and changes of schedules')
    .option('--console-login <user>', 'require this user, and the password in ROCKETMQ_CONSOLE_PASSWORD')
    .option('--console-cert <file>', 'serve the console over HTTPS with this certificate')
    .option('--console-key <file>', 'its private key (passphrase: ROCKETMQ_TLS_PASSPHRASE)')
}

/**
 * Starts a console for these name servers, and warns if it is unprotected on the network.
 *
 * @param connection how it connects to the cluster; by default from the environment
 */
export async function startConsole(
  terminal: Terminal,
  nameServers: readonly string[],
  options: ConsoleCommandOptions,
  connection: Connection = connectionOf({}, terminal.env),
  maxConnections?: number
): Promise<Console> {
  const { consolePort = DEFAULT_PORT, consoleHost: host = '127.0.0.1', consoleWrite: write = false } = options
  const login = loginOf(terminal, options)
  const https = await httpsOf(terminal, 'console', options.consoleCert, options.consoleKey)
  const { Admin } = await import('../admin/admin.js')
  const { Console } = await import('../console/console.js')
  // The page shows what fails.
  const admin = new Admin({ namesrvAddr: nameServers, ...connection, onError: () => undefined })
  const page = await Console.start(admin, { host, port: consolePort, write, login, https, maxConnections })
  if (isLoopback(host)) return page
  const reachable = 'warning: the console is reachable from the network'
  if (login === undefined)
    terminal.printError(`${reachable} without a login, so anyone can read all messages; use --console-login`)
  else if (https === undefined)
    terminal.printError(`${reachable} over HTTP, so its password travels in plain text; use --console-cert`)
  return page
}

function loginOf(terminal: Terminal, { consoleLogin: username }: ConsoleCommandOptions): ConsoleOptions['login'] {
  const password = terminal.env['ROCKETMQ_CONSOLE_PASSWORD']
  if (username === undefined && !password) return undefined
  if (!username || !password)
    throw new Error('a console login needs both --console-login and ROCKETMQ_CONSOLE_PASSWORD')
  return { username, password }
}

async function run(terminal: Terminal, options: ConsoleCommandOptions & ConnectionFlags): Promise<void> {
  const stop = terminal.stopSignal()
  terminal.ignoreOutputErrors()
  const page = await startConsole(terminal, options.nameServer, options, connectionOf(options, terminal.env))
  printBanner(terminal, { 'name server': options.nameServer.join(';'), console: page.url })
  await untilStopped(stop)
  await page.close()
}
