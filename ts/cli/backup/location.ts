/** What the commands for backups share: their place, and their key. */
import { createReadStream } from 'node:fs'
import { Argument, type Command, InvalidArgumentError } from 'commander'
import type { KeySource } from '../../backup/cipher.js'
import type { Repository } from '../../backup/repository.js'
import type { UnsignedRule } from '../../backup/signatures.js'
import { toError } from '../../errors.js'
import { directoryPath } from '../arguments.js'
import { inUtf8 } from '../encoding.js'
import type { Terminal } from '../terminal.js'

/** The flag that {@link withLocation} adds. */
export interface KeyFlags {
  readonly keyFile?: string
}

const KEY_VARIABLE = 'ROCKETMQ_BACKUP_KEY'
const MAX_KEY_FILE_BYTES = 64 * 1024
/** Such as `gs://bucket`, `s3:bucket` or `user@host:/path`, but neither `C:\path` nor a time such as `10:30`. */
const REMOTE_PLACE = /^[\w.@+-]{2,}:(?!(?<=\d\d:)\d\d)/

/** Adds the argument that names the backups, and the flag for their key. */
export function withLocation(command: Command): Command {
  const location = new Argument('<directory>', 'directory of the backups, or s3://bucket/prefix')
  return command
    .addArgument(location.argParser(parseLocation))
    .option('--key-file <file>', `the key of encrypted backups (default: the key in ${KEY_VARIABLE}, if set)`)
}

/** @throws Error if the key is invalid */
export async function openLocation(terminal: Terminal, location: string, flags: KeyFlags): Promise<Repository> {
  const { openRepository } = await import('../../backup/open.js')
  const key = await keyOf(terminal, flags)
  const encryption = key && { ...key, unsigned: await unsignedRuleOf(terminal) }
  return openRepository(location, encryption, terminal.printErrorWrapped)
}

async function unsignedRuleOf({ env }: Terminal): Promise<UnsignedRule> {
  const { UNSIGNED_VARIABLE } = await import('../../backup/signatures.js')
  const rule = env[UNSIGNED_VARIABLE]
  if (rule === undefined || rule === 'accept' || rule === 'refuse') return rule
  throw new Error(`${UNSIGNED_VARIABLE} must be accept or refuse, or be unset`)
}

/** A place as another tool names it would silently become a local directory, which is lost with its machine. */
function parseLocation(text: string): string {
  if (text.startsWith('s3://')) return text
  if (!REMOTE_PLACE.test(text)) return directoryPath(text)
  throw new InvalidArgumentError(
    `It must be a directory or s3://bucket/prefix, also for other providers. For a directory of this name, write ./${text}`
  )
}

/** An empty variable counts as a key, so that a secret that is missing cannot turn encryption off. */
async function keyOf(terminal: Terminal, { keyFile }: KeyFlags): Promise<KeySource | undefined> {
  if (keyFile !== undefined) return { text: await readKeyFile(keyFile), origin: keyFile }
  const text = terminal.env[KEY_VARIABLE]
  return text === undefined ? undefined : { text, origin: KEY_VARIABLE }
}

async function readKeyFile(path: string): Promise<string> {
  if (path.startsWith('AGE-SECRET-KEY-'))
    throw new Error(`--key-file takes the path of a file; put the key itself into ${KEY_VARIABLE}`)
  const chunks: Buffer[] = []
  let bytes = 0
  try {
    for await (const chunk of inUtf8(createReadStream(path), undefined)) {
      bytes += chunk.length
      if (bytes > MAX_KEY_FILE_BYTES) throw new Error(`it has more than ${MAX_KEY_FILE_BYTES} bytes`)
      chunks.push(chunk)
    }
  } catch (cause) {
    throw new Error(`the key file ${path} cannot be read: ${toError(cause).message}`, { cause })
  }
  return Buffer.concat(chunks).toString()
}
