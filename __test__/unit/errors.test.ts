import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { inspect } from 'node:util'
import * as errors from '../../ts/errors.js'

const aborted = AbortSignal.abort(new Error('why'))

const cases: [errors.RocketMQError, code: errors.ErrorCode, retryable: boolean, clientErrorCode: number | undefined][] =
  [
    [new errors.ClientStateError('x'), 'RMQ_STATE', false, undefined],
    [new errors.ConfigError('x'), 'RMQ_CONFIG', false, undefined],
    [new errors.InvalidArgumentError('x'), 'RMQ_ARGUMENT', false, undefined],
    [new errors.ConnectionError('x', 'a:1'), 'RMQ_CONNECTION', true, 10001],
    [new errors.TimeoutError('x', 3), 'RMQ_TIMEOUT', true, 10002],
    [new errors.ProtocolError('x'), 'RMQ_PROTOCOL', false, undefined],
    [new errors.BrokerError(13, 'bad', 'a:1', 310), 'RMQ_BROKER', false, undefined],
    [new errors.BrokerError(2, 'busy', 'a:1', 310), 'RMQ_BROKER', true, undefined],
    [new errors.RouteError('x', { clientErrorCode: 10005 }), 'RMQ_ROUTE', true, 10005],
    [new errors.SendError('x', 'T', []), 'RMQ_SEND', true, undefined],
    [new errors.BusyError('x'), 'RMQ_BUSY', true, undefined],
    [new errors.StoreError('x'), 'RMQ_STORE', false, undefined],
    [new errors.ServerError('x'), 'RMQ_SERVER', false, undefined],
    [new errors.AbortedError('x', aborted), 'RMQ_ABORTED', false, undefined],
    [new errors.NotSupportedError('x'), 'RMQ_NOT_SUPPORTED', false, undefined]
  ]

describe('errors', () => {
  for (const [error, code, retryable, clientErrorCode] of cases) {
    it(`${error.constructor.name} is named after its class and has code ${code}, retryable ${retryable}`, () => {
      assert.ok(error instanceof errors.RocketMQError)
      assert.equal(error.name, error.constructor.name)
      assert.equal(error.code, code)
      assert.equal(error.retryable, retryable)
      assert.equal(error.clientErrorCode, clientErrorCode)
    })
  }

  it('a broker error says who answered what to which request', () => {
    const { message, responseCode, remark, brokerAddr, requestCode } = new errors.BrokerError(13, 'bad', 'a:1', 310)
    assert.deepEqual([responseCode, remark, brokerAddr, requestCode], [13, 'bad', 'a:1', 310])
    assert.equal(message, 'a:1 rejected the request: bad (response code 13, request code 310)')
    const linked = 'bad\nSee https://rocketmq.apache.org/docs/bestPractice/06FAQ for further details.'
    assert.equal(new errors.BrokerError(13, linked, 'a:1', 310).message, message)
  })

  it('a send error takes cause, response code and retryability from its last attempt', () => {
    const first = { brokerName: 'a', queueId: 0, durationMs: 1, error: new errors.TimeoutError('t', 1) }
    const last = { brokerName: 'b', queueId: 1, durationMs: 1, error: new errors.BrokerError(13, '', 'b:1', 310) }
    const error = new errors.SendError('x', 'T', [first, last])
    assert.equal(error.cause, last.error)
    assert.equal(error.responseCode, 13)
    assert.equal(error.retryable, false)
  })

  it('show of what was given a few characters, no password of an address, and no content of objects', () => {
    const shown: [unknown, string][] = [
      ['my topic', '"my topic"'],
      ['line\nend', '"line\\nend"'],
      ['the-secret-of-the-broker', '"the-secret-o…" (24 characters)'],
      ['http://alice:pass@h', '"http://***@h" (19 characters)'],
      ['alice:p@ss:word@h:9876', '"***@h:9876" (22 characters)'],
      ['token@h:1', '"***@h:1"'],
      ['room@broker', '"room@broker"'],
      [undefined, 'undefined'],
      [null, 'null'],
      [1.5, '1.5'],
      [() => 'secret', 'a function'],
      [Symbol('secret'), 'a symbol'],
      [Buffer.from('secret'), 'an object of class Buffer'],
      [{ secret: 1 }, 'an object'],
      [Object.create(null), 'an object'],
      [['secret', 5], 'a list of string and number'],
      [new Date(NaN), 'an invalid Date']
    ]
    for (const [given, text] of shown) assert.equal(errors.quoted(given), text)
  })

  it('of the addon come without the value that it could not convert', () => {
    const thrown = new Error(
      'Failed to convert JavaScript value `Object {"body":"the `secret`"}` into rust type `String`'
    )
    const error = errors.addonError(errors.ProtocolError, thrown)
    assert.equal(error.message, 'Failed to convert JavaScript value into rust type `String`')
    assert.doesNotMatch(inspect(error, { showHidden: true }), /secret/)
    const other = new Error('body has another CRC')
    assert.equal(errors.addonError(errors.ProtocolError, other).cause, other)
  })

  it('an aborted call carries the reason of the signal as its cause', () => {
    assert.equal(new errors.AbortedError('x', aborted).cause, aborted.reason)
  })
})
