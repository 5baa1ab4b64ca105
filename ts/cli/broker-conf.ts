import { readFile } from 'node:fs/promises'
import { unreadable } from '../errors.js'
import { checkConf } from '../server/options.js'
import { markedEncoding } from './encoding.js'
import { printError } from './terminal.js'

/**
 * The text of a broker.conf.
 * @throws Error when there is no such file
 * @throws ServerError, with file and line, for a malformed or unsupported setting
 */
export async function readConf(file: string): Promise<string> {
  let bytes: Buffer
  try {
    bytes = await readFile(file)
  } catch (error) {
    throw new Error(`cannot read the configuration: ${unreadable(file, error)}`, { cause: error })
  }
  const conf = decode(bytes)
  checkConf(conf, file)
  if (!/^\s*[^\s#!]/m.test(conf)) printError(`warning: ${file} has no setting, so all have their defaults`)
  return conf
}

/**
 * Decodes a file by its byte-order mark. Without one it is UTF-16 if the first character has a zero byte, else UTF-8 if
 * valid, else ISO-8859-1, which `java.util.Properties` reads.
 */
function decode(bytes: Buffer): string {
  const unmarked = bytes[1] === 0 ? 'utf-16le' : bytes[0] === 0 ? 'utf-16be' : undefined
  const encoding = markedEncoding(bytes) ?? unmarked
  if (encoding !== undefined) return new TextDecoder(encoding).decode(bytes)
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes)
  } catch {
    return bytes.toString('latin1')
  }
}
