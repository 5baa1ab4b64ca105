/** POP consumers on a broker that counts an attempt for a message that is handed back, and on Apache's proxy. */
import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { describe, it } from 'node:test'
import { PushConsumer, SimpleConsumer, decodeRecord, encodeRecord, startGateway } from '../../../ts/index.js'
import type { NativeFrame } from '../../../ts/native.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { allow, allowInFile } from '../../support/background-errors.js'
import { FakeCluster, reply } from '../../support/fakes/fake-server.js'
import { recordsAt } from '../../support/fakes/records.js'
import { worker } from '../../support/gateway-worker.js'
import { until } from '../../support/until.js'

// A fake broker has no settings of groups.
allowInFile(/reading the group's/)

const [V5_4_0, V5_5_0] = [493, 513]
/** A held message is renewed after half of this, which is later than it would be handed back. */
const INVISIBLE_TIME_MS = 5_000

const timesOf = ({ extFields }: NativeFrame) => ({
  popTime: String(Date.now()),
  invisibleTime: extFields['invisibleTime']!,
  reviveQid: '0'
})

/** A broker that holds long polls for the topic `T` whatever happens, as Apache's does. */
async function brokerOf(version: number) {
  const cluster = await FakeCluster.start('a')
  const held: { request: NativeFrame; socket: Socket }[] = []
  const changes: NativeFrame[] = []
  cluster.scripts.set(RequestCode.POP_MESSAGE, (request, socket) => {
    const { pollTime, topic } = request.extFields
    if (pollTime === '0') socket.write(reply(request, { version, code: ResponseCode.POLLING_TIMEOUT }))
    else if (topic === 'T') held.push({ request, socket })
  })
  cluster.scripts.set(RequestCode.CHANGE_MESSAGE_INVISIBLETIME, (request, socket) => {
    changes.push(request)
    socket.write(reply(request, { version, extFields: timesOf(request) }))
  })
  return {
    options: { namesrvAddr: cluster.nameServerAddress },
    changes,
    untilPolled: () => until('a pop waits', () => held.length > 0),
    untilCancelled: () => until('it is cancelled', () => cluster.requests.some(each => each.extFields['endsHeld'])),
    /** Responds to the waiting pop with a job. Returns what the consumer then does with it. */
    async deliver(): Promise<'renews' | 'hands back'> {
      const { request, socket } = held.shift()!
      const body = encodeRecord({ ...decodeRecord(recordsAt([0])), topic: 'T', queueId: 0, reconsumeTimes: 0 })
      socket.write(reply(request, { version, body, extFields: { ...timesOf(request), startOffsetInfo: '0 0 0' } }))
      const { extFields } = await until('its invisible time is changed', () => changes[0])
      return extFields['suspend'] === 'true' ? 'hands back' : 'renews'
    },
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose]()
  }
}

async function startWorker(broker: Awaited<ReturnType<typeof brokerOf>>) {
  const jobs = { ran: 0 }
  const consumer = new PushConsumer({
    ...broker.options,
    consumerGroup: 'workers',
    consumeMode: 'POP',
    invisibleTimeMs: INVISIBLE_TIME_MS
  })
  consumer.subscribe('T', '*', () => void jobs.ran++)
  await consumer.start()
  await broker.untilPolled()
  return { consumer, jobs, [Symbol.asyncDispose]: () => consumer.shutdown() }
}

describe('a job that arrives when nobody can take it', { concurrency: true }, () => {
  it('is handed back to a broker of 5.5', async () => {
    await using broker = await brokerOf(V5_5_0)
    await using started = await startWorker(broker)
    started.consumer.pause()
    assert.equal(await broker.deliver(), 'hands back')
  })

  it('waits in a paused worker of an older broker, and runs after resume()', async () => {
    await using broker = await brokerOf(V5_4_0)
    await using started = await startWorker(broker)
    started.consumer.pause()
    started.consumer.suspend()
    assert.equal(await broker.deliver(), 'renews')
    assert.equal(started.jobs.ran, 0)
    started.consumer.resume()
    await until('it has run', () => started.jobs.ran === 1)
  })

  for (const [reason, leave] of [
    ['shuts down', (consumer: PushConsumer) => consumer.shutdown()],
    ['unsubscribes', (consumer: PushConsumer) => consumer.unsubscribe('T')]
  ] as const) {
    it(`is handed back to an older broker when its worker ${reason}`, async () => {
      await using broker = await brokerOf(V5_4_0)
      await using started = await startWorker(broker)
      started.consumer.pause()
      await broker.deliver()
      await leave(started.consumer)
      await until('it is handed back', () => broker.changes.some(({ extFields }) => extFields['suspend'] === 'true'))
      assert.equal(started.jobs.ran, 0)
    })
  }

  it("waits for a SimpleConsumer's next receive() on an older broker", async () => {
    await using broker = await brokerOf(V5_4_0)
    await using consumer = new SimpleConsumer({
      ...broker.options,
      consumerGroup: 'workers',
      invisibleTimeMs: INVISIBLE_TIME_MS
    })
    consumer.subscribe('T')
    await consumer.start()
    const caller = new AbortController()
    const aborted = assert.rejects(consumer.receive({ signal: caller.signal }), { code: 'RMQ_ABORTED' })
    await broker.untilPolled()
    caller.abort()
    await aborted
    assert.equal(await broker.deliver(), 'renews')
    assert.equal((await consumer.receive()).length, 1)
  })

  it("waits for a gateway's next caller on an older broker", async () => {
    await using broker = await brokerOf(V5_4_0)
    await using gateway = await startGateway(broker.options)
    const caller = worker(gateway, 'T', 'callers')
    const leaving = new AbortController()
    const aborted = assert.rejects(caller.poll(`invisibleTimeMs=${INVISIBLE_TIME_MS}`, leaving.signal))
    await broker.untilPolled()
    leaving.abort()
    await aborted
    await broker.untilCancelled()
    assert.equal(await broker.deliver(), 'renews')
    assert.equal((await caller.next()).attempt, 1)
  })
})

describe('a replay that a master of an earlier release has revived', () => {
  it('is acknowledged in the topic of its revival, unlike the other replays of its response', async () => {
    await using cluster = await FakeCluster.start('a')
    const acks: { r: string }[] = []
    const replay = { ...decodeRecord(recordsAt([0])), topic: '%RETRY%workers', queueId: 0, reconsumeTimes: 0 }
    const popTime = String(Date.now())
    const records = [encodeRecord({ ...replay, properties: `POP_CK\u00010 ${popTime} 60000 999 1 a 0 0\u0002` })]
    records.push(encodeRecord(replay))
    cluster.scripts.set(RequestCode.POP_MESSAGE, (request, socket) => {
      const { topic, maxMsgNums, pollTime } = request.extFields
      if (topic === replay.topic && maxMsgNums !== '0' && records.length > 0) {
        const extFields = { popTime, invisibleTime: '60000', reviveQid: '999', startOffsetInfo: '1 0 0;1 0 0' }
        socket.write(reply(request, { version: V5_5_0, body: Buffer.concat(records.splice(0)), extFields }))
      } else if (pollTime === '0') socket.write(reply(request, { code: ResponseCode.POLLING_TIMEOUT }))
    })
    cluster.scripts.set(RequestCode.BATCH_ACK_MESSAGE, (request, socket) => {
      acks.push(...JSON.parse(String(request.body)).acks)
      socket.write(reply(request, {}))
    })
    await using consumer = new SimpleConsumer({
      namesrvAddr: cluster.nameServerAddress,
      consumerGroup: 'workers',
      invisibleTimeMs: 60_000
    })
    consumer.subscribe('T')
    await consumer.start()
    for (const message of await consumer.receive({ maxMessages: 2 })) await consumer.ack(message)
    assert.deepEqual(
      acks.map(({ r }) => r),
      ['1', '0']
    )
  })
})

describe("a pop at a port of Apache's proxy that has no gRPC", () => {
  const reason = /Apache's proxy, .* this port does not speak gRPC; set enableRemotingLocalProxyGrpc/
  for (const [what, refusal] of [
    ['with', { remark: 'Cannot invoke "Integer.intValue()" because "PullMessageRequestHeader.getSysFlag()" is null' }],
    ['without', { extFields: { MSG_REGION: '' } }]
  ] as const) {
    it(`fails for good if it is refused ${what} the text of the exception`, async () => {
      await using proxy = await FakeCluster.start('a')
      proxy.scripts.set(RequestCode.POP_MESSAGE, (request, socket) =>
        socket.write(reply(request, { code: ResponseCode.SYSTEM_ERROR, ...refusal }))
      )
      const options = { namesrvAddr: proxy.nameServerAddress, mqClientApiTimeout: 500, onError: allow(reason) }
      await using consumer = new SimpleConsumer({ ...options, consumerGroup: 'workers' })
      consumer.subscribe('T')
      await assert.rejects(consumer.start(), { code: 'RMQ_NOT_SUPPORTED', message: reason })

      await using gateway = await startGateway(options)
      const { body } = await worker(gateway, 'T', 'callers').poll()
      assert.equal(body.code, 'not-supported')
      assert.match(body.detail, /proxy serves receives only over gRPC/)
    })
  }
})
