import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import Long from 'long'
import { PushConsumer } from '../../../../ts/consumer/push-consumer.js'
import { ConnectionError } from '../../../../ts/errors.js'
import { RequestCode } from '../../../../ts/remoting/request-code.js'
import { FakeRemoting, registryOf, settle } from '../../helpers/fake-remoting.js'
import { recordsAt } from '../../helpers/records.js'
import { mockTimers } from '../../helpers/mock-timers.js'

describe('the health of a consumer', () => {
  it('names the listener that has done nothing for ten seconds, and a broker that does not answer', async t => {
    mockTimers(t)
    const remoting = new FakeRemoting()
    remoting.route({ T: { a: 1 } })
    const options = { namesrvAddr: '127.0.0.1:9876', consumerGroup: 'cg', instanceName: 'me', onError: () => undefined }
    const consumer = new PushConsumer(options, registryOf(remoting))
    assert.deepEqual([(await consumer.health()).healthy, (await consumer.health()).state], [false, 'CREATE_JUST'])
    remoting.answers.set(RequestCode.GET_CONSUMER_LIST_BY_GROUP, () => ({
      body: Buffer.from(JSON.stringify({ consumerIdList: [consumer.clientId] }))
    }))
    remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => ({ extFields: { offset: '100' } }))
    remoting.answers.set(RequestCode.GET_MAX_OFFSET, () => ({ extFields: { offset: '107' } }))
    let finish: (() => void) | undefined
    consumer.subscribe('T')
    consumer.registerMessageListener(() => new Promise<void>(resolve => (finish = resolve)))
    await consumer.start()
    const pass = async (ms: number): Promise<void> => {
      t.mock.timers.tick(ms)
      await settle()
    }
    await pass(1)
    await pass(500)
    // Nothing was there for a minute, which is nobody's fault.
    await pass(60_000)
    const next = Long.fromNumber(101)
    remoting.pulls.at(-1)!.answer({ code: 0, messages: recordsAt([100]), messageCount: 1, nextBeginOffset: next })
    await settle()
    const [early] = (await consumer.health()).queues
    await pass(10_000)
    const [late] = (await consumer.health()).queues
    assert.deepEqual([early!.lag, early!.heldUpBy, late!.heldUpBy], [7, undefined, 'listener'])
    finish!()
    await settle()
    for (const code of [RequestCode.GET_MAX_OFFSET, RequestCode.GET_CONSUMER_LIST_BY_GROUP])
      remoting.answers.set(code, ({ address }) => new ConnectionError('refused', address))
    const { healthy, brokers, queues } = await consumer.health()
    assert.deepEqual([healthy, brokers[0]!.reached, queues[0]!.heldUpBy], [false, false, 'broker'])
    await assert.rejects(consumer.health({ signal: AbortSignal.abort() }), { code: 'RMQ_ABORTED' })
    await consumer.shutdown()
  })
})
