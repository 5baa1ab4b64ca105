/**
 * A handle has all that any gateway needs to settle a delivery. It is not signed: it is used with the caller's own
 * user, so a forged one does only what that user could ask of the broker. Its checksum catches mistakes.
 */
import { hash } from 'node:crypto'
import { escape, unescape } from 'node:querystring'
import type { Delivery } from '../../consumer/pop/receipts.js'
import type { PopCheckpoint, RetryFlag } from '../../consumer/pop/requests.js'
import { isOfProxy } from '../../consumer/pop/transport.js'
import { retryTopicOf } from '../../message/topics.js'
import { invalid } from '../problem.js'

const CHECKSUM_BYTES = 8
const MAX_LENGTH = 1_024
/** An acknowledgement has a bit for each offset from the start of its checkpoint. */
const MAX_SPAN = 2 ** 20
/**
 * The version, which makes a handle begin with a letter; the checkpoint, as where it was read and five numbers; four
 * numbers of the delivery; the broker.
 */
const FIELDS = /^1 ([012R](?: \d{1,15}){5}) (\d{1,15}) (\d{1,15}) (\d{1,15}) (\d{1,15}) (.+)$/s
/** Version 2 is for a proxy: the retries, the expiry, the escaped broker and message id, the proxy's handle. */
const PROXY_FIELDS = /^2 (\d{1,15}) (\d{1,15}) (\S+) (\S*) (.+)$/s

export const HANDLE_SCHEMA = { type: 'string', pattern: '^[A-Za-z0-9_-]+$', maxLength: MAX_LENGTH }

/** A topic and a group, with their namespace. */
export interface Place {
  readonly topic: string
  readonly group: string
}

export function handleOf(place: Place, delivery: Delivery): string {
  const fields = fieldsOf(place, delivery)
  const bytes = Buffer.allocUnsafe(Buffer.byteLength(fields) + CHECKSUM_BYTES)
  bytes.write(checksumOf(place, fields), bytes.write(fields), 'latin1')
  return bytes.toString('base64url')
}

function fieldsOf(place: Place, delivery: Delivery): string {
  const { checkpoint, offset, commitLogOffset, retries, expiresAtMs } = delivery
  if (isOfProxy(checkpoint)) {
    const { messageId, handle } = checkpoint.receipts.get(offset)!
    return `2 ${retries} ${expiresAtMs} ${escape(checkpoint.brokerName)} ${escape(messageId)} ${handle}`
  }
  const { topic, retryFlag, queueId, startOffset, popTime, invisibleTime, reviveQueueId, brokerName } = checkpoint
  const source = topic === place.topic ? retryFlag : 'R'
  const ofCheckpoint = `${source} ${queueId} ${startOffset} ${popTime} ${invisibleTime} ${reviveQueueId}`
  return `1 ${ofCheckpoint} ${offset} ${commitLogOffset} ${retries} ${expiresAtMs} ${brokerName}`
}

/** Reads the handles of one request. Neighbors from one pop share a checkpoint, and so an acknowledgement. */
export class HandleReader {
  readonly #place: Place
  #last: { readonly text: string; readonly checkpoint: PopCheckpoint } | undefined

  constructor(place: Place) {
    this.#place = place
  }

  /** @throws Problem if it is altered, or of another topic or group */
  read(handle: string): Delivery {
    const bytes = Buffer.from(handle.length <= MAX_LENGTH ? handle : '', 'base64url')
    const end = Math.max(0, bytes.length - CHECKSUM_BYTES)
    const fields = bytes.toString('utf8', 0, end)
    // Decoding skips foreign characters, so one handle would have many spellings.
    const isWhole =
      bytes.toString('base64url') === handle && checksumOf(this.#place, fields) === bytes.toString('latin1', end)
    const delivery = isWhole ? (this.#brokerDeliveryOf(fields) ?? proxyDeliveryOf(this.#place, fields)) : undefined
    if (delivery !== undefined) return delivery
    throw invalid('the handle is altered, or is from another topic or group; pass it as it was received')
  }

  #brokerDeliveryOf(fields: string): Delivery | undefined {
    const found = FIELDS.exec(fields)
    if (found === null) return undefined
    const [, text = '', offset, commitLogOffset, retries, expiresAtMs, brokerName = ''] = found
    if (this.#last?.text !== text || this.#last.checkpoint.brokerName !== brokerName) {
      this.#last = { text, checkpoint: checkpointOf(this.#place, text, brokerName) }
    }
    const { checkpoint } = this.#last
    const span = Number(offset) - checkpoint.startOffset
    if (span < 0 || span >= MAX_SPAN) return undefined
    return {
      checkpoint,
      offset: Number(offset),
      commitLogOffset: Number(commitLogOffset),
      retries: Number(retries),
      expiresAtMs: Number(expiresAtMs)
    }
  }
}

function checkpointOf(place: Place, text: string, brokerName: string): PopCheckpoint {
  const [source, queueId, startOffset, popTime, invisibleTime, reviveQueueId] = text.split(' ')
  return {
    brokerName,
    topic: source === 'R' ? retryTopicOf(place.group) : place.topic,
    // The pattern allows no other.
    retryFlag: (source === 'R' ? '0' : source) as RetryFlag,
    queueId: Number(queueId),
    startOffset: Number(startOffset),
    popTime: Number(popTime),
    invisibleTime: Number(invisibleTime),
    reviveQueueId: Number(reviveQueueId)
  }
}

function proxyDeliveryOf({ topic }: Place, text: string): Delivery | undefined {
  const [, retries, expiresAtMs, brokerName = '', messageId = '', handle] = PROXY_FIELDS.exec(text) ?? []
  if (handle === undefined) return undefined
  // The proxy's handle has the queue, the offset and the times.
  const receipts = new Map([[0, { handle, messageId: unescape(messageId) }]])
  const checkpoint = { brokerName: unescape(brokerName), topic, queueId: 0, popTime: 0, invisibleTime: 0, receipts }
  return { checkpoint, offset: 0, commitLogOffset: -1, retries: Number(retries), expiresAtMs: Number(expiresAtMs) }
}

/** A character for each byte, because a buffer costs more than the hash. */
function checksumOf({ topic, group }: Place, fields: string): string {
  return hash('sha256', `${topic} ${group} ${fields}`, 'binary').slice(0, CHECKSUM_BYTES)
}
