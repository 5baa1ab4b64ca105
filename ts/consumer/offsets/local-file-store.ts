import type { FileHandle } from 'node:fs/promises'
import { mkdir, open, readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { ErrorReporter } from '../../diagnostics.js'
import { ProtocolError, toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { renameFile } from '../../rename.js'
import { parseOffsetTable } from '../../route/queue-table.js'
import { OffsetStore } from './store.js'

/**
 * The offsets of a broadcasting consumer, stored locally in `offsets.json` in Apache's format
 * (`client/consumer/store/LocalFileOffsetStore.java`). The previous version is kept as `.bak`. Completed writes survive
 * a power failure.
 */
export class LocalFileOffsetStore extends OffsetStore {
  readonly #path: string
  /** The contents of the file. */
  readonly #stored = new Map<string, { mq: MessageQueue; offset: number }>()
  #written = ''
  #writes: Promise<unknown> = Promise.resolve()

  private constructor(path: string, report: ErrorReporter) {
    super(report)
    this.#path = path
  }

  /**
   * Reads the file in `directory`, or its backup when it is missing or unreadable. Without either, the consumer starts
   * as a new one. An unreadable file is reported and kept as `.damaged`, because the next write would replace it. Java
   * refuses to start when the backup is unreadable too.
   */
  static async load(directory: string, report: ErrorReporter): Promise<LocalFileOffsetStore> {
    const path = join(directory, 'offsets.json')
    const store = new LocalFileOffsetStore(path, report)
    const damaged: string[] = []
    for (const candidate of [path, `${path}.bak`]) {
      try {
        store.#read(await readFile(candidate, 'utf8'))
        break
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ENOENT') damaged.push(await setAside(candidate, toError(error)))
      }
    }
    if (damaged.length > 0) {
      const next = store.#stored.size > 0 ? `using ${path}.bak` : 'this consumer starts as a new one'
      const text = `offsets are not readable: ${damaged.join('; ')}; ${next}`
      report(new ProtocolError(text), 'loading the offsets of a broadcasting consumer')
    }
    return store
  }

  async read(mq: MessageQueue): Promise<number> {
    return this.#stored.get(mq.key)?.offset ?? -1
  }

  async commit(queueKeys: ReadonlySet<string>): Promise<MessageQueue[]> {
    for (const { mq, offset } of this.entriesOf(queueKeys)) this.#stored.set(mq.key, { mq, offset })
    if (this.#stored.size === 0) return []
    const write = this.#writes.then(() => this.#write())
    this.#writes = Promise.allSettled([write])
    await write
    return []
  }

  protected describe(): string {
    return `storing offsets in ${this.#path} (option localOffsetStoreDir)`
  }

  #read(text: string): void {
    const offsets = parseOffsetTable(text)
    if (offsets === undefined)
      throw new ProtocolError(`there is no complete offsetTable in its ${text.length} characters`)
    for (const [mq, offset] of offsets) this.#stored.set(mq.key, { mq, offset })
  }

  async #write(): Promise<void> {
    const entries = [...this.#stored.values()].map(({ mq, offset }) => `${JSON.stringify(mq)}:${offset}`)
    const text = `{\n\t"offsetTable":{${entries.join(',\n\t\t')}\n\t}\n}`
    if (text === this.#written) return
    const directory = dirname(this.#path)
    await mkdir(directory, { recursive: true })
    await synced(`${this.#path}.tmp`, 'w', file => file.writeFile(text))
    await renameFile(this.#path, `${this.#path}.bak`).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw error
    })
    await renameFile(`${this.#path}.tmp`, this.#path)
    // Windows cannot open directories (`common/MixAll.java#fsyncDirectory`).
    if (process.platform !== 'win32') await synced(directory, 'r')
    this.#written = text
  }
}

/** The directory of a member's offsets. Windows forbids the `|` of a group name and the `:` of an IPv6 client id. */
export function offsetDirectory(root: string, clientId: string, group: string, platform = process.platform): string {
  const escape = (name: string): string =>
    platform === 'win32' ? name.replaceAll(/[<>:"|?*]/g, character => `%${character.charCodeAt(0).toString(16)}`) : name
  return join(root, escape(clientId), escape(group))
}

/** Renames an unreadable file, and returns a description of the file and the error. */
async function setAside(path: string, { message }: Error): Promise<string> {
  const kept = await renameFile(path, `${path}.damaged`).then(
    () => `is kept as ${path}.damaged`,
    () => 'stays there'
  )
  return `${path} ${kept} (${message})`
}

/** Opens a file or directory, runs `work` on it, and fsyncs it. */
async function synced(path: string, flags: string, work?: (file: FileHandle) => Promise<void>): Promise<void> {
  const file = await open(path, flags)
  try {
    await work?.(file)
    await file.sync()
  } finally {
    await file.close()
  }
}
