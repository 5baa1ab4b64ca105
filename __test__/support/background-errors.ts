/**
 * Fails a test on a background error that it has not allowed. Clients report lost, expired, damaged and dropped
 * messages only in the background, so a test that ignored these reports could pass although messages were lost.
 *
 * Importing this module, directly or through a helper, covers every client of the test's process that has no `onError`.
 */
import { CLIENT_OPTIONS } from '../../ts/client/client-config.js'
import { ONEWAY_LOSS } from '../../ts/client/outages.js'
import { type ErrorReporter, describeFault, warningReporter } from '../../ts/diagnostics.js'
import {
  BrokerError,
  ConnectionError,
  RocketMQError,
  RouteError,
  SendError,
  TimeoutError,
  hasCause
} from '../../ts/errors.js'
import { invariants } from '../../ts/invariants.js'
import { ResponseCode } from '../../ts/remoting/request-code.js'

/** A predicate, or a pattern for the text `<class of the error>: <operation>: <message>`. */
export type ErrorKind = ((error: Error, doing: string) => boolean) | RegExp

/** Their reports have the same error classes as a failed request. */
const DROPPING_OPERATIONS = new Set(Object.values(ONEWAY_LOSS))

/** Matches by the error of the request itself, which a send or a route lookup wraps. */
function failedRequest(matches: (failure: Error) => boolean): ErrorKind {
  const unwrap = (error: Error): Error =>
    (error instanceof SendError || error instanceof RouteError) && error.cause instanceof RocketMQError
      ? unwrap(error.cause)
      : error
  return (error, doing) => !DROPPING_OPERATIONS.has(doing) && matches(unwrap(error))
}

const hasCode = (error: Error, ...codes: number[]): boolean =>
  error instanceof BrokerError && error.quota === undefined && codes.includes(error.responseCode)

/**
 * Always allowed, because load can delay any response, and a client then closes the silent connection. The timeouts of
 * listeners and shutdowns have no address.
 */
const LATE_RESPONSE = failedRequest(
  error =>
    (error instanceof TimeoutError && error.address !== undefined) ||
    (error instanceof ConnectionError &&
      /silent for the whole time|responds only on a new connection/.test(error.message))
)

/** A server is unreachable, is not the master, lacks its replicas, or has just started and knows no consumers yet. */
export const OUTAGE = failedRequest(
  error =>
    error instanceof ConnectionError ||
    error instanceof RouteError ||
    hasCause(error, 'notMaster') ||
    hasCode(
      error,
      ResponseCode.SYSTEM_BUSY,
      ResponseCode.SUBSCRIPTION_NOT_EXIST,
      ResponseCode.SUBSCRIPTION_NOT_LATEST
    ) ||
    // A broker also responds with this code while it repairs a message.
    (hasCode(error, ResponseCode.SERVICE_NOT_AVAILABLE) && !error.message.includes('damaged')) ||
    (hasCode(error, ResponseCode.SYSTEM_ERROR) && /have not confirmed the change|no consumer for/.test(error.message))
)

/** A topic or a group has been deleted, or does not exist yet. */
export const NOT_FOUND = failedRequest(error => hasCause(error, 'notFound') || error instanceof RouteError)

/** A server refuses the client's credentials, or its access to a topic or a group. */
export const ACCESS_DENIED = failedRequest(
  error => hasCode(error, ResponseCode.NO_PERMISSION) || hasCause(error, 'groupDisabled')
)

/** A listener has thrown an error of its own. That includes a failed assertion, so check results outside it. */
export const LISTENER_FAILURE: ErrorKind = (error, doing) =>
  doing.startsWith('the message listener') && !(error instanceof RocketMQError)

/** A `LitePullConsumer` shuts down with messages that it has not acknowledged, which the group gets again. */
export const UNACKNOWLEDGED = /: shutting down: not acknowledged, and will be redelivered/

/** The members of a group subscribe differently. */
export const DIFFERENT_SUBSCRIPTIONS = /^ConfigError: comparing the subscriptions of the group/

/** A `KillableRegistry` has closed the client's connections. */
export const KILLED = /: the client (?:is closed|was shut down)/

// The following kinds report messages that no listener gets. Allow them only for the client that is meant to miss some.

export const EXPIRED = /^MessagesExpiredError: /
export const RECREATED_TOPIC = /^StoreError: .* its topic was recreated/
export const UNREADABLE_BODY = /^ProtocolError: .*; the body of .* cannot be read/
export const DELIVERY_LIMIT = /^DeliveryLimitError: /

/** Benchmarks and child programs use the same helpers, and have no test to fail. */
const isTest = process.argv[1]?.endsWith('.test.js') === true
const warn = warningReporter()
if (isTest) invariants.isStrict = true
const allowedInFile = [LATE_RESPONSE]

/** Allows these errors for all clients of the test file, including those of helpers. Call it at the top level. */
export function allowInFile(...kinds: ErrorKind[]): void {
  allowedInFile.push(...kinds)
}

/** An `onError` that allows these errors for one client, in addition to those of its file. */
export function allow(...kinds: ErrorKind[]): ErrorReporter {
  return (error, doing, failed) => {
    const text = `${error.name}: ${describeFault(error, doing, failed)}`
    const matches = (kind: ErrorKind): boolean => (kind instanceof RegExp ? kind.test(text) : kind(error, doing))
    if (kinds.some(matches) || allowedInFile.some(matches)) return
    if (!isTest) return warn(error, doing, failed)
    // The client rethrows this as uncaught. Node.js then fails the test that started the client, or the file if that
    // test has ended.
    const hint =
      'If the test causes it, use `onError: allow(kind)` or `allowInFile(kind)` of support/background-errors.'
    throw new Error(`unexpected background error: ${text}\n${hint}`, { cause: error })
  }
}

// The option tables of all clients share this entry. The process warnings that they emit by default would not do:
// after one failed pull, they omit an expiry in the same queue for 30 seconds.
if (isTest) Object.assign(CLIENT_OPTIONS.onError, { default: allow() })
