/**
 * Distinguishes `send(message, selector)` from `send(message, callback)`. Both forms are public, and the function must
 * not be called to find out, so its source decides. If in doubt, it is a selector with three parameters, and a
 * callback with fewer.
 *
 * @packageDocumentation
 */

/** Comments, strings and template literals. */
const NOT_CODE = /\/\/.*|\/\*[^]*?\*\/|(['"])(?:\\.|(?!\1)[^\\\n])*\1|`(?:\\[^]|[^\\`])*`/g
const PARAMETERS = /^(?:(?:function\b\s*)?#?[\w$]*\s*\(\s*)?(\[|[\w$]+)(?:\s*,\s*([\w$]+))?/
const RETURNS_VALUE = /\breturn\b\s*[^\s;}]/
const ERROR_NAME = /^_*(?:err|fail|exc|reason|problem)|Err(?:or)?$/
const RESULT_NAME = /^_*(?:res|result|sendResult|response|reply)$/
const LIST_MEMBERS =
  'at|entries|every|filter|find|findIndex|findLast|flatMap|forEach|length|map|reduce|slice|some|toSorted'
const ERROR_MEMBERS = 'attempts|cause|code|message|name|responseCode|retryable|stack'
const RESULT_MEMBERS = 'messageQueue|msgId|offsetMsgId|queueOffset|sendStatus'

/** Verdicts by source text. */
const verdicts = new Map<string, boolean>()
const MAX_VERDICTS = 256

/** Usually one callback serves all sends, or each send has a new closure with the same source. */
let lastCallback: unknown
let lastSource: string | undefined
let hasWarned = false

/** Whether the only function after a message is a selector. The first one emits a deprecation warning. */
export function isLoneSelector(given: (...args: never[]) => unknown): boolean {
  if (given === lastCallback) return false
  const source = Function.prototype.toString.call(given)
  // All bound functions have the same source, and differ in their length alone.
  const isSelector =
    given.length > 2 ? cachedVerdict(source, true) : source !== lastSource && cachedVerdict(source, false)
  if (isSelector) {
    warnOnce()
    return true
  }
  lastSource = source
  lastCallback = given
  return false
}

function warnOnce(): void {
  if (hasWarned) return
  hasWarned = true
  process.emitWarning(
    'A queue selector without its argument may be mistaken for a callback. Write send(message, selector, undefined).',
    { type: 'DeprecationWarning', code: 'RMQ_LONE_SELECTOR' }
  )
}

function cachedVerdict(source: string, hasThirdParameter: boolean): boolean {
  if (source.endsWith('{ [native code] }')) return hasThirdParameter
  let isSelector = verdicts.get(source)
  if (isSelector === undefined) {
    const code = source.replace(NOT_CODE, text => (text.startsWith('/') ? ' ' : "''"))
    isSelector = hasThirdParameter ? !cannotSelect(code, source) : picksQueue(code)
    if (verdicts.size === MAX_VERDICTS) verdicts.clear()
    verdicts.set(source, isSelector)
  }
  return isSelector
}

/** A callback gets only two arguments, so a function with three is a selector unless it cannot work as one. */
function cannotSelect(code: string, source: string): boolean {
  if (/^class\b/.test(code)) return false
  const [head = '', first = ''] = PARAMETERS.exec(code) ?? []
  // A quote in a regular expression can hide a `return` from `code`.
  const returnsNothing = bodyOf(code, head).startsWith('{') && !RETURNS_VALUE.test(source)
  return returnsNothing || /^async\b/.test(code) || /^_*err(?:or)?$/.test(first)
}

/** @param head the start of the code, up to the second parameter */
function bodyOf(code: string, head: string): string {
  return code.slice(head.length).replace(/^[^]*?(?:=>\s*|\)\s*(?=\{))/, '')
}

function picksQueue(code: string): boolean {
  // A class cannot be called back; as a selector it rejects the send instead of ending the process.
  if (/^class\b/.test(code)) return true
  if (/^async\b/.test(code)) return false
  const [head = '', first, second = ''] = PARAMETERS.exec(code) ?? []
  if (first === undefined || first === '[') return first === '['
  if (ERROR_NAME.test(first) || RESULT_NAME.test(second)) return false
  const whole = bodyOf(code, head)
  if (whole.startsWith('{') && !RETURNS_VALUE.test(whole)) return false
  // Nested functions may have parameters of the same names.
  const [body = ''] = whole.split(/=>|\bfunction\b/, 1)
  const has = (...patterns: string[]): boolean => new RegExp(patterns.join('|')).test(body)
  const name = variable(first)
  if (has(`${name}\\??\\.(?:${ERROR_MEMBERS})\\b`, `\\bthrow\\s+${name}`, `${name}\\s+instanceof\\b`)) return false
  if (second !== '' && has(`${variable(second)}\\??\\.(?:${RESULT_MEMBERS})\\b`)) return false
  // After a successful send the first argument is undefined, so a callback has to test it before it reads it.
  if (has(`(?:!|\\bif\\s*\\(|\\btypeof|[!=]=)\\s*${name}(?!\\s*[.[])`, `${name}\\s*(?:\\?|&&|\\|\\||[!=]=)`)) {
    const returnsElement = has(`(?:^|\\breturn|[?:]|&&)\\s*${name}(?:\\[|\\.(?:at|find)\\()`)
    return returnsElement && has(`${name}(?:\\[\\d|\\??\\.(?:${LIST_MEMBERS})\\b)`)
  }
  if (has(`${name}\\s*=(?!=)`)) return false
  return has(`${name}(?:\\[(?!')|\\s*\\.(?:${LIST_MEMBERS})\\b)`, `\\bof\\s+${name}\\s*\\)`)
}

/** A pattern for the uses of a variable. */
function variable(name: string): string {
  return `(?<![\\w$.])${name.replaceAll('$', '\\$')}(?![\\w$])`
}
