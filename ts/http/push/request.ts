/** A message as an HTTP request. Its sender chooses its fields, so none may set or split a header. */
import { withoutNamespace } from '../../client/namespace.js'
import { retriesUsed } from '../../consumer/config/attempts.js'
import type { MessageExt } from '../../message/message-ext.js'
import { sentProperties } from '../message-json.js'
import {
  CONTENT_TYPE_PROPERTY,
  EVENT_HEADER,
  EVENT_PROPERTY,
  NO_DATA,
  attributeHeader,
  headerText
} from '../send/cloud-events.js'
import { traceOf } from '../send/trace.js'
import { AUTO, jsonTypeOf, mediaTypeOf } from './media-type.js'
import { signatureHeaders } from './signature.js'

export interface PushRequest {
  readonly headers: Readonly<Record<string, string>>
  readonly body: Buffer
}

export interface RequestSettings {
  /** Each one signs. */
  readonly keys: readonly Buffer[]
  /** The endpoint gets topics without it. */
  readonly namespace: string | undefined
  /** A media type or `auto`; undefined for JSON or plain bytes. A CloudEvent's own type takes precedence. */
  readonly contentType: string | undefined
}

/** The request for one attempt of a message. */
export function requestOf(message: MessageExt, { keys, namespace, contentType }: RequestSettings): PushRequest {
  const isEvent = message.getProperty(`${EVENT_PROPERTY}specversion`) !== undefined
  const body = isEvent && message.body.equals(NO_DATA) ? Buffer.alloc(0) : message.body
  // Dots separate the signed parts.
  const id = headerText(message.msgId).replaceAll('.', '%2E')
  const headers = signatureHeaders(keys, id, Date.now(), body)
  headers['user-agent'] = 'rocketmq-native'
  headers['content-length'] = String(body.length)
  const type = contentType === AUTO ? mediaTypeOf(message) : (contentType ?? jsonTypeOf(message))
  if (type !== undefined || !isEvent) headers['content-type'] = type ?? 'application/octet-stream'
  const properties = sentProperties(message)
  Object.assign(headers, traceOf(properties))

  const fields = {
    'rocketmq-topic': withoutNamespace(namespace, message.topic),
    'rocketmq-tags': message.tags,
    'rocketmq-keys': message.keys,
    'rocketmq-ordering-key': message.orderingKey,
    'rocketmq-attempt': String(retriesUsed(message) + 1)
  }
  for (const [name, value] of Object.entries(fields)) if (value !== undefined) headers[name] = headerText(value)

  // They share one header, because the names of headers have no case and few characters.
  const pairs: string[] = []
  for (const [name, value] of Object.entries(properties)) {
    const header = isEvent ? eventHeader(message, name, value) : undefined
    if (header === undefined) pairs.push(`${encodeURIComponent(name)}=${encodeURIComponent(value)}`)
    else headers[header.name] = header.value
  }
  if (pairs.length > 0) headers['rocketmq-properties'] = pairs.join('&')
  return { headers, body }
}

/** The header for a property of a CloudEvent; undefined if it is no valid attribute. */
function eventHeader(message: MessageExt, name: string, value: string): { name: string; value: string } | undefined {
  if (name === CONTENT_TYPE_PROPERTY) return /^[ -~]+$/.test(value) ? { name: 'content-type', value } : undefined
  const attribute = name.slice(EVENT_PROPERTY.length)
  if (!name.startsWith(EVENT_PROPERTY) || !/^[a-z\d]+$/.test(attribute) || attribute === 'datacontenttype')
    return undefined
  return { name: EVENT_HEADER + attribute, value: attributeHeader(message, attribute, value) }
}
