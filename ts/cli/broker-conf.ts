import { readFile } from 'node:fs/promises'
import { unreadable } from '../errors.js'
import { checkConf } from '../server/options.js'
import { unicodeOf } from './encoding.js'
import type { Terminal } from './terminal.js'

/**
 * The text of a broker.conf.
 * @throws Error when there is no such file
 * @throws ServerError, with file and line, for a malformed or unsupported setting
 */
export async function readConf(terminal: Terminal, file: string): Promise<string> {
  const conf = await readUncheckedConf(file)
  checkConf(conf, file)
  if (!/^\s*[^\s#!]/m.test(conf)) terminal.printError(`warning: ${file} has no setting, so all have their defaults`)
  return conf
}

/** As {@link readConf}, whatever its settings are. */
export async function readUncheckedConf(file: string): Promise<string> {
  let bytes: Buffer
  try {
    bytes = await readFile(file)
  } catch (error) {
    throw new Error(`cannot read the configuration: ${unreadable(file, error)}`, { cause: error })
  }
  // `java.util.Properties` reads ISO-8859-1.
  return unicodeOf(bytes) ?? bytes.toString('latin1')
}
