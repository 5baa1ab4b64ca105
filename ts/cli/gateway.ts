import { type Command, Option } from 'commander'
import { isLoopback } from '../exposure.js'
import type { Gateway } from '../http/gateway.js'
import type { ConnectionOptions } from '../http/options.js'
import { port, timeLimit, whole } from './arguments.js'
import type { ConnectionFlags } from './connection.js'
import { clientCommand, connectionOf } from './connection.js'
import { httpsOf, ipAddress, printBanner } from './http-server.js'
import { noEffect } from './ignored-words.js'
import { type Terminal, untilStopped } from './terminal.js'

/** Options of the gateway; `broker` has them too. */
export interface GatewayFlags {
  readonly gatewayPort?: number
  readonly gatewayHost?: string
  readonly gatewayCert?: string
  readonly gatewayKey?: string
  readonly gatewayOrigin?: readonly string[]
  readonly gatewayHostName?: readonly string[]
  readonly gatewayMaxMessageSize?: number
  /** In milliseconds. */
  readonly gatewaySendTimeout?: number
  readonly gatewayMaxConnections?: number
  readonly gatewayMaxPolls?: number
  readonly gatewayMaxStreams?: number
  readonly gatewayMaxUsers?: number
  readonly allowUnsecured?: true | undefined
}

/** A gateway whose shutdown also ends its log. */
export type ServedGateway = Pick<Gateway, 'url' | 'shutdown'>

interface Options extends GatewayFlags, ConnectionFlags {
  readonly namespace?: string
}

const DEFAULT_PORT = 9878
const CREDENTIAL_FLAGS = ['--access-key', '--secret-key']

const NOTES = `
The gateway has no user of its own, and does not use ROCKETMQ_ACCESS_KEY. Each
caller sends a user and password with Basic, and the brokers check them.
Ctrl-C or SIGTERM ends the polls and streams, and finishes the other requests.`

/** `rocketmq-native gateway` */
export function gatewayCommand(terminal: Terminal): Command {
  const command = clientCommand('gateway')
    .summary('send, receive and follow messages over HTTP')
    .description('Serves an HTTP API that sends, receives and follows messages.')
    .addOption(new Option('--namespace <name>', 'namespace of all topics and groups').env('ROCKETMQ_NAMESPACE'))
    .option('--allow-unsecured', 'beyond loopback, serve callers without a user too, if the brokers do')
  // They are still parsed, so that the error can say why they are refused.
  for (const option of command.options) if (CREDENTIAL_FLAGS.includes(option.long!)) option.hideHelp()
  return addGatewayOptions(command, { port: String(DEFAULT_PORT), connections: '20000' })
    .addHelpText('after', NOTES)
    .action((options: Options) => run(terminal, options))
}

/** Adds the gateway's options to a command. @param defaults those that differ between commands, for the help */
export function addGatewayOptions(command: Command, defaults: { port: string; connections: string }): Command {
  const count = whole(1, 1_000_000)
  const options = [
    new Option('--gateway-port <port>', `its port, 0 for any free one (default: ${defaults.port})`).argParser(port),
    new Option('--gateway-host <ip>', 'its IP address (default: 127.0.0.1)').argParser(ipAddress),
    new Option('--gateway-cert <file>', 'serve HTTPS with this certificate'),
    new Option('--gateway-key <file>', 'its private key (passphrase: ROCKETMQ_TLS_PASSPHRASE)'),
    new Option('--gateway-origin <origin...>', 'let web pages of this origin call it; repeatable'),
    new Option('--gateway-host-name <name...>', 'a name under which it is called over plain HTTP; repeatable'),
    new Option('--gateway-max-message-size <bytes>', 'largest body (default: 4194304)').argParser(
      whole(1, 15 * 2 ** 20)
    ),
    new Option('--gateway-send-timeout <duration>', 'time limit of a send (default: 10s)').argParser(timeLimit),
    new Option('--gateway-max-connections <n>', `most connections (default: ${defaults.connections})`).argParser(count),
    new Option('--gateway-max-polls <n>', 'most receives that wait (default: 10000)').argParser(count),
    new Option('--gateway-max-streams <n>', 'most event streams (default: 1000)').argParser(count),
    new Option('--gateway-max-users <n>', 'most users with requests at a time (default: 100)').argParser(count)
  ]
  for (const option of options) command.addOption(option.helpGroup('HTTP gateway:'))
  return noEffect(command, ['--gateway-host-name'], 'with --gateway-cert', hasCert)
}

function hasCert({ gatewayCert }: GatewayFlags): boolean {
  return gatewayCert !== undefined
}

/**
 * Starts a gateway, and warns if it is on the network without HTTPS.
 *
 * @param warn prints a warning
 */
export async function serveGateway(
  terminal: Terminal,
  flags: GatewayFlags,
  connection: ConnectionOptions,
  warn: (text: string) => void
): Promise<ServedGateway> {
  const { gatewayHost: host = '127.0.0.1', gatewayOrigin = [], gatewayHostName = [] } = flags
  const https = await httpsOf(terminal, 'gateway', flags.gatewayCert, flags.gatewayKey)
  const { startGateway } = await import('../http/gateway.js')
  const { GATEWAY_OPTIONS } = await import('../http/options.js')
  const { FailureLog } = await import('./failure-log.js')
  const failures = new FailureLog(text => warn(terminal.inFlagTerms(text)))
  const hostNames = gatewayHostName.map(name => name.toLowerCase())
  const gateway = await startGateway({
    ...connection,
    onError: failures.report,
    host,
    port: flags.gatewayPort ?? DEFAULT_PORT,
    allowUnsecured: flags.allowUnsecured,
    https,
    // Parsed here too, so that an error names the flag.
    origins: GATEWAY_OPTIONS.origins.parse('--gateway-origin', gatewayOrigin),
    hostNames: GATEWAY_OPTIONS.hostNames.parse('--gateway-host-name', hostNames),
    maxMessageSize: flags.gatewayMaxMessageSize,
    sendMsgTimeout: flags.gatewaySendTimeout,
    maxConnections: flags.gatewayMaxConnections,
    maxPolls: flags.gatewayMaxPolls,
    maxStreams: flags.gatewayMaxStreams,
    maxUsers: flags.gatewayMaxUsers
  })
  if (https === undefined && !isLoopback(host)) {
    warn(
      'the gateway is reachable from the network over HTTP, so passwords and messages travel in plain text; ' +
        'use --gateway-cert'
    )
  }
  return { url: gateway.url, shutdown: () => gateway.shutdown().finally(() => failures.flush()) }
}

async function run(terminal: Terminal, options: Options): Promise<void> {
  if ((options.accessKey ?? options.secretKey) !== undefined) {
    throw new Error(`the gateway takes no ${CREDENTIAL_FLAGS.join(' or ')}: each caller sends its own user with Basic`)
  }
  const stop = terminal.stopSignal()
  // A long poll outlives the young generation, and V8 would let that garbage grow to several times the live heap.
  const { setFlagsFromString } = await import('node:v8')
  setFlagsFromString('--heap-growing-percent=30')
  terminal.ignoreOutputErrors()
  const { credentials: _, ...connection } = connectionOf(options, terminal.env)
  const cluster = { ...connection, namesrvAddr: options.nameServer, namespace: options.namespace || undefined }
  const gateway = await serveGateway(terminal, options, cluster, text => terminal.printError(`warning: ${text}`))
  printBanner(terminal, {
    'name server': options.nameServer.join(';'),
    ...(cluster.namespace !== undefined && { namespace: cluster.namespace }),
    gateway: gateway.url
  })
  await untilStopped(stop)
  terminal.print(`stopping (${stop.reason}): finishing the requests in flight`)
  await gateway.shutdown()
}
