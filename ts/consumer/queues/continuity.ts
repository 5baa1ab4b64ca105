import type { ClientInstance } from '../../client/client-instance.js'
import { searchOffset } from '../../client/queue-queries.js'
import { BrokerError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { PulledBatch } from '../../remoting/types.js'
import { timers } from '../../timers.js'
import type { MessageIdentity } from '../offsets/store.js'

/** After this long without a pull the queue may have been replaced unnoticed. */
const GAP_MS = 100
/** How often a queue that is full or paused is probed. A large message stretches the interval, to limit the traffic. */
const PROBE_MS = 1_000
const LONGEST_PROBE_MS = 10_000
const PROBE_BYTES_PER_MS = 64

/** The statuses of a pull at or beyond the end of a queue (`store/GetMessageStatus.java`). */
const PAST_THE_END = new Set<string | undefined>([
  'OFFSET_OVERFLOW_ONE',
  'OFFSET_OVERFLOW_BADLY',
  'NO_MESSAGE_IN_QUEUE',
  'NO_MATCHED_LOGIC_QUEUE'
])

/**
 * Detects that the offsets of a queue now belong to other messages: its topic was recreated, or the broker lost the end of
 * its log. The reader fetches the last message it read again (a probe): on Apache's brokers after every gap between pulls, and
 * under a generation only after a failure, because no broker knows what a power cut has taken from it.
 */
export class Continuity {
  /** Whether the master has denied that the topic exists since the last check. */
  topicWasMissing = false
  /** Whether a connection was lost since the last check. The broker tells only connected members of a deletion. */
  wasDisconnected = false
  #last: MessageIdentity | undefined
  #needsCheck: boolean
  #lastResponseMs = timers.now()
  #intervalMs = PROBE_MS
  readonly #hasGeneration: () => boolean

  /** @param last what an earlier process has read last */
  constructor(hasGeneration: () => boolean, last?: MessageIdentity) {
    this.#last = last
    this.#hasGeneration = hasGeneration
    this.#needsCheck = !hasGeneration()
  }

  /** The newest message that was read. */
  get last(): MessageIdentity | undefined {
    return this.#last
  }

  /** Whether the master must pass a probe before the next pull. @param blocked the queue is full or paused */
  needsProbe(blocked: boolean): boolean {
    if (!this.#hasGeneration() && (blocked || this.#idleMs >= GAP_MS)) this.#needsCheck = true
    return this.#needsCheck || this.wasDisconnected
  }

  /** The same before a commit. Apache's broker reports a deletion only to pulls, and a blocked queue has none in flight. */
  get mayBeReplaced(): boolean {
    return this.wasDisconnected || (this.#needsCheck && this.#idleMs >= GAP_MS)
  }

  /** Whether a blocked queue should ask for a reset now. */
  get isProbeDue(): boolean {
    return this.#idleMs >= this.#intervalMs
  }

  /** A request has failed, or its response does not fit. */
  requireCheck(): void {
    this.#needsCheck = true
  }

  /** @param endsCheck the master has responded to the read loop */
  responded(endsCheck: boolean): void {
    this.#lastResponseMs = timers.now()
    if (endsCheck) this.#needsCheck = false
  }

  get #idleMs(): number {
    return timers.now() - this.#lastResponseMs
  }

  /** Remembers the newest message that was read. */
  record({ queueOffsetNumber: offset, storeTimestamp, msgId }: MessageExt): void {
    this.#last = { offset, storeTimestamp, msgId }
    this.topicWasMissing = false
  }

  /** The offset to probe; −1 if nothing precedes the reader. */
  probeOffset(nextOffset: number): number {
    return this.#last?.offset ?? nextOffset - 1
  }

  /** Whether the master's response to a probe fits what was read. */
  check(nextOffset: number, { remark, records }: PulledBatch, found: MessageExt | undefined): boolean {
    if (!this.#fits(nextOffset, remark, found)) return false
    this.wasDisconnected = false
    this.#intervalMs = Math.min(PROBE_MS + records.bytes / PROBE_BYTES_PER_MS, LONGEST_PROBE_MS)
    return true
  }

  #fits(nextOffset: number, remark: string | undefined, found: MessageExt | undefined): boolean {
    const offset = this.probeOffset(nextOffset)
    if (offset < 0) return true
    if (PAST_THE_END.has(remark)) return false
    // The message may have expired or been compacted away, which proves nothing.
    if (found?.queueOffsetNumber !== offset) return !this.topicWasMissing
    const last = this.#last
    const isSame =
      last === undefined
        ? !this.topicWasMissing
        : last.storeTimestamp === found.storeTimestamp && last.msgId === found.msgId
    if (isSame) this.record(found)
    return isSame
  }

  /** Where the unread messages of a changed queue begin. In doubt it chooses duplicates over loss. */
  async firstUnread(
    instance: ClientInstance,
    mq: MessageQueue,
    batch: PulledBatch,
    found?: MessageExt
  ): Promise<number> {
    const min = batch.minOffset.toNumber()
    const last = this.#last
    if (this.topicWasMissing) return min
    // The rule of 4.x brokers: a queue that has expired messages is an old one, not a recreated one.
    if (last === undefined) return min === 0 ? 0 : batch.maxOffset.toNumber()
    const search = async (): Promise<number> =>
      (await searchOffset(instance, mq, last.storeTimestamp, undefined)).toNumber()
    return firstUnreadAfter(last.storeTimestamp, { min, found }, search)
  }
}

/**
 * Where a reader continues in a changed queue, given the store time of the last message that it has read. It goes by
 * time, because a broker that has lost only the end of its log still has messages that were read.
 *
 * @param probed the queue's first offset, and the message that is now at the place of the last one
 * @param search finds the first offset that was stored at or after `lastMs`
 */
export async function firstUnreadAfter(
  lastMs: number,
  { min, found }: { readonly min: number; readonly found: MessageExt | undefined },
  search: () => Promise<number>
): Promise<number> {
  // The broker's clock was set back, so a search by time would skip messages.
  if (found !== undefined && found.storeTimestamp < lastMs) return min
  try {
    return await search()
  } catch (error) {
    // An ACL may allow pulls and refuse searches.
    if (error instanceof BrokerError && !error.retryable) return min
    throw error
  }
}
