/** The `Content-Type` with which a message is posted. */
import { isUtf8 } from 'node:buffer'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageConst } from '../../message/properties.js'

/** Instead of one type for all messages. */
export const AUTO = 'auto'

/** curl and `fetch()` name these unless they are given a type, also for JSON. */
const CLIENT_DEFAULTS = new Set(['application/x-www-form-urlencoded', 'text/plain;charset=UTF-8'])
const MEDIA_TYPE = /^[\w!#$%&'*+.^`|~-]+\/[\w!#$%&'*+.^`|~-]+(?: *;[ -~]*)?$/

export function isMediaType(text: string): boolean {
  return MEDIA_TYPE.test(text)
}

/** The type that the message was sent with, or else that of JSON. Undefined if it is unknown. */
export function mediaTypeOf(message: MessageExt): string | undefined {
  const stored = message.getProperty(MessageConst.CONTENT_TYPE)
  const sent = stored !== undefined && isMediaType(stored) ? stored : undefined
  if (sent !== undefined && !CLIENT_DEFAULTS.has(sent)) return sent
  return isJsonDocument(message.body) ? 'application/json' : sent
}

/** The type of a message that is JSON, unless its sender has named another. `express.json()` reads no other body. */
export function jsonTypeOf(message: MessageExt): string | undefined {
  const type = message.getProperty(MessageConst.CONTENT_TYPE) ?? mediaTypeOf(message)
  return type !== undefined && isMediaType(type) && /^application\/json\s*(;|$)/i.test(type) ? type : undefined
}

/** An object or an array. A lone number may as well be text, and `express.json()` refuses one. */
function isJsonDocument(body: Buffer): boolean {
  if (!isUtf8(body)) return false
  const text = body.toString()
  if (!/^\s*[{[]/.test(text)) return false
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}
