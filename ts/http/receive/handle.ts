/**
 * A handle has all that any gateway needs to settle a delivery. It is not signed: it is used with the caller's own
 * user, so a forged one does only what that user could ask of the broker. Its checksum catches mistakes.
 */
import { createHash } from 'node:crypto'
import { escape, unescape } from 'node:querystring'
import type { Delivery } from '../../consumer/pop/receipts.js'
import type { RetryFlag } from '../../consumer/pop/requests.js'
import { isOfProxy } from '../../consumer/pop/transport.js'
import { retryTopicOf } from '../../message/topics.js'
import { invalid } from '../problem.js'

const CHECKSUM_BYTES = 8
const MAX_LENGTH = 1_024
/** An acknowledgement has a bit for each offset from the start of its checkpoint. */
const MAX_SPAN = 2 ** 20
/** The version, which makes a handle begin with a letter; where it was read; nine numbers; the broker. */
const FIELDS = /^1 ([012R])((?: \d{1,15}){9}) (.+)$/s
/** Version 2 is for a proxy: the retries, the expiry, the escaped broker and message id, the proxy's handle. */
const PROXY_FIELDS = /^2 (\d{1,15}) (\d{1,15}) (\S+) (\S*) (.+)$/s

export const HANDLE_SCHEMA = { type: 'string', pattern: '^[A-Za-z0-9_-]+$', maxLength: MAX_LENGTH }

/** A topic and a group, with their namespace. */
export interface Place {
  readonly topic: string
  readonly group: string
}

export function handleOf(place: Place, delivery: Delivery): string {
  const fields = Buffer.from(fieldsOf(place, delivery).join(' '))
  return Buffer.concat([fields, checksumOf(place, fields)]).toString('base64url')
}

function fieldsOf(place: Place, delivery: Delivery): (string | number)[] {
  const { checkpoint, offset, commitLogOffset, retries, expiresAtMs } = delivery
  if (isOfProxy(checkpoint)) {
    const { messageId, handle } = checkpoint.receipts.get(offset)!
    return [2, retries, expiresAtMs, escape(checkpoint.brokerName), escape(messageId), handle]
  }
  const { topic, retryFlag, queueId, startOffset, popTime, invisibleTime, reviveQueueId, brokerName } = checkpoint
  const ofCheckpoint = [queueId, startOffset, popTime, invisibleTime, reviveQueueId]
  const source = topic === place.topic ? retryFlag : 'R'
  return [1, source, ...ofCheckpoint, offset, commitLogOffset, retries, expiresAtMs, brokerName]
}

/** @throws Problem if it is altered, or of another topic or group */
export function deliveryOf(place: Place, handle: string): Delivery {
  const bytes = Buffer.from(handle.length <= MAX_LENGTH ? handle : '', 'base64url')
  const fields = bytes.subarray(0, -CHECKSUM_BYTES)
  // Decoding skips foreign characters, so one handle would have many spellings.
  const isWhole =
    bytes.toString('base64url') === handle && checksumOf(place, fields).equals(bytes.subarray(fields.length))
  const text = isWhole ? fields.toString() : ''
  const delivery = brokerDeliveryOf(place, text) ?? proxyDeliveryOf(place, text)
  if (delivery !== undefined) return delivery
  throw invalid('the handle is altered, or is from another topic or group; pass it as it was received')
}

function brokerDeliveryOf(place: Place, text: string): Delivery | undefined {
  const [, source, numbers, brokerName] = FIELDS.exec(text) ?? []
  if (numbers === undefined) return undefined
  const values = numbers.trim().split(' ').map(Number)
  const next = (): number => values.shift()!
  const checkpoint = {
    brokerName: brokerName!,
    topic: source === 'R' ? retryTopicOf(place.group) : place.topic,
    // The pattern allows no other.
    retryFlag: (source === 'R' ? '0' : source) as RetryFlag,
    queueId: next(),
    startOffset: next(),
    popTime: next(),
    invisibleTime: next(),
    reviveQueueId: next()
  }
  const delivery = { checkpoint, offset: next(), commitLogOffset: next(), retries: next(), expiresAtMs: next() }
  const span = delivery.offset - checkpoint.startOffset
  return span >= 0 && span < MAX_SPAN ? delivery : undefined
}

function proxyDeliveryOf({ topic }: Place, text: string): Delivery | undefined {
  const [, retries, expiresAtMs, brokerName = '', messageId = '', handle] = PROXY_FIELDS.exec(text) ?? []
  if (handle === undefined) return undefined
  // The proxy's handle has the queue, the offset and the times.
  const receipts = new Map([[0, { handle, messageId: unescape(messageId) }]])
  const checkpoint = { brokerName: unescape(brokerName), topic, queueId: 0, popTime: 0, invisibleTime: 0, receipts }
  return { checkpoint, offset: 0, commitLogOffset: -1, retries: Number(retries), expiresAtMs: Number(expiresAtMs) }
}

function checksumOf({ topic, group }: Place, fields: Buffer): Buffer {
  return createHash('sha256').update(`${topic} ${group} `).update(fields).digest().subarray(0, CHECKSUM_BYTES)
}
