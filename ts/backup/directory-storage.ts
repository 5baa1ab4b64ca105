/** Backups in a directory. */
import { createReadStream } from 'node:fs'
import { readdir, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { isDataDirectory } from '../data-directory/locate.js'
import { makePrivateDirectory, syncDirectory, writePrivateFile } from '../durable-files.js'
import { toError } from '../errors.js'
import { tryLock } from '../native.js'
import { renameFile } from '../rename.js'
import { type ByteRange, type Content, MissingFile, type Storage, type StoredFile } from './storage.js'

const READ_BYTES = 1024 * 1024
/** The files that are being written, which a killed run leaves behind. */
const PARTIAL = /^partial(?:-\d+)?$/

/** Its files are for their owner only. */
export class DirectoryStorage implements Storage {
  #puts = 0

  constructor(private readonly root: string) {}

  locate(name?: string): string {
    return name === undefined ? this.root : join(this.root, name)
  }

  async *list(folder: string): AsyncGenerator<StoredFile, void, void> {
    const entries = await readdir(this.locate(folder)).catch(ignoreMissing)
    for (const entry of entries ?? []) {
      const name = `${folder}/${entry}`
      // A backup that runs meanwhile may have removed it.
      const stats = await stat(this.locate(name)).catch(ignoreMissing)
      if (stats?.isDirectory() === true) yield* this.list(name)
      if (stats?.isFile() === true) yield { name, bytes: stats.size }
    }
  }

  async *read(name: string, range?: ByteRange): AsyncGenerator<Buffer, void, void> {
    const path = this.locate(name)
    const positions = range === undefined ? {} : { start: range.start, end: range.end - 1 }
    try {
      yield* createReadStream(path, { highWaterMark: READ_BYTES, ...positions }) as AsyncIterable<Buffer>
    } catch (cause) {
      if (isMissing(cause)) throw new MissingFile(`${path} is missing`, { cause })
      throw new Error(`${path} cannot be read: ${toError(cause).message}`, { cause })
    }
  }

  async exclusively<T>(write: () => Promise<T>): Promise<T> {
    if (isDataDirectory(this.root))
      throw new Error(`${this.root} is the data directory of a broker; name another one for the backups`)
    await makePrivateDirectory(this.root)
    const lock = tryLock(this.locate('lock'))
    if (lock === null) throw new Error(`another backup is being written to ${this.root}; wait until it has ended`)
    try {
      const partials = (await readdir(this.root)).filter(name => PARTIAL.test(name))
      for (const name of partials) await rm(this.locate(name))
      return await write()
    } finally {
      lock.release()
    }
  }

  async put(name: string, { parts }: Content): Promise<void> {
    const path = this.locate(name)
    const partial = this.locate(`partial-${this.#puts++}`)
    try {
      await writePrivateFile(partial, parts)
      await makePrivateDirectory(dirname(path))
      await renameFile(partial, path)
      await syncDirectory(dirname(path))
    } catch (cause) {
      // A full disk should not stay full of it.
      await rm(partial, { force: true })
      const remedy = 'the earlier snapshots are intact; once that is fixed, the next run continues here'
      throw new Error(`${this.root} cannot be written: ${toError(cause).message}; ${remedy}`, { cause })
    }
  }

  async remove(name: string): Promise<void> {
    const path = this.locate(name)
    await rm(path, { force: true })
    await syncDirectory(dirname(path)).catch(ignoreMissing)
  }

  [Symbol.dispose](): void {
    // It keeps nothing open between its calls.
  }
}

function isMissing(error: unknown): boolean {
  return ['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')
}

function ignoreMissing(error: unknown): undefined {
  if (!isMissing(error)) throw error
}
