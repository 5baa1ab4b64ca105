/** The fields of a received message are getters, which a spread does not copy. So it carries the message along. */
import { MESSAGE_FIELDS } from './fields.js'
import type { MessageExt } from './message-ext.js'
import { plainContent } from './plain-message.js'

/** The key of an own field of each received message, whose value is that message. */
export const RECEIVED: unique symbol = Symbol('received')

/** Every spread of a received message has this field. A loop over the names of an object finds it at no cost. */
export const FIELD_OF_SPREADS = 'bodyCRC' satisfies keyof MessageExt

/** The received message that was spread into this object. */
export function spreadMessageOf(given: object): MessageExt | undefined {
  const received = (given as Partial<MessageExt>)[RECEIVED] // any object may have it
  return received === given ? undefined : received
}

/**
 * The object as it would be if the message that was spread into it had been a plain one.
 *
 * @throws InvalidArgumentError for a misspelt field, which the received one would hide
 */
export function withSpreadFields<Init extends object>(given: Init): Init {
  const received = spreadMessageOf(given)
  if (received === undefined) return given
  // The spread has copied the parsed body. Another value is meant as the new body.
  const isOwnValue = Object.is(Reflect.get(given, 'value'), Reflect.get(received, 'value'))
  MESSAGE_FIELDS.check(isOwnValue ? { ...given, value: undefined } : given)
  return { ...plainContent(received, received.body), ...given, [RECEIVED]: undefined }
}
