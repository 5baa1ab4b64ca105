import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { repositoryRoot } from '../support/repository.js'
import { Scenarios, type StepMix } from './generator.js'
import { Violation } from './oracle/violation.js'
import { type Outcome, PATIENCE_MS, type Scenario, run } from './scenario.js'
import type { Mode } from './world.js'

const SHRINKING_PATIENCE_MS = 3_000

const ruleOf = ({ error }: Outcome): string | undefined => (error instanceof Violation ? error.rule : error?.name)

/** Runs a scenario, or that of a seed. If it fails, looks for `shrinkMs` for a smaller one that breaks the same rule. */
export async function explore(
  source: { mode: Mode; seed: number } | Scenario,
  shrinkMs: number,
  mix: StepMix = {}
): Promise<Outcome> {
  let first: Outcome | undefined
  let shrunk: Outcome | undefined
  let deadline = Infinity
  const property = fc.property(new Scenarios(source.mode, mix), async scenario => {
    if (performance.now() >= deadline) return true
    const outcome = await run(scenario, first ? SHRINKING_PATIENCE_MS : PATIENCE_MS)
    if (first === undefined) {
      first = outcome
      deadline = performance.now() + shrinkMs
      return outcome.error === undefined
    }
    if (ruleOf(outcome) !== ruleOf(first)) return true
    shrunk = outcome
    return false
  })
  await fc.assert(property, {
    // The outcome has the failure, so fast-check need not throw it.
    noDefaultPlugins: true,
    numRuns: 1,
    ...('seed' in source ? { seed: source.seed } : { examples: [[source]] })
  })
  // Shrinking is impatient, so its result counts only if it fails with full patience too.
  const confirmed = shrunk && (await run(shrunk.scenario))
  return confirmed?.error ? confirmed : first!
}

/** Saves the scenario and the trace of a failed run, and describes it. */
export function report(name: string, { scenario, trace, error }: Outcome): string {
  const directory = join(repositoryRoot(), 'build', 'simulation-failures')
  const path = join(directory, name.replaceAll(/\W+/g, '-'))
  mkdirSync(directory, { recursive: true })
  writeFileSync(`${path}.json`, JSON.stringify(scenario))
  writeFileSync(`${path}.log`, `${trace.lines.join('\n')}\n`)
  return [
    `${name}: ${error instanceof Violation ? error.message : error?.stack}`,
    `settings: ${JSON.stringify(scenario.settings)}`,
    `producers: ${JSON.stringify(scenario.producers ?? {})}`,
    `groups: ${JSON.stringify(scenario.groups)}`,
    `replica groups: ${scenario.replicaGroups ?? 1}`,
    `like Apache's: ${JSON.stringify(scenario.apache?.masters ?? [])}`,
    'steps:',
    ...scenario.steps.map(step => `  ${JSON.stringify(step)},`),
    `trace: ${path}.log`,
    `replay: npm run test:soak -- --replay ${path}.json`
  ].join('\n')
}
