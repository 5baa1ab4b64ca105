/** Batches whose bodies the addon compresses, and the sends that are queued behind them. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { startServer } from '../../../ts/index.js'
import { compressBody } from '../../../ts/message/compression.js'
import { Compressor } from '../../../ts/message/compressor.js'
import type { NativeFrame } from '../../../ts/native.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { ResponseCode } from '../../../ts/remoting/request-code.js'
import { ALL_ENTRIES } from '../../../ts/remoting/types.js'
import { FakeServer, reply, stored } from '../../support/fakes/fake-server.js'
import { freePort } from '../../support/ports.js'
import { repositoryRoot } from '../../support/repository.js'
import { until } from '../../support/until.js'
import { LONG, NOT_ATTEMPTED, TEXT, entry, outcomes, requestTo, senderOf } from '../helpers/raw-sends.js'

const ADDON = join(repositoryRoot(), 'loader', 'binding.js')
const { injectPanic } = createRequire(ADDON)(ADDON) as { injectPanic?: (place: string) => void }

const SYS_FLAGS = { LZ4: 0x101, ZSTD: 0x201, ZLIB: 0x301 } as const
const UNKNOWN_TYPE = 0x701
const SLOW_LEVEL = 19
const SLOW_TEXT = Buffer.from(randomBytes(32 * 1024).toString('hex'))

/** A client that is connected to a broker. */
async function connect() {
  const requests: NativeFrame[] = []
  const broker = await FakeServer.start((request, socket) => {
    requests.push(request)
    const goesAway = request.extFields['b'] === 'GoAway'
    if (request.flag === 0) socket.write(goesAway ? reply(request, { code: ResponseCode.GO_AWAY }) : stored(request))
  })
  const sink = await FakeServer.start(() => undefined)
  const [client, compressor] = [new RemotingClient(), new Compressor(SLOW_LEVEL)]
  await client.invoke(broker.address, requestTo('Connect'), LONG)
  requests.length = 0
  return {
    ...senderOf(client, broker.address, compressor),
    client,
    compressor,
    broker,
    requests,
    topics: () => requests.map(request => request.extFields['b']).join(),
    /** Gives the producer seconds of work for another broker, which the returned function cancels. */
    stall() {
      const { send } = senderOf(client, sink.address, compressor)
      const slow = entry('Slow', SYS_FLAGS.ZSTD, SLOW_TEXT)
      void Promise.allSettled(Array.from({ length: 1_000 }, () => send([slow])))
      return () => client.disconnect(sink.address, 'enough')
    },
    async [Symbol.asyncDispose]() {
      await client.close()
      await Promise.all([broker, sink].map(server => server[Symbol.asyncDispose]()))
    }
  }
}

describe('a batch with bodies to compress', () => {
  for (const type of ['LZ4', 'ZSTD', 'ZLIB'] as const) {
    it(`sends only the marked bodies that shrink as ${type}, and reports their sizes`, async () => {
      await using link = await connect()
      const [sysFlag, noise, small] = [SYS_FLAGS[type], randomBytes(5_000), compressBody(type, TEXT, SLOW_LEVEL)]
      const multiTags = 2
      const sizes = await link.send([entry('T', sysFlag), entry('T'), entry('T', sysFlag | multiTags, noise)])
      assert.deepEqual(sizes, [small.length, 0, noise.length])
      const received = link.requests.map(({ extFields, body }) => [Number(extFields['f']), body])
      assert.deepEqual(received, [
        [sysFlag, small],
        [0, TEXT],
        [multiTags, noise]
      ])
    })
  }

  it('is stored from one frame by our broker, which refuses the mark itself', async () => {
    await using server = await startServer({ config: { brokerName: 'broker-a' } })
    await using link = await connect()
    const { send } = senderOf(link.client, server.brokerAddress, link.compressor, true)
    await send([entry('T')])
    assert.deepEqual(await send([entry('T'), entry('T', SYS_FLAGS.LZ4)]), [0, compressBody('LZ4', TEXT).length])

    await senderOf(link.client, link.broker.address, link.compressor, true)
      .send([entry('T'), entry('T')])
      .catch(String)
    const { code, extFields } = link.requests[0]!
    const marked = { code, extFields, body: entry('T', SYS_FLAGS.LZ4) }
    assert.match((await link.client.invoke(server.brokerAddress, marked, LONG)).remark!, /entry 0 is malformed/)
  })

  it('fails only the entry that cannot be compressed', async () => {
    await using link = await connect()
    const { send } = senderOf(link.client, link.broker.address, link.compressor, true)
    const sending = send([entry('A', SYS_FLAGS.LZ4), entry('B', UNKNOWN_TYPE), entry('C')])
    await assert.rejects(sending, { name: 'InvalidArgumentError', message: /unknown compression type/ })
    assert.equal(link.topics(), 'A,C')
  })

  it('is not overtaken by any kind of send with its template', async () => {
    await using link = await connect()
    const { client, template, send } = link
    const { address } = link.broker
    const resume = link.stall()
    const sends = [
      send([entry('A', SYS_FLAGS.ZSTD, SLOW_TEXT)]),
      send([entry('B', SYS_FLAGS.LZ4)]),
      send([entry('C')]),
      outcomes(1, waiter => client.request(address, requestTo('D'), LONG.timeoutMs, waiter, template)),
      outcomes(1, waiter => client.sendOneway(address, template, entry('E'), waiter)),
      outcomes(1, waiter => client.invokeOneway(address, requestTo('F'), waiter, template))
    ]
    client.invokeOneway(address, requestTo('G'), undefined, template)
    sends.push(send([entry('H', SYS_FLAGS.LZ4)]))
    resume()
    await Promise.all(sends)
    assert.equal(link.topics(), 'A,B,C,D,E,F,G,H')
  })

  it('fails after a panic, and the next one is sent', { skip: injectPanic === undefined }, async () => {
    await using link = await connect()
    injectPanic!('compression')
    const expected = { name: 'ConnectionError', message: /injected at compression/ }
    await assert.rejects(link.send([entry('A', SYS_FLAGS.LZ4)]), expected)
    await link.send([entry('B', SYS_FLAGS.LZ4)])
    assert.equal(link.topics(), 'B')
  })
})

describe('a batch that waits for compression', () => {
  it('holds up neither other requests nor other producers', async () => {
    await using link = await connect()
    const resume = link.stall()
    const waiting = link.send([entry('Waiting', SYS_FLAGS.LZ4)])
    await link.client.invoke(link.broker.address, requestTo('Request'), LONG)
    await senderOf(link.client, link.broker.address, new Compressor(5)).send([entry('Other', SYS_FLAGS.LZ4)])
    resume()
    await waiting
    assert.equal(link.topics(), 'Request,Other,Waiting')
  })

  it('expires there, as does a send behind it, and neither is sent', async () => {
    await using link = await connect()
    const resume = link.stall()
    // The second has to expire first. Otherwise nothing holds it in its last millisecond.
    const expiring = [link.send([entry('A', SYS_FLAGS.LZ4)], 500), link.send([entry('B')], 20)]
    const patient = link.send([entry('C', SYS_FLAGS.LZ4)])
    const expected = { name: 'TimeoutError', outage: true, message: /within (20|500) ms, because compression .* LZ4/ }
    await Promise.all(expiring.map(sending => assert.rejects(sending, expected)))
    assert.equal(link.topics(), '')
    resume()
    await patient
    assert.equal(link.topics(), 'C')
  })

  it('outlasts its timeout there if that is an idle timeout, and reports its new size', async () => {
    await using link = await connect()
    const resume = link.stall()
    const sizes: number[] = []
    const patient = outcomes(1, waiter => {
      Object.assign(waiter, { hasIdleTimeout: true, onCompressed: (bytes: number) => sizes.push(bytes) })
      link.client.send(link.broker.address, link.template, entry('A', SYS_FLAGS.LZ4), 20, false, waiter)
    }).catch(String)
    await assert.rejects(link.send([entry('B')], 60), { outage: true })
    resume()
    await patient
    await until('it has arrived', () => link.topics() === 'A')
    assert.deepEqual(sizes, [entry('A', 0, link.requests[0]!.body).length])
  })

  it('no longer holds up the sends behind it once it is withdrawn', async () => {
    await using link = await connect()
    const { address } = link.broker
    link.stall()
    let token = 0
    const withdrawn = outcomes(1, waiter => {
      token = link.client.send(address, link.template, entry('A', SYS_FLAGS.LZ4), LONG.timeoutMs, false, waiter)
    })
    const later = link.send([entry('B')])
    link.client.withdraw(address, token, ALL_ENTRIES)
    await Promise.all([assert.rejects(withdrawn, NOT_ATTEMPTED), later])
    assert.equal(link.topics(), 'B')
  })

  const endings: Record<string, (link: Awaited<ReturnType<typeof connect>>) => void> = {
    'is lost': ({ broker }) => broker.sockets.forEach(socket => socket.destroy()),
    'is disconnected': ({ client, broker }) => client.disconnect(broker.address, 'it is stuck'),
    'gets GO_AWAY': ({ client, broker, compressor }) =>
      void senderOf(client, broker.address, compressor).send([entry('GoAway')])
  }
  for (const [ending, end] of Object.entries(endings)) {
    it(`is not attempted if its connection ${ending}`, async () => {
      await using link = await connect()
      const resume = link.stall()
      const queued = [link.send([entry('A', SYS_FLAGS.LZ4)]), link.send([entry('B')])]
      end(link)
      await Promise.all(queued.map(sending => assert.rejects(sending, NOT_ATTEMPTED)))
      resume()
      await link.send([entry('Retry')])
      assert.match(link.topics(), /^(GoAway,)?Retry$/)
    })
  }

  it('is not attempted if its connection fails to open', async () => {
    await using link = await connect()
    const address = `127.0.0.1:${await freePort()}`
    link.stall()
    const queued = senderOf(link.client, address, link.compressor).send([entry('A', SYS_FLAGS.LZ4)])
    link.client.invokeOneway(address, requestTo('Connect'))
    const later = link.send([entry('Later', SYS_FLAGS.LZ4)])
    await assert.rejects(queued, NOT_ATTEMPTED)
    // The producer is still stalled, so the batch has not tried a connection of its own.
    await Promise.all([assert.rejects(later, { name: 'ClientStateError' }), link.client.close()])
  })

  it('fails when its client closes', async () => {
    await using link = await connect()
    link.stall()
    const queued = [
      link.send([entry('A', SYS_FLAGS.LZ4)]),
      outcomes(1, waiter => link.client.sendOneway(link.broker.address, link.template, entry('B'), waiter))
    ]
    const failures = queued.map(sending => assert.rejects(sending, { name: 'ClientStateError' }))
    await Promise.all([...failures, link.client.close()])
  })

  it('is sent before its connection is left', async () => {
    await using link = await connect()
    const resume = link.stall()
    const queued = [link.send([entry('A', SYS_FLAGS.LZ4)]), link.send([entry('B')])]
    link.client.leave(link.broker.address)
    resume()
    await Promise.all(queued)
    await until('the connection is closed', () => link.broker.sockets.size === 0)
    assert.equal(link.broker.connections, 1)
  })
})
