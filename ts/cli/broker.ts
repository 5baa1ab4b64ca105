import { Command, Option } from 'commander'
import { resolve } from 'node:path'
import { toError } from '../errors.js'
import { localAddress } from '../message/local-address.js'
import type { ShutdownSummary } from '../server/broker.js'
import type { ServerOptions } from '../server/options.js'
import type { Server } from '../server/server.js'
import { addresses, directoryPath, duration, hosts, nonBlank, port, whole } from './arguments.js'
import type { SecureSetup } from './broker-secure.js'
import { type Connection, connectionOf } from './connection.js'
import type { ConsoleCommandOptions, ServedConsole } from './console.js'
import { addConsoleOptions, hidesPasswords, startConsole } from './console.js'
import { type GatewayFlags, type ServedGateway, addGatewayOptions } from './gateway.js'
import { noEffect } from './ignored-words.js'
import { RecoveryDisplay } from './recovery-display.js'
import {
  type TlsFlags,
  addSecurityFlags,
  credentialsFromEnv,
  nodeCredentialsFromEnv,
  tlsOptions
} from './server-flags.js'
import { type LogFlags, ServerLog, addLogFlags } from './server-log.js'
import { quotedAddress } from './shell.js'
import { counted, grouped } from '../format.js'
import { type Terminal, untilStopped } from './terminal.js'
import { VERSION } from './version.js'

interface Options extends ConsoleCommandOptions, GatewayFlags, TlsFlags, LogFlags {
  readonly port?: number
  readonly nameServerPort: number
  readonly grpcPort?: number
  readonly metricsPort?: number
  readonly host?: string
  readonly advertise?: string
  readonly outsideAddress?: string
  readonly outsideNameServerPort?: number
  readonly data?: string
  readonly nameServer?: readonly string[]
  readonly peers?: readonly string[]
  readonly join?: readonly string[]
  readonly standby?: true
  readonly brokerName?: string
  readonly replicaGroups?: number
  /** In milliseconds. */
  readonly drainTimeout?: number
  readonly config?: string
  readonly secure?: true
  readonly secrets?: string
  readonly auth?: true
  readonly allowUnsecured?: true
  readonly allowTunnels?: true
  readonly aclFile?: string
  readonly nameServerCa?: string
}

/** The same port as Apache's; a file given with `-c` can override it. */
const DEFAULT_PORT = 'listenPort=10911\n'

const SECURITY_FLAGS = {
  '--secure': 'create an administrator and a certificate, enforce TLS, and print the client options',
  '--auth': 'require users and permissions; the first user is ROCKETMQ_ACCESS_KEY with ROCKETMQ_SECRET_KEY',
  '--acl-file <file>': 'require users, and import a plain_acl.yml',
  '--allow-unsecured': 'listen beyond loopback without users, or open a secured cluster or its data on purpose',
  '--allow-tunnels': "let clients with --tunnel reach the whole cluster through the name server's port",
  '--name-server-ca <file>': 'use TLS to the servers of -n or --peers, with these CAs'
}

const NOTES = `
Messages, offsets and topics are stored in the data directory, in Apache's
format, and survive a restart. Options override the file given with -c.
Ctrl-C finishes the requests in flight, flushes, and prints a summary; a second
one exits immediately. SIGTERM, SIGHUP and Ctrl-Break do the same. A node of a
cluster first hands its masters over, which takes 5 s at most. The broker keeps
running if its output cannot be written.`

/** `rocketmq-native broker` */
export function brokerCommand(terminal: Terminal): Command {
  const command = new Command('broker')
    .summary('start a name server and a broker in one process')
    .description('Starts a name server and a broker in one process.')
    .option('--port <port>', 'port of the broker, 0 for any free one (default: 10911)', port)
    .addOption(
      new Option('--name-server-port <port>', 'port of the name server, 0 for any free one')
        .default(9876)
        .argParser(port)
        .conflicts('nameServer')
    )
    .option('--grpc-port <port>', "gRPC port for Apache's 5.x SDKs, usually 8081 (default: off)", port)
    .option('--metrics-port <port>', 'port for Prometheus metrics, at /metrics', port)
    .option('--host <ip>', 'IP address to listen on, 0.0.0.0 for all (default: 127.0.0.1, but all with --peers)')
    .option('--advertise <host>', 'host name or address that clients connect to')
    .option('--outside-address <host[:port]>', 'where clients in another network reach the broker')
    .option('--outside-name-server-port <port>', 'name server port for those clients (default: off)', port)
    .option('--data <dir>', 'data directory (default: ./rocketmq-data)')
    .option('-n, --name-server <list>', 'use these name servers (host:port;...) instead of starting one', addresses)
    .addOption(
      new Option('--peers <list>', 'form a cluster with failover: all nodes (host,...), in the same order on each')
        .argParser(hosts)
        .conflicts('nameServer')
    )
    .addOption(
      new Option(
        '--join <list>',
        "use a running cluster's name servers (its --peers): as an additional node set with --peers, or with --standby"
      )
        .argParser(hosts)
        .conflicts(['nameServer', 'nameServerPort'])
    )
    .option('--standby', 'with --join: keep a copy at a second site; no send waits for it')
    .option(
      '--broker-name <name>',
      'brokerName (default: its last one, or the host name; in a cluster broker-a)',
      nonBlank
    )
    .option(
      '--replica-groups <n>',
      'with --peers: spread the writes over this many masters, up to 8 (default: 1)',
      whole(1, Number.MAX_SAFE_INTEGER)
    )
    .option(
      '--drain-timeout <duration>',
      "when a node of a cluster stops, wait this long for Apache's clients to move, such as 60s (default: 0s)",
      duration
    )
    .option('-c, --config <file>', "configuration file in the format of Apache's broker.conf")
    .addOption(
      new Option('--secrets <dir>', 'like --secure, for a node of a cluster; the command secrets creates <dir>')
        .argParser(directoryPath)
        .conflicts('nameServer')
        .helpGroup('Security:')
    )
  addSecurityFlags(addLogFlags(command), SECURITY_FLAGS)
  noEffect(command, ['--drain-timeout'], 'outside a cluster', isAlone)
  noEffect(command, ['--name-server-ca'], 'without -n, --peers or --join', hasOwnNameServer)
  addGatewayOptions(command, { port: 'off', connections: 'up to 256' })
  return addConsoleOptions(command, 'port of the web console, 0 for any free one (default: off)')
    .addHelpText('after', NOTES)
    .action((options: Options) => run(terminal, options))
}

/** A configuration file may make it a node of a cluster too. */
function isAlone({ peers, join, config }: Options): boolean {
  return (peers ?? join ?? config) === undefined
}

function hasOwnNameServer(options: Options): boolean {
  return isAlone(options) && options.nameServer === undefined
}

async function run(terminal: Terminal, options: Options): Promise<void> {
  const stop = terminal.stopSignal()
  terminal.ignoreOutputErrors()
  const { startServer } = await import('../server/server.js')
  const { readConf } = await import('./broker-conf.js')
  const { allowsUnsecured } = await import('../server/unsecured.js')
  // An upgrade may have replaced the files by the time of the stop.
  const { SecureSetup } = await import('./broker-secure.js')
  const { DEFAULT_DATA_DIR } = await import('../data-directory/locate.js')
  // With --data, it matters whether the file itself names a directory.
  const defaults = DEFAULT_PORT + (options.data === undefined ? `storePathRootDir=${DEFAULT_DATA_DIR}\n` : '')
  const log = await ServerLog.start(terminal, options)
  const recovery = new RecoveryDisplay(terminal.stderr)
  const configText = defaults + (options.config === undefined ? '' : await readConf(terminal, options.config))
  const given: ServerOptions = {
    ...securityOptions(terminal, options),
    host: options.host,
    port: options.port,
    nameServerPort: options.nameServerPort,
    grpcPort: options.grpcPort,
    metricsPort: options.metricsPort,
    dataDir: options.data,
    advertise: options.advertise,
    outsideAddress: options.outsideAddress,
    outsideNameServerPort: options.outsideNameServerPort,
    nameServers: options.nameServer,
    peers: options.peers,
    join: options.join,
    standby: options.standby,
    config: { brokerName: options.brokerName },
    replicaGroups: options.replicaGroups,
    configText,
    onRecovery: recovery.update
  }
  const secure = await SecureSetup.open(given, options)
  const server = await startServer(secure?.apply(given) ?? given).finally(() => recovery.end())
  const nameServer =
    server.hasNameServer && options.peers === undefined
      ? forClients(server, options.advertise)
      : server.nameServerAddress
  const httpOptions: Options = allowsUnsecured(configText) ? { ...options, allowUnsecured: true } : options
  let gateway: ServedGateway | undefined
  let page: ServedConsole | undefined
  try {
    await secure?.writeClientScripts(nameServer)
    gateway = await serveGateway(terminal, server, httpOptions, secure, log)
    page = await serveConsole(terminal, server, httpOptions, secure)
  } catch (error) {
    await gateway?.shutdown()
    await server.shutdown()
    throw error
  }
  log.warn([...server.warnings, ...ignoredNameServer(terminal, server, nameServer)])
  printBanner(terminal, server, nameServer, { console: page?.banner, gateway: gateway?.url }, secure)
  log.show()
  await Promise.race([untilStopped(stop), server.panicked])
  if (stop.aborted) {
    terminal.print(`stopping (${stop.reason}): finishing the requests in flight, flushing`)
    await drainBeforeStop(terminal, server, options.drainTimeout ?? 0)
  }
  // Before the server, which its requests in flight still need.
  await gateway?.shutdown()
  await page?.close()
  for (const line of shutdownLines(await server.shutdown())) terminal.print(line)
}

/**
 * Hands over the node's masters, and waits up to `clientsTimeoutMs` for Apache's clients. It never rejects: the stop
 * has to go on.
 */
async function drainBeforeStop(terminal: Terminal, server: Server, clientsTimeoutMs: number): Promise<void> {
  try {
    const onWaiting = (awaited: string): void => terminal.print(`waiting for ${awaited}`)
    const { handedOver } = await server.native.drain(clientsTimeoutMs, onWaiting)
    if (handedOver.length > 0) terminal.print(`handed over ${handedOver.join(', ')}`)
  } catch (error) {
    terminal.print(`stopping without a complete hand-over: ${toError(error).message}`)
  }
}

function securityOptions(terminal: Terminal, options: Options): ServerOptions {
  const { auth, aclFile, nameServerCa, allowUnsecured } = options
  return {
    allowUnsecured,
    allowTunnels: options.allowTunnels,
    tls: { ...tlsOptions(terminal, options), nameServerCa },
    auth:
      auth || aclFile !== undefined ? { admin: auth && credentialsFromEnv(terminal, 'ROCKETMQ'), aclFile } : undefined,
    nameServerCredentials: nodeCredentialsFromEnv(terminal)
  }
}

/** Starts the gateway, if a flag asks for it. It gets no credentials, since it acts as its callers. */
async function serveGateway(
  terminal: Terminal,
  server: Server,
  options: Options,
  secure: SecureSetup | undefined,
  log: ServerLog
): Promise<ServedGateway | undefined> {
  if (!Object.keys(options).some(flag => flag.startsWith('gateway'))) return undefined
  const { serveBrokerGateway } = await import('./broker-gateway.js')
  const tls = clientTls(terminal, server, options, secure)
  const { tlsCa, tlsClientAuth = tlsCa === undefined ? 'none' : 'require' } = options
  if (tlsClientAuth === 'require' && typeof tls === 'object' && tls.cert === undefined) {
    throw new Error(
      'the broker asks for client certificates, so its gateway needs ROCKETMQ_TLS_CERT and ROCKETMQ_TLS_KEY'
    )
  }
  const connection = { namesrvAddr: server.nameServerAddress, tls }
  return serveBrokerGateway(terminal, options, connection, text => log.warn([text], 'gateway_warning'))
}

/** Starts the console, if a flag asks for it. */
async function serveConsole(
  terminal: Terminal,
  server: Server,
  options: Options,
  secure: SecureSetup | undefined
): Promise<ServedConsole | undefined> {
  if (!Object.keys(options).some(flag => flag.startsWith('console'))) return undefined
  // Its connections may take descriptors that are kept for the store. A browser opens up to six.
  const maxConnections = 48
  // A broker with users may have that flag for another reason, such as its TLS, which must not give its data away.
  const allowUnsecured = server.security.requiresCredentials ? undefined : options.allowUnsecured
  return startConsole(
    terminal,
    server.nameServerAddress.split(';'),
    { ...options, allowUnsecured },
    consoleConnection(terminal, server, options, secure),
    maxConnections
  )
}

/** The connection settings from the environment, or else those that reach this broker. */
function consoleConnection(
  terminal: Terminal,
  server: Server,
  options: Options,
  secure: SecureSetup | undefined
): Connection {
  const { credentials = secure?.admin } = connectionOf({}, terminal.env)
  const canLogIn = options.consoleLogin !== undefined || hidesPasswords(options)
  if (server.security.requiresCredentials && (credentials === undefined || !canLogIn)) {
    throw new Error(
      credentials === undefined
        ? 'the console needs a user of this broker in ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY'
        : `the console acts as ${credentials.accessKey}, so beyond loopback it needs --console-cert, or ` +
            '--console-login and ROCKETMQ_CONSOLE_PASSWORD'
    )
  }
  return { credentials, tls: clientTls(terminal, server, options, secure) }
}

/** The TLS settings from the environment, or else those that reach this broker. */
function clientTls(
  terminal: Terminal,
  { security, hasNameServer }: Server,
  options: Options,
  secure: SecureSetup | undefined
): Connection['tls'] {
  const { tls } = connectionOf({}, terminal.env)
  if (tls !== undefined || security.tlsMode !== 'enforcing') return tls ?? false
  // The server in this process needs no verification.
  if (hasNameServer && options.peers === undefined) return { rejectUnauthorized: false }
  return secure?.clientTls ?? { rejectUnauthorized: true }
}

/** Apache's broker registers with NAMESRV_ADDR. Here clients on the same machine set it too, so only -n does that. */
function ignoredNameServer(
  terminal: Terminal,
  { hasNameServer, nameServerAddress }: Server,
  forOthers: string
): string[] {
  const named = terminal.env['NAMESRV_ADDR']?.replace('localhost:', '127.0.0.1:')
  if (!hasNameServer || !named || [nameServerAddress, forOthers].includes(named)) return []
  return ['NAMESRV_ADDR is ignored, and the broker has its own name server: pass -n "$NAMESRV_ADDR" to register there']
}

function printBanner(
  terminal: Terminal,
  server: Server,
  nameServer: string,
  urls: Readonly<Record<'console' | 'gateway', string | undefined>>,
  secure: SecureSetup | undefined
): void {
  const { tlsMode, requiresCredentials } = server.security

  terminal.print(`rocketmq-native ${VERSION}`)
  terminal.print()
  terminal.print(`  name server   ${nameServer}${server.hasNameServer ? '' : ' (external)'}`)
  for (const { brokerName, address } of server.brokers) {
    terminal.print(`  broker        ${address}${server.brokers.length > 1 ? ` (${brokerName})` : ''}`)
  }
  printOutside(terminal, server)
  if (server.grpcAddress !== undefined) terminal.print(`  gRPC          ${server.grpcAddress}`)
  if (server.metricsAddress !== undefined) terminal.print(`  metrics       http://${server.metricsAddress}/metrics`)
  terminal.print(`  data          ${resolve(server.dataDir)}`)
  if (urls.console !== undefined) terminal.print(`  console       ${urls.console}`)
  if (urls.gateway !== undefined) terminal.print(`  gateway       ${urls.gateway}`)
  if (requiresCredentials || tlsMode !== 'permissive') {
    terminal.print(`  security      TLS ${tlsMode}, ${requiresCredentials ? '' : 'no '}credentials required`)
  }
  terminal.print(`  clients       namesrvAddr: '${nameServer}'${secure === undefined ? '' : ','}`)
  if (secure !== undefined) secure.printClientOptions(terminal, nameServer)
  else terminal.print(`  try           npx rocketmq-native send -n ${quotedAddress(nameServer)} -t TopicTest hello`)
  terminal.print()
  terminal.print(`ready in ${Math.round(performance.now())} ms, Ctrl-C stops`)
}

function printOutside(terminal: Terminal, { brokers, outsideNameServerPort }: Server): void {
  if (outsideNameServerPort !== undefined)
    terminal.print(`  outside       name server on port ${outsideNameServerPort}`)
  for (const { brokerName, outsideAddress } of brokers) {
    if (outsideAddress === undefined) continue
    terminal.print(`  outside       broker at ${outsideAddress}${brokers.length > 1 ? ` (${brokerName})` : ''}`)
  }
}

/** Our name server as others reach it. */
function forClients({ brokerAddress, nameServerAddress }: Server, advertise: string | undefined): string {
  const onAll = brokerAddress.startsWith('0.0.0.0:') || brokerAddress.startsWith('[::]:')
  if (!onAll && advertise === undefined) return nameServerAddress
  return `${advertise ?? localAddress()}:${nameServerAddress.slice(nameServerAddress.lastIndexOf(':') + 1)}`
}

function shutdownLines({
  messagesPut,
  messagesGot,
  heldPullsAnswered,
  connectionsClosed,
  tookMs
}: ShutdownSummary): string[] {
  const stored = `${counted(messagesPut, 'message')} stored, ${grouped(messagesGot)} delivered`
  const ended = `${counted(heldPullsAnswered, 'long poll')} completed, ${counted(connectionsClosed, 'connection')} closed`
  return [`${stored}, ${ended}`, `stopped in ${Math.ceil(tookMs)} ms, everything is on disk`]
}
