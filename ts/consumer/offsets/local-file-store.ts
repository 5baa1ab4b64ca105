import type { FileHandle } from 'node:fs/promises'
import { open, readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { ErrorReporter } from '../../diagnostics.js'
import { makePrivateDirectory } from '../../durable-files.js'
import { ProtocolError, toError } from '../../errors.js'
import { MessageQueue } from '../../message/message-queue.js'
import { renameFile } from '../../rename.js'
import { parseOffsetTable } from '../../route/queue-table.js'
import { OFFSETS_FILE, latestOffsetDirectory, markContinued, markCurrent } from './offset-directory.js'
import type { MessageIdentity } from './store.js'
import { OffsetStore } from './store.js'

/** Our addition, as plain JSON. Apache's client and earlier releases skip it, and drop it when they write. */
const LAST_MESSAGES = /"lastMessages"\s*:(.*)\}\s*$/s

/**
 * The offsets of a broadcasting consumer, stored locally in `offsets.json` in Apache's format
 * (`client/consumer/store/LocalFileOffsetStore.java`). The previous version is kept as `.bak`. Completed writes survive
 * a power failure. The file also names the last message that was read from each queue, because no broker removes these
 * offsets when it deletes a topic or is restored.
 */
export class LocalFileOffsetStore extends OffsetStore {
  readonly #path: string
  /** The contents of the file. */
  readonly #stored = new Map<string, { mq: MessageQueue; offset: number }>()
  readonly #lastMessages = new Map<string, MessageIdentity | undefined>()
  /** The directory that the offsets were read from, if that has another address, until they are stored here. */
  #former: string | undefined
  #written = ''
  #writes: Promise<unknown> = Promise.resolve()
  #nextWrite: Promise<void> | undefined

  private constructor(path: string, report: ErrorReporter) {
    super(report)
    this.#path = path
  }

  /**
   * Reads the file in `directory` or in that of an earlier address, or its backup when it is missing or unreadable. Without either, the consumer starts
   * as a new one. An unreadable file is reported and kept as `.damaged`, because the next write would replace it. Java
   * refuses to start when the backup is unreadable too.
   */
  static async load(directory: string, report: ErrorReporter): Promise<LocalFileOffsetStore> {
    const latest = await latestOffsetDirectory(directory).catch((error: unknown) => {
      report(toError(error), 'looking for the offsets that a broadcasting consumer has stored under another address')
      return directory
    })
    const path = join(latest, OFFSETS_FILE)
    const store = new LocalFileOffsetStore(join(directory, OFFSETS_FILE), report)
    if (latest !== directory) store.#former = latest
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

  override lastMessageOf(mq: MessageQueue): MessageIdentity | undefined {
    return this.#lastMessages.get(mq.key)
  }

  /** The file also has the queues of brokers that are away. */
  override async hasAny([first]: readonly MessageQueue[]): Promise<boolean> {
    return [...this.#stored.values()].some(({ mq }) => mq.topic === first!.topic)
  }

  override async begin(mq: MessageQueue, offset: number): Promise<boolean> {
    this.#stored.set(mq.key, { mq, offset })
    await this.#save()
    return true
  }

  async commit(queueKeys: ReadonlySet<string>): Promise<MessageQueue[]> {
    for (const entry of this.entriesOf(queueKeys)) {
      this.#stored.set(entry.mq.key, { mq: entry.mq, offset: this.noteSent(entry) })
    }
    if (this.#stored.size > 0) await this.#save()
    return []
  }

  /** Calls during a write share the next one. */
  #save(): Promise<void> {
    if (this.#nextWrite !== undefined) return this.#nextWrite
    const write = this.#writes.then(() => {
      this.#nextWrite = undefined
      return this.#write()
    })
    this.#writes = Promise.allSettled([write])
    return (this.#nextWrite = write)
  }

  protected describe(): string {
    return `storing offsets in ${this.#path} (option localOffsetStoreDir)`
  }

  #read(text: string): void {
    const offsets = parseOffsetTable(text)
    if (offsets === undefined)
      throw new ProtocolError(`there is no complete offsetTable in its ${text.length} characters`)
    const lastMessages = parseLastMessages(text)
    for (const [mq, offset] of offsets) this.#stored.set(mq.key, { mq, offset })
    for (const [mq, last] of lastMessages) this.#lastMessages.set(mq.key, last)
  }

  #text(): string {
    const stored = [...this.#stored.values()]
    const entries = stored.map(({ mq, offset }) => `${JSON.stringify(mq)}:${offset}`)
    const lastMessages = stored.flatMap(({ mq }) => {
      const last = this.#lastMessages.get(mq.key)
      return last === undefined ? [] : JSON.stringify({ queue: mq, ...last })
    })
    const table = `"offsetTable":{${entries.join(',\n\t\t')}\n\t}`
    return `{\n\t${table},\n\t"lastMessages":[${lastMessages.join(',\n\t\t')}\n\t]\n}`
  }

  async #write(): Promise<void> {
    // Not in `commit`: a rewind commits before it replaces the reader, whose last message is no longer in the queue.
    for (const { mq } of this.#stored.values()) {
      const continuity = this.continuityOf(mq)
      if (continuity !== undefined) this.#lastMessages.set(mq.key, continuity.last)
    }
    const text = this.#text()
    const directory = dirname(this.#path)
    if (text !== this.#written) await this.#replaceFile(directory, text)
    await markCurrent(directory)
    const former = this.#former
    this.#former = undefined
    if (former !== undefined) await markContinued(former)
  }

  async #replaceFile(directory: string, text: string): Promise<void> {
    await makePrivateDirectory(directory)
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

/** @throws if the file has them, and they are damaged */
function parseLastMessages(text: string): [MessageQueue, MessageIdentity][] {
  const entries = JSON.parse(LAST_MESSAGES.exec(text)?.[1] ?? '[]') as (MessageIdentity & { queue: MessageQueue })[]
  return entries.map(({ queue, offset, storeTimestamp, msgId }) => {
    if (!Number.isSafeInteger(offset) || !Number.isSafeInteger(storeTimestamp) || typeof msgId !== 'string')
      throw new ProtocolError('an entry of its lastMessages is incomplete')
    return [new MessageQueue(queue.topic, queue.brokerName, queue.queueId), { offset, storeTimestamp, msgId }]
  })
}

/** Renames an unreadable file, and returns a description of the file and the error. */
async function setAside(path: string, { message }: Error): Promise<string> {
  const kept = await renameFile(path, `${path}.damaged`).then(
    () => `is kept as ${path}.damaged`,
    () => 'stays there'
  )
  return `${path} ${kept} (${message})`
}

/** Opens a file or directory, runs `work` on it, and fsyncs it. A new file is for its owner only. */
async function synced(path: string, flags: string, work?: (file: FileHandle) => Promise<void>): Promise<void> {
  const file = await open(path, flags, 0o600)
  try {
    await work?.(file)
    await file.sync()
  } finally {
    await file.close()
  }
}
