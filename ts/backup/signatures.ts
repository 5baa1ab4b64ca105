/**
 * Who wrote the files of an encrypted backup. Whoever has the public half of a key can write a file that decrypts, so
 * each file gets a signature: an empty file whose name is an HMAC of the file's name, which ends with its hash. Release
 * 0.6.0 wrote none, and ignores them.
 */
import { createHash } from 'node:crypto'
import type { Cipher } from './cipher.js'
import { stemOf } from './snapshot.js'
import type { Content, Storage } from './storage.js'

const FOLDER = 'signatures'
const EMPTY: Content = { parts: [], sha256: createHash('sha256').digest('hex') }
/** No file has this name. Its signature says that every file which this key has written here has one. */
const ALL_ARE_SIGNED = 'all'
/** A bucket takes a round trip for each. */
const PUTS_IN_FLIGHT = 8

/** The variable with an {@link UnsignedRule}. */
export const UNSIGNED_VARIABLE = 'ROCKETMQ_BACKUP_UNSIGNED'

/** What to do with a snapshot without a signature. By default it counts until a backup has signed what is there. */
export type UnsignedRule = 'accept' | 'refuse' | undefined

/** The signatures in one place. */
export class Signatures {
  readonly #stored = new Set<string>()
  /** The unsigned snapshots that count, and their files. */
  readonly #accepted = new Set<string>()

  constructor(
    private readonly storage: Storage,
    private readonly cipher: Cipher,
    private readonly rule: UnsignedRule,
    private readonly onNotice: (text: string) => void
  ) {}

  /** A signature is written before its file, so this comes after the listing of the files. */
  async load(): Promise<void> {
    for await (const { name } of this.storage.list(FOLDER)) this.#stored.add(name)
  }

  /** Whether a file is signed, or belongs to an unsigned snapshot that counts. */
  isTrusted(name: string): boolean {
    return this.#accepted.has(name) || this.#isSigned(name)
  }

  /** Whether a snapshot counts. */
  admit(snapshot: string): boolean {
    if (this.#isSigned(snapshot)) return true
    const rule = this.rule ?? (this.#isSigned(ALL_ARE_SIGNED) ? 'refuse' : 'accept')
    if (rule === 'refuse') return false
    this.#accepted.add(snapshot)
    return true
  }

  /** Warns if some of these snapshots are accepted without a signature. */
  warnOfAccepted(snapshots: readonly string[]): void {
    const accepted = snapshots.filter(name => this.#accepted.has(name))
    if (accepted.length === 0) return
    const warning = `warning: ${this.storage.locate()} has snapshots without a signature`
    if (this.#isSigned(ALL_ARE_SIGNED))
      return this.onNotice(
        `${warning}, which are accepted because of ${UNSIGNED_VARIABLE}=accept: ` +
          `${accepted.map(stemOf).join(', ')}. A backup with that setting signs them, so first remove any that you have not taken`
      )
    this.onNotice(
      `${warning}, as release 0.6.0 wrote them, so nothing proves that they were written with the secret key. The ` +
        'next backup signs them. If this backup location was signed before, somebody has removed its signatures; ' +
        `then set ${UNSIGNED_VARIABLE}=refuse`
    )
  }

  /** If a snapshot counts without a signature, so do the files that it lists. */
  trustFilesOf(snapshot: string, files: readonly string[]): void {
    if (!this.#accepted.has(snapshot)) return
    for (const name of files) this.#accepted.add(name)
  }

  /** Signs with the current key. */
  sign(name: string): Promise<void> {
    return this.#put(this.#signaturesOf(name)[0]!)
  }

  /** Signs what was accepted without a signature, with all keys, since any may have encrypted it. Then no more is. */
  async signAccepted(): Promise<void> {
    const unsigned = [...this.#accepted].flatMap(name => (this.#isSigned(name) ? [] : this.#signaturesOf(name)))
    while (unsigned.length > 0) {
      const puts = unsigned.splice(-PUTS_IN_FLIGHT).map(signature => this.#put(signature))
      // None may outlive the lock, even if another has failed.
      await Promise.allSettled(puts)
      await Promise.all(puts)
    }
    for (const signature of this.#signaturesOf(ALL_ARE_SIGNED)) await this.#put(signature)
  }

  /** Removes the signatures of a file that is gone. */
  async remove(name: string): Promise<void> {
    for (const signature of this.#signaturesOf(name)) {
      if (this.#stored.delete(signature)) await this.storage.remove(signature)
    }
  }

  #isSigned(name: string): boolean {
    return this.#signaturesOf(name).some(signature => this.#stored.has(signature))
  }

  /** One for each key. The marks in the names of files use the same HMAC, but of bytes that never begin like this. */
  #signaturesOf(name: string): string[] {
    return this.cipher.hashes(Buffer.from(`signature of ${name}`)).map(hash => `${FOLDER}/${hash}`)
  }

  async #put(signature: string): Promise<void> {
    if (this.#stored.has(signature)) return
    await this.storage.put(signature, EMPTY)
    this.#stored.add(signature)
  }
}
