/** Measurements in short turns. A host's speed can halve within a minute, and turns spread that over all systems. */
import type { Option } from './options.js'

/** Each `yield` ends a turn, and may name processes that are paused until the next one. */
export type Turns<Value> = AsyncGenerator<readonly number[] | void, Value, void>

export const turnsOption = (turns: number): Option => ({
  help: 'into which each measurement is cut; the systems alternate after each',
  default: turns,
  quick: 2
})

/** Takes all turns without a break. */
export async function allTurns<Value>(turns: Turns<Value>): Promise<Value> {
  for (;;) {
    const step = await turns.next()
    if (step.done) return step.value
  }
}

/** A measurement that has no turns of its own takes one. */
export async function* turnsOf<Value>(measure: () => Promise<Value> | Turns<Value>): Turns<Value> {
  const work = measure()
  return Symbol.asyncIterator in work ? yield* work : await work
}
