import { stopListening } from '../../abort-listeners.js'
import { BrokerError, ClientStateError, type RocketMQError, TimeoutError, hasCause, isOverRate } from '../../errors.js'
import { ResponseCode } from '../../remoting/request-code.js'
import type { UnusualFields } from '../../remoting/send-header.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
import { timers } from '../../timers.js'
import { Stall } from './flow/bulk.js'
import { Deadline } from './flow/clock.js'
import type { Lane, SendView } from './lane.js'
import { type SendContent, toKeep } from './model/content.js'
import { type Outcome, mayBeStored, sendError } from './model/errors.js'
import { type Waiter, fulfil, reject, rejectSoon } from './model/plan.js'
import type { SendResult } from './model/result.js'
import {
  type Decision,
  FailedAttempts,
  type Situation,
  attemptTimeoutMs,
  configuredRetries,
  decide,
  kindOf,
  leavesTimeToRepeat
} from './model/retries.js'
import { TELLING_SHARE, checkRoute, noteFailure, suggestsFailover, usualTimeMs } from './route/broker-faults.js'
import { queueOfRetry } from './route/choose-queue.js'
import { Attempt, type AttemptOwner } from './transport/transport.js'

/**
 * The longest time that a retry is assumed to be in flight. The broker reads so much more of its log to find the
 * original.
 */
const MAX_TRANSIT_MS = 10_000
/** A bulk send has no deadline. This is enough for the largest message at 1 Mbit/s. */
const MAX_BULK_TRANSIT_MS = 40_000
/**
 * After a long outage the first send of a send queue is always about to time out. Its request must still find the
 * broker.
 */
const MIN_PROBE_MS = 1_000
/** The connection and the send each count whole milliseconds, so a request may time out so much before its send. */
const CLOCK_DIFFERENCE_MS = 2
/** Hosted services limit the messages of each second. */
const RATE_PERIOD_MS = 1_000

/** The current attempt of a send. */
export interface Flight {
  /** Empty if the broker has no master. */
  readonly address: string
  startMs: number
  /** Whether it may have reached the broker. Until then it is being prepared, or its transport holds it. */
  hasLeft: boolean
  /** Whether it goes alone, to find out if the failure of its send queue is over. */
  readonly isProbe: boolean
  /** Whether it shows if a stuck master works again. */
  isTrial: boolean
}

/**
 * The time and the attempts of one send. It tells the rule of `retries.ts` all that this has to know.
 *
 * Retries differ from Java's in three more ways. Java retries an asynchronous send on another broker with the original
 * queue id; this uses the id of the newly chosen queue. Java chooses among the queues it knew at first; this uses the
 * current ones. Java throws `RemotingTooMuchRequestException` when time runs out; here the SendError lists the
 * attempts.
 */
export class Attempts {
  readonly deadline: Deadline
  /** Set for a bulk send, and for a one-way send that is held. The timeout of any other is a deadline. */
  stall: Stall | undefined = undefined
  failed: FailedAttempts | undefined = undefined
  /** When its first attempt has left. */
  firstLeftMs: number | undefined = undefined
  /** A result that was stored but missed its durability requirement; returned if no retry does better. */
  notStoreOk: SendResult | undefined = undefined
  /** Whether the broker has asked for a new connection since the last failure. */
  gotGoAway = false
  readonly #send: SendView
  /** The queues to choose from again, if the topic's route is gone by then. */
  #route: TopicPublishInfo | undefined = undefined
  /** What the rule was told after the last failure. */
  #situation: Situation | undefined = undefined
  #lastDurationMs = 0
  /** Set if the last attempt of a one-way send has met a broker with other data. It waits for the route's new id. */
  #awaitsRoute = false

  /** @param spentMs the time that has passed already */
  constructor(send: SendView, spentMs: number) {
    const { context, plan } = send
    this.#send = send
    this.#route = context.table.last(send.content.topic)
    this.deadline = new Deadline(context.retryTimer, plan.timeoutMs ?? context.settings.sendMsgTimeout, spentMs)
    if (plan.bulk !== undefined) this.stall = new Stall(this.deadline.timeoutMs)
  }

  get isOutOfTime(): boolean {
    return !this.#hasIdleTimeout() && this.deadline.isOver
  }

  /** A lookup leaves time for another broker. A bulk send gets new time for that. */
  get lookupMs(): number {
    const { timeoutMs } = this.deadline
    return this.#send.plan.bulk === undefined ? this.#requestMs(Math.ceil(timeoutMs / 2)) : timeoutMs
  }

  /** Whether the attempt that it has waited for must not be made after all, because of what has happened meanwhile. */
  get isGivenUp(): boolean {
    const situation = this.#situation
    if (situation === undefined) return false
    // A stream that stops waiting for its quota at a shutdown has no time left for it.
    const leftMs = situation.isPaced && !this.#isPacedBy(this.failed!.last.error) ? 0 : situation.leftMs
    const changes = { leftMs, wouldBeCutOff: this.#wouldBeCutOff(), isUnobserved: this.#isUnobserved() }
    return decide({ ...situation, ...changes }) === 'fail'
  }

  /** The error with which it ends after its last attempt. */
  get error(): RocketMQError {
    const { last, list } = this.failed!
    if (last.error instanceof ClientStateError) return last.error
    return sendError(this.#send.content.topic, list, this.deadline.totalMs)
  }

  /** Starts the time of an attempt. Its request may get more than the send has left. */
  begin(
    flight: Flight,
    content: SendContent,
    waiter: Waiter,
    serial: number
  ): { attempt: Attempt; outlivesSend: boolean } {
    const { context, plan, lane, binding } = this.#send
    const { deadline } = this
    // As in Java, the trace times each attempt of a send with a promise.
    if (!deadline.isUntouched && plan.mode === 'promise') plan.trace?.restart()
    if (this.#hasIdleTimeout() && this.failed === undefined) deadline.renew()
    const untilDeadlineMs = Math.max(1, deadline.beginAttempt())
    const leftMs = this.#hasIdleTimeout() ? deadline.timeoutMs : untilDeadlineMs
    const isBrief = flight.isTrial && this.#hasRetryElsewhere()
    const neededMs = flight.isTrial ? usualTimeMs(context.settings) : MIN_PROBE_MS
    const outlivesSend = (flight.isProbe || flight.isTrial) && !isBrief && plan.bulk === undefined && leftMs < neededMs
    const timeoutMs = outlivesSend ? neededMs : leftMs
    // A send that another master could take must not fail for being the trial of a stuck one.
    const briefMs = Math.ceil(Math.min(timeoutMs, neededMs) * TELLING_SHARE)
    const requestMs = this.#requestMs(isBrief ? briefMs : timeoutMs)
    const attempt = new Attempt(lane!, lane!.master, binding, content, plan, waiter, serial, timeoutMs, requestMs)
    attempt.ageMs = deadline.totalMs
    if (this.failed?.mayBeStored === true) attempt.unusualFields = this.#fieldsOfRetry(requestMs)
    return { attempt, outlivesSend }
  }

  /** Whether a list with more messages than a host's rate allows is refused for ever, so that it has to be split. */
  exceedsRate(code: number): boolean {
    const { content, plan } = this.#send
    const isOwnList = content.batch && plan.bulk !== undefined
    return isOwnList && code === ResponseCode.FLOW_CONTROL && this.deadline.totalMs > RATE_PERIOD_MS
  }

  /** Lets routes, quotas and the choice of brokers learn from a failed attempt. */
  reportFailure(flight: Flight, error: RocketMQError): void {
    const { context, plan, content, lane } = this.#send
    const { faults } = context
    const tookMs = timers.now() - flight.startMs
    if (faults !== undefined) noteFailure(faults, lane!.brokerName, tookMs, error, plan.mode === 'callback')
    lane!.broker.noteFailure(content, error)
    checkRoute(context, content.topic, lane!.master.address, error)
    if (isOverRate(error) && this.#isPacedBy(error)) lane!.broker.link.quotas.refused(content.topic)
  }

  /** Records the latency of an attempt that ended without a fault of its broker. */
  reportLatency(flight: Flight): void {
    const { context, lane } = this.#send
    context.faults?.updateFaultItem(lane!.brokerName, timers.now() - flight.startMs, false, true)
  }

  /** @param flight undefined if the send gives up without an attempt */
  record(flight: Flight | undefined, error: RocketMQError, outcome: Outcome): void {
    const send = this.#send
    const { instance, settings } = send.context
    const { brokerName, mq, master } = send.lane!
    const failsOver = instance.masters.failsOver(brokerName)
    const isListed = error instanceof BrokerError && settings.retryResponseCodes.has(error.responseCode)
    // `retryResponseCodes` turns off neither the wait for the next master nor the pace of a stream.
    const allowsAnother = isListed || (failsOver && suggestsFailover(error)) || this.#isPacedBy(error)
    this.#awaitsRoute = send.plan.mode === 'oneway' && hasCause(error, 'notMaster') && master.mayBeReplaced
    const kind = this.#awaitsRoute ? 'unreachable' : kindOf(error, allowsAnother)
    const isOwn = instance.features.latest(flight?.address ?? '')?.isOwn === true
    const recognizesRetry = isOwn || failsOver || send.content.deduplicationIds !== undefined
    const durationMs = flight === undefined ? this.deadline.totalMs : timers.now() - flight.startMs
    const attempt = { brokerName, queueId: mq.queueId, durationMs, error, outcome, kind, recognizesRetry }
    this.#lastDurationMs = durationMs
    const window = flight?.address ? instance.windows.of(flight.address) : undefined
    this.stall?.attemptFailed(error, durationMs, flight?.isProbe === true, window)
    // A broker that is not replaced when it fails would use up the timeout, so there the send may still move.
    if (mayBeStored(outcome) && failsOver && send.binding === 'none') send.binding = 'broker'
    this.failed?.add(attempt, this.deadline.totalMs)
    this.failed ??= new FailedAttempts(attempt)
  }

  /** The lane of its next attempt. */
  nextLane(): Lane {
    const { context, plan, content, binding, lane } = this.#send
    const { table, lanes } = context
    if (binding !== 'none') return lanes.of(lane!.mq)
    this.#route = table.get(content.topic) ?? this.#route
    return lanes.of(queueOfRetry(context, lane!.mq, this.#route, this.failed!, plan, content))
  }

  /** What follows the failure that was recorded last, if the next attempt would take this lane. */
  decideAt({ brokerName }: Lane): Decision {
    this.#situation = this.#situationAt(brokerName, this.failed!)
    const decision = decide(this.#situation)
    if (decision === 'retry') this.failed!.useRetry()
    this.gotGoAway = false
    return decision
  }

  #situationAt(brokerName: string, failed: FailedAttempts): Situation {
    const { context, plan, binding } = this.#send
    const isPaced = this.#isPacedBy(failed.last.error)
    const kind = failed.kindAt(brokerName)
    const recoversSlowly = isPaced || context.instance.masters.failsOver(brokerName)
    const earlyMs = failed.last.error instanceof TimeoutError ? CLOCK_DIFFERENCE_MS : 0
    return {
      kind,
      mayDuplicate: failed.mayDuplicateAt(brokerName),
      // That shows only when the next attempt is due, so the rule is asked again then.
      wouldBeCutOff: false,
      needsPause: recoversSlowly ? failed.hasTried(brokerName) : failed.needsPauseAt(brokerName),
      // A quota refuses a list by its timeout, as it does a single send.
      leftMs: (kind === 'overRate' && !isPaced ? this.deadline : (this.stall ?? this.deadline)).leftMs - earlyMs,
      retries: configuredRetries(context.settings, plan.mode),
      retriesUsed: failed.retriesUsed,
      isUnobserved: this.#isUnobserved(),
      hasQueue: binding === 'queue',
      isPaced,
      mayWait: !context.isClosing && this.notStoreOk === undefined
    }
  }

  #hasIdleTimeout(): boolean {
    const { bulk, mode } = this.#send.plan
    return bulk !== undefined || mode === 'oneway'
  }

  #hasRetryElsewhere(): boolean {
    const { context, plan, lane, binding } = this.#send
    const hasRetry = (this.failed?.retriesUsed ?? 0) < configuredRetries(context.settings, plan.mode)
    return hasRetry && context.lanes.hasAlternative(lane!, binding)
  }

  #requestMs(leftMs: number): number {
    const { context, plan, lane, binding } = this.#send
    const needsWholeTimeout = lane?.needsWholeTimeout(binding) === true
    return attemptTimeoutMs(context.settings, plan.mode, needsWholeTimeout, this.failed?.limited ?? 0, leftMs)
  }

  /** The retry of a message that may be stored tells the broker how far back to look for it. */
  #fieldsOfRetry(requestMs: number): UnusualFields {
    const { unusualFields, bulk } = this.#send.plan
    const transitMs = bulk === undefined ? Math.min(requestMs, MAX_TRANSIT_MS) : MAX_BULK_TRANSIT_MS
    const ageMs = (unusualFields?.retryAgeMs ?? 0) + timers.now() - this.firstLeftMs!
    return { ...unusualFields, retryAgeMs: Math.ceil(ageMs + transitMs) }
  }

  #wouldBeCutOff(): boolean {
    const { plan, lane } = this.#send
    const failed = this.failed!
    if (plan.bulk !== undefined || failed.mayBeStored || failed.last.outcome !== 'refused') return false
    // The time that a former master took says nothing about the next one.
    const refusalMs = hasCause(failed.last.error, 'notMaster') ? 0 : this.#lastDurationMs
    return failed.hasTried(lane!.brokerName) && !leavesTimeToRepeat(this.deadline.leftMs, refusalMs)
  }

  /** A one-way send gets no second attempt, but one that was held has not had its first. */
  #isUnobserved(): boolean {
    const { mode, bulk } = this.#send.plan
    if (mode === 'oneway') return !this.#awaitsRoute && (this.firstLeftMs !== undefined || this.stall === undefined)
    return bulk?.isAbandoned === true
  }

  #isPacedBy(error: RocketMQError): boolean {
    const { context, plan } = this.#send
    const { bulk } = plan
    if (bulk === undefined) return false
    if (!isOverRate(error)) return hasCause(error, 'overloaded')
    // A refusal of the whole list is no longer possible once a part of it may be stored.
    const hasBegun = bulk.waitsForQuota || this.failed?.mayBeStored === true
    return hasBegun && (bulk.outlastsShutdown || !context.isClosing)
  }
}

/** Tells the caller of a send how that has ended. */
export class Caller {
  /** Set while the call has not returned. */
  isCalling = false
  /** Set once the caller of a one-way send has been told that it has left, or is held. */
  #isReleased = false
  readonly #send: SendView & AttemptOwner
  readonly #serial: number

  /** @param serial the number of its call */
  constructor(
    send: SendView & AttemptOwner,
    readonly waiter: Waiter,
    serial: number
  ) {
    this.#send = send
    this.#serial = serial
  }

  /** The caller of a one-way send waits for no response and no master. */
  release(): void {
    const send = this.#send
    if (this.#isReleased) return
    this.#isReleased = true
    // It may still have to be written, and its caller may now change the body.
    send.content = toKeep(send.content, true)
    if (send.plan.signal !== undefined) stopListening(send.plan.signal, send)
    fulfil(this.waiter, undefined)
  }

  /** The caller of a one-way send may exit as soon as it is told. */
  releaseOnceSubmitted(): void {
    const send = this.#send
    if (send.isEnded) return
    const { broker } = send.lane!
    broker.submitAll()
    broker.entries.whenHandedOver(() => {
      if (send.isEnded) return
      this.release()
      send.plan.observer?.ended(undefined, undefined)
    })
  }

  notify(error: RocketMQError | undefined, result: SendResult | undefined): void {
    const { context, plan, lane } = this.#send
    if (plan.signal !== undefined) stopListening(plan.signal, this.#send)
    if (this.#isReleased) {
      if (error !== undefined) context.oneways.dropped(1, lane!.brokerName, error)
    } else if (error === undefined) fulfil(this.waiter, plan.mode === 'oneway' ? undefined : result)
    else if (this.isCalling) rejectSoon(this.waiter, error)
    else reject(this.waiter, error)
    context.unfinished.end(this.#serial)
  }
}
