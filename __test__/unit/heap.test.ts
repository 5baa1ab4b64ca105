import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { Heap } from '../../ts/heap.js'

it('a heap gives its items in order, however pushes and shifts alternate', async () => {
  const property = fc.property(fc.array(fc.option(fc.nat(20), { freq: 3 }), { size: 'large' }), steps => {
    const [heap, sorted] = [new Heap<number>((a, b) => a < b), [] as number[]]
    for (const step of steps) {
      if (step === null) assert.equal(heap.shift(), sorted.shift())
      else {
        heap.push(step)
        sorted.push(step)
        sorted.sort((a, b) => a - b)
      }
      assert.equal(heap.first, sorted[0])
    }
  })
  await fc.assert(property, { seed: 1 })
})
