import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { RemoteBrokerOffsetStore } from '../../../../ts/consumer/offsets/store.js'
import { StartOffset } from '../../../../ts/consumer/offsets/start-offset.js'
import { readPushConsumerOptions } from '../../../../ts/consumer/config/options.js'
import { MessageQueue } from '../../../../ts/message/message-queue.js'
import { RequestCode, ResponseCode } from '../../../../ts/remoting/request-code.js'
import { FakeRemoting, registryOf } from '../../helpers/fake-remoting.js'

describe('a new group that begins at the end', () => {
  it('gets the first message of an empty queue that comes while it asks where to begin', async () => {
    const remoting = new FakeRemoting()
    remoting.route({ T: { a: 1 } })
    remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => {
      remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => ({ extFields: { offset: '0' } }))
      return { code: ResponseCode.QUERY_NOT_FOUND }
    })
    remoting.answers.set(RequestCode.GET_MAX_OFFSET, () => ({ extFields: { offset: '1' } }))
    const config = readPushConsumerOptions({ namesrvAddr: 'n:1', consumerGroup: 'cg' })
    const instance = registryOf(remoting).getOrCreate(config, true)
    const offsets = new RemoteBrokerOffsetStore(instance, 'cg', assert.fail)
    assert.equal(await new StartOffset(instance, config, offsets, '%RETRY%cg').in(new MessageQueue('T', 'a', 0)), 0)
  })
})
