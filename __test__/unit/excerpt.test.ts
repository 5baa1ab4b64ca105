import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { BrokerError, excerpt } from '../../ts/errors.js'
import { Producer } from '../../ts/index.js'

describe('a large input in an error', () => {
  it('is quoted by its beginning, in whole characters', () => {
    assert.equal(excerpt('a'.repeat(300)), 'a'.repeat(300))
    assert.equal(excerpt(`a${'😀'.repeat(1_000)}`), `a${'😀'.repeat(149)}… (2001 characters)`)
  })

  it('is shortened where a server has quoted it, and what follows stays', () => {
    const { message } = new BrokerError(17, `topic ${'x'.repeat(100_000)} not exist`, 'host:1', 10)
    assert.match(message, /topic x{300}… \(100000 characters\) not exist \(response code 17/)
    assert.equal(new BrokerError(17, 'a b '.repeat(100_000), 'host:1', 10).message.length, 8_193)
  })

  it('is shortened where it stands for an option', () => {
    const options = { producerGroup: 'p', ['a b '.repeat(5_000)]: 1 }
    assert.throws(() => new Producer(options), /has no option (a b ){75}… \(20000 characters\)$/)
  })
})
