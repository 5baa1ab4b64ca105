import { timers } from '../timers.js'

/** Items that start in one turn of the event loop: well under a millisecond of requests. */
const SLICE = 16

/**
 * Starts `work` for a few items in each turn of the event loop, without waiting for earlier ones, and returns the results in
 * order. A background task over a thousand topics would otherwise hold up every message for tens of milliseconds.
 *
 * @throws the first item's error, once all have settled
 */
export async function mapPaced<T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<R[]> {
  const results: Promise<R>[] = []
  const settled: Promise<unknown>[] = []
  for (let first = 0; first < items.length; first += SLICE) {
    if (first > 0) await new Promise(resolve => timers.setImmediate(resolve))
    const slice = items.slice(first, first + SLICE).map(item => work(item))
    results.push(...slice)
    settled.push(Promise.allSettled(slice))
  }
  await Promise.all(settled)
  return Promise.all(results)
}
