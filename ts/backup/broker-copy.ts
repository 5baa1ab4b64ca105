/** Copies what a directory of backups lacks of one master. */
import { createHash } from 'node:crypto'
import { readFile, stat } from 'node:fs/promises'
import { strictest } from '../data-directory/record.js'
import { openFile } from '../durable-files.js'
import { bodyCrc } from '../message/compression.js'
import { unsealUsers } from '../native.js'
import {
  type BackupDirectory,
  type BackupFile,
  type BrokerBackup,
  DAMAGED,
  type LogFile,
  folderOf,
  stemOf
} from './directory.js'
import { type ArchivedObject, OutdatedState, type Source } from './source.js'

/** A killed backup repeats at most this much. */
const FILE_BYTES = 64 * 1024 * 1024
/** `bodyCrc` leaves out the top bit of a CRC-32. */
const BODY_CRC_BITS = 0x7fff_ffff
const NEWLINE = Buffer.from('\n')

/** Receives the bytes that are done, and whether they were copied or already there. */
export type OnBytes = (count: number, isNew: boolean) => void

/** One attempt at the backup of a master. */
export class BrokerCopy {
  constructor(
    private readonly source: Source,
    private readonly directory: BackupDirectory,
    private readonly onBytes: OnBytes,
    private readonly onWarning: (text: string) => void
  ) {}

  /** @param password of the user that signs the requests */
  async run(objects: readonly ArchivedObject[], password: string | undefined): Promise<Omit<BrokerBackup, 'time'>> {
    const { brokerName, groups, settings, hasUsers, protection, requires } = this.source.summary
    // Anybody may take this backup, so the broker gives it no passwords.
    if (requires?.users === true && protection?.users !== true)
      this.onWarning(
        `broker ${brokerName} runs without the users that its data requires, so this backup lacks them, and still ` +
          'starts only with --auth. To keep the users, back it up while it runs with --auth'
      )
    const users = hasUsers ? unsealUsers(password ?? '', await this.source.users()) : undefined
    if (users === null) throw new Error(`the users of broker ${brokerName} cannot be decrypted; try again`)
    // The log first, because retention may soon delete its oldest file.
    const [log, archive] = [await this.#log(), await this.#archive(objects)]
    const folder = folderOf(brokerName, 'state')
    const state = await this.directory.add(folder, 'state', [this.source.state])
    const ofUsers = users === undefined ? undefined : await this.directory.add(folder, 'users', [Buffer.from(users)])
    return {
      brokerName,
      groups: groups.length > 0 ? groups : [brokerName],
      settings,
      protection: protection && strictest([protection, requires]),
      state,
      users: ofUsers,
      log,
      archive
    }
  }

  async #log(): Promise<LogFile[]> {
    const { brokerName, logStart, logEnd } = this.source.summary
    const [folder, files, byStart] = [folderOf(brokerName, 'log'), new Array<LogFile>(), new Map<number, string[]>()]
    for (const name of await this.directory.list(folder)) {
      const start = Number.parseInt(stemOf(name))
      byStart.set(start, [name, ...(byStart.get(start) ?? [])])
    }
    for (let start = logStart; start < logEnd; start = files.at(-1)!.end)
      files.push((await this.#reuse(byStart.get(start) ?? [])) ?? (await this.#copyLog(folder, start)))
    return files
  }

  /** The first of these files that has the master's records. Any other is of a history that a failover or a restore has replaced. */
  async #reuse(names: readonly string[]): Promise<LogFile | undefined> {
    for (const name of names) {
      const [start = 0, last = 0, end = Infinity] = stemOf(name).split('-').map(Number)
      const path = this.directory.path(name)
      if (end > this.source.summary.logEnd || !(await this.#agrees(path, start, last, end))) continue
      this.onBytes(end - start, false)
      return { name, bytes: (await stat(path)).size, start, end }
    }
    return undefined
  }

  /** Whether a file has the master's record from `last` to `end`. Two logs that agree there agree before it too. */
  async #agrees(path: string, start: number, last: number, end: number): Promise<boolean> {
    const { records, next, lost } = await this.source.log(last, end)
    if (lost === undefined) {
      await using file = await openFile(path, 'r')
      const { buffer, bytesRead } = await file.handle.read(Buffer.alloc(records.length), { position: last - start })
      return next === end && records.equals(buffer.subarray(0, bytesRead))
    }
    // The file may be the only copy of what the master has lost, so the record before that decides.
    if (lost.end > end) return false
    const content = await readFile(path)
    for (let at = start; at < lost.start && at - start + 4 <= content.length;) {
      const after = at + Math.max(1, content.readInt32BE(at - start))
      if (after === lost.start) return this.#agrees(path, start, at, after)
      at = after
    }
    return lost.start <= start
  }

  /** A file ends where one of the log does, so that it stays usable when retention has deleted that. */
  async #copyLog(folder: string, start: number): Promise<LogFile> {
    const [{ brokerName, logEnd, logFileBytes }, pages] = [this.source.summary, new Array<Buffer>()]
    let [last, end] = [start, start]
    do {
      const page = await this.source.log(end, logEnd)
      if (page.next === end) throw new OutdatedState(`its log is damaged at position ${end}, and waits for a repair`)
      if (page.lost !== undefined)
        this.onWarning(
          `the log of broker ${brokerName} is damaged at position ${page.lost.start}, so this backup lacks the messages there; run "doctor"`
        )
      pages.push(page.records)
      this.onBytes(page.records.length, true)
      this.onBytes(page.next - end - page.records.length, false)
      ;[last, end] = [page.last, page.next]
    } while (end < logEnd && end % logFileBytes !== 0 && end - start < FILE_BYTES)
    const stem = [start, last, end].map(position => String(position).padStart(20, '0')).join('-')
    return { ...(await this.directory.add(folder, stem, pages)), start, end }
  }

  /** An object is known by its description, which has the checksum of its bytes. A damaged copy is never reused. */
  async #archive(objects: readonly ArchivedObject[]): Promise<BackupFile[]> {
    const [folder, files] = [folderOf(this.source.summary.brokerName, 'archive'), new Array<BackupFile>()]
    const known = new Map((await this.directory.list(folder)).map(name => [stemOf(name), name]))
    for (const object of objects) {
      const stem = createHash('sha256').update(object.description).digest('hex').slice(0, 32)
      const [name, bytes] = [known.get(stem), object.description.length + 1 + object.bytes]
      if (name !== undefined && (await stat(this.directory.path(name))).size === bytes) {
        this.onBytes(object.bytes, false)
        files.push({ name, bytes })
        continue
      }
      const content = await this.#content(object)
      const isIntact = bodyCrc(content) === (object.crc & BODY_CRC_BITS)
      if (!isIntact)
        this.onWarning(
          `the archive of broker ${this.source.summary.brokerName} is damaged, so this backup lacks some messages of topic ${object.name.topic}; run "doctor"`
        )
      files.push(
        await this.directory.add(folder, isIntact ? stem : stem + DAMAGED, [object.description, NEWLINE, content])
      )
    }
    return files
  }

  async #content(object: ArchivedObject): Promise<Buffer> {
    const content = Buffer.alloc(object.bytes)
    let filled = 0
    for await (const page of this.source.content(object)) {
      filled += page.copy(content, filled)
      this.onBytes(page.length, true)
    }
    return content
  }
}
