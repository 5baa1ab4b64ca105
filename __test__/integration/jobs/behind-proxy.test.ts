/** POP over gRPC, behind a stand-in for Apache's proxy. The interop tests have the real one. */
import assert from 'node:assert/strict'
import http2, { type ClientHttp2Session } from 'node:http2'
import { syncBuiltinESMExports } from 'node:module'
import { after, before, describe, it } from 'node:test'
import { encode } from '../../../ts/consumer/grpc/protobuf.js'
import {
  type Admin,
  LiteTopicConsumer,
  type Producer,
  type Server,
  SimpleConsumer,
  startGateway,
  startServer
} from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { timers } from '../../../ts/timers.js'
import { LISTENER_FAILURE, OUTAGE, allow } from '../../support/background-errors.js'
import {
  type ConsumerOptions,
  TestConsumer,
  gateway,
  numbered,
  sendTexts,
  startAdmin,
  startProducer
} from '../../support/clients/clients.js'
import { storedIn } from '../../support/clients/stored.js'
import { FakeGrpc, delivery, framed } from '../../support/fakes/fake-grpc.js'
import { FakeProxy } from '../../support/fakes/fake-proxy.js'
import { worker } from '../../support/gateway-worker.js'
import { until } from '../../support/until.js'

let server: Server
let producer: Producer
let admin: Admin

before(async () => {
  server = await startServer({ grpcPort: 0 })
  producer = await startProducer(server)
  admin = await startAdmin(server)
})

after(async () => {
  await Promise.all([producer.shutdown(), admin.shutdown()])
  await server[Symbol.asyncDispose]()
})

/** The group has the name of its topic. */
function startWorker(proxy: FakeProxy, options: ConsumerOptions): Promise<TestConsumer> {
  return TestConsumer.start(proxy, { consumeMode: 'POP', consumerGroup: options.topic, ...options })
}

async function startSimple(proxy: FakeProxy, topic: string, onError = allow()): Promise<SimpleConsumer> {
  const consumer = new SimpleConsumer({
    namesrvAddr: proxy.nameServerAddress,
    consumerGroup: topic,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    onError
  })
  consumer.subscribe(topic)
  await consumer.start()
  return consumer
}

function untilDead(group: string) {
  return until('the dead letter is stored', async () => (await storedIn(admin, `%DLQ%${group}`))[0])
}

describe('a worker behind a proxy', () => {
  it('gets a job with its fields, and is healthy', async () => {
    const fields = { tags: 'a', keys: ['k', 'l'], orderingKey: 'o', properties: { größe: '€' } }
    const sent = await producer.send({ topic: 'fields', body: 'x'.repeat(300_000), ...fields })
    await using proxy = await FakeProxy.start(server)
    await using consumer = await startWorker(proxy, { topic: 'fields' })
    const job = await until('the job runs', () => consumer.received[0])
    const [stored] = await storedIn(admin, 'fields')
    assert.deepEqual(
      [job.topic, job.msgId, job.tags, job.keys, job.orderingKey, job.getProperty('größe'), job.body.length],
      ['fields', sent.msgId, 'a', 'k l', 'o', '€', 300_000]
    )
    assert.deepEqual([job.bornTimestamp, job.storeTimestamp], [stored!.bornTimestamp, stored!.storeTimestamp])
    assert.equal((await consumer.consumer.health()).healthy, true)
  })

  it('leaves the group on the remoting port, and stays out of its heartbeats', async () => {
    await admin.topics.create('one-protocol')
    await using proxy = await FakeProxy.start(server)
    await using _ = await startWorker(proxy, { topic: 'one-protocol', heartbeatBrokerInterval: 20 })
    assert.ok(proxy.requests.some(({ code }) => code === RequestCode.UNREGISTER_CLIENT))
    proxy.requests.length = 0
    const { body } = await until('a heartbeat arrives', () =>
      proxy.requests.find(r => r.code === RequestCode.HEART_BEAT)
    )
    assert.doesNotMatch(body.toString(), /one-protocol/)
  })

  it('stores where a new group starts before its first receive', async () => {
    await producer.send({ topic: 'start', body: 'waiting' })
    await using grpc = await FakeGrpc.start()
    await using proxy = await FakeProxy.start(server)
    proxy.grpcAddress = grpc.address
    let commits: string[] | undefined
    grpc.onReceive = () => {
      const updates = proxy.requests.filter(({ code }) => code === RequestCode.UPDATE_CONSUMER_OFFSET)
      commits ??= updates.map(({ extFields }) => extFields['commitOffset']!)
    }
    await using _ = await startWorker(proxy, { topic: 'start' })
    assert.deepEqual(await until('it receives', () => commits), ['0', '0', '0', '0'])
  })

  it('retries a job, and makes it a dead letter with its reason', async () => {
    await producer.send({ topic: 'failing', body: 'job' })
    await using proxy = await FakeProxy.start(server)
    const attempts: number[] = []
    await using _ = await startWorker(proxy, {
      topic: 'failing',
      retry: { attempts: 3, backoff: 10 },
      onError: allow(LISTENER_FAILURE),
      listener: ([job]) => {
        attempts.push(job!.reconsumeTimes)
        throw new Error('no luck')
      }
    })
    assert.equal((await untilDead('failing')).failure?.message, 'no luck')
    assert.deepEqual(attempts, [0, 1, 2])
  })

  it("reports attempts above the group's limit, and keeps to that limit", async () => {
    await producer.send({ topic: 'limited', body: 'job' })
    await admin.groups.create('limited', { retryMaxTimes: 1 })
    await using proxy = await FakeProxy.start(server)
    const reports: string[] = []
    await using _ = await startWorker(proxy, {
      topic: 'limited',
      retry: { attempts: 5, backoff: 10 },
      onError: error => reports.push(error.message),
      listener: () => Promise.reject(new Error('no luck'))
    })
    assert.equal((await untilDead('limited')).failure?.message, 'no luck')
    assert.match(reports[0]!, /allows 5 attempts, .* after 2; raise retryMaxTimes of group limited to 4/)
    assert.equal(reports.filter(text => text === 'no luck').length, 2)
  })

  it('runs every job although its connections are cut', async () => {
    const jobs = numbered('job', 300)
    await sendTexts(producer, 'cut', jobs)
    await using proxy = await FakeProxy.start(server)
    let calls = 0
    await using consumer = await startWorker(proxy, {
      topic: 'cut',
      invisibleTimeMs: 10_000,
      pullTimeDelayMillsWhenException: 10,
      onError: allow(OUTAGE),
      listener: () => void (++calls % 100 === 0 && proxy.cut())
    })
    const done = (): Set<string> => new Set(consumer.received.map(({ body }) => body.toString()))
    await until('all have run', () => done().size === jobs.length, { timeoutMs: 60_000 })
  })

  it('runs the jobs of an orderly group once each, behind one that fails until it is a dead letter', async () => {
    await admin.topics.create('orderly', { readQueueNums: 1, writeQueueNums: 1 })
    await admin.groups.create('orderly', { consumeMessageOrderly: true })
    const jobs = numbered('job', 5)
    await sendTexts(producer, 'orderly', ['bad', ...jobs])
    await using proxy = await FakeProxy.start(server)
    const runs: string[] = []
    await using _ = await startWorker(proxy, {
      topic: 'orderly',
      retry: { attempts: 3, backoff: 10 },
      onError: allow(LISTENER_FAILURE),
      listener: ([job]) => {
        runs.push(String(job!.body))
        if (runs.at(-1) === 'bad') throw new Error('no luck')
      }
    })
    await untilDead('orderly')
    await until('the last job has run', () => runs.includes(jobs.at(-1)!))
    assert.deepEqual(runs, ['bad', 'bad', 'bad', ...jobs])
  })

  it('moves to a new connection before the stream ids end, and closes the old one', async t => {
    const { connect } = http2
    const sessions: ClientHttp2Session[] = []
    t.mock.method(http2, 'connect', (...args: Parameters<typeof connect>) => {
      sessions.push(connect(...args))
      return sessions.at(-1)
    })
    syncBuiltinESMExports()
    t.after(() => (t.mock.restoreAll(), syncBuiltinESMExports()))
    await admin.topics.create('stream-ids')
    await using proxy = await FakeProxy.start(server)
    await using consumer = await startWorker(proxy, { topic: 'stream-ids' })
    // The types of Node.js lack this method.
    ;(sessions[0] as ClientHttp2Session & { setNextStreamID(id: number): void }).setNextStreamID(2 ** 31 - 21)
    for (let count = 1; count <= 20; count++) {
      await producer.send({ topic: 'stream-ids', body: 'job' })
      await consumer.untilReceived(count)
    }
    await until('the old connection is closed', () => sessions[0]!.destroyed)
    assert.equal(sessions.length, 2)
  })

  it('signs its calls, and is refused a topic that its user may not read', async () => {
    const root = { accessKey: 'root', secretKey: 'the-secret-of-root' }
    await using secured = await startServer({ grpcPort: 0, auth: { admin: root } })
    await using rootAdmin = await startAdmin(secured, { credentials: root })
    await using rootProducer = await startProducer(secured, { credentials: root })
    await rootProducer.send({ topic: 'signed', body: 'job' })
    await rootAdmin.access.createUser('guest', { password: 'the-secret-of-guest' })
    await using proxy = await FakeProxy.start(secured)
    await using consumer = await startWorker(proxy, { topic: 'signed', credentials: root })
    await consumer.untilReceived(1)
    const reports: Error[] = []
    const credentials = { accessKey: 'guest', secretKey: 'the-secret-of-guest' }
    await using _ = await startWorker(proxy, { topic: 'signed', credentials, onError: error => reports.push(error) })
    assert.match(reports[0]!.message, /has no permission .* \(response code 16,/)
  })

  it('reports the replays that it cannot receive', async () => {
    // Our broker would move the replay to a member of its own gRPC port.
    await using scene = await scripted('replayed')
    await admin.topics.create('%RETRY%replayed', { readQueueNums: 1, writeQueueNums: 1 })
    await producer.send({ topic: '%RETRY%replayed', body: 'replay' })
    const reports: string[] = []
    await using _ = await startWorker(scene.proxy, { topic: 'replayed', onError: error => reports.push(error.message) })
    assert.match(await until('it reports', () => reports[0]), /^1 replayed or retried messages wait in %RETRY%replayed/)
  })

  it('is refused at the start with what the proxy cannot do', async () => {
    await admin.topics.create('refused')
    await admin.topics.create('%DLQ%other')
    await using proxy = await FakeProxy.start(server)
    const rpcHook = { doBeforeRequest() {}, doAfterResponse() {} }
    for (const [options, message] of [
      [{ invisibleTimeMs: 9_999 }, /invisibleTimeMs of at least 10000, not 9999/],
      [{ topic: '%DLQ%other', consumerGroup: 'refused' }, /would count the attempts of the group that failed/],
      [{ rpcHook }, /rpcHook has no effect/]
    ] as const) {
      const started = startWorker(proxy, { topic: 'refused', onError: allow(/NotSupportedError/), ...options })
      await assert.rejects(started, { code: 'RMQ_NOT_SUPPORTED', message })
    }
    const lite = new LiteTopicConsumer({
      namesrvAddr: proxy.nameServerAddress,
      consumerGroup: 'lite',
      topic: 'refused',
      onError: allow(/NotSupportedError/)
    })
    lite.eachMessage(() => undefined)
    await assert.rejects(lite.start(), { code: 'RMQ_NOT_SUPPORTED', message: /that of Apache's proxy/ })
  })
})

describe('a simple consumer and the gateway behind a proxy', () => {
  it('hide a message for less time than a receive allows', async () => {
    await producer.send({ topic: 'brief', body: 'job' })
    await using proxy = await FakeProxy.start(server)
    await using consumer = await startSimple(proxy, 'brief')
    const [first] = await consumer.receive({ invisibleTimeMs: 1_000 })
    const [second] = await consumer.receive({ waitMs: 8_000 })
    assert.deepEqual([first?.reconsumeTimes, second?.reconsumeTimes], [0, 1])
    assert.deepEqual([await consumer.ack(first!), await consumer.ack(second!)], [false, true])
  })

  it('settle by a handle that another gateway has handed out', async () => {
    await producer.send({ topic: 'http', body: 'job' })
    await using proxy = await FakeProxy.start(server)
    await using receiving = await startGateway({ namesrvAddr: proxy.nameServerAddress })
    await using settling = await startGateway({ namesrvAddr: proxy.nameServerAddress })
    const { next } = worker(receiving, 'http', 'http')
    const { settle } = worker(settling, 'http', 'http')
    const extended = await settle({ extend: [{ handle: (await next()).handle, invisibleTimeMs: 60_000 }] })
    const retried = await settle({ fail: [{ handle: extended.body.extend[0].handle, delayMs: 0 }] })
    assert.equal(retried.body.fail[0].state, 'retrying')
    const { handle, attempt } = await next()
    assert.equal(attempt, 2)
    assert.equal((await settle({ fail: [{ handle, deadLetter: true }] })).body.fail[0].state, 'dead')
    assert.equal((await untilDead('http')).body.toString(), 'job')
  })
})

async function scripted(...topics: string[]) {
  for (const topic of topics) await admin.topics.create(topic)
  const grpc = await FakeGrpc.start()
  const proxy = await FakeProxy.start(server)
  proxy.grpcAddress = grpc.address
  async function close(): Promise<void> {
    await proxy[Symbol.asyncDispose]()
    await grpc[Symbol.asyncDispose]()
  }
  return { grpc, proxy, [Symbol.asyncDispose]: close }
}

describe('the gRPC of a proxy', () => {
  it('keeps no workers from a busy source by holding the pop of a drained one', async () => {
    await using scene = await scripted('drained', 'busy')
    const left = new Map([
      ['drained', 2],
      ['busy', 100]
    ])
    scene.grpc.onReceive = ({ topic, batchSize, respond }) => {
      const count = Math.min(batchSize, left.get(topic)!)
      left.set(topic, left.get(topic)! - count)
      if (count > 0) respond(delivery(numbered(topic, count, left.get(topic))))
    }
    await using consumer = await startWorker(scene.proxy, { topic: 'drained', consumeThreadMax: 1 })
    consumer.consumer.subscribe('busy', '*')
    await until('all jobs are acknowledged', () => scene.grpc.acked.length === 102, { timeoutMs: 5_000 })
  })

  it('may drop the first connection, and refuse an acknowledgement in plain HTTP', async () => {
    await using scene = await scripted('balanced')
    scene.proxy.droppedConnections = 1
    scene.grpc.unavailableAcks = 1
    scene.grpc.onReceive = ({ respond }) => respond(delivery(['job']))
    await using consumer = await startSimple(scene.proxy, 'balanced')
    const [job] = await consumer.receive()
    assert.equal(await consumer.ack(job!), true)
    assert.deepEqual(scene.grpc.acked, ['any handle job'])
  })

  it('is not taken for missing when the proxy is frozen at the start', async () => {
    await using scene = await scripted('frozen')
    // That is longer than one timeout of a gRPC call, so a second try would get no response either.
    scene.proxy.freezeMs = 7_000
    scene.grpc.onReceive = ({ respond }) => (scene.grpc.acked.length > 0 ? undefined : respond(delivery(['job'])))
    const options = { mqClientApiTimeout: 1_000, pullTimeDelayMillsWhenException: 10, onError: allow(OUTAGE) }
    await using consumer = await startWorker(scene.proxy, { topic: 'frozen', ...options })
    await until('the job runs', () => consumer.received.length > 0, { timeoutMs: 60_000 })
  })

  it('is given up on for one call, although its responses to others arrive in parts', async () => {
    await using scene = await scripted('stuck', 'lively')
    let receives = 0
    scene.grpc.onReceive = ({ topic, respond, respondInParts }) => {
      if (topic === 'lively') respondInParts(delivery([]))
      else if (++receives === 2) respond(delivery(['job']))
    }
    const options = { mqClientApiTimeout: 1_000, pullTimeDelayMillsWhenException: 10, onError: allow(OUTAGE) }
    await using consumer = await startWorker(scene.proxy, { topic: 'stuck', ...options })
    consumer.consumer.subscribe('lively', '*')
    await until('the job runs', () => consumer.received.length > 0, { timeoutMs: 60_000 })
  })

  it('is told the settings again after an internal error', async () => {
    await using scene = await scripted('forgotten')
    const announcements = (): number => scene.grpc.calls.filter(method => method === 'Telemetry').length
    const forgotten = framed(encode([[1, [[1, 50001]]]]))
    scene.grpc.onReceive = ({ respond }) => respond(announcements() < 2 ? forgotten : delivery(['job']))
    await using consumer = await startSimple(scene.proxy, 'forgotten', allow(/gRPC code 50001/))
    assert.equal((await consumer.receive())[0]?.body.toString(), 'job')
  })

  it('gives the next receive() what has arrived after the last one', async () => {
    await using scene = await scripted('late')
    await using consumer = await startSimple(scene.proxy, 'late')
    const held = new Promise<(bytes: Buffer) => void>(resolve => (scene.grpc.onReceive = r => resolve(r.respond)))
    assert.deepEqual(await consumer.receive({ waitMs: 0 }), [])
    ;(await held)(delivery(['job']))
    // Beyond the second after which a broker's message would have been handed back.
    await new Promise(resolve => setTimeout(resolve, 1_500))
    assert.equal((await consumer.receive({ waitMs: 0 }))[0]?.body.toString(), 'job')
  })

  for (const [release, version, isHandedBack] of [
    ['5.5', 513, true],
    ['5.4', 493, false]
  ] as const) {
    it(`${isHandedBack ? 'gets back' : 'leaves a paused worker'} a job of a broker of ${release}`, async () => {
      const topic = `broker-${version}`
      await using scene = await scripted(topic)
      scene.proxy.brokerVersion = version
      const held = new Promise<(bytes: Buffer) => void>(resolve => (scene.grpc.onReceive = r => resolve(r.respond)))
      await using paused = await startWorker(scene.proxy, { topic, invisibleTimeMs: 10_000 })
      const respond = await held
      paused.consumer.pause()
      respond(delivery(['job']))
      await until('it is handed back or renewed', () => scene.grpc.suspends.length > 0)
      assert.equal(scene.grpc.suspends[0], isHandedBack)
    })
  }

  it('sends no heartbeat before the proxy has replied to its settings', async t => {
    await using scene = await scripted('slow-settings')
    const { calls } = scene.grpc
    const reply = gateway()
    scene.grpc.readsSettings = reply.passed
    const intervals = t.mock.method(timers, 'setInterval')
    const starting = startWorker(scene.proxy, { topic: 'slow-settings' })
    await until('it announces itself', () => calls.includes('Telemetry'))
    const [heartbeat] = intervals.mock.calls.findLast(call => call.arguments[1] === 10_000)!.arguments
    heartbeat()
    reply.open()
    await using _ = await starting
    await until('it receives', () => calls.includes('ReceiveMessage'))
    assert.ok(!calls.includes('Heartbeat'), calls.join())
    heartbeat()
    await until('a later heartbeat is sent', () => calls.includes('Heartbeat'))
  })

  const tooLong = Buffer.from([0, 4, 0, 0, 0])
  for (const [what, bytes, message] of [
    ['is too long', tooLong, /has more than 67108864 bytes/],
    ['is compressed', Buffer.from([1, 0, 0, 0, 0]), /compressed gRPC message/],
    ['is malformed', framed(Buffer.from([10, 200])), /is malformed/],
    ['has no status', Buffer.alloc(0), /sent no status/],
    ['has more messages than were asked for', delivery(['a', 'b']), /sent 2 messages for 1/]
  ] as const) {
    it(`fails a receive whose response ${what}`, async () => {
      const topic = what.replaceAll(' ', '-')
      await using scene = await scripted(topic)
      scene.grpc.onReceive = ({ respond }) => respond(bytes)
      await using consumer = await startSimple(scene.proxy, topic, allow(message))
      await assert.rejects(consumer.receive(), { code: 'RMQ_PROTOCOL', message })
    })
  }
})
