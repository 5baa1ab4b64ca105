import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { InvalidArgumentError } from '../../../ts/errors.js'
import { viewOf } from '../../../ts/message/message-ext.js'
import {
  MAX_PROPERTIES_BYTES,
  checkPropertiesLength,
  decodeProperties,
  encodeProperty,
  findProperty,
  isFindable
} from '../../../ts/message/properties.js'
import { golden, goldenLines } from '../../support/golden.js'

/** As a message reads one. The bytes around the properties look like more of them. */
function found(encoded: string, name: string): string | undefined {
  if (!isFindable(name)) return decodeProperties(encoded).get(name)
  const around = Buffer.from(`\u0002${name}\u0001outside\u0002`)
  const bytes = Buffer.concat([around, Buffer.from(encoded), around])
  const place = findProperty(viewOf(bytes), around.length, bytes.length - around.length, name)
  return place && bytes.toString('utf8', place.start, place.end)
}

describe('properties', () => {
  for (const [, line] of goldenLines('texts.txt').filter(([kind]) => kind === 'parsed')) {
    const [hex = '', expected = ''] = line.split(' ')
    it(`reads ${hex} as Java does: ${expected || 'nothing'}`, () => {
      const encoded = Buffer.from(hex, 'hex').toString()
      const read = decodeProperties(encoded)
      assert.equal([...read].map(([name, value]) => `${name}=${value};`).join(''), expected)
      for (const [name, value] of read) assert.equal(found(encoded, name), value)
      assert.equal(found(encoded, 'missing'), undefined)
    })
  }

  it('finds one property as if all were decoded: whole names only, the last of several, none without a value', () => {
    const encoded = 'XKEYS\u0001no\u0002KEYS\u0001a\u0001KEYS\u0001b\u0002KEYS\u0001\u0002TAGS\u0001A\u0002TAGS\u0001B'
    for (const name of ['KEYS', 'XKEYS', 'TAGS', 'EYS', 'AGS', '', 'KEYS\u0001a', 'no\u0002KEYS', 'B']) {
      assert.equal(found(encoded, name), decodeProperties(encoded).get(name), name)
    }
    assert.equal(found(encoded, 'KEYS'), 'a\u0001KEYS\u0001b')
    assert.equal(found(encoded, 'TAGS'), 'B')
  })

  it('finds a property wherever its separators lie, also beside bytes that resemble them', () => {
    // The bytes of Â begin with 0xC3 0x82.
    const units = ['a', '\u0001', '\u0002', '\u0003', 'Â']
    let texts = ['']
    for (let length = 1; length <= 6; length++) {
      texts = texts.flatMap(text => units.map(unit => text + unit))
      for (const text of texts) assert.equal(found(text, 'a'), decodeProperties(text).get('a'), JSON.stringify(text))
    }
  })

  it('writes what Java writes', () => {
    assert.equal(encodeProperty('TAGS', 'TagA') + encodeProperty('emoji', '🚀'), golden('texts.txt', 'properties'))
  })

  it('allows 32767 bytes of UTF-8 and no more', () => {
    assert.equal(checkPropertiesLength('a'.repeat(MAX_PROPERTIES_BYTES)).length, MAX_PROPERTIES_BYTES)
    assert.throws(() => checkPropertiesLength('a'.repeat(MAX_PROPERTIES_BYTES + 1)), InvalidArgumentError)
    assert.throws(() => checkPropertiesLength('世'.repeat(10923)), /32769 bytes/)
  })
})
