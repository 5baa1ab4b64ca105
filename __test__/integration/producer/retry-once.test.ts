/** The producer's own retries store no second copy. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Admin, type ServerOptions, TransactionProducer, startCluster, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { numbered, startProducer } from '../../support/clients/clients.js'
import { bodiesIn, storedIn } from '../../support/clients/stored.js'
import { freePorts } from '../../support/ports.js'
import { until } from '../../support/until.js'
import { LossyProxy } from '../helpers/lossy-proxy.js'

allowInFile(OUTAGE)

const topic = 'Orders'
/** A heartbeat that times out would close the silent connection before the proxy does. */
const PATIENT = { sendMsgTimeout: 30_000, mqClientApiTimeout: 30_000 }
const SMALL_FILES = { mappedFileSizeCommitLog: 8 << 20, maxHashSlotNum: 100, maxIndexNum: 1_000 }

async function setUp(options: ServerOptions = {}) {
  const proxy = await new LossyProxy().listen()
  const dataDir = mkdtempSync(join(tmpdir(), 'rocketmq-retry-'))
  const config = { ...SMALL_FILES, advertisedPort: proxy.port, recallMessageEnable: true, ...options.config }
  const ports = await freePorts()
  proxy.target = ports.port
  const start = () => startServer({ ...options, ...ports, dataDir, config })
  let server = await start()
  const namesrvAddr = server.nameServerAddress
  const admin = new Admin({ namesrvAddr, instanceName: `admin-${proxy.port}` })
  await admin.start()
  await admin.topics.create(topic)
  return {
    proxy,
    admin,
    server,
    async restart() {
      await server.shutdown()
      server = await start()
    },
    async [Symbol.asyncDispose]() {
      for (const each of [admin, server]) await each.shutdown()
      proxy[Symbol.dispose]()
      rmSync(dataDir, { recursive: true })
    }
  }
}

describe('a send whose response is lost', { concurrency: 3 }, () => {
  it('is stored once, and gets the position of that copy', async () => {
    await using setup = await setUp()
    await using producer = await startProducer(setup.server, PATIENT)
    setup.proxy.loseResponse('lost')
    const result = await producer.send({ topic, body: 'lost' })
    const stored = await storedIn(setup.admin, topic)
    assert.deepEqual(
      stored.map(each => [each.msgId, each.queueId, each.queueOffset.toNumber(), each.offsetMsgId]),
      [[result.msgId, result.messageQueue.queueId, result.queueOffset.toNumber(), result.offsetMsgId]]
    )
    assert.deepEqual([setup.proxy.broken, result.duplicate], [1, false])
  })

  it('is stored once in a batch, also an automatic one', async () => {
    await using setup = await setUp()
    await using producer = await startProducer(setup.server, { ...PATIENT, autoBatch: true })
    const messages = numbered('lost', 6).map(body => ({ topic, body }))
    setup.proxy.loseResponse('lost')
    const results = await producer.sendBatch(messages.slice(0, 3))
    setup.proxy.loseResponse('lost')
    results.push(...(await Promise.all(messages.slice(3).map(message => producer.send(message)))))
    const stored = await storedIn(setup.admin, topic)
    assert.deepEqual(
      stored.map(each => `${each.msgId} ${each.queueId} ${each.queueOffset}`).toSorted(),
      results.map(each => `${each.msgId} ${each.messageQueue.queueId} ${each.queueOffset}`).toSorted()
    )
    assert.equal(setup.proxy.broken, 2)
  })

  it('makes a list wait for the quota that its own first request has used up', async () => {
    await using setup = await setUp()
    await setup.admin.quotas.set({ topic }, { sendMessagesPerSecond: 5 })
    await using producer = await startProducer(setup.server, { ...PATIENT, retryTimesWhenSendFailed: 1 })
    const bodies = numbered('lost', 20)
    const [queue] = await producer.fetchPublishMessageQueues(topic)
    setup.proxy.loseResponse('lost')
    await producer.sendBatch(
      bodies.map(body => ({ topic, body })),
      { messageQueue: queue! }
    )
    assert.deepEqual(await bodiesIn(setup.admin, topic), bodies)
    assert.equal(setup.proxy.broken, 1)
  })

  it('is found behind more of the log than is read at a time, and after a restart', async () => {
    await using setup = await setUp()
    await using producer = await startProducer(setup.server, PATIENT)
    const plain = {
      ...PATIENT,
      producerGroup: 'other',
      instanceName: `other-${setup.proxy.port}`,
      compressMsgBodyOverHowmuch: 1 << 30
    }
    await using other = await startProducer(setup.server, plain)
    setup.proxy.loseResponse('lost', async () => {
      for (let sent = 0; sent < 40; sent++) await other.send({ topic: 'Filler', body: Buffer.alloc(1 << 20) })
      await setup.restart()
    })
    await producer.send({ topic, body: 'lost' })
    assert.deepEqual([await bodiesIn(setup.admin, topic), setup.proxy.broken], [['lost'], 1])
  })

  it('waits once if it is delayed, and can be recalled', async () => {
    await using setup = await setUp({ clock: 'virtual' })
    await using producer = await startProducer(setup.server, PATIENT)
    const delays = { level: { delayTimeLevel: 2 }, timer: { delayMs: 5_000 }, recalled: { delayMs: 5_000 } }
    for (const [body, delay] of Object.entries(delays)) {
      setup.proxy.loseResponse(body)
      const { recallHandle } = await producer.send({ topic, body, ...delay })
      if (body === 'recalled') await producer.recallMessage(topic, recallHandle!)
    }
    await producer.send({ topic, body: 'last', delayMs: 8_000 })
    setup.server.clock!.advance('10s')
    await until('the last is due', async () => (await bodiesIn(setup.admin, topic)).includes('last'))
    assert.deepEqual([await bodiesIn(setup.admin, topic), setup.proxy.broken], [['last', 'level', 'timer'], 3])
  })

  for (const [what, answer, isSenderLate] of [
    ['does not happen', undefined, false],
    ['gets UNKNOWN', 'UNKNOWN', false],
    ['gets UNKNOWN, and the next one commits before the sender does', 'UNKNOWN', true],
    ['gets ROLLBACK_MESSAGE', 'ROLLBACK_MESSAGE', false]
  ] as const) {
    it(`is committed once, if a check before the retry ${what}`, async () => {
      const config = {
        transactionCheckInterval: 100,
        transactionCheckMax: 1_000,
        transactionTimeOut: answer ? 100 : 1_500
      }
      await using setup = await setUp({ config })
      let [checks, isDone] = [0, false]
      const checkLocalTransaction = () => (checks++, isDone ? 'COMMIT_MESSAGE' : answer)
      const options = { namesrvAddr: setup.server.nameServerAddress, producerGroup: 'shop', topics: [topic] }
      const producers = ['a', 'b']
        .map(name => `${name}-${setup.proxy.port}`)
        .map(
          instanceName =>
            new TransactionProducer({
              ...options,
              ...PATIENT,
              instanceName,
              transactionListener: { checkLocalTransaction }
            })
        )
      await using sender = producers[0]!
      await using checker = producers[1]!
      await Promise.all([sender.start(), checker.start()])
      setup.proxy.loseResponse('lost', async () => void (answer && (await until('it is checked', () => checks > 0))))
      await sender.sendMessageInTransaction({ topic, body: 'lost' }, async () => {
        isDone = true
        if (isSenderLate) await until('a check commits', async () => (await bodiesIn(setup.admin, topic)).length > 0)
        return 'COMMIT_MESSAGE' as const
      })
      // The checker reaches this one after any half message that is left over.
      await sender.sendMessageInTransaction({ topic, body: 'last' }, () => 'UNKNOWN')
      await until('the last is checked', async () => (await bodiesIn(setup.admin, topic)).includes('last'))
      assert.deepEqual([await bodiesIn(setup.admin, topic), setup.proxy.broken], [['last', 'lost'], 1])
    })
  }
})

it('an original that arrives after its retry is not stored, even after a restart', async () => {
  await using setup = await setUp()
  await using producer = await startProducer(setup.server, PATIENT)
  setup.proxy.holdRequest('late')
  const { offsetMsgId } = await producer.send({ topic, body: 'late' })
  for (const restarts of [false, true]) {
    if (restarts) await setup.restart()
    const socket = connect({ host: '127.0.0.1', port: setup.proxy.target })
    socket.write(setup.proxy.held[0]!)
    for (let read = ''; !read.includes(offsetMsgId);) read += String(await once(socket, 'data'))
    socket.destroy()
  }
  assert.deepEqual(await bodiesIn(setup.admin, topic), ['late'])
})

it('failovers under load store nothing twice, in any of two replica groups', async () => {
  await using cluster = await startCluster({ replicaGroups: 2 })
  await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
  await admin.start()
  await admin.topics.create(topic)
  await using producer = await startProducer(cluster, PATIENT)
  const [sent, end] = [[] as string[], new AbortController()]
  const keepSending = async () => {
    while (!end.signal.aborted) await producer.send({ topic, body: sent[sent.push(String(sent.length)) - 1]! })
  }
  const senders = Promise.all(Array.from({ length: 32 }, keepSending))
  for (const fault of ['isolate', 'stop', 'isolate'] as const) {
    const master = await cluster.master()
    await master[fault]()
    await cluster.ready()
    await (fault === 'stop' ? master.restart() : master.reconnect())
    await cluster.ready()
  }
  end.abort()
  await senders
  assert.deepEqual(await bodiesIn(admin, topic), sent.toSorted())
})
