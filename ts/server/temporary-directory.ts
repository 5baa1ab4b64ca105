import { rmSync } from 'node:fs'
import { mkdir, rm } from 'node:fs/promises'

/** The existing directories. They share one exit listener, because Node warns above ten. */
const directories = new Set<string>()

/** Creates a directory that is removed on process exit at the latest, even after an uncaught exception. */
export async function makeTemporaryDirectory(directory: string): Promise<void> {
  await mkdir(directory, { mode: 0o700 })
  if (directories.size === 0) process.on('exit', removeAll)
  directories.add(directory)
}

/** Removes it recursively. */
export async function removeTemporaryDirectory(directory: string): Promise<void> {
  await rm(directory, { recursive: true, force: true })
  directories.delete(directory)
  if (directories.size === 0) process.removeListener('exit', removeAll)
}

function removeAll(): void {
  for (const directory of directories) {
    try {
      // A broker may still be writing, so removal is retried if new files appear.
      rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
    } catch (error) {
      process.stderr.write(
        `rocketmq-native: the temporary directory ${directory} could not be removed: ${String(error)}\n`
      )
    }
  }
}
