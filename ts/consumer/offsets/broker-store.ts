import type { ClientInstance } from '../../client/client-instance.js'
import { encodeFinished } from '../../client/finished-offsets.js'
import { atNextMaster } from '../../client/next-master.js'
import { mapPaced } from '../../client/paced.js'
import { idleTimeout } from '../../client/idle-timeout.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { BrokerError, TimeoutError, firstOf } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import type { OffsetEntry } from './store.js'
import { OffsetStore } from './store.js'
import { IdleMap } from '../../client/idle-map.js'

/** The timeout of a request, as in Java. */
const REQUEST = idleTimeout(5_000)

interface AtOffset {
  readonly offset: number
  readonly count: number
}

/** The offsets of a group, stored on the brokers (`client/consumer/store/RemoteBrokerOffsetStore.java`). */
export class RemoteBrokerOffsetStore extends OffsetStore {
  override readonly pinningMs = 2_000
  readonly #instance: ClientInstance
  readonly #group: string
  readonly #zeroIfNotFound: boolean
  /** The first write for each topic and broker. */
  readonly #firstWrites = new IdleMap<Promise<unknown>>()
  /** The last write in flight of each queue. Apache's broker may reorder concurrent requests, so the next one waits. */
  readonly #writes = new Map<string, Promise<unknown>>()
  /** Queues whose offset the master may lack, although it is unchanged. */
  readonly #unconfirmed = new Set<string>()
  /** By queue key, the crashes that the broker has told of when this member took the queue. */
  readonly #found = new Map<string, AtOffset>()
  /** The counts that go with the commits of their offsets. */
  readonly #expected = new Map<string, AtOffset>()
  /** By queue key, the offsets that the former owner has finished beyond its last commit. */
  readonly #passedOn = new Map<string, readonly number[] | undefined>()

  /** @param zeroIfNotFound whether a broker may start a new group at offset 0 of a young queue */
  constructor(instance: ClientInstance, group: string, report: ErrorReporter, zeroIfNotFound = true) {
    super(report)
    this.#instance = instance
    this.#group = group
    this.#zeroIfNotFound = zeroIfNotFound
  }

  async read(mq: MessageQueue, takes = false): Promise<number> {
    const { brokerApi } = this.#instance
    const address = await this.#addressOf(mq)
    const how = { zeroIfNotFound: this.#zeroIfNotFound, takes }
    const found = await brokerApi.readOffset(address, this.#group, mq, REQUEST, how)
    const { offset: stored, generation, crashes } = found
    if (takes) this.#passedOn.set(mq.key, found.finished)
    const offset = stored?.toNumber() ?? -1
    if (generation === undefined) return offset
    this.generations.set(mq.key, generation)
    // A member that takes a queue again after a lost connection finds its own count, and has not crashed.
    if (this.#expected.get(mq.key)?.offset === offset) return offset
    if (crashes === undefined) this.#found.delete(mq.key)
    else this.#found.set(mq.key, { offset, count: crashes })
    return offset
  }

  protected override async readIfDeclared(mq: MessageQueue): Promise<number> {
    const how = { zeroIfNotFound: true, takes: false }
    const found = await this.#instance.brokerApi.readOffset(await this.#addressOf(mq), this.#group, mq, REQUEST, how)
    return found.isDeclared === true ? (found.offset?.toNumber() ?? -1) : -1
  }

  override takePassedOn({ key }: MessageQueue): readonly number[] | undefined {
    const finished = this.#passedOn.get(key)
    this.#passedOn.delete(key)
    return finished
  }

  override forget(mq: MessageQueue): void {
    super.forget(mq)
    this.#passedOn.delete(mq.key)
  }

  override crashesAt(mq: MessageQueue, offset: number): number | undefined {
    const found = this.#found.get(mq.key)
    return found?.offset === offset ? found.count : undefined
  }

  override expectCrashes(mq: MessageQueue, count: number): Promise<void> {
    this.#expected.set(mq.key, { offset: this.readFromMemory(mq), count })
    this.#unconfirmed.add(mq.key)
    return this.persist(mq)
  }

  override release(queueKeys: Iterable<string>): void {
    for (const { mq, offset } of this.entriesOf(new Set(queueKeys))) {
      if (this.#expected.get(mq.key)?.offset !== offset) continue
      this.#expected.set(mq.key, { offset, count: this.crashesAt(mq, offset) ?? 0 })
      this.#unconfirmed.add(mq.key)
      void this.persist(mq)
    }
  }

  override forgetCrashes({ key }: MessageQueue): void {
    this.#found.delete(key)
    this.#expected.delete(key)
  }

  override async has(mq: MessageQueue): Promise<boolean> {
    return this.#instance.brokerApi.hasOffset(await this.#addressOf(mq), this.#group, mq, REQUEST)
  }

  override begin(mq: MessageQueue, offset: number): Promise<boolean> {
    return this.#enqueue(mq, async () =>
      this.#instance.brokerApi.updateConsumerOffset(await this.#addressOf(mq), this.#group, mq, offset, REQUEST)
    )
  }

  override async readFromStore(mq: MessageQueue, takes = false): Promise<number> {
    const offset = await super.readFromStore(mq, takes)
    // Brokers return 0 for a new group without storing it.
    if (offset === 0) this.#unconfirmed.add(mq.key)
    return offset
  }

  async commit(queueKeys: ReadonlySet<string>): Promise<MessageQueue[]> {
    const queues = this.entriesOf(queueKeys).filter(entry => this.#needsWrite(entry) || this.#writes.has(entry.mq.key))
    // It waits for all: one broker's failure must not cut off the writes to the others at shutdown.
    return (
      await mapPaced(queues, async ({ mq }) => ((await this.#enqueue(mq, () => this.#write(mq))) ? [] : [mq]))
    ).flat()
  }

  /**
   * A timeout at each commit would keep the application from the other masters' messages. So the offsets for a master
   * that is known to be silent are left to the periodic write.
   */
  override async commitPromptly(queueKeys: ReadonlySet<string>): Promise<MessageQueue[]> {
    const { routes, health } = this.#instance
    if (health.areAllHealthy) return this.commit(queueKeys)
    const left = this.entriesOf(queueKeys).flatMap(entry => {
      const address = routes.masterAddress(routes.brokerNameOf(entry.mq))
      return address !== undefined && health.isSilent(address) ? [{ entry, address }] : []
    })
    const leftKeys = new Set(left.map(({ entry }) => entry.mq.key))
    const ignored = await this.commit(new Set([...queueKeys].filter(key => !leftKeys.has(key))))
    const unwritten = left.filter(({ entry }) => this.#needsWrite(entry))
    for (const { address } of unwritten) health.requireHealthy(address)
    // Their masters have recovered meanwhile.
    return [...ignored, ...(await this.commit(new Set(unwritten.map(({ entry }) => entry.mq.key))))]
  }

  /** Nobody repeats the last commit of a queue, so it has to outlast a hand-over. */
  protected override commitForFlush(queueKeys: ReadonlySet<string>): Promise<MessageQueue[]> {
    const unwritten = (): OffsetEntry[] => this.entriesOf(queueKeys).filter(entry => this.#needsWrite(entry))
    const brokerNames = (): string[] => unwritten().map(({ mq }) => this.#instance.routes.brokerNameOf(mq))
    return atNextMaster(this.#instance, brokerNames, () => this.commit(queueKeys))
  }

  override persistAll(queueKeys: ReadonlySet<string>): void {
    super.persistAll(new Set([...queueKeys].filter(key => !this.#writes.has(key))))
  }

  /** A broker that crashed has lost its latest offsets, so all are written again. */
  override disconnected(): void {
    for (const key of this.table.keys()) this.#unconfirmed.add(key)
  }

  protected describe(queueKeys: ReadonlySet<string>): string {
    const failed = this.entriesOf(queueKeys).filter(entry => this.#needsWrite(entry))
    return `storing the offset of ${firstOf(failed.map(({ mq }) => mq)) || `group ${this.#group}`}`
  }

  async #addressOf(mq: MessageQueue): Promise<string> {
    const { routes } = this.#instance
    return routes.findBroker(routes.brokerNameOf(mq), MASTER_ID)?.address ?? this.#instance.masterAddress(mq)
  }

  #unwritten({ key }: MessageQueue): OffsetEntry | undefined {
    const entry = this.table.get(key)
    return entry !== undefined && this.#needsWrite(entry) ? entry : undefined
  }

  #needsWrite({ mq, offset, stored, finished }: OffsetEntry): boolean {
    return offset !== stored || finished !== undefined || this.#unconfirmed.has(mq.key)
  }

  /**
   * The first offset of a topic on a broker is sent alone: Apache's broker loses offsets when the very first ones of a group
   * and topic arrive at once (`broker/offset/ConsumerOffsetManager.java#commitOffset` creates a map for each and keeps the last).
   */
  async #enqueue(mq: MessageQueue, send: () => Promise<boolean>): Promise<boolean> {
    const place = `${mq.topic}@${this.#instance.routes.brokerNameOf(mq)}`
    const write = endOf(this.#writes.get(mq.key) ?? this.#firstWrites.get(place)).then(send)
    this.#writes.set(mq.key, write)
    if (this.#firstWrites.get(place) === undefined) this.#firstWrites.set(place, Promise.allSettled([write]))
    try {
      return await write
    } finally {
      if (this.#writes.get(mq.key) === write) this.#writes.delete(mq.key)
    }
  }

  /** @returns false if the offset was not stored; see {@link commit} */
  async #write(mq: MessageQueue): Promise<boolean> {
    if (this.#unwritten(mq) === undefined) return true
    const { routes, brokerApi } = this.#instance
    const broker = routes.findBroker(routes.brokerNameOf(mq), MASTER_ID)
    if (broker === undefined) throw this.#instance.brokerNotExist(mq.brokerName)
    if (!broker.slave && (await this.verify(mq, broker.address)) === false) return false
    const entry = this.#unwritten(mq)
    if (entry === undefined) return true
    const [offset, generation] = [this.noteSent(entry), this.generations.get(mq.key)]
    const expected = this.#expected.get(mq.key)
    const { finished } = entry
    const crashes = expected?.offset === offset ? expected.count : undefined
    const owner = { generation, crashes, finished: finished && encodeFinished(offset, finished) }
    this.#unconfirmed.add(mq.key)
    try {
      if (!(await brokerApi.updateConsumerOffset(broker.address, this.#group, mq, offset, REQUEST, owner))) return false
    } catch (error) {
      const code = error instanceof BrokerError ? error.responseCode : undefined
      if (code === ResponseCode.ILLEGAL_OPERATION && generation !== undefined) {
        this.superseded(mq, generation)
        return false
      }
      // Nothing was consumed from the deleted topic, so it must not fail every commit of the other topics.
      if (offset > 0 || code !== ResponseCode.TOPIC_NOT_EXIST) throw error
    }
    // A slave's copy serves the next owner during the outage, but the master overwrites it when it returns.
    if (broker.slave) throw this.#instance.brokerNotExist(mq.brokerName)
    if (this.#expected.get(mq.key) === expected) this.#unconfirmed.delete(mq.key)
    entry.stored = offset
    if (entry.finished === finished) entry.finished = undefined
    return true
  }
}

/**
 * Waits for an earlier write, whose own caller gets its error. Timeouts are shared, or they would add up while a broker
 * hangs.
 */
async function endOf(write: Promise<unknown> | undefined): Promise<void> {
  await write?.catch((error: unknown) => {
    if (error instanceof TimeoutError) throw error
  })
}
