import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { findMessage, findMessagesByKey, messagesIn } from '../../../ts/client/stored-messages.js'
import { readPushConsumerOptions } from '../../../ts/consumer/config/options.js'
import { ConnectionError, TimeoutError } from '../../../ts/errors.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { type FakeAnswer, FakeRemoting, registryOf } from '../../support/fakes/fake-remoting.js'
import { recordsAt } from '../../support/fakes/records.js'

const QUERY = { key: 'k', maxNum: 32, beginTimestamp: 0, endTimestamp: 1 }

const BEHIND = { code: ResponseCode.SERVICE_NOT_AVAILABLE, remark: 'the key index is behind' }
const REFUSAL = { name: 'BrokerError', message: /the key index is behind/ }

/** By default, the first broker has nothing. */
async function instanceWith(
  ofOther: FakeAnswer,
  ofFirst: FakeAnswer = { code: ResponseCode.QUERY_NOT_FOUND },
  remoting = new FakeRemoting()
) {
  remoting.route({ T: { a: 1, b: 1 } })
  const config = readPushConsumerOptions({ namesrvAddr: 'n:1', consumerGroup: 'cg' })
  const instance = registryOf(remoting).getOrCreate(config, true)
  await instance.updateTopicRoute('T')
  remoting.answers.set(RequestCode.QUERY_MESSAGE, ({ address }) =>
    address === instance.routes.masterAddress('a') ? ofFirst : ofOther
  )
  return instance
}

describe('a lookup on two brokers', () => {
  it('fails if one has nothing and the key index of the other is behind', async () => {
    const instance = await instanceWith(BEHIND)
    await assert.rejects(findMessagesByKey(instance, 'T', QUERY, undefined), REFUSAL)
    await assert.rejects(findMessage(instance, 'T', 'id', undefined), REFUSAL)
  })

  it("fails instead of returning a part of a key's messages", async () => {
    const instance = await instanceWith(BEHIND, { code: ResponseCode.SUCCESS, body: recordsAt([0]) })
    await assert.rejects(findMessagesByKey(instance, 'T', QUERY, undefined), REFUSAL)
  })

  it('fails if one has nothing and the other does not respond in time', async () => {
    const instance = await instanceWith(new TimeoutError('b is slow', 100))
    await assert.rejects(findMessagesByKey(instance, 'T', QUERY, undefined), TimeoutError)
    await assert.rejects(findMessage(instance, 'T', 'id', undefined), TimeoutError)
  })

  it('finds a message by its offset id while the key indexes are behind', async () => {
    const remoting = new FakeRemoting()
    const instance = await instanceWith(BEHIND, BEHIND, remoting)
    const body = recordsAt([0])
    const { offsetMsgId } = messagesIn(body, 'a')[0]!
    remoting.answers.set(RequestCode.VIEW_MESSAGE_BY_ID, () => ({ code: ResponseCode.SUCCESS, body }))
    assert.equal((await findMessage(instance, 'T', offsetMsgId, undefined))?.offsetMsgId, offsetMsgId)
  })

  it('fails if one has nothing and the other is down', async () => {
    const instance = await instanceWith(new ConnectionError('b is down', 'b:10911'))
    await assert.rejects(findMessagesByKey(instance, 'T', QUERY, undefined), ConnectionError)
    await assert.rejects(findMessage(instance, 'T', 'id', undefined), ConnectionError)
  })
})
