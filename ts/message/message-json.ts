/** Messages as JSON Lines: what `--json` and `messages export` print, and what `messages import` reads. */
import { isUtf8 } from 'node:buffer'
import { quoted } from '../errors.js'
import { parsePriority } from './job-fields.js'
import { isObject, jsonText, readObject } from './json-input.js'
import type { MessageExt } from './message-ext.js'
import type { MessageInit } from './message.js'
import { MessageConst, copiedProperties } from './properties.js'
import { bodyBytes } from './serializer.js'
import { suggestion } from '../options.js'

/** A message with its metadata. The body is text if it is UTF-8, and base64 otherwise. */
export function jsonOf(message: MessageExt): object {
  const { topic, brokerName, queueId, queueOffset, msgId, reconsumeTimes, bornHost, body, flag, failure } = message
  return {
    topic,
    brokerName,
    queueId,
    queueOffset: queueOffset.toString(),
    ...(message.liteTopic !== undefined && { liteTopic: message.liteTopic, liteOffset: message.liteOffset }),
    ...(message.priority !== undefined && { priority: message.priority }),
    msgId,
    reconsumeTimes,
    bornHost,
    bornTimestamp: message.bornTimestamp,
    storeTimestamp: message.storeTimestamp,
    flag,
    ...(failure && { failure }),
    properties: Object.fromEntries(message.properties),
    ...bodyJson(body)
  }
}

function bodyJson(body: Buffer): { body: string } | { bodyBase64: string } {
  return isUtf8(body) ? { body: body.toString() } : { bodyBase64: body.toString('base64') }
}

const CONTENT_FIELDS = [
  'body',
  'bodyBase64',
  'tags',
  'keys',
  'orderingKey',
  'liteTopic',
  'priority',
  'properties',
  'flag'
]
/** Fields that describe the stored message. A new message gets its own. */
const METADATA_FIELDS = new Set([
  'topic',
  'brokerName',
  'queueId',
  'queueOffset',
  'liteOffset',
  'msgId',
  'offsetMsgId',
  'reconsumeTimes',
  'bornHost',
  'bornTimestamp',
  'storeTimestamp',
  'failure',
  'replayed',
  'track'
])

/** For the error of a line that is something else. */
export const ONE_OBJECT_A_LINE = 'each line must be one JSON object, such as {"body":"hello"}'

/** A parsed line. */
export interface ImportedMessage {
  readonly content: Omit<MessageInit<Buffer>, 'topic'>
  /** The queue that it was exported from, if the line names one. */
  readonly source: { readonly brokerName: string; readonly queueId: number } | undefined
}

/** Parses a line. `Message` validates the values of the content fields. @throws Error that says what is wrong */
export function parseMessageLine(line: Buffer): ImportedMessage {
  if (!isUtf8(line)) throw new Error('not UTF-8; name the encoding with --encoding')
  const fields = readObject(jsonText(line), ONE_OBJECT_A_LINE)
  const unknown = Object.keys(fields).find(name => !CONTENT_FIELDS.includes(name) && !METADATA_FIELDS.has(name))
  if (unknown !== undefined) throw new Error(`unknown field ${quoted(unknown)}${suggestion(unknown, CONTENT_FIELDS)}`)
  const { properties: given = {}, brokerName, queueId } = fields
  if (!isObject(given)) throw new Error('"properties" must be an object')
  const properties = given as Record<string, string>
  const {
    tags = properties[MessageConst.TAGS],
    keys = properties[MessageConst.KEYS],
    orderingKey = properties[MessageConst.SHARDING_KEY],
    liteTopic = properties[MessageConst.LITE_TOPIC],
    priority = parsePriority(properties[MessageConst.PRIORITY]),
    flag
  } = fields as Partial<MessageInit>
  return {
    content: {
      body: bodyBytes(bodyOf(fields)),
      tags,
      keys,
      orderingKey,
      ...(liteTopic !== undefined && { liteTopic }),
      ...(priority !== undefined && { priority }),
      flag,
      properties: copiedProperties(Object.entries(properties))
    },
    source: typeof brokerName === 'string' && typeof queueId === 'number' ? { brokerName, queueId } : undefined
  }
}

/** @throws Error unless a line has exactly one body */
export function bodyOf({ body, bodyBase64 }: Record<string, unknown>): Buffer | string {
  if ((body === undefined) === (bodyBase64 === undefined))
    throw new Error('a message needs either "body" or "bodyBase64"')
  if (body !== undefined) {
    // Serializing a parsed value again would round large integers.
    if (typeof body !== 'string')
      throw new Error(`"body" must be a string; jq -c '.body |= tojson' converts JSON values`)
    if (/\p{Cs}/u.test(body)) throw new Error('"body" has an unpaired surrogate; use "bodyBase64" for binary data')
    return body
  }
  // Buffer.from() skips invalid characters.
  const bytes = Buffer.from(typeof bodyBase64 === 'string' ? bodyBase64 : '', 'base64')
  if (bytes.toString('base64') !== bodyBase64) throw new Error('"bodyBase64" is not valid base64')
  return bytes
}
