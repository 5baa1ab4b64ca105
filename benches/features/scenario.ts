/** What brokers do besides storing and delivering messages, and what consumers do. */
import { SIDES } from '../e2e/options.js'
import type { Side } from '../e2e/servers.js'
import { roundsOption, secondsOption, warmupOption } from '../runner/options.js'
import type { Run } from '../runner/run.js'
import type { Scenario } from '../runner/scenario.js'
import { tablesByMeasurement } from '../runner/tables.js'
import { warmMemory } from '../warm-memory.js'
import { measureArrivals, measureDrains, measureRebalance } from './consuming.js'
import type { Figures } from './figures.js'
import { measureRequests, measureTransactions } from './round-trips.js'
import { measureWaiting } from './waiting.js'

async function compare(run: Run): Promise<void> {
  const messages = run.options.count('messages')
  const waitMs = run.options.number('wait') * 1_000
  const measures: Record<string, (side: Side) => Promise<Figures>> = {
    'delayed by level': side => measureWaiting(side, 'level', messages, waitMs),
    timed: side => measureWaiting(side, 'time', messages, waitMs),
    'transactions, 64 at once': side => measureTransactions(run, side),
    'requests, one by one': side => measureRequests(run, side, 1),
    'requests, 64 at once': side => measureRequests(run, side, 64),
    'consuming a backlog': side => measureDrains(run, side, messages),
    'consuming at once': measureArrivals,
    'consuming, rebalance': measureRebalance
  }
  const chosen = Object.entries(measures).filter(([name]) => name.includes(run.options.text('only')))
  await run.measure({
    systems: SIDES.map(side => ({ title: side, start: () => side })),
    measurements: chosen.map(([name, measure]) => ({
      name,
      measure(side: Side) {
        warmMemory()
        return measure(side)
      }
    }))
  })
}

export const features: Scenario = {
  summary: "Delays, timers, transactions and replies with our client on both brokers, and each maker's consumers",
  options: {
    rounds: roundsOption(1),
    seconds: secondsOption(5),
    warmup: warmupOption(30),
    messages: { help: 'that wait at the same time, or are a backlog', default: 1_000_000, quick: 10_000 },
    wait: { help: 'seconds until the first is due; sends must be faster', default: 120, quick: 20 },
    only: { help: 'measurements with this in their names, such as timed', default: '' }
  },
  run: compare,
  report: tablesByMeasurement
}
