/** Saves the results of a run, and presents saved results. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { repositoryRoot } from '../../__test__/support/repository.js'
import type { Results, Scenario } from './scenario.js'

/** Returns the path of the new file. */
export function saveResults(results: Results<unknown>): string {
  const directory = join(repositoryRoot(), 'results')
  mkdirSync(directory, { recursive: true })
  const file = join(directory, `${results.scenario}-${results.startedAt.replaceAll(':', '-')}.json`)
  writeFileSync(file, `${JSON.stringify(results, null, 2)}\n`)
  return file
}

/** Prints tables and notes, and writes the chart beside `file`. */
export function present<Value>(scenario: Scenario<Value>, results: Results<Value>, file: string): void {
  const { cpus, cpu, node } = results.machine
  const options = Object.entries(results.options).filter(([, value]) => value !== '')
  console.log(`\n${scenario.summary}\n\n${scenario.report(results)}`)
  for (const note of results.notes) console.log(`- ${note}`)
  console.log(`- ${cpus} cores of ${cpu}, Node.js ${node}.`)
  if (options.length > 0) console.log(`- Options: ${options.map(([name, value]) => `--${name} ${value}`).join(' ')}`)
  console.log(`\nResults: ${file}`)
  if (scenario.chart === undefined) return
  const chartFile = `${file.replace(/\.json$/, '')}.svg`
  writeFileSync(chartFile, scenario.chart(results))
  console.log(`Chart: ${chartFile}`)
}
