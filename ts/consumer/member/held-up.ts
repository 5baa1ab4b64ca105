/** Whether a consumer's listener or a limit is why a queue makes no progress. */
import type { GroupLimitState } from '../../client/group-limits.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { LimitReport } from '../../remoting/bodies.js'
import { RequestCode } from '../../remoting/request-code.js'
import { parseBody } from '../../route/fast-json.js'
import type { ListenerState } from '../queues/arrivals.js'
import type { GroupMember } from './group-member.js'

/** The listener counts as blocked once it has finished nothing for this long. */
export const IDLE_MS = 10_000

/** Whether the application has stopped the whole consumer, with `suspend()` or `pause()`. */
export function isSuspended({ suspended, arrivals }: GroupMember): boolean {
  return suspended || arrivals.paused === true
}

/** Whether calls that do not end block a queue: one with its messages, or those of all workers. */
export function hasSlowCall({ calls, concurrency }: ListenerState, { key }: MessageQueue): boolean {
  const slow = calls.filter(({ runningMs }) => runningMs >= IDLE_MS)
  return slow.length === concurrency || slow.some(({ queues }) => queues.some(mq => mq.key === key))
}

/** The same with POP, where one slow call holds up nothing while others come and go. */
export function hangsOnShared(state: ListenerState, mq: MessageQueue): boolean {
  return state.calls.every(({ runningMs }) => runningMs >= IDLE_MS) && hasSlowCall(state, mq)
}

/** The subscribed topics of which every delivery in the last minute has failed. */
export function failingTopicsOf(member: GroupMember, topics: readonly string[]): string[] {
  return topics.filter(topic => {
    const { consumeOKTPS, consumeFailedTPS } = member.stats(topic).status()
    return consumeFailedTPS > 0 && consumeOKTPS === 0
  })
}

/** The limit of the group that is used up on a broker. Apache's broker has none, and refuses the request. */
export async function reachedLimit(
  { instance, config }: GroupMember,
  brokerName: string,
  signal: AbortSignal | undefined
): Promise<GroupLimitState['reached']> {
  try {
    const { body } = await instance.brokerApi.invoke(
      instance.requireMaster(brokerName),
      RequestCode.GET_GROUP_LIMITS,
      { consumerGroup: config.consumerGroup },
      instance.waitOptions(signal)
    )
    return parseBody<LimitReport | null>(body, 'the limits of the group')?.reached
  } catch {
    // The other requests of the health check report a broker that is unreachable.
    return undefined
  }
}
