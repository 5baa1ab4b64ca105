import type { Results } from '../../runner/scenario.js'
import { labelsOf, measurementsOf, ratioOf } from '../../runner/tables.js'

const LOST_RATE = 0.9
const LOST_CPU = 1.1

/** Only rates and CPU times count, which are known by the units in their labels. */
function isLost(label: string, ratio: number): boolean {
  if (label.includes(' a second')) return ratio <= LOST_RATE
  return label.endsWith(' a message, µs') && ratio >= LOST_CPU
}

/** A line for each row in which the first system is worse than the second by a tenth or more. */
export function lossesOf(results: Results): string[] {
  return measurementsOf(results).flatMap(row => {
    const losses = labelsOf(results.samples).flatMap(label => {
      const ratio = ratioOf(results, row, label)
      return isLost(label, ratio) ? `${label}: ${ratio.toFixed(2)} times that of ${results.systems[1]}.` : []
    })
    return losses.length === 0 ? [] : `${row}. ${losses.join(' ')}`
  })
}
