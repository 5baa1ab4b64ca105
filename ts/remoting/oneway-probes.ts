import type { RequestWaiter } from './types.js'

const BYTES_PER_PROBE = 128 * 1024

/** Long, so that the timeouts which the user has chosen decide when a connection is dead. */
export const PROBE_TIMEOUT_MS = 120_000

/** The response to a probe only has to arrive, and the end of its connection is reported anyway. */
export const PROBE_WAITER: RequestWaiter = { isEnded: true, onFailed: () => undefined }

/**
 * Spaces the probes between the one-way sends to one address. Once a proxy has buffered those sends, only the responses
 * to probes show that they are still moving.
 */
export class OnewayProbes {
  #bytes = 0

  /** Counts sends, and returns whether a probe has to follow them. */
  isDueAfter(bytes: number): boolean {
    this.#bytes += bytes
    if (this.#bytes < BYTES_PER_PROBE) return false
    this.#bytes = 0
    return true
  }
}
