/** The retries of a topic are deleted with it, although they wait among those of the group's other topics. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { MessageExt, ServerOptions } from '../../../ts/index.js'
import { MessageQueue, startCluster, startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { NOT_FOUND, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { succeeds } from '../../support/cli.js'
import { TestConsumer, gateway, startAdmin, startProducer } from '../../support/clients/clients.js'
import { GrpcClient } from '../../support/clients/grpc.js'
import { LONG_MS } from '../../support/clients/pulling.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { request } from '../../support/servers/replica-groups.js'
import { DAY_MS, SHORT_LOG, bodiesOf, createTopic, fillLogFile } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'

allowInFile(NOT_FOUND, OUTAGE)

const [group, retryTopic] = ['billing', '%RETRY%billing']
const SECOND = { delayLevel: 1 }

/** An `Admin`, and a group whose members have all left. */
async function clientsOf(server: { nameServerAddress: string }) {
  const admin = await startAdmin(server, { mqClientApiTimeout: LONG_MS })
  /** Publishes a message, and returns it as a consumer has it. */
  async function publish(topic: string, body: string): Promise<MessageExt> {
    await admin.messages.publish({ topic, body, keys: body.replaceAll(' ', '-') })
    return until('it can be read', async () => {
      for await (const message of admin.messages.read(topic)) if (String(message.body) === body) return message
      return undefined
    })
  }
  /** As a pull consumer does with a message that has failed, before it commits. */
  async function sendBack(message: MessageExt, delay: { delayLevel: number; delayMs?: number }): Promise<void> {
    const { brokerDatas } = await admin.topics.route(message.topic)
    const fields = { group, offset: message.commitLogOffset, maxReconsumeTimes: 9, ...delay }
    const texts = Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, String(value)]))
    await request(brokerDatas[0]!.brokerAddrs.get(0)!, RequestCode.CONSUMER_SEND_MSG_BACK, texts)
  }
  async function fail(topic: string, body: string, delay: Parameters<typeof sendBack>[1] = SECOND): Promise<void> {
    const message = await publish(topic, body)
    await sendBack(message, delay)
    await admin.offsets.set(group, new MessageQueue(topic, message.brokerName, 0), message.queueOffset.add(1))
  }
  return {
    admin,
    publish,
    sendBack,
    fail,
    lag: async () => Number((await admin.groups.lag(group)).lag),
    async recreate(topic: string) {
      await admin.topics.delete(topic)
      await createTopic(admin, topic)
    },
    [Symbol.asyncDispose]: () => admin.shutdown()
  }
}

/** A broker with a virtual clock, the topics `Gone` and `Kept`, and the group. */
async function setUp(options: ServerOptions = {}) {
  const config = { channelExpiredTimeout: 400 * DAY_MS, ...options.config }
  const server = await startServer({ ...options, clock: 'virtual', config })
  const t = await clientsOf(server)
  await t.admin.apply({ groups: { [group]: {} } })
  const existing = await t.admin.topics.list()
  for (const topic of ['Gone', 'Kept']) if (!existing.includes(topic)) await createTopic(t.admin, topic)
  return {
    ...t,
    server,
    /** Lets time pass until a retry is in the retry topic. */
    untilDue: (body: string) =>
      until(`${body} is due`, async () => {
        server.clock.advance('1s')
        return (await bodiesOf(t.admin, retryTopic)).includes(body)
      }),
    async [Symbol.asyncDispose]() {
      await t.admin.shutdown()
      await server.shutdown()
    }
  }
}

type Scene = Awaited<ReturnType<typeof setUp>>

/** Leaves the retries `kept` and `new`, and before and between them four of the deleted topic. */
async function deleteAmongRetries(t: Scene): Promise<void> {
  await t.fail('Gone', 'first')
  await t.fail('Kept', 'kept')
  await t.fail('Gone', 'between')
  await t.untilDue('between')
  await t.fail('Gone', 'in a level')
  await t.fail('Gone', 'in a timer', { delayLevel: 1, delayMs: 2_000 })
  await t.recreate('Gone')
  await t.fail('Gone', 'new', { delayLevel: 1, delayMs: 5_000 })
  await t.untilDue('new')
}

/** What the broker shows after {@link deleteAmongRetries}. */
async function assertGone(t: Scene): Promise<void> {
  assert.equal(await t.lag(), 2)
  assert.deepEqual(await bodiesOf(t.admin, retryTopic), ['kept', 'new'])
  const states = async (key: string) =>
    (await t.admin.messages.status('Gone', { key }, { group })).map(({ state }) => state)
  assert.deepEqual(await states('new'), ['retrying'])
  for (const key of ['first', 'in-a-timer']) assert.ok(!(await states(key)).includes('retrying'), key)
  const page = await (await fetch(`http://${t.server.metricsAddress}/metrics`)).text()
  assert.equal(/^rocketmq_consumer_lag_messages\{.*topic="%RETRY%billing".*\} (\d+)$/m.exec(page)?.[1], '2')
}

async function receivedBy(server: { nameServerAddress: string }, consumeMode: 'PULL' | 'POP', last: string) {
  await using member = await TestConsumer.start(server, { consumerGroup: group, topic: 'Gone', consumeMode })
  await until(`${last} arrives`, () => member.bodies.includes(last))
  await using t = await clientsOf(server)
  await until('nothing else waits', async () => (await t.lag()) === 0)
  return member.bodies
}

describe('the retries of a deleted topic', { concurrency: true }, () => {
  for (const consumeMode of ['PULL', 'POP'] as const) {
    it(`reach no ${consumeMode} consumer, unlike those of other topics and of the new one`, async () => {
      await using t = await setUp()
      await deleteAmongRetries(t)
      assert.deepEqual(await receivedBy(t.server, consumeMode, 'new'), ['kept', 'new'])
    })
  }

  it('reach no gRPC consumer, and become no dead letters', async () => {
    await using t = await setUp({ grpcPort: 0 })
    await t.fail('Gone', 'old')
    await t.fail('Kept', 'kept')
    await t.untilDue('kept')
    await t.admin.topics.delete('Gone')
    using client = new GrpcClient(t.server.grpcAddress!)
    const receiving = client.receive('Kept', group, { longPollingTimeout: { seconds: 15 } })
    const clock = setInterval(() => t.server.clock.advance('1s'), 100)
    assert.deepEqual((await receiving.finally(() => clearInterval(clock))).bodies, ['kept'])
    assert.equal(await t.admin.messages.countDeadLetters(group), 0)
  })

  it('are neither lag nor found, also after a restart and a rebuild', async () => {
    using directory = new TemporaryDirectory()
    const options = { dataDir: directory.path, metricsPort: 0 }
    {
      await using t = await setUp(options)
      await deleteAmongRetries(t)
      const [retries] = (await t.admin.topics.stats(retryTopic)).queues
      await t.admin.offsets.set(group, retries!.queue, 0)
      await assertGone(t)
    }
    await succeeds(['store', 'rebuild', directory.path])
    await using t = await setUp(options)
    await assertGone(t)
  })

  it('include one that a consumer asks for after the deletion', async () => {
    await using t = await setUp()
    const running = await t.publish('Gone', 'running')
    await t.recreate('Gone')
    await t.sendBack(running, SECOND)
    await t.fail('Gone', 'new')
    await t.untilDue('new')
    assert.deepEqual(await bodiesOf(t.admin, retryTopic), ['new'])
  })

  it('stay away in the archive, after the log has lost the time of the deletion', async () => {
    await using t = await setUp({ config: SHORT_LOG })
    await t.admin.topics.update('Kept', { retentionMs: 90 * DAY_MS })
    await t.fail('Gone', 'old')
    await t.fail('Kept', 'kept')
    await t.untilDue('kept')
    await t.recreate('Gone')
    await using producer = await startProducer(t.server)
    // The first round forgets what it can, and the second shows that it has ended.
    for (let round = 0; round < 2; round++) {
      const { messageQueue, queueOffset } = await producer.send({ topic: 'Filler', body: 'marker' })
      await fillLogFile(producer)
      await until('the log has lost the marker', async () => {
        t.server.clock.advance('10s')
        return (await t.admin.offsets.min(messageQueue)).gt(queueOffset)
      })
    }
    assert.deepEqual(await bodiesOf(t.admin, retryTopic), ['kept'])
  })

  for (const hasSuccessor of [false, true]) {
    it(`include that of a POP job which fails after the deletion${hasSuccessor ? ', at the offset of a new job' : ''}`, async () => {
      await using t = await setUp()
      const [calls, errors, mayFail] = [[] as string[], [] as string[], gateway()]
      await using worker = await TestConsumer.start(t.server, {
        topic: 'Gone',
        consumerGroup: group,
        consumeMode: 'POP',
        onError: ({ message }) => errors.push(message),
        async listener([job]) {
          calls.push(String(job!.body))
          if (String(job!.body) !== 'old') return
          await mayFail.passed
          throw new Error('planned failure')
        }
      })
      await t.publish('Gone', 'old')
      await until('the job runs', () => calls.length === 1)
      await t.recreate('Gone')
      if (hasSuccessor) await t.publish('Gone', 'new')
      await until('the new job has run', () => calls.length === (hasSuccessor ? 2 : 1))
      mayFail.open()
      await until('its retry is refused', () => errors.some(text => text.includes('was deleted and created again')))
      await until('nothing is in flight', async () => (await t.lag()) === 0)
      await worker.consumer.shutdown()
      assert.deepEqual(calls, hasSuccessor ? ['old', 'new'] : ['old'])
    })
  }

  it('stay with clearRetryTopicWhenDeleteTopic=false', async () => {
    await using t = await setUp({ config: { clearRetryTopicWhenDeleteTopic: false } })
    await t.fail('Gone', 'old')
    await t.recreate('Gone')
    await t.untilDue('old')
  })

  it('stay away after a failover', async () => {
    await using cluster = await startCluster()
    await using t = await clientsOf(cluster)
    await t.admin.groups.create(group)
    await createTopic(t.admin, 'Gone')
    await t.fail('Gone', 'old')
    await until('it is due', async () => (await bodiesOf(t.admin, retryTopic)).includes('old'))
    await t.recreate('Gone')
    await t.fail('Gone', 'new')
    const master = await cluster.master()
    master.isolate()
    await master.stop()
    await cluster.master()
    // The failover may repeat the commit, and so the new message.
    assert.deepEqual([...new Set(await receivedBy(cluster, 'PULL', 'new'))], ['new'])
  })
})
