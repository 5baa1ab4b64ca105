/** Keeps the deduplication ids of the gateway's users apart, so that one user's message cannot hide another's. */
import { hash } from 'node:crypto'
import type { Message } from '../../message/message.js'
import { MAX_DEDUPLICATION_ID_BYTES } from '../../message/message.js'
import type { Caller } from '../callers.js'

/**
 * Puts the caller's user in front of the message's id, whether that is from the header, a field or a property.
 * Otherwise a caller could spell out another user's id. Every gateway of a cluster has to give the same result.
 */
export function scopeToUser(message: Message, { options: { credentials } }: Caller): void {
  if (credentials === undefined || message.deduplicationId === undefined) return
  // A name from Basic authentication has no colon.
  const id = `user=${credentials.accessKey}:${message.deduplicationId}`
  const fits = Buffer.byteLength(id) <= MAX_DEDUPLICATION_ID_BYTES
  message.deduplicationId = fits ? id : `user#${hash('sha256', id, 'base64url')}`
}
