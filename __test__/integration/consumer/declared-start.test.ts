/** Where a declared group and a job queue start, in topics whose first messages are gone. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { MessageQueue, Producer, PushConsumerInit, Server } from '../../../ts/index.js'
import { Admin, PushConsumer, SimpleConsumer, startServer } from '../../../ts/index.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { numbered, startProducer } from '../../support/clients/clients.js'
import { KINDS, untilArrived } from '../../support/clients/consumer-kinds.js'
import { KillableRegistry } from '../../support/clients/killable.js'
import { topicWith } from '../../support/clients/pulling.js'
import { rawCommand } from '../../support/clients/raw-command.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { portOf, setUp } from '../../support/servers/group-setup.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const SENT = numbered('new', 8)
const OLD = numbered('old', 2)

describe('a declared group', { concurrency: 4 }, () => {
  let server: Server
  let producer: Producer
  let admin: Admin
  let directory: TemporaryDirectory
  before(async () => {
    server = await startServer({ clock: 'virtual' })
    producer = await startProducer(server)
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    directory = new TemporaryDirectory()
  })
  after(async () => {
    await Promise.all([producer.shutdown(), admin.shutdown()])
    await server.shutdown()
    directory[Symbol.dispose]()
  })

  const send = (topic: string, bodies = SENT) => Promise.all(bodies.map(body => producer.send({ topic, body })))
  const lagOf = async (group: string, topic?: string): Promise<number> =>
    (await admin.groups.lag(group, topic === undefined ? {} : { topic })).lag.toNumber()
  const optionsOf = (topic: string): PushConsumerInit => ({
    namesrvAddr: server.nameServerAddress,
    consumerGroup: topic,
    instanceName: topic,
    localOffsetStoreDir: directory.path
  })

  /** It has lost the first message of each queue, and has {@link OLD}. */
  async function oldTopic(topic: string): Promise<MessageQueue[]> {
    const queues = await topicWith(producer, topic, 2, numbered('purged', 2))
    server.clock.advance('2ms')
    await admin.topics.purge(topic, { before: server.clock.now })
    await send(topic, OLD)
    server.clock.advance('2ms')
    return queues
  }

  /** What the first member of a group gets, up to the expected messages. */
  async function firstMemberGets(topic: string, expected: string[], options: Partial<PushConsumerInit> = {}) {
    const received: string[] = []
    await using consumer = new PushConsumer({ ...optionsOf(topic), ...options })
    consumer.subscribe(topic, '*', ({ body }) => void received.push(`${body}`))
    await consumer.start()
    await until('they have arrived', () => expected.every(body => received.includes(body)))
    await consumer.shutdown()
    assert.deepEqual(received.toSorted(), expected.toSorted())
  }

  for (const [name, create] of Object.entries(KINDS).filter(([kind]) => kind !== 'broadcasting')) {
    for (const hasTopics of [true, false]) {
      it(`gets what was sent since then, and nothing older: ${name}, ${hasTopics ? 'with' : 'without'} topics`, async t => {
        const topic = `Declared_${name}_${hasTopics}`
        const queues = await oldTopic(topic)
        await admin.groups.create(topic, hasTopics ? { topics: [topic] } : {})
        await send(topic)
        assert.equal(await lagOf(topic, hasTopics ? undefined : topic), SENT.length)
        const subject = create(optionsOf(topic), new KillableRegistry())
        t.after(() => subject.consumer.shutdown())
        subject.subscribe(topic, queues)
        await subject.consumer.start()
        assert.deepEqual(await untilArrived(subject, SENT), SENT)
      })
    }
  }

  it('starts there in a young topic too', async () => {
    await topicWith(producer, 'Young', 2, OLD)
    server.clock.advance('2ms')
    await admin.groups.create('Young')
    await send('Young')
    await firstMemberGets('Young', SENT)
  })

  it('has offsets in topics and queues that are added later', async () => {
    await admin.groups.create('Later', { topics: ['Later', 'BySend'] })
    await admin.topics.create('Later', { readQueueNums: 1, writeQueueNums: 1 })
    await admin.topics.update('Later', { readQueueNums: 2, writeQueueNums: 2 })
    await send('BySend')
    assert.deepEqual(await admin.groups.topics('Later'), ['BySend', 'Later'])
    assert.equal(await lagOf('Later'), SENT.length)
  })

  it('stays where it is when it is declared again, or gets its topics later', async () => {
    await oldTopic('Again')
    await admin.apply({ groups: { Again: {} } })
    await send('Again')
    server.clock.advance('2ms')
    await admin.apply({ groups: { Again: { topics: ['Again'] } } })
    await admin.apply({ groups: { Again: { retryMaxTimes: 3 } } })
    assert.equal(await lagOf('Again'), SENT.length)
    await firstMemberGets('Again', SENT)
  })

  it('lets only its first member ask for the first message', async () => {
    const fromFirst = { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const
    await oldTopic('First')
    await admin.groups.create('First', { topics: ['First'] })
    await firstMemberGets('First', OLD, fromFirst)
    await send('First')
    await firstMemberGets('First', SENT, fromFirst)
  })

  it('lets its first member ask for a time', async () => {
    await oldTopic('Timed')
    await admin.groups.create('Timed', { topics: ['Timed'] })
    await firstMemberGets('Timed', OLD, { consumeFromWhere: 'CONSUME_FROM_TIMESTAMP', consumeTimestamp: 1 })
  })

  it('keeps a reset from before its first member', async () => {
    await oldTopic('Reset')
    await admin.groups.create('Reset', { topics: ['Reset'] })
    await admin.offsets.reset('Reset', 'Reset', 'end')
    await send('Reset')
    await firstMemberGets('Reset', SENT, { consumeMode: 'POP' })
  })

  it('has no offsets on the broker once its members keep their own', async () => {
    const offsetStore = { readOffset: () => undefined, persist: () => undefined }
    for (const [topic, options] of [
      ['Everyone', { messageModel: 'BROADCASTING' }],
      ['OwnStore', { offsetStore }]
    ] as const) {
      const [queue] = await oldTopic(topic)
      await admin.groups.create(topic, { topics: [topic] })
      await firstMemberGets(topic, [], options)
      const fields = { consumerGroup: topic, topic, queueId: `${queue!.queueId}`, setZeroIfNotFound: 'false' }
      const { code } = await rawCommand(portOf(server), RequestCode.QUERY_CONSUMER_OFFSET, fields)
      assert.equal(code, ResponseCode.QUERY_NOT_FOUND)
    }
  })

  for (const isDeclared of [false, true]) {
    it(`runs the jobs from before its first worker, as any job queue does: declared ${isDeclared}`, async () => {
      const topic = `Jobs_${isDeclared}`
      await oldTopic(topic)
      if (isDeclared) await admin.groups.create(topic, { topics: [topic] })
      await firstMemberGets(topic, OLD, { consumeMode: 'POP' })

      const consumerGroup = `${topic}_simple`
      if (isDeclared) await admin.groups.create(consumerGroup, { topics: [topic] })
      await using simple = new SimpleConsumer({ namesrvAddr: server.nameServerAddress, consumerGroup })
      simple.subscribe(topic)
      await simple.start()
      const received: string[] = []
      while (received.length < OLD.length) received.push(...(await simple.receive()).map(({ body }) => `${body}`))
      assert.deepEqual(received.toSorted(), OLD)
    })
  }
})

it("a group that Apache's tools have created starts there in an old queue, and at the first message of a young one", async () => {
  await using t = await setUp([], { clock: 'virtual' })
  await t.admin.apply({ topics: { Old: { queues: 1 }, Young: { queues: 1 } } })
  const sendToBoth = async (): Promise<void> => {
    for (const topic of ['Old', 'Young']) await t.producer.send({ topic, body: 'x' })
    t.server.clock.advance('2ms')
  }
  await sendToBoth()
  await t.admin.topics.purge('Old', { before: t.server.clock.now })
  await sendToBoth()
  await t.raw(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, Buffer.from('{"groupName":"java"}'))
  await sendToBoth()
  const startIn = async (topic: string): Promise<unknown> =>
    (await t.raw(RequestCode.QUERY_CONSUMER_OFFSET, { consumerGroup: 'java', topic, queueId: 0 })).extFields?.['offset']
  assert.deepEqual([await startIn('Old'), await startIn('Young')], ['2', '0'])
})

it('a master that gets an existing group later skips nothing that it has stored for that group', async () => {
  await using t = await setUp([])
  await t.admin.groups.create('g', { topics: ['Grown'] })
  const nameServers = [t.server.nameServerAddress]
  await using stack = new AsyncDisposableStack()
  stack.use(await startServer({ nameServers, config: { brokerName: 'added' } }))
  await until('it has registered', async () => (await t.admin.brokers.list()).length === 2)
  await t.admin.topics.create('Grown', {}, { brokers: ['added'] })
  await t.producer.send({ topic: 'Grown', body: 'waiting' })
  await t.admin.apply({ groups: { g: { topics: ['Grown'] } } })
  assert.equal((await t.admin.groups.lag('g')).lag.toNumber(), 1)
})
