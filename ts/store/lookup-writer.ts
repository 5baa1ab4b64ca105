import { viewOf } from '../message/message-ext.js'
import { writeText } from '../message/repeated-text.js'

const HEAD_BYTES = 36
const REUSED_BYTES = 1_024
/** UTF-8 needs at most so many bytes for a UTF-16 unit. */
const MAX_UNIT_BYTES = 3

const reused = Buffer.allocUnsafeSlow(REUSED_BYTES)
const reusedView = viewOf(reused)

/**
 * The request of a lookup, which is valid until the next call. The addon reads it in less time than separate arguments.
 * Its layout is documented in `crates/node/src/store_read.rs`.
 */
export function writeLookup(
  topic: string,
  key: string,
  maxCount: number,
  begin: number,
  end: number,
  before: number
): Buffer {
  const maxBytes = HEAD_BYTES + MAX_UNIT_BYTES * (topic.length + key.length)
  const request = maxBytes <= REUSED_BYTES ? reused : Buffer.allocUnsafe(maxBytes)
  const view = request === reused ? reusedView : viewOf(request)
  const topicEnd = writeText(request, HEAD_BYTES, topic)
  const keyEnd = writeText(request, topicEnd, key)
  view.setFloat64(0, begin, true)
  view.setFloat64(8, end, true)
  view.setFloat64(16, before, true)
  view.setUint32(24, maxCount, true)
  view.setUint32(28, topicEnd - HEAD_BYTES, true)
  view.setUint32(32, keyEnd - topicEnd, true)
  return request
}
