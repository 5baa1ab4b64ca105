import type { Results } from '../../runner/scenario.js'
import { measurementsOf, ratioOf } from '../../runner/tables.js'
import { CLIENT_CPU, MAIN_THREAD_CPU, RATE, SERVER_CPU } from '../real/measure.js'

const LOST_RATE = 0.9
const LOST_CPU = 1.1

/** A line for each row in which the first system is worse than the second by a tenth or more. */
export function lossesOf(results: Results): string[] {
  return measurementsOf(results).flatMap(row => {
    const losses = [RATE, CLIENT_CPU, MAIN_THREAD_CPU, SERVER_CPU].flatMap(label => {
      const ratio = ratioOf(results, row, label)
      const isLost = label === RATE ? ratio <= LOST_RATE : ratio >= LOST_CPU
      return isLost ? `${label}: ${ratio.toFixed(2)} times that of ${results.systems[1]}.` : []
    })
    return losses.length === 0 ? [] : `${row}. ${losses.join(' ')}`
  })
}
