import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { readPushConsumerOptions } from '../../../../ts/consumer/config/options.js'
import { delayLevelOf } from '../../../../ts/consumer/config/retry.js'

const read = (options: object) => readPushConsumerOptions({ consumerGroup: 'cg', ...options })

describe('the option retry', () => {
  it('takes the first delay of brokers that is as long as the backoff', () => {
    const levels = [0, 1_000, 1_001, 10_000, 25_000, 7_200_000, 9_000_000].map(delayLevelOf)
    assert.deepEqual(levels, [1, 1, 2, 3, 4, 18, 18])
  })

  it('counts deliveries in all, where maxReconsumeTimes counts those after the first', () => {
    assert.equal(read({ retry: { attempts: 1 } }).maxReconsumeTimes, 0)
    assert.equal(read({ retry: { backoff: 10 }, maxReconsumeTimes: 4 }).maxReconsumeTimes, 4)
    assert.throws(() => read({ retry: { attempts: 3 }, maxReconsumeTimes: 4 }), /say the same/)
  })

  it('refuses what nobody can mean', () => {
    const wrong = [3, null, { attempts: 0 }, { attempts: 1.5 }, { backoff: -1 }, { backoff: '10s' }, { retries: 3 }]
    for (const retry of wrong) assert.throws(() => read({ retry }), { code: 'RMQ_CONFIG' }, JSON.stringify(retry))
  })
})
