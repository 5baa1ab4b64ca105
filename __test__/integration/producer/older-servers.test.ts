/** Clients on servers that behave as Apache's 4.x and the hosted services do. */
import assert from 'node:assert/strict'
import { pipeline } from 'node:stream/promises'
import { describe, it } from 'node:test'
import { Admin, NotSupportedError, Producer, type ProducerOptions } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { timers } from '../../../ts/timers.js'
import { allow } from '../../support/background-errors.js'
import { FakeCluster, FakeServer, knows, reply, stored } from '../../support/fakes/fake-server.js'
import { until } from '../../support/until.js'

const V4_8_0 = 373
const V4_9_7 = 407
const V5_5_0 = 513
const MESSAGE = { topic: 'T', body: 'b' }

async function producerOf(cluster: FakeCluster, options: Partial<ProducerOptions> = {}): Promise<Producer> {
  const producer = new Producer({ namesrvAddr: cluster.nameServerAddress, producerGroup: 'g', ...options })
  await producer.start()
  return producer
}

describe("Apache's 5.5.1 with authorization, which refuses a request that it has no rule for", () => {
  const refusal = { code: 16, remark: 'authorization context is empty.' }

  it('counts as not supporting that request', async () => {
    await using broker = await FakeServer.start((request, socket) => socket.write(reply(request, refusal)))
    await using nameServer = await FakeServer.start((request, socket) =>
      socket.write(knows(['a', broker.address])(request))
    )
    await using admin = new Admin({ namesrvAddr: nameServer.address })
    await admin.start()
    await assert.rejects(admin.brokers.haStatus(broker.address), NotSupportedError)
  })

  it('passes the check of health, whose heartbeat has no group', async () => {
    await using cluster = await FakeCluster.start('a')
    cluster.scripts.set(RequestCode.HEART_BEAT, (request, socket) => {
      const hasGroup = String(request.body).includes('groupName')
      socket.write(reply(request, hasGroup ? {} : refusal))
    })
    await using producer = await producerOf(cluster, { topics: ['T'] })
    assert.equal((await producer.health()).healthy, true)
  })
})

describe('a request that an old server would never respond to', () => {
  it('is not sent, and delays no message', async () => {
    await using cluster = await FakeCluster.start('a')
    for (const code of [RequestCode.HEART_BEAT, RequestCode.UNREGISTER_CLIENT]) {
      cluster.scripts.set(code, (request, socket) => socket.write(reply(request, { version: V4_8_0 })))
    }
    cluster.scripts.set(RequestCode.GET_TOPIC_CONFIG, () => undefined)
    await using producer = await producerOf(cluster, { sendMsgTimeout: 20_000, onError: allow(/priority is ignored/) })
    await Promise.all([producer.send({ ...MESSAGE, priority: 1 }), producer.send(MESSAGE)])
    assert.ok(cluster.requests.every(({ code }) => code !== RequestCode.GET_TOPIC_CONFIG))
  })

  it('is sent once the broker has been upgraded', async () => {
    let version = V4_8_0
    const codes: number[] = []
    await using broker = await FakeServer.start((request, socket) => {
      codes.push(request.code)
      socket.write(reply(request, { version, body: Buffer.from('{}') }))
    })
    await using nameServer = await FakeServer.start((request, socket) =>
      socket.write(knows(['a', broker.address])(request))
    )
    await using admin = new Admin({ namesrvAddr: nameServer.address })
    await admin.start()
    await assert.rejects(admin.brokers.haStatus(broker.address), NotSupportedError)
    assert.equal(codes.join(), `${RequestCode.UNREGISTER_CLIENT}`)
    version = V5_5_0
    for (const socket of broker.sockets) socket.destroy()
    await until('the request arrives', async () => {
      await Promise.allSettled([admin.brokers.haStatus(broker.address)])
      return codes.includes(RequestCode.GET_BROKER_HA_STATUS)
    })
  })

  for (const [version, consumerVersion] of [
    [V4_8_0, V5_5_0],
    [V5_5_0, V4_8_0]
  ] as const) {
    it(`depends on the broker's version ${version}, not on that of a consumer whose response it passes on`, async () => {
      const codes: number[] = []
      await using broker = await FakeServer.start((request, socket) => {
        codes.push(request.code)
        const isOfConsumer = request.code === RequestCode.GET_CONSUMER_RUNNING_INFO
        socket.write(reply(request, { version: isOfConsumer ? consumerVersion : version, body: Buffer.from('{}') }))
      })
      await using nameServer = await FakeServer.start((request, socket) =>
        socket.write(knows(['a', broker.address])(request))
      )
      await using admin = new Admin({ namesrvAddr: nameServer.address })
      await admin.start()
      await admin.clients.consumer('g', 'member')
      await Promise.allSettled([admin.brokers.haStatus(broker.address)])
      assert.equal(codes.includes(RequestCode.GET_BROKER_HA_STATUS), version === V5_5_0)
    })
  }

  it('is not sent to a name server of 4.9 either', async () => {
    const codes: number[] = []
    await using nameServer = await FakeServer.start((request, socket) => {
      codes.push(request.code)
      if (request.code < 1_000) socket.write(knows()({ ...request, version: V4_9_7 }))
    })
    await using admin = new Admin({ namesrvAddr: nameServer.address, mqClientApiTimeout: 20_000 })
    await admin.start()
    await assert.rejects(admin.peers.list(), NotSupportedError)
    assert.ok(codes.every(code => code < 1_000))
  })
})

describe('a producer', () => {
  it('takes the AclException of plain_acl.yml for a denial, which has stored nothing', async () => {
    await using cluster = await FakeCluster.start('a')
    const remark = 'org.apache.rocketmq.acl.common.AclException: No default permission for topic:T, at Plain.check'
    cluster.onSend = ({ request, socket }) => socket.write(reply(request, { code: 1, remark }))
    await using producer = await producerOf(cluster, { credentials: { accessKey: 'shop', secretKey: 'its-secret' } })
    await assert.rejects(producer.send(MESSAGE), { responseCode: 16, mayBeStored: false, message: /access key "shop"/ })
  })

  it("slows a stream and a list down at a hosted service's rate limit", async () => {
    await using cluster = await FakeCluster.start('a')
    cluster.onSend = ({ request, socket }, count) =>
      socket.write(count % 4 < 3 ? reply(request, { code: 215 }) : stored(request))
    await using producer = await producerOf(cluster, { retryTimesWhenSendFailed: 0, sendMsgTimeout: 20_000 })
    await pipeline([MESSAGE, MESSAGE, MESSAGE], producer.asWritable())
    assert.equal((await producer.sendBatch([MESSAGE, MESSAGE])).length, 2)
  })

  it('repeats a send that a former master has refused late', async t => {
    await using cluster = await FakeCluster.start('a')
    const refusal = { code: 14, remark: 'this replica of broker a is not its master now' }
    const { now } = timers
    cluster.onSend = ({ request, socket }, count) => {
      if (count > 1) return void socket.write(stored(request))
      // The refusal takes 25 of the send's 60 seconds.
      t.mock.method(timers, 'now', () => now() + 25_000)
      socket.write(reply(request, refusal))
    }
    await using producer = await producerOf(cluster, { sendMsgTimeout: 60_000 })
    assert.equal((await producer.send(MESSAGE)).sendStatus, 'SEND_OK')
  })

  it('starts no repeat of a refused send that its timeout would cut off', async () => {
    await using cluster = await FakeCluster.start('a')
    // The second refusal comes after about 2.2 s, and a third would come too late.
    cluster.onSend = ({ request, socket }) => void setTimeout(() => socket.write(reply(request, { code: 14 })), 1_100)
    await using producer = await producerOf(cluster, { sendMsgTimeout: 3_000 })
    await assert.rejects(producer.send(MESSAGE), { responseCode: 14, mayBeStored: false })
  })
})
