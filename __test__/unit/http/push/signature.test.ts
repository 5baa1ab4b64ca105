import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { keyOf, signatureHeaders } from '../../../../ts/http/push/signature.js'

describe('a webhook signature', () => {
  it('is the one that the package standardwebhooks computes', () => {
    const key = keyOf('whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw')!
    const body = Buffer.from('{"test": 2432232314}')
    assert.deepEqual(signatureHeaders([key], 'msg_p5jXN8AQM9LWM0D4loKWxJek', 1_614_265_330_999, body), {
      'webhook-id': 'msg_p5jXN8AQM9LWM0D4loKWxJek',
      'webhook-timestamp': '1614265330',
      'webhook-signature': 'v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE='
    })
  })

  it('needs a secret with its prefix, in base64, and long enough', () => {
    const encoded = Buffer.alloc(24, 7).toString('base64')
    for (const secret of [encoded, `whsek_${encoded}`, `whsec_${encoded}!`, `whsec_${encoded.slice(4)}`])
      assert.equal(keyOf(secret), undefined, secret)
  })
})
