/** `npm run bench -- <scenario> [options]`, the entry point of all benchmarks. Linux only. */
import './optimized-addon.js'
import { readFileSync } from 'node:fs'
import { reasonOf } from './install-programs.js'
import { type Command, readCommand } from './runner/command-line.js'
import type { Options } from './runner/options.js'
import { present, saveResults } from './runner/results-file.js'
import { Run } from './runner/run.js'
import type { Results } from './runner/scenario.js'
import { runWrapped } from './runner/wrapped.js'
import { SCENARIOS } from './scenarios.js'

async function runScenario(name: string, options: Options): Promise<void> {
  const scenario = SCENARIOS[name]!
  const wrapper = await scenario.wrapper?.()
  if (wrapper !== undefined) return runWrapped(wrapper, name, options)
  const run = new Run<unknown>(name, options)
  try {
    await scenario.run(run)
  } catch (error) {
    // The rounds before a failure took minutes, and are still valid.
    if (run.results.samples.length === 0) throw error
    console.error(error)
    run.note(`INCOMPLETE: ${reasonOf(error)}`)
    process.exitCode = 1
  }
  present(scenario, run.results, saveResults(run.results))
}

function report(file: string): void {
  const results = JSON.parse(readFileSync(file, 'utf8')) as Results<unknown>
  const scenario = SCENARIOS[results.scenario]
  if (scenario === undefined) throw new Error(`${file} has no results of a scenario`)
  present(scenario, results, file)
}

async function main(): Promise<void> {
  let command: Command
  try {
    command = readCommand(process.argv.slice(2), SCENARIOS)
  } catch (error) {
    console.error(reasonOf(error))
    process.exitCode = 2
    return
  }
  if (command.kind === 'help') return console.log(command.text)
  if (command.kind === 'report') return report(command.file)
  for (const { name, options } of command.runs) await runScenario(name, options)
}

void main()
