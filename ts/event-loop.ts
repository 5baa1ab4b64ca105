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

/**
 * Whether the slice is used up, so that the next step has to wait for {@link ownTurn}. The first call begins a slice.
 *
 * @param nowMs by `timers.elapsed()`, if the caller has just read that
 */
export function mustYield(nowMs = timers.elapsed()): boolean {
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

/**
 * Paces calls that run side by side. {@link mustYield} cannot see what a call computes after an `await`, because all
 * the others have started by then. So calls start in waves, and the time that a wave's microtasks take sizes the next
 * one. The event loop can still be blocked once when quick calls suddenly become slow, or when the I/O of many calls
 * completes together.
 */
export class CallPacer {
  /** How many calls of a wave may start. */
  #size = 1
  #count = 0
  /** Set while the microtasks of a wave are timed. */
  #measurement: Promise<void> | undefined
  /** Calls that start one by one, each after its own I/O, would otherwise each pay for a measurement. */
  #nextSampleMs = 0

  /** Whether the next call has to wait for {@link turn}. @param nowMs see {@link mustYield} */
  mustWait(nowMs?: number): boolean {
    return this.#count >= this.#size || mustYield(nowMs)
  }

  /** Resolves when it is worth asking {@link mustWait} again. */
  turn(): Promise<void> {
    return this.#measurement?.then(ownTurn) ?? ownTurn()
  }

  /** Counts a call that goes on in microtasks. */
  started(): void {
    this.#count++
    if (this.#measurement !== undefined) return
    const startMs = timers.elapsed()
    if (this.#count < this.#size && startMs < this.#nextSampleMs) return
    this.#measurement = new Promise<void>(afterMicrotasks).then(() => this.#endWave(startMs))
  }

  #endWave(startMs: number): void {
    const nowMs = timers.elapsed()
    const fitting = Math.floor((this.#count * SLICE_MS) / (nowMs - startMs))
    // A few quick calls say little about many, so a wave at most doubles.
    this.#size = Math.max(1, Math.min(fitting, Math.max(this.#size, 2 * this.#count)))
    this.#count = 0
    this.#measurement = undefined
    this.#nextSampleMs = startMs + SLICE_MS
  }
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
