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
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { ALL_ENTRIES, type RequestWaiter } from '../../../ts/remoting/types.js'
import { FakeServer, reply, stored } from '../../support/fakes/fake-server.js'
import { freePort } from '../../support/ports.js'
import { repositoryRoot } from '../../support/repository.js'
import { until } from '../../support/until.js'
import { HEADER } from '../helpers/entries.js'

const ADDON = join(repositoryRoot(), 'loader', 'binding.js')
const { injectPanic } = createRequire(ADDON)(ADDON) as { injectPanic?: (place: string) => void }

const SYS_FLAGS = { LZ4: 0x101, ZSTD: 0x201, ZLIB: 0x301 } as const
const UNKNOWN_TYPE = 0x701
const KIND_TO_COMPRESS = 4
const SLOW_LEVEL = 19
const PATIENT = { timeoutMs: 60_000 }
const NOT_ATTEMPTED = { name: 'ConnectionError', outage: true }
const TEXT = Buffer.alloc(8 * 1024, 'order ')
const SLOW_TEXT = Buffer.from(randomBytes(32 * 1024).toString('hex'))

/** Written by hand, so that it can be invalid. With a sysFlag, its body is to be compressed. */
function entry(topic: string, sysFlag = 0, body: Buffer = TEXT): Buffer {
  const bytes = Buffer.concat([Buffer.alloc(34), Buffer.from(topic), body])
  bytes.writeUInt32BE(bytes.length, 0)
  bytes.writeUInt32BE(sysFlag, 8)
  bytes.writeUInt32BE(body.length, 28)
  bytes.set([sysFlag === 0 ? 0 : KIND_TO_COMPRESS, topic.length], 32)
  return bytes
}

/** Resolves to each entry's `bodyBytes` when all have an outcome, or rejects with the first error. */
function outcomes(count: number, submit: (waiter: RequestWaiter) => void): Promise<number[]> {
  return new Promise((resolve, reject) => {
    const sizes: number[] = []
    let open = count
    let failure: Error | undefined
    const end = (index: number, bytes: number): void => {
      if (index !== ALL_ENTRIES) sizes[index] = bytes
      open = index === ALL_ENTRIES ? 0 : open - 1
      if (open > 0) return
      if (failure === undefined) resolve(sizes)
      else reject(failure)
    }
    submit({
      get isEnded() {
        return open === 0
      },
      onSent: (index, sent) => end(index, sent.bodyBytes),
      onResponse: index => end(index, -1),
      onWritten: () => end(ALL_ENTRIES, -1),
      onFailed(index, error) {
        failure ??= error
        end(index, -1)
      }
    })
  })
}

/** The sends of one producer to one broker. */
function senderOf(client: RemotingClient, address: string, compressor: Compressor, mayShare = false) {
  const template = client.sendTemplate(HEADER, compressor)
  const send = (entries: Buffer[], timeoutMs = PATIENT.timeoutMs): Promise<number[]> =>
    outcomes(entries.length, waiter => {
      const bytes = Buffer.concat(entries)
      client.send(address, template, bytes, timeoutMs, mayShare, waiter)
      bytes.fill(0)
    })
  return { template, send }
}

function requestTo(topic: string) {
  return { code: RequestCode.SEND_MESSAGE_V2, extFields: { b: topic } }
}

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
  await client.invoke(broker.address, requestTo('Connect'), PATIENT)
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
    await using server = await startServer()
    await using link = await connect()
    const { send } = senderOf(link.client, server.brokerAddress, link.compressor, true)
    await send([entry('T')])
    assert.deepEqual(await send([entry('T'), entry('T', SYS_FLAGS.LZ4)]), [0, compressBody('LZ4', TEXT).length])

    await senderOf(link.client, link.broker.address, link.compressor, true)
      .send([entry('T'), entry('T')])
      .catch(String)
    const { code, extFields } = link.requests[0]!
    const marked = { code, extFields, body: entry('T', SYS_FLAGS.LZ4) }
    assert.match((await link.client.invoke(server.brokerAddress, marked, PATIENT)).remark!, /entry 0 is malformed/)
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
      outcomes(1, waiter => client.request(address, requestTo('D'), PATIENT.timeoutMs, waiter, template)),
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
    await link.client.invoke(link.broker.address, requestTo('Request'), PATIENT)
    await senderOf(link.client, link.broker.address, new Compressor(5)).send([entry('Other', SYS_FLAGS.LZ4)])
    resume()
    await waiting
    assert.equal(link.topics(), 'Request,Other,Waiting')
  })

  it('expires there, as does a send behind it, and neither is sent', async () => {
    await using link = await connect()
    const resume = link.stall()
    const expiring = [link.send([entry('A', SYS_FLAGS.LZ4)], 20), link.send([entry('B')], 20)]
    const patient = link.send([entry('C', SYS_FLAGS.LZ4)])
    const expected = { name: 'TimeoutError', outage: true, message: /within 20 ms, because compression .* LZ4/ }
    await Promise.all(expiring.map(sending => assert.rejects(sending, expected)))
    assert.equal(link.topics(), '')
    resume()
    await patient
    assert.equal(link.topics(), 'C')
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
