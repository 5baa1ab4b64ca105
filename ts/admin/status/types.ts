/** The result of `admin.messages.status()`. The console's page uses this too, so it must not load the addon. */
import { counted, localTime } from '../../format.js'
import type { MessageFailure } from '../../message/failure.js'

/** What has become of a message in a group. */
export type MessageState =
  /** Its delivery time has not come. */
  | 'scheduled'
  /** It can be delivered, and no consumer has taken it. */
  | 'waiting'
  /** A consumer has it. In pull mode that lasts from its pull to the commit of its offset. */
  | 'running'
  /** It has failed, and waits for its next attempt. */
  | 'retrying'
  /** It was acknowledged, or the group skipped it by a reset or by starting after it. */
  | 'done'
  /** It has failed, and became a dead letter. */
  | 'dead'
  /** The group's current filter does not select it. While no member is connected the filter is unknown, and it is `done` with a `detail`. */
  | 'filtered'
  /** It was recalled before its delivery time. */
  | 'recalled'
  /** The brokers cannot say; `detail` has the reason. */
  | 'unknown'

/** The state of one message in one group. */
export interface MessageStatus {
  readonly msgId: string
  /** Absent if no group consumes the topic yet. */
  readonly group?: string
  readonly state: MessageState
  /** How many attempts have started. The retries of an orderly member of Apache's client count once it gives up. */
  readonly attempts: number
  /** When a scheduled or retrying message is due, in milliseconds since the epoch. Absent if it is due already, or that is unknown. */
  readonly nextAttemptAt?: number
  /** Why the last failed attempt failed, if the consumer recorded it. */
  readonly failure?: MessageFailure
  /** The `msgId` of the copy that replayed its dead letter. The state is then that of the copy, and the attempts are the sum. */
  readonly replayedAs?: string
  /** A human-readable note on why this result may be incomplete or uncertain. */
  readonly detail?: string
}

/** A status without its subject. */
export type Progress = Omit<MessageStatus, 'msgId' | 'group'>

/** `retrying (2 attempts; next at 2026-01-02 03:04:05)` */
export function statusText({ state, attempts, nextAttemptAt, replayedAs, detail }: Progress): string {
  const notes = [
    attempts > 0 && (state === 'running' ? `attempt ${attempts}` : counted(attempts, 'attempt')),
    nextAttemptAt !== undefined && `${state === 'scheduled' ? 'due' : 'next'} at ${localTime(nextAttemptAt)}`,
    replayedAs !== undefined && `replayed as ${replayedAs}`,
    detail
  ].filter(Boolean)
  return notes.length === 0 ? state : `${state} (${notes.join('; ')})`
}
