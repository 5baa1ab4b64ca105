/** What a thread handler and its threads post to each other. */
import { NonRetryableError, isNonRetryable } from '../consumer/listener/non-retryable-error.js'
import { toError } from '../errors.js'
import type { PlainMessage } from '../message/plain-message.js'
import { isError } from '../realm.js'
import { firstFailureOf, withCauses } from '../thrown.js'

/** Limits for encoding an error, whose causes may form a cycle and whose `errors` may be a long list. */
const MAX_DEPTH = 4
const MAX_PARTS = 8

/** One call of the function that a module exports under a name. */
export interface Task {
  readonly url: string
  readonly name: string
  readonly message: PlainMessage
  /** Why the message's `value` was left out. Reading it throws this. */
  readonly withoutValue?: string | undefined
}

export type Outcome = { readonly result: unknown } | { readonly error: EncodedError }

/** What a thread ends with when the module has failed to load. */
export interface LoadFailure {
  readonly loadError: EncodedError
}

/** A structured clone of an error would lose its class, name, code and `errors`, and fail on a cause that cannot be cloned. */
interface EncodedError {
  readonly name: string
  readonly message: string
  readonly stack: string | undefined
  readonly code: string | number | undefined
  readonly isFinal: boolean
  readonly cause: EncodedError | string | undefined
  readonly errors: readonly (EncodedError | string)[] | undefined
}

export function encodeError(thrown: unknown, depth = 0): EncodedError {
  const whole = toError(thrown)
  const error: Error & { code?: unknown; errors?: unknown } = firstFailureOf(whole)
  const { code, cause, errors } = error
  const inner = (each: unknown): EncodedError | string =>
    isError(each) ? encodeError(each, depth + 1) : withCauses(each, depth + 1)
  return {
    name: String(error.name),
    message: String(whole.message),
    stack: typeof error.stack === 'string' ? error.stack : undefined,
    code: typeof code === 'string' || typeof code === 'number' ? code : undefined,
    isFinal: isNonRetryable(error),
    cause: depth < MAX_DEPTH && cause !== undefined ? inner(cause) : undefined,
    errors: depth < MAX_DEPTH && Array.isArray(errors) ? errors.slice(0, MAX_PARTS).map(inner) : undefined
  }
}

export function decodeError({ name, message, stack, code, isFinal, cause, errors }: EncodedError): Error {
  const inner = (each: EncodedError | string): Error | string => (typeof each === 'string' ? each : decodeError(each))
  const error = new (isFinal ? NonRetryableError : Error)(message, cause ? { cause: inner(cause) } : undefined)
  const parts = errors && { errors: errors.map(inner) }
  return Object.assign(error, { name, stack: stack ?? `${name}: ${message}` }, code !== undefined && { code }, parts)
}
