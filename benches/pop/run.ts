/** `npm run bench:pop`: jobs received and acknowledged per second, by three job queues, interleaved. */
import '../optimized-addon.js'
import { spawnSync } from 'node:child_process'
import { parseArgs } from 'node:util'
import { median } from '../e2e/statistics.js'
import { bullmq } from './bullmq.js'
import type { Contender } from './contender.js'
import { javaPair, ourPair } from './rocketmq.js'

const HELP = `Drains a backlog with handlers that do nothing: POP with our client and broker, POP with Apache's, and BullMQ on Redis.
It needs redis-server on the PATH. A first round warms up and does not count.

npm run bench:pop -- [options]
  --jobs N      in the backlog; BullMQ gets a quarter  (100000)
  --workers N   concurrent handlers                    (64)
  --bytes N     of a body                              (128)
  --rounds N    that count                             (3)
`

function readOptions() {
  const text = { type: 'string' } as const
  const { values } = parseArgs({
    options: { jobs: text, workers: text, bytes: text, rounds: text, help: { type: 'boolean' } }
  })
  if (values.help) {
    process.stdout.write(HELP)
    process.exit(0)
  }
  const count = (name: 'jobs' | 'workers' | 'bytes' | 'rounds', otherwise: number) => {
    const value = Number(values[name] ?? otherwise)
    if (Number.isInteger(value) && value > 0) return value
    throw new Error(`--${name} must be a positive integer, not ${values[name]}`)
  }
  return {
    jobs: count('jobs', 100_000),
    workers: count('workers', 64),
    bodyBytes: count('bytes', 128),
    rounds: count('rounds', 3)
  }
}

const format = (rate: number): string => Math.round(rate).toLocaleString('en').padStart(10)

async function main(): Promise<void> {
  const { rounds, ...workload } = readOptions()
  if (spawnSync('redis-server', ['--version']).status !== 0) throw new Error('redis-server is not on the PATH')
  // BullMQ needs a new backlog for each round, and a full one would take most of the run's time.
  const fewer = { ...workload, jobs: Math.ceil(workload.jobs / 4) }
  console.log('Starting the servers and filling their backlogs')
  await using ours = await ourPair(workload)
  await using java = await javaPair(workload)
  await using bull = await bullmq(fewer)
  const rates = new Map<Contender, number[]>([ours, java, bull].map(contender => [contender, []]))
  for (let round = 0; round <= rounds; round++) {
    for (const [contender, measured] of rates) {
      const rate = (contender === bull ? fewer : workload).jobs / (await contender.drain())
      console.log(
        `${(round === 0 ? 'warm-up' : `round ${round}`).padEnd(10)}${contender.name.padEnd(30)}${format(rate)}`
      )
      if (round > 0) measured.push(rate)
    }
  }
  console.log(`\nJobs per second, median of ${rounds}; ${workload.workers} workers, ${workload.bodyBytes} bytes`)
  for (const [{ name }, measured] of rates) {
    const ratio = median(rates.get(ours)!) / median(measured)
    console.log(`${name.padEnd(30)}${format(median(measured))}   ours: ${ratio.toFixed(1)}x`)
  }
}

void main()
