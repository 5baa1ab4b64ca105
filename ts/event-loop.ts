/**
 * Shares the event loop with the application. Work that could go on without any I/O, such as a backlog of messages or a stream of
 * responses, asks {@link mustYield} between its steps. All such work of the process shares one slice of time, after which
 * timers, sockets and signals get their turn.
 *
 * @packageDocumentation
 */
import { afterMicrotasks, inNextTurn, timers } from './timers.js'

const SLICE_MS = 3

/** By `timers.elapsed()`; undefined between slices. */
let sliceEndsMs: number | undefined
/** Those who wait in {@link ownTurn}, oldest first. */
const waiting: (() => void)[] = []
let isReleasing = false

/** Whether the slice is used up, so that the next step has to wait for {@link ownTurn}. The first call begins a slice. */
export function mustYield(): boolean {
  const nowMs = timers.elapsed()
  if (sliceEndsMs !== undefined) return nowMs >= sliceEndsMs
  sliceEndsMs = nowMs + SLICE_MS
  inNextTurn(endSlice)
  return false
}

/**
 * Resolves in a slice that has time left. Callers go on in order, each once the one before has stopped, so a loop that never waits
 * for I/O cannot starve the others, and loops that wake together do not all take a step before the next check.
 */
export function ownTurn(): Promise<void> {
  const turn = new Promise<void>(resolve => waiting.push(resolve))
  if (!isReleasing) releaseNext()
  return turn
}

/** Immediates run right after I/O callbacks. So a slice that was used up lasts for one more round of the loop, which has the timers. */
function endSlice(): void {
  if (mustYield()) inNextTurn(beginAgain)
  else beginAgain()
}

function beginAgain(): void {
  sliceEndsMs = undefined
  if (!isReleasing) releaseNext()
}

function releaseNext(): void {
  isReleasing = waiting.length > 0 && !mustYield()
  if (!isReleasing) return
  waiting.shift()!()
  afterMicrotasks(releaseNext)
}
