import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { explore, report } from './explore.js'
import { Scenarios } from './generator.js'
import { PULL_KINDS, PUSH_KINDS } from './model/subscriber.js'
import { STEPS } from './steps/index.js'
import { MODES } from './world.js'

const SEEDS = {
  // The last one adds a batch listener.
  single: [...Array.from({ length: 19 }, (_, at) => at + 1), 41],
  // A run with replicas takes longer, so these are chosen to cover every step.
  replicated: [19, 199, 218, 1099, 1442]
}
const SHRINK_MS = 90_000

describe('the simulation', { concurrency: 4 }, () => {
  for (const mode of MODES) {
    for (const seed of SEEDS[mode]) {
      it(`finds no violation with ${mode} seed ${seed}`, async () => {
        const outcome = await explore({ mode, seed }, SHRINK_MS)
        if (outcome.error) assert.fail(report(`${mode} seed ${seed}`, outcome))
      })
    }

    it(`covers every step, every kind of consumer and colliding names with the ${mode} seeds`, () => {
      const scenarios = SEEDS[mode].flatMap(seed => fc.sample(new Scenarios(mode, []), { seed, numRuns: 1 }))
      const covered = scenarios.flatMap(({ steps, groups }) => [
        ...steps.map(([name]) => name),
        ...groups.flatMap(({ kind, name }) => (name ? [kind, 'collision'] : kind))
      ])
      assert.deepEqual(
        new Set(covered),
        new Set([...Object.keys(STEPS[mode]), ...PUSH_KINDS, ...PULL_KINDS, 'collision'])
      )
    })
  }

  it('shrinks a scenario to the steps that matter in fewer than 50 attempts', () => {
    let attempts = 0
    const property = fc.property(new Scenarios('single', []), ({ steps }) => {
      attempts++
      return !['send', 'crash'].every(wanted => steps.some(([name]) => name === wanted))
    })
    const [{ steps, groups }] = fc.check(property, { seed: 4 }).counterexample!
    assert.deepEqual([steps.map(([name]) => name).sort(), groups.length], [['crash', 'send'], 1])
    assert.ok(attempts < 50, `${attempts} attempts`)
  })
})
