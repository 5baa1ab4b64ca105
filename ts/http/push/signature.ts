/** The symmetric signatures of Standard Webhooks. */
import { createHmac } from 'node:crypto'

const PREFIX = 'whsec_'
/** The specification's minimum. */
export const MIN_SECRET_BYTES = 24

/** The key of a secret such as `whsec_<base64>`; undefined if the secret is malformed or too short. */
export function keyOf(secret: string): Buffer | undefined {
  const encoded = secret.slice(PREFIX.length)
  const key = Buffer.from(encoded, 'base64')
  // Buffer.from() skips invalid characters.
  const isValid = secret.startsWith(PREFIX) && key.toString('base64') === encoded
  return isValid && key.length >= MIN_SECRET_BYTES ? key : undefined
}

/** The headers that sign a body, with a signature for each key. @param id ASCII without a dot */
export function signatureHeaders(
  keys: readonly Buffer[],
  id: string,
  timeMs: number,
  body: Buffer
): Record<string, string> {
  const timestamp = String(Math.floor(timeMs / 1_000))
  const sign = (key: Buffer): string =>
    `v1,${createHmac('sha256', key).update(`${id}.${timestamp}.`).update(body).digest('base64')}`
  return { 'webhook-id': id, 'webhook-timestamp': timestamp, 'webhook-signature': keys.map(sign).join(' ') }
}
