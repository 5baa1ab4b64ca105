/** Backups under a prefix in a bucket of S3, or of a server that is compatible with it. */
import { constants } from 'node:os'
import { pause } from '../../timers.js'
import type { ByteRange, Content, Storage, StoredFile } from '../storage.js'
import { S3Bucket } from './bucket.js'
import type { Lease } from './lease.js'
import { BucketLock } from './lock.js'

const STOP_SIGNALS = ['SIGINT', 'SIGTERM'] as const
/** How long a signal waits for the release of the lock. */
const STOP_MS = 5_000

export class S3Storage implements Storage {
  readonly #bucket: S3Bucket
  readonly #onNotice: (text: string) => void
  #lease: Lease | undefined

  /**
   * Takes the endpoint, the region and the credentials from AWS's variables and files.
   *
   * @param onNotice gets a line for the user when a run waits for a lock, or leaves one behind
   * @throws Error for an invalid URL or setting, and if the SDK or the credentials are missing
   */
  static async open(url: string, onNotice: (text: string) => void): Promise<S3Storage> {
    return new S3Storage(await S3Bucket.open(url), onNotice)
  }

  private constructor(bucket: S3Bucket, onNotice: (text: string) => void) {
    this.#bucket = bucket
    this.#onNotice = onNotice
  }

  locate(name?: string): string {
    return this.#bucket.locate(name)
  }

  list(folder: string): AsyncIterable<StoredFile> {
    return this.#bucket.list(folder)
  }

  read(name: string, range?: ByteRange): AsyncIterable<Buffer> {
    return this.#bucket.read(name, range)
  }

  /** A file lock ends with its process, but this one does not. So SIGINT and SIGTERM release it, and then exit. */
  async exclusively<T>(write: () => Promise<T>): Promise<T> {
    const lock = new BucketLock(this.#bucket, this.#onNotice)
    let exiting: Promise<never> | undefined
    const stop = (signal: NodeJS.Signals): void => {
      exiting ??= Promise.race([lock.release(), pause(STOP_MS)]).then(() =>
        process.exit(128 + constants.signals[signal])
      )
    }
    for (const signal of STOP_SIGNALS) process.on(signal, stop)
    try {
      this.#lease = await lock.acquire()
      return await write()
    } finally {
      await lock.release()
      // The writes that a signal has aborted are not errors to report.
      await exiting
      for (const signal of STOP_SIGNALS) process.off(signal, stop)
    }
  }

  async put(name: string, content: Content): Promise<void> {
    const lease = this.#heldLease()
    await this.#bucket.put(name, content, { lease })
    // A snapshot that has landed after the lease may list files that another run has removed.
    lease.check()
  }

  async remove(name: string): Promise<void> {
    await this.#bucket.remove(name, { lease: this.#heldLease() })
  }

  #heldLease(): Lease {
    if (this.#lease === undefined) throw new Error(`${this.locate()} must be locked before it is changed`)
    return this.#lease
  }

  [Symbol.dispose](): void {
    this.#bucket[Symbol.dispose]()
  }
}
