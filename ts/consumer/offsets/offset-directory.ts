/**
 * Where a broadcasting member keeps its offsets. As in Java, the directory is named after its client id, which begins
 * with its IP address. A member whose address has changed continues from the directory of its former one.
 */
import { readdir, rm, stat, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'

export const OFFSETS_FILE = 'offsets.json'

/** Says that the member has continued under another address. If it gets this one back, these offsets are outdated. */
const CONTINUED_FILE = 'continued-elsewhere'

/** The directory of a member's offsets. Windows forbids the `|` of a group name and the `:` of an IPv6 client id. */
export function offsetDirectory(root: string, clientId: string, group: string, platform = process.platform): string {
  const escape = (name: string): string =>
    platform === 'win32' ? name.replaceAll(/[<>:"|?*]/g, character => `%${character.charCodeAt(0).toString(16)}`) : name
  return join(root, escape(clientId), escape(group))
}

/**
 * The directory with a member's latest offsets. That is its own if that is current, because members on other machines
 * may share the root. Otherwise it is the one that was written last, among those that differ only in the address.
 *
 * @throws the error of the file system
 */
export async function latestOffsetDirectory(own: string): Promise<string> {
  const isContinued = (await writtenMs(join(own, CONTINUED_FILE))) !== undefined
  if (!isContinued && (await offsetsWrittenMs(own)) !== undefined) return own
  const ofClient = dirname(own)
  const root = dirname(ofClient)
  const clients = (await unlessMissing(readdir(root))) ?? []
  let latest = { directory: own, ms: -Infinity }
  for (const client of clients.filter(each => withoutAddress(each) === withoutAddress(basename(ofClient)))) {
    const directory = join(root, client, basename(own))
    const ms = (await offsetsWrittenMs(directory)) ?? -Infinity
    if (ms > latest.ms) latest = { directory, ms }
  }
  return latest.directory
}

/** Call it once the offsets of this directory are stored under the member's new address. */
export function markContinued(directory: string): Promise<void> {
  return writeFile(join(directory, CONTINUED_FILE), '')
}

/** A running member repeats this, because a new one on another machine may have started from its offsets. */
export function markCurrent(directory: string): Promise<void> {
  return rm(join(directory, CONTINUED_FILE), { force: true })
}

function withoutAddress(clientId: string): string {
  return clientId.slice(Math.max(0, clientId.indexOf('@')))
}

/** A crash in the middle of a write leaves only the backup. */
async function offsetsWrittenMs(directory: string): Promise<number | undefined> {
  const path = join(directory, OFFSETS_FILE)
  return (await writtenMs(path)) ?? writtenMs(`${path}.bak`)
}

async function writtenMs(path: string): Promise<number | undefined> {
  return (await unlessMissing(stat(path)))?.mtimeMs
}

function unlessMissing<T>(request: Promise<T>): Promise<T | undefined> {
  return request.catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return undefined
    throw error
  })
}
