import { type Command, Option } from 'commander'
import type { NodeCredentials, ServerCredentials, ServerTlsOptions } from '../server/security-options.js'
import { noEffect } from './ignored-words.js'
import type { Terminal } from './terminal.js'

/** The TLS flags of `broker` and `namesrv`. */
export interface TlsFlags {
  readonly tlsMode?: ServerTlsOptions['mode']
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly tlsCa?: string
  readonly tlsClientAuth?: ServerTlsOptions['clientAuth']
  readonly tlsConfig?: string
}

/** Adds the {@link TlsFlags} after the command's own security flags. */
export function addSecurityFlags(command: Command, own: Readonly<Record<string, string>> = {}): Command {
  const options = [
    ...Object.entries(own).map(([flags, description]) => new Option(flags, description)),
    new Option(
      '--tls-mode <mode>',
      'permissive is TLS or plain (default: enforcing with a certificate, else permissive)'
    ).choices(['disabled', 'permissive', 'enforcing']),
    new Option('--tls-cert <file>', 'certificate, reloaded when it changes (default: self-signed)'),
    new Option('--tls-key <file>', 'its key (passphrase: ROCKETMQ_TLS_PASSPHRASE)'),
    new Option('--tls-ca <file>', 'require client certificates from these CAs'),
    new Option('--tls-client-auth <mode>', 'client certificates').choices(['none', 'optional', 'require']),
    new Option('--tls-config <file>', "Apache's tls.properties")
  ]
  for (const option of options) command.addOption(option.helpGroup('Security:'))
  const certificateFlags = ['--tls-cert', '--tls-key', '--tls-ca', '--tls-client-auth']
  return noEffect(
    command,
    certificateFlags,
    'on clients with --tls-mode disabled',
    ({ tlsMode }: TlsFlags) => tlsMode === 'disabled'
  )
}

/** The server option `tls` for these flags. */
export function tlsOptions(terminal: Terminal, flags: TlsFlags): ServerTlsOptions {
  return {
    mode: flags.tlsMode,
    cert: flags.tlsCert,
    key: flags.tlsKey,
    passphrase: (flags.tlsKey && terminal.env['ROCKETMQ_TLS_PASSPHRASE']) || undefined,
    ca: flags.tlsCa,
    clientAuth: flags.tlsClientAuth,
    configFile: flags.tlsConfig
  }
}

/**
 * The credentials in `<prefix>_ACCESS_KEY` and `<prefix>_SECRET_KEY`. They have no flags, because `ps` shows those.
 *
 * @throws Error if one is set and either is empty: a secret that failed to load must not leave a server open
 */
export function credentialsFromEnv(terminal: Terminal, prefix: string): ServerCredentials | undefined {
  const names = [`${prefix}_ACCESS_KEY`, `${prefix}_SECRET_KEY`]
  const [accessKey, secretKey] = names.map(name => terminal.env[name])
  if (accessKey && secretKey) return { accessKey, secretKey }
  if (accessKey === undefined && secretKey === undefined) return undefined
  throw new Error(`${names.join(' and ')} must both have a value`)
}

/** The servers' own credentials, with the second pair of a rotation. @throws Error if a pair is incomplete, or only the second is set */
export function nodeCredentialsFromEnv(terminal: Terminal): NodeCredentials | undefined {
  const [first, alsoAccept] = ['ROCKETMQ_NAMESRV', 'ROCKETMQ_NAMESRV_ALSO'].map(prefix =>
    credentialsFromEnv(terminal, prefix)
  )
  if (alsoAccept === undefined) return first
  if (first === undefined) throw new Error('ROCKETMQ_NAMESRV_ALSO_ACCESS_KEY needs ROCKETMQ_NAMESRV_ACCESS_KEY')
  return { ...first, alsoAccept }
}
