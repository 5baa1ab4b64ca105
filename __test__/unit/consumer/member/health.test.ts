import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import Long from 'long'
import { PushConsumer } from '../../../../ts/consumer/push-consumer.js'
import { ConnectionError } from '../../../../ts/errors.js'
import { RequestCode } from '../../../../ts/remoting/request-code.js'
import { recordsIn } from '../../../../ts/remoting/completion-reader.js'
import { FakeRemoting, registryOf, settle } from '../../../support/fakes/fake-remoting.js'
import { recordsAt } from '../../../support/fakes/records.js'
import { mockTimers, withEndlessSlices } from '../../helpers/mock-timers.js'
import { ScriptedQueue, emptyPull, hang } from '../../helpers/scripted-queue.js'

withEndlessSlices()

describe('the health of a consumer', () => {
  it('is bad while pulls are refused, and good as soon as they work again', async t => {
    await using queue = await new ScriptedQueue(t).start()
    await queue.respond({ code: 16, remark: 'no permission' })
    await queue.pass(1_000)
    const { healthy, queues } = await queue.consumer.health()
    assert.deepEqual([healthy, queues[0]!.heldUpBy], [false, 'broker'])
    assert.match(String(queues[0]!.error), /no permission/)
    assert.equal(Number(queue.lastPull.extFields['sysFlag']) & 2, 0, 'the retry is not a long poll')
    await queue.respond(emptyPull(19, 'OFFSET_OVERFLOW_ONE', 10))
    assert.equal((await queue.consumer.health()).healthy, true)
  })

  it('is bad, with an unknown lag, if the broker refuses the group', async t => {
    await using queue = new ScriptedQueue(t)
    queue.remoting.answers.set(RequestCode.GET_CONSUMER_LIST_BY_GROUP, () => ({ code: 16 }))
    await queue.start()
    const { healthy, lag } = await queue.consumer.health()
    assert.deepEqual([healthy, lag], [false, NaN])
  })

  it('takes the lag from pulls if the broker allows nothing else', async t => {
    await using queue = await new ScriptedQueue(t).start(hang)
    queue.remoting.answers.set(RequestCode.GET_MAX_OFFSET, () => ({ code: 16 }))
    await queue.deliver([10], { maxOffset: Long.fromNumber(17) })
    const { healthy, lag } = await queue.consumer.health()
    assert.deepEqual([healthy, lag], [true, 7])
  })

  it('includes the lag of a queue that waits for its lock', async t => {
    await using queue = new ScriptedQueue(t)
    queue.grantsLock = false
    await queue.start(undefined, true)
    assert.equal((await queue.consumer.health()).lag, 40)
  })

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
    remoting.pulls.at(-1)!.answer({ code: 0, records: recordsIn(recordsAt([100])), nextBeginOffset: next })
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
