import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { until } from '../support/until.js'

const cause = new Error('refused')
const refuse = (): Promise<never> => Promise.reject(cause)

/** Time runs out as the last of these tries begins, however busy the machine is. */
function untilLastOf(t: TestContext, ...tries: (() => unknown)[]): Promise<unknown> {
  const timeoutMs = 10
  t.mock.method(performance, 'now', () => (tries.length === 0 ? timeoutMs : 0))
  return until('it works', () => tries.shift()!(), { timeoutMs, everyMs: 1 })
}

describe('until', () => {
  it('resolves with an answer that arrives as time runs out', async t => {
    assert.equal(await untilLastOf(t, refuse, async () => 7), 7)
  })

  it('shows the last error when it gives up', async t => {
    const message = 'it works: not so after 10 ms; try 2 failed; the last error, in try 2: Error: refused'
    await assert.rejects(
      untilLastOf(t, () => assert.fail('earlier'), refuse),
      { message, cause }
    )
  })

  it('shows that error although a later try returned false', async t => {
    const message = /try 2 returned false; the last error, in try 1: Error: refused$/
    await assert.rejects(
      untilLastOf(t, refuse, () => false),
      { message, cause }
    )
  })

  it('gives up on a try that never settles', async t => {
    const message = /try 2 never settled; the last error, in try 1: Error: refused$/
    await assert.rejects(
      untilLastOf(t, refuse, () => new Promise(() => undefined)),
      { message, cause }
    )
  })

  it('throws at once what it may not retry', async () => {
    await assert.rejects(until('it works', refuse, { retryOn: () => false }), cause)
  })
})
