/** The arguments of a consumer's methods. Destructuring would read a value of any other type as empty options. */
import { checkedSignal } from '../../abort-listeners.js'
import { InvalidArgumentError, quoted } from '../../errors.js'
import { MessageExt } from '../../message/message-ext.js'
import { checkOptionNames } from '../../options.js'
import { isError, isPlainObject } from '../../realm.js'

/**
 * @param form the options that the method takes, such as `{ signal }`
 * @throws InvalidArgumentError if the value of an option stands in the place of the options
 */
export function checkOptions(method: string, form: string, given: unknown): void {
  if (typeof given === 'object' && given !== null && !Array.isArray(given) && !isError(given) && !isSignal(given))
    return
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

/** @throws InvalidArgumentError if `pause()` or `resume()` was given topics, queues or a time */
export function checkWholeConsumer(method: string, [given]: readonly unknown[]): void {
  if (!isDeliberate(given)) return
  throw new InvalidArgumentError(
    `${method} applies to the whole consumer and takes no argument, not ${quoted(given)}; to pause some topics, give ` +
      'them a consumer of their own'
  )
}

/** @throws InvalidArgumentError if `subscribe()` of a consumer without listeners was given a handler or options */
export function checkNoHandler(consumer: string, [, filter, more]: ArrayLike<unknown> & Iterable<unknown>): void {
  if (more === undefined && typeof filter !== 'function') return
  throw new InvalidArgumentError(
    `subscribe() of a ${consumer} takes only a topic and a filter; loop over messages(), or use a ` +
      'PushConsumer for handlers'
  )
}

/** @throws InvalidArgumentError if it is not a received message */
export function checkReceived(method: string, given: unknown): void {
  if (given instanceof MessageExt) return
  throw new InvalidArgumentError(
    `${method} takes one received message, not ${quoted(given)}; pass the object itself, not a copy, an id or a list`
  )
}

function isSignal(given: object): boolean {
  return 'aborted' in given && 'addEventListener' in given
}
