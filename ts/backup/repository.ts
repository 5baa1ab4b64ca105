/** The files of backups in some storage: named by their hashes, checked when they are read, and perhaps encrypted. */
import { createHash } from 'node:crypto'
import { type Cipher, isEncrypted } from './cipher.js'
import type { Signatures } from './signatures.js'
import { type BackupFile, SNAPSHOTS, type Snapshot, filesOf, parseName } from './snapshot.js'
import { type Content, MissingFile, type Storage } from './storage.js'

/** Format 2 has stores, and objects in several parts. A release that knows only format 1 must not prune it. */
const FORMAT = 2
export const NUMBER_DIGITS = 7
const MARK_DIGITS = 32
/** Downloads that run ahead are limited by both, so that memory is too. A larger file is streamed in its turn. */
const AHEAD_FILES = 8
export const AHEAD_BYTES = 36 * 1024 * 1024

/** A file does not have the bytes that were written. */
export class DamagedFile extends Error {}

/** A file is intact, but was written with a key that is not among those given. */
export class OtherKey extends Error {}

/** A snapshot decrypts, but nothing proves that its writer had the secret key. */
export class UnsignedSnapshot extends Error {}

/** A snapshot is not encrypted, although a key is given. Anybody who can write to the storage may have added it. */
export class PlainSnapshot extends Error {}

/** Whether an error says something about one file, and nothing about the others. */
export function isFileFault(error: unknown): error is Error {
  return [DamagedFile, MissingFile, OtherKey, UnsignedSnapshot, PlainSnapshot].some(kind => error instanceof kind)
}

/** A file that is ready to be stored. */
export interface SealedFile {
  readonly file: BackupFile
  readonly content: Content
}

/** A file that {@link Repository.readAll} has come to. */
export interface Download<F> {
  readonly file: F
  /** As {@link Repository.read} gives them. Only for a file of over 36 MiB can the error come after some bytes. */
  readonly chunks: AsyncIterable<Buffer>
}

/** Reads and extends the backups in one place. */
export class Repository implements Disposable {
  constructor(
    readonly storage: Storage,
    private readonly cipher?: Cipher,
    /** Only encrypted backups have them. */
    readonly signatures?: Signatures
  ) {}

  get location(): string {
    return this.storage.locate()
  }

  get isEncrypted(): boolean {
    return this.cipher !== undefined
  }

  /** The files in a folder and below it, without what other programs have left there. */
  async *list(folder: string): AsyncGenerator<BackupFile, void, void> {
    for await (const file of this.storage.list(folder)) if (parseName(file.name) !== undefined) yield file
  }

  /** Identifies some bytes in the name of a file. It differs with the key, so no file of another key is reused. */
  markOf(bytes: Buffer): string {
    return this.marksOf(bytes)[0]!
  }

  /** The marks by all keys, the current one first. */
  marksOf(bytes: Buffer): string[] {
    const hashes = this.cipher?.hashes(bytes) ?? [createHash('sha256').update(bytes).digest('hex')]
    return hashes.map(hash => hash.slice(0, MARK_DIGITS))
  }

  /** Encrypts and names a file of a broker. */
  async seal(folder: string, stem: string, plain: readonly Buffer[]): Promise<SealedFile> {
    const content = await this.#contentOf(plain)
    const bytes = lengthOf(content.parts)
    return { file: { name: `${folder}/${stem}_${bytes}.${content.sha256}`, bytes }, content }
  }

  /** Stores a file. Its signature goes first, so that it is never seen without one. */
  async put(name: string, content: Content): Promise<void> {
    await this.signatures?.sign(name)
    await this.storage.put(name, content)
  }

  /** Removes a file, and then its signature. */
  async remove(name: string): Promise<void> {
    await this.storage.remove(name)
    await this.signatures?.remove(name)
  }

  /** Completes a backup. Its name starts with a number, because a clock may have been wrong. */
  async addSnapshot(number: number, snapshot: Snapshot): Promise<BackupFile> {
    const content = await this.#contentOf([Buffer.from(`${JSON.stringify({ format: FORMAT, ...snapshot })}\n`)])
    const stem = `${String(number).padStart(NUMBER_DIGITS, '0')}-${snapshot.time.replaceAll(/[:.]/g, '-')}`
    const name = `${SNAPSHOTS}/${stem}.${content.sha256}`
    await this.signatures?.signAccepted()
    await this.put(name, content)
    return { name, bytes: lengthOf(content.parts) }
  }

  /** @throws a fault of the file, or Error if it is from a later release, or is encrypted while no key is given */
  async readSnapshot(file: BackupFile): Promise<Snapshot> {
    const path = this.storage.locate(file.name)
    // First, so that one which cannot be read today is signed with the others, and counts once it can be read.
    const isAdmitted = this.signatures?.admit(file.name) ?? true
    const text = (await this.#decryptSnapshot(file)).toString()
    if (!isAdmitted) throw new UnsignedSnapshot(`${path} is not signed with the key, so it may be forged`)
    const snapshot = JSON.parse(text) as Snapshot & { readonly format: number }
    if (snapshot.format > FORMAT) throw new Error(`${path} was written by a later release; use that`)
    const names = filesOf(snapshot.brokers).map(({ name }) => name)
    if (names.some(name => parseName(name) === undefined))
      throw new DamagedFile(`${path} lists a file with an invalid name`)
    this.signatures?.trustFilesOf(file.name, names)
    return snapshot
  }

  /** The plain bytes of a file. @throws MissingFile, OtherKey, or DamagedFile after the last chunk at the latest */
  async *read(file: BackupFile): AsyncGenerator<Buffer, void, void> {
    const stored = this.#readStored(file)
    if (this.cipher === undefined) return yield* stored
    let storageError: unknown
    const next = (): Promise<IteratorResult<Buffer>> =>
      stored.next().catch((error: unknown) => {
        storageError = error
        throw error
      })
    try {
      yield* this.cipher.decrypt({ next })
    } catch (cause) {
      // Only the hash of the whole file tells damage from another key.
      while ((await next()).done !== true);
      throw storageError ?? this.#otherKey(this.cipher, file, cause)
    } finally {
      await stored.return()
    }
  }

  /** @throws as {@link read} */
  readWhole(file: BackupFile): Promise<Buffer> {
    return joined(this.read(file))
  }

  /** Whether the key with which new files are written opens this one. @throws MissingFile or DamagedFile */
  async hasCurrentKey(file: BackupFile): Promise<boolean> {
    if (this.cipher === undefined) return true
    const chunks = new Repository(this.storage, await this.cipher.withoutFormerKeys()).read(file)
    try {
      await chunks.next()
      return true
    } catch (error) {
      if (error instanceof OtherKey) return false
      throw error
    } finally {
      await chunks.return()
    }
  }

  /** The files in their order, while the next ones are downloaded. */
  async *readAll<F extends BackupFile>(files: readonly F[]): AsyncGenerator<Download<F>, void, void> {
    const ahead: Download<F>[] = []
    let bytesAhead = 0
    for (const file of files) {
      while (ahead.length === AHEAD_FILES || (ahead.length > 0 && bytesAhead + file.bytes > AHEAD_BYTES)) {
        bytesAhead -= ahead[0]!.file.bytes
        yield ahead.shift()!
      }
      ahead.push({ file, chunks: file.bytes > AHEAD_BYTES ? this.read(file) : downloading(this.read(file)) })
      bytesAhead += file.bytes
    }
    while (ahead.length > 0) yield ahead.shift()!
  }

  [Symbol.dispose](): void {
    this.storage[Symbol.dispose]()
  }

  async #contentOf(plain: readonly Buffer[]): Promise<Content> {
    const parts = (await this.cipher?.encrypt(plain)) ?? plain
    const hash = createHash('sha256')
    for (const part of parts) hash.update(part)
    return { parts, sha256: hash.digest('hex') }
  }

  async *#readStored({ name }: BackupFile): AsyncGenerator<Buffer, void, void> {
    const hash = createHash('sha256')
    for await (const chunk of this.storage.read(name)) {
      hash.update(chunk)
      yield chunk
    }
    if (!name.endsWith(hash.digest('hex'))) throw new DamagedFile(`${this.storage.locate(name)} is damaged`)
  }

  async #decryptSnapshot(file: BackupFile): Promise<Buffer> {
    const path = this.storage.locate(file.name)
    const stored = await joined(this.#readStored(file))
    if (this.cipher === undefined) {
      if (!isEncrypted(stored)) return stored
      // Going on without it could add plain passwords to an encrypted backup.
      throw new Error(
        `${this.location} is encrypted; name its key with --key-file, or put it in ROCKETMQ_BACKUP_KEY. If this ` +
          `backup has no key, move ${path} out of it`
      )
    }
    if (!isEncrypted(stored))
      throw new PlainSnapshot(`${path} is not encrypted, but a key is given in ${this.cipher.origin}`)
    try {
      return await joined(this.cipher.decrypt([stored].values()))
    } catch (cause) {
      throw this.#otherKey(this.cipher, file, cause)
    }
  }

  #otherKey({ origin }: Cipher, { name }: BackupFile, cause: unknown): OtherKey {
    const remedy = 'add the key that it was written with'
    return new OtherKey(`the key in ${origin} does not open ${this.storage.locate(name)}; ${remedy}`, { cause })
  }
}

/** The sum of their lengths. */
export function lengthOf(parts: readonly Buffer[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0)
}

/** All chunks in one buffer. */
export async function joined(chunks: AsyncIterable<Buffer>): Promise<Buffer> {
  return Buffer.concat(await collected(chunks))
}

async function collected(chunks: AsyncIterable<Buffer>): Promise<Buffer[]> {
  const all: Buffer[] = []
  for await (const chunk of chunks) all.push(chunk)
  return all
}

/** Starts reading at once. An error waits for whoever asks for the chunks. */
function downloading(chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
  const download = Promise.allSettled([collected(chunks)])
  return {
    async *[Symbol.asyncIterator]() {
      const [outcome] = await download
      if (outcome.status === 'rejected') throw outcome.reason
      // A chunk that was handed out can be freed before the rest.
      while (outcome.value.length > 0) yield outcome.value.shift()!
    }
  }
}
