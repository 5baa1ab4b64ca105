/** With default options, concurrent sends share requests on Apache's broker. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { decodeProperties } from '../../../ts/message/properties.js'
import type { Producer } from '../../../ts/producer/producer.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { newProducer, warmProducer } from '../../support/fakes/apache-producer.js'
import { type FakeSend, settle } from '../../support/fakes/fake-remoting.js'
import { bodiesOf, messagesOf, refused, stored } from '../../support/fakes/lists.js'
import { mockTimers } from '../helpers/mock-timers.js'

const BUSY = '[TIMEOUT_CLEAN_QUEUE]broker busy, start flow control for a while'
const TOO_LARGE = 'java.lang.RuntimeException: message body size exceeded'

const messages = (count: number, bytes = 1) =>
  Array.from({ length: count }, (_, n) => ({ topic: 'T', body: `${n}`.padEnd(bytes), tags: `tag${n % 3}` }))
const burst = (producer: Producer, count: number, bytes?: number) =>
  Promise.all(messages(count, bytes).map(message => producer.send(message)))
const bytesOf = (sends: FakeSend[]): number => sends.reduce((sum, { fields }) => sum + fields.body.length, 0)

const describeRequest = (send: FakeSend): string =>
  `${decodeProperties(send.fields.properties).get('__SHARDINGKEY')}: ${bodiesOf(send).join(' ')}`

describe('concurrent sends', () => {
  it('take turns over the queues, and share a request for each', async () => {
    const { remoting, producer } = await warmProducer({}, { a: 4 })
    const results = await burst(producer, 12)
    assert.deepEqual(
      remoting.sends.map(send => bodiesOf(send).join()),
      ['0,4,8', '1,5,9', '2,6,10', '3,7,11']
    )
    const { msgId, transactionId, offsetMsgId, queueOffset, messageQueue } = results[9]!
    const id = messagesOf(remoting.sends[1]!)[2]!.properties.get('UNIQ_KEY')
    assert.deepEqual(
      [msgId, transactionId, offsetMsgId, queueOffset.toNumber(), messageQueue.queueId],
      [id, id, 'ID102', 102, remoting.sends[1]!.template.queueId]
    )
    await producer.shutdown()
  })

  it('leave as a single message if they are alone in their queue, and never linger', async t => {
    const { remoting, producer, hold } = await warmProducer({}, { a: 2 })
    mockTimers(t)
    hold()
    const sends = []
    for (let round = 0; round < 6; round++) {
      sends.push(burst(producer, 3))
      await settle()
      assert.deepEqual(
        remoting.sends.slice(2 * round).map(({ template }) => template.batch),
        [true, false]
      )
    }
    remoting.sends.forEach(send => stored(send))
    await Promise.all(sends)
    await producer.shutdown()
  })

  it('get the properties that the broker adds only to single messages, and no id for their list', async () => {
    const { remoting, producer } = await newProducer()
    remoting.onSend = ({ pending }) => pending.onSent(0, 0, 0, 0, 'ID', false, 'eu')
    await burst(producer, 1)
    await settle()
    await burst(producer, 2)
    const { properties } = messagesOf(remoting.sends[1]!)[1]!
    assert.deepEqual(
      ['TAGS', 'MSG_REGION', 'TRACE_ON', 'CLUSTER'].map(name => properties.get(name)),
      ['tag1', 'eu', 'false', 'C']
    )
    assert.deepEqual([...decodeProperties(remoting.sends[1]!.fields.properties)], [['WAIT', 'true']])
    await producer.shutdown()
  })

  for (const options of [{}, { autoBatch: true }]) {
    it(`share them with a hook, which is told the true queue: ${JSON.stringify(options)}`, async () => {
      const { remoting, producer } = await warmProducer(options, { a: 2 })
      const seen: boolean[] = []
      producer.registerSendMessageHook({
        hookName: 'tracing',
        sendMessageBefore: ({ message }) => void message.putUserProperty('trace', `${message.body}`),
        sendMessageAfter: ({ mq, sendResult }) => void seen.push(mq.queueId === sendResult!.messageQueue.queueId)
      })
      await burst(producer, 4)
      assert.deepEqual(
        remoting.sends.map(send => messagesOf(send).map(({ properties }) => properties.get('trace'))),
        [
          ['0', '2'],
          ['1', '3']
        ]
      )
      assert.deepEqual(seen, [true, true, true, true])
      await producer.shutdown()
    })
  }

  it('share them whatever their timeouts are, and each keeps its own', async t => {
    const { remoting, producer, hold, requests } = await warmProducer()
    mockTimers(t)
    hold()
    const failed: string[] = []
    const sends = [200, 100, 5_000].map(timeoutMs =>
      producer.send({ topic: 'T', body: `${timeoutMs}` }, { timeoutMs }).catch(() => failed.push(`${timeoutMs}`))
    )
    assert.deepEqual(await requests(), [['200', '100', '5000']])
    for (const expected of [['100'], ['100', '200'], ['100', '200']]) {
      t.mock.timers.tick(100)
      await settle()
      assert.deepEqual(failed, expected)
    }
    stored(remoting.sends[0]!)
    await Promise.all(sends)
    assert.equal(failed.length, 2)
    await producer.shutdown()
  })

  for (const [server, version, expected] of [
    ['a current broker', 513, ['a: a b a']],
    ['a broker that copies the header into each message', 475, ['undefined: a b a']],
    ['a proxy, which may have such a broker', 0, ['a: a a', 'b: b']]
  ] as const) {
    it(`keep their own ordering keys on ${server}`, async () => {
      const { remoting, producer } = await newProducer()
      const extFields = version === 0 ? { MSG_REGION: '' } : {}
      remoting.answers.set(RequestCode.HEART_BEAT, () => ({ version, extFields }))
      await burst(producer, 1)
      await settle()
      await Promise.all([...'aba'].map(key => producer.send({ topic: 'T', body: key, orderingKey: key })))
      assert.deepEqual(remoting.sends.slice(1).map(describeRequest), expected)
      await producer.shutdown()
    })
  }

  it('go by themselves without keys, until their topic has taken such a message', async () => {
    const { remoting, producer } = await newProducer()
    remoting.onSend = send => {
      if (send.template.batch || send.fields.properties.includes('KEYS')) stored(send)
      else refused(send, 13, 'Required message key is missing')
    }
    await producer.send({ topic: 'T', body: 'b', keys: 'k' })
    await settle()
    const sends = ['k', undefined, 'l'].map(keys => producer.send({ topic: 'T', body: 'b', keys }))
    assert.deepEqual(
      (await Promise.allSettled(sends)).map(({ status }) => status),
      ['fulfilled', 'rejected', 'fulfilled']
    )
    await producer.shutdown()
  })

  it('count one by one for back-pressure', async () => {
    const { remoting, producer, hold, requests } = await warmProducer({ backPressureForAsyncSendNum: 10 })
    hold()
    const sending = burst(producer, 11)
    assert.equal((await requests()).flat().length, 10)
    remoting.onSend = stored
    stored(remoting.sends[0]!)
    await sending
    await producer.shutdown()
  })
})

describe('the first burst of a producer', () => {
  it('leaves in lists once the broker has stored one of its first eight sends', async () => {
    const { producer, requests } = await newProducer()
    await burst(producer, 100)
    assert.deepEqual(
      (await requests()).map(bodies => bodies.length),
      [1, 1, 1, 1, 1, 1, 1, 1, 92]
    )
    await producer.shutdown()
  })

  it('leaves without lists if the broker responds to no heartbeat', async t => {
    const { remoting, producer, requests } = await newProducer()
    mockTimers(t)
    remoting.answers.set(RequestCode.HEART_BEAT, () => new Promise(() => undefined))
    const sending = burst(producer, 20)
    assert.equal((await requests()).length, 8)
    t.mock.timers.tick(250)
    await sending
    assert.equal(remoting.sends.length, 20)
    remoting.answers.delete(RequestCode.HEART_BEAT)
    await producer.shutdown()
  })
})

describe('a list that the broker refuses', () => {
  const ways = {
    sends: (producer: Producer) => burst(producer, 30, 1_000),
    'sendBatch()': (producer: Producer) => producer.sendBatch(messages(30, 1_000))
  }
  for (const [way, sendAll] of Object.entries(ways)) {
    for (const [why, maxBytes, code, remark] of [
      ['its size', 10_000, 1, TOO_LARGE],
      ['being a list', 0, 3, ' request type 320 not supported']
    ] as const) {
      it(`for ${why} is split, and later ones are small enough: ${way}`, async () => {
        const { remoting, producer } = await warmProducer()
        const isRefused = ({ template, fields }: FakeSend): boolean => template.batch && fields.body.length > maxBytes
        remoting.onSend = send => (isRefused(send) ? refused(send, code, remark) : stored(send))
        assert.equal((await sendAll(producer)).length, 30)
        const bodies = remoting.sends.splice(0).flatMap(send => (isRefused(send) ? [] : bodiesOf(send)))
        assert.deepEqual(
          bodies.map(Number).toSorted((a, b) => a - b),
          [...Array(30).keys()]
        )
        await sendAll(producer)
        assert.equal(remoting.sends.some(isRefused), false)
        assert.equal(remoting.sends.length < 30, maxBytes > 0)
        await producer.shutdown()
      })
    }
  }

  it('fails as a whole, and is known not to be stored, if the caller made it', async () => {
    const { remoting, producer } = await warmProducer()
    remoting.onSend = send => refused(send, 1, TOO_LARGE)
    await assert.rejects(producer.send(messages(2)), { message: /size exceeded/, mayBeStored: false, retryable: false })
    await producer.shutdown()
  })
})

async function afterRefusal(brokers?: Record<string, number>) {
  const started = await warmProducer({ sendMsgTimeout: 30_000 }, brokers)
  const { remoting, producer, hold } = started
  remoting.onSend = send => {
    remoting.onSend = stored
    refused(send, 2, BUSY)
  }
  await producer.send({ topic: 'T', body: 'refused once' }, (await producer.fetchPublishMessageQueues('T'))[0]!)
  remoting.sends.length = 0
  hold()
  return started
}

describe('after a broker has said that it is busy', () => {
  it('single sends wait for its window, but not for more than two thirds of their time', async t => {
    const { remoting, producer, requests } = await afterRefusal()
    mockTimers(t)
    const sending = burst(producer, 300, 1_000)
    await requests()
    assert.ok(bytesOf(remoting.sends) < 100_000, `${bytesOf(remoting.sends)} bytes are in flight`)
    t.mock.timers.tick(20_001)
    assert.equal((await requests()).flat().length, 300)
    remoting.sends.forEach(send => stored(send))
    await sending
    await producer.shutdown()
  })

  it('it gets no lists for ten seconds if its queue was full, because it would drop their responses', async t => {
    const { remoting, producer } = await warmProducer()
    mockTimers(t)
    remoting.onSend = send => {
      remoting.onSend = stored
      refused(send, 2, '[OVERLOAD]system busy, start flow control for a while')
    }
    await burst(producer, 3)
    t.mock.timers.tick(10_000)
    await burst(producer, 3)
    assert.deepEqual(
      remoting.sends.map(send => bodiesOf(send).length),
      [3, 1, 1, 1, 3]
    )
    await producer.shutdown()
  })

  it('sends that may go anywhere do not wait for it while another broker has room', async () => {
    const { remoting, producer, requests } = await afterRefusal({ a: 1, b: 1 })
    const sending = burst(producer, 600, 1_000)
    assert.equal((await requests()).flat().length, 600)
    assert.ok(bytesOf(remoting.sends.filter(({ template }) => template.brokerName === 'a')) < 100_000)
    remoting.sends.forEach(send => stored(send))
    await sending
    await producer.shutdown()
  })
})
