import { abortable } from '../../client/abortable.js'
import { checkMessage } from '../../client/validators.js'
import type { RocketMQError } from '../../errors.js'
import { AbortedError, ProtocolError, SendError, asRocketMQError } from '../../errors.js'
import { BatchEncoder, batchBytesAtMost, messagesOf } from '../../message/batch.js'
import { nextUniqueCount, uniqueId, uniqueIdHead } from '../../message/message-id.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { Message, idToCheck, priorityOf, specialOf } from '../../message/message.js'
import { MAX_PROPERTIES_BYTES, MessageConst } from '../../message/properties.js'
import { type PropertySource, SentProperties } from '../../message/sent-properties.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { AccumulatedBatch } from './accumulated-batch.js'
import type { ResultListener } from '../../client/send/types.js'
import type { ProducerConfig } from '../options.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
import type { Draft } from '../../client/send/draft.js'
import type { OpenBatch } from '../../client/send/line.js'
import { Spares } from '../../client/send/spares.js'
import type { ProducerContext } from '../send/context.js'
import type { SendArguments } from '../send/arguments.js'
import type { SendContent } from '../../client/send/types.js'
import { checkMayHaveId, encodedBatchContent } from '../send/content.js'
import type { SendResult } from '../../client/send/result.js'
import { RETRY_PREFIX } from '../../message/topics.js'
import { timers } from '../../timers.js'

/** With this many batches of a lane in flight, a partial batch waits for one of them. */
const MAX_IN_FLIGHT = 4
/**
 * A batch's properties hold the keys of all its messages. This limit keeps them, with the tags, within the maximum
 * size.
 */
const MAX_KEYS_BYTES = MAX_PROPERTIES_BYTES / 2
/** Longer tags or ordering keys would leave too little room for the keys. */
const MAX_LABEL_LENGTH = 1_024

/** What the messages of a batch have in common (`ProduceAccumulator.java#AggregateKey`). */
interface Kind {
  readonly topic: string
  /** Undefined for round-robin. */
  readonly mq: MessageQueue | undefined
  /** The broker of their deduplication ids; empty if any will do, and undefined if they have none. */
  readonly home: string | undefined
  /** It decides the queue of the whole batch. */
  readonly priority: number | undefined
  /** False if the tags may differ, which a topic with queues of type BatchCQ does not allow. */
  readonly isLabelled: boolean
  readonly tags: string | undefined
  readonly waitStoreMsgOK: boolean
  /** Apache's proxy treats a whole batch as either FIFO or normal messages. */
  readonly isOrdered: boolean
  readonly series: SendArguments['series']
  /** Sends with callbacks are retried by other rules. */
  readonly forCallbacks: boolean
}

/** The batches of one kind. It exists while one is open or in flight. */
interface BatchLane extends Kind, OpenBatch {
  open: AccumulatedBatch | undefined
  inFlight: number
  holdTimer: NodeJS.Timeout | undefined
  scheduled: boolean
}

function recreatedError(topic: string, brokerName: string): ProtocolError {
  return new ProtocolError(
    `topic ${topic} was recreated with queues of type BatchCQ on broker ${brokerName}, where no filter or query finds this message: send it again`
  )
}

function needsOwnRequest(message: Message, hasQueue: boolean): boolean {
  return (
    (hasQueue && priorityOf(message) !== undefined) ||
    specialOf(message, MessageConst.LITE_TOPIC) !== undefined ||
    specialOf(message, MessageConst.PRODUCER_GROUP) !== undefined ||
    specialOf(message, MessageConst.MESSAGE_TYPE) !== undefined
  )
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
  readonly #context: ProducerContext
  readonly #config: ProducerConfig
  /** The maximum size of a batch; brokers apply their single-message limit to it. */
  readonly #maxBytes: number
  /** Bodies of at least this size are sent individually. */
  readonly #maxBodyBytes: number
  /** By the key of their queue, or by topic. */
  readonly #lanes = new Map<string, BatchLane[]>()
  readonly #encoders = new Spares<BatchEncoder>()
  #scheduled: BatchLane[] = []
  #batchedBytes = 0

  constructor(context: ProducerContext) {
    const { config } = context
    this.#context = context
    this.#config = config
    this.#maxBytes = Math.min(config.batchMaxBytes, config.maxMessageSize)
    this.#maxBodyBytes = Math.min(config.compressMsgBodyOverHowmuch, this.#maxBytes / 2)
  }

  /**
   * Whether a message can be batched (`DefaultMQProducer.java#canBatch`). Also sent individually are: messages large
   * enough to be compressed (batches are not) or to fill half a batch; those with a priority and a chosen queue, which
   * brokers move only if they are single; replies, which use another request code; those of lite topics, which Apache's broker would lose; and those with their own timeout
   * (`DefaultMQProducer.java#send(Message, long)`). Hooks see each message, so there are no batches with any. Under
   * back-pressure a batch would overtake the sends that wait.
   */
  accepts(message: Message | Draft, { timeoutMs, mq, selector, firstQueue }: SendArguments): boolean {
    return (
      timeoutMs === undefined &&
      firstQueue === undefined &&
      !this.#context.hooks.any &&
      !this.#context.sender.backPressure.isFullFor('promise') &&
      message.body.length < this.#maxBodyBytes &&
      this.#batchedBytes < this.#config.totalBatchMaxBytes &&
      !message.delayed &&
      (message.tags === undefined || message.tags.length < MAX_LABEL_LENGTH) &&
      (message.orderingKey?.length ?? 0) < MAX_LABEL_LENGTH &&
      !message.topic.startsWith(RETRY_PREFIX) &&
      !(message instanceof Message && needsOwnRequest(message, mq !== undefined || selector !== undefined))
    )
  }

  /**
   * Adds a message to its lane's batch. Returns a promise of the result, or undefined with a callback. A signal aborts
   * the wait, but the message is still sent.
   *
   * @param info undefined while the route is unknown
   * @param mq undefined for round-robin
   * @throws InvalidArgumentError if the message is invalid, AbortedError if the signal has already fired
   */
  send(
    message: Message,
    nowMs: number,
    info: TopicPublishInfo | undefined,
    mq: MessageQueue | undefined,
    { signal, series, callback: listener }: SendArguments
  ): Promise<SendResult> | undefined {
    if (signal === undefined) return this.#add(message, nowMs, info, mq, series, listener)
    const what = `the send to topic ${message.topic}`
    if (signal.aborted) throw new AbortedError(what, signal)
    if (listener === undefined) return abortable(what, this.#add(message, nowMs, info, mq, series, undefined)!, signal)
    const result = new Promise<SendResult>((resolve, reject) => {
      const notify = (error: RocketMQError | undefined, sent: SendResult | undefined): void =>
        sent === undefined ? reject(error!) : resolve(sent)
      this.#add(message, nowMs, info, mq, series, { notify })
    })
    abortable(what, result, signal).then(
      sent => listener.notify(undefined, sent),
      (error: unknown) => listener.notify(asRocketMQError(error), undefined)
    )
    return undefined
  }

  /** As {@link send}, without a signal. */
  addDraft(
    draft: Draft,
    info: TopicPublishInfo | undefined,
    mq: MessageQueue | undefined,
    { series, callback }: SendArguments
  ): Promise<SendResult> | undefined {
    const lane = this.#lane(draft, mq, series, undefined, info?.splitsBatches !== true, callback !== undefined)
    const batch = this.#append(lane, draft, draft.properties, draft.bornTimestampMs)
    const promise = batch.add(draft.msgId, callback, undefined)
    this.#launchIfFull(lane, batch)
    return promise
  }

  #add(
    message: Message,
    nowMs: number,
    info: TopicPublishInfo | undefined,
    mq: MessageQueue | undefined,
    series: Kind['series'],
    callback: ResultListener<SendResult> | undefined
  ): Promise<SendResult> | undefined {
    checkMessage(message, this.#config.maxMessageSize)
    const idHead = uniqueIdHead(nowMs)
    const count = nextUniqueCount()
    const properties = new SentProperties(message, idHead, count)
    const id = idToCheck(message)
    if (id !== undefined) checkMayHaveId(message)
    const home = id === undefined ? undefined : ((mq === undefined ? info?.brokerOfId(id) : undefined) ?? '')
    const lane = this.#lane(message, mq, series, home, info?.splitsBatches !== true, callback !== undefined)
    const batch = this.#append(lane, message, properties, nowMs)
    // One stands for all of its lane, also if the brokers change before the batch is sent.
    if (id !== undefined) batch.deduplicationIds ??= [id]
    const promise = batch.add(uniqueId(idHead, count), callback, this.#context.tracer?.begin(message, nowMs))
    this.#launchIfFull(lane, batch)
    return promise
  }

  /** Encodes a message into the open batch of its lane, or into a new one. Returns that batch. */
  #append(lane: BatchLane, message: Message | Draft, properties: PropertySource, nowMs: number): AccumulatedBatch {
    const keys = lane.isLabelled ? message.keys : undefined
    if (lane.open !== undefined && !this.#hasRoom(lane.open, batchBytesAtMost(message, properties), keys)) lane.launch()
    const batch = lane.open ?? this.#open(lane, nowMs, message.orderingKey)
    batch.encoder.append(message, properties)
    if (keys !== undefined) batch.addKeys(keys)
    return batch
  }

  /** A batch that is not full leaves at the end of the tick, or later. */
  #launchIfFull(lane: BatchLane, batch: AccumulatedBatch): void {
    if (batch.count >= this.#config.batchMaxMessages || batch.encoder.used >= this.#maxBytes) lane.launch()
    else if (!lane.scheduled) this.#schedule(lane)
  }

  #hasRoom(batch: AccumulatedBatch, bytes: number, keys: string | undefined): boolean {
    const hasRoomForKeys = keys === undefined || batch.keysBytesAtMost(keys) <= MAX_KEYS_BYTES
    return hasRoomForKeys && batch.encoder.used + bytes <= this.#maxBytes
  }

  /** Sends all open batches. */
  flush(): void {
    for (const lane of [...this.#lanes.values()].flat()) lane.launch()
  }

  #lane(
    message: Message | Draft,
    mq: MessageQueue | undefined,
    series: Kind['series'],
    home: string | undefined,
    isLabelled: boolean,
    forCallbacks: boolean
  ): BatchLane {
    const { topic, waitStoreMsgOK } = message
    const tags = isLabelled ? message.tags : undefined
    const isOrdered = message.orderingKey !== undefined
    const priority = message instanceof Message ? priorityOf(message) : undefined
    let lanes = this.#lanes.get(mq?.key ?? topic)
    if (lanes === undefined) this.#lanes.set(mq?.key ?? topic, (lanes = []))
    for (const lane of lanes) {
      const isAlike = lane.tags === tags && lane.isLabelled === isLabelled && lane.waitStoreMsgOK === waitStoreMsgOK
      const isSamePlace = lane.home === home && lane.priority === priority
      const isSameOrder = lane.isOrdered === isOrdered && lane.series === series
      if (isAlike && isSamePlace && isSameOrder && lane.forCallbacks === forCallbacks) return lane
    }
    const lane: BatchLane = {
      topic,
      mq,
      home,
      priority,
      isLabelled,
      tags,
      waitStoreMsgOK,
      isOrdered,
      series,
      forCallbacks,
      open: undefined,
      inFlight: 0,
      holdTimer: undefined,
      scheduled: false,
      launch: () => this.#launch(lane)
    }
    lanes.push(lane)
    return lane
  }

  #open(lane: BatchLane, nowMs: number, orderingKey: string | undefined): AccumulatedBatch {
    if (lane.mq !== undefined) {
      const line = this.#context.sender.lines.of(lane.mq)
      line.openBatch?.launch()
      line.openBatch = lane
    }
    const encoder = this.#encoders.take() ?? new BatchEncoder(this.#maxBytes)
    return (lane.open = new AccumulatedBatch(nowMs, encoder, orderingKey))
  }

  /** Rechecks the lane after the callbacks that are already queued have run. */
  #schedule(lane: BatchLane): void {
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

  #launch(lane: BatchLane): void {
    const batch = lane.open
    if (batch === undefined) return
    timers.clearTimeout(lane.holdTimer)
    lane.holdTimer = undefined
    lane.open = undefined
    if (lane.mq !== undefined) this.#context.sender.lines.of(lane.mq).openBatch = undefined
    const { encoder } = batch
    // A full batch is sent from its encoder. A small one would hold too much memory that way.
    const keepsEncoder = encoder.used >= this.#maxBytes / 4
    const content = this.#contentOf(lane, batch, keepsEncoder ? encoder.written() : encoder.copy())
    if (!keepsEncoder) this.#recycle(encoder)
    const bytes = content.body.length
    // More time than that has passed only if the event loop was blocked.
    const startMs = timers.now() - Math.max(0, Math.min(Date.now() - batch.startMs, this.#config.batchMaxDelayMs))
    this.#batchedBytes += bytes
    lane.inFlight++
    const ended = (error: RocketMQError | undefined, result: SendResult | undefined): void => {
      this.#batchedBytes -= bytes
      if (result === undefined && batch.count > 1 && isOfOneMessage(error!))
        this.#sendApart(lane, batch, content, startMs)
      else {
        if (keepsEncoder) this.#recycle(encoder)
        this.#settle(lane, batch, error, result)
      }
      lane.inFlight--
      // In a microtask, so that sends triggered by these results join the open batch.
      if (lane.open !== undefined) this.#schedule(lane)
      else if (lane.inFlight === 0) this.#forget(lane)
    }
    this.#send(content, startMs, lane, ended)
  }

  #settle(
    { topic, isLabelled }: BatchLane,
    batch: AccumulatedBatch,
    error: RocketMQError | undefined,
    result: SendResult | undefined
  ): void {
    if (result === undefined) return batch.fail(error!)
    const wasSplit = result.msgId === ''
    this.#context.table.get(topic)?.noteBatch(result.messageQueue, wasSplit)
    if (wasSplit || isLabelled) batch.succeed(result)
    else batch.fail(recreatedError(topic, result.messageQueue.brokerName))
  }

  #send(content: SendContent, startMs: number, lane: BatchLane, ended: ResultListener<SendResult>['notify']): void {
    const { sender } = this.#context
    const plan = { mq: lane.mq, series: lane.series, extras: { openForMs: timers.now() - startMs } }
    if (lane.forCallbacks) return void sender.send(content, plan, 'callback', { notify: ended })
    sender.send(content, plan, 'promise')!.then(
      result => ended(undefined, result),
      (error: unknown) => ended(asRocketMQError(error), undefined)
    )
  }

  /**
   * A broker rejects a whole batch for one invalid message. The other messages must not fail with it, so each is resent
   * individually, in order and within the batch's timeout.
   */
  #sendApart(lane: BatchLane, batch: AccumulatedBatch, content: SendContent, startMs: number): void {
    let count = 0
    for (const body of messagesOf(content.body)) {
      const index = count++
      this.#send({ ...content, body }, startMs, lane, (error, result) => {
        if (result === undefined) batch.failAlone(index, error!)
        else batch.succeedAlone(index, result)
      })
    }
  }

  #recycle(encoder: BatchEncoder): void {
    encoder.reset()
    this.#encoders.add(encoder)
  }

  #forget(lane: BatchLane): void {
    const key = lane.mq?.key ?? lane.topic
    const others = this.#lanes.get(key)!.filter(other => other !== lane)
    if (others.length === 0) this.#lanes.delete(key)
    else this.#lanes.set(key, others)
  }

  /** `ProduceAccumulator.java#MessageAccumulation.batch`. */
  #contentOf(
    { topic, tags, waitStoreMsgOK, priority }: BatchLane,
    { startMs, keys, orderingKey, deduplicationIds }: AccumulatedBatch,
    body: Buffer
  ): SendContent {
    const outer = new Message({ topic, body, tags, waitStoreMsgOK, orderingKey, priority })
    if (keys !== undefined) outer.setKeys([...keys])
    return encodedBatchContent(outer, '', deduplicationIds, this.#config, startMs)
  }
}
