/** Sends that find no broker, no route or no name server, and what becomes of them. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe, it } from 'node:test'
import type { SendResult } from '../../../ts/client/send/model/result.js'
import type { RocketMQError } from '../../../ts/errors.js'
import { AbortedError, ConnectionError, RouteError, SendError, TimeoutError } from '../../../ts/errors.js'
import { MessageQueue } from '../../../ts/message/message-queue.js'
import type { ProducerOptions } from '../../../ts/producer/options.js'
import { Producer } from '../../../ts/producer/producer.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import type { FakeSend } from '../../support/fakes/fake-remoting.js'
import { FakeRemoting, registryOf, settle } from '../../support/fakes/fake-remoting.js'
import { bodiesOf } from '../../support/fakes/lists.js'
import { until } from '../../support/until.js'
import { mockTimers } from '../helpers/mock-timers.js'

const MESSAGE = { topic: 'T', body: 'b' }

/** Brokers that are gone, or back. */
class Outage {
  readonly remoting = new FakeRemoting()
  readonly gone: Set<string>

  constructor(...gone: string[]) {
    this.gone = new Set(gone)
    this.remoting.route({ T: { a: 2, b: 2 }, One: { a: 2 } })
    this.remoting.onSend = send => {
      if (this.gone.has(send.template.brokerName)) send.pending.onFailed(refused(send))
      else stored(send)
    }
  }

  async start(options: Partial<ProducerOptions> = {}): Promise<Producer> {
    const all = { namesrvAddr: '127.0.0.1:9876', producerGroup: 'pg', ...options }
    const producer = new Producer(all, registryOf(this.remoting))
    await producer.start()
    return producer
  }
}

function refused({ address }: { address: string }): ConnectionError {
  return new ConnectionError(`cannot connect to ${address}: refused`, address, { outage: true })
}

function stored(send: FakeSend): void {
  send.pending.onSent(0, send.template.queueId, 0, 0, '0A00000100002A9F0000000000000001', true, undefined)
}

describe('a send that finds no broker', () => {
  const senders: [string, Partial<ProducerOptions>, (producer: Producer) => Promise<unknown>][] = [
    ['with a promise', {}, producer => producer.send(MESSAGE)],
    ['with a callback', {}, withCallback],
    ['to a queue that was chosen', {}, producer => producer.send(MESSAGE, new MessageQueue('T', 'a', 0))],
    ['by a selector', {}, producer => producer.send(MESSAGE, queues => queues[0]!, 0)],
    ['without further attempts', { retryTimesWhenSendFailed: 0 }, producer => producer.send(MESSAGE)],
    ['of a batch', {}, producer => producer.send([MESSAGE, MESSAGE])],
    ['in a batch that is made here', { autoBatch: true }, producer => producer.send(MESSAGE)],
    [
      'of a stream',
      {},
      async producer => {
        const stream = producer.asWritable()
        stream.end(MESSAGE)
        await once(stream, 'finish')
      }
    ]
  ]
  for (const [name, options, send] of senders) {
    it(`${name} waits until it is back`, async () => {
      const outage = new Outage('a', 'b')
      const producer = await outage.start(options)
      const sending = send(producer)
      await settle()
      outage.gone.clear()
      await sending
      await producer.shutdown()
    })
  }

  it('keeps its place among those with its ordering key, whichever fails first or comes later', async () => {
    const outage = new Outage()
    const { remoting } = outage
    remoting.answers.set(RequestCode.HEART_BEAT, () => ({ extFields: { sharedSends: 'true', checksOrder: 'true' } }))
    const producer = await outage.start({ topics: ['One'] })
    await settle()
    const send = (body: string) => producer.send({ topic: 'One', orderingKey: 'k', body })
    remoting.onSend = () => undefined
    const early = ['1', '2', '3'].map(send)
    await settle()
    for (const failed of remoting.sends.splice(0).toReversed()) failed.pending.onFailed(refused(failed))
    remoting.onSend = stored
    await Promise.all([...early, send('4')])
    assert.equal(remoting.sends.map(({ fields }) => fields.body).join(), '1,2,3,4')
    await producer.shutdown()
  })

  for (const [what, body] of [
    ['an open batch', 'later'],
    ['a body that is being compressed', 'later'.repeat(20_000)]
  ] as const) {
    it(`resumes ahead of ${what}`, async () => {
      const outage = new Outage('a')
      const { remoting } = outage
      const producer = await outage.start({ autoBatch: true })
      const message = { topic: 'One', orderingKey: 'k' }
      const early = ['1', '2', '3'].map(text => producer.send({ ...message, body: text }, 20_000))
      await settle()
      remoting.sends.length = 0
      let later: Promise<unknown> | undefined
      remoting.onSend = send => {
        later ??= producer.send({ ...message, body })
        stored(send)
      }
      await Promise.all(early)
      await later
      assert.deepEqual(
        remoting.sends.flatMap(bodiesOf).map(text => (text.length > 1 ? 'later' : text)),
        ['1', '2', '3', 'later']
      )
      await producer.shutdown()
    })
  }

  it('keeps its place in its lite topic when the master has moved', async () => {
    const outage = new Outage()
    const { remoting } = outage
    const producer = await outage.start()
    const send = (body: string) => producer.send({ topic: 'One', liteTopic: 'chat', body }, 20_000)
    await send('0')
    await settle()
    const address = '127.0.0.1:1'
    const route = {
      brokerDatas: [{ cluster: 'C', brokerName: 'a', brokerAddrs: { 0: address } }],
      queueDatas: [{ brokerName: 'a', perm: 6, readQueueNums: 2, writeQueueNums: 2, topicSysFlag: 0 }]
    }
    remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => ({ body: Buffer.from(JSON.stringify(route)) }))
    const bodies: string[] = []
    remoting.onSend = sent => {
      if (sent.address !== address) return sent.pending.onFailed(refused(sent))
      if (bodies.push(`${sent.fields.body}`) === 1) void send('4')
      stored(sent)
    }
    await Promise.all(['1', '2', '3'].map(send))
    await until('the last one is sent', async () => bodies[3])
    assert.equal(bodies.join(), '1,2,3,4')
    await producer.shutdown()
  })

  it('finds the broker again although the first in line has no time left for its response', async t => {
    const outage = new Outage('a')
    const { remoting } = outage
    const producer = await outage.start()
    mockTimers(t, Date.now())
    const send = (timeoutMs: number) => producer.send({ topic: 'One', orderingKey: 'k', body: 'b' }, timeoutMs)
    const [failed, waits] = [assert.rejects(send(101), SendError), send(3_000)]
    await settle()
    remoting.onSend = () => undefined
    remoting.sends.length = 0
    t.mock.timers.tick(100)
    const [probe] = remoting.sends
    t.mock.timers.tick(1)
    await failed
    assert.ok(probe!.timeoutMs >= 1_000)
    assert.equal(remoting.sends.length, 1)
    remoting.onSend = stored
    stored(probe!)
    await waits
    await producer.shutdown()
  })

  it('keeps its place when it is the one that finds the name server again', async () => {
    const outage = new Outage()
    const { remoting } = outage
    const producer = await outage.start()
    remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, refused)
    const sends = ['1', '2', '3'].map(body => producer.send({ topic: 'One', orderingKey: 'k', body }))
    await settle()
    remoting.route({ One: { a: 2 } })
    await Promise.all(sends)
    assert.equal(remoting.sends.flatMap(bodiesOf).join(), '1,2,3')
    await producer.shutdown()
  })

  it('goes to another one at once', async t => {
    const outage = new Outage('a')
    const producer = await outage.start()
    mockTimers(t)
    const results = await Promise.all(Array.from({ length: 4 }, () => producer.send(MESSAGE)))
    assert.deepEqual(new Set(results.map(result => result.messageQueue.brokerName)), new Set(['b']))
    await producer.shutdown()
  })

  it('fails when its time is over, and says where to, how often and why', async () => {
    const outage = new Outage('a', 'b')
    const producer = await outage.start()
    const startMs = Date.now()
    await assert.rejects(producer.send(MESSAGE, 250), (error: unknown) => {
      assert.ok(error instanceof SendError)
      assert.match(
        error.message,
        /the send to topic T failed on brokers (a, b|b, a) after 2 attempts in \d+ ms: cannot connect to [ab]:10911: refused/
      )
      const durations = error.attempts.map(({ durationMs }) => durationMs)
      assert.ok(durations[0]! + durations[1]! > 100, `attempts took ${durations.join(' and ')} ms`)
      return error.retryable
    })
    assert.ok(Date.now() - startMs >= 249)
    await producer.shutdown()
  })

  it('tells the cause that it knows when its time ends in the middle of an attempt', async () => {
    const outage = new Outage('a')
    const producer = await outage.start()
    outage.remoting.onSend = send => {
      const isFirst = outage.remoting.sends.length === 1
      const late = new TimeoutError('no connection to a:10911 within 9 ms', 9, { outage: true })
      send.pending.onFailed(isFirst ? refused(send) : late)
    }
    await assert.rejects(
      producer.send({ topic: 'One', body: 'b' }, 250),
      /on broker a after \d+ ms: cannot connect to a:10911: refused/
    )
    assert.ok(outage.remoting.sends.length > 1)
    await producer.shutdown()
  })

  it('ends at once when its signal fires', async () => {
    const producer = await new Outage('a', 'b').start()
    const controller = new AbortController()
    const sending = producer.send(MESSAGE, { timeoutMs: 60_000, signal: controller.signal })
    await settle()
    controller.abort()
    await assert.rejects(sending, AbortedError)
    await producer.shutdown()
  })

  it('ends at once when the producer is shut down, with what went wrong', async () => {
    const producer = await new Outage('a', 'b').start({ sendMsgTimeout: 60_000 })
    const sending = assert.rejects(producer.send(MESSAGE), /cannot connect to/)
    await settle()
    await producer.shutdown()
    await sending
  })

  it('costs the same alone and with a thousand others, which go with the first that gets through', async t => {
    const outage = new Outage('a')
    const producer = await outage.start({ sendMsgTimeout: 60_000 })
    mockTimers(t)
    const sending = Promise.all(Array.from({ length: 1_000 }, () => producer.send({ topic: 'One', body: 'b' })))
    await settle()
    outage.remoting.sends.length = 0
    for (let look = 0; look < 5; look++) {
      t.mock.timers.tick(100)
      await settle()
    }
    assert.equal(outage.remoting.sends.length, 5)
    outage.gone.clear()
    t.mock.timers.tick(100)
    await sending
    assert.equal(outage.remoting.sends.flatMap(bodiesOf).length, 5 + 1_000)
    await producer.shutdown()
  })

  it('counts no attempt that reached nobody against its limit, but every other', async () => {
    const outage = new Outage('a')
    const producer = await outage.start()
    let attempts = 0
    outage.remoting.onSend = send => {
      attempts++
      if (attempts <= 3) send.pending.onFailed(refused(send))
      else send.pending.onFailed(new ConnectionError('lost', send.address))
    }
    await assert.rejects(producer.send({ topic: 'One', body: 'b' }), SendError)
    assert.equal(attempts, 3 + 3)
    await producer.shutdown()
  })
})

describe('a send that finds no route', () => {
  it('waits for a name server that answers', async () => {
    const outage = new Outage()
    const producer = await outage.start()
    const answer = outage.remoting.answers.get(RequestCode.GET_ROUTEINFO_BY_TOPIC)!
    outage.remoting.answers.set(
      RequestCode.GET_ROUTEINFO_BY_TOPIC,
      ({ address }) => new ConnectionError('refused', address, { outage: true })
    )
    const sending = producer.send(MESSAGE)
    await settle()
    outage.remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, answer)
    await sending
    await producer.shutdown()
  })

  it('tells alone why, and no regular look at the routes does', async () => {
    const outage = new Outage()
    const told: string[] = []
    const onError = (_: Error, doing: string): void => void told.push(doing)
    const producer = await outage.start({ onError, pollNameServerInterval: 10 })
    outage.remoting.answers.set(
      RequestCode.GET_ROUTEINFO_BY_TOPIC,
      ({ address }) => new ConnectionError('refused', address, { outage: true })
    )
    await assert.rejects(producer.send(MESSAGE, 250), /no name server responds/)
    assert.deepEqual(told, [])
    await producer.shutdown()
  })

  it('waits for the first broker to register', async () => {
    const outage = new Outage()
    const producer = await outage.start()
    outage.remoting.route({})
    outage.remoting.answers.set(RequestCode.GET_BROKER_CLUSTER_INFO, () => ({
      body: Buffer.from('{"brokerAddrTable":{},"clusterAddrTable":{}}')
    }))
    const late = assert.rejects(producer.send(MESSAGE, 1), (error: unknown) => {
      assert.ok(error instanceof RouteError)
      return /no broker is registered with the name server/.test(error.message)
    })
    const sending = producer.send(MESSAGE)
    await late
    outage.remoting.route({ T: { a: 2 } })
    await sending
    await producer.shutdown()
  })

  it('fails at once when brokers are there and none has the topic', async t => {
    const outage = new Outage()
    const producer = await outage.start()
    outage.remoting.answers.set(RequestCode.GET_BROKER_CLUSTER_INFO, () => ({
      body: Buffer.from('{"brokerAddrTable":{"a":{}}}')
    }))
    mockTimers(t)
    await assert.rejects(producer.send({ topic: 'Unknown', body: 'b' }), /does not exist/)
    await producer.shutdown()
  })
})

function withCallback(producer: Producer): Promise<SendResult> {
  return new Promise((resolve, reject) => {
    producer.send(MESSAGE, (error: RocketMQError | undefined, result: SendResult | undefined) =>
      result === undefined ? reject(error) : resolve(result)
    )
  })
}
