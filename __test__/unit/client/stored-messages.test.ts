import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { findMessage, findMessagesByKey } from '../../../ts/client/stored-messages.js'
import { readPushConsumerOptions } from '../../../ts/consumer/config/options.js'
import { ConnectionError } from '../../../ts/errors.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { type FakeAnswer, FakeRemoting, registryOf } from '../../support/fakes/fake-remoting.js'

const QUERY = { key: 'k', maxNum: 32, beginTimestamp: 0, endTimestamp: 1 }

/** Broker a has nothing, and broker b gives this response. */
async function instanceWith(ofOther: FakeAnswer) {
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 1, b: 1 } })
  const config = readPushConsumerOptions({ namesrvAddr: 'n:1', consumerGroup: 'cg' })
  const instance = registryOf(remoting).getOrCreate(config, true)
  await instance.updateTopicRoute('T')
  remoting.answers.set(RequestCode.QUERY_MESSAGE, ({ address }) =>
    address === instance.routes.masterAddress('a') ? { code: ResponseCode.QUERY_NOT_FOUND } : ofOther
  )
  return instance
}

describe('a lookup on two brokers, of which one has nothing', () => {
  it('fails if the key index of the other is behind', async () => {
    const instance = await instanceWith({ code: ResponseCode.SERVICE_NOT_AVAILABLE, remark: 'the key index is behind' })
    const refusal = { name: 'BrokerError', message: /the key index is behind/ }
    await assert.rejects(findMessagesByKey(instance, 'T', QUERY, undefined), refusal)
    await assert.rejects(findMessage(instance, 'T', 'id', undefined), refusal)
  })

  it('finds nothing if the other is down', async () => {
    const instance = await instanceWith(new ConnectionError('b is down', 'b:10911'))
    assert.deepEqual(await findMessagesByKey(instance, 'T', QUERY, undefined), [])
  })
})
