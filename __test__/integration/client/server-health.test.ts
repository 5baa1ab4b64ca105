/** One of several plain masters hangs, takes no connection, or leaves the routes. */
import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { Compressor } from '../../../ts/message/compressor.js'
import { MessageQueue } from '../../../ts/message/message-queue.js'
import type { ProducerOptions } from '../../../ts/producer/options.js'
import { Producer } from '../../../ts/producer/producer.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { OUTAGE, allow } from '../../support/background-errors.js'
import { FakeCluster, FakeServer, stored } from '../../support/fakes/fake-server.js'
import { until } from '../../support/until.js'
import { LONG, entry, requestTo, senderOf } from '../helpers/raw-sends.js'

/** A server that holds its responses while it is paused. */
async function pausable(t: TestContext) {
  let held: (() => void)[] | undefined
  const server = await FakeServer.start((request, socket) => {
    const respond = (): void => void socket.write(stored(request))
    if (held === undefined) respond()
    else held.push(respond)
  })
  t.after(() => server[Symbol.asyncDispose]())
  function resume(): void {
    held?.forEach(respond => respond())
    held = undefined
  }
  return { server, address: server.address, pause: () => (held = []), resume }
}

async function twoMasters(t: TestContext, options: Partial<ProducerOptions> = {}) {
  const cluster = await FakeCluster.start('a')
  const b = await pausable(t)
  cluster.addresses.set('b', b.address)
  const namesrvAddr = cluster.nameServerAddress
  // The tests count requests.
  const producer = new Producer({
    namesrvAddr,
    producerGroup: 'pg',
    autoBatch: false,
    onError: allow(OUTAGE),
    ...options
  })
  await producer.start()
  t.after(() => producer.shutdown().then(() => cluster[Symbol.asyncDispose]()))
  const send = async () => (await producer.send({ topic: 'T', body: 'b' })).messageQueue.brokerName
  await until('b is used', async () => (await send()) === 'b')
  return { cluster, b, producer, send }
}

/** Returns all the sends that it has made. */
async function sendUntilAvoided(cluster: FakeCluster, send: () => Promise<string>): Promise<Promise<string>[]> {
  const sends: Promise<string>[] = []
  await until('a gets a whole round', async () => {
    const before = cluster.sends.length
    const round = [send(), send(), send(), send()]
    sends.push(...round)
    await Promise.race(round)
    return cluster.sends.length - before >= round.length
  })
  return sends
}

describe('a sick master', { concurrency: true }, () => {
  for (const sendLatencyFaultEnable of [false, true]) {
    it(`is avoided before its sends time out, sendLatencyFaultEnable ${sendLatencyFaultEnable}`, async t => {
      const tolerant = { sendLatencyFaultEnable, latencyMax: [60_000], notAvailableDuration: [1] }
      const { cluster, b, send } = await twoMasters(t, { sendMsgTimeout: 60_000, ...tolerant })
      b.pause()
      const sends = await sendUntilAvoided(cluster, send)
      b.resume()
      assert.ok((await Promise.all(sends)).includes('b'), 'its sends have waited for it')
      await until('b is used again', async () => (await send()) === 'b')
    })
  }

  it('gets a send that is tied to it only when it responds again', async t => {
    const { cluster, b, producer, send } = await twoMasters(t, { sendMsgTimeout: 60_000 })
    b.pause()
    const earlier = await sendUntilAvoided(cluster, send)
    const onB = new MessageQueue('T', 'b', 0)
    await assert.rejects(producer.send({ topic: 'T', body: 'b' }, onB, 200), { mayBeStored: false })
    const held = producer.send({ topic: 'T', body: 'b' }, onB)
    b.resume()
    await Promise.all([held, ...earlier])
  })

  it('is one whose sends time out, although it responds to all else', async t => {
    let swallows = false
    await using b = await FakeServer.start((request, socket) => {
      if (!swallows || request.code !== RequestCode.SEND_MESSAGE_V2) socket.write(stored(request))
    })
    await using cluster = await FakeCluster.start('a')
    cluster.addresses.set('b', b.address)
    const options = { producerGroup: 'pg', autoBatch: false, sendMsgTimeout: 1_500, onError: allow(OUTAGE) }
    const producer = new Producer({ namesrvAddr: cluster.nameServerAddress, ...options })
    await producer.start()
    t.after(() => producer.shutdown())
    const sendToB = () => producer.send({ topic: 'T', body: 'b' }, new MessageQueue('T', 'b', 0))
    await until('b stores', sendToB)
    swallows = true
    await until(
      'a send is held',
      async () => {
        const results = await Promise.allSettled([sendToB(), sendToB()])
        return results.some(each => each.status === 'rejected' && /lets its sends time out/.test(each.reason.message))
      },
      { timeoutMs: 20_000 }
    )
    swallows = false
    await until('b stores again', sendToB)
  })

  it('is avoided by a producer that sends only one-way', async t => {
    const { cluster, b, producer } = await twoMasters(t, { onError: allow(OUTAGE, /one-way send/) })
    b.pause()
    await until(
      'a gets a whole round',
      async () => {
        const before = cluster.sends.length
        for (let n = 0; n < 4; n++) await producer.sendOneway({ topic: 'T', body: 'b' })
        // It follows them on their connection.
        await producer.send({ topic: 'T', body: 'b' }, new MessageQueue('T', 'a', 0))
        return cluster.sends.length - before === 5
      },
      { timeoutMs: 20_000 }
    )
    b.resume()
  })

  it('does not keep the first request to a topic from another master', async t => {
    const { cluster, b, producer } = await twoMasters(t)
    b.pause()
    const before = cluster.sends.length
    await assert.rejects(producer.request({ topic: 'T', body: 'ping' }, new MessageQueue('T', 'a', 0), 2_400))
    assert.equal(cluster.sends.length, before + 1)
    b.resume()
  })

  it('is avoided while it refuses connections, also without retries', async t => {
    const { b, send } = await twoMasters(t, { retryTimesWhenSendFailed: 0 })
    await b.server[Symbol.asyncDispose]()
    await until('a whole round succeeds', () => Promise.all([send(), send(), send(), send()]).catch(() => false))
  })

  it('loses a connection under a send with more time if it responds on a new one', async t => {
    let dropped: unknown
    await using server = await FakeServer.start((request, socket) => {
      if (socket !== (dropped ??= socket)) socket.write(stored(request))
    })
    const client = new RemotingClient()
    t.after(() => client.close())
    const sent = senderOf(client, server.address, new Compressor(5)).send([entry('T', 0, Buffer.from('b'))])
    const lost = assert.rejects(sent, /responds only on a new connection/)
    await until('it responds', () =>
      client.invoke(server.address, requestTo('T'), { timeoutMs: 600, hasIdleTimeout: true })
    )
    await lost
  })

  it('keeps its connection through a short timeout only while a send has more time', async t => {
    const { address, pause, resume } = await pausable(t)
    const client = new RemotingClient()
    t.after(() => client.close())
    const events: string[] = []
    client.setHealthHandler((_, fault) => events.push(fault === undefined ? 'healthy' : 'sick'))
    client.setCloseHandler(() => events.push('closed'))
    const timeOut = () =>
      assert.rejects(client.invoke(address, requestTo('T'), { timeoutMs: 600, hasIdleTimeout: true }))
    await client.invoke(address, requestTo('T'), LONG)
    pause()
    senderOf(client, address, new Compressor(5)).send([entry('T', 0, Buffer.from('b'))])
    await timeOut()
    resume()
    await client.invoke(address, requestTo('T'), LONG)
    pause()
    await timeOut()
    await until('it is closed', () => events.includes('closed'))
    assert.deepEqual(events, ['sick', 'healthy', 'sick', 'closed'])
  })
})
