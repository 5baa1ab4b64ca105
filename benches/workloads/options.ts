import { parseArgs } from 'node:util'
import { listed, positive } from '../e2e/options.js'
import { type SystemName, TITLES } from './systems.js'

/** What a run does; see the help text. */
export interface WorkloadOptions {
  readonly rounds: number
  readonly seconds: number
  readonly warmupSeconds: number
  readonly backlog: number
  readonly systems: readonly SystemName[]
  readonly only: string
}

const HELP = `Runs producers and consumers at once at fixed rates, on each system in turn, and writes results/workloads-*.json and .svg.

npm run bench:workloads -- [options]
  --rounds N      how often everything is measured             (3)
  --seconds N     of each workload; half for a rate of a sweep (6)
  --warmup N      seconds for each system                      (15)
  --backlog N     messages of 1 KiB to drain                   (1000000)
  --systems LIST  of ours, apache, mixed, nats and bare        (all; nats needs Go or nats-server)
  --only TEXT     workloads with this in their name, or drain, or sweep
`

const text = (value: string) => ({ type: 'string', default: value }) as const

/** Reads the command line; prints the help and exits when that is asked for. */
export function readOptions(): WorkloadOptions {
  const names = Object.keys(TITLES) as SystemName[]
  const { values } = parseArgs({
    options: {
      rounds: text('3'),
      seconds: text('6'),
      warmup: text('15'),
      backlog: text('1000000'),
      systems: text(names.join()),
      only: text(''),
      help: { type: 'boolean' }
    }
  })
  if (values.help) {
    process.stdout.write(HELP)
    process.exit(0)
  }
  return {
    rounds: positive('rounds', values.rounds),
    seconds: positive('seconds', values.seconds),
    warmupSeconds: positive('warmup', values.warmup),
    backlog: positive('backlog', values.backlog),
    systems: listed('systems', values.systems, names),
    only: values.only
  }
}
