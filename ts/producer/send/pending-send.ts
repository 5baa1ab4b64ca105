import Long from 'long'
import type { NotSupportedError, RocketMQError, SendAttempt, SendError } from '../../errors.js'
import {
  AbortedError,
  BrokerError,
  ClientStateError,
  ConnectionError,
  ProtocolError,
  asRocketMQError
} from '../../errors.js'
import type { AbortListener } from '../../abort-listeners.js'
import { listenToAbort, stopListening } from '../../abort-listeners.js'
import { mayHaveArrived } from '../../client/retry-rule.js'
import { compressBody } from '../../message/compression.js'
import { compressBodyAsync, mayCompressAtOnce } from '../../message/compression-queue.js'
import { MessageQueue } from '../../message/message-queue.js'
import { MessageConst } from '../../message/properties.js'
import { COMPRESSION_TYPE_FLAGS, MessageSysFlag } from '../../message/sys-flag.js'
import { ResponseCode, sendCodeOf } from '../../remoting/request-code.js'
import type { SendWaiter, RemotingCommand, SendFields } from '../../remoting/types.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
import type { ResultListener } from '../callback.js'
import type { VersionLookup } from './broker-versions.js'
import { brokerOfIds, nextQueue } from './choose-queue.js'
import { awaitFailover, noteUnconfirmed, suggestsFailover, waitsForBroker } from './failover.js'
import { noteFailure } from './fault-tolerance.js'
import { DEFAULT_REGION, readSendResult } from './response.js'
import type { SendContent } from './content.js'
import { batchPropertiesFor4x, withoutProperties } from './content.js'
import {
  addAttempt,
  refusedConnection,
  noDeduplicationError,
  noLiteTransactionsError,
  noTimersError,
  sendError,
  unknownTypeError,
  unsentError
} from './failure.js'
import type { Place } from './key-order.js'
import type { HeldSend } from './lines.js'
import type { RetryState, SendMode } from './retries.js'
import { attemptTimeoutMs, followsFailover, mayRepeatInOrder, mayRetry } from './retries.js'
import type { ChooseQueue, Sender } from './sender.js'
import type { TracedSend } from './tracer.js'
import type { SendObserver } from './observer.js'
import type { SendResult } from '../types.js'
import { SendStatus, sendStatusOf } from '../types.js'
import type { WaitingSend, WaitingSends } from './waiting.js'
import { timers } from '../../timers.js'

/** The longest time that a retry is assumed to be in flight. The broker reads so much more of its log to find the original. */
const MAX_TRANSIT_MS = 10_000

let nextSerial = 0

/**
 * One send in flight: its request fields, its promise or callback, and its retry state. It is the only allocation per
 * send: there is no closure, timer or list until something fails.
 *
 * After an attempt that reached no broker, another broker is tried immediately, and one that was already tried is retried when it or
 * the route may be back, until the timeout.
 *
 * Retries differ from Java's in three more ways. Java retries an asynchronous send on another broker with the original queue id; this
 * uses the id of the newly chosen queue. Java chooses among the queues it knew at first; this uses the current ones. Java throws
 * `RemotingTooMuchRequestException` when time runs out; here the SendError lists the attempts.
 */
export class PendingSend implements SendWaiter, SendFields, HeldSend, WaitingSend, RetryState, AbortListener {
  serial = nextSerial++
  /** Marks the body as compressed in advance; cleared if it is sent uncompressed. */
  sysFlag: number
  readonly flag: number
  readonly bornTimestampMs: number
  /** Hooks may add to them. */
  properties: SendContent['properties']
  body: Buffer
  readonly reconsumeTimes = 0
  /** Set once an attempt may have arrived, so that the broker looks for its message. */
  retryAgeMs: number | undefined = undefined
  series: number | undefined = undefined
  /** The bytes that `BackPressure` counts as in flight; negative if the send is not admitted. */
  admittedBytes = -1
  /** Set if the message trace is to record it. */
  traced: TracedSend | undefined = undefined
  /** Set while its topic's type is looked up (`JobFields.undecided`). */
  keepsPriority: Promise<boolean> | undefined = undefined
  attempts: SendAttempt[] | undefined = undefined
  readonly mode: SendMode
  readonly #context: Sender
  readonly #topic: string
  readonly #msgId: string
  readonly #uniqueId: string
  readonly #batch: boolean
  readonly #timer: boolean
  readonly #reply: boolean
  readonly #ids: SendContent['deduplicationIds']
  readonly #priority: number | undefined
  #dropsPriority = false
  /** Topic and lite topic, if it has one. */
  readonly #turn: string | undefined
  #hasHadTurn = false
  /** A lite topic takes the place of the message's own key. */
  readonly #orderingKey: string | undefined
  /** Set while it is kept in order with the other sends to its queue. */
  #place: Place | undefined
  readonly #timeoutMs: number
  readonly #signal: AbortSignal | undefined
  readonly #callback: ResultListener<SendResult> | undefined
  readonly #observer: SendObserver | undefined
  #resolve: ((result: SendResult | undefined) => void) | undefined
  #reject: ((error: RocketMQError) => void) | undefined
  #settled = false
  #compressing = false
  /** The version of this attempt's broker; for batches and timers only. */
  #version: VersionLookup | undefined
  #late = false
  #gotGoAway = false
  /** Queues to choose from again; undefined when the caller chose the queue. */
  #info: TopicPublishInfo | undefined
  /** Whether it stays with its broker, because only that one would recognize a duplicate. */
  #stays = false
  #choose: ChooseQueue | undefined
  #mq: MessageQueue | undefined
  /** By the monotonic clock, like all durations here. */
  readonly #startMs: number
  #attemptStartMs: number
  /** A result that was stored but missed its durability requirement; returned if no retry does better. */
  #notStoreOk: SendResult | undefined
  #routeTimer: NodeJS.Timeout | undefined
  /** Why the last lookup found no route, in case the time runs out during the next. */
  #routeError: RocketMQError | undefined

  constructor(
    context: Sender,
    content: SendContent,
    nowMs: number,
    timeoutMs: number,
    signal: AbortSignal | undefined,
    callback: ResultListener<SendResult> | undefined,
    oneway: boolean,
    observer: SendObserver | undefined
  ) {
    this.sysFlag = content.sysFlag
    this.flag = content.flag
    this.bornTimestampMs = nowMs
    this.properties = content.properties
    this.body = content.body
    this.#context = context
    this.#topic = content.topic
    this.#msgId = content.msgId
    this.#uniqueId = content.uniqueId
    this.#batch = content.batch
    this.#timer = content.timer
    this.#reply = content.reply
    this.#ids = content.deduplicationIds
    this.#priority = content.priority
    this.#turn = content.liteTopic === undefined ? undefined : `${content.topic} ${content.liteTopic}`
    this.#orderingKey = oneway ? undefined : (this.#turn ?? content.orderingKey)
    this.mode = oneway ? 'oneway' : callback === undefined ? 'promise' : 'callback'
    this.#timeoutMs = timeoutMs
    this.#signal = signal
    this.#callback = callback
    this.#observer = observer
    // The time that a batch spent accumulating counts.
    this.#startMs = timers.now() - (content.batch ? Math.max(0, Date.now() - nowMs) : 0)
    this.#attemptStartMs = this.#startMs
    if (signal !== undefined) listenToAbort(signal, this)
  }

  /** The promise of the result (undefined for a one-way send). Call it once, and only without a callback. */
  promise(): Promise<SendResult | undefined> {
    return new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
  }

  /**
   * Compresses the body; call it before starting the send. Never rejects. A body that would not shrink is sent
   * uncompressed, whereas Java's may grow beyond the broker's limit
   * (`DefaultMQProducerImpl.java#tryToCompressMessage`).
   */
  async compress(): Promise<void> {
    const { compressType, compressLevel } = this.#context.config
    this.#compressing = true
    try {
      const compressed = mayCompressAtOnce(compressType, compressLevel, this.body.length)
        ? compressBody(compressType, this.body, compressLevel)
        : await compressBodyAsync(compressType, this.body, compressLevel, () => this.#settled)
      if (compressed.length < this.body.length) this.body = compressed
      else this.sysFlag &= ~(MessageSysFlag.COMPRESSED | COMPRESSION_TYPE_FLAGS[compressType])
    } catch (error) {
      // Callbacks are never called synchronously.
      await Promise.resolve()
      this.fail(asRocketMQError(error))
    }
    this.#compressing = false
    // It is not held yet while its route is being looked up.
    if (this.#mq !== undefined) this.#context.lines.release(this.#mq)
  }

  /** Whether it waits neither for its body to be compressed nor for the broker's version. */
  get ready(): boolean {
    return !this.#compressing && this.#version?.pending !== true
  }

  get isPinned(): boolean {
    return this.hasQueue && this.#ids === undefined
  }

  get hasQueue(): boolean {
    return this.#info === undefined
  }

  get lastError(): RocketMQError | undefined {
    return this.attempts?.at(-1)?.error
  }

  /** Continues after waiting for its own compression or for earlier sends. */
  go(): void {
    if (!this.#settled) this.#startAttempt(this.#mq!)
  }

  /** Sends to the queue that `choose` returns, or else round-robin. A new topic's route is looked up first. */
  start(choose: ChooseQueue | undefined): void {
    this.#choose = choose
    const info = this.#context.table.get(this.#topic)
    if (info === undefined || this.keepsPriority !== undefined) this.#awaitRoute()
    else this.#startAmong(info)
  }

  /** Sends to this queue. */
  startTo(mq: MessageQueue): void {
    if (this.keepsPriority === undefined) this.#attempt(mq)
    else this.start(() => mq)
  }

  /** Starts a send that was queued, and has used part of its timeout. */
  startLate(mq: MessageQueue | undefined, choose: ChooseQueue | undefined): void {
    this.#late = true
    if (mq === undefined) this.start(choose)
    else this.startTo(mq)
  }

  onSent(
    code: number,
    queueId: number,
    queueOffsetLow: number,
    queueOffsetHigh: number,
    offsetMsgId: string,
    traceOn: boolean,
    regionId: string | undefined,
    recallHandle?: string
  ): void {
    const mq = this.#mq!
    this.#stored({
      sendStatus: code === ResponseCode.SUCCESS ? SendStatus.SEND_OK : sendStatusOf(code)!,
      msgId: this.#msgId,
      offsetMsgId,
      messageQueue: mq.queueId === queueId ? mq : new MessageQueue(mq.topic, mq.brokerName, queueId),
      queueOffset: new Long(queueOffsetLow, queueOffsetHigh),
      transactionId: this.#uniqueId,
      recallHandle,
      regionId: regionId ?? DEFAULT_REGION,
      traceOn
    })
  }

  onResponse(response: RemotingCommand): void {
    if (response.code === ResponseCode.GO_AWAY) {
      this.#onGoAway()
      return
    }
    const sendStatus = sendStatusOf(response.code)
    if (sendStatus === undefined) {
      const brokerName = this.#brokerName
      const address = this.#context.instance.routes.masterAddress(brokerName) ?? brokerName
      const once = this.#ids !== undefined
      const code = sendCodeOf({ batch: this.#batch, reply: this.#reply, once })
      const error = new BrokerError(response.code, response.remark, address, code)
      // The master has stored it, but its replicas have not confirmed that.
      if (response.extFields['msgId'] !== undefined) {
        this.#noteArrival()
        noteUnconfirmed(error)
      }
      const isUnknown = once && response.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED
      if (isUnknown) this.fail(noDeduplicationError(brokerName, this.#topic))
      else this.onFailed(error)
      return
    }
    const result = readSendResult(response.extFields, sendStatus, this.#mq!, this.#msgId)
    if (result instanceof ProtocolError) this.onFailed(result)
    else this.#stored(result)
  }

  /**
   * The broker responded GO_AWAY, and the channel reconnects. The send is repeated there once, within the same attempt.
   * A second GO_AWAY is a transport failure (`remoting/netty/NettyRemotingClient.java#invokeImpl`).
   */
  #onGoAway(): void {
    const mq = this.#mq!
    const address = this.#context.instance.routes.masterAddress(this.#brokerName)
    if (this.#gotGoAway || address === undefined) {
      this.onFailed(new ConnectionError(`broker ${this.#brokerName} is going away (GO_AWAY)`, address ?? ''))
      return
    }
    if (this.#settled) return
    this.#gotGoAway = true
    const leftMs = this.#leftMs(timers.now())
    if (leftMs <= 0) this.#noTimeLeft(timers.now())
    else this.#hand(mq, address, this.#limitToRequest(leftMs))
  }

  onFailed(error: RocketMQError): void {
    if (this.#settled) return
    const nowMs = timers.now()
    const { faults } = this.#context
    if (faults !== undefined) {
      noteFailure(faults, this.#brokerName, nowMs - this.#attemptStartMs, error, this.#callback !== undefined)
    }
    if (mayHaveArrived(error)) this.#noteArrival()
    if (suggestsFailover(error)) this.#findMaster(error)
    this.#attemptFailed(error, nowMs)
  }

  /** A broker that is not replaced when it fails would use up the timeout, so then the send may still move on. */
  #noteArrival(): void {
    this.retryAgeMs = 0
    this.#stays ||= this.#context.instance.masters.failsOver(this.#brokerName)
  }

  #findMaster(error: RocketMQError): void {
    const { instance, table, config } = this.#context
    const address = instance.routes.masterAddress(this.#brokerName)
    if (address !== undefined) instance.masters.suspect(address)
    table.refresh(this.#topic)
    if (followsFailover(config, this) && instance.masters.failsOver(this.#brokerName)) awaitFailover(error)
  }

  /** The broker's master is unknown, and the name server lookup failed. */
  #lookupFailed(error: RocketMQError): void {
    if (this.#settled) return
    this.#noteEnd()
    this.#attemptFailed(error, timers.now())
  }

  #attemptFailed(error: RocketMQError, nowMs: number): void {
    const { queueId } = this.#mq!
    const brokerName = this.#brokerName
    if (this.#observer !== undefined) this.#observer.attemptEnded(error, undefined)
    timers.clearTimeout(this.#routeTimer)
    this.attempts ??= []
    const attempt = { brokerName, queueId, durationMs: nowMs - this.#attemptStartMs, error }
    addAttempt(this.attempts, attempt, nowMs - this.#startMs)
    const leftMs = this.#leftMs(nowMs)
    if (leftMs <= 0 || !mayRetry(this.#context.config, this, error, leftMs)) this.#giveUp()
    else if (this.#place?.lane.failed(this.#place, error) !== false) this.#retry(nowMs, waitsForBroker(error))
    else if (this.#place.stage === 'held') this.#limitWait()
  }

  /** Completes the send without another attempt. */
  #giveUp(): void {
    const error = this.lastError
    if (this.#notStoreOk !== undefined) this.#succeed(this.#notStoreOk)
    else this.fail(error instanceof ClientStateError ? error : this.#sendError(timers.now()))
  }

  /** Ends the send with an error. */
  fail(error: RocketMQError): void {
    if (this.#settled) return
    this.#end(error, undefined)
    if (this.#callback === undefined) this.#reject!(error)
    else this.#callback.notify(error, undefined)
  }

  /** The signal fired. */
  handleAbort(): void {
    this.#noteEnd()
    this.fail(new AbortedError(`the send to topic ${this.#topic}`, this.#signal!))
  }

  #startAmong(info: TopicPublishInfo): void {
    let mq: MessageQueue
    try {
      mq = this.#choose === undefined ? this.#firstQueue(info) : this.#choose(info.messageQueues, info)
    } catch (error) {
      this.fail(asRocketMQError(error))
      return
    }
    this.#attempt(mq)
  }

  #firstQueue(info: TopicPublishInfo): MessageQueue {
    this.#info = info
    const home = this.#ids === undefined ? undefined : brokerOfIds(info, this.#ids)
    this.#stays = home !== undefined
    return this.#byPriority(info, home === undefined ? nextQueue(this.#context, info) : info.selectOn(home))
  }

  /** A priority decides the queue, but leaves the choice of the broker free. */
  #byPriority(info: TopicPublishInfo, mq: MessageQueue): MessageQueue {
    return this.#priority === undefined || this.#dropsPriority
      ? info.lowestOn(mq)
      : info.queueOfPriority(mq, this.#priority)
  }

  #attempt(mq: MessageQueue): void {
    const isFirst = this.#mq === undefined
    this.#mq = mq
    if (this.#batch || this.#timer) this.#lookUpVersion(mq)
    const { lines } = this.#context
    const mayStart = isFirst ? lines.enter(mq, this) : lines.reenter(mq, this)
    // Entering may have launched a batch of earlier messages, which must also resume before it.
    if (isFirst) this.serial = nextSerial++
    if (mayStart) this.#startAttempt(mq)
    else this.#limitWait()
  }

  #lookUpVersion(mq: MessageQueue): void {
    const { versions, table, lines } = this.#context
    this.#version = versions.of(table.wireQueue(mq), this.#limitToRequest(Math.ceil(this.#timeoutMs / 2)))
    if (this.#version.pending) void this.#version.done.then(() => lines.release(mq))
  }

  /** Fails the attempt unless the broker is known to have timers: a 4.x broker would deliver the message at once. */
  #refuseTimer(): boolean {
    const { error, isBefore5 } = this.#version!
    if (error !== undefined) this.onFailed(error)
    else if (isBefore5) this.#attemptFailed(noTimersError(this.#brokerName, this.#topic), timers.now())
    return error !== undefined || isBefore5
  }

  #startAttempt(mq: MessageQueue): void {
    const { instance, table, waiting, order } = this.#context
    if (this.#orderingKey !== undefined)
      this.#place ??= order.enter(mq, this, this.#batch ? undefined : this.#orderingKey)
    if (waiting.any && this.#place === undefined && this.#joinsThoseWaiting()) return
    if (this.#turn !== undefined && !this.#takeTurn(this.#turn)) return this.#limitWait()
    if (this.#place !== undefined && !this.#mayGoInOrder(this.#place)) return
    if (this.#timer && this.#refuseTimer()) return
    const isLiteHalf = this.#turn !== undefined && (this.sysFlag & MessageSysFlag.TRANSACTION_PREPARED) !== 0
    if (isLiteHalf) return void this.#sendLiteHalf(mq)
    const address = instance.routes.masterAddress(table.brokerNameOf(mq))
    if (address === undefined) {
      this.#limitWait()
      table.masterAddress(mq).then(
        found => this.#send(mq, found, timers.now()),
        (error: unknown) => this.#lookupFailed(asRocketMQError(error))
      )
      return
    }
    if (this.attempts === undefined && this.#routeTimer === undefined && !this.#late) {
      this.#hand(mq, address, this.#limitToRequest(this.#timeoutMs))
    } else {
      this.#send(mq, address, timers.now())
    }
  }

  /** A send in a lane asks only once. Its retry could otherwise wait for a later send, which the lane holds behind it. */
  #takeTurn(turn: string): boolean {
    if (this.#hasHadTurn && this.#place !== undefined) return true
    return (this.#hasHadTurn = this.#context.turns.take(turn, this, this.#address))
  }

  /** Returns false if it has to wait for earlier sends to its queue, or has failed. */
  #mayGoInOrder(place: Place): boolean {
    if (!mayRepeatInOrder(place, this.lastError, this.#context.waiting.isOver)) this.#giveUp()
    else if (place.lane.admit(place, this.#address)) return true
    else this.#limitWait()
    return false
  }

  /** Apache's broker puts the half message itself into the lite topic, so readers would get it even after a rollback. */
  async #sendLiteHalf(mq: MessageQueue): Promise<void> {
    const { table, turns } = this.#context
    this.#limitWait()
    try {
      const address = await table.masterAddress(mq)
      if (await turns.isOwn(address)) this.#send(mq, address, timers.now())
      else this.fail(noLiteTransactionsError(this.#brokerName, this.#topic))
    } catch (error) {
      this.#lookupFailed(asRocketMQError(error))
    }
  }

  /** A new send to a chosen queue waits behind those that wait for its broker: it would overtake them when the broker is back. */
  #joinsThoseWaiting(): boolean {
    if (this.#info !== undefined || this.attempts !== undefined || this.mode === 'oneway') return false
    const outage = this.#context.waiting.outageOf(brokerKey(this.#brokerName))
    if (outage !== undefined) this.#attemptFailed(outage, timers.now())
    return outage !== undefined
  }

  /** Sends any attempt except the first one of a send that did not wait. */
  #send(mq: MessageQueue, address: string, nowMs: number): void {
    if (this.#settled) return
    timers.clearTimeout(this.#routeTimer)
    const leftMs = this.#leftMs(nowMs)
    if (leftMs <= 0) {
      this.#noTimeLeft(nowMs)
      return
    }
    this.#attemptStartMs = nowMs
    // As in Java, the trace times each attempt of a send with a promise.
    if (this.traced !== undefined && this.#callback === undefined) this.traced.timeStamp = Date.now()
    this.#hand(mq, address, this.#limitToRequest(leftMs))
  }

  #hand(mq: MessageQueue, address: string, timeoutMs: number): void {
    const { instance, table } = this.#context
    try {
      const to = instance.sendAddress(address)
      if (this.#observer !== undefined) this.properties = this.#observer.attempt(mq, to, this.body.length)
      if (this.#dropsPriority) this.properties = withoutProperties(String(this.properties), [MessageConst.PRIORITY])
      const template = table.template(mq, this.#batch, this.#reply, this.#ids !== undefined)
      if (this.retryAgeMs !== undefined)
        this.retryAgeMs = Math.ceil(timers.now() - this.#startMs + Math.min(timeoutMs, MAX_TRANSIT_MS))
      const fields: SendFields =
        this.#version?.isBefore5 === true
          ? { ...this, properties: batchPropertiesFor4x(String(this.properties)) }
          : this
      if (this.mode === 'oneway') {
        instance.remoting.sendOneway(to, template, fields)
        this.#context.onewayAddresses.add(to)
      } else instance.remoting.send(to, template, fields, timeoutMs, this)
    } catch (error) {
      if (this.#notStoreOk === undefined) this.fail(asRocketMQError(error))
      else this.#succeed(this.#notStoreOk)
      return
    }
    if (this.mode === 'oneway') this.#succeed(undefined)
  }

  #endTurn(turn: string): void {
    if (this.#mq !== undefined) this.#context.turns.ended(turn, this, this.#address)
  }

  get #address(): string | undefined {
    return this.#context.instance.routes.masterAddress(this.#brokerName)
  }

  /** The broker that has the queue. */
  get #brokerName(): string {
    return this.#context.table.brokerNameOf(this.#mq!)
  }

  /**
   * Records the latency of an attempt that ended without a broker fault: it succeeded, was aborted, or its lookup
   * failed.
   */
  #noteEnd(): void {
    const { faults } = this.#context
    if (faults === undefined || this.#mq === undefined) return
    faults.updateFaultItem(this.#brokerName, timers.now() - this.#attemptStartMs, false, true)
  }

  /** @param outage whether the last attempt reached no broker, so that a retry helps only elsewhere or later */
  #retry(nowMs: number, outage: boolean): void {
    this.#gotGoAway = false
    const last = this.#mq!
    const info = this.#context.table.get(this.#topic) ?? this.#info
    const mq =
      this.#info === undefined || info === undefined || this.#stays
        ? last
        : this.#byPriority(info, nextQueue(this.#context, info, this.#brokerName, this.#callback === undefined))
    const brokerName = this.#context.table.brokerNameOf(mq)
    if (refusedConnection(this.attempts!, brokerName)) {
      this.#giveUp()
    } else if (!outage || !this.attempts!.some(attempt => attempt.brokerName === brokerName)) {
      this.#attemptStartMs = nowMs
      this.#attempt(mq)
    } else if (this.#notStoreOk === undefined) {
      const what = this.#info === undefined || this.#stays ? brokerKey(brokerName) : this.#topic
      this.#waitFor(
        what,
        () => this.#retry(timers.now(), false),
        () => this.#giveUp()
      )
    } else {
      this.#succeed(this.#notStoreOk)
    }
  }

  #waitFor(what: string, tryAgain: () => void, giveUp: () => void): void {
    timers.clearTimeout(this.#routeTimer)
    this.#routeTimer = timers.setTimeout(giveUp, Math.max(0, this.#leftMs(timers.now())))
    this.#context.waiting.add(what, this, tryAgain, giveUp)
  }

  #leftMs(nowMs: number): number {
    return this.#startMs + this.#timeoutMs - nowMs
  }

  #limitToRequest(leftMs: number): number {
    return attemptTimeoutMs(this.#context.config, this, leftMs)
  }

  #noTimeLeft(nowMs: number): void {
    const cause = this.attempts === undefined ? this.#place?.lane.cause : undefined
    if (cause !== undefined) this.#attemptFailed(cause, Math.max(nowMs, this.#startMs + this.#timeoutMs + 1))
    else if (this.#notStoreOk !== undefined) this.#succeed(this.#notStoreOk)
    else if (this.attempts !== undefined) this.fail(this.#sendError(nowMs))
    else if (this.keepsPriority !== undefined && this.#context.table.get(this.#topic) !== undefined)
      this.fail(unknownTypeError(this.#topic, this.#timeoutMs))
    else if (this.#mq === undefined && this.#routeError !== undefined) this.fail(this.#routeError)
    else this.fail(unsentError(this.#context.instance, this.#topic, this.#mq, this.#timeoutMs))
  }

  #sendError(nowMs: number): SendError | NotSupportedError {
    return sendError(this.#topic, this.attempts!, nowMs - this.#startMs)
  }

  #awaitRoute(): void {
    this.#limitWait()
    const found = this.keepsPriority === undefined ? this.#context.table.find(this.#topic) : this.#decidePriority()
    found.then(
      info => this.#settled || this.#routeFound(info),
      (thrown: unknown) => this.#noRoute(asRocketMQError(thrown))
    )
  }

  async #decidePriority(): Promise<TopicPublishInfo> {
    this.#dropsPriority = !(await this.keepsPriority)
    this.keepsPriority = undefined
    return this.#context.table.get(this.#topic) ?? this.#context.table.find(this.#topic)
  }

  #noRoute(error: RocketMQError): void {
    if (this.#settled) return
    if (!error.outage) {
      this.fail(error)
      return
    }
    this.#routeError = error
    this.#waitFor(
      this.#topic,
      () => this.start(this.#choose),
      () => this.fail(error)
    )
  }

  #routeFound(info: TopicPublishInfo): void {
    timers.clearTimeout(this.#routeTimer)
    const { waiting } = this.#context
    const start = (): void => this.#startAmong(info)
    // It keeps its position among the sends that wait for the route.
    if (waiting.any) waiting.add(this.#topic, this, start, start)
    else start()
    waiting.back(this.#topic)
  }

  /** Enforces the send's timeout while it waits for a route lookup or compression. */
  #limitWait(): void {
    timers.clearTimeout(this.#routeTimer)
    const nowMs = timers.now()
    this.#routeTimer = timers.setTimeout(() => this.#noTimeLeft(timers.now()), Math.max(0, this.#leftMs(nowMs)))
  }

  #stored(result: SendResult): void {
    if (this.#settled) return
    this.#noteEnd()
    if (this.traced !== undefined) this.#context.tracer!.stored(this.traced, result, this.body.length)
    if (this.#ids !== undefined) (result as { duplicate?: boolean }).duplicate ??= false
    if (result.sendStatus !== SendStatus.SEND_OK && this.#mayStoreElsewhere()) {
      this.#noteArrival()
      this.#notStoreOk = result
      if (this.#observer !== undefined) this.#observer.attemptEnded(undefined, result)
      const error = new ProtocolError(`broker ${result.messageQueue.brokerName} stored it with ${result.sendStatus}`)
      this.#attemptFailed(error, timers.now())
      return
    }
    this.#succeed(result)
  }

  #mayStoreElsewhere(): boolean {
    const { retryAnotherBrokerWhenNotStoreOK } = this.#context.config
    return retryAnotherBrokerWhenNotStoreOK && this.#callback === undefined && this.#info !== undefined
  }

  #succeed(result: SendResult | undefined): void {
    this.#end(undefined, result)
    if (this.#callback === undefined) this.#resolve!(result)
    else this.#callback.notify(undefined, result)
  }

  #end(error: RocketMQError | undefined, result: SendResult | undefined): void {
    this.#settled = true
    if (this.#observer !== undefined) this.#observer.ended(error, result)
    if (this.#signal !== undefined) stopListening(this.#signal, this)
    if (this.#routeTimer !== undefined) timers.clearTimeout(this.#routeTimer)
    const { waiting } = this.#context
    if (waiting.any) this.#leave(waiting, result)
    if (this.#turn !== undefined) this.#endTurn(this.#turn)
    this.#place?.lane.ended(this.#place, result !== undefined)
    this.#context.sendEnded(this)
  }

  /** Leaves the waiting sends, and releases the others if this one got through. */
  #leave(waiting: WaitingSends, result: SendResult | undefined): void {
    waiting.ended(this)
    if (result === undefined) return
    waiting.back(this.#topic)
    waiting.back(brokerKey(this.#brokerName))
  }
}

/** The wait key of sends that are bound to one broker; it cannot collide with a topic name. */
function brokerKey(brokerName: string): string {
  return `broker ${brokerName}`
}
