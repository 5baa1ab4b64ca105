/**
 * Every error this package throws or rejects with. One base class, a closed set of codes, one class per code.
 *
 * @packageDocumentation
 */
import type Long from 'long'
import { type RefusalCause, causeOf, quotaOf } from './causes.js'
import { asArgument } from './format.js'
import { isDate } from './realm.js'
import { toError } from './thrown.js'

export { toError }

/** All values of `RocketMQError.code`. Branch on these, not on error messages. */
export type ErrorCode =
  /** The client is in the wrong state: not started, started twice, or shut down. */
  | 'RMQ_STATE'
  /** An option or setting is unknown, of the wrong type, out of range, or conflicts with another. */
  | 'RMQ_CONFIG'
  /** An argument is invalid, such as an empty topic or a body that is too large. */
  | 'RMQ_ARGUMENT'
  /** The connection failed, or closed before the response arrived. */
  | 'RMQ_CONNECTION'
  /** The request timed out. */
  | 'RMQ_TIMEOUT'
  /** A response or message is malformed. */
  | 'RMQ_PROTOCOL'
  /** A broker or name server returned an error code; see {@link BrokerError}. */
  | 'RMQ_BROKER'
  /** No usable route: no name server, unknown topic, no writable queue, unknown broker. */
  | 'RMQ_ROUTE'
  /** All attempts of a send failed; see {@link SendError}. */
  | 'RMQ_SEND'
  /** A local limit on the number or size of pending requests was reached. */
  | 'RMQ_BUSY'
  /** The message store of an embedded server failed. */
  | 'RMQ_STORE'
  /** An embedded server could not start or stop: port in use, directory locked. */
  | 'RMQ_SERVER'
  /** The caller's AbortSignal fired; `cause` is its reason. */
  | 'RMQ_ABORTED'
  /** This package or the broker does not support the operation. */
  | 'RMQ_NOT_SUPPORTED'

/**
 * Java's codes for client-side errors (`client/common/ClientErrorCode.java`); see {@link
 * RocketMQError.clientErrorCode}.
 */
export const ClientErrorCode = {
  CONNECT_BROKER_EXCEPTION: 10001,
  ACCESS_BROKER_TIMEOUT: 10002,
  BROKER_NOT_EXIST_EXCEPTION: 10003,
  NO_NAME_SERVER_EXCEPTION: 10004,
  NOT_FOUND_TOPIC_EXCEPTION: 10005,
  REQUEST_TIMEOUT_EXCEPTION: 10006,
  CREATE_REPLY_MESSAGE_EXCEPTION: 10007
} as const
/** One of the numbers of {@link ClientErrorCode}. */
export type ClientErrorCode = (typeof ClientErrorCode)[keyof typeof ClientErrorCode]

/** Why a call failed: the object that it would create already exists, or the object that it names does not exist. */
export type ErrorReason = 'exists' | 'notFound'

/**
 * Optional details of an error.
 *
 * @group Supporting types, not for direct use
 */
export interface ErrorDetails {
  /** The error that led to this one. */
  cause?: unknown
  /** Java's number for it, where Java has one. */
  clientErrorCode?: ClientErrorCode | undefined
  /** See {@link RocketMQError.outage}. */
  outage?: boolean | undefined
  /** See {@link RocketMQError.reason}. */
  reason?: ErrorReason | undefined
  /** See {@link RocketMQError.mayBeStored}. */
  mayBeStored?: boolean | undefined
}

/** The base class of all errors that this package throws. */
export abstract class RocketMQError extends Error {
  /** Which kind of failure this is. */
  abstract readonly code: ErrorCode
  /** Whether the same call may succeed if it is retried unchanged. */
  readonly retryable: boolean = false
  /** Java's `ClientErrorCode` for this failure, where Java has one. */
  readonly clientErrorCode: ClientErrorCode | undefined
  /**
   * Set if the cause is a topic, group, user, policy, schedule or job that exists already, or does not exist. Absent
   * otherwise.
   */
  declare readonly reason?: ErrorReason
  /**
   * On the error of a send: true if a broker may have stored the message all the same, so that sending it again can
   * make a duplicate. It is false or absent if nothing was stored.
   */
  declare readonly mayBeStored?: boolean
  readonly #outage: boolean

  constructor(message: string, details: ErrorDetails = {}) {
    super(withExcerpts(message), details.cause === undefined ? undefined : { cause: details.cause })
    this.clientErrorCode = details.clientErrorCode
    this.#outage = details.outage === true
    if (details.reason !== undefined) this.reason = details.reason
    if (details.mayBeStored !== undefined) this.mayBeStored = details.mayBeStored
  }

  /** Whether the operation was not attempted because a broker, a name server or a route's master is unavailable. */
  get outage(): boolean {
    return this.#outage
  }

  /** The name of the class. */
  override get name(): string {
    return this.constructor.name
  }
}

/** The client is in the wrong state for the call. */
export class ClientStateError extends RocketMQError {
  readonly code = 'RMQ_STATE'
}

/** An option is unknown, of the wrong type, out of range, or conflicts with another. */
export class ConfigError extends RocketMQError {
  readonly code = 'RMQ_CONFIG'
}

/** An argument is invalid. Names and sizes follow the rules of Apache's `Validators`. */
export class InvalidArgumentError extends RocketMQError {
  readonly code = 'RMQ_ARGUMENT'
  /** For an invalid message of a list: its index there, from 0. */
  declare readonly index?: number
}

/** The connection failed, or closed before the response arrived. */
export class ConnectionError extends RocketMQError {
  readonly code = 'RMQ_CONNECTION'
  override readonly retryable = true
  /** `host:port` of the peer. */
  readonly address: string

  constructor(message: string, address: string, details: ErrorDetails = {}) {
    super(message, { clientErrorCode: ClientErrorCode.CONNECT_BROKER_EXCEPTION, ...details })
    this.address = address
  }
}

/** The request timed out. The server may still have executed it. */
export class TimeoutError extends RocketMQError {
  readonly code = 'RMQ_TIMEOUT'
  override readonly retryable = true
  /** How long the call waited, in milliseconds. */
  readonly timeoutMs: number
  /** The `host:port` that did not respond, if a single request timed out. */
  readonly address: string | undefined

  constructor(message: string, timeoutMs: number, details: ErrorDetails & { address?: string | undefined } = {}) {
    super(message, { clientErrorCode: ClientErrorCode.ACCESS_BROKER_TIMEOUT, ...details })
    this.timeoutMs = timeoutMs
    this.address = details.address
  }
}

/** A response or message is malformed. */
export class ProtocolError extends RocketMQError {
  readonly code = 'RMQ_PROTOCOL'
}

/** The response codes of transient conditions. */
const RETRYABLE_RESPONSE_CODES: ReadonlySet<number> = new Set([2, 14, 215, 1500])

/** Apache's servers end many remarks with this link, whatever the cause (`common/help/FAQUrl.java#suggestTodo`). */
const FAQ_LINK = /\s*See https?:\/\/rocketmq\.apache\.org\S* for further details\./

/** A broker or name server returned an error. */
export class BrokerError extends RocketMQError {
  readonly code = 'RMQ_BROKER'
  override readonly retryable: boolean
  /** The `ResponseCode` of the response. */
  readonly responseCode: number
  /** The server's error text, or an empty string. */
  readonly remark: string
  /** `host:port` of the server. */
  readonly brokerAddr: string
  /** The `RequestCode` of the request. */
  readonly requestCode: number
  /** The limit that refused the request, such as `sendMessagesPerSecond`. Absent for any other cause. */
  declare readonly quota?: string
  readonly #refusalCause: RefusalCause | undefined

  /** @param fields those of the response */
  constructor(
    responseCode: number,
    remark: string | undefined,
    brokerAddr: string,
    requestCode: number,
    fields: Readonly<Record<string, string>> = {}
  ) {
    const cause = causeOf({ responseCode, requestCode, remark: remark ?? '', fields })
    const why = remark?.replace(FAQ_LINK, '').trim() || 'no reason was given'
    super(`${brokerAddr} rejected the request: ${why} (response code ${responseCode}, request code ${requestCode})`, {
      reason: cause === 'exists' || cause === 'notFound' ? cause : undefined
    })
    this.#refusalCause = cause
    this.responseCode = responseCode
    this.remark = remark ?? ''
    this.brokerAddr = brokerAddr
    this.requestCode = requestCode
    this.retryable = RETRYABLE_RESPONSE_CODES.has(responseCode) && cause !== 'tooLarge'
    const quota = quotaOf(this.remark)
    if (quota !== undefined) this.quota = quota
  }

  /** See {@link hasCause}. @internal */
  get refusalCause(): RefusalCause | undefined {
    return this.#refusalCause
  }
}

/** Whether an error is a server's refusal with this cause. @internal */
export function hasCause(error: unknown, cause: RefusalCause): boolean {
  return error instanceof BrokerError && error.refusalCause === cause
}

/** No usable route: the name servers are unreachable, or the topic is unknown or has no usable queue. */
export class RouteError extends RocketMQError {
  readonly code = 'RMQ_ROUTE'
  override readonly retryable = true
}

/** One attempt of a send that failed. */
export interface SendAttempt {
  /** The broker it went to. */
  brokerName: string
  /** The queue it was for. */
  queueId: number
  /** Time from the start of this attempt to its failure, in milliseconds. */
  durationMs: number
  /** Why it failed. */
  error: RocketMQError
}

/** A send failed on all attempts; `cause` is the last failure. */
export class SendError extends RocketMQError {
  readonly code = 'RMQ_SEND'
  /** Whether the last failure is transient. */
  override readonly retryable: boolean
  /** The topic of the message. */
  readonly topic: string
  /** All attempts in order. */
  readonly attempts: readonly SendAttempt[]
  /** The response code of the last failure if a broker gave one. */
  readonly responseCode: number | undefined
  /** For a message of a list that the broker has refused: its index there, from 0. */
  declare readonly index?: number
  /** The limit that refused the last attempt, such as `maxBytes`. Absent for any other cause. */
  declare readonly quota?: string

  constructor(message: string, topic: string, attempts: readonly SendAttempt[], cause = attempts.at(-1)?.error) {
    super(message, { cause, clientErrorCode: cause?.clientErrorCode, mayBeStored: cause?.mayBeStored })
    this.topic = topic
    this.attempts = attempts
    this.retryable = cause?.retryable ?? true
    const refusal = cause instanceof BrokerError || cause instanceof SendError ? cause : undefined
    this.responseCode = refusal?.responseCode
    if (refusal?.quota !== undefined) this.quota = refusal.quota
  }
}

/** Whether the rate of a quota has refused a request. It had no effect, so it may be repeated. */
export function isOverRate(error: unknown): boolean {
  return (error instanceof BrokerError || error instanceof SendError) && error.quota?.endsWith('PerSecond') === true
}

/** A message that was written to a stream could not be sent; see `cause`. */
export class WriteError extends SendError {
  /** The message as it was written. */
  readonly failedMessage: unknown
  /** The index of that message in the stream, from 0. */
  override readonly index: number
  /**
   * How many messages from the start of the stream were acknowledged without a gap. An import can safely resume after
   * them. Some later messages may be stored too.
   */
  readonly acknowledgedUpTo: number

  constructor(failedMessage: unknown, topic: string, cause: RocketMQError, acknowledgedUpTo = 0, index = 0) {
    super(
      `the message at index ${index} of the stream was not sent: ${cause.message}`,
      topic,
      cause instanceof SendError ? cause.attempts : [],
      cause
    )
    this.failedMessage = failedMessage
    this.index = index
    this.acknowledgedUpTo = acknowledgedUpTo
  }
}

/** A local limit on pending requests was reached. Nothing was sent. */
export class BusyError extends RocketMQError {
  readonly code = 'RMQ_BUSY'
  override readonly retryable = true
}

/** A `MessageStore`, or the store of an embedded server, failed. */
export class StoreError extends RocketMQError {
  readonly code = 'RMQ_STORE'
}

/** A put of a `MessageStore` has an `expectedOffset`, and its queue ends elsewhere. Nothing was stored. */
export class OffsetConflictError extends StoreError {
  readonly topic: string
  readonly queueId: number
  /** Where the put expected the queue to end. */
  readonly expectedOffset: Long
  /** The offset that the queue's next message gets. */
  readonly actualOffset: Long

  constructor(topic: string, queueId: number, expectedOffset: Long, actualOffset: Long) {
    super(
      `queue ${queueId} of topic ${topic} ends at offset ${actualOffset}, not at the expected ${expectedOffset}, so ` +
        'nothing was stored; read its new messages, and decide again'
    )
    this.topic = topic
    this.queueId = queueId
    this.expectedOffset = expectedOffset
    this.actualOffset = actualOffset
  }
}

/** An embedded server could not be started or stopped. */
export class ServerError extends RocketMQError {
  readonly code = 'RMQ_SERVER'
}

/** The caller's AbortSignal fired. */
export class AbortedError extends RocketMQError {
  readonly code = 'RMQ_ABORTED'

  constructor(what: string, signal: AbortSignal) {
    super(`${what} was aborted`, { cause: signal.reason })
  }
}

/** This package or the broker does not support the operation. */
export class NotSupportedError extends RocketMQError {
  readonly code = 'RMQ_NOT_SUPPORTED'
}

/**
 * Wraps an addon exception in an error of this package. The addon quotes a value that it cannot convert, such as a
 * message body, in the error's text and stack, so only the rest of the text is kept.
 */
export function addonError<E extends RocketMQError>(
  Class: new (message: string, details?: ErrorDetails) => E,
  thrown: unknown
): E {
  const cause = toError(thrown)
  const message = cause.message.replace(/ value `.*` into /s, ' value into ')
  return message === cause.message ? new Class(message, { cause }) : new Class(message)
}

/** Returns errors of this package unchanged, and wraps others, which would be bugs here. */
export function asRocketMQError(thrown: unknown): RocketMQError {
  if (thrown instanceof RocketMQError) return thrown
  return new ProtocolError(`unexpected failure: ${toError(thrown).message}`, { cause: thrown })
}

/** A suffix that suggests `doctor`, for errors whose cause is visible only on the servers. */
export function doctorHint(topic?: string): string {
  const options = `-n <name server>${topic === undefined ? '' : ` -t ${asArgument(topic)}`}`
  return `; npx rocketmq-native doctor ${options} can diagnose it`
}

/** Enough for every valid name, and for a small JSON body. `crates/codec/src/excerpt.rs` has the same rule. */
const INPUT_LENGTH = 300
/** A longer run without white space is an input. An excerpt with the punctuation around it is shorter. */
const WORD_LENGTH = 2 * INPUT_LENGTH
/** Twice that of a server's remark, which an error may wrap. */
const TEXT_LENGTH = 8_192

/**
 * An input as an error quotes it: whole up to 300 characters, and otherwise its beginning and its length. For a value
 * that may be a secret, use {@link quoted}.
 */
export function excerpt(input: string): string {
  // A JavaScript caller may have passed anything as a name.
  const text = String(input)
  return text.length <= INPUT_LENGTH ? text : `${prefix(text, INPUT_LENGTH)}… (${text.length} characters)`
}

/**
 * The whole text of an error, with an {@link excerpt} for each overlong word, and cut after 8,192 characters.
 *
 * Every error of this package applies it, which covers inputs that a server or another library has quoted. It cannot
 * tell where an input with white space ends, so code that quotes one calls `excerpt`, which keeps the cause behind it.
 */
export function withExcerpts(text: string): string {
  if (text.length <= WORD_LENGTH) return text
  let kept = ''
  for (const [piece] of text.matchAll(/\s+|\S+/g)) {
    kept += piece.length > WORD_LENGTH ? excerpt(piece) : piece
    if (kept.length > TEXT_LENGTH) return `${prefix(kept, TEXT_LENGTH)}…`
  }
  return kept
}

/** It does not split a surrogate pair. */
function prefix(text: string, length: number): string {
  return text.slice(0, length).replace(/[\ud800-\udbff]$/, '')
}

/** Errors show only the start of a longer string, which may be a misplaced key, body or file. */
const MAX_QUOTED_CHARACTERS = 12

/**
 * Describes a value for an error message: enough to identify it, without an address's password, and only the type of an
 * object.
 */
export function quoted(given: unknown): string {
  switch (typeof given) {
    case 'string':
      return quotedText(given)
    case 'function':
      return 'a function'
    case 'bigint':
      return `${given}n`
    case 'symbol':
      return 'a symbol'
    case 'object':
      return given === null ? 'null' : kindOf(given)
    default:
      return String(given)
  }
}

function quotedText(given: string): string {
  const text = JSON.stringify(shortened(given))
  return given.length <= MAX_QUOTED_CHARACTERS ? text : `${text} (${given.length} characters)`
}

/** Like {@link quoted}, but a name is shown in full if it consists of short words, as keys and tokens do not. */
export function quotedName(given: string): string {
  const isReadable = given.length <= 64 && given.split(/[ ./:_-]/).every(word => /^[\p{L}\d*#]{0,16}$/u.test(word))
  return isReadable ? JSON.stringify(given) : quoted(given)
}

/** A string as {@link quoted} shows it, without quotes and length. */
export function shortened(given: string): string {
  const text = withoutUserInfo(given)
  return text.length <= MAX_QUOTED_CHARACTERS ? text : `${text.slice(0, MAX_QUOTED_CHARACTERS)}…`
}

/**
 * Why a file cannot be read. The name is shown in full only if it ends like a file name, because it may be the file's
 * contents passed by mistake.
 *
 * @param thrown an error from node:fs, whose own message contains the name
 */
export function unreadable(name: string, thrown: unknown): string {
  const reason = /^E\w+: [^,]+/.exec(toError(thrown).message)?.[0] ?? 'not a file name'
  return `${reason}, ${/^[^\n@]{1,255}\.\w{1,10}$/.test(name) ? name : quoted(name)}`
}

/** `http://user:password@host` without the part before the host. */
function withoutUserInfo(text: string): string {
  const at = text.lastIndexOf('@')
  const colon = text.indexOf(':')
  if (at < 0 || colon < 0) return text
  const scheme = text.startsWith('://', colon) ? text.slice(0, colon + 3) : ''
  return `${scheme}***${text.slice(at)}`
}

function kindOf(given: object): string {
  if (Array.isArray(given))
    return `a list of ${[...new Set(given.map(each => typeof each))].join(' and ') || 'nothing'}`
  if (isDate(given) && Number.isNaN(given.getTime())) return 'an invalid Date'
  const name: unknown = given.constructor?.name
  return typeof name !== 'string' || name === '' || name === 'Object' ? 'an object' : `an object of class ${name}`
}

/** The first items of a list for an error text, and how many more there are. */
export function firstOf(items: readonly { toString(): string }[], count = 3): string {
  const more = items.length > count ? ` and ${items.length - count} more` : ''
  return items.slice(0, count).map(String).join(', ') + more
}
