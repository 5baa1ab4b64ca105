import type { ErrorReporter } from '../../diagnostics.js'
import { ConfigError, quoted, toError } from '../../errors.js'
import type { MessageFailure } from '../../message/failure.js'
import type { MessageExt } from '../../message/message-ext.js'
import { isError } from '../../realm.js'

/** They bound the work for a cycle of causes, and for a long list of errors. */
const MAX_DEPTH = 4
const MAX_PARTS = 4

/** Returns the name and message to store as a failure's reason, or undefined to store none. It must be synchronous. */
export type FailureRedactor = (
  error: Error,
  message: MessageExt
) => Pick<MessageFailure, 'name' | 'message'> | undefined

/** @throws ConfigError if the option is neither a boolean nor a function */
export function parseRecordFailure(key: string, given: boolean | FailureRedactor): boolean | FailureRedactor {
  if (typeof given === 'boolean' || typeof given === 'function') return given
  throw new ConfigError(`option ${key} must be true, false or a function that redacts the error, not ${quoted(given)}`)
}

/** The consumer on whose behalf a failure is recorded. */
export interface FailureContext {
  readonly instance: { readonly clientId: string }
  readonly config: { readonly recordFailure: boolean | FailureRedactor }
  readonly report: ErrorReporter
}

/** What to store with a message that failed. If the redactor fails nothing is stored, so that nothing leaks. */
export function failureOf(
  { instance, config: { recordFailure }, report }: FailureContext,
  message: MessageExt,
  error: Error | undefined
): MessageFailure | undefined {
  if (error === undefined || recordFailure === false) return undefined
  try {
    const reason =
      recordFailure === true ? { name: String(error.name), message: withCauses(error) } : recordFailure(error, message)
    if (reason === undefined) return undefined
    if (typeof reason?.name !== 'string' || typeof reason.message !== 'string') {
      throw new ConfigError(`option recordFailure must return { name, message } or undefined, not ${quoted(reason)}`)
    }
    return { name: reason.name, message: reason.message, timestamp: Date.now(), clientId: instance.clientId }
  } catch (thrown) {
    report(toError(thrown), 'recording the reason for a failure')
    return undefined
  }
}

/** `fetch()` always says "fetch failed", and a failed connection to a host with several addresses says nothing itself. */
function withCauses(error: Error | string, depth = 0): string {
  if (typeof error === 'string') return error
  const own = String(error.message)
  if (depth === MAX_DEPTH) return own
  const { errors } = error as Partial<AggregateError>
  const inner = [...(Array.isArray(errors) ? errors.slice(0, MAX_PARTS) : []), error.cause].filter(
    each => isError(each) || typeof each === 'string'
  )
  const added = new Set(inner.map(each => withCauses(each, depth + 1)).filter(text => !own.includes(text)))
  return [own, [...added].join('; ')].filter(text => text !== '').join(': ')
}
