import type { ClientInstance } from '../../client/client-instance.js'
import { searchOffset } from '../../client/queue-queries.js'
import { BrokerError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { PulledBatch } from '../../remoting/types.js'

/** The statuses of a pull at or beyond the end of a queue (`store/GetMessageStatus.java`). */
const PAST_THE_END = new Set<string | undefined>([
  'OFFSET_OVERFLOW_ONE',
  'OFFSET_OVERFLOW_BADLY',
  'NO_MESSAGE_IN_QUEUE',
  'NO_MATCHED_LOGIC_QUEUE'
])

/**
 * Detects that the offsets of a queue now belong to other messages: its topic was recreated, or the broker lost the end of
 * its log. The protocol has no queue epoch, so after a gap the reader fetches the last message it read again (a probe).
 */
export class Continuity {
  /** Whether the master has denied that the topic exists since the last check. */
  topicWasMissing = false
  /** Whether a connection was lost since the last check. The broker tells only connected members of a deletion. */
  wasDisconnected = false
  #last: { readonly offset: number; readonly storeTimestamp: number; readonly msgId: string } | undefined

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
  check(nextOffset: number, { remark }: PulledBatch, found: MessageExt | undefined): boolean {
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
    // The broker's clock was set back, so a search by time would skip messages.
    if (found !== undefined && found.storeTimestamp < last.storeTimestamp) return min
    try {
      return (await searchOffset(instance, mq, last.storeTimestamp, undefined)).toNumber()
    } catch (error) {
      // An ACL may allow pulls and refuse searches.
      if (error instanceof BrokerError && !error.retryable) return min
      throw error
    }
  }
}
