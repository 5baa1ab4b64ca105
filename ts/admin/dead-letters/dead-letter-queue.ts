import Long from 'long'
import { TOOLS_GROUP } from '../../client/reads.js'
import { checkTopic } from '../../client/validators.js'
import { RouteError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { deadLetterTopicOf } from '../../message/topics.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import { timers } from '../../timers.js'
import { QueueMaster, throughFailover } from '../requests/failover.js'
import { readQueue } from '../requests/read-queue.js'
import { ReplayLog } from './replay-log.js'
import { type AdminCallOptions, type AdminRequests, unlessRefused } from '../requests/requests.js'

/** How often a selective replay saves its progress. A killed process repeats the dead letters of this interval. */
const SAVE_EVERY_MS = 1_000
const LETTERS_PER_PULL = 256

/**
 * The dead-letter queues of a group; none before its first dead letter creates the topic.
 *
 * @throws RouteError while a broker with dead letters of the group is absent, and while no broker has a master, because
 *   no topic has a route then
 */
export async function deadLetterQueuesOf(
  requests: AdminRequests,
  group: string,
  options: AdminCallOptions
): Promise<MessageQueue[]> {
  const topic = deadLetterTopicOf(group)
  checkTopic(topic)
  const route = await requests.listedRoute(topic, options)
  if (route === undefined) {
    const brokers = await unlessRefused(requests.allBrokers(options))
    if (brokers?.some(({ brokerAddrs }) => brokerAddrs.has(MASTER_ID)) === false) {
      throw new RouteError(
        `the dead letters of group ${group} are unknown: no master is registered; start the brokers, or try again`
      )
    }
  }
  return (route?.queueDatas ?? []).flatMap(({ brokerName, readQueueNums }) =>
    Array.from({ length: readQueueNums }, (_, id) => new MessageQueue(topic, brokerName, id))
  )
}

/**
 * A snapshot of one dead-letter queue and its replay progress. The progress has two parts: an offset below which all dead letters
 * were replayed, and a {@link ReplayLog} of the replayed dead letters above it.
 */
export class DeadLetterQueue {
  readonly #requests: AdminRequests
  readonly #master: QueueMaster
  readonly #queue: MessageQueue
  readonly #log: ReplayLog
  #min = 0
  #max = 0
  /** The first dead letter that may be pending. */
  #next = 0
  #replayed = new Set<number>()
  #hasUnsavedChanges = false
  #savedAtMs = timers.now()

  private constructor(requests: AdminRequests, queue: MessageQueue) {
    this.#requests = requests
    this.#master = new QueueMaster(requests, queue)
    this.#queue = queue
    this.#log = new ReplayLog(requests, this.#master, queue)
  }

  /** @param options with `offsetsOnly`, the progress is not read and every dead letter counts as pending */
  static async load(
    requests: AdminRequests,
    queue: MessageQueue,
    options: AdminCallOptions & { readonly offsetsOnly?: boolean | undefined }
  ): Promise<DeadLetterQueue> {
    const { brokerApi } = requests.instance
    const loaded = new DeadLetterQueue(requests, queue)
    const limits = requests.limits(options)
    const [min, max, next = Long.ZERO] = await loaded.#master.call(
      address =>
        Promise.all([
          brokerApi.minOffset(address, queue, limits),
          brokerApi.maxOffset(address, queue, limits),
          options.offsetsOnly ? undefined : brokerApi.queryConsumerOffset(address, TOOLS_GROUP, queue, limits)
        ]),
      options
    )
    loaded.#min = min.toNumber()
    loaded.#max = max.toNumber()
    // An offset beyond the end is left over from a dead-letter topic that was deleted.
    loaded.#next = (next.gt(min) && next.lte(max) ? next : min).toNumber()
    if (!options.offsetsOnly && loaded.#next < loaded.#max) {
      const offsets = await loaded.#log.read(options)
      loaded.#replayed = new Set(offsets.filter(offset => offset >= loaded.#next && offset < loaded.#max))
    }
    return loaded
  }

  /** The number of dead letters that were not replayed. */
  get pending(): number {
    return this.#max - this.#next - this.#replayed.size
  }

  /** The offset of the next dead letter to be stored. */
  get end(): number {
    return this.#max
  }

  isPending(offset: number): boolean {
    return offset >= this.#next && !this.#replayed.has(offset)
  }

  /** The pending dead letters, oldest first. @param options `all` includes replayed ones; `last` keeps only that many of the newest */
  async *read(
    options: AdminCallOptions & { readonly all?: boolean | undefined; readonly last?: number | undefined }
  ): AsyncGenerator<MessageExt, void, void> {
    const { all = false, last } = options
    const isWanted = (offset: number): boolean => all || this.isPending(offset)
    const first = all ? this.#min : this.#next
    let from = last === undefined ? first : this.#max
    for (let found = 0; from > first && found < last!;) if (isWanted(--from)) found++
    const range = [Long.fromNumber(from), Long.fromNumber(this.#max)] as const
    for await (const letter of readQueue(this.#requests, this.#queue, ...range, {
      ...options,
      messagesPerPull: LETTERS_PER_PULL
    })) {
      if (isWanted(letter.queueOffsetNumber)) yield letter
    }
  }

  /** Records that this dead letter and all before it were replayed. */
  async markReplayedUpTo(offset: number): Promise<void> {
    this.#next = offset + 1
    while (this.#replayed.delete(this.#next)) this.#next++
    const [next, limits] = [Long.fromNumber(this.#next), this.#requests.limits({})]
    const commit = (address: string): Promise<unknown> =>
      this.#requests.instance.brokerApi.updateConsumerOffset(address, TOOLS_GROUP, this.#queue, next, limits)
    await throughFailover(() => this.#master.call(commit))
  }

  /** Makes sure that {@link markReplayed} can record these dead letters. */
  async prepare(offsets: readonly number[]): Promise<void> {
    const pending = new Set(offsets.filter(offset => this.isPending(offset)))
    let next = this.#next
    while (pending.delete(next) || this.#replayed.has(next)) next++
    if (pending.size > 0) await this.#log.create()
  }

  /** Records that these dead letters were replayed. Call {@link save} after the last ones. */
  async markReplayed(offsets: readonly number[]): Promise<void> {
    const pending = offsets.filter(offset => this.isPending(offset))
    for (const offset of pending) this.#replayed.add(offset)
    try {
      if (this.#replayed.delete(this.#next)) await this.markReplayedUpTo(this.#next)
    } finally {
      this.#hasUnsavedChanges ||= pending.some(offset => this.#replayed.has(offset))
    }
    if (timers.now() - this.#savedAtMs >= SAVE_EVERY_MS) await this.save()
  }

  async save(): Promise<void> {
    if (this.#hasUnsavedChanges && this.#replayed.size > 0) await throughFailover(() => this.#log.write(this.#replayed))
    this.#hasUnsavedChanges = false
    this.#savedAtMs = timers.now()
  }
}
