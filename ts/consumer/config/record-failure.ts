import type { ErrorReporter } from '../../diagnostics.js'
import { ConfigError, ProtocolError, quoted, toError } from '../../errors.js'
import type { MessageFailure } from '../../message/failure.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageConst } from '../../message/properties.js'
import { isError } from '../../realm.js'

/** They bound the work for a cycle of causes, and for a long list of errors. */
const MAX_DEPTH = 4
const MAX_PARTS = 4
/** In bytes. It leaves room for the largest failure, and for what a broker adds to a retry. */
const MAX_PROPERTIES_WITH_STACK = 20 * 1024
/** A line of a stack as V8 writes it: it ends with a position, or with a word such as `(<anonymous>)`. */
const FRAME = /^ {4}at .*(?::\d+|\)|<anonymous>)$/gm
/** The password of a URL, which may have an unescaped `@` or `/`. Digits before a path are a port. */
const URL_PASSWORD = /(:\/\/[^\s/:@]{0,256}:)(?!\d+[/?#])[^\s"']{1,512}(?=@)/g
const SECRET_PARAMETER = /([?&;][\w.-]{0,40}(?:password|pwd|secret|token|api[_-]?key|signature)=)[^\s&;"']+/gi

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

/** Drivers and `fetch()` quote the URL that has failed, and everybody who reads the dead letters would see it. */
function withoutUrlSecrets(text: string): string {
  return text.replace(URL_PASSWORD, '$1***').replace(SECRET_PARAMETER, '$1***')
}

function reasonOf(error: Error): ReturnType<FailureRedactor> {
  const parts = [framesOf(error)]
  let { cause } = error
  for (let depth = 0; depth < MAX_DEPTH && isError(cause); depth++, { cause } = cause) {
    const frames = framesOf(cause)
    if (frames !== '') parts.push(`caused by ${String(cause.name)}`, frames)
  }
  return { name: String(error.name), message: withCauses(error), stack: parts.join('\n').trim() }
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

/** `fetch()` always says "fetch failed", and a failed connection to a host with several addresses says nothing itself. */
function withCauses(error: Error | string, depth = 0): string {
  if (typeof error === 'string') return error
  const own = String(error.message)
  // The message of `JSON.parse()` quotes the body, which must not reach logs by way of `doctor`.
  const isUnreadableBody = error instanceof ProtocolError && isError(error.cause) && error.cause.name === 'SyntaxError'
  if (depth === MAX_DEPTH || isUnreadableBody) return own
  const { errors } = error as Partial<AggregateError>
  const inner = [...(Array.isArray(errors) ? errors.slice(0, MAX_PARTS) : []), error.cause].filter(
    each => isError(each) || typeof each === 'string'
  )
  const added = new Set(inner.map(each => withCauses(each, depth + 1)).filter(text => !own.includes(text)))
  return [own, [...added].join('; ')].filter(text => text !== '').join(': ')
}
