/** What the commands of the console and the gateway have in common. */
import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { InvalidArgumentError } from 'commander'
import type { Terminal } from './terminal.js'
import { VERSION } from './version.js'

/** Parses the address to listen on. */
export function ipAddress(text: string): string {
  if (isIP(text) !== 0) return text
  throw new InvalidArgumentError('It must be an IP address, 0.0.0.0 for all.')
}

/** Reads the files of `--<server>-cert` and `--<server>-key`; undefined if neither is given. */
export async function httpsOf(
  terminal: Terminal,
  server: 'console' | 'gateway',
  certFile: string | undefined,
  keyFile: string | undefined
): Promise<{ cert: Buffer; key: Buffer; passphrase: string | undefined } | undefined> {
  if (certFile === undefined && keyFile === undefined) return undefined
  const flags = `--${server}-cert and --${server}-key`
  if (certFile === undefined || keyFile === undefined) throw new Error(`${flags} must be given together`)
  // Errors name the files, so the key itself must not get that far.
  if (`${certFile}${keyFile}`.includes('-----BEGIN')) throw new Error(`${flags} take file names`)
  const { createSecureContext } = await import('node:tls')
  try {
    const passphrase = terminal.env['ROCKETMQ_TLS_PASSPHRASE'] || undefined
    const pair = { cert: readFileSync(certFile), key: readFileSync(keyFile), passphrase }
    createSecureContext(pair)
    return pair
  } catch (error) {
    throw new Error(
      `the ${server} cannot use certificate ${certFile} with key ${keyFile}: ${(error as Error).message}`,
      { cause: error }
    )
  }
}

/** Prints the version, a line for each entry, and that the server is ready. */
export function printBanner(terminal: Terminal, entries: Readonly<Record<string, string>>): void {
  terminal.print(`rocketmq-native ${VERSION}`)
  terminal.print()
  for (const [name, value] of Object.entries(entries)) terminal.print(`  ${name.padEnd(14)}${value}`)
  terminal.print()
  terminal.print(`ready in ${Math.round(performance.now())} ms, Ctrl-C stops`)
}
