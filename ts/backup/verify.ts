/** Reads the files of snapshots as a restore would, and writes nothing. */
import { toError } from '../errors.js'
import { checkBackupRecords, checkBackupState, continueCrc32 } from '../native.js'
import { DamagedFile, type Download, type Repository, isFileFault, joined } from './repository.js'
import { type BackupFile, type BrokerBackup, type LogFile, bytesOf, objectsOf, wasDamaged } from './snapshot.js'

const NEWLINE = 0x0a

/** The files that are checked together, because their content is one thing. */
type Item =
  | { readonly kind: 'state' | 'users' | 'object'; readonly files: readonly BackupFile[] }
  | { readonly kind: 'log'; readonly files: readonly [LogFile] }

/** What a verification has found. */
export interface Verified {
  readonly files: number
  /** Those of the log. The archive's are covered by the checksums of its objects. */
  readonly records: number
  /** How many records stand in for messages that the broker had lost before they were copied. */
  readonly fillers: number
  /** What is wrong with each file that is missing, is damaged or has another key, by its name. */
  readonly faults: ReadonlyMap<string, Error>
}

/** Collects the files of some snapshots, and checks each of them once. */
export class Verification {
  /** By the name of the first file. */
  readonly #items = new Map<string, Item>()
  readonly #faults = new Map<string, Error>()
  #records = 0
  #fillers = 0

  constructor(private readonly repository: Repository) {}

  add(broker: BrokerBackup): void {
    const items: Item[] = [{ kind: 'state', files: [broker.state] }]
    if (broker.users !== undefined) items.push({ kind: 'users', files: [broker.users] })
    for (const file of broker.log) items.push({ kind: 'log', files: [file] })
    for (const files of objectsOf(broker)) items.push({ kind: 'object', files })
    for (const item of items) this.#items.set(item.files[0].name, item)
  }

  /** @throws Error if the storage fails */
  async run(onProgress: (done: number, total: number) => void): Promise<Verified> {
    const items = [...this.#items.values()]
    const files = items.flatMap((item): readonly BackupFile[] => item.files)
    const downloads = this.repository.readAll(files)
    const total = bytesOf(files)
    let done = 0
    for (const item of items) {
      const object = new ObjectCheck()
      for (const _ of item.files) {
        const download = (await downloads.next()).value!
        await this.#noting(download.file, () => this.#check(item, download, object))
        onProgress((done += download.file.bytes), total)
      }
      const isExplained = wasDamaged(item.files) || item.files.some(({ name }) => this.#faults.has(name))
      if (item.kind === 'object' && !isExplained && !object.isIntact) {
        const { name } = item.files.at(-1)!
        const path = this.repository.storage.locate(name)
        this.#faults.set(name, new DamagedFile(`${path} ends an object whose checksum is wrong`))
      }
    }
    return { files: files.length, records: this.#records, fillers: this.#fillers, faults: this.#faults }
  }

  async #noting({ name }: BackupFile, check: () => Promise<void>): Promise<void> {
    try {
      await check()
    } catch (error) {
      if (!isFileFault(error)) throw error
      this.#faults.set(name, error)
    }
  }

  async #check(item: Item, { file, chunks }: Download<BackupFile>, object: ObjectCheck): Promise<void> {
    if (item.kind === 'log') return this.#checkLog(item.files[0], chunks)
    if (item.kind === 'object') {
      for await (const chunk of chunks) object.add(chunk)
      return
    }
    const content = await joined(chunks)
    this.#parsing(file, () => (item.kind === 'state' ? checkBackupState(content) : JSON.parse(content.toString())))
  }

  async #checkLog(file: LogFile, chunks: AsyncIterable<Buffer>): Promise<void> {
    let position = file.start
    let pending: Buffer = Buffer.alloc(0)
    for await (const chunk of paddedLog(file, chunks)) {
      pending = pending.length === 0 ? chunk : Buffer.concat([pending, chunk])
      const { bytes, records, fillers } = this.#parsing(file, () => checkBackupRecords(position, pending))
      position += bytes
      pending = pending.subarray(bytes)
      this.#records += records
      this.#fillers += fillers
    }
    if (position !== file.end)
      throw new DamagedFile(`${this.repository.storage.locate(file.name)} is damaged: it ends within a record`)
  }

  #parsing<T>({ name }: BackupFile, parse: () => T): T {
    try {
      return parse()
    } catch (cause) {
      // An error of JSON quotes its input, which may be a password.
      const { name: kind, message } = toError(cause)
      const why = kind === 'SyntaxError' ? 'it is not JSON' : message
      throw new DamagedFile(`${this.repository.storage.locate(name)} is damaged: ${why}`)
    }
  }
}

/** The bytes of a log file as the log has them, with the padding of a blank at its end. */
export async function* paddedLog({ start, end }: LogFile, chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let missing = end - start
  for await (const chunk of chunks) {
    missing -= chunk.length
    yield chunk
  }
  if (missing > 0) yield Buffer.alloc(missing)
}

/** Compares an object with the length and the CRC in its first line, which date from when its records were archived. */
class ObjectCheck {
  readonly #firstLine: Buffer[] = []
  #isInFirstLine = true
  #bytes = 0
  #crc = 0

  add(chunk: Buffer): void {
    let content = chunk
    if (this.#isInFirstLine) {
      const end = chunk.indexOf(NEWLINE)
      this.#firstLine.push(end < 0 ? chunk : chunk.subarray(0, end))
      if (end < 0) return
      this.#isInFirstLine = false
      content = chunk.subarray(end + 1)
    }
    this.#bytes += content.length
    this.#crc = continueCrc32(this.#crc, content)
  }

  get isIntact(): boolean {
    if (this.#isInFirstLine) return false
    const { bytes, crc } = JSON.parse(Buffer.concat(this.#firstLine).toString()) as { bytes: number; crc: number }
    return bytes === this.#bytes && crc === this.#crc
  }
}
