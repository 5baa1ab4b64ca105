import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { waitOut } from '../../../ts/client/wait-out.js'
import { BrokerError, ConnectionError, RouteError } from '../../../ts/errors.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'

const refusal = (code: number) => new BrokerError(code, 'no', 'broker:1', RequestCode.READ_MESSAGES)
const BUSY = refusal(ResponseCode.SYSTEM_BUSY)
const LOST = new ConnectionError('reset', 'broker:1')
const MISSING = new RouteError('no such topic', { reason: 'notFound' })

function failing(...errors: Error[]): () => Promise<string> {
  return () => (errors.length > 0 ? Promise.reject(errors.shift()) : Promise.resolve('done'))
}

describe('waitOut', () => {
  it('repeats a request after retryable refusals and lost connections', async () => {
    assert.equal(await waitOut(60_000, failing(BUSY, BUSY, LOST)), 'done')
  })

  it('passes another refusal on at once', async () => {
    await assert.rejects(waitOut(60_000, failing(refusal(ResponseCode.NO_PERMISSION))), { responseCode: 16 })
  })

  it('waits for a missing topic only after an outage', async () => {
    await assert.rejects(waitOut(60_000, failing(MISSING)), MISSING)
    assert.equal(await waitOut(60_000, failing(LOST, MISSING)), 'done')
  })

  it('rejects with the last error once its time is over', async () => {
    await assert.rejects(waitOut(50, failing(LOST, BUSY)), BUSY)
  })
})
