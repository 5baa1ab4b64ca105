import type { ErrorReporter } from '../../diagnostics.js'
import { ConfigError, quoted, toError } from '../../errors.js'
import type { MessageFailure } from '../../message/failure.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageConst } from '../../message/properties.js'
import { isError } from '../../realm.js'
import { firstFailureOf, withCauses, withoutUrlSecrets } from '../../thrown.js'
import { catchRejection, checkSynchronous } from './synchronous.js'

/** It bounds the work for a cycle of causes. */
const MAX_DEPTH = 4
/** In bytes. It leaves room for the largest failure, and for what a broker adds to a retry. */
const MAX_PROPERTIES_WITH_STACK = 20 * 1024
/** A line of a stack as V8 writes it: it ends with a position, or with a word such as `(<anonymous>)`. */
const FRAME = /^ {4}at .*(?::\d+|\)|<anonymous>)$/gm

/**
 * Returns the name and message to store as a failure's reason, or undefined to store none. A stack is stored only if it
 * returns one. It must be synchronous.
 */
export type FailureRedactor = (
  error: Error,
  message: MessageExt
) => Pick<MessageFailure, 'name' | 'message' | 'stack'> | undefined

/** @throws ConfigError if the option is neither a boolean nor a function */
export function parseRecordFailure(key: string, given: boolean | FailureRedactor): boolean | FailureRedactor {
  checkSynchronous(`option ${key}`, given)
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
    const original = error.message
    const reason = recordFailure === true ? reasonOf(error) : recordFailure(error, message)
    if (reason === undefined) return undefined
    if (typeof reason?.name !== 'string' || typeof reason.message !== 'string') {
      catchRejection(reason)
      throw new ConfigError(`option recordFailure must return { name, message } or undefined, not ${quoted(reason)}`)
    }
    // A redactor may return the error itself, whose stack repeats a message that it has changed.
    const given = !isError(reason) && typeof reason.stack === 'string' && hasRoomForStack(message) ? reason.stack : ''
    const { name, message: text } = reason
    // So does the stack in a copy of the error.
    const revealsOriginal = given.includes(`: ${original}`) && !text.includes(original)
    const stack = withoutUrlSecrets(revealsOriginal ? framesOf({ stack: given, message: original }) : given)
    const failure = { name, message: withoutUrlSecrets(text), ...(stack !== '' && { stack }) }
    return { ...failure, timestamp: Date.now(), clientId: instance.clientId }
  } catch (thrown) {
    report(toError(thrown), 'recording the reason for a failure')
    return undefined
  }
}

function reasonOf(error: Error): ReturnType<FailureRedactor> {
  const first = firstFailureOf(error)
  const parts = [framesOf(first)]
  let { cause } = first
  for (let depth = 0; depth < MAX_DEPTH && isError(cause); depth++, { cause } = cause) {
    const frames = framesOf(cause)
    if (frames !== '') parts.push(`caused by ${String(cause.name)}`, frames)
  }
  return { name: String(first.name), message: withCauses(error), stack: parts.join('\n').trim() }
}

function framesOf(error: Pick<Error, 'stack' | 'message'>): string {
  try {
    const { stack = '', message } = error
    // It begins with the message, which may quote another stack. A handler may have changed the message since.
    const header = `: ${message}\n`
    const at = stack.indexOf(header)
    const frames = at >= 0 && at < stack.indexOf('\n') ? stack.slice(at + header.length) : stack
    return (frames.match(FRAME) ?? []).map(line => line.trim()).join('\n')
  } catch {
    // Its stack is not text, or cannot be read. That must not cost the name and the message.
    return ''
  }
}

/** Brokers leave out a failure that does not fit among the properties, and the reason matters more than its stack. */
function hasRoomForStack({ properties }: MessageExt): boolean {
  const own = [...properties].filter(([name]) => name !== MessageConst.FAILURE)
  return Buffer.byteLength(own.flat().join(' ')) <= MAX_PROPERTIES_WITH_STACK
}
