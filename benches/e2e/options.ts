/** The options of the scenarios `pairs` and `secure`. */
import { type OptionTable, type Options, roundsOption, secondsOption, warmupOption } from '../runner/options.js'
import type { Client } from './load.js'
import type { Side } from './servers.js'

export const SIDES: readonly Side[] = ['ours', 'apache']
export const CLIENTS: readonly Client[] = [...SIDES, 'nodejs']

export const SEND_OPTIONS: OptionTable = {
  rounds: roundsOption(),
  seconds: secondsOption(5),
  warmup: warmupOption(40),
  bytes: { help: 'of a body', default: 128 },
  brokers: { help: 'the brokers', default: SIDES.join() }
}

export const PAIRS_OPTIONS: OptionTable = {
  ...SEND_OPTIONS,
  sends: { help: 'only ways of sending with this in their names, such as batches', default: '' },
  clients: { help: 'the clients', default: CLIENTS.join() },
  backlog: { help: 'messages to drain', default: 1_000_000, quick: 100_000 },
  idle: { help: 'seconds to watch idle servers', default: 10, quick: 2 }
}

export interface BenchOptions {
  readonly seconds: number
  readonly rounds: number
  readonly backlog: number
  readonly bodyBytes: number
  readonly idleSeconds: number
  readonly clients: readonly Client[]
  readonly brokers: readonly Side[]
  readonly sends: string
}

export function benchOptionsOf(options: Options): BenchOptions {
  return {
    seconds: options.number('seconds'),
    rounds: options.number('rounds'),
    backlog: options.number('backlog'),
    bodyBytes: options.number('bytes'),
    idleSeconds: options.number('idle'),
    clients: options.list('clients', CLIENTS),
    brokers: options.list('brokers', SIDES),
    sends: options.text('sends')
  }
}
