import { Command, Option } from 'commander'
import type { SessionCredentialsInit } from '../remoting/session-credentials.js'
import type { TlsOptions } from '../remoting/tls-settings.js'
import { addresses } from './arguments.js'
import { noEffect } from './ignored-words.js'

/** The flags of every command that connects to a cluster. */
export interface ConnectionFlags {
  readonly nameServer: readonly string[]
  readonly namespaceV2?: string
  readonly tunnel?: true
  readonly accessKey?: string
  readonly secretKey?: string
  readonly tls?: true
  readonly tlsCa?: string
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly tlsServerName?: string
  readonly tlsInsecure?: true
}

/** The client options of a connection. */
export interface Connection {
  readonly namespaceV2?: string | undefined
  readonly tunnel?: boolean | undefined
  readonly credentials?: SessionCredentialsInit | undefined
  readonly tls?: TlsOptions | boolean | undefined
}

const SECURITY_FLAGS = {
  '--access-key <user>': 'sign as this user (env: ROCKETMQ_ACCESS_KEY)',
  '--secret-key <key>': 'its password; ps shows it, so prefer ROCKETMQ_SECRET_KEY',
  '--tls': 'connect with TLS; any --tls-* implies it (env: ROCKETMQ_TLS=true)',
  '--tls-ca <file>': 'trust these certificates (env: ROCKETMQ_TLS_CA)',
  '--tls-cert <file>': 'client certificate (env: ROCKETMQ_TLS_CERT)',
  '--tls-key <file>': 'its private key (env: ROCKETMQ_TLS_KEY, ROCKETMQ_TLS_PASSPHRASE)',
  '--tls-server-name <name>': "name in the servers' certificates (env: ROCKETMQ_TLS_SERVER_NAME)",
  '--tls-insecure': 'do not verify the servers'
}

/** A command with the {@link ConnectionFlags}. */
export function clientCommand(name: string): Command {
  const command = new Command(name).addOption(
    new Option('-n, --name-server <list>', 'name servers: host:port, several separated by ";"')
      .env('NAMESRV_ADDR')
      .default(['127.0.0.1:9876'], '127.0.0.1:9876')
      .argParser(addresses)
  )
  command.option('--namespace-v2 <id>', 'instance id to send with each request (env: ROCKETMQ_NAMESPACE_V2)')
  command.option('--tunnel', 'reach all servers through -n (env: ROCKETMQ_TUNNEL=true)')
  for (const [flags, description] of Object.entries(SECURITY_FLAGS)) {
    command.addOption(new Option(flags, description).helpGroup('Credentials and TLS:'))
  }
  return noEffect(command, ['--tls-ca'], 'with --tls-insecure', (flags: ConnectionFlags) => flags.tlsInsecure === true)
}

/** The flags of {@link clientCommand}, for a command that does not always connect. */
export const CONNECTION_FLAGS: readonly string[] = clientCommand('any').options.map(({ long }) => long!)

/**
 * The client options by the flags, else by the environment. An empty variable counts as unset.
 *
 * @throws Error when a flag gives half of the credentials, or ROCKETMQ_TLS or ROCKETMQ_TUNNEL is not a boolean
 */
export function connectionOf(flags: Partial<ConnectionFlags>, env: NodeJS.ProcessEnv): Connection {
  const variable = (name: string): string | undefined => env[`ROCKETMQ_${name}`] || undefined
  const { accessKey = variable('ACCESS_KEY'), secretKey = variable('SECRET_KEY') } = flags
  const credentials = accessKey && secretKey ? { accessKey, secretKey } : undefined
  if (credentials === undefined && (flags.accessKey ?? flags.secretKey) !== undefined) {
    throw new Error(
      'credentials need both --access-key (or ROCKETMQ_ACCESS_KEY) and ROCKETMQ_SECRET_KEY (or --secret-key)'
    )
  }
  const isOn = (name: string): boolean => {
    const value = variable(name)?.toLowerCase() ?? 'false'
    // A typo must not mean plain text.
    if (!['true', '1', 'false', '0'].includes(value)) throw new Error(`ROCKETMQ_${name} must be true or false`)
    return value === 'true' || value === '1'
  }
  const key = flags.tlsKey ?? variable('TLS_KEY')
  const tls = {
    ca: flags.tlsCa ?? variable('TLS_CA'),
    cert: flags.tlsCert ?? variable('TLS_CERT'),
    key,
    // Without a key of the client, it is for that of a server in this environment, and must not turn TLS on.
    passphrase: key === undefined ? undefined : variable('TLS_PASSPHRASE'),
    servername: flags.tlsServerName ?? variable('TLS_SERVER_NAME'),
    rejectUnauthorized: flags.tlsInsecure ? false : undefined
  }
  const usesTls = isOn('TLS') || flags.tls || Object.values(tls).some(value => value !== undefined)
  const namespaceV2 = flags.namespaceV2 ?? variable('NAMESPACE_V2')
  const usesTunnel = isOn('TUNNEL') || flags.tunnel
  return { credentials, tls: usesTls ? tls : undefined, namespaceV2, ...(usesTunnel && { tunnel: true }) }
}
