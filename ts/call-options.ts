/** The options of a client's methods. Destructuring would read a value of any other type as empty options. */
import { checkedSignal } from './abort-listeners.js'
import { InvalidArgumentError, quoted } from './errors.js'
import { checkOptionNames } from './options.js'
import { isPlainObject, isRecord } from './realm.js'

const MAX_EXIT_CODE = 255

/**
 * @param form the options that the method takes, such as `{ signal }`
 * @throws InvalidArgumentError if the value of an option stands in the place of the options
 */
export function checkOptions(method: string, form: string, given: unknown): void {
  if (isRecord(given)) return
  throw new InvalidArgumentError(`${method} takes options such as ${form}, not ${quoted(given)}`)
}

/**
 * The signal of a method that has no other option. An object that has one may have more, as a handler's context does.
 *
 * @throws InvalidArgumentError if these are no options, or the signal is none; ConfigError for an unknown option
 */
export function signalIn(method: string, options: { signal?: AbortSignal | undefined }): AbortSignal | undefined {
  checkOptions(method, '{ signal }', options)
  if (!('signal' in options)) checkOptionNames(method, { signal: true }, options)
  return checkedSignal(options.signal)
}

/**
 * Whether a program seems to have written this argument for the call. A bound method also gets the arguments of an
 * event, such as `'SIGTERM'` or an error, which do no harm.
 */
export function isDeliberate(given: unknown): boolean {
  if (typeof given === 'string') return !given.startsWith('SIG')
  if (typeof given !== 'object' || given === null) return typeof given === 'number'
  return Array.isArray(given) || isPlainObject(given) || isSignal(given)
}

/** As {@link signalIn}, for a method that a program may pass to `process.on()`. */
export function signalOfShutdown(options: { signal?: AbortSignal | undefined }): AbortSignal | undefined {
  return isLimit(options) ? signalIn('shutdown()', options) : options?.signal
}

/** Whether it is meant to limit a shutdown. An exit code or the result of a promise must not keep a client running. */
function isLimit(given: unknown): boolean {
  if (typeof given === 'number') return given > MAX_EXIT_CODE
  if (typeof given !== 'object' || given === null) return false
  return isSignal(given) || Object.keys(given).some(name => /^(?:timeout|deadline|force|grace|drain|abort)/i.test(name))
}

function isSignal(given: object): boolean {
  return 'aborted' in given && 'addEventListener' in given
}
