import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { readPushConsumerOptions } from '../../../../ts/consumer/config/options.js'
import { RemoteBrokerOffsetStore } from '../../../../ts/consumer/offsets/broker-store.js'
import { StartOffset } from '../../../../ts/consumer/offsets/start-offset.js'
import { MessageQueue } from '../../../../ts/message/message-queue.js'
import { RequestCode, ResponseCode } from '../../../../ts/remoting/request-code.js'
import { FakeRemoting, registryOf } from '../../../support/fakes/fake-remoting.js'
import { withEndlessSlices } from '../../helpers/mock-timers.js'
import { ScriptedQueue, jsonResponse } from '../../helpers/scripted-queue.js'

withEndlessSlices()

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
    assert.equal(await new StartOffset(instance, config, offsets, '%RETRY%cg').find(new MessageQueue('T', 'a', 0)), 0)
  })
})

describe('a group that begins at a time, on a 4.x broker that returns offset 0', () => {
  for (const [what, offsetTable, expected] of [
    ['begins at that time if it is new', {}, 33],
    ['keeps a 0 that is really stored', { 'T@cg': { 0: 0 } }, 0]
  ] as const) {
    it(what, async t => {
      await using queue = new ScriptedQueue(t, { consumeFromWhere: 'CONSUME_FROM_TIMESTAMP' })
      const { answers } = queue.remoting
      answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => ({ version: 407, extFields: { offset: '0' } }))
      answers.set(RequestCode.GET_ALL_CONSUMER_OFFSET, () => jsonResponse({ offsetTable }))
      answers.set(RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, () => ({ extFields: { offset: '33' } }))
      await queue.start()
      assert.equal(queue.pulledOffset, expected)
    })
  }
})
