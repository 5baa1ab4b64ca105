/** The loop over a queue or over the commit log. */
import Long from 'long'
import { StoreError } from '../errors.js'
import { mustYield, ownTurn } from '../event-loop.js'
import type { MessageExt } from '../message/message-ext.js'
import type { CheckedRange } from './call-options.js'
import type { GetMessageResult } from './types.js'

/** What a loop reads. */
export interface Sequence {
  readonly range: CheckedRange
  /** The offset of the oldest message, and the offset of the next one to be stored. */
  bounds(): readonly [start: Long, end: Long]
  /** The offset of the first message that was stored at or after a time. */
  offsetAt(timeMs: number): Long
  /** Some messages from an offset on, and where to continue. That is no further than `offset` at the end. */
  read(offset: Long): { readonly messages: readonly MessageExt[]; readonly next: Long }
  offsetOf(message: MessageExt): Long
  /** Parses a message, or returns `undefined` if the loop does not want it. */
  pick(message: MessageExt): MessageExt | undefined
  /** Resolves when there may be a new message, the signal has fired, or the store is closed. */
  wait(): Promise<void>
  isClosed(): boolean
}

/** @param begin called by the first step of the loop, which therefore gets its errors */
export async function* messagesOf(
  begin: () => Sequence,
  catchUp?: () => Promise<void>
): AsyncGenerator<MessageExt, void, void> {
  if (catchUp !== undefined) await catchUp()
  const sequence = begin()
  const { from, to, follow, signal } = sequence.range
  const [start, currentEnd] = sequence.bounds()
  const openEnd = follow ? Long.MAX_VALUE : currentEnd
  const end = Long.isLong(to) ? to : openEnd
  // Store times never decrease, and a loop that follows may begin before its `from`.
  const fromMs = typeof from === 'number' ? from : -Infinity
  const toMs = typeof to === 'number' ? to : Infinity
  const hasEnded = (): boolean => signal?.aborted === true || (follow && sequence.isClosed())
  let offset = typeof from === 'number' ? sequence.offsetAt(from) : (from ?? start)
  while (offset.lt(end) && !hasEnded()) {
    const { messages, next } = sequence.read(offset)
    for (const message of messages) {
      if (mustYield()) await ownTurn()
      const { storeTimestamp } = message
      if (signal?.aborted === true || storeTimestamp >= toMs || sequence.offsetOf(message).gte(end)) return
      const picked = storeTimestamp >= fromMs ? sequence.pick(message) : undefined
      if (picked !== undefined) yield picked
    }
    if (next.gt(offset)) offset = next
    // Nothing has run since the read, so no put is missed.
    else if (follow) await sequence.wait()
    else return
    if (mustYield()) await ownTurn()
  }
}

/**
 * Reports the messages that a loop's read from `offset` has passed.
 *
 * @throws StoreError if the loop follows and they were deleted, because its caller builds on every message
 */
export function reportGap(
  topic: string,
  queueId: number,
  offset: Long,
  result: GetMessageResult,
  follows: boolean
): void {
  const { status, damaged, nextBeginOffset } = result
  const first = Math.max(offset.toNumber(), 0)
  const last = nextBeginOffset.toNumber() - 1
  if ((status !== 'OFFSET_TOO_SMALL' && status !== 'MESSAGE_WAS_REMOVING') || last < first) return
  const which = `the messages ${first} to ${last} in queue ${queueId} of topic ${topic}`
  if (damaged === true) process.emitWarning(`${which} are damaged and were skipped; \`store verify\` names the file`)
  else if (!follows) process.emitWarning(`${which} have been truncated or have expired, and were skipped`)
  else
    throw new StoreError(`${which} have been truncated or have expired; begin again from a snapshot, or at ${last + 1}`)
}
