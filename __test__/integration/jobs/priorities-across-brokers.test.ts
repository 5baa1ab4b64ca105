/** A POP worker whose priority topic is on several brokers. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import type { Cluster, MessageExt, Producer, PushConsumerOptions, RPCHook } from '../../../ts/index.js'
import { Admin, Message, PushConsumer, SimpleConsumer, startCluster } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

describe('jobs on two brokers', () => {
  let cluster: Cluster
  let admin: Admin
  let producer: Producer
  let topics = 0
  before(async () => {
    cluster = await startCluster({ replicaGroups: 2 })
    admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
    await admin.start()
    producer = await startProducer(cluster, { sendMsgTimeout: 15_000 })
  })
  after(async () => {
    for (const each of [producer, admin, cluster]) await each.shutdown()
  })

  /** The body of each job is the number of its broker, and its priority. */
  async function setUp(type = 'PRIORITY') {
    const topic = `Jobs${++topics}`
    await admin.topics.create(topic, { readQueueNums: 4, writeQueueNums: 4, attributes: { 'message.type': type } })
    await until('both have it', async () => (await admin.topics.route(topic)).queueDatas.length === 2)
    const queues = await producer.fetchPublishMessageQueues(topic)
    const options = {
      namesrvAddr: cluster.nameServerAddress,
      consumerGroup: topic,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
    } as const
    const ran: string[] = []
    async function add(broker: number, priority: number, count: number): Promise<void> {
      const jobs = Array.from({ length: count }, () => new Message({ topic, body: `${broker}${priority}` }))
      await producer.sendBatch(jobs, { messageQueue: queues[4 * broker + priority]! })
    }
    async function work(more: Partial<PushConsumerOptions>, job = (): unknown => undefined): Promise<PushConsumer> {
      const worker = new PushConsumer({ ...options, consumeMode: 'POP', consumeThreadMax: 1, ...more })
      worker.subscribe(topic, '*', async ({ body }: MessageExt) => {
        ran.push(String(body))
        await job()
      })
      await worker.start()
      return worker
    }
    return { topic, options, ran, add, work, priorities: () => ran.map(body => body[1]).join('') }
  }

  for (const consumeThreadMax of [1, 8]) {
    it(`start in the order of their priorities with ${consumeThreadMax} workers`, async () => {
      const { ran, add, work, priorities } = await setUp()
      await Promise.all([add(0, 3, 2), add(1, 2, 20), add(0, 1, 10), add(0, 0, 10), add(1, 0, 10)])
      await using _ = await work({ consumeThreadMax })
      await until('all have run', () => ran.length === 52)
      assert.match(priorities(), /^3+2+1+0+$/)
    })
  }

  it('of equal priority take turns', async () => {
    const { ran, add, work } = await setUp()
    await Promise.all([add(0, 2, 20), add(1, 2, 20)])
    await using _ = await work({})
    await until('half have run', () => ran.length >= 20)
    assert.ok(['02', '12'].every(body => ran.slice(0, 20).filter(each => each === body).length >= 5))
  })

  it('overtake a backlog when they arrive at the other broker, but only if they are more urgent', async () => {
    const { ran, add, work, priorities } = await setUp()
    await add(0, 1, 2_000)
    await using _ = await work({}, () => pause(10))
    await until('the backlog is being drained', () => ran.length > 3)
    for (const priority of [0, 3]) {
      await add(1, priority, 5)
      const count = ran.length
      await until('more have run', () => ran.length > count + 10)
    }
    await until('the urgent ones have run', () => priorities().includes('33333'), { timeoutMs: 10_000 })
    assert.match(priorities(), /^1+33333/)
  })

  it('are found by a receive() that does not wait', async () => {
    const { topic, options, add } = await setUp()
    await Promise.all([add(0, 0, 3), add(1, 2, 3)])
    await using consumer = new SimpleConsumer(options)
    consumer.subscribe(topic, '*')
    await consumer.start()
    const bodies: string[] = []
    for (let count = 0; count < 6; count++) {
      // The offers become outdated meanwhile.
      await pause(100)
      bodies.push(...(await consumer.receive({ maxMessages: 1, waitMs: 0 })).map(({ body }) => String(body)))
    }
    assert.deepEqual(bodies, ['12', '12', '12', '00', '00', '00'])
  })

  it('without priorities need no requests for offers', async () => {
    const { topic, ran, add, work } = await setUp('NORMAL')
    await Promise.all([add(0, 3, 10), add(1, 0, 10)])
    let probes = 0
    const rpcHook: RPCHook = {
      doBeforeRequest(_address, { code, extFields = {} }) {
        const isProbe = Number(extFields['maxMsgNums']) === 0 && !extFields['endsHeld']
        if (code === RequestCode.POP_MESSAGE && extFields['topic'] === topic && isProbe) probes++
      },
      doAfterResponse() {}
    }
    await using _ = await work({ rpcHook }, () => pause(30))
    await until('all have run', () => ran.length === 20)
    assert.equal(probes, 2)
  })
})
