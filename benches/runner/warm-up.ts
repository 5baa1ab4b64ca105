import { progress } from './progress.js'

const TOLERANCE = 0.05
/** Two comparisons need three windows. */
const FEWEST_WINDOWS = 3

/** Loads a system for about so many seconds, and resolves with its rate. */
export type Window = (seconds: number) => Promise<number>

/** Whether each of the last two rates is within the tolerance of the one before it. */
export function isSteady(rates: readonly number[]): boolean {
  if (rates.length < FEWEST_WINDOWS) return false
  const [first, second, third] = rates.slice(-FEWEST_WINDOWS) as [number, number, number]
  return Math.abs(second / first - 1) <= TOLERANCE && Math.abs(third / second - 1) <= TOLERANCE
}

/** Repeats windows until their rate is steady. None begins after `limitSeconds`. Resolves with the outcome. */
export async function warmUntilSteady(window: Window, windowSeconds: number, limitSeconds: number): Promise<string> {
  const seconds = Math.min(windowSeconds, limitSeconds / FEWEST_WINDOWS)
  const start = performance.now()
  const elapsedSeconds = () => (performance.now() - start) / 1_000
  const rates: number[] = []
  do {
    const rate = await window(seconds)
    rates.push(rate)
    progress(`warm-up: ${rate.toFixed(0)} a second`)
  } while (!isSteady(rates) && elapsedSeconds() < limitSeconds)

  const verdict = isSteady(rates) ? 'steady' : 'NOT STEADY'
  const last = rates.slice(-FEWEST_WINDOWS).map(rate => Math.round(rate).toLocaleString('en'))
  return `${verdict} after ${elapsedSeconds().toFixed(0)} of at most ${limitSeconds} s (${last.join('; ')} a second)`
}
