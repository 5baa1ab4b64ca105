/** The signals of the process. Commands get them through their `Io`. */
import { closeSync } from 'node:fs'
import { constants } from 'node:os'

/** Under npm one Ctrl-C arrives twice: from the terminal, and forwarded by npm. */
const SAME_KEY_PRESS_MS = 300

/**
 * Aborts on the first SIGINT, SIGTERM, SIGHUP or SIGBREAK (Ctrl-Break on Windows). A second signal exits at once, with
 * a shell's exit code. A closing terminal may send SIGHUP several times, so that does not.
 */
export function stopSignal(): AbortSignal {
  const controller = new AbortController()
  let firstAt = 0
  const onSignal = (name: NodeJS.Signals): void => {
    if (!controller.signal.aborted) {
      firstAt = performance.now()
      controller.abort(name)
      if (name === 'SIGHUP') process.once('exit', closeStandardStreams)
    } else if (name !== 'SIGHUP' && performance.now() - firstAt > SAME_KEY_PRESS_MS) {
      process.exit(128 + constants.signals[name])
    }
  }
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGBREAK'] as const) process.on(name, onSignal)
  return controller.signal
}

/**
 * Linux gives process 1, as in a container, no default action for a signal. This stands in for it whenever no other
 * listener has taken the signal over.
 */
export function exitOnSignalsAsFirstProcess(): void {
  if (process.pid !== 1) return
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(name, () => {
      if (process.listenerCount(name) === 1) process.exit(128 + constants.signals[name])
    })
  }
}

/** On exit Node.js restores the terminal's settings, and aborts if it is gone, unless the streams are closed. */
function closeStandardStreams(): void {
  for (const fd of [0, 1, 2]) {
    try {
      closeSync(fd)
    } catch {
      // It is closed already.
    }
  }
}
