/** Stores files while the next ones are read from the broker. */
import type { Catalog } from './catalog.js'
import { type BackupFile, parseName } from './snapshot.js'

/** A file is closed with the page that takes it beyond this. A killed backup repeats only the files in flight. */
export const FILE_BYTES = 15 * 1024 * 1024
const MAX_IN_FLIGHT = 2

/** The uploads of one backup. Disposing waits for them, so that none outlives the repository's lock. */
export class Uploads implements AsyncDisposable {
  readonly #running = new Set<Promise<void>>()
  readonly #errors: unknown[] = []

  constructor(private readonly catalog: Catalog) {}

  /** The files in a folder that may be reused, also those that a killed backup has left. */
  stored(folder: string): BackupFile[] {
    const files: BackupFile[] = []
    for (const [name, bytes] of this.catalog.files) {
      // A forged file under the stem of a real one would otherwise get into a signed snapshot.
      if (!name.startsWith(`${folder}/`) || this.catalog.repository.signatures?.isTrusted(name) === false) continue
      // A sync tool that is interrupted may leave a part of a file.
      if ((parseName(name)?.bytes ?? bytes) === bytes) files.push({ name, bytes })
    }
    return files
  }

  /** Begins to store a file, once there is room. @throws the error of an earlier one */
  async add(folder: string, stem: string, plain: readonly Buffer[]): Promise<BackupFile> {
    const { repository, files } = this.catalog
    const { file, content } = await repository.seal(folder, stem, plain)
    while (this.#running.size >= MAX_IN_FLIGHT) await Promise.race(this.#running)
    this.#throwIfFailed()
    const upload = async (): Promise<void> => {
      try {
        await repository.put(file.name, content)
        files.set(file.name, file.bytes)
      } catch (error) {
        this.#errors.push(error)
      }
    }
    const running: Promise<void> = upload().finally(() => this.#running.delete(running))
    this.#running.add(running)
    return file
  }

  /** Waits until all files are stored. @throws the first error */
  async finish(): Promise<void> {
    await Promise.all(this.#running)
    this.#throwIfFailed()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#running)
  }

  #throwIfFailed(): void {
    if (this.#errors.length > 0) throw this.#errors[0]
  }
}
