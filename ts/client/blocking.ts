/** What an orderly member and an administrator tell each other of the messages that block it. */
import type { MessageFailure } from '../message/failure.js'

/**
 * The property of a running info that has a {@link BlockingReport} as JSON. Every broker passes it on. A member without
 * it also lacks {@link GIVE_UP_FIELD}.
 */
export const BLOCKING_PROPERTY = 'PROP_BLOCKING_MESSAGES'

/**
 * A field of request 309. The member then gives the message up instead of consuming it, and responds with
 * `{ outcome }`. Every broker passes that request on with its fields, and demands the right to consume for it.
 */
export const GIVE_UP_FIELD = 'giveUp'

/** For how long a member waits for the outcome. Brokers wait 10 seconds for its response. */
export const GIVE_UP_WAIT_MS = 5_000

/**
 * What `admin.messages.giveUp()` has achieved.
 *
 * - `dead`: the message is a dead letter.
 * - `done`: its last attempt has succeeded.
 * - `pending`: its last attempt has not ended within 5 seconds, or the broker refuses its dead letter. It becomes one
 *   when an attempt fails, unless its queue moves to another member first.
 */
export type GiveUpOutcome = 'dead' | 'done' | 'pending'

/** A failed message that a member retries itself. */
export interface Blocker {
  readonly topic: string
  readonly brokerName: string
  readonly queueId: number
  readonly offset: number
  readonly msgId: string
  readonly keys?: string | undefined
  /** Whether all later messages of its queue wait. */
  readonly blocksQueue: boolean
  /** Set if the messages with this ordering key wait. A key that the application derives may be confidential. */
  readonly orderingKey?: string | undefined
  /** Those that have failed. */
  readonly attempts: number
  readonly failure?: MessageFailure | undefined
}

export interface BlockingReport {
  readonly total: number
  /** Those that have been blocking for longest. */
  readonly messages: readonly Blocker[]
}
