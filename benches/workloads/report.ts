/** The results of a run, and their tables in Markdown. */
import { figure, markdownTable } from '../runner/markdown-table.js'
import { type Measured, isSustained } from './measure.js'
import { type SystemName, TITLES } from './systems.js'
import { P99_LIMIT_MS, WORKLOADS } from './workloads.js'

/** What was measured on one system; each list has an entry for each round. */
export interface SystemResults {
  readonly name: SystemName
  readonly workloads: Record<string, Measured[]>
  readonly drainPerSecond: number[]
  readonly sweeps: Measured[][]
}

function table(title: string, results: readonly SystemResults[], rows: readonly (readonly string[])[]): string {
  return markdownTable([title, ...results.map(({ name }) => TITLES[name])], rows)
}

/** Medians over the rounds. */
export function report(results: readonly SystemResults[]): string {
  const byWorkload = (title: string, ...values: ((measured: Measured) => number)[]): string => {
    const cell = (rounds?: Measured[]) => (rounds ? values.map(value => figure(rounds.map(value))).join(' / ') : '')
    const rows = WORKLOADS.map(({ name }) => [name, ...results.map(({ workloads }) => cell(workloads[name]))])
    return table(title, results, rows)
  }
  const row = (title: string, values: (system: SystemResults) => (number | undefined)[]) => [
    title,
    ...results.map(system => figure(values(system)))
  ]
  const all = ({ workloads }: SystemResults) => Object.values(workloads).flat()
  return [
    byWorkload(
      'Latency in ms, p50 / p99',
      ({ p50Ms }) => p50Ms,
      ({ p99Ms }) => p99Ms
    ),
    byWorkload(
      'CPU time for a delivery in µs, client / server',
      ({ clientUs }) => clientUs,
      ({ serverUs }) => serverUs
    ),
    byWorkload(
      'Longest latency / longest pause of the machine, ms',
      ({ maxMs }) => maxMs,
      ({ machinePauseMs }) => machinePauseMs
    ),
    table('Messages a second', results, [
      row(`highest rate with p99 under ${P99_LIMIT_MS} ms`, ({ sweeps }) =>
        sweeps.map(points => points.findLast(isSustained)?.rate ?? 0)
      ),
      row('backlog from the page cache', ({ drainPerSecond }) => drainPerSecond),
      row('cold backlog', system => all(system).map(({ backlogPerSecond }) => backlogPerSecond)),
      row('% of its log that stayed cached', system => all(system).map(m => m.cachedShare && m.cachedShare * 100)),
      row('failed sends and missing deliveries, in all', system => [
        all(system).reduce((sum, { failed, missing }) => sum + failed + Math.max(0, missing), 0)
      ])
    ])
  ].join('\n')
}
