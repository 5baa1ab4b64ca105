import { randomInt } from 'node:crypto'
import { wrapNamespace } from '../../client/namespace.js'
import type { MessageExt } from '../../message/message-ext.js'
import { pauseInBackground, timers } from '../../timers.js'
import type { ProcessQueue } from '../queues/process-queue.js'
import type { GroupMember } from './group-member.js'

/** How many messages of the suspect's own queue may fail before it is taken for an outage. */
const MAX_TRIES = 3
/**
 * How long the member's other queues get to begin a call. They may all be waiting with a suspect of their own, so the
 * time is random: one gives up first, and its message is the witness for the others.
 */
const MIN_BEGIN_MS = 1_000
const MAX_BEGIN_MS = 3_000
/** The search follows a crash, which is too rare to be worth a notification from every call. */
const CHECK_MS = 20

/**
 * Finds out whether other messages of a suspect's topic succeed, while the suspect is held back. Those of another topic
 * prove nothing, because their handler may not need what is down.
 *
 * @param waiting the messages behind the suspect. Those that are passed on as witnesses are removed
 * @param hasLoneRuns whether another suspect runs alone, or waits for that. No other call can begin meanwhile
 */
export async function othersSucceed(
  member: GroupMember,
  suspect: MessageExt,
  queue: ProcessQueue,
  waiting: MessageExt[],
  hasLoneRuns: () => boolean
): Promise<boolean> {
  const { arrivals, config } = member
  // A retry has the topic of its original.
  const topics = new Set([queue.messageQueue.topic, wrapNamespace(config.namespace, suspect.topic)])
  const successes = (): number => [...topics].reduce((sum, topic) => sum + member.stats(topic).consumed, 0)
  const successesBefore = successes()
  const endMs = timers.now() + config.consumeTimeout * 60_000
  const beginMs = randomInt(MIN_BEGIN_MS, MAX_BEGIN_MS)
  let beginByMs = timers.now() + beginMs
  /** The topic's count of failures when each witness was passed on. */
  const tries: number[] = []

  function passOnWitness(): void {
    const candidates = arrivals.startable!([suspect, ...waiting], queue).filter(each => each !== suspect)
    if (candidates.length === 0) return
    // A witness may kill the process too. The next owner must not choose the same one every time.
    const witness = candidates[randomInt(candidates.length)]!
    tries.push(queue.stats.failed)
    arrivals.endWait?.(queue)
    arrivals.take(waiting.splice(waiting.indexOf(witness), 1), queue)
  }

  /** Calls that began later do not count, or a stream of failures would hold the suspect back. */
  function awaitsOtherQueues(): boolean {
    if (arrivals.paused === true || hasLoneRuns()) beginByMs = timers.now() + beginMs
    const overMs = timers.now() - beginByMs
    const { calls } = arrivals.listenerState!()!
    return overMs < 0 || calls.some(({ queues, runningMs }) => topics.has(queues[0]!.topic) && runningMs > overMs)
  }

  const awaitsWitness = (): boolean => tries.at(-1) === queue.stats.failed
  while (successes() === successesBefore) {
    if (queue.dropped || !member.isRunning || timers.now() >= endMs) return false
    if (!awaitsWitness() && tries.length < MAX_TRIES) passOnWitness()
    if (!awaitsWitness() && !awaitsOtherQueues()) return false
    await pauseInBackground(CHECK_MS)
  }
  return true
}
