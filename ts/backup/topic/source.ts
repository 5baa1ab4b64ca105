/** The messages that one topic had at a snapshot. */
import { ResponseBody } from '../../admin/requests/response-body.js'
import { type TopicConfig, topicConfig } from '../../admin/topics/topic-settings.js'
import { bodyCrc } from '../../message/compression.js'
import type { MessageExt, ReceivedFrom } from '../../message/message-ext.js'
import { compareText } from '../../message/message-queue.js'
import { MessageSysFlag } from '../../message/sys-flag.js'
import { SCHEDULE_TOPIC, TIMER_TOPIC } from '../../message/topics.js'
import { type NativeBackedUpTopic, type NativeObjectLayout, findBackedUpTopic, readObjectLayout } from '../../native.js'
import { noteGarbage } from '../garbage.js'
import { AHEAD_BYTES, type Repository, isFileFault } from '../repository.js'
import { type BackupFile, type BrokerBackup, bytesOf, objectsOf, stemOf, wasDamaged } from '../snapshot.js'
import { ByteReader } from './byte-reader.js'
import { DelayedCount } from './delayed.js'
import { recordsOf, recordsOfDamagedObject, recordsOfObject } from './records.js'

const DESCRIPTIONS_AT_ONCE = 8
const NO_RESPONSE = { offsetDelta: 0, minOffset: undefined, maxOffset: undefined, retryTopic: undefined }

/** What a reading of the snapshot has found and not passed on. */
export class LeftOut {
  /** Messages that fail their checksums. */
  damaged = 0
  /** Messages of lite topics that had expired. */
  expired = 0
  /** Delayed messages that were not due yet. */
  delayed = 0
  /** False if there are more of those than were counted. */
  hasAllDelayed = true
}

/** What one broker had of the topic. */
interface Share {
  readonly from: ReceivedFrom
  readonly state: NativeBackedUpTopic
  /** The files of each object, oldest first. */
  readonly objects: readonly (readonly BackupFile[])[]
  readonly log: readonly BackupFile[]
}

/** The names of the brokers that had a topic. One whose state is missing or damaged may have had it, so it counts. */
export async function brokersWith(
  repository: Repository,
  brokers: readonly BrokerBackup[],
  topic: string
): Promise<string[]> {
  const names: string[] = []
  for (const { brokerName, state } of brokers) {
    try {
      if (findBackedUpTopic(await repository.readWhole(state), topic) === null) continue
    } catch (error) {
      if (!isFileFault(error)) throw error
    }
    names.push(brokerName)
  }
  return names
}

/** A topic in a snapshot. */
export class SourceTopic {
  /** Its settings on each broker, by their sorted names. */
  readonly configs: ReadonlyMap<string, TopicConfig>
  /** Whether a topic of this name had been deleted before. */
  readonly hasPredecessor: boolean
  readonly isStatic: boolean
  readonly #bytes: number

  private constructor(
    private readonly repository: Repository,
    readonly topic: string,
    private readonly shares: readonly Share[]
  ) {
    this.configs = new Map(shares.map(({ from, state }) => [from.brokerName, configOf(state)]))
    this.hasPredecessor = shares.some(({ state }) => state.deletedTo() > 0)
    this.isStatic = shares.some(({ state }) => state.isStatic())
    this.#bytes = bytesOf(shares.flatMap(({ objects, log }) => [...objects.flat(), ...log]))
  }

  /** Returns undefined if none of the brokers had the topic. */
  static async find(
    repository: Repository,
    brokers: readonly BrokerBackup[],
    topic: string
  ): Promise<SourceTopic | undefined> {
    const shares: Share[] = []
    for (const broker of brokers.toSorted((a, b) => compareText(a.brokerName, b.brokerName))) {
      const state = findBackedUpTopic(await repository.readWhole(broker.state), topic)
      if (state === null) continue
      shares.push({
        from: { ...NO_RESPONSE, brokerName: broker.brokerName },
        state,
        objects: await objectsWith(repository, broker, topic),
        log: broker.log.filter(({ end }) => end > state.deletedTo())
      })
    }
    return shares.length === 0 ? undefined : new SourceTopic(repository, topic, shares)
  }

  /**
   * Its messages as they are stored, in the same order each time, which keeps that of each queue. A group may be empty.
   *
   * @param onProgress receives bytes of the backup
   * @throws Error for a missing or damaged file, before any message of it
   */
  async *read(
    leftOut: LeftOut,
    onProgress: (done: number, total: number) => void
  ): AsyncGenerator<MessageExt[], void, void> {
    let done = 0
    const onBytes = (count: number): void => onProgress((done += count), this.#bytes)
    for (const share of this.shares) {
      const delayed = new DelayedCount(this.topic)
      for await (const records of this.#records(share, leftOut, onBytes))
        yield this.#pick(records, share.state, delayed, leftOut)
      leftOut.delayed += delayed.count
      leftOut.hasAllDelayed &&= delayed.isComplete
    }
  }

  async *#records(
    { from, objects, log }: Share,
    leftOut: LeftOut,
    onBytes: (count: number) => void
  ): AsyncGenerator<MessageExt[], void, void> {
    for (const files of objects) {
      const { runs } = await layoutOf(this.repository, files)
      if (wasDamaged(files)) {
        const open = () => this.#joined(files, () => undefined)
        yield* recordsOfDamagedObject(open, runs, from, count => (leftOut.damaged += count))
        onBytes(bytesOf(files))
      } else {
        yield* recordsOfObject(this.#joined(files, onBytes), runs, from)
      }
    }
    for await (const { file, chunks } of this.repository.readAll(log)) {
      await using reader = new ByteReader(this.#checked(file, chunks, onBytes))
      yield* recordsOf(reader, from)
    }
  }

  async *#joined(files: readonly BackupFile[], onBytes: (count: number) => void): AsyncGenerator<Buffer, void, void> {
    for await (const { file, chunks } of this.repository.readAll(files)) yield* this.#checked(file, chunks, onBytes)
  }

  /**
   * Passes on the bytes of a file only once its hash is checked, because a send cannot be undone. A download is checked
   * before its first chunk, unless it is too large to be held. Earlier releases have written such files.
   */
  async *#checked(
    file: BackupFile,
    chunks: AsyncIterable<Buffer>,
    onBytes: (count: number) => void
  ): AsyncGenerator<Buffer, void, void> {
    const isHeld = file.bytes <= AHEAD_BYTES
    if (!isHeld) await readToEnd(chunks)
    for await (const chunk of isHeld ? chunks : this.repository.read(file)) {
      yield chunk
      onBytes(chunk.length)
      noteGarbage(chunk.length)
    }
  }

  #pick(
    records: readonly MessageExt[],
    state: NativeBackedUpTopic,
    delayed: DelayedCount,
    leftOut: LeftOut
  ): MessageExt[] {
    const start = Math.max(state.deletedTo(), state.cutoff())
    const delayedStart = Math.max(state.deletedTo(), state.delayedCutoff())
    const picked: MessageExt[] = []
    for (const record of records) {
      const { storedTopic } = record
      if (storedTopic === TIMER_TOPIC || storedTopic === SCHEDULE_TOPIC) {
        if (record.commitLogOffset.gte(delayedStart)) delayed.noteWaiting(record)
        continue
      }
      if (storedTopic !== this.topic || !isInQueue(record)) continue
      delayed.noteDelivered(record)
      const position = record.commitLogOffset.toNumber()
      if (position < start) continue
      const { liteTopic } = record
      if (liteTopic !== undefined && state.hasLiteExpired(liteTopic, position)) leftOut.expired++
      else if (bodyCrc(record.bodyView) !== record.bodyCRC) leftOut.damaged++
      else picked.push(record)
    }
    return picked
  }
}

function configOf(state: NativeBackedUpTopic): TopicConfig {
  return topicConfig(ResponseBody.parse('the topic in the backup', Buffer.from(state.config())))
}

/** No queue lists a prepared or rolled back record, which is also the form of a filler for damage. */
function isInQueue({ sysFlag }: MessageExt): boolean {
  return (sysFlag & MessageSysFlag.TRANSACTION_PREPARED) === 0
}

/** The objects of a topic, oldest first. Of the others it reads only the description. */
async function objectsWith(repository: Repository, broker: BrokerBackup, topic: string): Promise<BackupFile[][]> {
  const objects = objectsOf(broker)
  const logStart = broker.log[0]?.start ?? Infinity
  const found: { readonly logFile: number; readonly files: BackupFile[] }[] = []
  const look = async (files: BackupFile[]): Promise<void> => {
    const layout = await layoutOf(repository, files)
    // A log file that is copied and not yet deleted is in both.
    if (layout.topic === topic && layout.logFile < logStart) found.push({ logFile: layout.logFile, files })
  }
  for (let first = 0; first < objects.length; first += DESCRIPTIONS_AT_ONCE)
    await Promise.all(objects.slice(first, first + DESCRIPTIONS_AT_ONCE).map(look))
  return found.toSorted((a, b) => a.logFile - b.logFile).map(({ files }) => files)
}

async function layoutOf(repository: Repository, files: readonly BackupFile[]): Promise<NativeObjectLayout> {
  const first = files[0]!
  await using reader = new ByteReader(repository.read(first))
  const description = await reader.line()
  // The name vouches for the description. Without that, the hash of the whole file has to.
  if (!stemOf(first.name).startsWith(repository.markOf(description))) await reader.skipTo(Infinity)
  return readObjectLayout(description)
}

async function readToEnd(chunks: AsyncIterable<Buffer>): Promise<void> {
  await new ByteReader(chunks).skipTo(Infinity)
}
