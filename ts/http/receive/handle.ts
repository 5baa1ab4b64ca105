/**
 * A handle has all that any gateway needs to settle a delivery. It is not signed: it is used with the caller's own
 * user, so a forged one does only what that user could ask of the broker. Its checksum catches mistakes.
 */
import { createHash } from 'node:crypto'
import type { PopCheckpoint, RetryFlag } from '../../consumer/pop/requests.js'
import { retryTopicOf } from '../../message/topics.js'
import { invalid } from '../problem.js'

const CHECKSUM_BYTES = 8
const MAX_LENGTH = 1_024
/** An acknowledgement has a bit for each offset from the start of its checkpoint. */
const MAX_SPAN = 2 ** 20
/** The version, which makes a handle begin with a letter; where it was read; nine numbers; the broker. */
const FIELDS = /^1 ([012R])((?: \d{1,15}){9}) (.+)$/s

export const HANDLE_SCHEMA = { type: 'string', pattern: '^[A-Za-z0-9_-]+$', maxLength: MAX_LENGTH }

/** A topic and a group, with their namespace. */
export interface Place {
  readonly topic: string
  readonly group: string
}

/** One delivery of a message. */
export interface Delivery {
  readonly checkpoint: PopCheckpoint
  readonly offset: number
  readonly commitLogOffset: number
  /** How many retries the message has used. */
  readonly retries: number
  /** By a gateway's clock, since a broker's may be virtual. */
  readonly expiresAtMs: number
}

export function handleOf(
  place: Place,
  { checkpoint, offset, commitLogOffset, retries, expiresAtMs }: Delivery
): string {
  const { topic, retryFlag, queueId, startOffset, popTime, invisibleTime, reviveQueueId, brokerName } = checkpoint
  const ofCheckpoint = [queueId, startOffset, popTime, invisibleTime, reviveQueueId]
  const source = topic === place.topic ? retryFlag : 'R'
  const fields = Buffer.from(
    [1, source, ...ofCheckpoint, offset, commitLogOffset, retries, expiresAtMs, brokerName].join(' ')
  )
  return Buffer.concat([fields, checksumOf(place, fields)]).toString('base64url')
}

/** @throws Problem if it is altered, or of another topic or group */
export function deliveryOf(place: Place, handle: string): Delivery {
  const bytes = Buffer.from(handle.length <= MAX_LENGTH ? handle : '', 'base64url')
  const fields = bytes.subarray(0, -CHECKSUM_BYTES)
  // Decoding skips foreign characters, so one handle would have many spellings.
  const isWhole =
    bytes.toString('base64url') === handle && checksumOf(place, fields).equals(bytes.subarray(fields.length))
  const [, source, numbers = '', brokerName] = (isWhole && FIELDS.exec(fields.toString())) || []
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
  if (span >= 0 && span < MAX_SPAN) return delivery
  throw invalid('the handle is altered, or is from another topic or group; pass it as it was received')
}

function checksumOf({ topic, group }: Place, fields: Buffer): Buffer {
  return createHash('sha256').update(`${topic} ${group} `).update(fields).digest().subarray(0, CHECKSUM_BYTES)
}
