import { Load } from '../queues/rotation.js'
import type { Reservations } from './reservations.js'

/** Such calls give their workers back so soon that smaller pops would cost more than they gain. */
const QUICK_CALL_MS = 10

/** The workers of a listener, which its topics share. */
export interface SharedWorkers {
  /** How many messages a worker takes. */
  readonly batchSize: number
  loadOf(topic: string): Load | undefined
}

/**
 * Divides the free workers among the topics that have a backlog. With POP their messages wait at the broker, so the
 * rule of `Rotation` has to be applied before they are fetched.
 *
 * @param free how many messages the free workers can take
 * @returns by topic, how many messages may be expected at a time
 */
export function portionsOf(
  topics: readonly string[],
  free: number,
  workers: SharedWorkers,
  reservations: Reservations,
  nowMs: number
): Map<string, number> {
  const { batchSize } = workers
  const loads = topics.map(topic => workers.loadOf(topic) ?? new Load())
  const expected = topics.reduce((sum, topic) => sum + reservations.count(topic), 0)
  const share = loads.reduce((sum, { running }) => sum + running, (free + expected) / batchSize) / topics.length
  const dueByMs = Math.max(nowMs, Math.min(...loads.map(load => load.dueMs(share))))
  const portionOf = (load: Load): number => {
    if (load.dueMs(share) > dueByMs) return 0
    const isQuick = load.endedMs > 0 && load.endedMs - load.startedMs < QUICK_CALL_MS
    return isQuick ? Infinity : Math.ceil(share - load.running) * batchSize
  }
  return new Map(topics.map((topic, at) => [topic, portionOf(loads[at]!)]))
}
