import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { copyOf } from '../../../ts/message/body-copies.js'

describe('the copy of a body', () => {
  it('keeps its bytes, and holds at most 8 KiB or its own size', () => {
    const bodies = [0, 1, 7, 1_024, 4_095, 4_095, 4_095, 0, 4_096, 20_000].map((size, at) => Buffer.alloc(size, at))
    const copies = bodies.map(copyOf)
    assert.deepEqual(copies, bodies)
    for (const { buffer, length } of copies) assert.ok(buffer.byteLength <= Math.max(8_192, length), `${length} bytes`)
  })

  it('cannot be transferred away from the copies beside it', () => {
    const { buffer } = copyOf(Buffer.from('a'))
    assert.throws(() => structuredClone(buffer, { transfer: [buffer as ArrayBuffer] }), { name: 'DataCloneError' })
  })
})
