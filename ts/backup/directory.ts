/**
 * The directory of backups. Each file is written once, and its name ends with the SHA-256 of its content, so any sync tool can carry it.
 * A snapshot lists the files of one backup, and is written after them.
 */
import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { readFile, readdir, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { isDataDirectory } from '../data-directory/locate.js'
import type { Protection } from '../data-directory/record.js'
import { makePrivateDirectory, syncDirectory, writePrivateFile } from '../durable-files.js'
import { toError } from '../errors.js'
import { tryLock } from '../native.js'
import { renameFile } from '../rename.js'

const FORMAT = 1
const NUMBER_DIGITS = 7
const SNAPSHOTS = 'snapshots'
const BROKERS = 'brokers'
const NAME = /^(?:[\w%-]+\/)*([\w-]+)\.([\da-f]{64})$/

/** Ends the stem of an object that was already damaged in the broker's archive. */
export const DAMAGED = '-damaged'

/** A file, by its path in the directory with `/` between the parts. */
export interface BackupFile {
  readonly name: string
  readonly bytes: number
}

/** The records of the log from `start` up to `end`. */
export interface LogFile extends BackupFile {
  readonly start: number
  readonly end: number
}

/** The backup of one replica group. */
export interface BrokerBackup {
  readonly brokerName: string
  /** When it was copied. A snapshot takes the brokers that it did not copy from the one before it. */
  readonly time: string
  /** The replica groups of its nodes, the first one first. */
  readonly groups: readonly string[]
  readonly settings: Readonly<Record<string, string>>
  /** Absent if the broker or the backup is of an earlier release. */
  readonly protection?: Protection | undefined
  readonly state: BackupFile
  readonly users?: BackupFile | undefined
  readonly log: readonly LogFile[]
  readonly archive: readonly BackupFile[]
}

/** One backup. */
export interface Snapshot {
  /** When it was taken, in ISO 8601. */
  readonly time: string
  readonly brokers: readonly BrokerBackup[]
  /** The name servers' `kvConfig.json`, if there are ordered topics. */
  readonly nameServer?: object | undefined
}

/** All files of these brokers. */
export function filesOf(brokers: readonly BrokerBackup[]): BackupFile[] {
  return brokers.flatMap(({ state, users, log, archive }) => [state, ...(users ? [users] : []), ...log, ...archive])
}

/** The sum of their sizes. */
export function bytesOf(files: readonly BackupFile[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0)
}

/** The part of a file's name that its writer chose, without folder and hash. */
export function stemOf(name: string): string {
  return NAME.exec(name)![1]!
}

/** The folder of a broker's files of one kind. */
export function folderOf(brokerName: string, kind: 'state' | 'log' | 'archive'): string {
  return `${BROKERS}/${encodeURIComponent(brokerName).replaceAll('.', '%2E')}/${kind}`
}

/** Whether the name of a snapshot, or the time in it, starts with `wanted`. */
export function isCalled(name: string, wanted: string): boolean {
  return [0, NUMBER_DIGITS + 1].some(position => stemOf(name).startsWith(wanted, position))
}

/** Reads and extends a directory of backups. */
export class BackupDirectory {
  constructor(readonly root: string) {}

  /** @throws Error for a name that could lead out of the directory */
  path(name: string): string {
    if (!NAME.test(name)) throw new Error(`the backup in ${this.root} lists a file with an invalid name`)
    return join(this.root, name)
  }

  /** Creates it if need be, and runs its only writer. @throws Error if another process writes to it */
  async exclusively(write: () => Promise<void>): Promise<void> {
    if (isDataDirectory(this.root))
      throw new Error(`${this.root} is the data directory of a broker; name another one for the backups`)
    await makePrivateDirectory(this.root)
    const lock = tryLock(join(this.root, 'lock'))
    if (lock === null) throw new Error(`another backup is being written to ${this.root}; wait until it has ended`)
    await write().finally(() => lock.release())
  }

  /** The sorted names of the files in a folder, without what other programs have left there. */
  async list(folder: string): Promise<string[]> {
    return (await this.#entries(folder))
      .map(name => `${folder}/${name}`)
      .filter(name => NAME.test(name))
      .toSorted()
  }

  /** Durably adds a file. */
  async add(folder: string, stem: string, content: readonly Buffer[]): Promise<BackupFile> {
    const hash = content.reduce((sum, part) => sum.update(part), createHash('sha256')).digest('hex')
    const [name, partial] = [`${folder}/${stem}.${hash}`, join(this.root, 'partial')]
    await writePrivateFile(partial, content)
    await makePrivateDirectory(dirname(this.path(name)))
    await renameFile(partial, this.path(name))
    await syncDirectory(dirname(this.path(name)))
    return { name, bytes: content.reduce((sum, { length }) => sum + length, 0) }
  }

  /** Reads a file to its end. @returns what is wrong with it, if anything */
  async check(name: string, onBytes: (count: number) => void = () => undefined): Promise<string | undefined> {
    const [hash, path] = [createHash('sha256'), this.path(name)]
    try {
      for await (const part of createReadStream(path, { highWaterMark: 1 << 20 }) as AsyncIterable<Buffer>) {
        hash.update(part)
        onBytes(part.length)
      }
    } catch (error) {
      return isMissing(error) ? `${path} is missing` : `${path} cannot be read: ${toError(error).message}`
    }
    return name.endsWith(hash.digest('hex')) ? undefined : `${path} is damaged`
  }

  /** The names of the snapshots, oldest first. They start with a number, because a clock may have been wrong. */
  snapshots(): Promise<string[]> {
    return this.list(SNAPSHOTS)
  }

  /** Completes a backup. @returns the name of its snapshot */
  async addSnapshot(snapshot: Snapshot): Promise<string> {
    const text = `${JSON.stringify({ format: FORMAT, ...snapshot }, undefined, 1)}\n`
    const last = (await this.snapshots()).at(-1)
    const number = String((last === undefined ? 0 : Number.parseInt(stemOf(last))) + 1).padStart(NUMBER_DIGITS, '0')
    return (await this.add(SNAPSHOTS, `${number}-${snapshot.time.replaceAll(/[:.]/g, '-')}`, [Buffer.from(text)])).name
  }

  /** The latest snapshot that is not damaged. */
  async latestIntact(): Promise<Snapshot | undefined> {
    for (const name of (await this.snapshots()).toReversed())
      if ((await this.check(name)) === undefined) return this.readSnapshot(name)
    return undefined
  }

  /** @throws Error if it is damaged, or from a later release */
  async readSnapshot(name: string): Promise<Snapshot> {
    const fault = await this.check(name)
    if (fault !== undefined) throw new Error(`${fault}; move it away to use the other snapshots`)
    const snapshot = JSON.parse(await readFile(this.path(name), 'utf8')) as Snapshot & { readonly format: number }
    if (snapshot.format !== FORMAT) throw new Error(`${this.path(name)} was written by a later release; use that`)
    return snapshot
  }

  /** Removes the snapshots from before a time, except the last, and then every file that none lists. @returns how many snapshots */
  async removeBefore(timeMs: number): Promise<number> {
    const [names, needed, old] = [await this.snapshots(), new Set<string>(), new Array<string>()]
    for (const name of names) {
      const { time, brokers } = await this.readSnapshot(name)
      if (Date.parse(time) < timeMs && name !== names.at(-1)) old.push(name)
      else for (const file of filesOf(brokers)) needed.add(file.name)
    }
    for (const name of old) await rm(this.path(name))
    await syncDirectory(join(this.root, SNAPSHOTS))
    for (const broker of await this.#entries(BROKERS)) {
      for (const kind of await this.#entries(`${BROKERS}/${broker}`)) {
        const files = await this.list(`${BROKERS}/${broker}/${kind}`)
        for (const name of files.filter(each => !needed.has(each))) await rm(this.path(name))
      }
    }
    return old.length
  }

  #entries(folder: string): Promise<string[]> {
    return readdir(join(this.root, folder)).catch((error: unknown) => (isMissing(error) ? [] : Promise.reject(error)))
  }
}

function isMissing(error: unknown): boolean {
  return ['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')
}
