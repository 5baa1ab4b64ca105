import assert from 'node:assert/strict'
import { it } from 'node:test'
import { decodeFailure, encodeFailure } from '../../../ts/message/failure.js'

const FAILURE = { name: 'Error', message: 'no', timestamp: 1, clientId: 'a@b' }

it('the largest failure fits the 10 KiB that the broker accepts', () => {
  const text = '\u0001'.repeat(10_000)
  const encoded = encodeFailure({ name: text, message: text, clientId: text, timestamp: Date.now() })
  assert.ok(Buffer.byteLength(encoded) <= 10 * 1024 && !encoded.includes('\u0001'))
})

it('truncation does not split a surrogate pair', () => {
  assert.match(decodeFailure(encodeFailure({ ...FAILURE, message: '😀'.repeat(1_000) }))!.message, /😀…$/u)
})

it('a malformed failure property counts as absent', () => {
  const wrong = [{ name: 1 }, { timestamp: 1e300 }].map(change => JSON.stringify({ ...FAILURE, ...change }))
  for (const text of ['', 'null', '{', '[]', ...wrong]) assert.equal(decodeFailure(text), undefined, text)
})
