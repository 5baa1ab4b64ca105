import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { Scenarios } from './generator.js'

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
