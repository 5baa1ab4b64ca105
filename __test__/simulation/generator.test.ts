import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { SEEDS } from './fixed-seeds.js'
import { Scenarios } from './generator.js'
import { PULL_KINDS, PUSH_KINDS } from './model/subscriber.js'
import type { Scenario } from './scenario.js'
import { STEPS } from './steps/index.js'
import { MODES, type Mode } from './world.js'

it('shrinks a scenario to the steps that matter in fewer than 50 attempts', async () => {
  let attempts = 0
  const property = fc.property(new Scenarios('single'), ({ steps }) => {
    attempts++
    return !['send', 'crash'].every(wanted => steps.some(([name]) => name === wanted))
  })
  let smallest: Scenario | undefined
  const keepSmallest: fc.Plugin<[Scenario]> = () => ({
    onAllRunsComplete: run => void (smallest = run.counterexample?.[0])
  })
  await fc.assert(property, { seed: 4, noDefaultPlugins: true, plugins: [keepSmallest] })
  const { steps, groups } = smallest!
  assert.deepEqual([steps.map(([name]) => name).sort(), groups.length], [['crash', 'send'], 1])
  assert.ok(attempts < 50, `${attempts} attempts`)
})

it('puts a favored step into nearly every scenario', async () => {
  const scenarios = await fc.sample(new Scenarios('single', { favor: ['brokenLink'] }), { seed: 1, numRuns: 20 })
  assert.ok(scenarios.filter(({ steps }) => steps.some(([name]) => name === 'brokenLink')).length >= 18)
})

async function scenariosOf(mode: Mode, seeds: readonly number[]): Promise<Scenario[]> {
  return (await Promise.all(seeds.map(seed => fc.sample(new Scenarios(mode), { seed, numRuns: 1 })))).flat()
}

const hasApache = ({ apache }: Scenario) => apache !== undefined

it("has a master like Apache's in the first masters seed, and none in another", async () => {
  assert.ok((await scenariosOf('masters', SEEDS.masters.first)).some(hasApache))
  assert.ok(!(await scenariosOf('masters', SEEDS.masters.others)).every(hasApache))
})

for (const mode of MODES) {
  const seeds = [...SEEDS[mode].first, ...SEEDS[mode].others]
  const scenarios = () => scenariosOf(mode, seeds)

  it(`covers every step with the ${mode} seeds`, async () => {
    const covered = (await scenarios()).flatMap(({ steps }) => steps.map(([name]) => name))
    assert.deepEqual(new Set(covered), new Set(Object.keys(STEPS[mode])))
  })

  // Its clients have the default options.
  if (mode === 'masters') continue
  // A run with up to nine brokers costs too much, so there the soak covers the other kinds.
  if (mode === 'groups') continue
  it(`covers every kind of producer hook with the ${mode} seeds`, async () => {
    assert.deepEqual(
      new Set((await scenarios()).map(({ producers }) => producers?.hook)),
      new Set(['none', 'send', 'rpc'])
    )
  })

  it(`covers every kind of consumer and colliding names with the ${mode} seeds`, async () => {
    const groups = (await scenarios()).flatMap(scenario => scenario.groups)
    const covered = groups.flatMap(({ kind, name }) => (name ? [kind, 'collision'] : kind))
    assert.deepEqual(new Set(covered), new Set([...PUSH_KINDS, ...PULL_KINDS, 'collision']))
  })
}
