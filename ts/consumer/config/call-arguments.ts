/** The arguments of a consumer's methods. */
import { isDeliberate } from '../../call-options.js'
import { InvalidArgumentError, quoted } from '../../errors.js'
import { MessageExt } from '../../message/message-ext.js'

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
