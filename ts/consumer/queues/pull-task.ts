import type Long from 'long'
import type { ClientInstance } from '../../client/client-instance.js'
import type { SubscriptionData } from '../../client/heartbeat.js'
import { queueWithoutNamespace, withoutNamespace } from '../../client/namespace.js'
import { pullOnce } from '../../client/pull-once.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { BrokerError, ProtocolError, StoreError, toError } from '../../errors.js'
import type { ReceivedFrom } from '../../message/message-ext.js'
import { MessageExt } from '../../message/message-ext.js'
import type { MessageList } from '../../message/message-list.js'
import { RecordList } from '../../message/message-list.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { inflateRecords } from '../../message/view-record.js'
import { recordsIn } from '../../remoting/completion-reader.js'
import { PULL_RESULTS } from '../../remoting/pending-pull.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import type { PulledBatch } from '../../remoting/types.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import type { ConsumeStats } from './consume-stats.js'
import type { Arrivals } from './arrivals.js'
import type { MemberConfig } from '../config/options.js'
import { ProcessQueue } from './process-queue.js'
import { timers } from '../../timers.js'
import type { FoundBroker } from '../../client/route-table.js'
import type { FetchLimit } from './fetch-limit.js'
import { Continuity } from './continuity.js'
import { MESSAGE_DAMAGED, MessagesDamagedError } from '../../client/damaged-error.js'
import { MessagesExpiredError } from './expired-error.js'
import type { MemoryLimit } from './memory-limit.js'
import { PROBE_ROOM_BYTES, probeFields, pullFields } from './pull-request.js'
import type { Thresholds } from './pull-size.js'
import { pullSizeOf } from './pull-size.js'
import type { QueueLock } from './queue-locks.js'
import type { QueueReader, ReaderStart } from './reader.js'

/** The default timeout of a pull. */
const CONSUMER_TIMEOUT_WHEN_SUSPEND_MS = 30_000
/** How often flow control rechecks a full queue whose messages finish slowly. */
const FLOW_CONTROL_MS = 50
/** How often a suspended consumer checks whether it was resumed. */
const SUSPENDED_MS = 200
/** The delay after a flow control response from the broker. */
const BROKER_FLOW_CONTROL_MS = 20
/** Apache's light queues have the records of other topics (`MixAll.java#isLmq`). */
const LIGHT_QUEUE_PREFIX = '%LMQ%'

/** What the pull loops of a consumer share. */
export interface PullContext {
  readonly instance: ClientInstance
  readonly config: MemberConfig
  readonly report: ErrorReporter
  /** The retry topic of the group. */
  readonly retryTopic: string
  readonly thresholds: Thresholds
  readonly memoryLimit: MemoryLimit
  /** False once the consumer shuts down. */
  isRunning(): boolean
  /** Whether pulling is suspended. */
  isSuspended(): boolean
  hasFilterHooks(): boolean
  /** The messages that pass the filter hooks. */
  pick(messages: readonly MessageExt[], mq: MessageQueue): readonly MessageExt[]
  /** Where messages go. */
  readonly arrivals: Arrivals
  readonly take: Arrivals['take']
  /** Settles the messages that could not be decompressed, and returns the others. */
  withoutCompressed(messages: readonly MessageExt[], queue: ProcessQueue): readonly MessageExt[]
  /** A topic's subscription, as announced to the broker at this address. */
  subscription(topic: string, address: string): SubscriptionData | undefined
  /** The statistics of a topic. */
  stats(topic: string): ConsumeStats
  fetchLimit(mq: MessageQueue): FetchLimit
  /** The offset to commit with a pull; −1 for none. */
  committedOffset(mq: MessageQueue): number
  /** The pull was empty, and no message below `offset` will be delivered. */
  skipTo(mq: MessageQueue, offset: number): void
  /** Whether the heartbeats of other members may take this one's topics from the broker. */
  postsSubscription(): boolean
  /** The broker does not know the subscription. */
  subscriptionRefused(mq: MessageQueue, error: Error, isRepeated: boolean): void
  /** The generation under which a queue is read, if its broker has them. */
  generation(mq: MessageQueue): number | undefined
  /** See `GroupMember#followBroker`. */
  followBroker(mq: MessageQueue, generation: number | undefined, response: PulledBatch): boolean
  /** The queue's contents have changed from `offset` on. */
  rewind(mq: MessageQueue, offset: number): void
}

/**
 * The pull loop of one queue (`impl/consumer/DefaultMQPushConsumerImpl.java#pullMessage`). Brokers deliver an offset reset
 * only in response to a pull, so a queue that is full or paused is still probed.
 */
export class PullTask implements QueueReader {
  readonly processQueue: ProcessQueue
  readonly continuity: Continuity
  maxOffset: number | undefined
  error: Error | undefined
  readonly #context: PullContext
  readonly #mq: MessageQueue
  readonly #fetchLimit: FetchLimit
  #nextOffset: number
  /** See `QueueState.largestCount`. */
  #largestCount = 0
  #isNewGroup: boolean
  /** The broker, master or slave, that the last response suggested. */
  #brokerId: number = MASTER_ID
  #timer: NodeJS.Timeout | undefined
  /** Counts the calls of {@link read}; only the response to the latest request is used. */
  #round = 0
  /** See `QueueState.messageBytes`. */
  #messageBytes: number | undefined
  /** Whether the last response showed that the broker has messages for the next pull. */
  #hasBacklog = false

  constructor(context: PullContext, mq: MessageQueue, start: ReaderStart) {
    this.#context = context
    this.#mq = mq
    this.#fetchLimit = context.fetchLimit(mq)
    this.#nextOffset = start.offset
    this.#isNewGroup = start.isNewGroup === true
    this.continuity = start.continuity ?? new Continuity(() => context.generation(mq) !== undefined)
    start.continuity?.requireCheck()
    const userQueue = queueWithoutNamespace(context.config.namespace, mq)
    this.processQueue = new ProcessQueue(mq, context.stats(mq.topic), userQueue, context.memoryLimit)
    if (start.finished !== undefined) this.processQueue.inherit(start.finished)
  }

  /** The queue. */
  get messageQueue(): MessageQueue {
    return this.#mq
  }

  get consumedOffset(): number {
    return this.processQueue.messageCount === 0 ? this.#nextOffset : this.processQueue.minOffset
  }

  /**
   * Whether a replaced queue would make this reader skip messages. One that starts at offset 0 would skip those that
   * its predecessor has finished.
   */
  get #hasPast(): boolean {
    return this.#nextOffset > 0 || this.continuity.last !== undefined
  }

  #pullLater(delayMs: number): void {
    timers.clearTimeout(this.#timer)
    this.#timer = timers.setTimeout(() => this.read(), delayMs)
  }

  /** Stops pulling, because the queue was revoked. */
  drop(): void {
    this.#context.memoryLimit.stopWaiting(this)
    this.processQueue.drop()
    timers.clearTimeout(this.#timer)
    this.#context.arrivals.readmit?.()
  }

  resume(lock: QueueLock): void {
    this.processQueue.lock = lock
    this.continuity.wasDisconnected = true
    this.#context.arrivals.readmit?.()
    this.read()
  }

  /** Pulls now, unless flow control applies, and continues the loop. */
  read(): void {
    if (this.#isStopped()) return
    timers.clearTimeout(this.#timer)
    this.processQueue.whenHalved(undefined)
    this.#round++
    const nowMs = timers.now()
    this.processQueue.lastPullTimestamp = nowMs
    this.processQueue.stats.sample(nowMs)
    const blocked = this.#isBlocked()
    const { memoryLimit, arrivals } = this.#context
    if (blocked && memoryLimit.isReached) memoryLimit.wait(this)
    else memoryLimit.stopWaiting(this)
    if (blocked && !this.processQueue.isBusy && this.processQueue.messageCount > 0)
      arrivals.endWait?.(this.processQueue)
    const wantsProbe = (this.continuity.needsProbe(blocked) && this.#hasPast) || blocked
    if (blocked && !this.continuity.isProbeDue) {
      this.#pullLater(this.#context.isSuspended() ? SUSPENDED_MS : FLOW_CONTROL_MS)
      // Many workers can empty a full queue long before that timer.
      this.processQueue.whenHalved(() => this.read())
      return
    }
    const { routes } = this.#context.instance
    const broker = routes.findBroker(routes.brokerNameOf(this.#mq), wantsProbe ? MASTER_ID : this.#brokerId)
    if (broker === undefined || (blocked && broker.slave)) return this.#masterMissing()
    const subscription = this.#context.subscription(this.#mq.topic, broker.address)
    if (subscription === undefined) this.#pullLater(this.#context.config.pullTimeDelayMillsWhenException)
    else this.#request(broker, subscription, wantsProbe && !broker.slave)
  }

  async verify(address: string): Promise<boolean> {
    const { instance, config } = this.#context
    const { continuity } = this
    const offset = this.#nextOffset
    if (!continuity.mayBeReplaced || !this.#hasPast) return true
    const generation = this.#context.generation(this.#mq)
    const fields = probeFields(config, this.#mq, continuity.probeOffset(offset), generation)
    const batch = await pullOnce(instance.remoting, address, fields, instance.waitOptions(), PROBE_ROOM_BYTES)
    if (this.#context.followBroker(this.#mq, generation, batch)) return false
    // A refusal proves nothing, and the read loop may have passed its own check meanwhile.
    if (!PULL_RESULTS.has(batch.code) || !continuity.mayBeReplaced) return true
    if (!continuity.check(offset, batch, this.#view(batch).slice()[0])) return false
    continuity.responded(false)
    return true
  }

  #request({ address, slave }: FoundBroker, subscription: SubscriptionData, isProbe: boolean): void {
    const { instance, config, thresholds, arrivals, memoryLimit } = this.#context
    const mq = this.#mq
    const round = this.#round
    const generation = this.#context.generation(mq)
    const behind = (this.maxOffset ?? 0) - this.#nextOffset
    const state = {
      queue: this.processQueue,
      behind,
      maxCount: this.#fetchLimit.count,
      largestCount: this.#largestCount,
      messageBytes: this.#messageBytes
    }
    const { count, roomBytes, expectedBytes } = pullSizeOf(config, thresholds, arrivals, state)
    if (!isProbe) this.#largestCount = Math.max(this.#largestCount, count)
    // The health check needs an immediate response at the start and after a failure.
    const mayWait = this.error === undefined && (slave || this.maxOffset !== undefined)
    // A pull that has reserved memory must not wait at the broker, because other queues may wait for that memory.
    const longPoll = mayWait && !(memoryLimit.isSet && this.#hasBacklog)
    // For the same reason a broker that has failed, and may hang again, gets none.
    const reserves = memoryLimit.isSet && !longPoll && !isProbe && this.error === undefined
    // Any number of queues may wake together. So a pull that has reserved nothing gets one message, as it is stored.
    const needsAdmission = memoryLimit.isSet && !reserves && !isProbe
    const fields = isProbe
      ? probeFields(config, mq, this.continuity.probeOffset(this.#nextOffset), generation)
      : pullFields(config, mq, subscription, {
          offset: this.#nextOffset,
          postsSubscription: this.#context.postsSubscription(),
          commitOffset: slave ? -1 : this.#context.committedOffset(mq),
          longPoll,
          count: needsAdmission ? 1 : count,
          maxBytes: Math.min(config.pullBatchSizeInBytes, roomBytes),
          generation
        })
    const tags = isProbe || subscription.tagsSet.length === 0 ? undefined : subscription.tagsSet
    const timeoutMs = config.consumerTimeoutMillisWhenSuspend ?? CONSUMER_TIMEOUT_WHEN_SUSPEND_MS
    const endReservation = reserves ? memoryLimit.reserve(mq, expectedBytes) : undefined
    // The time for which the broker holds a pull says nothing about the link.
    const measuresLink = !isProbe && (!longPoll || this.#hasBacklog)
    const sentMs = this.processQueue.lastPullTimestamp
    const room = isProbe || needsAdmission ? PROBE_ROOM_BYTES : roomBytes
    instance.remoting.pull(
      { address, extFields: fields, tags, timeoutMs, roomBytes: room },
      {
        onPart: batch => void (this.#isCurrent(round) && this.#streamed(batch)),
        onPulled: batch => {
          const { queueOffsets, bytes } = batch.records
          if (measuresLink) this.#fetchLimit.record(queueOffsets.length, bytes, timers.now() - sentMs)
          // Apache's broker delivers a reset once, maybe to an abandoned pull or during the shutdown.
          const isFollowed = this.#context.followBroker(mq, generation, batch)
          if (this.#isCurrent(round) && isFollowed) this.read()
          else if (this.#isCurrent(round) && needsAdmission && hasMessages(batch)) this.#admit(batch, slave)
          else if (this.#isCurrent(round)) this.#responded(batch, slave, isProbe)
          // Only now does the queue count the response itself.
          endReservation?.()
        },
        onFailed: error => {
          if (this.#isCurrent(round)) this.#failed(error)
          endReservation?.()
        }
      }
    )
  }

  /** Inflates a message that came without a reservation, or else leaves it to a pull that makes one. */
  #admit(batch: PulledBatch, slave: boolean): void {
    if (!this.#isBlocked()) {
      if (batch.unreadable === undefined) return this.#responded(batch, slave, false)
      const records = recordsIn(inflateRecords(batch.records.chunks[0]!.buffer))
      // Only a pull with room says why a body cannot be inflated.
      if (records.bytes !== batch.records.bytes) {
        return this.#responded({ ...batch, records, unreadable: undefined }, slave, false)
      }
    }
    this.error = undefined
    this.#hasBacklog = true
    this.read()
  }

  #isCurrent(round: number): boolean {
    return round === this.#round && !this.#isStopped()
  }

  /** A pull commits an offset, so none is sent without the lock. */
  #isStopped(): boolean {
    const { dropped, gapsEnd, lock } = this.processQueue
    return dropped || gapsEnd !== undefined || lock?.holds === false || !this.#context.isRunning()
  }

  #isBlocked(): boolean {
    const { thresholds, arrivals, memoryLimit } = this.#context
    const { messageCount, heldBytes, maxSpan } = this.processQueue
    return (
      this.#context.isSuspended() ||
      messageCount > thresholds.messages ||
      heldBytes > thresholds.bytes ||
      !memoryLimit.admits(this.#mq, messageCount === 0, arrivals.idleWorkers ?? 0) ||
      maxSpan > arrivals.maxSpan ||
      arrivals.wants?.(this.processQueue) === false
    )
  }

  #masterMissing(): void {
    const { instance, report } = this.#context
    this.#failed(instance.brokerNotExist(instance.routes.brokerNameOf(this.#mq)))
    instance.refreshRoute(this.#mq.topic, report)
  }

  #responded(batch: PulledBatch, slave: boolean, isProbe: boolean): void {
    if (slave && !isUsableFromSlave(batch, this.#nextOffset)) {
      this.#returnToMaster()
      return
    }
    if (
      !PULL_RESULTS.has(batch.code) ||
      isStuck(batch, isProbe ? this.continuity.probeOffset(this.#nextOffset) : this.#nextOffset)
    ) {
      if (batch.code === ResponseCode.TOPIC_NOT_EXIST && this.#hasPast) this.continuity.topicWasMissing = true
      this.#failed(new BrokerError(batch.code, batch.remark, this.#mq.brokerName, RequestCode.PULL_MESSAGE))
      return
    }
    this.continuity.responded(!slave)
    if (!slave) this.maxOffset = batch.maxOffset.toNumber()
    if (isProbe) this.#probed(batch)
    else this.#pulled(batch)
  }

  /**
   * Handles a streamed response of a pull that the master still holds. Flow control has already admitted the whole
   * pull.
   */
  #streamed(batch: PulledBatch): void {
    if (this.#context.isSuspended()) {
      this.read()
      return
    }
    this.continuity.responded(false)
    this.#isNewGroup = false
    this.maxOffset = batch.maxOffset.toNumber()
    this.#nextOffset = batch.nextBeginOffset.toNumber()
    const messages = this.#accept(batch)
    this.processQueue.lastPullTimestamp = timers.now()
    this.#context.take(messages, this.processQueue)
  }

  #returnToMaster(): void {
    const { routes } = this.#context.instance
    this.#brokerId = MASTER_ID
    if (routes.masterAddress(routes.brokerNameOf(this.#mq)) === undefined) this.#masterMissing()
    else this.read()
  }

  #probed(batch: PulledBatch): void {
    const [found] = this.#view(batch).slice()
    if (!this.continuity.check(this.#nextOffset, batch, found)) {
      void this.#rewind(batch, found)
      return
    }
    if (this.#isBlocked()) this.error = undefined
    this.read()
  }

  /** `PullAPIWrapper.java#processPullResult` and the callback of `DefaultMQPushConsumerImpl.java#pullMessage`. */
  #pulled(batch: PulledBatch): void {
    const next = batch.nextBeginOffset.toNumber()
    const moved = batch.code === ResponseCode.PULL_OFFSET_MOVED
    this.error = undefined
    if (moved && next < this.#nextOffset) {
      void this.#rewind(batch)
      return
    }
    // The broker may have held the pull since before the consumer was suspended.
    if (batch.code === ResponseCode.SUCCESS && this.#context.isSuspended()) {
      this.read()
      return
    }
    if (moved || batch.remark === 'MESSAGE_WAS_REMOVING') this.#expired(next)
    if (batch.remark === MESSAGE_DAMAGED)
      this.#context.report(
        new MessagesDamagedError(this.processQueue.userQueue, this.#nextOffset, next),
        `pulling ${this.#mq.toString()}`
      )
    // Nobody removes a broadcaster's offset with its topic, so it needs the identity of some message, even if its filter wants none.
    const lacksIdentity = this.#context.config.messageModel === 'BROADCASTING' && this.continuity.last === undefined
    if (lacksIdentity && !hasMessages(batch) && next > this.#nextOffset) this.continuity.requireCheck()
    this.#isNewGroup = false
    this.#brokerId = batch.suggestWhichBrokerId
    this.#nextOffset = next
    this.#hasBacklog = batch.code === ResponseCode.SUCCESS && batch.maxOffset.gt(next)
    if (batch.code === ResponseCode.SUCCESS) this.#found(batch)
    else {
      this.#skipIfIdle()
      this.read()
    }
  }

  /** Moves the group's offset over filtered and expired messages, but never past an unfinished one. */
  #skipIfIdle(): void {
    this.processQueue.pulledTo = this.#nextOffset
    if (this.processQueue.messageCount === 0) this.#context.skipTo(this.#mq, this.#nextOffset)
  }

  #expired(oldestOffset: number): void {
    if (this.#isNewGroup || oldestOffset <= this.#nextOffset) return
    const error = new MessagesExpiredError(this.processQueue.userQueue, this.#nextOffset, oldestOffset)
    this.processQueue.stats.expired += error.count
    this.#context.report(error, `pulling ${this.#mq.toString()}`)
  }

  /** The queue is not the one that was read. Java continues at its end, and misses the messages that arrived meanwhile. */
  async #rewind(batch: PulledBatch, found?: MessageExt): Promise<void> {
    const round = this.#round
    this.continuity.requireCheck()
    try {
      const unread = await this.continuity.firstUnread(this.#context.instance, this.#mq, batch, found)
      if (!this.#isCurrent(round)) return
      const offset = Math.min(unread, this.consumedOffset)
      const error = new StoreError(
        `the queue no longer has the messages before offset ${this.#nextOffset}: its topic was recreated, or the ` +
          `broker lost the end of its log; consuming continues at offset ${offset}`
      )
      this.#context.rewind(this.#mq, offset)
      this.#context.report(error, `pulling ${this.#mq.toString()}`)
    } catch (error) {
      if (this.#isCurrent(round)) this.#failed(toError(error))
    }
  }

  #found(batch: PulledBatch): void {
    const messages = this.#accept(batch)
    const { pullInterval } = this.#context.config
    // The next pull overlaps with the listener's work.
    if (messages.length > 0 && pullInterval > 0) this.#pullLater(pullInterval)
    else this.read()
    this.#context.take(messages, this.processQueue)
  }

  /** Puts the wanted messages of a response into the process queue, and returns them. */
  #accept(batch: PulledBatch): MessageList {
    const { records } = batch
    const { stats, lastPullTimestamp } = this.processQueue
    const from = this.#originOf(batch)
    if (hasMessages(batch)) {
      const last = new MessageExt(records.last, 0, from)
      this.continuity.record(last)
      this.#messageBytes = Math.ceil(records.bytes / records.queueOffsets.length)
      if (isTopicOfAll(this.#mq.topic, last)) from.topic = this.#mq.topic
    }
    stats.pulls++
    stats.pullMs += timers.now() - lastPullTimestamp
    const all = this.#view(batch, from)
    const wantsAll = batch.unreadable === undefined && !this.#context.hasFilterHooks()
    if (!wantsAll || !this.processQueue.book(records, from.offsetDelta)) return this.#acceptSome(batch, all.slice())
    stats.pulledMessages += all.length
    this.#skipIfIdle()
    return all
  }

  /** Looks at each message of a response. Their objects then wait for the delivery, because a hook may have seen them. */
  #acceptSome(batch: PulledBatch, pulled: readonly MessageExt[]): readonly MessageExt[] {
    const messages = this.#context.pick(this.processQueue.withoutInherited(pulled), this.processQueue.userQueue)
    this.processQueue.stats.pulledMessages += messages.length
    if (batch.unreadable !== undefined) {
      const error = new ProtocolError(
        `${this.#mq.toString()} has messages whose bodies cannot be decompressed; no listener gets them (queue offset: cause): ${batch.unreadable}`
      )
      this.#context.report(error, 'pulling')
    }
    const taken = this.processQueue.put(messages, batch.records.bytes)
    if (taken < messages.length) {
      const error = new ProtocolError(
        `${this.#mq.toString()} returned ${messages.length - taken} messages from before the requested offset`
      )
      this.#context.report(error, 'pulling')
    }
    this.#skipIfIdle()
    return this.#context.withoutCompressed(messages.slice(messages.length - taken), this.processQueue)
  }

  #originOf(batch: PulledBatch): ReceivedFrom & { topic: string | undefined } {
    return {
      brokerName: this.#mq.brokerName,
      queueId: this.#mq.queueId,
      offsetDelta: toNumber(batch.offsetDelta),
      minOffset: batch.minOffset,
      maxOffset: batch.maxOffset,
      retryTopic: this.#context.retryTopic,
      topic: undefined,
      responseBytes: batch.records.bytes
    }
  }

  #view(batch: PulledBatch, from: ReceivedFrom = this.#originOf(batch)): RecordList {
    const { namespace } = this.#context.config
    if (namespace === undefined) return new RecordList(batch.records.chunks, from)
    return new RecordList(batch.records.chunks, from, message => messageWithoutNamespace(message, namespace))
  }

  #failed(error: Error): void {
    const { report, config, retryTopic } = this.#context
    const code = error instanceof BrokerError ? error.responseCode : undefined
    if (code === ResponseCode.FLOW_CONTROL) {
      this.#pullLater(BROKER_FLOW_CONTROL_MS)
      return
    }
    const wasRefused = isSubscriptionRefusal(this.error)
    this.error = error
    this.#context.memoryLimit.stopWaiting(this)
    this.continuity.requireCheck()
    this.#brokerId = MASTER_ID
    if (this.#mq.topic !== retryTopic || code === ResponseCode.NO_PERMISSION) {
      if (isSubscriptionRefusal(error)) this.#context.subscriptionRefused(this.#mq, error, wasRefused)
      else report(error, `pulling ${this.#mq.toString()}`)
    }
    this.#pullLater(config.pullTimeDelayMillsWhenException)
  }
}

/** `impl/consumer/DefaultMQPushConsumerImpl.java#resetRetryAndNamespace` */
export function messageWithoutNamespace(message: MessageExt, namespace: string | undefined): MessageExt {
  return message.withTopic(withoutNamespace(namespace, message.topic))
}

function hasMessages({ records }: PulledBatch): boolean {
  return records.chunks.length > 0
}

/** Whether all records of a response have the topic of their queue, so that it need not be read from each. */
function isTopicOfAll(topic: string, last: MessageExt): boolean {
  return last.storedTopic === topic && !topic.startsWith(LIGHT_QUEUE_PREFIX)
}

function isSubscriptionRefusal(error: Error | undefined): boolean {
  const code = error instanceof BrokerError ? error.responseCode : undefined
  return code === ResponseCode.SUBSCRIPTION_NOT_EXIST || code === ResponseCode.SUBSCRIPTION_NOT_LATEST
}

/** A slave lags behind its master, so a topic or an offset that it does not have proves nothing. */
function isUsableFromSlave({ code, remark, nextBeginOffset }: PulledBatch, offset: number): boolean {
  if (code === ResponseCode.PULL_NOT_FOUND) return nextBeginOffset.eq(offset)
  return code === ResponseCode.SUCCESS || (remark === 'NO_MATCHED_MESSAGE' && nextBeginOffset.gt(offset))
}

/** A slave that acts as the master rejects an offset without naming another (`DefaultMessageStore.java#nextOffsetCorrection`). */
function isStuck({ code, nextBeginOffset }: PulledBatch, offset: number): boolean {
  return code === ResponseCode.PULL_OFFSET_MOVED && nextBeginOffset.eq(offset)
}

function toNumber(value: Long): number {
  return value.isZero() ? 0 : value.toNumber()
}
