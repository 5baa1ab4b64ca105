import type { OffsetMove } from './offsets.js'

/** How many messages these moves skip, and how many they redeliver. */
export function resetEffect(moves: readonly OffsetMove[]): { skipped: number; redelivered: number } {
  const distances = moves.map(({ from, offset }) => offset.sub(from).toNumber())
  return {
    skipped: distances.reduce((sum, each) => sum + Math.max(0, each), 0),
    redelivered: distances.reduce((sum, each) => sum + Math.max(0, -each), 0)
  }
}
