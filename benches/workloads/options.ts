import { type OptionTable, roundsOption, secondsOption, warmupOption } from '../runner/options.js'
import { TITLES } from './systems.js'

export const WORKLOAD_OPTIONS: OptionTable = {
  rounds: roundsOption(),
  seconds: { ...secondsOption(6), help: 'of each workload; five times for ten groups, half for a rate of a sweep' },
  warmup: warmupOption(40),
  backlog: { help: 'messages of 1 KiB to drain', default: 1_000_000, quick: 20_000 },
  systems: { help: 'the systems; nats needs Go or nats-server', default: Object.keys(TITLES).join() },
  only: { help: 'workloads with this in their names, or drain, or sweep', default: '' }
}

/** Those that a measurement needs. */
export interface WorkloadOptions {
  readonly seconds: number
  readonly backlog: number
}
