import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { SEEDS } from './fixed-seeds.js'
import { Scenarios } from './generator.js'
import { PULL_KINDS, PUSH_KINDS } from './model/subscriber.js'
import { STEPS } from './steps/index.js'
import { MODES } from './world.js'

it('shrinks a scenario to the steps that matter in fewer than 50 attempts', () => {
  let attempts = 0
  const property = fc.property(new Scenarios('single'), ({ steps }) => {
    attempts++
    return !['send', 'crash'].every(wanted => steps.some(([name]) => name === wanted))
  })
  const [{ steps, groups }] = fc.check(property, { seed: 4 }).counterexample!
  assert.deepEqual([steps.map(([name]) => name).sort(), groups.length], [['crash', 'send'], 1])
  assert.ok(attempts < 50, `${attempts} attempts`)
})

it('puts a favored step into nearly every scenario', () => {
  const scenarios = fc.sample(new Scenarios('single', { favor: ['brokenLink'] }), { seed: 1, numRuns: 20 })
  assert.ok(scenarios.filter(({ steps }) => steps.some(([name]) => name === 'brokenLink')).length >= 18)
})

const hasApache = (seed: number) => fc.sample(new Scenarios('masters'), { seed, numRuns: 1 })[0]!.apache !== undefined

it("has a master like Apache's in the first masters seed, and none in another", () => {
  assert.ok(SEEDS.masters.first.some(hasApache))
  assert.ok(!SEEDS.masters.others.every(hasApache))
})

for (const mode of MODES) {
  const seeds = [...SEEDS[mode].first, ...SEEDS[mode].others]
  const scenarios = () => seeds.flatMap(seed => fc.sample(new Scenarios(mode), { seed, numRuns: 1 }))

  it(`covers every step with the ${mode} seeds`, () => {
    const covered = scenarios().flatMap(({ steps }) => steps.map(([name]) => name))
    assert.deepEqual(new Set(covered), new Set(Object.keys(STEPS[mode])))
  })

  // Its clients have the default options.
  if (mode === 'masters') continue
  // A run with up to nine brokers costs too much, so there the soak covers the other kinds.
  if (mode === 'groups') continue
  it(`covers every kind of producer hook with the ${mode} seeds`, () => {
    assert.deepEqual(new Set(scenarios().map(({ producers }) => producers?.hook)), new Set(['none', 'send', 'rpc']))
  })

  it(`covers every kind of consumer and colliding names with the ${mode} seeds`, () => {
    const groups = scenarios().flatMap(scenario => scenario.groups)
    const covered = groups.flatMap(({ kind, name }) => (name ? [kind, 'collision'] : kind))
    assert.deepEqual(new Set(covered), new Set([...PUSH_KINDS, ...PULL_KINDS, 'collision']))
  })
}
