/** The requests with which a backup reads one master. */
import { randomUUID } from 'node:crypto'
import type { AdminRequests, AnyOperation, BrokerAt } from '../admin/requests/requests.js'
import { READ_RETRY_MS, waitOutAfterContact } from '../client/wait-out.js'
import { NotSupportedError } from '../errors.js'
import type {
  ArchivePage,
  ArchiveRequest,
  BackupSummary,
  LogRequest,
  ObjectDescription,
  ObjectName
} from '../remoting/bodies.js'
import { Operation } from '../remoting/request-code.js'
import type { RemotingCommand } from '../remoting/types.js'
import { parseBody } from '../route/fast-json.js'

/** What the states of earlier releases lack. */
type AddedLater = 'store' | 'messages' | 'lastBackupMs' | 'security' | 'inherits' | 'protection' | 'requires'

/** The first line of a state. */
export type Summary = Omit<BackupSummary, AddedLater> & Partial<Pick<BackupSummary, AddedLater>>

/** Whole records. Of the blank that ends a log file, a page has only the head. */
export interface LogPage {
  readonly records: Buffer
  /** Where its last record starts. */
  readonly last: number
  /** Where the next page starts. */
  readonly next: number
  /** The first range that is lost to damage. The page has fillers in its place. */
  readonly lost: { readonly start: number; readonly end: number } | undefined
}

/** An object of the archive. */
export interface ArchivedObject {
  readonly name: ObjectName
  /** One line of JSON. */
  readonly description: Buffer
  readonly bytes: number
  /** The CRC-32 of those bytes when they were written. */
  readonly crc: number
}

/** The master has changed so much since its state was read that the backup needs a new one. */
export class OutdatedState extends Error {}

/** A master as it was at one moment. */
export class Source {
  private constructor(
    private readonly requests: AdminRequests,
    private readonly broker: BrokerAt,
    readonly state: Buffer,
    readonly summary: Summary
  ) {}

  /** @throws NotSupportedError for Apache's broker and earlier releases */
  static async open(requests: AdminRequests, broker: BrokerAt): Promise<Source> {
    const state = await readPaged(requests, broker, Operation.BackUpState).catch((error: unknown) => {
      if (!(error instanceof NotSupportedError)) throw error
      const message = `broker ${broker.brokerName} is Apache's or an earlier release, and cannot give a backup; stop it and copy its directory`
      throw new NotSupportedError(message, { cause: error })
    })
    return new Source(requests, broker, state, JSON.parse(state.toString('utf8', 0, state.indexOf('\n'))) as Summary)
  }

  /** `users.json`, or the keys that `--secure` has generated, encrypted with the caller's password. */
  secrets(part: 'users' | 'keys'): Promise<Buffer> {
    return readPaged(this.requests, this.broker, part === 'users' ? Operation.BackUpUsers : Operation.BackUpKeys)
  }

  /** The page from the record at `from` on, which ends by `to`. It is empty while damage there waits for its repair. */
  async log(from: number, to: number): Promise<LogPage> {
    const page = await this.#read(Operation.BackUpLog, { term: this.summary.term, from, to })
    const [last = 0, next = 0, start = 0, end = 0] = [0, 8, 16, 24].map(at => Number(page.readBigInt64BE(at)))
    return { last, next, lost: end > 0 ? { start, end } : undefined, records: page.subarray(32) }
  }

  /** The objects with the messages from before the log. */
  async objects(): Promise<ArchivedObject[]> {
    const objects: ArchivedObject[] = []
    for (let from = 0; ; from = objects.at(-1)!.name.logFile + 1) {
      const page = await this.#read(Operation.BackUpArchive, { list: [from, this.summary.logStart] })
      const { objects: names } = parseBody<ArchivePage>(page, 'the list of the archive')
      if (names.length === 0) return objects
      for (const name of names) {
        const description = await this.#read(Operation.BackUpArchive, { describe: name })
        const described = parseBody<ObjectDescription | null>(description, 'an object of the archive')
        if (described === null) throw new OutdatedState('retention has changed the archive')
        objects.push({ name, description, bytes: described.bytes, crc: described.crc })
      }
    }
  }

  /** The bytes of an object, page by page. */
  async *content({ name, bytes }: ArchivedObject): AsyncGenerator<Buffer, void, void> {
    for (let position = 0; position < bytes;) {
      const page = await this.#read(Operation.BackUpArchive, { read: [name, position] })
      if (page.length === 0) throw new OutdatedState('retention has changed the archive')
      position += page.length
      yield page
    }
  }

  /**
   * Tells the broker that its backup is complete, for the console and the metrics. Its master may have moved since.
   *
   * @param requests with the usual timeout instead of that for pages, because a node may hang
   */
  async complete(requests: AdminRequests): Promise<void> {
    const { brokerName, store, timeMs } = this.summary
    await waitOutAfterContact(READ_RETRY_MS, async isRepeat => {
      const { address } = isRepeat ? await requests.broker(brokerName, {}) : this.broker
      await requests.perform(address, Operation.CompleteBackup, { fields: { store }, body: timeMs }, {})
    })
  }

  async #read(operation: AnyOperation, body: LogRequest | ArchiveRequest): Promise<Buffer> {
    return (await this.requests.perform(this.broker.address, operation, { body }, {})).body
  }
}

async function readPaged(requests: AdminRequests, { address }: BrokerAt, operation: AnyOperation): Promise<Buffer> {
  const [pages, snapshot] = [new Array<Buffer>(), randomUUID()]
  for (
    let from = 0, page: RemotingCommand | undefined;
    page === undefined || from < Number(page.extFields['length']);
  ) {
    page = await requests.perform(address, operation, { fields: { snapshot, from } }, {})
    pages.push(page.body)
    from += page.body.length
  }
  return Buffer.concat(pages)
}
