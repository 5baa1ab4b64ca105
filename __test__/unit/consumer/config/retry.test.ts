import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { readPushConsumerOptions } from '../../../../ts/consumer/config/options.js'

const read = (options: object) => readPushConsumerOptions({ consumerGroup: 'cg', ...options })

describe('the option retry', () => {
  it('counts deliveries in all, where maxReconsumeTimes counts those after the first', () => {
    assert.equal(read({ retry: { attempts: 1 } }).maxReconsumeTimes, 0)
    assert.equal(read({ retry: { backoff: 10 }, maxReconsumeTimes: 4 }).maxReconsumeTimes, 4)
    assert.throws(() => read({ retry: { attempts: 3 }, maxReconsumeTimes: 4 }), /mutually exclusive/)
  })

  it('refuses what nobody can mean', () => {
    const wrong = [3, null, { attempts: 0 }, { attempts: 1.5 }, { backoff: -1 }, { backoff: '10s' }, { retries: 3 }]
    for (const retry of wrong) assert.throws(() => read({ retry }), { code: 'RMQ_CONFIG' }, JSON.stringify(retry))
  })
})
