import type { InvokeOptions } from '../remoting/types.js'

/**
 * The limits of a request to which no caller has given a deadline. Its response may queue behind messages on a slow
 * link, so it times out only once its connection has made no progress towards it for `timeoutMs`.
 */
export function idleTimeout(timeoutMs: number, signal?: AbortSignal): InvokeOptions {
  return { timeoutMs, signal, hasIdleTimeout: true }
}
