/** Sends restored messages, in order within each queue. */
import type { TopicConfig } from '../../admin/topics/topic-settings.js'
import type { ClientInstance } from '../../client/client-instance.js'
import { INNER_SEND_SETTINGS } from '../../client/inner-producer.js'
import { BackPressure } from '../../client/send/flow/back-pressure.js'
import { Bulk } from '../../client/send/flow/bulk.js'
import type { SendContent } from '../../client/send/model/content.js'
import { SendPlan } from '../../client/send/model/plan.js'
import type { SendResult } from '../../client/send/model/result.js'
import { PublishTable } from '../../client/send/route/publish-table.js'
import { Sender } from '../../client/send/sender.js'
import { asRocketMQError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { holdsFailedMessages } from '../../message/topics.js'
import { TopicPublishInfo } from '../../route/topic-publish-info.js'
import { copyOf } from './copy.js'
import type { RestoreLock } from './lock.js'
import { TargetQueues } from './target-queues.js'
import type { QueueRange, TargetTopic } from './target.js'

const PRODUCER_GROUP = 'rocketmq-native-restore'
const MAX_CHUNK_MESSAGES = 1_024
const MAX_CHUNK_BYTES = 2 * 1024 * 1024
/** The target may refuse a larger message for its size, so none follows it in its queue until it is stored. */
const LARGE_BYTES = 64 * 1024
/** It outlasts a failover. */
const SEND_TIMEOUT_MS = 60_000
const ATTEMPT_MS = 10_000

interface Outgoing {
  readonly content: SendContent
  /** The attempts of a dead letter. */
  readonly reconsumeTimes: number
}

/** Counts over all attempts of a restore. */
export class Written {
  stored = 0
  /** How many of those lack the flush or replication that the broker is configured for. */
  unconfirmed = 0
}

/** What a writer needs to know. */
export interface WriterOptions {
  readonly target: TargetTopic
  /** What the target had before. */
  readonly ranges: readonly QueueRange[]
  /** The topic on each broker of the snapshot. */
  readonly configs: ReadonlyMap<string, TopicConfig>
  readonly lock: RestoreLock
  readonly written: Written
}

/**
 * Collects a chunk of messages while the one before it is in flight. They are single sends that share a frame, because
 * the messages of a batch would all have one born time and one kind of compression.
 */
export class TopicWriter implements AsyncDisposable {
  readonly #sender: Sender
  readonly #bulk = new Bulk()
  readonly #targetQueues: TargetQueues
  readonly #ends: ReadonlyMap<string, number>
  /** How many sends a queue may have in flight. */
  #depth = MAX_CHUNK_MESSAGES
  #chunk = new Map<MessageQueue, Outgoing[]>()
  #messages = 0
  #bytes = 0
  #inFlight: Promise<void> = Promise.resolve()

  constructor(
    private readonly instance: ClientInstance,
    private readonly options: WriterOptions
  ) {
    const { target, ranges, configs, lock } = options
    const settings = {
      ...INNER_SEND_SETTINGS,
      producerGroup: PRODUCER_GROUP,
      unitMode: false,
      // Without a template, a send cannot create a topic that is deleted meanwhile.
      createTopicKey: target.topic,
      sendMsgTimeout: SEND_TIMEOUT_MS,
      maxWaitMs: SEND_TIMEOUT_MS,
      sendMsgMaxTimeoutPerRequest: ATTEMPT_MS
    }
    this.#sender = new Sender(instance, settings, new PublishTable(instance, settings), new BackPressure())
    this.#targetQueues = new TargetQueues(new TopicPublishInfo(target.topic, target.route), configs)
    this.#ends = new Map(ranges.map(({ queue, max }) => [queue.key, max.toNumber()]))
    lock.onLapse = lapse => this.#bulk.fail(asRocketMQError(lapse), 0)
    instance.registerProducer(PRODUCER_GROUP, this.#sender.table)
  }

  /** Finds the brokers, and learns whether they keep the order of a connection's sends. Apache's does not. */
  async start(): Promise<void> {
    const { features } = this.instance
    const { topic, masters } = this.options.target
    await this.#sender.table.find(topic)
    for (const { address } of masters) {
      if (features.of(address) === undefined) await features.learnMore(address, PRODUCER_GROUP, ATTEMPT_MS)
      if (features.of(address)?.isOwn !== true) this.#depth = 1
    }
  }

  /** Whether {@link send} has to be called before more is added. */
  get isFull(): boolean {
    return this.#messages >= MAX_CHUNK_MESSAGES || this.#bytes >= MAX_CHUNK_BYTES
  }

  add(message: MessageExt): void {
    const { topic } = this.options.target
    const content = copyOf(message, topic)
    const queue = this.#targetQueues.queueOf(message, content)
    const outgoing = { content, reconsumeTimes: holdsFailedMessages(topic) ? message.reconsumeTimes : 0 }
    const waiting = this.#chunk.get(queue)
    if (waiting === undefined) this.#chunk.set(queue, [outgoing])
    else waiting.push(outgoing)
    this.#messages++
    this.#bytes += message.storeSize
  }

  /** Waits for the chunk in flight, and begins to send what was added since. */
  async send(): Promise<void> {
    await this.#inFlight
    this.#inFlight = this.#sendChunk(this.#chunk)
    // The next call reports its failure.
    this.#inFlight.catch(() => undefined)
    this.#chunk = new Map()
    this.#messages = 0
    this.#bytes = 0
  }

  /** Stores all that was added. */
  async finish(): Promise<void> {
    await this.send()
    await this.#inFlight
  }

  /** Waits until nothing is in flight, so that the lock outlasts every send. */
  async [Symbol.asyncDispose](): Promise<void> {
    // The error that has ended the restore early is the one to report.
    await Promise.allSettled([this.#inFlight])
    await this.instance.unregisterProducer(PRODUCER_GROUP)
  }

  async #sendChunk(chunk: Map<MessageQueue, Outgoing[]>): Promise<void> {
    while (chunk.size > 0) {
      await this.options.lock.check()
      const rounds = [...chunk].map(async ([queue, waiting]) => {
        waiting.splice(0, await this.#sendFirst(queue, waiting))
        if (waiting.length === 0) chunk.delete(queue)
      })
      const outcomes = await Promise.allSettled(rounds)
      if (outcomes.some(({ status }) => status === 'rejected')) await this.options.lock.check()
      await Promise.all(rounds)
    }
  }

  /** Sends the first messages that wait for a queue, and returns their number. */
  async #sendFirst(mq: MessageQueue, waiting: readonly Outgoing[]): Promise<number> {
    const sends = []
    for (const { content, reconsumeTimes } of waiting) {
      const unusualFields = reconsumeTimes > 0 ? { reconsumeTimes } : undefined
      sends.push(this.#sender.send(content, SendPlan.of({ mq, bulk: this.#bulk, unusualFields })))
      if (sends.length === this.#depth || content.bodyBytes > LARGE_BYTES) break
    }
    const outcomes = await Promise.allSettled(sends)
    for (const outcome of outcomes) if (outcome.status === 'fulfilled') this.#count(outcome.value!)
    const offsets = (await Promise.all(sends)).map(result => result!.queueOffset)
    // A released broker does not check the order across connections.
    if (offsets.some((offset, index) => index > 0 && offset.lessThan(offsets[index - 1]!)))
      throw new Error(`broker ${mq.brokerName} has stored messages out of order, because its connection changed`)
    return offsets.length
  }

  #count({ sendStatus, messageQueue, queueOffset, msgId }: SendResult): void {
    // A broker remembers a retried send for 15 minutes, even if its message is purged meanwhile.
    if (queueOffset.toNumber() < (this.#ends.get(messageQueue.key) ?? 0))
      throw new Error(
        `broker ${messageQueue.brokerName} has taken message ${msgId} for the retry of one that is gone, which it does for up to 15 minutes`
      )
    this.options.written.stored++
    if (sendStatus !== 'SEND_OK') this.options.written.unconfirmed++
  }
}
