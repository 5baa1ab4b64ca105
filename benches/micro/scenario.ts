/** The addon against plain JavaScript, operation by operation. */
import Benchmark from 'benchmark'
import type { Scenario } from '../runner/scenario.js'
import { tablesByFigure } from '../runner/tables.js'
import type { MicroCase } from './case.js'
import { bodyCases } from './compression.js'
import { crossingCases } from './crossing.js'
import { frameCases } from './frames.js'
import { recordCases } from './records.js'

const CASES: readonly MicroCase[] = [...crossingCases, ...frameCases, ...recordCases, ...bodyCases]

function nanoseconds(name: string, run: () => unknown): number {
  const bench = new Benchmark(name, run)
  bench.run()
  if (bench.error) throw new Error(`${name} failed`, { cause: bench.error })
  return bench.stats.mean * 1e9
}

function measurementOf({ name, native, plain, check }: MicroCase) {
  return {
    name: plain === undefined ? name : `${name} (without: ${plain.by})`,
    async measure(isAddon: boolean) {
      const operation = isAddon ? native : plain?.run
      if (operation === undefined) return undefined
      check()
      return { 'Nanoseconds of one operation': nanoseconds(name, operation) }
    }
  }
}

export const micro: Scenario = {
  summary: 'Codec, compression, and calls between JavaScript and Rust',
  options: { only: { help: 'cases with this in their names', default: '' } },
  run: run =>
    run.measure({
      systems: [
        { title: 'without the addon', start: () => false },
        { title: 'addon', start: () => true }
      ],
      measurements: CASES.filter(({ name }) => name.includes(run.options.text('only'))).map(measurementOf),
      // The package `benchmark` repeats an operation until its mean is stable.
      rounds: 1
    }),
  report: tablesByFigure
}
