import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { describe, it } from 'node:test'
import Long from 'long'
import { readPushConsumerOptions } from '../../../ts/consumer/config/options.js'
import type { ListenerResult } from '../../../ts/consumer/listener/types.js'
import { PushConsumer } from '../../../ts/consumer/push-consumer.js'
import { ConfigError } from '../../../ts/errors.js'
import { decodeProperties } from '../../../ts/message/properties.js'
import { decodeRecord, encodeRecord } from '../../../ts/message/record.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { recordsIn } from '../../../ts/remoting/completion-reader.js'
import type { FakeAnswer } from '../../support/fakes/fake-remoting.js'
import { FakeRemoting, registryOf, settle } from '../../support/fakes/fake-remoting.js'
import { recordsAt } from '../../support/fakes/records.js'
import { mockTimers, withEndlessSlices } from '../helpers/mock-timers.js'

withEndlessSlices()

const OPTIONS = { namesrvAddr: '127.0.0.1:9876', consumerGroup: 'cg', instanceName: 'me', namespace: 'NS' }

/** A stored message of this topic, which came through the retry topic when there is an origin. */
function record(topic: string, origin?: string): Buffer {
  const properties = `TAGS\u0001TagA\u0002${origin === undefined ? '' : `RETRY_TOPIC\u0001${origin}\u0002`}`
  return encodeRecord({ ...decodeRecord(recordsAt([0])), topic, properties })
}

/** A running consumer in a namespace, that has been given one message of each of its queues. */
async function consuming(t: TestContext, result: ListenerResult, sendBack: FakeAnswer = {}) {
  mockTimers(t)
  const remoting = new FakeRemoting()
  remoting.route({ 'NS%T': { a: 1 }, '%RETRY%NS%cg': { a: 1 } })
  const consumer = new PushConsumer({ ...OPTIONS, onError: () => undefined }, registryOf(remoting))
  remoting.answers.set(RequestCode.GET_CONSUMER_LIST_BY_GROUP, () => ({
    body: Buffer.from(JSON.stringify({ consumerIdList: [consumer.clientId] }))
  }))
  remoting.answers.set(RequestCode.CONSUMER_SEND_MSG_BACK, () => sendBack)
  remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => ({ extFields: { offset: '0' } }))
  const seen: string[] = []
  consumer.subscribe('T')
  consumer.registerMessageListener(([message], { messageQueue }) => {
    seen.push(`${message!.topic} of ${messageQueue.topic}`)
    return result
  })
  await consumer.start()
  for (const ms of [1, 500]) {
    t.mock.timers.tick(ms)
    await settle()
  }
  for (const pull of remoting.pulls.slice()) {
    const topic = String(pull.extFields['topic'])
    const messages = topic === 'NS%T' ? record(topic) : record(topic, 'NS%T')
    pull.answer({ records: recordsIn(messages), nextBeginOffset: Long.ONE })
  }
  await settle()
  return { remoting, consumer, seen }
}

describe('a consumer with a namespace', () => {
  it('has topics and the group in it on the wire, and what its listener gets is without', async t => {
    const { remoting, consumer, seen } = await consuming(t, 'CONSUME_SUCCESS')
    assert.deepEqual(seen.sort(), ['T of %RETRY%cg', 'T of T'])
    assert.deepEqual(
      consumer.assignedMessageQueues.map(mq => mq.topic),
      ['%RETRY%cg', 'T']
    )
    const heartbeat = remoting.requestsOf(RequestCode.HEART_BEAT).at(-1)!.body.toString()
    assert.match(heartbeat, /"groupName":"NS%cg"/)
    assert.match(heartbeat, /"topic":"NS%T"/)
    assert.match(heartbeat, /"topic":"%RETRY%NS%cg"/)
    assert.deepEqual(new Set(remoting.pulls.map(pull => pull.extFields['consumerGroup'])), new Set(['NS%cg']))
    consumer.unsubscribe('T')
    await settle()
    assert.doesNotMatch(remoting.requestsOf(RequestCode.HEART_BEAT).at(-1)!.body.toString(), /"topic":"NS%T"/)
    await consumer.shutdown()
    assert.equal(remoting.requestsOf(RequestCode.UNREGISTER_CLIENT)[0]?.extFields['consumerGroup'], 'NS%cg')
  })

  it('gives messages back with their topic in it', async t => {
    const { remoting, consumer } = await consuming(t, 'RECONSUME_LATER')
    const back = remoting
      .requestsOf(RequestCode.CONSUMER_SEND_MSG_BACK)
      .map(({ extFields }) => [extFields['group'], extFields['originTopic']])
    assert.deepEqual(back, [
      ['NS%cg', 'NS%T'],
      ['NS%cg', 'NS%T']
    ])
    await consumer.shutdown()
  })

  it('sends what its broker does not take back to its retry topic, with the topic in it', async t => {
    const { remoting, consumer } = await consuming(t, 'RECONSUME_LATER', { code: 1, remark: 'broken' })
    const sent = remoting
      .requestsOf(RequestCode.SEND_MESSAGE_V2)
      .map(({ extFields: { b, i } }) => [b, decodeProperties(String(i)).get('RETRY_TOPIC')])
    assert.deepEqual(sent, [
      ['%RETRY%NS%cg', 'NS%T'],
      ['%RETRY%NS%cg', 'NS%T']
    ])
    await consumer.shutdown()
  })

  it('has a message consumed that a broker names by its topic and group on the wire', async t => {
    const { remoting, consumer, seen } = await consuming(t, 'CONSUME_SUCCESS')
    seen.length = 0
    const extFields = { consumerGroup: 'NS%cg', brokerName: 'a' }
    await remoting.requestHandler('a:10911', {
      code: RequestCode.CONSUME_MESSAGE_DIRECTLY,
      version: 513,
      remark: undefined,
      extFields,
      body: record('NS%T')
    })
    assert.deepEqual(seen, ['T of T'])
    await consumer.shutdown()
  })

  it('needs one that a topic may begin with', () => {
    assert.throws(() => new PushConsumer({ ...OPTIONS, namespace: 'a%b' }), ConfigError)
    assert.throws(() => new PushConsumer(OPTIONS).subscribe('T'.repeat(127)), /longer than 127/)
  })

  it('takes it from the endpoint of an instance', () => {
    const namesrvAddr = 'http://MQ_INST_1_abc.region.example.com:80'
    const { consumerGroup, namespace } = readPushConsumerOptions({ namesrvAddr, consumerGroup: 'cg' })
    assert.deepEqual([namespace, consumerGroup], ['MQ_INST_1_abc', 'MQ_INST_1_abc%cg'])
  })
})
