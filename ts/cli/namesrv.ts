import { Command } from 'commander'
import { hosts, port } from './arguments.js'
import { noEffect } from './ignored-words.js'
import { type TlsFlags, addSecurityFlags, nodeCredentialsFromEnv, tlsOptions } from './server-flags.js'
import { type LogFlags, ServerLog, addLogFlags } from './server-log.js'
import { counted } from '../format.js'
import { type Terminal, untilStopped } from './terminal.js'
import { VERSION } from './version.js'

interface Options extends TlsFlags, LogFlags {
  readonly port: number
  readonly outsidePort?: number
  readonly host: string
  readonly peers?: readonly string[]
  readonly advertise?: string
  readonly allowTunnels?: true
  readonly allowUnsecured?: true
  readonly data?: string
  readonly config?: string
}

const NOTES = `
With ROCKETMQ_NAMESRV_ACCESS_KEY and ROCKETMQ_NAMESRV_SECRET_KEY set, only
requests signed with them change routes. Give brokers the same variables.
Without them it listens only on loopback.
Ctrl-C, SIGTERM and SIGHUP stop it after pending responses are sent. It keeps
running if its output cannot be written.`

/** `rocketmq-native namesrv` */
export function namesrvCommand(terminal: Terminal): Command {
  const command = new Command('namesrv')
    .summary('start a standalone name server')
    .description('Starts a standalone name server, for brokers in other processes.')
    .option('--port <port>', 'port to listen on, 0 for any free one', port, 9876)
    .option('--outside-port <port>', "second port, whose routes have the brokers' --outside-address", port)
    .option('--host <ip>', 'IP address to listen on, 0.0.0.0 for all', '127.0.0.1')
    .option('--data <dir>', 'directory for changed settings and key-value configuration (default: none)')
    .option(
      '--peers <list>',
      'run a controller: all name servers (host,...), in the same order on each; needs --data',
      hosts
    )
    .option('--advertise <host>', 'its host in --peers (default: that of this machine)')
  noEffect(command, ['--advertise'], 'without --peers', ({ peers }: Options) => peers === undefined)
  return addSecurityFlags(addLogFlags(command), {
    '--allow-unsecured': 'listen beyond loopback without credentials',
    '--allow-tunnels': 'let clients with --tunnel reach the whole cluster through this port',
    '-c, --config <file>': 'security settings in the format of a broker.conf'
  })
    .addHelpText('after', NOTES)
    .action((options: Options) => run(terminal, options))
}

async function run(terminal: Terminal, { host, port: listenPort, data, config, ...flags }: Options): Promise<void> {
  const stop = terminal.stopSignal()
  terminal.ignoreOutputErrors()
  const { NameServer } = await import('../server/name-server.js')
  const { readConf } = await import('./broker-conf.js')
  const log = await ServerLog.start(terminal, flags)
  const nameServer = await NameServer.start({
    host,
    port: listenPort,
    outsidePort: flags.outsidePort,
    dataDir: data,
    peers: flags.peers,
    advertise: flags.advertise,
    allowTunnels: flags.allowTunnels,
    allowUnsecured: flags.allowUnsecured,
    tls: tlsOptions(terminal, flags),
    credentials: nodeCredentialsFromEnv(terminal),
    configText: config === undefined ? undefined : await readConf(terminal, config)
  })
  log.warn(nameServer.warnings)
  log.show()
  terminal.print(`rocketmq-native ${VERSION}`)
  terminal.print()
  terminal.print(`  name server   ${nameServer.address}`)
  if (nameServer.outsidePort !== undefined)
    terminal.print(`  outside       name server on port ${nameServer.outsidePort}`)
  terminal.print()
  terminal.print(`ready in ${Math.round(performance.now())} ms, Ctrl-C stops`)
  await Promise.race([untilStopped(stop), nameServer.panicked])
  terminal.print(`stopped: ${counted(await nameServer.shutdown(), 'connection')} closed`)
}
