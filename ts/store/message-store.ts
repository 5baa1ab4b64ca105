import { dirname, join } from 'node:path'
import Long from 'long'
import { LOG_OWNER } from '../data-directory/files.js'
import { ClientStateError, ConfigError, InvalidArgumentError, OffsetConflictError, StoreError } from '../errors.js'
import { decodeOffsetMessageId } from '../message/message-id.js'
import type { MessageExt } from '../message/message-ext.js'
import { KEY_SEPARATOR } from '../message/properties.js'
import { type LongLike, toLong } from '../message/record.js'
import { type AnyTopic, type NameOr, type TopicDefinition, nameOf } from '../message/typed-topic.js'
import { type NativeLock, type NativeMessageStore, type NativeStoredQueue, openMessageStore } from '../native.js'
import { readOptions } from '../options.js'
import { type TimeLike, epochMs } from '../time.js'
import { checkQueue, checkText, checkWellFormed, limit, refuse, tagsOf } from './arguments.js'
import {
  checkGetRequest,
  checkPlaceInQueue,
  checkQueryRequest,
  expectedOffsetOf,
  offsetOf,
  placeOf,
  readRange
} from './call-options.js'
import { filesUnder } from './files.js'
import { FlushWaiter } from './flush-waiter.js'
import { ANY_QUEUE, Followers, keyOfQueue } from './followers.js'
import { type Host, hostBytes, splitHost } from './host.js'
import { writeLookup } from './lookup-writer.js'
import { type Sequence, messagesOf, reportGap } from './loops.js'
import { type MessageStoreOptions, STORE_OPTIONS, type StoreSettings } from './options.js'
import { type HeadFields, PutWriter } from './put-writer.js'
import { type Read, type ReadResult, RecordReader } from './record-reader.js'
import { GetResult, type PutResult, QueryResult, withReadableOffsets } from './results.js'
import { attempt, rethrow, storeError } from './store-error.js'
import type {
  GetMessageResult,
  GetRequest,
  PutMessageStatus,
  PutOptions,
  QueryMessageResult,
  QueryRequest,
  Range,
  Storable,
  StoreStats,
  StoredMessage,
  StoredQueue,
  TruncateResult
} from './types.js'
import { WriterWatch } from './writer-watch.js'

const NO_TOPIC = 0xffffffff
const DEFAULT_COUNT = 32
const DEFAULT_BYTES = 256 * 1024
/** Messages read at a time by an iteration. */
const ITERATION_COUNT = 256

/**
 * An append-only log in this process, without a broker. It has Apache's files, so a broker can serve its directory.
 *
 * Puts and gets run synchronously on the calling thread: a put copies to the page cache, and a get reads memory-mapped
 * files. Only opening, closing, flushing and truncating use other threads.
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
  readonly #followers = new Followers()
  /** Only a read-only store has one. */
  readonly #watch: WriterWatch | undefined
  /**
   * Topic handles. Per-queue handles would add an indirection, which is an extra memory access when there are many
   * topics.
   */
  readonly #topics = new Map<string, number>()
  /** End of the last put. */
  #end = 0
  /** Whether the last put waits for the flush. */
  #waits = false
  /** Resolves when all truncations so far have ended. */
  #truncations: Promise<unknown> | undefined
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
    if (this.readOnly) this.#watch = new WriterWatch(native, this.directory, () => this.#followers.wakeAll())
    // The writer may have flushed since the store was opened.
    void this.#watch?.catchUp()
  }

  /**
   * Opens or creates a store. Resolves when recovery is complete.
   *
   * With `readOnly`, recovery runs only in memory, and a store or a broker may write meanwhile. The store then sees
   * what that writer has flushed, in whole batches, and keeps up with it in the background.
   *
   * @throws ConfigError if an option is unknown or invalid
   * @throws StoreError if another writer has locked the directory, it cannot be read or written, its log is missing,
   *   its file sizes differ from the options, or recovery would have to truncate acknowledged messages. With
   *   `readOnly`, also if Apache's broker or a replica is running on it
   */
  static async open(options: MessageStoreOptions): Promise<MessageStore> {
    const settings = readOptions('MessageStore', STORE_OPTIONS, options ?? {})
    if (settings.directory === '') throw new ConfigError('MessageStore needs the option directory')
    const { ip, port } = splitHost('storeHost', settings.storeHost)
    const { commitLogFileBytes, consumeQueueFileBytes, fileReservedTimeHours, diskFullRatio } = settings
    const openWith = (logDirectory: string, isReplica: boolean): Promise<NativeMessageStore> =>
      openMessageStore(
        {
          directory: settings.directory,
          logDirectory,
          readOnly: settings.readOnly,
          isReplica,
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
    const { readRecord } = await import('../data-directory/record.js')
    // A broker may have kept the log of this directory on another disk.
    const paths = attempt(() => checkedStoreIn(settings.directory))
    const isReplica = attempt(() => readRecord(paths.root))?.role === 'replica'
    const open = (): Promise<NativeMessageStore> => openWith(paths.log, isReplica)
    if (settings.readOnly) return new MessageStore(await open().catch(rethrow), settings, paths.log, undefined)
    const { opened, lock } = await withLogLock(paths, open).catch(rethrow)
    // A store opens on a full disk too, and its next opening tries again.
    await claimLog(paths).catch(() => undefined)
    return new MessageStore(opened, settings, paths.log, lock)
  }

  /**
   * Stores what a producer can send: a message, or a list as {@link putBatch} does. Resolves immediately with
   * `ASYNC_FLUSH`, and once the message is on disk with `SYNC_FLUSH`. All puts of one tick share an fdatasync. A
   * message without a unique id (`UNIQ_KEY`) gets one, as from a producer.
   *
   * If the fdatasync exceeds `syncFlushTimeoutMs`, the message is still stored and the status is `FLUSH_DISK_TIMEOUT`.
   * A message with `waitStoreMsgOK: false` does not wait for the disk (`store/CommitLog.java#handleDiskFlush`), and is
   * flushed within `flushIntervalMs`.
   *
   * @throws InvalidArgumentError if the message is invalid, or has a delay, a `deduplicationId`, a `priority` or a
   *   `liteTopic`, which need a broker; nothing is stored
   * @throws OffsetConflictError if the queue does not end at `expectedOffset`; nothing is stored
   * @throws StoreError if the write failed, or if the fdatasync failed, in which case the message is readable but may
   *   not be on disk
   */
  put<Topic extends AnyTopic>(messages: readonly Storable<Topic>[], options?: PutOptions): Promise<PutResult[]>
  put<Topic extends AnyTopic>(message: Storable<Topic>, options?: PutOptions): Promise<PutResult>
  async put(message: Storable | readonly Storable[], options?: PutOptions): Promise<PutResult | PutResult[]> {
    if (isList(message)) return this.putBatch(message, options)
    const result = this.append(message, options)
    if (this.#waitsForDisk && this.#waits) setStatus(result, await this.#flush.until(this.#end))
    return result
  }

  /** Stores all of the messages or none. Otherwise the same as {@link put}. */
  async putBatch<Topic extends AnyTopic>(
    messages: readonly Storable<Topic>[],
    options?: PutOptions
  ): Promise<PutResult[]> {
    const results = this.appendBatch(messages, options)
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
  append<Topic extends AnyTopic>(message: Storable<Topic>, options?: PutOptions): PutResult {
    this.#writable()
    const expectedOffset = options === undefined ? undefined : expectedOffsetOf(options)
    const writer = this.#takeWriter()
    try {
      const head = this.#write(writer, message, Date.now())
      this.#store(writer, head, expectedOffset)
      return writer.result(0, writer.content.msgId, head.storeHost ?? this.#host)
    } finally {
      this.#writer = writer
    }
  }

  /** Stores all of the messages in the page cache or none. Otherwise the same as {@link append}. */
  appendBatch<Topic extends AnyTopic>(messages: readonly Storable<Topic>[], options?: PutOptions): PutResult[] {
    this.#writable()
    if (!Array.isArray(messages)) refuse('messages', 'an array', messages)
    const expectedOffset = options === undefined ? undefined : expectedOffsetOf(options)
    if (messages.length === 0) return []
    const writer = this.#takeWriter()
    try {
      const nowMs = Date.now()
      const ids: string[] = []
      const heads: HeadFields[] = []
      let firstQueue: string | undefined
      for (const message of messages) {
        const head = this.#write(writer, message, nowMs)
        ids.push(writer.content.msgId)
        heads.push(head)
        if (expectedOffset === undefined) continue
        const queue = keyOfQueue(writer.content.topic, head.queueId ?? 0)
        if (queue === (firstQueue ??= queue)) continue
        throw new InvalidArgumentError(`a put with expectedOffset is for one queue, not for ${firstQueue} and ${queue}`)
      }
      this.#store(writer, heads[0]!, expectedOffset)
      return ids.map((id, i) => writer.result(i, id, heads[i]!.storeHost ?? this.#host))
    } finally {
      this.#writer = writer
    }
  }

  /** Adds a message to a put, and returns the fields of its head. */
  #write(writer: PutWriter, message: object, nowMs: number): HeadFields {
    const { content } = writer
    const head: HeadFields = content.read(message, nowMs)
    const { queueId = 0 } = head
    checkQueue(content.topic, queueId)
    writer.write(this.#topics.get(content.topic) ?? this.#addTopic(content.topic), queueId, head, nowMs)
    if (!this.#followers.isEmpty) this.#followers.wakeFor(content.topic, queueId)
    return head
  }

  /**
   * Drops the messages of a queue before an offset, for good. The other messages keep their offsets. It first flushes
   * the store, so a snapshot that was put before is on disk by then.
   *
   * Before it resolves, it deletes the oldest files of the commit log, as far as no queue has a message left in them.
   *
   * @throws InvalidArgumentError if the queue has not reached `before`
   * @throws StoreError if a file cannot be written or deleted; the call can be repeated
   */
  async truncate(topic: string | AnyTopic, queueId: number, before: LongLike): Promise<TruncateResult> {
    this.#writable()
    const name = nameOf(topic)
    checkQueue(name, queueId)
    checkWellFormed(name)
    const offset = offsetOf('before', before)
    // One at a time, because each would wait for the others on a thread of Node's small pool.
    const truncated = Promise.resolve(this.#truncations).then(() =>
      this.#native.truncate(name, queueId, offset).catch(rethrow)
    )
    // Its caller gets its error.
    this.#truncations = truncated.catch(() => undefined)
    return truncated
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
   * @throws InvalidArgumentError if a value of the request is invalid, ConfigError if a name is unknown
   * @throws ProtocolError if the topic is a definition, and a message does not fit it
   * @throws StoreError if a file cannot be read or a record is corrupt
   */
  get<Topic extends AnyTopic>(request: GetRequest<Topic>): GetMessageResult<StoredMessage<Topic>>
  get(request: GetRequest): GetMessageResult {
    this.#open()
    checkGetRequest(request)
    const { queueId = 0, maxCount = DEFAULT_COUNT, maxBytes = DEFAULT_BYTES } = request
    const topic = nameOf(request.topic)
    const place = placeOf('offset', request.offset)
    checkPlaceInQueue('offset', place)
    const { low, high } = typeof place === 'number' ? this.offsetByTime(topic, queueId, place) : place
    const tags = tagsOf(request.tags)
    const number = this.#find(topic, queueId)
    if (number === NO_TOPIC) return GetResult.ofMissingQueue()
    const [count, bytes] = [limit('maxCount', maxCount), limit('maxBytes', maxBytes)]
    const found = this.#read((slab, at, nextSlab) =>
      this.#get(slab, at, nextSlab, number, queueId, low, high, count, bytes, tags)
    )
    return parsedBy(request.topic, new GetResult(found))
  }

  /** Reads the message with a commit log offset or an `offsetMsgId`. Returns `undefined` if no message starts there. */
  messageAt(place: LongLike | string): MessageExt | undefined {
    this.#open()
    const { low, high } =
      typeof place === 'string' ? decodeOffsetMessageId(place).commitLogOffset : toLong('place', place)
    return this.#read((slab, at, nextSlab) => this.#native.recordAt(slab, at, nextSlab, low, high)).messages[0]
  }

  /**
   * Looks up the newest messages with a key or unique id. If the result `hasMore`, `before` leads to the older ones.
   *
   * It finds all earlier puts, and first indexes those that the index lacks. A writable store does so for up to 512 MiB
   * of the commit log, and a read-only store for all of it, in memory.
   *
   * @throws InvalidArgumentError if a value of the request is invalid, ConfigError if a name is unknown
   * @throws ProtocolError if the topic is a definition, and a message does not fit it
   * @throws StoreError if the index is further behind or cannot be written, or if a file cannot be read
   */
  query<Topic extends AnyTopic>(request: QueryRequest<Topic>): QueryMessageResult<StoredMessage<Topic>>
  query(request: QueryRequest): QueryMessageResult {
    this.#open()
    checkQueryRequest(request)
    const { key, maxCount = DEFAULT_COUNT, begin = 0, end = Infinity } = request
    const topic = nameOf(request.topic)
    checkText('topic', topic)
    if (typeof key !== 'string' || key === '') refuse('key', 'a non-empty string', key)
    const count = limit('maxCount', maxCount)
    const before = request.before === undefined ? Infinity : offsetOf('before', request.before)
    const tags = tagsOf(request.tags)
    // One further message shows whether there are more.
    const lookup = writeLookup(
      topic,
      key,
      limit('maxCount', count + 1),
      // Callers write -1 for a range without a beginning.
      epochMs('begin', typeof begin === 'number' ? Math.max(0, begin) : begin),
      epochMs('end', end),
      before
    )
    const found = this.#read((slab, at, nextSlab) =>
      tags === undefined ? this.#query(slab, at, nextSlab, lookup) : this.#query(slab, at, nextSlab, lookup, tags)
    )
    return parsedBy(request.topic, new QueryResult(found, count))
  }

  /**
   * Returns the offset of the first message stored at or after a time, or with `'upper'` of the last one stored at or
   * before it. Returns 0 if the queue does not exist.
   *
   * @throws InvalidArgumentError if the queue, the time or the boundary is invalid
   */
  offsetByTime(topic: string | AnyTopic, queueId: number, time: TimeLike, boundary: 'lower' | 'upper' = 'lower'): Long {
    this.#open()
    const timestampMs = epochMs('time', time)
    if (boundary !== 'lower' && boundary !== 'upper') refuse('boundary', "'lower' or 'upper'", boundary)
    const number = this.#find(nameOf(topic), queueId)
    if (number === NO_TOPIC) return Long.ZERO
    return toLongOf(attempt(() => this.#native.offsetByTime(number, queueId, timestampMs, boundary === 'upper')))
  }

  /** Returns the oldest retained offset of a queue, or 0 if the queue does not exist. */
  minOffset(topic: string | AnyTopic, queueId = 0): Long {
    return this.#offsets(topic, queueId)?.minOffset ?? Long.ZERO
  }

  /** Returns the offset that the next message in a queue will get, or 0 if the queue does not exist. */
  maxOffset(topic: string | AnyTopic, queueId = 0): Long {
    return this.#offsets(topic, queueId)?.maxOffset ?? Long.ZERO
  }

  /** Lists all queues that have ever had a message, by topic and queue id. */
  queues(): StoredQueue[] {
    this.#open()
    // A queue at offset 0 was created for a rejected message, or for a prepared one, which is in no queue.
    return this.#native
      .queues()
      .flatMap(queue => (queue.maxOffset === 0n ? [] : withReadableOffsets(storedQueue(queue))))
  }

  /** Lists all topics that have a queue. */
  topics(): string[] {
    return [...new Set(this.queues().map(({ topic }) => topic))]
  }

  /**
   * Iterates over the messages of a queue, which need not exist yet. It skips damaged messages with a process warning,
   * and deleted ones too unless it follows.
   *
   * @throws InvalidArgumentError if a value of the range is invalid, ConfigError if a name is unknown
   * @throws ProtocolError if the topic is a definition, and a message does not fit it
   * @throws StoreError if a file cannot be read, a broker deletes the topic, or the loop follows and the next messages
   *   have been deleted
   */
  queue<Topic extends AnyTopic>(
    topic: NameOr<Topic>,
    queueId?: number,
    range?: Range
  ): AsyncGenerator<StoredMessage<Topic>, void, void>
  queue(topic: string | TopicDefinition, queueId = 0, range: Range = {}): AsyncGenerator<MessageExt, void, void> {
    return this.#loop(() => this.#queueSequence(topic, queueId, range))
  }

  #queueSequence(given: string | TopicDefinition, queueId: number, givenRange: Range): Sequence {
    const range = readRange('queue()', givenRange)
    checkPlaceInQueue('from', range.from)
    checkPlaceInQueue('to', range.to)
    const topic = nameOf(given)
    checkQueue(topic, queueId)
    // Only a broker deletes topics, so a writer's topics stay.
    const deletedAt = (): number | null => (this.readOnly ? this.#native.deletedAt(topic) : null)
    let knownDeletion = deletedAt()
    return {
      range,
      bounds: () => [this.minOffset(topic, queueId), this.maxOffset(topic, queueId)],
      offsetAt: timeMs => this.offsetByTime(topic, queueId, timeMs),
      read: offset => {
        const deletion = deletedAt()
        if (deletion !== null && deletion !== knownDeletion && offset.gt(0)) {
          throw new StoreError(`topic ${topic} was deleted, so its offsets have started again; begin a new loop at 0`)
        }
        knownDeletion = deletion
        const result = this.get({ topic, queueId, offset, maxCount: ITERATION_COUNT, tags: range.tags })
        reportGap(topic, queueId, offset, result, range.follow)
        return { messages: result.messages, next: result.nextBeginOffset }
      },
      offsetOf: message => message.queueOffset,
      pick: message => (typeof given === 'string' ? message : given.read(message)),
      wait: () => this.#wait(keyOfQueue(topic, queueId), range.signal),
      isClosed: () => this.#closed !== undefined
    }
  }

  /**
   * Iterates over the commit log: the messages of all queues that were not truncated, and prepared transaction
   * messages.
   *
   * @throws InvalidArgumentError if a value of the range is invalid, or no record starts at `from`; ConfigError if a
   *   name is unknown
   * @throws StoreError if a file cannot be read or a record is corrupt
   */
  log(range: Range = {}): AsyncGenerator<MessageExt, void, void> {
    return this.#loop(() => this.#logSequence(range))
  }

  #logSequence(givenRange: Range): Sequence {
    const range = readRange('log()', givenRange)
    const { from, tags, signal } = range
    return {
      range,
      bounds: () => {
        const { min, max } = this.#native.positions()
        return [toLongOf(min), toLongOf(max)]
      },
      offsetAt: timeMs => toLongOf(attempt(() => this.#native.positionByTime(timeMs))),
      read: position => {
        this.#open()
        const { low, high } = position
        return this.#read(
          (slab, at, nextSlab) => this.#native.readLog(slab, at, nextSlab, low, high, ITERATION_COUNT, DEFAULT_BYTES),
          position === from
        )
      },
      offsetOf: message => message.commitLogOffset,
      pick: message => (tags === undefined || tags.includes(message.tags ?? '') ? message : undefined),
      wait: () => this.#wait(ANY_QUEUE, signal),
      isClosed: () => this.#closed !== undefined
    }
  }

  #loop(begin: () => Sequence): AsyncGenerator<MessageExt, void, void> {
    const watch = this.#watch
    const beginIfOpen = (): Sequence => {
      this.#open()
      return begin()
    }
    return messagesOf(beginIfOpen, watch && (() => watch.catchUp()))
  }

  #wait(key: string, signal: AbortSignal | undefined): Promise<void> {
    const wait = (): Promise<void> => this.#followers.wait(key, signal)
    return this.#watch?.during(wait) ?? wait()
  }

  /** Returns the sizes and offsets of the store and each of its queues. */
  async stats(): Promise<StoreStats> {
    this.#open()
    const { min, max, flushed } = this.#native.positions()
    const queues = this.queues().map(queue =>
      withReadableOffsets({ ...queue, depth: queue.maxOffset.sub(queue.minOffset) })
    )
    const [commitLog, consumeQueue, index, archive] = await Promise.all(
      [this.#log, ...['consumequeue', 'index', 'archive'].map(name => join(this.directory, name))].map(async folder => {
        const files = (await filesUnder(folder)).filter(({ path }) => dirname(path) !== LOG_OWNER)
        return { files: files.length, bytes: files.reduce((sum, { bytes }) => sum + bytes, 0) }
      })
    )
    const stats = {
      directory: this.directory,
      commitLog: withReadableOffsets({
        minOffset: toLongOf(min),
        maxOffset: toLongOf(max),
        flushedOffset: toLongOf(flushed),
        ...commitLog!
      }),
      consumeQueue: consumeQueue!,
      index: index!,
      archive: archive!,
      topics: new Set(queues.map(({ topic }) => topic)).size,
      depth: queues.reduce((sum, { depth }) => sum.add(depth), Long.ZERO),
      queues
    }
    return withReadableOffsets(stats)
  }

  /**
   * Flushes the store and unlocks the directory. The loops that follow end where they are, and other calls throw
   * afterwards. Idempotent.
   *
   * @throws StoreError if the flush failed, or the topics could not be listed for a broker; the next open repairs that
   */
  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    this.#followers.wakeAll()
    const inFlight = this.#watch?.close() ?? this.#truncations
    if (inFlight !== undefined) await inFlight
    try {
      await this.#native.close().catch(rethrow)
    } finally {
      this.#logLock?.release()
    }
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

  /** @param head of a message in the queue that has to end at `expectedOffset` */
  #store(writer: PutWriter, head: HeadFields, expectedOffset: number | undefined): void {
    const { bytes, used } = writer
    let actualOffset: number | null
    try {
      actualOffset = expectedOffset === undefined ? this.#put(bytes, used) : this.#put(bytes, used, expectedOffset)
    } catch (error) {
      throw storeError(error)
    }
    if (expectedOffset !== undefined && actualOffset !== null) {
      const expected = Long.fromNumber(expectedOffset)
      throw new OffsetConflictError(writer.content.topic, head.queueId ?? 0, expected, Long.fromNumber(actualOffset))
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

  /** Gives the topic of a put its handle. The put checks the name, and creates the queue. */
  #addTopic(topic: string): number {
    checkWellFormed(topic)
    return this.#remember(topic, this.#native.topic(topic))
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

  #offsets(topic: string | AnyTopic, queueId: number): StoredQueue | undefined {
    this.#open()
    const number = this.#find(nameOf(topic), queueId)
    const queue = number === NO_TOPIC ? null : attempt(() => this.#native.offsets(number, queueId))
    return queue === null ? undefined : storedQueue(queue)
  }
}

/** Whether a key is one of a message's keys, or its unique key. */
export function hasKey(message: MessageExt, key: string): boolean {
  return message.msgId === key || (message.keys?.split(KEY_SEPARATOR).includes(key) ?? false)
}

function isList(given: Storable | readonly Storable[]): given is readonly Storable[] {
  return Array.isArray(given)
}

/** Gives the messages of a result their values, if the topic is a definition. */
function parsedBy<Result extends { readonly messages: MessageExt[] }>(
  topic: string | TopicDefinition,
  result: Result
): Result {
  if (typeof topic !== 'string') for (const message of result.messages) topic.read(message)
  return result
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
