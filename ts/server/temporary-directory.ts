import { rmSync } from 'node:fs'
import { mkdir, rm } from 'node:fs/promises'
import { sep } from 'node:path'

/** A native server. */
interface Occupant {
  abandon(): void
}

/** Removal is retried while a virus scanner or an indexer has a file open. */
const REMOVAL = { recursive: true, force: true, maxRetries: 5 }

/** The existing directories, with the servers in them. They share one exit listener, because Node warns above ten. */
const directories = new Map<string, Occupant[]>()

/** Creates a directory that is removed on process exit at the latest, even after an uncaught exception. */
export async function makeTemporaryDirectory(directory: string): Promise<void> {
  await mkdir(directory, { mode: 0o700 })
  if (directories.size === 0) process.on('exit', removeAll)
  directories.set(directory, [])
}

/**
 * If `dataDir` is in a temporary directory, `server` is stopped at process exit before that directory is removed. A
 * running server creates files, and Windows cannot remove its lock file. Servers stop in reverse order of registration.
 */
export function stopBeforeRemoval(dataDir: string, server: Occupant): void {
  serversAround(dataDir)?.unshift(server)
}

/** Whether `dataDir` is itself a temporary directory. */
export function isTemporaryDirectory(dataDir: string): boolean {
  return directories.has(dataDir)
}

/** Whether `dataDir` is a temporary directory, or inside one. */
export function isInTemporaryDirectory(dataDir: string): boolean {
  return serversAround(dataDir) !== undefined
}

function serversAround(dataDir: string): Occupant[] | undefined {
  return [...directories].find(([directory]) => (dataDir + sep).startsWith(directory + sep))?.[1]
}

/** Removes a temporary directory with all its contents. */
export async function removeTemporaryDirectory(directory: string): Promise<void> {
  await rm(directory, REMOVAL)
  directories.delete(directory)
  if (directories.size === 0) process.removeListener('exit', removeAll)
}

function removeAll(): void {
  for (const [directory, servers] of directories) {
    // A server's failure to save its data is reported only if the directory cannot be removed, as a possible cause.
    const causes = servers.flatMap(server => failureOf(() => server.abandon()))
    for (const failure of failureOf(() => rmSync(directory, REMOVAL))) {
      const why = [failure, ...causes].join('; ')
      process.stderr.write(`rocketmq-native: the temporary directory ${directory} could not be removed: ${why}\n`)
    }
  }
}

function failureOf(step: () => void): string[] {
  try {
    step()
    return []
  } catch (error) {
    return [String(error)]
  }
}
