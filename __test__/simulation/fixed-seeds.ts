import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { explore, report } from './explore.js'
import type { Mode } from './world.js'

const SHRINK_MS = 90_000

/** `test:all` runs the first seed of each mode, and `test:slow` the others. Together they cover every step. */
export const SEEDS: Record<Mode, { first: readonly number[]; others: readonly number[] }> = {
  // The larger ones cover every step, every consumer and every fault of a link.
  single: { first: [1040], others: [521, 1047, 1070, 1269, 1321, 1449] },
  // A run with replicas takes longer, so these are chosen to cover every step.
  replicated: { first: [599], others: [190, 294, 481, 512, 1172, 1304, 1379] },
  // These also cover two and three groups, and each change of a topic while a group is away.
  groups: { first: [90], others: [432] },
  // The first is short, and has masters of both kinds.
  // Together they have each absence and newcomer, growth and shrinking.
  masters: { first: [54], others: [328, 359, 407, 1028] }
}

export function describeSeeds(mode: Mode, seeds: readonly number[], concurrency: number): void {
  describe(`the ${mode} simulation`, { concurrency }, () => {
    for (const seed of seeds) {
      it(`finds no violation with ${mode} seed ${seed}`, async () => {
        const outcome = await explore({ mode, seed }, SHRINK_MS)
        if (outcome.error) assert.fail(report(`${mode} seed ${seed}`, outcome))
        // Otherwise the clients have not taken those masters for Apache's, and the run says nothing about them.
        if (outcome.scenario.apache) assert.ok(outcome.trace.counts.has('automatic list'), 'no sends shared a list')
      })
    }
  })
}
