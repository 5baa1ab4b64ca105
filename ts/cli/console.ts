import type { Command } from 'commander'
import type { ConsoleOptions } from '../console/console.js'
import { port } from './arguments.js'
import type { Connection, ConnectionFlags } from './connection.js'
import { clientCommand, connectionOf } from './connection.js'
import { checkClosed, isLoopback } from '../exposure.js'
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
  readonly allowUnsecured?: true | undefined
}

/** A console that runs. */
export interface ServedConsole {
  /** Its URL, and how to log in unless the operator has chosen that. */
  readonly banner: string
  close(): Promise<void>
}

const DEFAULT_PORT = 9877
const DEFAULT_HOST = '127.0.0.1'

const NOTES = `
A console with credentials has a login: by default, that user and its secret key.
Beyond loopback it needs --console-login, or credentials and --console-cert.`

/** `rocketmq-native console` */
export function consoleCommand(terminal: Terminal): Command {
  const command = clientCommand('console')
    .summary('serve the web console')
    .description('Serves the web console: problems, topics, groups, messages and brokers.')
  return addConsoleOptions(command, `console port, 0 for any free one (default: ${DEFAULT_PORT})`)
    .option('--allow-unsecured', 'serve anybody without a login, even beyond loopback or with credentials')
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

/** Whether a password that is typed into the console stays off the network, or is encrypted there. */
export function hidesPasswords({ consoleHost = DEFAULT_HOST, consoleCert }: ConsoleCommandOptions): boolean {
  return consoleCert !== undefined || isLoopback(consoleHost)
}

/**
 * Starts a console for these name servers.
 *
 * @param connection how it connects to the cluster; by default from the environment
 * @throws ConfigError if it would be open to the network
 */
export async function startConsole(
  terminal: Terminal,
  nameServers: readonly string[],
  options: ConsoleCommandOptions,
  connection: Connection = connectionOf({}, terminal.env),
  maxConnections?: number
): Promise<ServedConsole> {
  const { consolePort = DEFAULT_PORT, consoleHost: host = DEFAULT_HOST, consoleWrite: write = false } = options
  const chosen = loginOf(terminal, options)
  const login = chosen ?? defaultLogin(connection, options)
  checkClosed({
    name: 'the console',
    host,
    hasUsers: login !== undefined,
    allowUnsecured: options.allowUnsecured === true,
    remedy: 'pass --console-login <user> with its password in ROCKETMQ_CONSOLE_PASSWORD'
  })
  const https = await httpsOf(terminal, 'console', options.consoleCert, options.consoleKey)
  const { Admin } = await import('../admin/admin.js')
  const { Console } = await import('../console/console.js')
  // The page shows what fails.
  const admin = new Admin({ namesrvAddr: nameServers, ...connection, onError: () => undefined })
  const page = await Console.start(admin, { host, port: consolePort, write, login, https, maxConnections })
  if (login !== undefined && !hidesPasswords(options)) {
    terminal.printError(
      'warning: the console is reachable from the network over HTTP, so its password travels in plain text; ' +
        'use --console-cert'
    )
  }
  const hint = login === chosen ? '' : ` (log in as ${login?.username}, with its secret key)`
  return { banner: page.url + hint, close: () => page.close() }
}

/**
 * The console's own credentials: whoever knows them gains nothing by it, and no further secret has to be stored or
 * printed. Clients only sign with that key, so the console must not be the one that sends it over the network.
 */
function defaultLogin({ credentials }: Connection, options: ConsoleCommandOptions): ConsoleOptions['login'] {
  if (credentials === undefined || options.allowUnsecured || !hidesPasswords(options)) return undefined
  return { username: credentials.accessKey, password: credentials.secretKey }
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
  printBanner(terminal, { 'name server': options.nameServer.join(';'), console: page.banner })
  await untilStopped(stop)
  await page.close()
}
