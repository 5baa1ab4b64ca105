/** Reads results of `groups.lag()`. The command line imports this at its start, so it must not load the addon. */
import type Long from 'long'
import { limitsText } from '../../client/group-limits.js'
import { RouteError } from '../../errors.js'
import type { GroupLag, QueueLag } from './lag.js'

/** Whether `groups.lag()` failed because the group does not exist, and not because a server is down. */
export function isUnknownGroup(error: unknown): error is RouteError {
  return error instanceof RouteError && error.clientErrorCode === undefined
}

/** Age of the oldest waiting message of these queues in milliseconds: 0 when nothing waits, undefined when it is unknown. */
export function oldestAgeOf(queues: readonly QueueLag[]): number | undefined {
  let oldest = 0
  for (const { oldestAgeMs } of queues.filter(({ lag }) => lag.gt(0))) {
    if (oldestAgeMs === undefined) return undefined
    oldest = Math.max(oldest, oldestAgeMs)
  }
  return oldest
}

/** The offset of the oldest waiting message in a queue, if there is one. Which POP messages are in flight is not known, and a lite group has no offset there. */
export function oldestWaitingOffset(
  { brokerOffset, lag, inflight, lite }: QueueLag,
  { pop }: GroupLag
): Long | undefined {
  const waiting = pop ? lag.sub(inflight) : lag
  return waiting.gt(0) && !lite ? brokerOffset.sub(waiting) : undefined
}

/** The limit that keeps messages of a group from being delivered, as text; undefined if none does. */
export function blockingLimit({ limits, lag, inflight }: GroupLag): string | undefined {
  return limits?.reached !== undefined && lag.gt(inflight) ? limitsText(limits, limits.reached) : undefined
}

/** Messages of these queues that expired before they were consumed. */
export function expiredOf(queues: readonly QueueLag[]): number {
  return queues.reduce((sum, { expired }) => sum + (expired?.toNumber() ?? 0), 0)
}
