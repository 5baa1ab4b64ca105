/** The place that holds backups: a directory, or a prefix in a bucket. It knows nothing of their format. */

/** A file, by its path below the root with `/` between the parts. */
export interface StoredFile {
  readonly name: string
  readonly bytes: number
}

/** All bytes of a file, with their SHA-256 in hexadecimal digits. */
export interface Content {
  readonly parts: readonly Buffer[]
  readonly sha256: string
}

/** Positions in a file, from `start` up to `end`. */
export interface ByteRange {
  readonly start: number
  readonly end: number
}

/** A file that was asked for does not exist. */
export class MissingFile extends Error {}

/** Temporary failures are retried here, so every error is final. It names the location, the cause and the remedy. */
export interface Storage extends Disposable {
  /** The path or URL of a file, or without a name that of the root, for messages. */
  locate(name?: string): string

  /** All files in a folder and below it, in any order. A folder that does not exist has none. */
  list(folder: string): AsyncIterable<StoredFile>

  /** The bytes of a file in their order. The caller may keep the buffers. @throws MissingFile */
  read(name: string, range?: ByteRange): AsyncIterable<Buffer>

  /**
   * Runs `write` while no other process may write. Only `write` may call {@link put} and {@link remove}.
   *
   * @throws Error if another process is writing
   */
  exclusively<T>(write: () => Promise<T>): Promise<T>

  /** Durably adds or replaces a file, which is never seen in part. Several calls may run at once. */
  put(name: string, content: Content): Promise<void>

  /** Durably removes a file, if it exists. */
  remove(name: string): Promise<void>
}
