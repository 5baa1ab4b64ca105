/** Works out what a reset would do, from where the group and its running members really are. */
import Long from 'long'
import type { ProcessQueueInfo } from '../../client/consumer-info.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { RETRY_PREFIX, popRetryTopics, retryTopicOf } from '../../message/topics.js'
import { isError } from '../../realm.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'
import { unlessRefused } from '../requests/requests.js'
import { FilteredCounter } from './filtered-count.js'
import type { GroupMembers } from './group-members.js'
import { readMembers } from './group-members.js'
import type { GroupLag, QueueLag } from './lag.js'
import { readLag } from './lag.js'
import type { MemberInfo } from './member-infos.js'
import { readMemberInfos } from './member-infos.js'
import type { ResetTotals } from './reset-effect.js'
import { readRetryCount } from './retry-counts.js'

/** A group's position in a queue. */
export interface QueuePosition {
  readonly queue: MessageQueue
  /** The offset of the next message that the group gets. */
  readonly offset: Long
}

/** How a reset would move a group in one queue. */
export interface OffsetMove extends QueuePosition {
  /** The offset of the next message that the group would get without the reset. */
  readonly from: Long
}

/** What a reset does in one queue. The counts leave out what the group's filter passes over. */
export interface QueueResetEffect extends OffsetMove {
  readonly skipped: number
  readonly redelivered: number
}

/** What a reset would do. */
export interface ResetEffect extends ResetTotals {
  /** Empty for a lite group. */
  readonly queues: readonly QueueResetEffect[]
}

/** A queue's new offset, and the offset of its oldest message. */
export interface Target extends QueuePosition {
  readonly minOffset: Long
}

type RetryTotals = Pick<ResetTotals, 'dropped' | 'running' | 'staying' | 'caveats'>

const NOTHING = { skipped: 0, redelivered: 0, dropped: 0, running: 0, staying: 0, caveats: [] }

/** The effect on a lite group, which has an offset in each lite topic. */
export function liteResetEffect({ lag }: GroupLag, isToEnd: boolean): ResetEffect {
  return { ...NOTHING, offsets: 'lite', queues: [], skipped: isToEnd ? lag.toNumber() : 0 }
}

/** The state of a group in one topic, as a reset finds it. */
export class ResetPreview {
  readonly #requests: AdminRequests
  readonly #group: string
  readonly #topic: string
  readonly #lag: GroupLag
  readonly #options: AdminCallOptions
  #brokers: readonly BrokerAt[] = []
  #members: GroupMembers | undefined
  #infos: readonly MemberInfo[] = []

  private constructor(requests: AdminRequests, group: string, topic: string, lag: GroupLag, options: AdminCallOptions) {
    this.#requests = requests
    this.#group = group
    this.#topic = topic
    this.#lag = lag
    this.#options = options
  }

  /** @param lag in this topic */
  static async open(
    requests: AdminRequests,
    [group, topic]: readonly [string, string],
    lag: GroupLag,
    options: AdminCallOptions
  ): Promise<ResetPreview> {
    const preview = new ResetPreview(requests, group, topic, lag, options)
    preview.#brokers = await requests.mastersOf(topic, options)
    preview.#members = await unlessRefused(readMembers(requests, preview.#brokers, group, options))
    // The broker knows where members that pop are, and each broadcasting one is somewhere else.
    if (!lag.pop && !lag.broadcasting)
      preview.#infos = await readMemberInfos(requests, group, preview.#members, options)
    return preview
  }

  async move({ queue, offset, minOffset }: Target): Promise<OffsetMove> {
    const lag = this.#lagIn(queue)
    if (lag === undefined) return { queue, offset, from: minOffset }
    // Not the committed offset, which may point at messages that have expired.
    const oldest = lag.brokerOffset.sub(lag.lag)
    // A lag includes the popped messages, which lie before the offset. A member that pulls commits only periodically.
    const later = [await this.#storedOffset(lag), this.#heldOf(queue)?.commitOffset ?? -1]
    return { queue, offset, from: Long.fromNumber(Math.max(oldest.toNumber(), ...later)) }
  }

  /** @param isToEnd whether all queues move to their end */
  async effect(targets: readonly Target[], isToEnd: boolean): Promise<ResetEffect> {
    const moves = await Promise.all(targets.map(target => this.move(target)))
    if (this.#lag.broadcasting) {
      const queues = moves.map(move => ({ ...move, skipped: 0, redelivered: 0 }))
      return { ...NOTHING, offsets: 'broadcasting', queues }
    }
    const counter = new FilteredCounter(this.#requests, this.#members, this.#options)
    const [queues, retries] = await Promise.all([
      Promise.all(moves.map(move => this.#effectIn(move, counter))),
      this.#retries(moves, isToEnd)
    ])
    return {
      offsets: 'queues',
      queues,
      ...retries,
      skipped: sumOf(queues, ({ skipped }) => skipped) + retries.dropped,
      redelivered: sumOf(queues, ({ redelivered }) => redelivered),
      caveats: [...retries.caveats, ...(counter.caveat === undefined ? [] : [counter.caveat]), ...this.#memberCaveats()]
    }
  }

  /** A member also finishes messages beyond its offset, which stays at its oldest unfinished one. */
  async #effectIn(move: OffsetMove, counter: FilteredCounter): Promise<QueueResetEffect> {
    const { queue, from, offset } = move
    const [ahead, behind] = await Promise.all([counter.count(queue, from, offset), counter.count(queue, offset, from)])
    const held = this.#heldOf(queue)
    const unfinished = held === undefined ? 0 : held.cachedMsgCount + held.transactionMsgCount
    const pulled = this.#lagIn(queue)?.pullOffset ?? from
    const finished = unfinished > 0 ? Math.max(0, (await counter.count(queue, from, pulled)) - unfinished) : 0
    return {
      ...move,
      skipped: Math.max(0, ahead - (offset.gte(pulled) ? finished : 0)),
      redelivered: behind + (offset.lte(from) ? finished : 0)
    }
  }

  async #retries(moves: readonly OffsetMove[], isToEnd: boolean): Promise<RetryTotals> {
    const ofBrokers = await Promise.all(this.#brokers.map(broker => this.#retriesAt(broker, moves, isToEnd)))
    return {
      dropped: sumOf(ofBrokers, ({ dropped }) => dropped),
      running: sumOf(ofBrokers, ({ running }) => running),
      staying: sumOf(ofBrokers, ({ staying }) => staying),
      caveats: ofBrokers.flatMap(({ caveats }) => caveats)
    }
  }

  async #retriesAt(broker: BrokerAt, moves: readonly OffsetMove[], isToEnd: boolean): Promise<RetryTotals> {
    const count = await readRetryCount(this.#requests, broker, this.#group, this.#topic, this.#options)
    if (count === undefined) {
      const caveat = `Broker ${broker.brokerName} keeps all retries and jobs in flight, and cannot count those that wait for their time.`
      return { dropped: 0, running: 0, staying: await this.#retriesInLag(broker, moves), caveats: [caveat] }
    }
    const { poppedRunning, poppedWaiting, delayed, due, isPartial } = count
    const popped = poppedRunning + poppedWaiting
    const drops = isToEnd && count.dropsPopped
    return {
      dropped: drops ? popped : 0,
      running: drops ? poppedRunning : 0,
      staying: delayed + due + (drops ? 0 : popped),
      caveats: isPartial
        ? [`Broker ${broker.brokerName} has too many delayed messages to count all retries that stay.`]
        : []
    }
  }

  /** The retries that a broker's offsets show. */
  async #retriesInLag(broker: BrokerAt, moves: readonly OffsetMove[]): Promise<number> {
    const where = { ...this.#options, brokers: [broker.address] }
    const { queues } = await readLag(this.#requests, [broker], this.#group, where)
    // The retries of pulls share one topic.
    const hasOneTopic = queues.every(({ queue }) => queue.topic === this.#topic || queue.topic.startsWith(RETRY_PREFIX))
    const topics = new Set([
      ...popRetryTopics(this.#group, this.#topic),
      ...(hasOneTopic ? [retryTopicOf(this.#group)] : [])
    ])
    const due = queues.filter(({ queue }) => queue.topic !== this.#topic && topics.has(queue.topic))
    const popped = ({ queue, from }: OffsetMove): number => {
      const lag = this.#lagIn(queue)
      if (lag === undefined || queue.brokerName !== broker.brokerName || this.#heldOf(queue) !== undefined) return 0
      return from.sub(lag.brokerOffset).add(lag.lag).toNumber()
    }
    return sumOf(due, ({ lag }) => lag.toNumber()) + sumOf(moves, popped)
  }

  #memberCaveats(): string[] {
    if (this.#members === undefined) return []
    const silent = this.#infos.flatMap(({ clientId, info }) =>
      isError(info) ? `Member ${clientId} may be further than its last commit, and does not tell: ${info.message}` : []
    )
    return ['Members are running, so the figures change until the reset has reached them.', ...silent]
  }

  async #storedOffset({ queue, inflight }: QueueLag): Promise<number> {
    if (inflight.isZero()) return -1
    const address = await this.#requests.masterAddress(queue, this.#options)
    const limits = this.#requests.limits(this.#options)
    const stored = await this.#requests.instance.brokerApi.queryConsumerOffset(address, this.#group, queue, limits)
    return stored?.toNumber() ?? -1
  }

  #lagIn({ key }: MessageQueue): QueueLag | undefined {
    return this.#lag.queues.find(({ queue }) => queue.key === key)
  }

  /** What the owner of a queue reports of it. */
  #heldOf({ key }: MessageQueue): ProcessQueueInfo | undefined {
    const all = this.#infos.flatMap(({ info }) => (isError(info) ? [] : info.queues))
    return all.find(({ queue, info }) => queue.key === key && !info.droped)?.info
  }
}

function sumOf<T>(items: readonly T[], valueOf: (item: T) => number): number {
  return items.reduce((sum, item) => sum + valueOf(item), 0)
}
