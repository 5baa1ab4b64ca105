import { readFileSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { ConfigError, unreadable } from '../errors.js'
import { isUint8Array } from '../realm.js'

/**
 * PEM data, or the path of a PEM file. A string is PEM data if it contains `-----BEGIN`, directly or after base64
 * decoding. Line breaks may be escaped as `\n`, as is common in environment variables. A file is read again for each
 * new connection.
 */
export type PemSource = string | Uint8Array

/** What a {@link PemSource} contained at one moment. */
export interface Pem {
  /** The option, for error messages. */
  readonly name: string
  readonly text: string
  /** For error messages: the file that was read, in parentheses. It is never any PEM data. */
  readonly file: string
  /** The absolute path, if it can be read again. A pipe cannot. */
  readonly path?: string
}

/** @throws ConfigError if the source is neither PEM data nor a readable file */
export function readPem(name: string, source: PemSource): Pem {
  if (isUint8Array(source)) {
    const text = Buffer.from(source.buffer, source.byteOffset, source.length).toString()
    return { name, text: pemIn(text) ?? text, file: '' }
  }
  if (typeof source !== 'string') throw new ConfigError(`${name} must be PEM data or the path of a PEM file`)
  const given = pemIn(source)
  if (given !== undefined) return { name, text: given, file: '' }
  try {
    const isRegular = statSync(source).isFile()
    const text = readFileSync(source, 'utf8')
    return { name, text: pemIn(text) ?? text, file: ` (${source})`, ...(isRegular && { path: resolve(source) }) }
  } catch (error) {
    // No `cause`: it contains the whole presumed file name, which may be a key.
    throw new ConfigError(`${name} is neither PEM nor a file that can be read: ${unreadable(source, error)}`)
  }
}

/** What its file contains now, or else the same data. @throws ConfigError if the file is unreadable or half written */
export function readAgain(pem: Pem): Pem {
  if (pem.path === undefined) return pem
  const now = readPem(pem.name, pem.path)
  // The complete blocks before the cut would pass for a shorter chain or list.
  const isCut = now.text.split('-----BEGIN').length > now.text.split(/-----END [^-]+-----/).length
  if (isCut && now.text !== pem.text) throw new ConfigError(`${now.name} ends in the middle of a PEM block${now.file}`)
  return now
}

/** The PEM data in a string, directly or base64-encoded. */
function pemIn(text: string): string | undefined {
  const pem = [text, Buffer.from(text, 'base64').toString()].find(each => each.includes('-----BEGIN'))
  return pem?.replaceAll('\\n', '\n')
}
