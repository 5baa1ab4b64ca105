import type { ClientInstance } from '../../client/client-instance.js'
import { timers } from '../../timers.js'

/** An administrator may change a setting, and a broker may restart with another. */
const CACHE_MS = 10_000

/**
 * Caches a setting of each broker's master. The result never rejects: it is the last known value, or else `fallback`.
 *
 * @param onFailure called for a broker's first failure only, since an ACL, a proxy or a 4.x broker refuses for good
 */
export function cachedPerBroker<T>(
  instance: ClientInstance,
  fetch: (address: string) => Promise<T>,
  fallback: T,
  onFailure?: (error: unknown, brokerName: string, isKnown: boolean) => void
): (brokerName: string) => Promise<T> {
  const cache = new Map<string, { readonly atMs: number; readonly value: Promise<T> }>()
  const failed = new Set<string>()
  async function refresh(brokerName: string, known: Promise<T> | undefined): Promise<T> {
    try {
      return await fetch(instance.requireMaster(brokerName))
    } catch (error) {
      if (!failed.has(brokerName)) onFailure?.(error, brokerName, known !== undefined)
      failed.add(brokerName)
      return known ?? fallback
    }
  }
  return brokerName => {
    const cached = cache.get(brokerName)
    if (cached !== undefined && timers.now() - cached.atMs < CACHE_MS) return cached.value
    const value = refresh(brokerName, cached?.value)
    cache.set(brokerName, { atMs: timers.now(), value })
    return value
  }
}
