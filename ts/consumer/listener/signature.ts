/** What a handler's declaration reveals before its first call. */
import { isGeneratorFunction } from 'node:util/types'
import { InvalidArgumentError, quoted } from '../../errors.js'

/** The names that other libraries give to the function with which a handler reports its end. */
const CALLBACK_NAME = /^(?:done|callback|cb|next|ack)$/
const PARAMETERS = /^[^(=]*\(([^()]*)\)/
const PATTERN = /\{[^{}]*\}|\[[^[\]]*\]/g

/**
 * @param what such as `the listener`
 * @throws InvalidArgumentError if it is not a function, or would return before it has done its work
 */
export function checkHandler(what: string, given: unknown): void {
  if (typeof given !== 'function') throw new InvalidArgumentError(`${what} must be a function, not ${quoted(given)}`)
  if (isGeneratorFunction(given)) {
    throw new InvalidArgumentError(`${what} is a generator, whose body would not run: use a plain or async function`)
  }
  const callback = given.length < 2 ? undefined : callbackOf(Function.prototype.toString.call(given))
  if (callback === undefined) return
  throw new InvalidArgumentError(
    `${what} takes a callback, ${callback}, but gets none, and its message is done when it returns: write ` +
      '(message, context) => promise, for example with util.promisify()'
  )
}

/** Only the name tells a callback from the context. One that the body never uses does no harm. */
function callbackOf(source: string): string | undefined {
  const [head, list] = PARAMETERS.exec(source) ?? []
  if (head === undefined || list === undefined) return undefined
  const [, ...later] = list.replaceAll(PATTERN, '').split(',')
  const isUsed = (name: string): boolean => new RegExp(`(?<![.\\w])${name}\\b(?!\\.)`).test(source.slice(head.length))
  return later.map(name => name.trim()).find(name => CALLBACK_NAME.test(name) && isUsed(name))
}
