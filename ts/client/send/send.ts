import { type AbortListener, listenToAbort, stopListening } from '../../abort-listeners.js'
import type { RocketMQError } from '../../errors.js'
import {
  AbortedError,
  BrokerError,
  ClientStateError,
  ConnectionError,
  ProtocolError,
  asRocketMQError,
  hasCause,
  isOverRate
} from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { MessageConst } from '../../message/properties.js'
import { bodyBytes } from '../../message/serializer.js'
import { compressionTypeOf } from '../../message/sys-flag.js'
import { ResponseCode } from '../../remoting/request-code.js'
import type { RemotingCommand } from '../../remoting/types.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
import { SOON, timers } from '../../timers.js'
import type { Features } from '../broker-features.js'
import { Admission } from './admission.js'
import { transmit, wouldJoin } from './attempt.js'
import type { AutoList } from './auto-lists.js'
import type { Charge } from './back-pressure.js'
import { checkRoute, suggestsFailover } from './broker-faults.js'
import { isKeyless, isLiteHalf, keyOf, msgIdOf, turnKeysOf } from './content.js'
import { withCompressed, withoutProperties } from './content.js'
import { Deadline } from './deadline.js'
import { FailedAttempts } from './failed-attempts.js'
import { UnsafeListError, noDeduplicationError, noLiteTransactionsError, noTimersError } from './failure.js'
import { sendError, turnError, unansweredError, unknownTypeError, unsentError } from './failure.js'
import { noteFailure } from './fault-tolerance.js'
import type { SendQueue, QueuedSend } from './send-queue.js'
import { isListRefusal } from './list-support.js'
import { findMissing } from './lookups.js'
import { type Outcome, mayBeStored, noteMayBeStored, outcomeOfError } from './outcome.js'
import { Destination } from './destination.js'
import type { BrokerBatcher } from './broker-batcher.js'
import type { QuotaWaits } from './quota-waits.js'
import type { RefusedList } from './refused-list.js'
import { noteChecked, readRefusal, readSendResult } from './response.js'
import { type SendResult, SendStatus, sendStatusOf } from './result.js'
import type { SendMode, Situation } from './retries.js'
import { attemptTimeoutMs, configuredRetries, decide, kindOf, leavesTimeToRepeat } from './retries.js'
import type { Sender } from './sender.js'
import type { Slot } from './slot.js'
import { Stall } from './stall.js'
import type { SendContent, SendPlan } from './types.js'
import { type Waiter, fulfil, reject, rejectSoon } from './waiter.js'

/** The longest time that a retry is assumed to be in flight. The broker reads so much more of its log to find the original. */
const MAX_TRANSIT_MS = 10_000
/** A bulk send has no deadline. This is enough for the largest message at 1 Mbit/s. */
const MAX_BULK_TRANSIT_MS = 40_000
/**
 * After a long outage the first send of a send queue is always about to time out. Its request must still find the
 * broker.
 */
const MIN_PROBE_MS = 1_000
/** Hosted services limit the messages of each second. */
const RATE_PERIOD_MS = 1_000
/** A compressed send is overdue once it has waited for its key for this share of its timeout. */
const OVERDUE_SHARE = 1 / 3

/**
 * - `room`, `type`: it waits for back-pressure, or for its topic's type, outside any send queue.
 * - `route`, `anyBroker`: it waits in a send queue of its topic.
 * - `queued`: it has its queue, and waits in the send queue of that queue, or only for what it lacks.
 */
type Stage = 'room' | 'type' | 'route' | 'anyBroker' | 'queued' | 'inFlight' | 'ended'

/**
 * A send with state of its own: one that has to wait, has failed once, or is a request of its own.
 *
 * `retries.ts` decides whether a failed attempt is followed by another, and {@link Destination} where that goes.
 *
 * Retries differ from Java's in three more ways. Java retries an asynchronous send on another broker with the original
 * queue id; this uses the id of the newly chosen queue. Java chooses among the queues it knew at first; this uses the
 * current ones. Java throws `RemotingTooMuchRequestException` when time runs out; here the SendError lists the attempts.
 */
export class Send implements QueuedSend, AbortListener {
  serial = 0
  isOvertaken = false
  list: AutoList | undefined = undefined
  readonly #sender: Sender
  readonly #plan: SendPlan
  readonly #waiter: Waiter
  readonly #deadline: Deadline
  readonly #admission: Admission
  /** Undefined for a single send, whose timeout is a deadline. */
  readonly #stall: Stall | undefined
  readonly #place: Destination
  #content: SendContent
  /** What back-pressure counts for it, once it is admitted. */
  #charge: Charge | undefined
  readonly #chargedBytes: number
  #isCompressing = false
  #stage: Stage = 'room'
  /** The send queue that it waits in, or has left by. */
  #sendQueue: SendQueue | undefined
  /** The send queue that counts its attempt as in flight. */
  #countedBy: SendQueue | undefined
  /** The request for what it lacks, or why the last one failed. */
  #lookup: 'pending' | RocketMQError | undefined
  #attemptStartMs = timers.now()
  #firstAttemptMs: number | undefined
  /** Where its last attempt went. */
  #attemptAddress = ''
  #attempts: FailedAttempts | undefined
  /** What the retry rule was told after the last of those. */
  #situation: Situation | undefined
  /** The automatic list that it was refused in, until it has had an attempt by itself at that list's broker. */
  #refusedIn: RefusedList | undefined
  /** The broker at which it has last had such an attempt. */
  #wasAloneAt: string | undefined
  /** How long its last failed attempt took. */
  #lastAttemptMs = 0
  #dropsPriority = false
  #isProbe = false
  #gotGoAway = false
  /** A result that was stored but missed its durability requirement; returned if no retry does better. */
  #notStoreOk: SendResult | undefined
  /** Set while the call that made it has not returned. */
  #isBeginning = false
  /** Set once the caller of a one-way send has been told that it has left. */
  #isReleased = false

  constructor(
    sender: Sender,
    content: SendContent,
    plan: SendPlan,
    readonly mode: SendMode,
    waiter: Waiter,
    place: Destination,
    spentMs = 0
  ) {
    this.#sender = sender
    this.#content = content
    this.#plan = plan
    this.#waiter = waiter
    this.#place = place
    this.#chargedBytes = content.bodyBytes
    this.#deadline = new Deadline(sender.retryTimer, plan.timeoutMs ?? sender.settings.sendMsgTimeout, spentMs)
    this.#admission = new Admission(content.topic, mode, plan.bulk, this.#deadline, () => this.#continue())
    if (plan.bulk !== undefined) this.#stall = new Stall(this.#deadline.timeoutMs)
  }

  /** Takes over from a slot, whose first attempt is in flight. */
  static inFlight(
    sender: Sender,
    content: SendContent,
    plan: SendPlan,
    slot: Slot,
    waiter: Waiter,
    address: string,
    spentMs: number
  ): Send {
    const { mq, binding, serial } = slot
    const mode = typeof waiter === 'function' ? 'promise' : 'callback'
    const send = new Send(sender, content, plan, mode, waiter, Destination.at(sender, mq, binding), spentMs)
    send.serial = serial || sender.nextSerial()
    send.#charge = slot.charge
    send.#stage = 'inFlight'
    send.#attemptStartMs -= spentMs
    send.#firstAttemptMs = send.#attemptStartMs
    send.#attemptAddress = address
    send.#admission.window = sender.instance.windows.of(address)
    send.#deadline.beginAttempt()
    if (serial !== 0) send.#countedBy = sender.sendQueues.of(mq)
    if (plan.signal !== undefined) listenToAbort(plan.signal, send)
    return send
  }

  get isEnded(): boolean {
    return this.#stage === 'ended'
  }

  get keepsPlace(): boolean {
    if (this.#stage === 'route' || this.#stage === 'anyBroker') return true
    return this.#getsResponse && !this.#place.mayMove
  }

  get isBulk(): boolean {
    return this.#plan.bulk !== undefined
  }

  get isRepeated(): boolean {
    return this.#firstAttemptMs !== undefined
  }

  get address(): string | undefined {
    if (this.#stage === 'route' || this.#stage === 'anyBroker') return undefined
    return this.#sender.instance.routes.masterAddress(this.#place.brokerName)
  }

  get key(): string | undefined {
    return keyOf(this.#content)
  }

  get turnKeys(): SendContent['turnKeys'] {
    return turnKeysOf(this.#content)
  }

  get needsTurn(): boolean {
    return this.#place.mq !== undefined && this.#sender.needsTurn(this.#content, this.address ?? '')
  }

  mayJoin(list: AutoList): boolean {
    return this.#wouldJoin(list, this.#content)
  }

  begin(): void {
    const { backPressure } = this.#sender
    const { signal } = this.#plan
    this.#isBeginning = true
    this.#admission.begin(this.#content)
    if (signal !== undefined) listenToAbort(signal, this)
    if (this.#sender.compressesFirst(this.#content, this.#plan, this.mode)) this.#compress()
    if (signal?.aborted === true) this.handleAbort()
    else if (!backPressure.isFullFor(this.mode)) this.start()
    else if (backPressure.wait(this)) this.#watch()
    else this.#fail(backPressure.busy('was rejected'))
    this.#isBeginning = false
  }

  /** Back-pressure has admitted it. */
  start(): void {
    if (this.isEnded) return
    const { keepsPriority } = this.#plan
    this.#charge = this.#sender.admit(this.#chargedBytes, this.#content)
    if (keepsPriority === undefined) return this.#findQueue()
    this.#stage = 'type'
    this.#watch()
    void keepsPriority.then(isKept => this.#typeFound(isKept))
  }

  prepare(): boolean {
    if (this.#stage === 'anyBroker' || this.#isStopped || this.#isStalled()) return true
    if (this.#stage === 'queued' && this.#isCompressing) return false
    if (this.#lookup === 'pending') return false
    const judgesRetry = this.isOvertaken || this.isBulk
    const missing = findMissing(this.#sender, this.#content, this.#place.mq, judgesRetry, () => this.#lookupMs)
    if (missing === undefined) {
      this.#lookup = undefined
      if (this.#becomesOverdue) this.#content = { ...this.#content, isOverdue: true }
      return this.#stage === 'route' || this.#isAdmitted()
    }
    // The lookup has failed. The send is dispatched anyway, because `dispatch()` handles the error of the lookup.
    if (this.#lookup !== undefined) return true
    this.#lookup = 'pending'
    this.#attemptStartMs = timers.now()
    missing().then(
      () => this.#lookedUp(undefined),
      (error: unknown) => this.#lookedUp(asRocketMQError(error))
    )
    return false
  }

  dispatch(isProbe: boolean, joined?: AutoList): void {
    this.list = undefined
    const failure = this.#lookup === 'pending' ? undefined : this.#lookup
    this.#lookup = undefined
    if (this.keepsPlace && this.#sendQueue !== undefined) this.#countedBy ??= this.#sendQueue
    this.#isProbe ||= isProbe
    if (isProbe) this.#deadline.countAllTime()
    if (this.#isStopped) this.#fail(this.#plan.bulk!.failure!)
    else if (this.#isStalled()) this.#onTimeout()
    else if (this.#stage === 'route') this.#routeFound(failure)
    else if (this.#stage === 'anyBroker') this.#enter(this.#place.next(this.#content, this.mode, this.#attempts!))
    else if (failure === undefined) this.#attempt(joined)
    else this.onFailed(failure, 'notSent')
  }

  leaveSendQueue(): void {
    this.#sendQueue = undefined
    this.#continue()
  }

  giveUp(cause: RocketMQError): void {
    if (this.#stage === 'route') return this.#fail(cause)
    if (this.#attempts === undefined) this.#record(cause, 'notSent')
    this.#giveUp()
  }

  /** The signal fired. */
  handleAbort(): void {
    this.#noteLatency()
    this.#fail(new AbortedError(`the send to topic ${this.#content.topic}`, this.#plan.signal!))
  }

  /** Its attempt was part of this list. A broker recognizes a retry only if it has the born time that was stored. */
  noteList({ mq, bornTimestampMs }: AutoList): void {
    this.#place.mq = mq
    if (bornTimestampMs !== this.#content.bornTimestampMs) this.#content = { ...this.#content, bornTimestampMs }
  }

  /** Its automatic list was not stored, because of the other messages in it. This uses up no retry. */
  repeat(error: RocketMQError): void {
    if (this.isEnded) return this.#uncount(false)
    this.#attemptAgain(this.#place.mq!, error)
  }

  /** Its time is over, but its request goes on for the other sends in it. */
  expire(): void {
    if (this.isEnded) return this.#uncount(false)
    const error = unansweredError(this.#attemptAddress, this.#deadline.timeoutMs)
    this.#record(error, 'unknown')
    this.#giveUp()
    // Its key must not wait for as long as the other sends may.
    this.#uncount(false)
  }

  /** Its attempt has failed, and no other could succeed. */
  endAttemptWith(error: RocketMQError, outcome: Outcome): void {
    if (!this.isEnded) this.#stage = 'queued'
    noteMayBeStored(error, mayBeStored(outcome))
    this.#fail(error)
    this.#uncount(false)
  }

  /** @param wireBytes the size of its body after any compression */
  onStored(result: SendResult, wireBytes: number): void {
    if (this.isEnded) return this.#uncount(true)
    const { settings } = this.#sender
    if (this.#goesAlone) this.#refusedIn!.noteStoredAlone()
    this.#refusedIn = undefined
    this.#noteLatency()
    this.#plan.trace?.stored(result, wireBytes)
    this.#admission.attemptEnded(true)
    if (this.#content.deduplicationIds !== undefined) noteChecked(result)
    const mayStoreElsewhere =
      settings.retryAnotherBrokerWhenNotStoreOK && this.mode === 'promise' && !this.#place.hasQueue
    if (result.sendStatus === SendStatus.SEND_OK || !mayStoreElsewhere) {
      this.#end(undefined, result)
      return this.#uncount(true)
    }
    this.#notStoreOk = result
    this.#plan.observer?.attemptEnded(undefined, result)
    this.#attemptFailed(
      new ProtocolError(`broker ${result.messageQueue.brokerName} stored it with ${result.sendStatus}`),
      'stored'
    )
  }

  /** @param list set if the response refuses the automatic list that it was in */
  onResponse(response: RemotingCommand, list?: RefusedList): void {
    this.#quotas.noteResponse(this.#content.topic, response)
    const sendStatus = sendStatusOf(response.code)
    if (sendStatus !== undefined) {
      const result = readSendResult(response.extFields, sendStatus, this.#place.mq!, msgIdOf(this.#content))
      if (result instanceof ProtocolError) return this.onFailed(result)
      this.#batcher.listSupport.noteStored(result, isKeyless(this.#content))
      return this.onStored(result, this.#content.bodyBytes)
    }
    if (response.code === ResponseCode.GO_AWAY) return this.#onGoAway()
    const { error, outcome, isFinal } = readRefusal(response, this.#content, this.#place.brokerName, this.address)
    if (this.#content.batch && error instanceof BrokerError && isListRefusal(error)) {
      this.#batcher.listSupport.noteRefusal(error, this.#content.bodyBytes)
    }
    if (isFinal || this.#exceedsRate(response.code)) this.endAttemptWith(error, outcome)
    else if (hasCause(error, 'outOfSequence')) this.#onOutOfSequence(error)
    else this.#onRefused(error, outcome, list)
  }

  onFailed(error: RocketMQError, outcome = outcomeOfError(error)): void {
    if (this.isEnded) return this.#uncount(false)
    const { faults } = this.#sender
    if (faults !== undefined) {
      noteFailure(faults, this.#place.brokerName, timers.now() - this.#attemptStartMs, error, this.mode === 'callback')
    }
    this.#batcher.listSupport.noteFailure(this.#content.topic, error)
    checkRoute(this.#sender, this.#content.topic, this.address, error)
    if (isOverRate(error) && this.#isPacedBy(error)) this.#quotas.refused(this.#content.topic)
    this.#attemptFailed(error, outcome)
  }

  get #batcher(): BrokerBatcher {
    return this.#sender.batcherOf(this.#place.brokerName)
  }

  get #quotas(): QuotaWaits {
    return this.#batcher.quotas
  }

  /** A one-way send that takes a turn asks for a response too, because nothing else could end that turn. */
  get #getsResponse(): boolean {
    return this.mode !== 'oneway' || this.needsTurn
  }

  /** Compressed bodies go one at a time, so on a long link a burst with one key would time out. */
  get #becomesOverdue(): boolean {
    const { sysFlag, labels, isOverdue } = this.#content
    if (sysFlag === 0 || labels === undefined || isOverdue === true) return false
    return this.#deadline.totalMs > this.#deadline.timeoutMs * OVERDUE_SHARE && this.needsTurn
  }

  get #goesAlone(): boolean {
    return this.#refusedIn !== undefined && this.#refusedIn.brokerName === this.#place.brokerName
  }

  #wouldJoin(list: AutoList, content: SendContent): boolean {
    if (this.#goesAlone) return false
    // The retry of a message that may be stored is a request of its own.
    if (this.#attempts?.mayBeStored === true || this.#plan.unusualFields !== undefined) return false
    return wouldJoin(this.#batcher, list, content, this.address ?? '', this.#deadline.timeoutMs, this.isBulk)
  }

  /** Whether an earlier send of its bulk has failed. */
  get #isStopped(): boolean {
    return this.#plan.bulk?.hasFailedBefore(this.serial) === true
  }

  /** One that will not be attempted goes at once, to fail. */
  #isAdmitted(): boolean {
    if (this.#isGivenUp) return true
    const address = this.address!
    const { quotas, listSupport } = this.#batcher
    const firstGate = this.mode === 'oneway' ? undefined : listSupport.closedGate(address, this.#content)
    return this.#admission.ask(this.#sender.instance.windows.of(address), quotas, firstGate)
  }

  /** Whether the attempt that it has waited for must not be made after all, because of what has happened meanwhile. */
  get #isGivenUp(): boolean {
    if (this.#situation === undefined) return false
    const broker = this.#sender.instance.features.of(this.address!)
    const mayReorder = this.isOvertaken && !this.#attempts!.precedesLaterSends(broker)
    const isPaced = this.#isPacedBy(this.#attempts!.last.error)
    // A stream that stops waiting for its quota at a shutdown has no time left for it.
    const leftMs = this.#situation.isPaced && !isPaced ? 0 : this.#situation.leftMs
    if (this.#wouldBeCutOff) return true
    return decide({ ...this.#situation, mayReorder, leftMs, isUnobserved: this.#isUnobserved }) === 'fail'
  }

  /** Whether its timeout would probably end a repeat in flight, which turns a certain refusal into an unknown outcome. */
  get #wouldBeCutOff(): boolean {
    const attempts = this.#attempts!
    if (this.isBulk || attempts.mayBeStored || attempts.last.outcome !== 'refused') return false
    return attempts.hasTried(this.#place.brokerName) && !leavesTimeToRepeat(this.#deadline.leftMs, this.#lastAttemptMs)
  }

  get #isUnobserved(): boolean {
    return this.mode === 'oneway' || this.#plan.bulk?.isAbandoned === true
  }

  /** Whether it belongs to a stream or list, and has waited for as long as that may without progress. */
  #isStalled(): boolean {
    return this.#stall?.isOverIn(this.#sendQueue, this.#admission.window ?? this.#plan.bulk!.window) === true
  }

  #isPacedBy(error: RocketMQError): boolean {
    const { bulk } = this.#plan
    if (bulk === undefined) return false
    if (!isOverRate(error)) return hasCause(error, 'overloaded')
    return bulk.waitsForQuota && (bulk.outlastsShutdown || !this.#sender.isClosing)
  }

  /** A list with more messages than a host's rate allows is refused for ever, so `sendBatch()` has to split it. */
  #exceedsRate(code: number): boolean {
    const isOwnList = this.#content.batch && this.isBulk
    return isOwnList && code === ResponseCode.FLOW_CONTROL && this.#deadline.totalMs > RATE_PERIOD_MS
  }

  /** A list may be refused for another of its messages, or for being a list. That uses up no retry. */
  #onRefused(error: RocketMQError, outcome: Outcome, list: RefusedList | undefined): void {
    const { brokerName } = this.#place
    if (this.#goesAlone && !hasCause(error, 'overloaded')) {
      this.#refusedIn = undefined
      this.#wasAloneAt = brokerName
    }
    if (list === undefined || this.isEnded || this.#wasAloneAt === brokerName) return this.onFailed(error, outcome)
    const isLasting = outcome === 'refused' && !error.retryable
    if (isLasting || this.#refusedIn === undefined) this.#refusedIn = list
    if (isLasting) this.#attemptAgain(this.#place.mq!, error)
    else this.onFailed(error, outcome)
  }

  /** The attempt before it was lost or refused. This one is repeated in its turn, which uses up no retry. */
  #onOutOfSequence(error: RocketMQError): void {
    if (this.isEnded || !this.keepsPlace) return this.onFailed(error)
    this.#attemptAgain(this.#place.mq!, error)
  }

  /** A lookup leaves time for another broker. A bulk send gets new time for that. */
  get #lookupMs(): number {
    if (this.isBulk) return this.#deadline.timeoutMs
    return this.#attemptTimeoutMs(Math.ceil(this.#deadline.timeoutMs / 2))
  }

  #attemptTimeoutMs(leftMs: number): number {
    return attemptTimeoutMs(this.#sender.settings, this.mode, this.#place, this.#attempts?.limited ?? 0, leftMs)
  }

  #compress(): void {
    const { body, sysFlag, compress } = this.#content
    if (!compress || this.#isCompressing) return
    let compressed: Buffer | Promise<Buffer>
    try {
      compressed = this.#sender.compressor.compress(compressionTypeOf(sysFlag), bodyBytes(body), () => this.isEnded)
    } catch (error) {
      compressed = Promise.reject(error)
    }
    if (Buffer.isBuffer(compressed)) return this.#compressed(compressed)
    this.#isCompressing = true
    compressed
      .then(result => this.#compressed(result))
      .then(
        () => this.#continue(),
        (error: unknown) => this.#fail(asRocketMQError(error))
      )
  }

  #compressed(body: Buffer): void {
    this.#content = withCompressed(this.#content, body)
    this.#isCompressing = false
  }

  #lookedUp(error: RocketMQError | undefined): void {
    this.#lookup = error
    this.#continue()
  }

  /** What it has waited for may be there. */
  #continue(): void {
    if (this.#stage !== 'queued' && this.#stage !== 'route') return
    if (this.#sendQueue !== undefined) this.#sendQueue.advance()
    else if (this.prepare()) this.dispatch(false)
  }

  #typeFound(keepsPriority: boolean): void {
    if (this.isEnded) return
    this.#dropsPriority = !keepsPriority
    if (!keepsPriority) this.#content = { ...this.#content, priority: undefined }
    this.#findQueue()
  }

  #findQueue(): void {
    const sender = this.#sender
    const { topic } = this.#content
    const mq = this.#place.mq ?? this.#plan.mq
    if (mq !== undefined) return this.#enterFirst(mq)
    const info = sender.routeOf(topic)
    if (info !== undefined) return this.#chooseAmong(info)
    this.serial = sender.nextSerial()
    this.#stage = 'route'
    this.#sendQueue = sender.sendQueues.forRoute(topic)
    this.#watch()
    this.#sendQueue.enter(this)
  }

  #routeFound(failure: RocketMQError | undefined): void {
    const sender = this.#sender
    const mayWait = failure?.outage === true && !sender.isClosing
    if (mayWait) {
      this.#stall?.attemptFailed(failure, timers.now() - this.#attemptStartMs, true, undefined)
      this.#sendQueue!.takeBack(this, failure, true)
    }
    this.#uncount(false)
    if (failure === undefined) this.#chooseAmong(sender.table.get(this.#content.topic)!)
    else if (!mayWait) this.#fail(failure)
  }

  #chooseAmong(info: TopicPublishInfo): void {
    let mq: MessageQueue
    try {
      mq = this.#place.first(info, this.#plan, this.#content)
    } catch (error) {
      return this.#fail(asRocketMQError(error))
    }
    this.#enterFirst(mq)
  }

  #enterFirst(mq: MessageQueue): void {
    this.serial = this.#sender.nextSerial()
    this.#stall?.end()
    this.#place.mq = mq
    // The addon compresses no body in a list.
    if (this.#content.labels !== undefined && this.needsTurn) this.#compress()
    if (this.#sender.crowdsOutOthers(this.#place, this.#plan)) this.#turnAway()
    else this.#enter(mq)
  }

  #turnAway(): void {
    const { backPressure, retryTimer } = this.#sender
    const { brokerName } = this.#place
    const what = `to topic ${this.#content.topic} cannot wait for broker ${brokerName}, which is away or refuses sends, beyond half of the limits`
    this.#stage = 'room'
    this.#watch()
    // Not at once, or a caller that repeats it in a loop would block the event loop.
    retryTimer.whenFired(() => this.#fail(backPressure.busy(what)))
  }

  #enter(mq: MessageQueue): void {
    this.#place.mq = mq
    this.#stage = 'queued'
    this.#attemptStartMs = timers.now()
    this.#sendQueue = this.#sender.sendQueues.of(mq)
    this.#sendQueue.enter(this)
    if (this.#stage === 'queued') this.#watch()
  }

  #attempt(joined: AutoList | undefined): void {
    const sender = this.#sender
    const { topic, batch, deduplicationIds } = this.#content
    const { brokerName } = this.#place
    const mq = this.#place.mq!
    const address = this.address!
    const features = sender.instance.features.of(address)
    if (this.#isGivenUp) return this.#giveUp()
    const unsupported = features && this.#unsupportedBy(features)
    if (unsupported !== undefined) return this.#attemptFailed(unsupported, 'notSent')
    if (deduplicationIds !== undefined && features?.brokerIgnoresUnknown === true) {
      return this.#fail(noDeduplicationError(brokerName, topic))
    }
    // Apache's broker puts the half message itself into the lite topic, so readers would get it even after a rollback.
    if (isLiteHalf(this.#content) && features?.isOwn !== true) {
      return this.#fail(noLiteTransactionsError(brokerName, topic))
    }
    if (batch) this.#batcher.listSupport.warnIfLossy(features)
    // As in Java, the trace times each attempt of a send with a promise.
    if (!this.#deadline.isUntouched && this.mode === 'promise') this.#plan.trace?.restart()
    const hasIdleTimeout = this.isBulk || this.mode === 'oneway'
    if (hasIdleTimeout && this.#attempts === undefined) this.#deadline.renew()
    const leftMs = this.#deadline.beginAttempt()
    if (leftMs <= 0 && !hasIdleTimeout) return this.#onTimeout()
    try {
      this.#transmit(mq, address, hasIdleTimeout ? this.#deadline.timeoutMs : leftMs, joined)
    } catch (error) {
      this.endAttemptWith(asRocketMQError(error), 'notSent')
    }
  }

  /** Why this broker must not get it, although another one of its topic might. */
  #unsupportedBy(features: Features): RocketMQError | undefined {
    const { topic, timer, batch } = this.#content
    const { bulk } = this.#plan
    if (timer && !features.hasTimers) return noTimersError(this.#place.brokerName, topic)
    if (!batch || bulk === undefined || this.#batcher.listSupport.allows(features, bulk)) return undefined
    return new UnsafeListError(this.#place.brokerName, topic)
  }

  #transmit(mq: MessageQueue, address: string, leftMs: number, joined: AutoList | undefined): void {
    const sender = this.#sender
    const { observer, unusualFields, bulk, signal } = this.#plan
    const observed = observer?.attempt(mq, sender.instance.sendAddress(address), this.#content) ?? this.#content
    // A hook may have aborted it.
    if (this.isEnded) return
    const content = this.#dropsPriority ? withoutProperties(observed, [MessageConst.PRIORITY]) : observed
    // A hook may have changed the message, or closed the list with a send of its own.
    if (joined !== undefined && observer !== undefined && !this.#wouldJoin(joined, content)) return this.#waitForTurn()
    const outlivesSend = this.#isProbe && bulk === undefined && leftMs < MIN_PROBE_MS
    const requestMs = this.#attemptTimeoutMs(outlivesSend ? MIN_PROBE_MS : leftMs)
    const earlierAgeMs = unusualFields?.retryAgeMs ?? 0
    const transitMs = bulk === undefined ? Math.min(requestMs, MAX_TRANSIT_MS) : MAX_BULK_TRANSIT_MS
    this.#attemptStartMs = timers.now()
    this.#firstAttemptMs ??= this.#attemptStartMs
    const ageMs = Math.ceil(earlierAgeMs + this.#attemptStartMs - this.#firstAttemptMs + transitMs)
    const unusual = this.#attempts?.mayBeStored === true ? { ...unusualFields, retryAgeMs: ageMs } : unusualFields
    const getsResponse = this.#getsResponse
    if (!outlivesSend) this.#deadline.unwatch()
    this.#stage = 'inFlight'
    this.#attemptAddress = address
    this.#admission.attemptBegan(this.#quotas)
    this.list = transmit(sender, getsResponse ? this : undefined, {
      mq,
      address,
      content: this.#goesAlone ? { ...content, labels: undefined } : content,
      isBulk: bulk !== undefined,
      signal: this.mode === 'oneway' ? undefined : signal,
      unusual,
      timeoutMs: requestMs === leftMs ? this.#deadline.timeoutMs : undefined,
      requestMs,
      mayMove: this.#place.mayMove
    })
    if (!getsResponse) this.#batcher.afterCompression(() => this.#end(undefined, undefined))
    else if (this.mode === 'oneway') void SOON.then(() => this.#releaseOnceSubmitted())
  }

  #waitForTurn(): void {
    this.#watch()
    this.#sendQueue!.enter(this)
    this.#uncount(false)
  }

  /** The caller of a one-way send does not wait for the response, and may exit as soon as it is told. */
  #releaseOnceSubmitted(): void {
    if (this.isEnded) return
    this.#batcher.submitAll()
    this.#batcher.afterCompression(() => {
      if (this.isEnded || this.#isReleased) return
      const { observer, signal } = this.#plan
      this.#isReleased = true
      if (signal !== undefined) stopListening(signal, this)
      observer?.ended(undefined, undefined)
      fulfil(this.#waiter, undefined)
    })
  }

  /**
   * The broker responded GO_AWAY, and the channel reconnects. The send is repeated there once, within the same attempt.
   * A second GO_AWAY is a transport failure (`remoting/netty/NettyRemotingClient.java#invokeImpl`).
   */
  #onGoAway(): void {
    const error = new ConnectionError(`broker ${this.#place.brokerName} is going away (GO_AWAY)`, this.address ?? '')
    if (this.#gotGoAway || this.isEnded) return this.onFailed(error, 'refused')
    this.#gotGoAway = true
    this.#attemptAgain(this.#place.mq!, error)
  }

  #record(error: RocketMQError, outcome: Outcome): FailedAttempts {
    const { instance, settings } = this.#sender
    const { brokerName, mq } = this.#place
    const failsOver = instance.masters.failsOver(brokerName)
    const broker = instance.features.latest(this.#attemptAddress || (this.address ?? ''))
    const isListed = error instanceof BrokerError && settings.retryResponseCodes.has(error.responseCode)
    // `retryResponseCodes` turns off neither the wait for the next master nor the pace of a stream.
    const kind = kindOf(error, isListed || (failsOver && suggestsFailover(error)) || this.#isPacedBy(error))
    const recognizesRetry = broker?.isOwn === true || failsOver || this.#content.deduplicationIds !== undefined
    const durationMs = timers.now() - this.#attemptStartMs
    const attempt = { brokerName, queueId: mq!.queueId, durationMs, error, outcome, kind, broker, recognizesRetry }
    this.#lastAttemptMs = durationMs
    this.#stall?.attemptFailed(error, durationMs, this.#isProbe, this.#admission.window)
    if (mayBeStored(outcome)) this.#place.noteArrival()
    this.#attempts?.add(attempt, this.#deadline.totalMs)
    return (this.#attempts ??= new FailedAttempts(attempt))
  }

  #situationAt(brokerName: string, attempts: FailedAttempts): Situation {
    const { instance, settings, isClosing } = this.#sender
    const isPaced = this.#isPacedBy(attempts.last.error)
    const kind = attempts.kindAt(brokerName)
    const recoversSlowly = isPaced || instance.masters.failsOver(brokerName)
    return {
      kind,
      mayDuplicate: attempts.mayDuplicateAt(brokerName),
      // That shows only once the attempts in flight have ended, so the rule is asked again when its turn has come.
      mayReorder: false,
      needsPause: recoversSlowly ? attempts.hasTried(brokerName) : attempts.needsPauseAt(brokerName),
      // A quota refuses a list by its timeout, as it does a single send.
      leftMs: (kind === 'overRate' && !isPaced ? this.#deadline : (this.#stall ?? this.#deadline)).leftMs,
      retries: configuredRetries(settings, this.mode),
      retriesUsed: attempts.retriesUsed,
      isUnobserved: this.#isUnobserved,
      hasQueue: this.#place.hasQueue,
      isPaced,
      mayWait: !isClosing && this.#notStoreOk === undefined
    }
  }

  #attemptFailed(error: RocketMQError, outcome: Outcome): void {
    const { table, sendQueues } = this.#sender
    // It is no longer in flight, so its send queue stops counting it if it ends here.
    this.#stage = 'queued'
    this.#admission.attemptEnded(false)
    const attempts = this.#record(error, outcome)
    this.#plan.observer?.attemptEnded(error, undefined)
    if (this.isEnded) return
    const mq = this.#place.next(this.#content, this.mode, attempts)
    this.#situation = this.#situationAt(table.brokerNameOf(mq), attempts)
    const decision = decide(this.#situation)
    if (decision === 'fail') return this.#giveUp()
    if (decision === 'retry') attempts.useRetry()
    this.#gotGoAway = this.#isProbe = false
    // The retry is a request of its own, which no batch compresses.
    if (attempts.mayBeStored) this.#compress()
    if (decision !== 'wait') return this.#attemptAgain(mq, error)
    if (this.keepsPlace) return this.#returnTo(sendQueues.of(mq), error, true)
    this.#stage = 'anyBroker'
    this.#returnTo(sendQueues.forAnyBroker(this.#content.topic), error, true)
  }

  #attemptAgain(mq: MessageQueue, error: RocketMQError): void {
    this.#stage = 'queued'
    this.#admission.attemptEnded(false)
    if (this.keepsPlace) return this.#returnTo(this.#sender.sendQueues.of(mq), error, false)
    this.#enter(mq)
  }

  /** It is back in the send queue before it stops counting as in flight, or the send queue would let later sends go. */
  #returnTo(sendQueue: SendQueue, error: RocketMQError, pauses: boolean): void {
    const countedBy = this.#countedBy
    this.#countedBy = undefined
    this.#sendQueue = sendQueue
    this.#watch()
    sendQueue.takeBack(this, error, pauses)
    countedBy?.attemptEnded(this.serial, false)
  }

  #uncount(isStored: boolean): void {
    const sendQueue = this.#countedBy
    if (sendQueue === undefined) return
    this.#countedBy = undefined
    sendQueue.attemptEnded(this.serial, isStored)
  }

  /** Records the latency of an attempt that ended without a broker fault. */
  #noteLatency(): void {
    if (this.#place.mq === undefined) return
    this.#sender.faults?.updateFaultItem(this.#place.brokerName, timers.now() - this.#attemptStartMs, false, true)
  }

  #watch(): void {
    const couldHaveLeft = (): boolean => this.#sendQueue?.cause === undefined
    this.#deadline.watch(() => this.#onWaitOver(), couldHaveLeft, this.#sender.settings.maxWaitMs)
  }

  /** A timeout has passed. Bulk and one-way sends wait for their turn as long as that takes. */
  #onWaitOver(): void {
    const onewayHasBroker = this.mode === 'oneway' && this.#stage === 'queued' && this.address !== undefined
    // A probe may take long on a slow link, and still succeed. If it fails, the stalled sends end in their turn.
    const isStalled = this.#isStalled() && !this.#sendQueue!.hasAttemptInFlight
    // Behind a broker that hangs, each turn of a key would delay the shutdown by a timeout.
    const silentMs = timers.now() - (this.#admission.window?.servedAtMs ?? 0)
    const delaysShutdown = this.#sender.isClosing && this.needsTurn && silentMs >= this.#deadline.timeoutMs
    const keepsWaiting = this.isBulk ? this.#stage !== 'type' && !isStalled : onewayHasBroker && !delaysShutdown
    if (!keepsWaiting) return this.#onTimeout()
    this.#deadline.renew()
    this.#watch()
    // The window may have stalled.
    this.#continue()
  }

  #onTimeout(): void {
    const { instance, backPressure, table } = this.#sender
    const { topic } = this.#content
    const { timeoutMs } = this.#deadline
    const cause = this.#sendQueue?.cause
    if (this.#stage === 'room') this.#fail(backPressure.busy(`waited ${timeoutMs} ms under back-pressure`))
    else if (this.#stage === 'type' && table.get(topic) !== undefined) this.#fail(unknownTypeError(topic, timeoutMs))
    else if (cause !== undefined) this.giveUp(cause)
    else if (this.#attempts !== undefined) this.#giveUp()
    else if (this.#sendQueue?.isKeyInFlight(this) === true)
      this.#fail(turnError(topic, this.#place.brokerName, timeoutMs))
    else this.#fail(unsentError(instance, topic, this.#place.mq, timeoutMs))
  }

  /** Completes the send without another attempt. */
  #giveUp(): void {
    const { last, list } = this.#attempts!
    if (last.error instanceof ClientStateError) return this.#fail(last.error)
    this.#fail(sendError(this.#content.topic, list, this.#deadline.totalMs))
  }

  #fail(error: RocketMQError): void {
    if (this.#notStoreOk === undefined || error instanceof AbortedError) this.#end(error, undefined)
    else this.#end(undefined, this.#notStoreOk)
  }

  #end(error: RocketMQError | undefined, result: SendResult | undefined): void {
    if (this.isEnded) return
    const { observer, signal, bulk } = this.#plan
    // Its request may still be stored, so the send queue goes on counting that until it has ended too.
    const isInFlight = this.#stage === 'inFlight'
    if (this.#stage === 'room') this.#sender.backPressure.forget(this)
    this.#stage = 'ended'
    this.#deadline.unwatch()
    this.#admission.stopWaiting()
    this.#admission.attemptEnded(false)
    if (error !== undefined) noteMayBeStored(error, isInFlight || this.#attempts?.mayBeStored === true)
    if (error !== undefined) bulk?.fail(error, this.serial || this.#sender.nextSerial())
    observer?.ended(error, result)
    if (signal !== undefined) stopListening(signal, this)
    this.#sender.ended(this.#chargedBytes, this.#charge)
    this.#notify(error, result)
    this.#sendQueue?.ended(this)
    if (!isInFlight) this.#uncount(false)
  }

  #notify(error: RocketMQError | undefined, result: SendResult | undefined): void {
    const waiter = this.#waiter
    if (this.#isReleased) {
      if (error !== undefined) this.#sender.droppedOneways.add(1, this.#place.brokerName, error)
    } else if (error === undefined) fulfil(waiter, this.mode === 'oneway' ? undefined : result)
    else if (this.#isBeginning) rejectSoon(waiter, error)
    else reject(waiter, error)
  }
}
