import { dirname, join } from 'node:path'
import Long from 'long'
import { LOG_OWNER } from '../data-directory/files.js'
import { ClientStateError, ConfigError, InvalidArgumentError, StoreError, toError } from '../errors.js'
import { mustYield, ownTurn } from '../event-loop.js'
import { Fields } from '../message/fields.js'
import { decodeOffsetMessageId } from '../message/message-id.js'
import type { MessageExt } from '../message/message-ext.js'
import { KEY_SEPARATOR } from '../message/properties.js'
import { type LongLike, toLong } from '../message/record.js'
import { type NativeLock, type NativeMessageStore, type NativeStoredQueue, openMessageStore } from '../native.js'
import { readOptions } from '../options.js'
import {
  checkObject,
  checkQueue,
  checkText,
  checkTexts,
  checkTime,
  checkWellFormed,
  limit,
  refuse
} from './arguments.js'
import { filesUnder } from './files.js'
import { FlushWaiter } from './flush-waiter.js'
import { type Host, hostBytes, splitHost } from './host.js'
import { writeLookup } from './lookup-writer.js'
import { type MessageStoreOptions, STORE_OPTIONS, type StoreSettings } from './options.js'
import { PutWriter } from './put-writer.js'
import { type Read, type ReadResult, RecordReader } from './record-reader.js'
import {
  GET_STATUSES,
  type GetMessageResult,
  type GetRequest,
  type PutMessageStatus,
  PutResult,
  type QueryMessageResult,
  type QueryRequest,
  type Range,
  type StoreMessage,
  type StoreStats,
  type StoredQueue
} from './types.js'

const GET_FIELDS = new Fields('a get', [
  'topic',
  'queueId',
  'offset',
  'maxCount',
  'maxBytes',
  'tags'
] satisfies (keyof GetRequest)[])
const NO_TOPIC = 0xffffffff
const DEFAULT_COUNT = 32
const DEFAULT_BYTES = 256 * 1024
/** Messages read at a time by an iteration. */
const ITERATION_COUNT = 256
/** The addon adds this to the status of a get that has passed damaged messages. */
const DAMAGED = 0x100

/**
 * Reads and writes Apache's store files in this process, without a broker.
 *
 * Puts and gets run synchronously on the calling thread: a put copies to the page cache, and a get reads memory-mapped
 * files. Only opening, closing and flushing use other threads.
 *
 * ```ts
 * await using store = await MessageStore.open({ directory: 'data' })
 * await store.put({ topic: 'Orders', body: 'first', keys: 'order-1' })
 * for await (const message of store.queue('Orders', 0)) console.log(message.body.toString())
 * ```
 */
export class MessageStore {
  /** The directory of the store. */
  readonly directory: string
  /** Whether the store was opened with `readOnly`. */
  readonly readOnly: boolean
  readonly #native: NativeMessageStore
  readonly #put: ReturnType<NativeMessageStore['bindPut']>
  readonly #get: ReturnType<NativeMessageStore['bindGet']>
  readonly #query: ReturnType<NativeMessageStore['bindQuery']>
  readonly #log: string
  readonly #logLock: NativeLock | undefined
  readonly #host: Host
  readonly #waitsForDisk: boolean
  readonly #syncFlushTimeoutMs: number
  /** Undefined while a put uses it: a getter of its message may put another one. */
  #writer: PutWriter | undefined = new PutWriter()
  readonly #reader = new RecordReader()
  readonly #flush: FlushWaiter
  /**
   * Topic handles. Per-queue handles would add an indirection, which is an extra memory access when there are many
   * topics.
   */
  readonly #topics = new Map<string, number>()
  /** End of the last put. */
  #end = 0
  /** Whether the last put waits for the flush. */
  #waits = false
  #closed: Promise<void> | undefined

  private constructor(
    native: NativeMessageStore,
    settings: StoreSettings,
    log: string,
    logLock: NativeLock | undefined
  ) {
    this.#log = log
    this.#logLock = logLock
    this.#native = native
    this.#put = native.bindPut()
    this.#get = native.bindGet()
    this.#query = native.bindQuery()
    this.directory = settings.directory
    this.readOnly = settings.readOnly
    this.#host = hostBytes('storeHost', settings.storeHost)
    this.#waitsForDisk = settings.flushDiskType === 'SYNC_FLUSH'
    this.#syncFlushTimeoutMs = settings.syncFlushTimeoutMs
    this.#end = toLongOf(native.positions().max).toNumber()
    this.#flush = new FlushWaiter(position => this.#waitFlushed(position))
  }

  /**
   * Opens or creates a store. Resolves when recovery is complete. With `readOnly`, recovery runs only in memory.
   *
   * @throws ConfigError if an option is unknown or invalid
   * @throws StoreError if another process has locked the directory, it cannot be read or written, its log is missing,
   *   its file sizes differ from the options, or recovery would have to truncate acknowledged messages
   */
  static async open(options: MessageStoreOptions): Promise<MessageStore> {
    const settings = readOptions('MessageStore', STORE_OPTIONS, options ?? {})
    if (settings.directory === '') throw new ConfigError('MessageStore needs the option directory')
    const { ip, port } = splitHost('storeHost', settings.storeHost)
    const { commitLogFileBytes, consumeQueueFileBytes, fileReservedTimeHours, diskFullRatio } = settings
    const openWith = (logDirectory: string): Promise<NativeMessageStore> =>
      openMessageStore(
        {
          directory: settings.directory,
          logDirectory,
          readOnly: settings.readOnly,
          syncFlush: settings.flushDiskType === 'SYNC_FLUSH',
          ...(commitLogFileBytes === undefined ? {} : { commitLogFileBytes }),
          ...(consumeQueueFileBytes === undefined ? {} : { consumeQueueFileBytes }),
          ...(fileReservedTimeHours === undefined ? {} : { fileReservedTimeHours }),
          ...(diskFullRatio === undefined ? {} : { diskFullRatio }),
          maxMessageBytes: settings.maxMessageBytes,
          flushIntervalMs: settings.flushIntervalMs,
          host: ip,
          port
        },
        progress => settings.onRecovery?.(progress)
      )
    const { checkedStoreIn, claimLog, withLogLock } = await import('../data-directory/log.js')
    // A broker may have kept the log of this directory on another disk.
    const paths = attempt(() => checkedStoreIn(settings.directory))
    const open = (): Promise<NativeMessageStore> => openWith(paths.log)
    if (settings.readOnly) return new MessageStore(await open().catch(rethrow), settings, paths.log, undefined)
    const { opened, lock } = await withLogLock(paths, open).catch(rethrow)
    // A store opens on a full disk too, and its next opening tries again.
    await claimLog(paths).catch(() => undefined)
    return new MessageStore(opened, settings, paths.log, lock)
  }

  /**
   * Stores a message. Resolves immediately with `ASYNC_FLUSH`, and once the message is on disk with `SYNC_FLUSH`. All
   * puts of one tick share an fdatasync. A message without a unique id (`UNIQ_KEY`) gets one, as from a producer.
   *
   * If the fdatasync exceeds `syncFlushTimeoutMs`, the message is still stored and the status is `FLUSH_DISK_TIMEOUT`.
   * A message with `waitStoreMsgOK: false` does not wait for the disk (`store/CommitLog.java#handleDiskFlush`), and is
   * flushed within `flushIntervalMs`.
   *
   * @throws InvalidArgumentError if the message is invalid; nothing is stored
   * @throws StoreError if the write failed, or if the fdatasync failed, in which case the message is readable but may
   *   not be on disk
   */
  async put(message: StoreMessage): Promise<PutResult> {
    const result = this.append(message)
    if (this.#waitsForDisk && this.#waits) setStatus(result, await this.#flush.until(this.#end))
    return result
  }

  /** Stores all of the messages or none. Otherwise the same as {@link put}. */
  async putBatch(messages: readonly StoreMessage[]): Promise<PutResult[]> {
    const results = this.appendBatch(messages)
    if (this.#waitsForDisk && this.#waits && results.length > 0) {
      const status = await this.#flush.until(this.#end)
      for (const result of results) setStatus(result, status)
    }
    return results
  }

  /**
   * Stores a message in the page cache, regardless of `flushDiskType`. The message is readable and survives a process
   * crash, but not a power failure until it is flushed. See {@link flush}.
   *
   * @throws the errors of {@link put}
   */
  append(message: StoreMessage): PutResult {
    this.#writable()
    const writer = this.#takeWriter()
    try {
      const msgId = writer.write(this.#topicFor(message), message, Date.now())
      this.#store(writer)
      return writer.result(0, msgId, message.storeHost ?? this.#host)
    } finally {
      this.#writer = writer
    }
  }

  /** Stores all of the messages in the page cache or none. Otherwise the same as {@link append}. */
  appendBatch(messages: readonly StoreMessage[]): PutResult[] {
    this.#writable()
    if (!Array.isArray(messages)) refuse('messages', 'an array', messages)
    if (messages.length === 0) return []
    const writer = this.#takeWriter()
    try {
      const nowMs = Date.now()
      const ids: string[] = []
      for (const message of messages) ids.push(writer.write(this.#topicFor(message), message, nowMs))
      this.#store(writer)
      return ids.map((id, i) => writer.result(i, id, messages[i]!.storeHost ?? this.#host))
    } finally {
      this.#writer = writer
    }
  }

  /** The empty writer, or a new one for a re-entrant put. */
  #takeWriter(): PutWriter {
    const writer = this.#writer ?? new PutWriter()
    this.#writer = undefined
    writer.reset()
    return writer
  }

  /**
   * Resolves when everything stored so far is on disk.
   *
   * @throws StoreError if the flush fails or exceeds `syncFlushTimeoutMs`
   */
  async flush(): Promise<void> {
    this.#open()
    if ((await this.#flush.until(this.#end)) === 'PUT_OK') return
    throw new StoreError(`the store in ${this.directory} was not flushed to disk within ${this.#syncFlushTimeoutMs} ms`)
  }

  async #waitFlushed(position: number): Promise<PutMessageStatus> {
    const { low, high } = Long.fromNumber(position)
    const isInTime = await this.#native.waitFlushed(low, high, this.#syncFlushTimeoutMs).catch(rethrow)
    return isInTime ? 'PUT_OK' : 'FLUSH_DISK_TIMEOUT'
  }

  /**
   * Reads messages from a queue, starting at an offset. They and their bodies are views of shared buffers, so `clone()`
   * those that you keep. Compressed bodies are decompressed; if that fails, the message keeps its stored body and the
   * `COMPRESSED` bit of its `sysFlag`.
   *
   * @throws InvalidArgumentError if the request is invalid
   * @throws StoreError if a file cannot be read or a record is corrupt
   */
  get(request: GetRequest): GetMessageResult {
    this.#open()
    checkObject('request', request)
    GET_FIELDS.check(request)
    const { topic, queueId = 0, maxCount = DEFAULT_COUNT, maxBytes = DEFAULT_BYTES } = request
    const { low, high } = toLong('offset', request.offset)
    if (request.tags !== undefined) checkTexts('tags', request.tags)
    const tags = typeof request.tags === 'string' ? [request.tags] : (request.tags as string[] | undefined)
    const number = this.#find(topic, queueId)
    if (number === NO_TOPIC) {
      const zero = Long.ZERO
      return { status: 'NO_MATCHED_LOGIC_QUEUE', messages: [], nextBeginOffset: zero, minOffset: zero, maxOffset: zero }
    }
    const [count, bytes] = [limit('maxCount', maxCount), limit('maxBytes', maxBytes)]
    const { status, messages, next, min, max } = this.#read((slab, at, nextSlab) =>
      this.#get(slab, at, nextSlab, number, queueId, low, high, count, bytes, tags)
    )
    const result = {
      status: GET_STATUSES[status % DAMAGED]!,
      messages,
      nextBeginOffset: next,
      minOffset: min,
      maxOffset: max
    }
    return status < DAMAGED ? result : { ...result, damaged: true }
  }

  /** Reads the message with a commit log offset or an `offsetMsgId`. Returns `undefined` if no message starts there. */
  messageAt(place: LongLike | string): MessageExt | undefined {
    this.#open()
    const { low, high } =
      typeof place === 'string' ? decodeOffsetMessageId(place).commitLogOffset : toLong('place', place)
    return this.#read((slab, at, nextSlab) => this.#native.recordAt(slab, at, nextSlab, low, high)).messages[0]
  }

  /**
   * Looks messages up in the index by key or unique id.
   *
   * It finds all earlier puts, and first indexes those that the index lacks. A writable store does so for up to 512 MiB
   * of the commit log, and a read-only store for all of it, in memory.
   *
   * @throws InvalidArgumentError if the request is invalid
   * @throws StoreError if the index is further behind or cannot be written, or if a file cannot be read
   */
  query(request: QueryRequest): QueryMessageResult {
    this.#open()
    checkObject('request', request)
    const { topic, key, maxCount = DEFAULT_COUNT, begin = 0, end = Number.MAX_SAFE_INTEGER } = request
    checkText('topic', topic)
    if (typeof key !== 'string' || key === '') refuse('key', 'a non-empty string', key)
    checkTime('begin', begin)
    checkTime('end', end)
    const lookup = writeLookup(topic, key, limit('maxCount', maxCount), begin, end)
    const found = this.#read((slab, at, nextSlab) => this.#query(slab, at, nextSlab, lookup))
    const { messages, status: surplus, next, min } = found
    if (messages.length > 1) messages.sort((a, b) => a.commitLogOffset.compare(b.commitLogOffset)).splice(0, surplus)
    return { messages, indexLastUpdateTimestamp: min.toNumber(), indexLastUpdatePhyOffset: next }
  }

  /**
   * Returns the offset of the first message stored at or after a time, or with `'upper'` of the last one stored at or
   * before it. Returns 0 if the queue does not exist.
   *
   * @throws InvalidArgumentError if the queue, the time or the boundary is invalid
   */
  offsetByTime(topic: string, queueId: number, timestampMs: number, boundary: 'lower' | 'upper' = 'lower'): Long {
    this.#open()
    checkTime('timestampMs', timestampMs)
    if (boundary !== 'lower' && boundary !== 'upper') refuse('boundary', "'lower' or 'upper'", boundary)
    const number = this.#find(topic, queueId)
    if (number === NO_TOPIC) return Long.ZERO
    return toLongOf(attempt(() => this.#native.offsetByTime(number, queueId, timestampMs, boundary === 'upper')))
  }

  /** Returns the oldest retained offset of a queue, or 0 if the queue does not exist. */
  minOffset(topic: string, queueId = 0): Long {
    return this.#offsets(topic, queueId)?.minOffset ?? Long.ZERO
  }

  /** Returns the offset that the next message in a queue will get, or 0 if the queue does not exist. */
  maxOffset(topic: string, queueId = 0): Long {
    return this.#offsets(topic, queueId)?.maxOffset ?? Long.ZERO
  }

  /** Lists all queues that have ever had a message, by topic and queue id. */
  queues(): StoredQueue[] {
    this.#open()
    // A queue at offset 0 was created for a rejected message, or for a prepared one, which is in no queue.
    return this.#native.queues().flatMap(queue => (queue.maxOffset === 0n ? [] : storedQueue(queue)))
  }

  /** Lists all topics that have a queue. */
  topics(): string[] {
    return [...new Set(this.queues().map(({ topic }) => topic))]
  }

  /** Iterates over the messages of a queue. Skips deleted messages, and damaged ones with a process warning. */
  async *queue(topic: string, queueId = 0, range: Range = {}): AsyncGenerator<MessageExt, void, void> {
    checkObject('range', range)
    const end = range.to === undefined ? this.maxOffset(topic, queueId) : toLong('to', range.to)
    let offset = range.from === undefined ? this.minOffset(topic, queueId) : toLong('from', range.from)
    while (offset.lt(end)) {
      const { messages, nextBeginOffset, damaged } = this.get({ topic, queueId, offset, maxCount: ITERATION_COUNT })
      if (damaged === true) {
        const which = `${offset.toString()} to ${nextBeginOffset.subtract(1).toString()} in queue ${queueId} of topic ${topic}`
        process.emitWarning(`the messages ${which} are damaged and were skipped; \`store verify\` names the file`)
      }
      for (const message of messages) {
        if (message.queueOffset.gte(end)) return
        if (mustYield()) await ownTurn()
        yield message
      }
      if (nextBeginOffset.lte(offset)) return
      offset = nextBeginOffset
      if (mustYield()) await ownTurn()
    }
  }

  /**
   * Iterates over the commit log: the messages of all queues, and prepared transaction messages.
   *
   * @throws InvalidArgumentError if no record starts at `from`
   * @throws StoreError if a file cannot be read or a record is corrupt
   */
  async *log(range: Range = {}): AsyncGenerator<MessageExt, void, void> {
    this.#open()
    checkObject('range', range)
    const { min, max } = this.#native.positions()
    const end = range.to === undefined ? toLongOf(max) : toLong('to', range.to)
    let position = range.from === undefined ? toLongOf(min) : toLong('from', range.from)
    let isGiven = range.from !== undefined
    while (position.lt(end)) {
      this.#open()
      const { low, high } = position
      const { messages, next } = this.#read(
        (slab, at, nextSlab) => this.#native.readLog(slab, at, nextSlab, low, high, ITERATION_COUNT, DEFAULT_BYTES),
        isGiven
      )
      isGiven = false
      for (const message of messages) {
        if (message.commitLogOffset.gte(end)) return
        if (mustYield()) await ownTurn()
        yield message
      }
      if (next.lte(position)) return
      position = next
      if (mustYield()) await ownTurn()
    }
  }

  /** Returns the sizes and offsets of the store and each of its queues. */
  async stats(): Promise<StoreStats> {
    this.#open()
    const { min, max, flushed } = this.#native.positions()
    const queues = this.queues().map(queue => ({ ...queue, depth: queue.maxOffset.sub(queue.minOffset) }))
    const [commitLog, consumeQueue, index, archive] = await Promise.all(
      [this.#log, ...['consumequeue', 'index', 'archive'].map(name => join(this.directory, name))].map(async folder => {
        const files = (await filesUnder(folder)).filter(({ path }) => dirname(path) !== LOG_OWNER)
        return { files: files.length, bytes: files.reduce((sum, { bytes }) => sum + bytes, 0) }
      })
    )
    return {
      directory: this.directory,
      commitLog: {
        minOffset: toLongOf(min),
        maxOffset: toLongOf(max),
        flushedOffset: toLongOf(flushed),
        ...commitLog!
      },
      consumeQueue: consumeQueue!,
      index: index!,
      archive: archive!,
      topics: new Set(queues.map(({ topic }) => topic)).size,
      depth: queues.reduce((sum, { depth }) => sum.add(depth), Long.ZERO),
      queues
    }
  }

  /**
   * Flushes the store and unlocks the directory. Other methods throw afterwards. Idempotent.
   *
   * @throws StoreError if the flush failed; the next open runs recovery
   */
  close(): Promise<void> {
    this.#closed ??= this.#native
      .close()
      .catch(rethrow)
      .finally(() => this.#logLock?.release())
    return this.#closed
  }

  /** The same as {@link close}, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  #open(): void {
    if (this.#closed !== undefined) throw new ClientStateError('the message store is closed')
  }

  #writable(): void {
    this.#open()
    if (this.readOnly) throw new ClientStateError('the message store was opened read-only')
  }

  #store(writer: PutWriter): void {
    try {
      this.#put(writer.bytes, writer.used)
    } catch (error) {
      throw storeError(error)
    }
    this.#end = writer.end
    this.#waits = writer.waits
  }

  #read(read: Read, isGiven = true): ReadResult {
    try {
      return this.#reader.result(read)
    } catch (error) {
      throw storeError(error, isGiven)
    }
  }

  /** The handle of a message's topic. The put creates its queue if necessary. */
  #topicFor(message: StoreMessage): number {
    checkObject('message', message)
    const { topic, queueId = 0 } = message
    checkQueue(topic, queueId)
    const known = this.#topics.get(topic)
    if (known !== undefined) return known
    checkWellFormed(topic)
    return this.#remember(
      topic,
      attempt(() => this.#native.topic(topic, queueId))
    )
  }

  /** The handle of a topic, whether or not it has this queue, or `NO_TOPIC`. */
  #find(topic: string, queueId: number): number {
    checkQueue(topic, queueId)
    const known = this.#topics.get(topic)
    if (known !== undefined) return known
    checkWellFormed(topic)
    const number = attempt(() => this.#native.findTopic(topic, queueId))
    return number === NO_TOPIC ? number : this.#remember(topic, number)
  }

  #remember(topic: string, number: number): number {
    this.#topics.set(topic, number)
    return number
  }

  #offsets(topic: string, queueId: number): StoredQueue | undefined {
    this.#open()
    const number = this.#find(topic, queueId)
    const queue = number === NO_TOPIC ? null : attempt(() => this.#native.offsets(number, queueId))
    return queue === null ? undefined : storedQueue(queue)
  }
}

/** Whether a key is one of a message's keys, or its unique key. */
export function hasKey(message: MessageExt, key: string): boolean {
  return message.msgId === key || (message.keys?.split(KEY_SEPARATOR).includes(key) ?? false)
}

function storedQueue({ topic, queueId, minOffset, maxOffset }: NativeStoredQueue): StoredQueue {
  return { topic, queueId, minOffset: toLongOf(minOffset), maxOffset: toLongOf(maxOffset) }
}

function setStatus(result: PutResult, status: PutMessageStatus): void {
  if (status !== result.status) Object.assign(result, { status })
}

function toLongOf(value: bigint): Long {
  return toLong('offset', value)
}

/** Wraps an addon exception in an error of this package. `isGiven` means that the requested value came from the caller. */
export function storeError(thrown: unknown, isGiven = true): Error {
  const error = toError(thrown) as NodeJS.ErrnoException
  const Class = isGiven && error.code === 'InvalidArg' ? InvalidArgumentError : StoreError
  return new Class(error.message, { cause: error })
}

function rethrow(thrown: unknown): never {
  throw storeError(thrown)
}

function attempt<T>(call: () => T): T {
  try {
    return call()
  } catch (error) {
    throw storeError(error)
  }
}
