import type { MemberConfig } from '../config/options.js'
import type { Arrivals } from './arrivals.js'
import { MIN_RESPONSE_BYTES } from './fetch-limit.js'
import type { ProcessQueue } from './process-queue.js'

/** A response is inflated in one go, so it stays this small even if its queue has more room. */
const MAX_RESPONSE_BYTES = 4 * 1024 * 1024

/** One slow or failing message may keep its whole response. That must leave room for the other messages of its queue. */
const RESPONSES_PER_QUEUE = 8

/** The limits of one queue. They depend on the number of queues. */
export interface Thresholds {
  messages: number
  bytes: number
}

/** How much a pull asks for. */
export interface PullSize {
  readonly count: number
  /** See `PullRequest.roomBytes`. */
  readonly roomBytes: number
  /** What the response will take if the broker has enough messages. */
  readonly expectedBytes: number
}

/** What a queue's reader knows before a pull. */
export interface QueueState {
  readonly queue: ProcessQueue
  /** How many messages the broker has beyond the reader. */
  readonly behind: number
  /** See `FetchLimit`. */
  readonly maxCount: number
  /** The most messages that an earlier pull has asked for. */
  readonly largestCount: number
  /** The mean size of a message in the last response, with its body inflated; undefined before the first. */
  readonly messageBytes: number | undefined
}

/**
 * The count grows while the consumer is behind, as far as flow control leaves room. It at most doubles, so that
 * `FetchLimit` learns of a slow link before the pulls of all queues have filled it for many seconds.
 */
export function pullSizeOf(
  config: MemberConfig,
  thresholds: Thresholds,
  { maxSpan, roomPerQueue = Infinity }: Pick<Arrivals, 'maxSpan' | 'roomPerQueue'>,
  { queue, behind, maxCount, largestCount, messageBytes }: QueueState
): PullSize {
  const freeCount = Math.min(thresholds.messages - queue.messageCount, maxSpan - queue.maxSpan, roomPerQueue)
  const catchUpCount = Math.min(config.catchUpBatchSize ?? 0, 2 * largestCount, behind, freeCount)
  const batchSize = Math.max(config.pullBatchSize, catchUpCount)
  const wanted = Math.min(batchSize, maxCount)
  const freeBytes = Math.min(thresholds.bytes - queue.heldBytes, thresholds.bytes / RESPONSES_PER_QUEUE)
  const mostBytes = Math.max(MAX_RESPONSE_BYTES, config.pullBatchSizeInBytes)
  const roomBytes = Math.floor(Math.min(Math.max(freeBytes, MIN_RESPONSE_BYTES), mostBytes))
  if (messageBytes === undefined) return { count: wanted, roomBytes, expectedBytes: MAX_RESPONSE_BYTES }
  // Brokers count compressed bytes. What does not fit once it is inflated would have to be fetched again.
  const count = Math.max(1, Math.min(wanted, Math.floor(roomBytes / messageBytes)))
  return { count, roomBytes, expectedBytes: count * messageBytes }
}
