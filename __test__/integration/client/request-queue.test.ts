/** Requests that wait for their connection: behind a full socket, or while it is checked. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Compressor } from '../../../ts/message/compressor.js'
import type { NativeFrame } from '../../../ts/native.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import type { RemotingClientOptions } from '../../../ts/remoting/types.js'
import { FakeServer, reply, stored } from '../../support/fakes/fake-server.js'
import { until } from '../../support/until.js'
import { LONG, NOT_ATTEMPTED, entry, outcomes, requestTo, senderOf } from '../helpers/raw-sends.js'

/** More than the buffers of a socket take. */
const LARGE = entry('Large', 0, Buffer.alloc(8 * 1024 * 1024))
const QUIET_MS = 200
const LONG_POLL = { code: RequestCode.POP_MESSAGE, extFields: { b: 'Held' } }

/** A client that is connected to a broker, which responds to all topics but `Held`. */
async function connect(options: RemotingClientOptions = { maxQuietMs: LONG.timeoutMs }) {
  const requests: NativeFrame[] = []
  const behaviour = { ignoresProbes: false }
  const broker = await FakeServer.start((request, socket) => {
    requests.push(request)
    const topic = request.extFields['b']
    const isIgnored = topic === 'Held' || (topic === undefined && behaviour.ignoresProbes)
    if (request.flag === 0 && !isIgnored) socket.write(stored(request))
  })
  const { address } = broker
  const client = new RemotingClient(options)
  const closings: string[] = []
  client.setCloseHandler((_, reason) => closings.push(reason))
  await client.invoke(address, requestTo('Connect'), LONG)
  requests.length = 0
  const socket = [...broker.sockets][0]!
  const sender = senderOf(client, address, new Compressor(5))
  return {
    ...sender,
    address,
    behaviour,
    client,
    closings,
    requests,
    socket,
    topics: () => requests.flatMap(request => request.extFields['b'] ?? []).join(),
    /** Stops reading, and returns the send that fills the socket. */
    fill() {
      socket.pause()
      return sender.send([LARGE])
    },
    /** As a NAT that still acknowledges bytes. */
    forget: () => socket.removeAllListeners('data').resume(),
    async [Symbol.asyncDispose]() {
      await client.close()
      await broker[Symbol.asyncDispose]()
    }
  }
}

function untilQuiet(): Promise<unknown> {
  const quietAt = performance.now() + QUIET_MS + 2
  return until('the connection counts as quiet', () => performance.now() > quietAt)
}

describe('behind a full socket', () => {
  it('other requests overtake the sends, unless they are to stay behind them', async () => {
    await using link = await connect()
    const { client, address } = link
    const all = Promise.all([
      link.fill(),
      link.send([entry('A')]),
      client.invoke(address, requestTo('Behind'), { ...LONG, isBehindSends: true }),
      client.invoke(address, requestTo('First'), LONG),
      client.invoke(address, requestTo('Second'), LONG),
      link.send([entry('B')])
    ])
    link.socket.resume()
    await all
    assert.equal(link.topics(), 'Large,First,Second,A,Behind,B')
  })

  it('what expires or is aborted is never sent, and a request with an idle timeout outlasts it', async () => {
    await using link = await connect()
    const { client, address } = link
    const large = link.fill()
    const patient = client.invoke(address, requestTo('Patient'), { timeoutMs: 10, hasIdleTimeout: true }).catch(String)
    await assert.rejects(link.send([entry('Expired')], 30), { name: 'TimeoutError', outage: true, message: /busy/ })
    const controller = new AbortController()
    const aborted = client.invoke(address, requestTo('Aborted'), { ...LONG, signal: controller.signal })
    controller.abort()
    await assert.rejects(aborted, { code: 'RMQ_ABORTED' })
    link.socket.resume()
    await Promise.all([large, patient, link.send([entry('Last')])])
    assert.equal(link.topics(), 'Large,Patient,Last')
  })

  it('one entry can be withdrawn from a shared frame', async () => {
    await using link = await connect()
    const { client, address } = link
    const large = link.fill()
    const entries = Buffer.concat([entry('A'), entry('B'), entry('C')])
    const batch = outcomes(3, waiter => {
      client.withdraw(address, client.send(address, link.template, entries, LONG.timeoutMs, true, waiter), 1)
    })
    link.socket.resume()
    await Promise.all([large, assert.rejects(batch, NOT_ATTEMPTED)])
    assert.equal(link.topics(), 'Large,A,C')
  })

  it('only the send that has begun to leave may have arrived when the connection is lost', async () => {
    await using link = await connect()
    const [large, queued] = [link.fill(), link.send([entry('A')])]
    link.socket.resetAndDestroy()
    await Promise.all([assert.rejects(large, { outage: false }), assert.rejects(queued, NOT_ATTEMPTED)])
  })

  it('responses are still read', async () => {
    await using link = await connect()
    const held = link.client.invoke(link.address, requestTo('Held'), LONG)
    await until('the request has arrived', () => link.topics() === 'Held')
    void link.fill().catch(String)
    await assert.rejects(link.send([entry('Expired')], 10))
    link.socket.write(reply(link.requests[0]!))
    assert.equal((await held).code, 0)
  })

  it('sends beyond the limit of bytes are refused, and other requests are not', async () => {
    await using link = await connect({ maxPendingBytes: 1000 })
    const accepted = [link.fill(), link.send([entry('A')]), link.client.invoke(link.address, requestTo('Other'), LONG)]
    await assert.rejects(link.send([entry('B')]), { name: 'BusyError' })
    link.socket.resume()
    await Promise.all(accepted)
  })

  it('a probe follows large one-way sends, and the connection is left only after both', async () => {
    await using link = await connect()
    const written = outcomes(1, waiter => link.client.sendOneway(link.address, link.template, LARGE, waiter))
    link.client.leave(link.address)
    await written
    await until('the connection is closed', () => link.socket.destroyed)
    assert.deepEqual(
      link.requests.map(({ code }) => code),
      [RequestCode.SEND_MESSAGE_V2, RequestCode.UNREGISTER_CLIENT]
    )
  })
})

describe('a quiet connection', () => {
  for (const isReset of [false, true]) {
    it(`is replaced before a send is attempted, if the network ${isReset ? 'resets' : 'ignores'} it`, async () => {
      await using link = await connect({ maxQuietMs: QUIET_MS })
      link.forget()
      if (isReset) link.socket.on('data', () => link.socket.resetAndDestroy())
      await untilQuiet()
      await link.send([entry('A')])
      assert.deepEqual([link.topics(), link.closings.length], ['A', 1])
    })
  }

  it('stays if its server responds on no other connection either', async () => {
    await using link = await connect({ maxQuietMs: QUIET_MS })
    link.behaviour.ignoresProbes = true
    await untilQuiet()
    await link.send([entry('A')])
    assert.deepEqual(link.closings, [])
  })

  it('keeps its long poll while it is healthy, and fails it when the network has dropped it', async () => {
    await using link = await connect({ maxQuietMs: QUIET_MS })
    const poll = link.client.invoke(link.address, LONG_POLL, LONG)
    await until('two probes have followed', () => link.requests.length >= 3)
    assert.deepEqual(link.closings, [])
    link.forget()
    await assert.rejects(poll, { name: 'ConnectionError', message: /responds only on a new connection/ })
  })

  it('stays while its server may be busy with a request on it', async () => {
    await using link = await connect({ maxQuietMs: QUIET_MS })
    const { client, address } = link
    void client.invoke(address, requestTo('Held'), LONG).catch(String)
    await until('the request has arrived', () => link.topics() === 'Held')
    link.socket.pause()
    await untilQuiet()
    await outcomes(1, waiter => client.sendOneway(address, link.template, entry('A'), waiter))
    assert.deepEqual(link.closings, [])
  })

  it('to a name server is probed with a request that name servers know', async () => {
    await using link = await connect({ maxQuietMs: QUIET_MS })
    await link.client.invoke(link.address, { code: RequestCode.GET_BROKER_CLUSTER_INFO }, LONG)
    await untilQuiet()
    await link.client.invoke(link.address, requestTo('A'), LONG)
    assert.ok(link.requests.some(({ code }) => code === RequestCode.GET_ROUTEINFO_BY_TOPIC))
  })
})
