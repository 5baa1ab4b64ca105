import { abortable } from '../../client/abortable.js'
import { checkMessage } from '../../client/validators.js'
import type { RocketMQError } from '../../errors.js'
import { AbortedError, SendError, asRocketMQError } from '../../errors.js'
import { BatchEncoder, batchBytesAtMost, messagesOf } from '../../message/batch.js'
import { nextUniqueCount, uniqueIdHead } from '../../message/message-id.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { Message, idToCheck } from '../../message/message.js'
import { MAX_PROPERTIES_BYTES, MessageConst } from '../../message/properties.js'
import { checkedPropertiesRest } from '../../message/sent-properties.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { AccumulatedBatch } from './accumulated-batch.js'
import type { ResultListener } from '../callback.js'
import type { ProducerConfig } from '../options.js'
import type { PublishTable } from '../publish-table.js'
import type { SendArguments } from '../send/arguments.js'
import type { SendContent } from '../send/content.js'
import { encodedBatchContent } from '../send/content.js'
import type { SendResult } from '../types.js'
import { RETRY_PREFIX } from '../../message/topics.js'
import { timers } from '../../timers.js'

/** Sends a batch; round-robin if no queue is given. Returns a promise when there is no callback. */
export type SendBatch = (
  content: SendContent,
  nowMs: number,
  mq: MessageQueue | undefined,
  callback: ResultListener<SendResult> | undefined
) => Promise<SendResult> | undefined

/** With this many batches of a lane in flight, a partial batch waits for one of them. */
const MAX_IN_FLIGHT = 4
/** The maximum number of idle lanes that are kept. */
const MAX_IDLE_LANES = 1_024
const SPARE_ENCODERS = 8
/**
 * A batch's properties hold the keys of all its messages. This limit keeps them, with the tags, within the maximum
 * size.
 */
const MAX_KEYS_BYTES = MAX_PROPERTIES_BYTES / 2
/** Longer tags or ordering keys would leave too little room for the keys. */
const MAX_LABEL_LENGTH = 1_024

/**
 * Messages that can share a batch: those with the same topic, chosen queue, tags and waitStoreMsgOK, sent for promises
 * or with callbacks (`ProduceAccumulator.java#AggregateKey`). Tags must match because a topic with queues of type
 * BatchCQ filters whole batches.
 */
class Lane {
  open: AccumulatedBatch | undefined
  inFlight = 0
  holdTimer: NodeJS.Timeout | undefined
  scheduled = false

  constructor(
    readonly key: string,
    readonly topic: string,
    readonly mq: MessageQueue | undefined,
    /** The broker of the messages' deduplication ids; empty if any will do, and undefined if they have none. */
    readonly home: string | undefined,
    readonly tags: string | undefined,
    readonly waitStoreMsgOK: boolean,
    readonly forCallbacks: boolean
  ) {}

  takes(message: Message, mq: MessageQueue | undefined, home: string | undefined, forCallbacks: boolean): boolean {
    return (
      this.topic === message.topic &&
      this.tags === message.tags &&
      this.mq === mq &&
      this.home === home &&
      this.forCallbacks === forCallbacks &&
      this.waitStoreMsgOK === message.waitStoreMsgOK
    )
  }
}

/** Whether the broker rejected a message, as opposed to the topic or the request. */
function isOfOneMessage(error: RocketMQError): boolean {
  return error instanceof SendError && error.responseCode === ResponseCode.MESSAGE_ILLEGAL
}

/**
 * Collects messages into batches (`client/producer/ProduceAccumulator.java`). Apache's holds every message for up to
 * `batchMaxDelayMs`. Here the messages of one tick form a batch. While {@link MAX_IN_FLIGHT} batches of a lane are in
 * flight, further messages accumulate until one completes or `batchMaxDelayMs` elapses. A full batch is sent
 * immediately.
 */
export class Accumulator {
  readonly #config: ProducerConfig
  /** The maximum size of a batch; brokers apply their single-message limit to it. */
  readonly #maxBytes: number
  /** Bodies of at least this size are sent individually. */
  readonly #maxBodyBytes: number
  readonly #sendBatch: SendBatch
  readonly #table: PublishTable
  readonly #lanes = new Map<string, Lane>()
  readonly #encoders: BatchEncoder[] = []
  /** For each explicitly chosen queue, the lane of its last message. */
  readonly #laneOfQueue = new Map<string, Lane>()
  #lastLane: Lane | undefined
  #scheduled: Lane[] = []
  #batchedBytes = 0

  constructor(config: ProducerConfig, table: PublishTable, sendBatch: SendBatch) {
    this.#table = table
    this.#config = config
    this.#maxBytes = Math.min(config.batchMaxBytes, config.maxMessageSize)
    this.#maxBodyBytes = Math.min(config.compressMsgBodyOverHowmuch, this.#maxBytes / 2)
    this.#sendBatch = sendBatch
  }

  /**
   * Whether a message can be batched (`DefaultMQProducer.java#canBatch`). Also sent individually are: messages large
   * enough to be compressed (batches are not) or to fill half a batch; those with a priority, which brokers read only
   * from single messages; replies, which use another request code; and those with their own timeout
   * (`DefaultMQProducer.java#send(Message, long)`).
   */
  accepts(message: Message, { timeoutMs }: SendArguments): boolean {
    return (
      timeoutMs === undefined &&
      message.body.length < this.#maxBodyBytes &&
      this.#batchedBytes < this.#config.totalBatchMaxBytes &&
      !message.delayed &&
      message.priority < 0 &&
      (message.tags === undefined || message.tags.length < MAX_LABEL_LENGTH) &&
      (message.orderingKey?.length ?? 0) < MAX_LABEL_LENGTH &&
      !message.topic.startsWith(RETRY_PREFIX) &&
      message.getProperty(MessageConst.PRODUCER_GROUP) === undefined &&
      message.getProperty(MessageConst.MESSAGE_TYPE) === undefined &&
      (message.deduplicationId === undefined || this.#table.get(message.topic) !== undefined)
    )
  }

  /**
   * Adds a message to its lane's batch. Returns a promise of the result, or undefined with a callback. A signal aborts
   * the wait, but the message is still sent.
   *
   * @param mq undefined for round-robin
   * @throws InvalidArgumentError if the message is invalid, AbortedError if the signal has already fired
   */
  send(
    message: Message,
    nowMs: number,
    mq: MessageQueue | undefined,
    { signal, callback: listener }: SendArguments
  ): Promise<SendResult> | undefined {
    if (signal === undefined) return this.#add(message, nowMs, mq, listener)
    const what = `the send to topic ${message.topic}`
    if (signal.aborted) throw new AbortedError(what, signal)
    if (listener === undefined) return abortable(what, this.#add(message, nowMs, mq, undefined)!, signal)
    const result = new Promise<SendResult>((resolve, reject) => {
      const tell = (error: RocketMQError | undefined, sent: SendResult | undefined): void =>
        sent === undefined ? reject(error!) : resolve(sent)
      this.#add(message, nowMs, mq, { tell })
    })
    abortable(what, result, signal).then(
      sent => listener.tell(undefined, sent),
      (error: unknown) => listener.tell(asRocketMQError(error), undefined)
    )
    return undefined
  }

  #add(
    message: Message,
    nowMs: number,
    mq: MessageQueue | undefined,
    callback: ResultListener<SendResult> | undefined
  ): Promise<SendResult> | undefined {
    const { maxMessageSize, batchMaxMessages } = this.#config
    checkMessage(message, maxMessageSize)
    const properties = checkedPropertiesRest(message)
    const idHead = uniqueIdHead(nowMs)
    const count = nextUniqueCount()
    const id = idToCheck(message)
    const home = id === undefined ? undefined : this.#homeOf(id, message.topic, mq)
    const lane = this.#lane(message, mq, home, callback !== undefined)
    const bytes = batchBytesAtMost(message, properties)
    const { keys, orderingKey } = message
    // Apache's proxy treats the whole batch as either FIFO or normal messages.
    if (lane.open !== undefined && (lane.open.orderingKey === undefined) !== (orderingKey === undefined))
      this.#launch(lane)
    if (lane.open !== undefined && lane.open.encoder.used + bytes > this.#maxBytes) this.#launch(lane)
    if (keys !== undefined && lane.open !== undefined && lane.open.keysBytesAtMost(keys) > MAX_KEYS_BYTES) {
      this.#launch(lane)
    }
    const batch = (lane.open ??= this.#newBatch(nowMs, orderingKey))
    batch.encoder.append(message, idHead, count, properties)
    if (keys !== undefined) batch.addKeys(keys)
    // One stands for all of its lane, also if the brokers change before the batch is sent.
    if (id !== undefined) batch.deduplicationIds ??= [id]
    const promise = batch.add(idHead, count, callback)
    if (batch.count >= batchMaxMessages || batch.encoder.used >= this.#maxBytes) this.#launch(lane)
    else if (!lane.scheduled) this.#schedule(lane)
    return promise
  }

  /** Sends all open batches. */
  flush(): void {
    for (const lane of this.#lanes.values()) if (lane.open !== undefined) this.#launch(lane)
  }

  /** Sends the open batches of explicitly chosen queues, so that an individual send does not overtake them. */
  flushChosenQueues(): void {
    for (const lane of this.#laneOfQueue.values()) if (lane.open !== undefined) this.#launch(lane)
  }

  #homeOf(id: string, topic: string, mq: MessageQueue | undefined): string {
    return (mq === undefined ? this.#table.get(topic)?.brokerOfId(id) : undefined) ?? ''
  }

  #lane(message: Message, mq: MessageQueue | undefined, home: string | undefined, forCallbacks: boolean): Lane {
    const last = this.#lastLane
    if (last?.takes(message, mq, home, forCallbacks) === true) return last
    const { topic, tags = '', waitStoreMsgOK } = message
    const key = `${mq?.key ?? topic}\u0001${tags}\u0001${waitStoreMsgOK}\u0001${forCallbacks}\u0001${home}`
    let lane = this.#lanes.get(key)
    if (lane === undefined) {
      lane = new Lane(key, topic, mq, home, message.tags, waitStoreMsgOK, forCallbacks)
      this.#lanes.set(key, lane)
    }
    this.#lastLane = lane
    if (mq !== undefined) this.#keepOrder(mq.key, lane)
    return lane
  }

  /** Only one lane per chosen queue has an open batch, so that its messages are sent in call order. */
  #keepOrder(queue: string, lane: Lane): void {
    const before = this.#laneOfQueue.get(queue)
    if (before === lane) return
    if (before?.open !== undefined) this.#launch(before)
    this.#laneOfQueue.set(queue, lane)
  }

  #newBatch(nowMs: number, orderingKey: string | undefined): AccumulatedBatch {
    return new AccumulatedBatch(nowMs, this.#encoders.pop() ?? new BatchEncoder(this.#maxBytes), orderingKey)
  }

  /** Rechecks the lane after the callbacks that are already queued have run. */
  #schedule(lane: Lane): void {
    lane.scheduled = true
    if (this.#scheduled.push(lane) === 1) void Promise.resolve().then(() => this.#launchScheduled())
  }

  #launchScheduled(): void {
    const lanes = this.#scheduled
    this.#scheduled = []
    for (const lane of lanes) {
      lane.scheduled = false
      if (lane.open === undefined) continue
      if (lane.inFlight < MAX_IN_FLIGHT) this.#launch(lane)
      else lane.holdTimer ??= timers.setTimeout(() => this.#launch(lane), this.#config.batchMaxDelayMs)
    }
  }

  #launch(lane: Lane): void {
    timers.clearTimeout(lane.holdTimer)
    lane.holdTimer = undefined
    const batch = lane.open!
    lane.open = undefined
    const content = this.#contentOf(lane, batch)
    const bytes = content.body.length
    this.#batchedBytes += bytes
    lane.inFlight++
    const ended = (error: RocketMQError | undefined, result: SendResult | undefined): void => {
      this.#batchedBytes -= bytes
      lane.inFlight--
      if (result !== undefined) batch.succeed(result)
      else if (batch.count > 1 && isOfOneMessage(error!)) this.#sendApart(lane, batch, content)
      else batch.fail(error!)
      // In a microtask, so that sends triggered by these results join the open batch.
      if (lane.open !== undefined) this.#schedule(lane)
      else if (lane.inFlight === 0 && this.#lanes.size > MAX_IDLE_LANES) this.#forget(lane)
    }
    this.#send(content, batch.startMs, lane, ended)
  }

  #send(
    content: SendContent,
    startMs: number,
    { mq, forCallbacks }: Lane,
    ended: ResultListener<SendResult>['tell']
  ): void {
    this.#sendBatch(content, startMs, mq, forCallbacks ? { tell: ended } : undefined)?.then(
      result => ended(undefined, result),
      (error: unknown) => ended(asRocketMQError(error), undefined)
    )
  }

  /**
   * A broker rejects a whole batch for one invalid message. The other messages must not fail with it, so each is resent
   * individually, in order and within the batch's timeout.
   */
  #sendApart(lane: Lane, batch: AccumulatedBatch, content: SendContent): void {
    let count = 0
    for (const body of messagesOf(content.body)) {
      const index = count++
      this.#send({ ...content, body }, batch.startMs, lane, (error, result) => {
        if (result === undefined) batch.failAlone(index, error!)
        else batch.succeedAlone(index, result)
      })
    }
  }

  #forget(lane: Lane): void {
    this.#lanes.delete(lane.key)
    if (this.#lastLane === lane) this.#lastLane = undefined
  }

  /** `ProduceAccumulator.java#MessageAccumulation.batch`. */
  #contentOf(
    { topic, tags, waitStoreMsgOK }: Lane,
    { encoder, startMs, keys, orderingKey, deduplicationIds }: AccumulatedBatch
  ): SendContent {
    const body = encoder.copy()
    encoder.reset()
    if (this.#encoders.length < SPARE_ENCODERS) this.#encoders.push(encoder)
    const outer = new Message({ topic, body, tags, waitStoreMsgOK, orderingKey })
    if (keys !== undefined) outer.setKeys([...keys])
    return encodedBatchContent(outer, '', deduplicationIds, this.#config, startMs)
  }
}
