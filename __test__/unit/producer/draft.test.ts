/** A draft is a shorter way to the same request, so it must never differ from the `Message` of the same init object. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { Draft } from '../../../ts/client/send/draft.js'
import { Message, type MessageInit, jobFieldsOf } from '../../../ts/message/message.js'
import { messageContent } from '../../../ts/producer/send/content.js'
import { Producer } from '../../../ts/producer/producer.js'

const { options } = new Producer({ namesrvAddr: '127.0.0.1:1', producerGroup: 'drafts' })
const MAX_BODY_BYTES = options.compressMsgBodyOverHowmuch - 1

/** Mostly valid, so that many messages pass. */
const mostly = (usual: fc.Arbitrary<unknown>, ...odd: unknown[]) =>
  fc.oneof({ arbitrary: usual, weight: 12 }, { arbitrary: fc.constantFrom(undefined, null, ...odd), weight: 1 })
const text = mostly(
  fc.constantFrom('a', 'a b', 'größe', '订单', '😀', '\ud800', '~\u007f', 'x'.repeat(300)),
  '',
  ' ',
  ' a',
  'a\u0001b',
  'a\u0002',
  'ä\u0002',
  '\ta',
  'ä'.repeat(70),
  'x'.repeat(40_000),
  7,
  ['a', 'b']
)
const delay = mostly(fc.integer({ min: 1, max: 1e6 }), 0, -1, 1.5, '5', NaN, new Date(1.8e12))
const names = fc.constantFrom('tenant', 'region', 'größe', 'tenant', 'region', 'TAGS', '__SHARDINGKEY', ' ')
const usualFields = fc.record(
  {
    topic: fc.constant('T'),
    body: mostly(fc.constantFrom('body', 'größe', Buffer.from('bytes')), '', '订'.repeat(2_000), new Uint8Array(3), {}),
    tags: text,
    keys: text,
    orderingKey: text,
    flag: mostly(fc.integer(), 2 ** 31, '1'),
    properties: mostly(fc.dictionary(names, text, { maxKeys: 2 }), new Map([['tenant', 'a']]), ['a'], 'text')
  },
  { requiredKeys: ['topic', 'body'] }
)
const delayFields = fc.constantFrom(
  'delayTimeLevel',
  'delayTimeSec',
  'delayTimeMs',
  'delayMs',
  'deliverTimeMs',
  'deliverAt'
)
const otherFields = fc.constantFrom(
  'id',
  'tag',
  'priority',
  'attempts',
  'liteTopic',
  'deduplicationId',
  'waitStoreMsgOK'
)
const moreFields = fc.array(fc.oneof(fc.tuple(delayFields, delay), fc.tuple(otherFields, text)), { maxLength: 2 })

function read(init: object): Draft | undefined {
  const draft = new Draft()
  return draft.read(init as MessageInit, (init as MessageInit).body, MAX_BODY_BYTES, 1_000) ? draft : undefined
}

describe('a draft', () => {
  it('has the content of the Message of its init object, and takes nothing that this refuses or reports', () => {
    // A draft takes only the names that a Message has checked.
    assert.ok(
      new Message({ topic: 'T', body: 'b', properties: { tenant: 'a', region: 'a', größe: 'a', __SHARDINGKEY: 'a' } })
    )
    let taken = 0
    const property = fc.property(usualFields, moreFields, (usual, more) => {
      const init = { ...usual, ...Object.fromEntries(more) } as MessageInit
      let draft: Draft | undefined
      try {
        draft = read(init)
      } catch (error) {
        return assert.throws(() => new Message(init), error as Error)
      }
      if (draft === undefined) return
      taken++
      const message = new Message(init)
      const { msgId } = draft
      const properties = Buffer.from(message.encodeProperties(msgId)).toString()
      assert.deepEqual(draft.copy(), {
        ...messageContent(message, options, 1_000, true),
        msgId,
        uniqueId: msgId,
        properties
      })
      assert.equal(jobFieldsOf(message), undefined)
      assert.deepEqual([draft.tags, draft.keys, draft.delayed], [message.tags, message.keys, message.delayed])
      const written = Buffer.alloc(draft.properties.bytesAtMost)
      assert.deepEqual(written.subarray(0, draft.properties.writeTo(written, 0)), Buffer.from(properties))
    })
    fc.assert(property, { seed: 78, numRuns: 5_000 })
    assert.ok(taken > 500, `only ${taken} were taken`)
  })

  it('leaves an object with a field that is not enumerable to the Message', () => {
    assert.equal(read(Object.defineProperty({ topic: 'T', body: 'body' }, 'tags', { value: 'hidden' })), undefined)
  })

  it("does not read the caller's own fields", () => {
    const row = Object.defineProperty({ topic: 'T', body: 'body' }, 'customer', { enumerable: true, get: assert.fail })
    assert.notEqual(read(row), undefined)
  })

  it('gives a copy that outlives its next use', () => {
    const draft = read({ topic: 'T', body: 'first', tags: 'one' })!
    const copy = draft.copy()
    assert.ok(draft.read({ topic: 'T', body: 'later', tags: 'two' }, 'later', MAX_BODY_BYTES, 2_000))
    assert.deepEqual([String(copy.body), String(copy.properties).includes('one')], ['first', true])
  })

  it('is not given out twice at a time', () => {
    const outer = Draft.take()
    assert.notEqual(Draft.take(), outer)
    outer.release()
    assert.equal(Draft.take(), outer)
  })
})
