/** `npm run bench:features`: what brokers do besides taking and giving messages, and what consumers do, ours and Apache's in turns. */
import '../optimized-addon.js'
import { parseArgs } from 'node:util'
import type { Side } from '../e2e/servers.js'
import { warmMemory } from '../warm-memory.js'
import { measureArrivals, measureDrains, measureRebalance } from './consuming.js'
import type { Figures } from './figures.js'
import { measureRequests, measureTransactions } from './round-trips.js'
import { measureWaiting } from './waiting.js'

const HELP = `Measures delays, timers, transactions and replies on our broker and on Apache's, in turns, with our client; and our
consumers on our broker beside Apache's on Apache's.

npm run bench:features -- [options]
  --messages N   that wait at the same time, or are a backlog          (1000000)
  --wait N       seconds until the first is due; sends must be faster  (120)
  --seconds N    of each measure of transactions and replies           (5)
  --only TEXT    measures with this in their names, such as timed
`

const SIDES: readonly Side[] = ['ours', 'apache']

function readOptions() {
  const text = { type: 'string' } as const
  const { values } = parseArgs({
    options: { messages: text, wait: text, seconds: text, only: text, help: { type: 'boolean' } }
  })
  if (values.help) {
    process.stdout.write(HELP)
    process.exit(0)
  }
  const positive = (name: 'messages' | 'wait' | 'seconds', otherwise: number) => {
    const value = Number(values[name] ?? otherwise)
    if (value > 0) return value
    throw new Error(`--${name} must be a number above 0, not ${values[name]}`)
  }
  return {
    messages: positive('messages', 1_000_000),
    waitMs: positive('wait', 120) * 1_000,
    seconds: positive('seconds', 5),
    only: values.only ?? ''
  }
}

async function main(): Promise<void> {
  const { messages, waitMs, seconds, only } = readOptions()
  const measures: Record<string, (side: Side) => Promise<Figures>> = {
    'delayed by level': side => measureWaiting(side, 'level', messages, waitMs),
    timed: side => measureWaiting(side, 'time', messages, waitMs),
    'transactions, 64 at once': side => measureTransactions(side, seconds),
    'requests, one by one': side => measureRequests(side, seconds, 1),
    'requests, 64 at once': side => measureRequests(side, seconds, 64),
    'consuming a backlog': side => measureDrains(side, messages),
    'consuming at once': measureArrivals,
    'consuming, rebalance': measureRebalance
  }
  for (const [name, measure] of Object.entries(measures)) {
    if (!name.includes(only)) continue
    process.stdout.write(
      `\n${name.padEnd(28)}${SIDES.map(side => side.padStart(12)).join('')}${'ratio'.padStart(10)}\n`
    )
    const figures: Figures[] = []
    for (const side of SIDES) {
      warmMemory()
      figures.push(await measure(side))
    }
    const [ours = {}, apache = {}] = figures
    for (const what of Object.keys(ours)) {
      const cells = [ours, apache].map(of =>
        of[what]!.toLocaleString('en', { maximumFractionDigits: of[what]! < 100 ? 2 : 0 }).padStart(12)
      )
      process.stdout.write(
        `  ${what.padEnd(26)}${cells.join('')}${(ours[what]! / apache[what]!).toFixed(2).padStart(10)}\n`
      )
    }
  }
}

void main()
