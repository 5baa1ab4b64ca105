/** A message as callers get it. It leaves out the addresses of its sender and of a consumer that has failed at it. */
import { isUtf8 } from 'node:buffer'
import type { MessageExt } from '../message/message-ext.js'
import { MessageConst, isUserProperty } from '../message/properties.js'

const MARKS: ReadonlySet<string> = new Set([MessageConst.DEDUPLICATION, MessageConst.DEDUPLICATION_ID])

const STRING = { type: 'string' }
const TIME = { type: 'integer', description: 'Milliseconds since 1970.' }

export const MESSAGE_SCHEMA = {
  type: 'object',
  required: ['topic', 'msgId', 'keys', 'properties', 'storeTimestamp'],
  properties: {
    topic: STRING,
    msgId: STRING,
    tags: STRING,
    keys: { type: 'array', items: STRING },
    orderingKey: STRING,
    liteTopic: STRING,
    priority: { type: 'integer' },
    contentType: { type: 'string', description: 'The `Content-Type` of its send, unless it is a CloudEvent.' },
    properties: {
      type: 'object',
      additionalProperties: STRING,
      description: 'Those of a CloudEvent begin with `CE_`.'
    },
    storeTimestamp: TIME,
    failure: {
      type: 'object',
      description: 'Why its last attempt failed.',
      required: ['name', 'message', 'timestamp'],
      properties: { name: STRING, message: STRING, timestamp: TIME }
    },
    body: { type: 'string', description: 'The body, if it is UTF-8.' },
    bodyBase64: { type: 'string', description: 'Any other body.' }
  }
}

/** The properties that its sender has set. The marks of deduplication are not among them. */
export function sentProperties({ properties }: MessageExt): Record<string, string> {
  const sent: (readonly [string, string])[] = []
  properties.forEach((value, name) => isUserProperty(name) && !MARKS.has(name) && sent.push([name, value]))
  return Object.fromEntries(sent)
}

export function messageJson(message: MessageExt): object {
  // First, so that the getters find the properties decoded.
  const properties = sentProperties(message)
  const { topic, msgId, tags, keys, liteTopic, priority, storeTimestamp, failure, bodyView } = message
  const isText = isUtf8(bodyView)
  return {
    topic,
    msgId,
    tags,
    keys: keys?.split(' ').filter(key => key !== '') ?? [],
    orderingKey: message.orderingKey,
    liteTopic,
    priority,
    contentType: message.getProperty(MessageConst.CONTENT_TYPE),
    properties,
    storeTimestamp,
    failure: failure && { name: failure.name, message: failure.message, timestamp: failure.timestamp },
    body: isText ? bodyView.toString() : undefined,
    bodyBase64: isText ? undefined : bodyView.toString('base64')
  }
}
