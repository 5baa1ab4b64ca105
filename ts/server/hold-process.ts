import { timers } from '../timers.js'

/** The maximum interval of a timer. */
const MAX_INTERVAL_MS = 2 ** 31 - 1

/**
 * Keeps the process alive until the timer is cleared, as a listening Node.js socket does. It also retains the server,
 * which would stop if garbage-collected, since applications need not keep the result of `startServer()`.
 */
export function holdProcess(server: object): NodeJS.Timeout {
  return timers.setInterval(() => server, MAX_INTERVAL_MS)
}
