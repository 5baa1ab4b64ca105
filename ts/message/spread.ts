/** The fields of a received message are getters, which a spread does not copy. So it carries the message along. */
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

/** The object as it would be if the message that was spread into it had been a plain one. */
export function withSpreadFields<Init extends object>(given: Init): Init {
  const received = spreadMessageOf(given)
  return received === undefined ? given : { ...plainContent(received, received.body), ...given, [RECEIVED]: undefined }
}
