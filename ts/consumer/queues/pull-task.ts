import type Long from 'long'
import type { ClientInstance } from '../../client/client-instance.js'
import type { SubscriptionData } from '../../client/heartbeat.js'
import { queueWithoutNamespace, withoutNamespace } from '../../client/namespace.js'
import { searchOffset } from '../../client/queue-queries.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { BrokerError, ProtocolError, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { viewRecords } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import type { ExtField, PulledBatch } from '../../remoting/types.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import type { ConsumeStats } from './consume-stats.js'
import type { Arrivals } from './arrivals.js'
import type { QueueReader } from './assignment.js'
import type { MemberConfig } from '../config/options.js'
import { ProcessQueue } from './process-queue.js'
import { timers } from '../../timers.js'

/** How long a broker may hold a pull that finds nothing, and how long the answer may take in all, when options do not say so. */
const BROKER_SUSPEND_MAX_TIME_MS = 15_000
const CONSUMER_TIMEOUT_WHEN_SUSPEND_MS = 30_000
/** When to look again whether a queue that holds too much may be pulled. */
const FLOW_CONTROL_MS = 50
/** When to look again whether a consumer goes on that was suspended. */
const SUSPENDED_MS = 200
/** When to pull again after the broker asked for less. */
const BROKER_FLOW_CONTROL_MS = 20

/** Bits of a pull's system flag (`common/sysflag/PullSysFlag.java`). */
const PullSysFlag = { COMMIT_OFFSET: 0x1, SUSPEND: 0x2, SUBSCRIPTION: 0x4 } as const

/** What the pull loops of a consumer share. */
export interface PullContext {
  readonly instance: ClientInstance
  readonly config: MemberConfig
  readonly report: ErrorReporter
  /** The topic of messages that come again. */
  readonly retryTopic: string
  /** Limits of one queue, messages and bytes; they change with the number of queues. */
  readonly thresholds: { messages: number; bytes: number }
  /** False once the consumer shuts down. */
  isRunning(): boolean
  /** Whether nothing is to be pulled for the time being. */
  isSuspended(): boolean
  /** Those of pulled messages that are wanted; undefined while all are. */
  pick(messages: readonly MessageExt[], mq: MessageQueue): readonly MessageExt[] | undefined
  /** Where messages go. */
  readonly arrivals: Arrivals
  /** What is subscribed of a topic, as far as brokers have heard. */
  subscription(topic: string): SubscriptionData | undefined
  /** Where the pulls of a topic are counted. */
  stats(topic: string): ConsumeStats
  /** The offset to commit with a pull; −1 for none. */
  committedOffset(mq: MessageQueue): number
  /** Nothing came, and nothing below `offset` ever will. */
  skipTo(mq: MessageQueue, offset: number): void
  /** The broker does not know what is subscribed. */
  subscriptionRefused(mq: MessageQueue, error: Error): void
  /** The broker does not have the offset that was asked for; `offset` is where to go on. */
  offsetIllegal(task: PullTask, offset: number): void
}

/**
 * Pulls one queue, again and again, as long as the queue is ours (`impl/consumer/DefaultMQPushConsumerImpl.java#pullMessage`).
 * Only the answer to the last pull counts.
 */
export class PullTask implements QueueReader {
  /** What was pulled and is not consumed. */
  readonly processQueue: ProcessQueue
  failed = false
  readonly #context: PullContext
  readonly #mq: MessageQueue
  #nextOffset: number
  /** When the newest message was stored that is known to be below `nextOffset`, ms since 1970. */
  #newestMs = Date.now()
  /** Whether the broker has not had the topic for a while. */
  #topicWent = false
  /** The broker, master or slave, that the last answer suggested. */
  #brokerId: number = MASTER_ID
  #timer: NodeJS.Timeout | undefined
  /** Counts the calls of {@link read}. */
  #round = 0

  constructor(context: PullContext, mq: MessageQueue, nextOffset: number) {
    this.#context = context
    this.#mq = mq
    this.#nextOffset = nextOffset
    const userQueue = queueWithoutNamespace(context.config.namespace, mq)
    this.processQueue = new ProcessQueue(mq, context.stats(mq.topic), userQueue)
  }

  /** The queue. */
  get messageQueue(): MessageQueue {
    return this.#mq
  }

  get consumedOffset(): number {
    return this.processQueue.messageCount === 0 ? this.#nextOffset : this.processQueue.minOffset
  }

  #pullLater(delayMs: number): void {
    timers.clearTimeout(this.#timer)
    this.#timer = timers.setTimeout(() => this.read(), delayMs)
  }

  /** The queue is not ours any more: no further pull, and what is still consumed does not count. */
  drop(): void {
    this.processQueue.dropped = true
    timers.clearTimeout(this.#timer)
  }

  /** Pulls now, unless too much of the queue is held here already, and goes on. */
  read(): void {
    if (this.#over()) return
    timers.clearTimeout(this.#timer)
    this.failed = false
    const round = ++this.#round
    const nowMs = Date.now()
    this.processQueue.lastPullTimestamp = nowMs
    this.processQueue.stats.sample(nowMs)
    if (this.#context.isSuspended()) {
      this.#pullLater(SUSPENDED_MS)
      return
    }
    if (this.#holdsTooMuch()) {
      this.#pullLater(FLOW_CONTROL_MS)
      return
    }
    const { instance, config } = this.#context
    const subscription = this.#context.subscription(this.#mq.topic)
    const broker = instance.routes.findBroker(instance.routes.brokerNameOf(this.#mq), this.#brokerId)
    if (subscription === undefined || broker === undefined) {
      this.#withoutBroker(broker === undefined)
      return
    }
    const options = { timeoutMs: config.consumerTimeoutMillisWhenSuspend ?? CONSUMER_TIMEOUT_WHEN_SUSPEND_MS }
    const tags = subscription.tagsSet.length === 0 ? undefined : subscription.tagsSet
    // A broker tells of a reset once, maybe to a pull that was given up.
    const counts = (remark?: string): boolean => (round === this.#round || remark === 'OFFSET_RESET') && !this.#over()
    instance.remoting.pull(broker.address, this.#fields(config, subscription, broker.slave), tags, options).then(
      batch => counts(batch.remark) && this.#pulled(batch),
      (error: unknown) => counts() && this.#failed(toError(error))
    )
  }

  #fields(config: MemberConfig, subscription: SubscriptionData, slave: boolean): Record<string, ExtField> {
    const committed = this.#context.committedOffset(this.#mq)
    const post = config.postSubscriptionWhenPull
    const commit = committed > 0 && !slave
    return {
      consumerGroup: config.consumerGroup,
      topic: this.#mq.topic,
      queueId: this.#mq.queueId,
      queueOffset: this.#nextOffset,
      maxMsgNums: config.pullBatchSize,
      sysFlag: PullSysFlag.SUSPEND | (commit ? PullSysFlag.COMMIT_OFFSET : 0) | (post ? PullSysFlag.SUBSCRIPTION : 0),
      commitOffset: Math.max(0, committed),
      suspendTimeoutMillis: config.brokerSuspendMaxTimeMillis ?? BROKER_SUSPEND_MAX_TIME_MS,
      subscription: post ? subscription.subString : undefined,
      subVersion: subscription.subVersion,
      maxMsgBytes: config.pullBatchSizeInBytes,
      expressionType: subscription.expressionType,
      bname: this.#mq.brokerName
    }
  }

  #over(): boolean {
    return this.processQueue.dropped || !this.#context.isRunning()
  }

  #holdsTooMuch(): boolean {
    const { thresholds, arrivals } = this.#context
    const { messageCount, messageBytes, maxSpan } = this.processQueue
    return (
      messageCount > thresholds.messages ||
      messageBytes > thresholds.bytes ||
      maxSpan > arrivals.maxSpan ||
      arrivals.wants?.(this.processQueue) === false
    )
  }

  #withoutBroker(unknown: boolean): void {
    const { instance, report, config } = this.#context
    if (unknown) {
      report(instance.brokerNotExist(instance.routes.brokerNameOf(this.#mq)), `pulling ${this.#mq.toString()}`)
      instance
        .updateTopicRoute(this.#mq.topic)
        .catch((error: unknown) => report(toError(error), 'refreshing topic routes'))
    }
    this.#pullLater(config.pullTimeDelayMillsWhenException)
  }

  /** `PullAPIWrapper.java#processPullResult` and the callback of `DefaultMQPushConsumerImpl.java#pullMessage`. */
  #pulled(batch: PulledBatch): void {
    const isBack = this.#topicWent && batch.code !== ResponseCode.TOPIC_NOT_EXIST && batch.remark !== 'OFFSET_RESET'
    if (isBack || batch.remark === 'OFFSET_OVERFLOW_BADLY') {
      void this.#beginAnew()
      return
    }
    switch (batch.code) {
      case ResponseCode.SUCCESS:
        // The broker may have held the pull since before the consumer was suspended.
        if (this.#context.isSuspended()) this.read()
        else this.#found(batch)
        break
      case ResponseCode.PULL_NOT_FOUND:
      case ResponseCode.PULL_RETRY_IMMEDIATELY:
        this.#suggested(batch)
        if (this.processQueue.messageCount === 0) this.#context.skipTo(this.#mq, this.#nextOffset)
        this.read()
        break
      case ResponseCode.PULL_OFFSET_MOVED:
        this.#suggested(batch)
        this.drop()
        this.#context.offsetIllegal(this, this.#nextOffset)
        break
      default:
        this.#failed(new BrokerError(batch.code, batch.remark, this.#mq.brokerName, RequestCode.PULL_MESSAGE))
    }
  }

  /**
   * The queue is not the one that was read: its topic was deleted and made again, or the broker has lost its end. Goes on with what is newer than
   * what was read. Java goes on at the end, and misses what came before it looked.
   */
  async #beginAnew(): Promise<void> {
    try {
      const offset = await searchOffset(this.#context.instance, this.#mq, this.#newestMs, undefined)
      if (this.#over()) return
      this.drop()
      this.#context.offsetIllegal(this, offset.toNumber())
    } catch (error) {
      if (!this.#over()) this.#failed(toError(error))
    }
  }

  #suggested(batch: PulledBatch): void {
    this.#brokerId = batch.suggestWhichBrokerId
    this.#nextOffset = batch.nextBeginOffset.toNumber()
  }

  #found(batch: PulledBatch): void {
    this.#suggested(batch)
    const pulled = this.#view(batch)
    this.#newestMs = pulled.at(-1)?.storeTimestamp ?? this.#newestMs
    const messages = this.#context.pick(pulled, this.processQueue.userQueue) ?? pulled
    const { stats, lastPullTimestamp } = this.processQueue
    stats.pulls++
    stats.pullMs += Date.now() - lastPullTimestamp
    stats.pulledMessages += messages.length
    if (batch.unreadable !== undefined) {
      const error = new ProtocolError(
        `${this.#mq.toString()} has messages whose body does not inflate; no listener gets them (queue offset: cause): ${batch.unreadable}`
      )
      this.#context.report(error, 'pulling')
    }
    const taken = this.processQueue.put(messages)
    if (taken < messages.length) {
      const error = new ProtocolError(
        `${this.#mq.toString()} gave ${messages.length - taken} messages from before the offset that was asked for`
      )
      this.#context.report(error, 'pulling')
    }
    // The next pull travels while the listener works.
    if (messages.length > 0 && this.#context.config.pullInterval > 0) this.#pullLater(this.#context.config.pullInterval)
    else this.read()
    this.#context.arrivals.take(
      taken === messages.length ? messages : messages.slice(messages.length - taken),
      this.processQueue
    )
  }

  #view(batch: PulledBatch): MessageExt[] {
    const { namespace } = this.#context.config
    const messages = viewRecords(batch.messages, {
      brokerName: this.#mq.brokerName,
      queueId: this.#mq.queueId,
      offsetDelta: toNumber(batch.offsetDelta),
      minOffset: batch.minOffset,
      maxOffset: batch.maxOffset,
      retryTopic: this.#context.retryTopic
    })
    return namespace === undefined ? messages : messages.map(message => messageWithoutNamespace(message, namespace))
  }

  #failed(error: Error): void {
    const { report, config, retryTopic } = this.#context
    const code = error instanceof BrokerError ? error.responseCode : undefined
    this.failed = true
    if (code === ResponseCode.TOPIC_NOT_EXIST) this.#topicWent = true
    if (code === ResponseCode.FLOW_CONTROL) {
      this.#pullLater(BROKER_FLOW_CONTROL_MS)
      return
    }
    if (this.#mq.topic !== retryTopic) {
      const isUnknown = code === ResponseCode.SUBSCRIPTION_NOT_EXIST || code === ResponseCode.SUBSCRIPTION_NOT_LATEST
      if (isUnknown) this.#context.subscriptionRefused(this.#mq, error)
      else report(error, `pulling ${this.#mq.toString()}`)
    }
    this.#pullLater(config.pullTimeDelayMillsWhenException)
  }
}

/** `impl/consumer/DefaultMQPushConsumerImpl.java#resetRetryAndNamespace` */
export function messageWithoutNamespace(message: MessageExt, namespace: string | undefined): MessageExt {
  return message.withTopic(withoutNamespace(namespace, message.topic))
}

function toNumber(value: Long): number {
  return value.isZero() ? 0 : value.toNumber()
}
