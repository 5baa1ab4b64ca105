import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { explore, report } from './explore.js'
import { Scenarios } from './generator.js'
import { PULL_KINDS, PUSH_KINDS } from './model/subscriber.js'
import { STEPS } from './steps/index.js'
import type { Mode } from './world.js'

const SHRINK_MS = 90_000

/** The tests of one mode. Each mode has its own file, so that they run side by side. */
export function describeSeeds(mode: Mode, seeds: readonly number[], concurrency: number): void {
  describe(`the ${mode} simulation`, { concurrency }, () => {
    for (const seed of seeds) {
      it(`finds no violation with ${mode} seed ${seed}`, async () => {
        const outcome = await explore({ mode, seed }, SHRINK_MS)
        if (outcome.error) assert.fail(report(`${mode} seed ${seed}`, outcome))
      })
    }

    const scenarios = () => seeds.flatMap(seed => fc.sample(new Scenarios(mode, []), { seed, numRuns: 1 }))

    it(`covers every step with the ${mode} seeds`, () => {
      const covered = scenarios().flatMap(({ steps }) => steps.map(([name]) => name))
      assert.deepEqual(new Set(covered), new Set(Object.keys(STEPS[mode])))
    })

    // A run with up to nine brokers costs too much, so there the soak covers the other kinds.
    if (mode === 'groups') return
    it(`covers every kind of consumer and colliding names with the ${mode} seeds`, () => {
      const groups = scenarios().flatMap(scenario => scenario.groups)
      const covered = groups.flatMap(({ kind, name }) => (name ? [kind, 'collision'] : kind))
      assert.deepEqual(new Set(covered), new Set([...PUSH_KINDS, ...PULL_KINDS, 'collision']))
    })
  })
}
