import { performance } from 'node:perf_hooks'
import { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } from 'node:timers'
import { scheduler } from 'node:timers/promises'

const { timeOrigin } = performance
const elapsed = performance.now.bind(performance)
const nextTick = process.nextTick.bind(process)

/** Schedules microtasks. `queueMicrotask()` is slower, because it creates an async resource each time. */
export const SOON = Promise.resolve()

/**
 * The real timers, captured when the package is loaded. Applications install fake timers in their tests, but brokers
 * keep running in real time, and a client that waited for a fake timer would hang.
 */
export const timers = {
  setTimeout,
  clearTimeout,
  setInterval,
  clearInterval,
  setImmediate,
  /** Monotonic time in milliseconds, with a fraction. */
  elapsed,
  /** Monotonic time in whole milliseconds, for durations. It starts at the wall clock and ignores later clock steps. */
  now: (): number => Math.floor(timeOrigin + elapsed())
}

/** Resolves after so many milliseconds of real time. */
export function pause(ms: number): Promise<void> {
  return new Promise(resolve => timers.setTimeout(resolve, ms))
}

/** Like `setImmediate`, but fake timers do not replace it, even if they were installed before this package was loaded. */
export function inNextTurn(task: () => void): void {
  void scheduler.yield().then(task)
}

/** Runs `task` once no microtask is left, and before any timer or socket gets its turn. */
export function afterMicrotasks(task: () => void): void {
  let isDone = false
  const run = (): void => {
    if (isDone) return
    isDone = true
    task()
  }
  // Fake timers that were installed before this package was loaded have replaced `nextTick`, and no module has the real one.
  // This is not cancelled: clearing an immediate from a tick makes Node.js 20 loop for ever if a later tick throws.
  inNextTurn(run)
  void SOON.then(() => nextTick(run))
}

/** Returns a function that runs `task` after the current event loop iteration, once however often it is called until then. */
export function coalesced(task: () => void): () => void {
  let isScheduled = false
  return () => {
    if (isScheduled) return
    isScheduled = true
    timers.setImmediate(() => {
      isScheduled = false
      task()
    })
  }
}
