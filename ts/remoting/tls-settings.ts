import { type KeyObject, X509Certificate, createPrivateKey } from 'node:crypto'
import { getCACertificates } from 'node:tls'
import { inspect } from 'node:util'
import { ConfigError, quoted, toError } from '../errors.js'
import type { NativeTls } from '../native.js'
import { type OptionsInput, type OptionsOf, bool, custom, readOptions } from '../options.js'
import { type Pem, type PemSource, readPem } from './pem.js'

/** Client TLS options, named as in `node:tls`. */
export const TLS_OPTIONS = {
  /**
   * Trusted CA certificates, or the servers' own certificates. They replace the default CAs.
   * @default the CAs of Node.js, including `NODE_EXTRA_CA_CERTS`
   */
  ca: custom<PemSource | readonly PemSource[] | undefined>(undefined, (_, given) => given),
  /** The client certificate, followed by any intermediates, for mutual TLS. @default none */
  cert: custom<PemSource | undefined>(undefined, (_, given) => given),
  /** The private key of `cert`. @default none */
  key: custom<PemSource | undefined>(undefined, (_, given) => given),
  /** The passphrase of `key`. @default none */
  passphrase: custom<string | undefined>(undefined, (_, given) => {
    // The value is a secret, so the error omits it.
    if (typeof given !== 'string') throw new ConfigError('option tls.passphrase must be a string')
    return given
  }),
  /** The name to verify in every server's certificate. @default the host connected to */
  servername: custom<string | undefined, string>(undefined, (key, given) => {
    if (typeof given !== 'string' || !/^[\w.:-]{1,253}$/.test(given)) {
      throw new ConfigError(`option tls.${key} must be a host name or an IP address, not ${quoted(given)}`)
    }
    return given
  }),
  /**
   * Verifies server certificates. With `false`, a man in the middle can read all traffic.
   * `NODE_TLS_REJECT_UNAUTHORIZED` has no effect.
   * @default true
   */
  rejectUnauthorized: bool(true),
  /** With `false`, the certificate chain is verified but the host name is not, as in Apache's clients. @default true */
  checkServerIdentity: bool(true)
}

/** The object form of the `tls` option. @interface */
export type TlsOptions = OptionsInput<typeof TLS_OPTIONS>

/** The options, with the content of their certificates and key at one moment. */
export interface TlsInput extends Omit<OptionsOf<typeof TLS_OPTIONS>, 'ca' | 'cert' | 'key'> {
  readonly ca: readonly Pem[] | undefined
  readonly own: { readonly cert: Pem; readonly key: Pem } | undefined
}

/** Exposes the settings, for the addon only. */
export let revealTls: (settings: TlsSettings) => NativeTls

/** Exposes what the settings were built from, for their renewal only. */
export let revealTlsInput: (settings: TlsSettings) => TlsInput

/** Validated TLS settings. The private key is omitted from their inspected form and their JSON. */
export class TlsSettings {
  readonly #input: TlsInput
  readonly #native: NativeTls

  static {
    revealTls = settings => settings.#native
    revealTlsInput = settings => settings.#input
  }

  /** @throws ConfigError if a certificate or key is unreadable, or they do not match */
  constructor(options: TlsOptions) {
    const { ca, cert, key, ...others } = readOptions('tls', TLS_OPTIONS, options)
    this.#input = {
      ...others,
      own: readOwn(cert, key),
      ca: ca === undefined ? undefined : [ca].flat().map(one => readPem('option tls.ca', one))
    }
    this.#native = nativeTlsOf(this.#input)
  }

  /** Whether both have the same settings. The same files count as equal, even if they were renewed in between. */
  equals(other: TlsSettings): boolean {
    return formOf(this.#native) === formOf(other.#native) || sourcesOf(this.#input) === sourcesOf(other.#input)
  }

  /** Omits certificates and keys. */
  toJSON(): { servername: string | undefined; rejectUnauthorized: boolean; checkServerIdentity: boolean } {
    const { serverName, verifyCertificate, verifyName } = this.#native
    return { servername: serverName, rejectUnauthorized: verifyCertificate, checkServerIdentity: verifyName }
  }

  /** Omits certificates and keys. */
  [inspect.custom](): string {
    return `TlsSettings ${inspect(this.toJSON())}`
  }
}

/**
 * Parses the `tls` option.
 *
 * @throws ConfigError
 */
export function parseTls(key: string, given: boolean | TlsOptions): TlsSettings | undefined {
  if (given === false) return undefined
  if (given === true) return new TlsSettings({})
  if (typeof given === 'object' && given !== null) return new TlsSettings(given)
  throw new ConfigError(`option ${key} must be true, false or an object of TLS options`)
}

/** @throws ConfigError if a certificate or key is invalid, or they do not match */
export function nativeTlsOf(input: TlsInput): NativeTls {
  const { ca, own, servername } = input
  const identity = own && ownCertificate(own.cert, own.key, input.passphrase)
  const authorities = ca === undefined ? defaultAuthorities() : ca.flatMap(certificates)
  return {
    authorities: authorities.join('\n'),
    lenient: ca === undefined,
    ...identity,
    ...(servername === undefined ? {} : { serverName: servername }),
    verifyCertificate: input.rejectUnauthorized,
    verifyName: input.checkServerIdentity
  }
}

/** The CAs that Node.js trusts. With `--use-openssl-ca`, its list `default` leaves out OpenSSL's store. */
function defaultAuthorities(): readonly string[] {
  const listed = getCACertificates('default')
  if (!/--use[-_]openssl[-_]ca\b/.test([...process.execArgv, process.env['NODE_OPTIONS']].join(' '))) return listed
  // Any other list means that a later flag or `tls.setDefaultCACertificates()` has replaced that store.
  const usesOpenSsl = listed.join() === getCACertificates('extra').join()
  return usesOpenSsl ? [...getCACertificates('system'), ...listed] : listed
}

function sourceOf({ path, text }: Pem): string {
  return path ?? text
}

function sourcesOf({ ca, own, ...others }: TlsInput): string {
  return JSON.stringify([others, ca?.map(sourceOf), own && [own.cert, own.key].map(sourceOf)])
}

function formOf({ privateKey, ...rest }: NativeTls): string {
  return JSON.stringify([rest, privateKey?.toString('base64')])
}

function readOwn(cert: PemSource | undefined, key: PemSource | undefined): TlsInput['own'] {
  if (cert === undefined && key === undefined) return undefined
  if (cert === undefined || key === undefined) {
    throw new ConfigError('options tls.cert and tls.key must be set together: one of them is missing')
  }
  return { cert: readPem('option tls.cert', cert), key: readPem('option tls.key', key) }
}

function ownCertificate(
  cert: Pem,
  key: Pem,
  passphrase: string | undefined
): Pick<NativeTls, 'certificate' | 'privateKey'> {
  const chain = certificates(cert)
  const privateKey = readKey(key, passphrase)
  if (!new X509Certificate(chain[0]!).checkPrivateKey(privateKey)) {
    throw new ConfigError(`option tls.key is not the key of the first certificate of tls.cert${cert.file}`)
  }
  return { certificate: chain.join('\n'), privateKey: privateKey.export({ type: 'pkcs8', format: 'der' }) }
}

/** Accepts every key format that OpenSSL reads, including encrypted ones. */
function readKey({ text: pem }: Pem, passphrase: string | undefined): KeyObject {
  try {
    return createPrivateKey(passphrase === undefined ? { key: pem } : { key: pem, passphrase })
  } catch (error) {
    const encrypted = /ENCRYPTED/.test(pem)
    const advice = !encrypted
      ? ''
      : passphrase === undefined
        ? ' (it is encrypted: set tls.passphrase)'
        : ' (is tls.passphrase right?)'
    throw new ConfigError(`option tls.key cannot be read: ${toError(error).message}${advice}`, { cause: error })
  }
}

/** The certificates of a source, checked, each as PEM. */
function certificates({ name, text, file }: Pem): string[] {
  const found = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []
  if (found.length === 0) throw new ConfigError(`${name} has no PEM certificate in it${file}`)
  for (const [index, pem] of found.entries()) {
    try {
      void new X509Certificate(pem)
    } catch (error) {
      const which = `certificate ${index + 1} of ${name}${file}`
      throw new ConfigError(`${which} cannot be read: ${toError(error).message}`, { cause: error })
    }
  }
  return found
}
