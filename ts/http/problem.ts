/** The gateway's errors, by RFC 9457. Their texts are its own, because those of the client name inner addresses. */
import { denialOf, isUnauthenticated } from '../causes.js'
import {
  BrokerError,
  BusyError,
  ClientErrorCode,
  ConfigError,
  InvalidArgumentError,
  NotSupportedError,
  RocketMQError,
  RouteError,
  SendError,
  hasCause,
  isOverRate
} from '../errors.js'
import { ResponseCode } from '../remoting/request-code.js'

/** Every kind of problem, by its `code`. */
export const PROBLEMS = {
  'invalid-request': { status: 400, title: 'The request is invalid' },
  unauthenticated: { status: 401, title: 'The user or the password is missing or wrong' },
  forbidden: { status: 403, title: 'The user may not do this' },
  'origin-refused': { status: 403, title: 'The origin is not allowed' },
  'host-refused': { status: 403, title: 'The host name is not allowed' },
  'not-found': { status: 404, title: 'There is no such thing' },
  'method-not-allowed': { status: 405, title: 'The method is not allowed' },
  'request-timeout': { status: 408, title: 'The request has not arrived in time', retryable: true },
  'handle-expired': { status: 410, title: 'The invisible time of the handle has ended' },
  'too-large': { status: 413, title: 'The request is too large' },
  'unsupported-encoding': { status: 415, title: 'The content encoding is not supported' },
  'not-supported': { status: 422, title: 'The broker does not support this' },
  quota: { status: 429, title: 'A quota is used up', retryable: true },
  throttled: { status: 429, title: 'There were too many failed logins', retryable: true },
  internal: { status: 500, title: 'The gateway has failed' },
  busy: { status: 503, title: 'The gateway is at a limit', retryable: true },
  unavailable: { status: 503, title: 'The cluster is unavailable, and nothing was done', retryable: true },
  'outcome-unknown': { status: 504, title: 'The outcome is unknown', retryable: true }
} as const

export type ProblemCode = keyof typeof PROBLEMS

/** A rate is available again within a second. Other quotas need consumers, retention or an administrator. */
const RETRY_AFTER_SECONDS = { rate: 1, other: 60 }

/** A request that is not served. Its message is shown to the caller. */
export class Problem extends Error {
  readonly code: ProblemCode
  /** For the header `Retry-After`. */
  readonly retryAfterSeconds: number | undefined

  constructor(code: ProblemCode, detail: string, more: { cause?: unknown; retryAfterSeconds?: number } = {}) {
    super(detail, { cause: more.cause })
    this.code = code
    this.retryAfterSeconds = more.retryAfterSeconds ?? (this.status === 503 ? 1 : undefined)
  }

  get status(): number {
    return PROBLEMS[this.code].status
  }

  toJSON(): object {
    const { code, status, message: detail } = this
    const kind = PROBLEMS[code]
    return {
      type: `urn:rocketmq-native:${code}`,
      title: kind.title,
      status,
      detail,
      code,
      retryable: 'retryable' in kind
    }
  }
}

export function invalid(detail: string): Problem {
  return new Problem('invalid-request', detail)
}

/**
 * What to tell a caller about an error of a request that has had no effect.
 *
 * @param subject what the request was for, such as `topic Orders`
 */
export function problemOf(error: unknown, subject: string): Problem {
  if (error instanceof Problem) return error
  const problem = (code: ProblemCode, detail: string): Problem => new Problem(code, detail, { cause: error })
  if (error instanceof SendError && error.cause !== undefined) return problemOf(error.cause, subject)
  // These are about the caller's own input.
  if (error instanceof InvalidArgumentError || error instanceof ConfigError) return invalid(error.message)
  if (error instanceof BrokerError) return refusalOf(error, subject)
  const denial = deniedAccess(error)
  if (denial !== undefined) return refusalOf(denial, subject)
  if (error instanceof BusyError) return problem('busy', `too many requests for ${subject} are in flight; try again`)
  if (error instanceof NotSupportedError) {
    const examples =
      "Apache's broker has no Idempotency-Key, and before 5.0 no timers and no receiving over HTTP. " +
      "Apache's proxy serves receives only over gRPC, and none of dead letters"
    return problem('not-supported', `the broker of ${subject} lacks a feature that the request needs. ${examples}`)
  }
  if (!(error instanceof RocketMQError)) return problem('internal', "the gateway's log has the cause")
  if (error.clientErrorCode === ClientErrorCode.NOT_FOUND_TOPIC_EXCEPTION && !error.outage) {
    return problem('not-found', `${subject} does not exist; create it`)
  }
  return problem('unavailable', `no broker of ${subject} responds; try again`)
}

/** The refusal behind an error, if access was denied. A proxy checks the user already when it is asked for a route. */
export function deniedAccess(error: unknown): BrokerError | undefined {
  const refusal = error instanceof RouteError ? error.cause : error
  return refusal instanceof BrokerError && refusal.responseCode === ResponseCode.NO_PERMISSION ? refusal : undefined
}

function refusalOf(cause: BrokerError, subject: string): Problem {
  const { responseCode, remark, quota } = cause
  const problem = (code: ProblemCode, detail: string): Problem => new Problem(code, detail, { cause })
  if (quota !== undefined) {
    const retryAfterSeconds = isOverRate(cause) ? RETRY_AFTER_SECONDS.rate : RETRY_AFTER_SECONDS.other
    return new Problem('quota', `the quota ${quota} of the user or of ${subject} is used up`, {
      cause,
      retryAfterSeconds
    })
  }
  if (hasCause(cause, 'groupDisabled')) return problem('forbidden', 'the group is disabled')
  if (hasCause(cause, 'notFound')) return problem('not-found', `${subject} or its group does not exist; create it`)
  if (hasCause(cause, 'delayTooLong')) return invalid("the delay is longer than the broker's timerMaxDelaySec")
  switch (responseCode) {
    case ResponseCode.NO_PERMISSION:
      return denialProblem(cause, subject)
    // These remarks are about the request, not about the broker.
    case ResponseCode.MESSAGE_ILLEGAL:
    case ResponseCode.INVALID_PARAMETER:
    case ResponseCode.SUBSCRIPTION_PARSE_FAILED:
      return invalid(`the broker has refused the request for ${subject}: ${remark}`)
    default:
      return problem('unavailable', `the broker of ${subject} has refused with code ${responseCode}; try again`)
  }
}

function denialProblem(cause: BrokerError, subject: string): Problem {
  // One text for all causes, so that it does not tell which users exist.
  if (isUnauthenticated(cause.remark)) {
    return new Problem('unauthenticated', 'the broker needs a valid user and password, sent with Basic authentication')
  }
  const denial = denialOf(cause.remark)
  if (denial?.cause === 'resource')
    return new Problem('forbidden', `the user needs a permission on ${denial.kind}${denial.name}`)
  return new Problem('forbidden', `the user's policies or the settings of ${subject} forbid this`)
}
