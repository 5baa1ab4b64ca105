/** Reads whatever JavaScript lets a program throw. Of an object it takes only the fields that describe a failure. */
import { isError } from './realm.js'

/** They bound the work for a cycle of causes, and for a long list of errors. */
const MAX_DEPTH = 4
const MAX_PARTS = 4
const MAX_FIELD_LENGTH = 1_024

/** Where APIs put the text of a failure, in order of preference. Other fields may hold a request or its secrets. */
const TEXT_FIELDS = ['message', 'msg', 'errorMessage', 'error_description', 'detail', 'reason', 'title', 'statusText']
const CODE_FIELDS = ['code', 'status', 'statusCode']

/** The password of a URL, which may have an unescaped `@` or `/`. Digits before a path are a port. */
const URL_PASSWORD = /(:\/\/[^\s/:@]{0,256}:)(?!\d+[/?#])[^\s"']{1,512}(?=@)/g
const SECRET_PARAMETER = /([?&;][\w.-]{0,40}(?:password|pwd|secret|token|api[_-]?key|signature)=)[^\s&;"']+/gi

/**
 * Returns an error unchanged, and for any other value an `Error` with its content. The message of a `SuppressedError`
 * names neither of its two failures, so that error is replaced by one whose message has both.
 */
export function toError(thrown: unknown): Error {
  if (isSuppressed(thrown)) return new SuppressedError(thrown.error, thrown.suppressed, withCauses(thrown))
  if (isError(thrown)) return thrown
  const error = new Error(withCauses(thrown))
  const [name, code, stack] = ['name', 'code', 'stack'].map(field => fieldOf(thrown, field))
  // The name of a thrown row or user is data.
  if (typeof name === 'string' && /^\w*(?:Error|Exception)$/.test(name)) error.name = name
  // The frames of this function would only mislead.
  error.stack = typeof stack === 'string' ? stack : `${error.name}: ${error.message}`
  return isScalar(code) ? Object.assign(error, { code }) : error
}

/** The failure of the work itself, if the disposal of a `using` declaration has failed after it. */
export function firstFailureOf(error: Error): Error {
  let first: unknown = error
  for (let depth = 0; depth < MAX_DEPTH && isSuppressed(first); depth++) first = first.suppressed
  return toError(first)
}

/**
 * The text of a thrown value, followed by the texts of its causes. `fetch()` always says "fetch failed", and a failed
 * connection to a host with several addresses says nothing itself.
 */
export function withCauses(thrown: unknown, depth = 0): string {
  if (Object(thrown) !== thrown) return primitiveText(thrown, depth)
  if (isSuppressed(thrown) && depth < MAX_DEPTH) {
    const [work, disposal] = [thrown.suppressed, thrown.error].map(each => withCauses(each, depth + 1))
    return `${work}; then the disposal failed too: ${disposal}`
  }
  const own = isError(thrown) ? String(thrown.message) : objectText(thrown)
  const inner = depth >= MAX_DEPTH ? [] : causesOf(thrown).map(each => withCauses(each, depth + 1))
  const added = new Set(inner.filter(text => !own.includes(text)))
  const text = [own, [...added].join('; ')].filter(part => part !== '').join(': ')
  return text === '' && depth === 0 && !isError(thrown) ? 'an object without a message was thrown' : text
}

/** The causes that may be shown. */
export function causesOf(thrown: unknown): unknown[] {
  const cause = fieldOf(thrown, 'cause')
  // The message of `JSON.parse()` quotes the body, which must not reach logs.
  if (fieldOf(thrown, 'code') === 'RMQ_PROTOCOL' && fieldOf(cause, 'name') === 'SyntaxError') return []
  const errors = Array.isArray(thrown) ? thrown : fieldOf(thrown, 'errors')
  const wrapped = isError(thrown) ? undefined : fieldOf(thrown, 'error')
  const all: unknown[] = [...(Array.isArray(errors) ? errors.slice(0, MAX_PARTS) : []), wrapped, cause]
  return all.filter(each => each !== undefined && each !== null && typeof each !== 'boolean')
}

/** Drivers and `fetch()` quote the URL that has failed, and everybody who reads the text would see it. */
export function withoutUrlSecrets(text: string): string {
  return text.replace(URL_PASSWORD, '$1***').replace(SECRET_PARAMETER, '$1***')
}

function primitiveText(thrown: unknown, depth: number): string {
  if (typeof thrown === 'string' && thrown !== '') return thrown
  return depth === 0 ? `${String(thrown) || 'an empty string'} was thrown` : String(thrown)
}

/** Such as `the card was declined (code CARD_DECLINED, status 402)`. */
function objectText(thrown: unknown): string {
  const text = TEXT_FIELDS.map(name => scalarOf(thrown, name)).find(each => each !== '') ?? ''
  const codes = CODE_FIELDS.flatMap(name => {
    const code = scalarOf(thrown, name)
    return code === '' ? [] : `${name} ${code}`
  }).join(', ')
  return text === '' || codes === '' ? text + codes : `${text} (${codes})`
}

function scalarOf(thrown: unknown, name: string): string {
  const value = fieldOf(thrown, name)
  return isScalar(value) ? String(value).slice(0, MAX_FIELD_LENGTH) : ''
}

function isScalar(value: unknown): value is string | number {
  return typeof value === 'string' || typeof value === 'number'
}

/** A getter that throws must not replace the failure that is being described. */
function fieldOf(thrown: unknown, name: string): unknown {
  try {
    return Reflect.get(Object(thrown), name)
  } catch {
    return undefined
  }
}

/** It goes by name, because compilers that lower `using` bring a class of their own. */
function isSuppressed(thrown: unknown): thrown is SuppressedError {
  return isError(thrown) && thrown.name === 'SuppressedError' && 'suppressed' in thrown
}
