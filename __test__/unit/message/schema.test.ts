import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Producer } from '../../../ts/index.js'

const schema = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value: unknown) =>
      typeof value === 'number' ? { value: String(value) } : { issues: [{ message: 'expected a number' }] }
  }
} as const

it("a producer's schema validates the JSON form of a value, and sends the input", () => {
  const { serializer } = new Producer({ producerGroup: 'p', serializer: schema }).options
  assert.equal(serializer!.serialize(5, 'T'), '5')
  assert.throws(() => serializer!.serialize(NaN, 'T'), /expected a number/)
})
