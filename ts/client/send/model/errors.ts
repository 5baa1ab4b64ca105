import { isLostForward } from '../../../causes.js'
import {
  BrokerError,
  ClientStateError,
  ConnectionError,
  NotSupportedError,
  ProtocolError,
  type RocketMQError,
  type SendAttempt,
  SendError,
  TimeoutError,
  doctorHint,
  hasCause
} from '../../../errors.js'
import type { MessageQueue } from '../../../message/message-queue.js'
import { ResponseCode } from '../../../remoting/request-code.js'
import { sendCodeOf } from '../../../remoting/send-header.js'
import type { RemotingCommand, SendKind } from '../../../remoting/types.js'
import type { Features } from '../../broker-features.js'
import type { ClientInstance } from '../../client-instance.js'
import { type SendContent, isLiteHalf } from './content.js'

/** Apache's remark about a delay that is too long goes on about recalls, which a send never is. */
const ABOUT_RECALLS = '; or if set del msg, the delay time should be bigger than the current time'

/**
 * What has become of the message of a failed attempt.
 *
 * - `notSent`: the request has not left this process.
 * - `refused`: the broker has responded, and has not stored the message.
 * - `unknown`: the request may have arrived, and no response says what the broker has done.
 * - `stored`: the master has the message, but its disk or its replicas have not confirmed that.
 */
export type Outcome = 'notSent' | 'refused' | 'unknown' | 'stored'

/** The outcome of a request that was given to its connection. Only the fields of a response can show `stored`. */
export function outcomeOfError(error: RocketMQError): Outcome {
  if (error instanceof BrokerError) {
    // A proxy responds with SYSTEM_ERROR also if the broker has not answered in time.
    const { responseCode, refusalCause } = error
    const isVague =
      responseCode === ResponseCode.SYSTEM_ERROR && refusalCause !== 'noQueue' && refusalCause !== 'tooLarge'
    return (isVague && error.quota === undefined) || isLostForward(error.remark) ? 'unknown' : 'refused'
  }
  if (error instanceof ConnectionError || error instanceof TimeoutError) return error.outage ? 'notSent' : 'unknown'
  return error instanceof ProtocolError || error instanceof ClientStateError ? 'unknown' : 'notSent'
}

export function mayBeStored(outcome: Outcome): boolean {
  return outcome === 'unknown' || outcome === 'stored'
}

/** Tells the caller of a failed send. Several sends can fail with one error, which then speaks for all of them. */
export function noteMayBeStored(error: { mayBeStored?: boolean }, isPossible: boolean): void {
  error.mayBeStored ||= isPossible
}

/** The error for a response that refuses a send, and whether no other attempt could succeed. */
export function readRefusal(
  { code, remark, extFields }: RemotingCommand,
  content: SendKind & { readonly topic: string },
  brokerName: string,
  address: string | undefined
): { error: RocketMQError; outcome: Outcome; isFinal: boolean } {
  if (content.deduplicationIds !== undefined && code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) {
    return { error: noDeduplicationError(brokerName, content.topic), outcome: 'refused', isFinal: true }
  }
  const error = new BrokerError(code, remark, address ?? brokerName, sendCodeOf(content), extFields)
  // The master has stored it, but its replicas have not confirmed that.
  const outcome = extFields['msgId'] === undefined ? outcomeOfError(error) : 'stored'
  return { error, outcome, isFinal: false }
}

/**
 * The error of a send after these attempts. An unsupported request gets its own error, because retrying it here or
 * elsewhere is useless.
 */
export function sendError(
  topic: string,
  attempts: readonly SendAttempt[],
  costMs: number
): SendError | NotSupportedError {
  const brokers = [...new Set(attempts.map(attempt => attempt.brokerName))]
  const where = `${brokers.length > 1 ? 'brokers' : 'broker'} ${brokers.join(', ')}`
  const effort = `${attempts.length > 1 ? `${attempts.length} attempts in ` : ''}${Math.round(costMs)} ms`
  const last = attempts.at(-1)!.error
  if (last instanceof NotSupportedError) return last
  // An attempt that got only the rest of the time says less about the cause than the refusals before it.
  const refusal = last instanceof TimeoutError && attempts.findLast(({ error }) => error instanceof BrokerError)?.error
  const cause = refusal ? `${last.message}; before that, ${refusal.message}` : last.message
  const error = new SendError(
    `the send to topic ${topic} failed on ${where} after ${effort}: ${cause.replace(ABOUT_RECALLS, '')}${adviceFor(topic, attempts)}`,
    topic,
    attempts
  )
  if (error.responseCode !== ResponseCode.REQUEST_CODE_NOT_SUPPORTED) return error
  return new NotSupportedError(error.message, { cause: error })
}

function adviceFor(topic: string, attempts: readonly SendAttempt[]): string {
  const last = attempts.at(-1)!.error
  // An error of the route has that advice already.
  if (attempts.every(({ error }) => error.outage)) return last.message.endsWith(doctorHint()) ? '' : doctorHint(topic)
  // Apache's remark gives the limit, but not its setting.
  const isTooLate = hasCause(last, 'delayTooLong')
  return isTooLate ? "; use a shorter delay, or raise the broker's setting timerMaxDelaySec" : ''
}

/**
 * The error of a send that timed out before it reached a broker; it names what the send waited for.
 *
 * @param mq undefined when not even the route is known
 */
export function unsentError(
  { nameServerApi, routes }: ClientInstance,
  topic: string,
  mq: MessageQueue | undefined,
  timeoutMs: number
): TimeoutError {
  const { awaited, outage: cause } = nameServerApi
  const within = `within ${timeoutMs} ms`
  if (mq === undefined) {
    return new TimeoutError(`the send to topic ${topic} found no route ${within}: ${awaited}`, timeoutMs, { cause })
  }
  const text = `the send to topic ${topic} was not dispatched to broker ${mq.brokerName} ${within}`
  return routes.masterAddress(mq.brokerName) === undefined
    ? new TimeoutError(`${text}, whose address is not known: ${awaited}`, timeoutMs, { cause })
    : new TimeoutError(text, timeoutMs)
}

/** The error of a send that has spent its time behind an earlier call with its key. */
export function heldKeyError(topic: string, timeoutMs: number): TimeoutError {
  const text =
    `the send to topic ${topic} was not dispatched within ${timeoutMs} ms: it has waited for an earlier sendBatch() ` +
    'or one-way send with its key; await that call first, or use a longer timeout'
  return new TimeoutError(text, timeoutMs)
}

/** The error of a send that has spent its time behind the earlier ones with its key. */
export function turnError(topic: string, brokerName: string, timeoutMs: number): TimeoutError {
  const text =
    `the send to topic ${topic} was not dispatched to broker ${brokerName} within ${timeoutMs} ms: it has waited for ` +
    'earlier sends with its key, because that broker could reorder them; use more keys, or a longer timeout'
  return new TimeoutError(text, timeoutMs)
}

/** The error of a send whose time has ended while its request is in flight. */
export function unansweredError(address: string, timeoutMs: number): TimeoutError {
  return new TimeoutError(`no response from ${address} within ${timeoutMs} ms`, timeoutMs, { address })
}

/** The error for a send that timed out while it waited for its topic's type. */
export function unknownTypeError(topic: string, timeoutMs: number): TimeoutError {
  const text = `the send to topic ${topic} was not dispatched within ${timeoutMs} ms: no broker has told whether the topic has priorities`
  return new TimeoutError(text, timeoutMs)
}

/** The error for a timer message whose broker is older than 5.0. */
function noTimersError(brokerName: string, topic: string): NotSupportedError {
  return new NotSupportedError(
    `broker ${brokerName} is older than 5.0 and has no timers, so it would deliver this message to topic ${topic} at once: use delayTimeLevel, or upgrade the broker`
  )
}

/** A broker is not known to be safe for the lists that this package makes of `sendBatch()`. They are then split. */
export class UnsafeListError extends NotSupportedError {
  constructor(brokerName: string, topic: string) {
    super(
      `broker ${brokerName} is too old or not known to be safe for batches, so this one for topic ${topic} was not sent`
    )
  }
}

/** The warning for a list that the application wants, although its broker may lose it. */
export function lossyListsError(brokerName: string): NotSupportedError {
  return new NotSupportedError(
    `broker ${brokerName} is older than 4.9.0, and if it uses DLedger it acknowledges concurrent batches that it never delivers: ` +
      'leave out autoBatch: true and use sendBatch() in place of send() of an array, or upgrade the broker'
  )
}

/** The error for a message with a deduplication id whose broker lacks the request for such messages. */
function noDeduplicationError(brokerName: string, topic: string): NotSupportedError {
  return new NotSupportedError(
    `broker ${brokerName} is Apache's and cannot deduplicate, so it has not stored this message to topic ${topic}: send it without a deduplicationId, or use this package's broker`
  )
}

/** The error for a transaction with a lite topic on Apache's broker. */
function noLiteTransactionsError(brokerName: string, topic: string): NotSupportedError {
  return new NotSupportedError(
    `broker ${brokerName} would deliver a transactional message to a lite topic of ${topic} before its commit, as Apache's does; ` +
      "send it after your transaction, or use this package's broker"
  )
}

function noLiteTopicsError(brokerName: string, topic: string): NotSupportedError {
  return new NotSupportedError(
    `broker ${brokerName} would never deliver a message to a lite topic of ${topic}, so it was not sent: Apache's broker ` +
      'needs version 5.5.0, with enableLmq=true and enableMultiDispatch=true'
  )
}

/** Why a broker must not get a send. */
export interface Objection {
  readonly error: RocketMQError
  /** False if another broker of its topic might take it. */
  readonly isFinal: boolean
}

/** For a send that has waited for its broker's features, if it depends on them. */
export function objectionOf(
  content: SendContent,
  brokerName: string,
  features: Features | undefined
): Objection | undefined {
  const { topic, timer, deduplicationIds, liteTopic } = content
  if (features === undefined || features.isOwn) return undefined
  // Apache's broker puts the half message itself into the lite topic, so readers would get it even after a rollback.
  if (isLiteHalf(content)) return { error: noLiteTransactionsError(brokerName, topic), isFinal: true }
  if (liteTopic !== undefined && features.fillsLiteTopics === false)
    return { error: noLiteTopicsError(brokerName, topic), isFinal: true }
  if (timer && !features.hasTimers) return { error: noTimersError(brokerName, topic), isFinal: false }
  if (deduplicationIds === undefined || !features.brokerIgnoresUnknown) return undefined
  return { error: noDeduplicationError(brokerName, topic), isFinal: true }
}
