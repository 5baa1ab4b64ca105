import { type KeyObject, X509Certificate, createPrivateKey } from 'node:crypto'
import { readFileSync } from 'node:fs'
import * as nodeTls from 'node:tls'
import { inspect } from 'node:util'
import { ConfigError, quoted, toError, unreadable } from '../errors.js'
import type { NativeTls } from '../native.js'
import { type OptionsInput, bool, custom, readOptions } from '../options.js'
import { isUint8Array } from '../realm.js'

/**
 * PEM data, or the path of a PEM file. A string is PEM data if it contains `-----BEGIN`, directly or after base64
 * decoding. Line breaks may be escaped as `\n`, as is common in environment variables.
 */
export type PemSource = string | Uint8Array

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

/** Exposes the settings, for the addon only. */
export let revealTls: (settings: TlsSettings) => NativeTls

/** Validated TLS settings. The private key is omitted from their inspected form and their JSON. */
export class TlsSettings {
  readonly #native: NativeTls

  static {
    revealTls = settings => settings.#native
  }

  /** @throws ConfigError if a certificate or key is unreadable, or they do not match */
  constructor(options: TlsOptions) {
    const given = readOptions('tls', TLS_OPTIONS, options)
    const { ca, servername } = given
    const own = ownCertificate(given.cert, given.key, given.passphrase)
    const authorities =
      ca === undefined ? defaultAuthorities() : [ca].flat().flatMap(one => certificates('option tls.ca', one))
    this.#native = {
      authorities: authorities.join('\n'),
      lenient: ca === undefined,
      ...own,
      ...(servername === undefined ? {} : { serverName: servername }),
      verifyCertificate: given.rejectUnauthorized,
      verifyName: given.checkServerIdentity
    }
  }

  /** Whether both have the same settings. */
  equals(other: TlsSettings): boolean {
    return formOf(this.#native) === formOf(other.#native)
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

function formOf({ privateKey, ...rest }: NativeTls): string {
  return JSON.stringify([rest, privateKey?.toString('base64')])
}

/**
 * The CAs that Node.js trusts. Before 22.15 it does not expose them, so its bundled list and NODE_EXTRA_CA_CERTS are
 * combined here.
 */
function defaultAuthorities(): readonly string[] {
  const { getCACertificates } = nodeTls as { getCACertificates?: (type: 'default') => readonly string[] }
  if (getCACertificates !== undefined) return getCACertificates('default')
  const extra = process.env['NODE_EXTRA_CA_CERTS']
  const extraCertificates =
    extra === undefined || extra === '' ? [] : certificates('the environment variable NODE_EXTRA_CA_CERTS', extra)
  return [...nodeTls.rootCertificates, ...extraCertificates]
}

function ownCertificate(
  cert: PemSource | undefined,
  key: PemSource | undefined,
  passphrase: string | undefined
): Pick<NativeTls, 'certificate' | 'privateKey'> {
  if (cert === undefined && key === undefined) return {}
  if (cert === undefined || key === undefined) {
    throw new ConfigError('options tls.cert and tls.key must be set together: one of them is missing')
  }
  const chain = certificates('option tls.cert', cert)
  const privateKey = readKey(key, passphrase)
  if (!new X509Certificate(chain[0]!).checkPrivateKey(privateKey)) {
    throw new ConfigError('option tls.key is not the key of the first certificate of tls.cert')
  }
  return { certificate: chain.join('\n'), privateKey: privateKey.export({ type: 'pkcs8', format: 'der' }) }
}

/** Accepts every key format that OpenSSL reads, including encrypted ones. */
function readKey(key: PemSource, passphrase: string | undefined): KeyObject {
  const { pem } = readPem('option tls.key', key)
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
function certificates(name: string, source: PemSource): string[] {
  const { pem: text, file } = readPem(name, source)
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

/** @returns `file` for error messages: the file that was read, never any PEM data */
function readPem(name: string, source: PemSource): { pem: string; file: string } {
  if (isUint8Array(source)) {
    const text = Buffer.from(source.buffer, source.byteOffset, source.length).toString()
    return { pem: pemIn(text) ?? text, file: '' }
  }
  if (typeof source !== 'string') throw new ConfigError(`${name} must be PEM data or the path of a PEM file`)
  const given = pemIn(source)
  if (given !== undefined) return { pem: given, file: '' }
  try {
    const text = readFileSync(source, 'utf8')
    return { pem: pemIn(text) ?? text, file: ` (${source})` }
  } catch (error) {
    // No `cause`: it contains the whole presumed file name, which may be a key.
    throw new ConfigError(`${name} is neither PEM nor a file that can be read: ${unreadable(source, error)}`)
  }
}

/** The PEM data in a string, directly or base64-encoded. */
function pemIn(text: string): string | undefined {
  const pem = [text, Buffer.from(text, 'base64').toString()].find(each => each.includes('-----BEGIN'))
  return pem?.replaceAll('\\n', '\n')
}
