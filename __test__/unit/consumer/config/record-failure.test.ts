import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type FailureRedactor, failureOf } from '../../../../ts/consumer/config/record-failure.js'
import { ProtocolError } from '../../../../ts/errors.js'
import { decodeFailure, encodeFailure } from '../../../../ts/message/failure.js'

/** The failure as a dead letter has it. */
function stored(error: Error, recordFailure: true | FailureRedactor = true, properties = new Map()) {
  const context = { instance: { clientId: 'client' }, config: { recordFailure }, report: assert.fail }
  return decodeFailure(encodeFailure(failureOf(context, { properties } as never, error)!))!
}

function stackOf(error: Error, recordFailure?: FailureRedactor) {
  return stored(error, recordFailure).stack
}

function withFrames(error: Error, ...frames: string[]) {
  return Object.assign(error, { stack: [`${error.name}: ${error.message}`, ...frames].join('\n    at ') })
}

describe('the URLs in a failure', () => {
  for (const [given, expected] of [
    ['no route to postgres://shop:hunter2@db:5432/x', 'no route to postgres://shop:***@db:5432/x'],
    ['redis://:p@ss/word@cache failed', 'redis://:***@cache failed'],
    ['GET https://api/x?id=7&access_token=abc&n=1', 'GET https://api/x?id=7&access_token=***&n=1'],
    ['http://registry:8080/@scope/name for a@b.example', 'http://registry:8080/@scope/name for a@b.example']
  ] as const) {
    it(`are stored without their secrets: ${expected}`, () => {
      assert.equal(stored(new Error('failed', { cause: new Error(given) })).message, `failed: ${expected}`)
    })
  }
})

describe('the stack of a failure', () => {
  it('has the frames of the error and of its causes, without their messages', () => {
    const cause = withFrames(new TypeError('secret'), 'connect (db.js:1:1)')
    const error = withFrames(
      new Error('child said\n    at secret (b.js:1:1)', { cause }),
      'book (a.js:2:3)',
      'main (a.js:9:1)'
    )
    assert.equal(stackOf(error), 'at book (a.js:2:3)\nat main (a.js:9:1)\ncaused by TypeError\nat connect (db.js:1:1)')
  })

  it('is bounded, and never costs the reason', () => {
    assert.equal(stackOf(withFrames(new Error('long'), `${'x'.repeat(10_000)}:1`))!.length, 4_096)
    assert.equal(stackOf(withFrames(new Error('large'), `${'栈'.repeat(10_000)}:1`)), undefined)
    const cycle = withFrames(new Error('cycle'), 'here (a.js:1:1)')
    assert.equal(stackOf(Object.assign(cycle, { cause: cycle }))!.match(/here/g)!.length, 5)
  })

  it('is left out where it would not fit among the properties', () => {
    const failure = stored(
      withFrames(new Error('why'), 'here (a.js:1:1)'),
      true,
      new Map([['large', 'x'.repeat(29_000)]])
    )
    assert.deepEqual([failure.message, failure.stack], ['why', undefined])
  })

  it('has whole frames and no more after the message was changed, and may be unreadable', () => {
    const changed = withFrames(new Error('bad row\n    at line 3: secret'), 'timeout (a.js:1:1)')
    assert.equal(stackOf(Object.assign(changed, { message: 'timeout' })), 'at timeout (a.js:1:1)')
    assert.equal(stored(Object.defineProperty(new Error('why'), 'stack', { get: assert.fail })).message, 'why')
  })

  it('loses its first line if a redactor has copied it and masked the message', () => {
    const error = withFrames(new Error('card 4111'), 'here (a.js:1:1)')
    assert.equal(
      stackOf(error, ({ name, stack }) => ({ name, message: 'card ****', stack: stack! })),
      'at here (a.js:1:1)'
    )
    assert.equal(
      stackOf(error, ({ name, message, stack }) => ({ name, message, stack: stack! })),
      error.stack
    )
  })

  it('is stored with a redactor only if that chooses one', () => {
    const error = withFrames(new Error('secret'), 'here (a.js:1:1)')
    assert.equal(
      stackOf(error, ({ name }) => ({ name, message: '' })),
      undefined
    )
    assert.equal(
      stackOf(error, given => Object.assign(given, { message: '' })),
      undefined
    )
    assert.equal(
      stackOf(error, ({ name }) => ({ name, message: '', stack: 'at chosen' })),
      'at chosen'
    )
  })
})

it('the failure of an unreadable body does not quote it', () => {
  const cause = new ProtocolError('the body is not JSON', { cause: new SyntaxError('"pin=4711" is not valid JSON') })
  const failure = stored(new Error('cannot read it', { cause }))
  assert.equal(failure.message, 'cannot read it: the body is not JSON')
  assert.doesNotMatch(failure.stack!, /4711/)
})
