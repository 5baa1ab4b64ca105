/** The figures that are derived from a run of `pairs`. */
import type { Results as RunResults } from '../runner/scenario.js'
import { median } from '../runner/statistics.js'
import type { Client } from './load.js'
import type { Numbers } from './measures.js'
import type { Side } from './servers.js'

export type Results = RunResults<Numbers>

export const brokerTitle = (side: Side): string => `broker of ${side}`
export const pairTitle = (client: Client, side: Side): string => `client of ${client}, ${brokerTitle(side)}`

/** A number of a system, round by round. */
function roundsOf({ samples }: Results, title: string, name: string): number[] {
  return samples.filter(({ system }) => system === title).flatMap(({ value }) => value[name] ?? [])
}

/** The median over the rounds of a number of a pair; NaN where it was not measured. */
export function middle(results: Results, client: Client, server: Side, name: string): number {
  return median(roundsOf(results, pairTitle(client, server), name))
}

/** The same for start-up, memory and idle CPU of a broker. */
export function ofBroker(results: Results, side: Side, name: string): number {
  return median(roundsOf(results, brokerTitle(side), name))
}

/** The median over the rounds of one pair's number as a multiple of Apache's pair's in the same round. */
export function toApachesPair(results: Results, client: Client, server: Side, name: string): number {
  const apache = roundsOf(results, pairTitle('apache', 'apache'), name)
  const ratios = roundsOf(results, pairTitle(client, server), name).map((value, i) => value / (apache[i] ?? NaN))
  return median(ratios.filter(ratio => !Number.isNaN(ratio)))
}
