import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Cursor, placeOf } from '../../../ts/consumer/follow/cursor.js'

describe('the text of a cursor', () => {
  it('is that of its moment, however much later it is read', () => {
    const cursor = new Cursor('T')
    const texts = Array.from({ length: 100 }, (_, at) => {
      cursor.set(placeOf('a', at % 3), { offset: at + 1, timeMs: at })
      return [cursor.now()(), cursor.now()] as const
    })
    for (const [early, late] of texts) assert.equal(late(), early)
  })

  it('is accepted with as many queues as a topic can have on a broker', () => {
    const cursor = new Cursor('T')
    for (let queueId = 0; queueId < 65_536; queueId++)
      cursor.set(placeOf('a', queueId), { offset: 2 ** 40, timeMs: 2 ** 41 })
    assert.deepEqual(Cursor.parse('T', cursor.now()()).positions, cursor.positions)
  })
})
