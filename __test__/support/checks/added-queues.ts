/** A group is new to a topic, not to a queue: on two plain masters, `a` and `b`, of either kind. */
import assert from 'node:assert/strict'
import { after, before, it } from 'node:test'
import type { Admin, MessageQueue, OffsetStorage, Producer, PushConsumerInit } from '../../../ts/index.js'
import { LitePullConsumer, SimpleConsumer } from '../../../ts/index.js'
import { startAdmin, startProducer } from '../clients/clients.js'
import { KINDS, type Subject, push, untilArrived } from '../clients/consumer-kinds.js'
import { KillableRegistry } from '../clients/killable.js'
import { TemporaryDirectory } from '../owned.js'
import { until } from '../until.js'

export interface TwoMasters {
  readonly nameServerAddress: string
  /** After this, no broker starts a new group at the first message of these empty queues. */
  age(queues: readonly MessageQueue[], admin: Admin, producer: Producer): Promise<void>
}

function offsetsInMemory(): OffsetStorage {
  const stored = new Map<string, number>()
  return {
    readOffset: ({ key }) => stored.get(key),
    persist: offsets => offsets.forEach(({ messageQueue, offset }) => stored.set(messageQueue.key, offset.toNumber()))
  }
}

export async function start(
  subject: Subject,
  topic: string,
  queues: MessageQueue[]
): Promise<Subject & AsyncDisposable> {
  subject.subscribe(topic, queues)
  await subject.consumer.start()
  return { ...subject, [Symbol.asyncDispose]: () => subject.consumer.shutdown() }
}

/** Registers the tests, and returns their helpers for further ones. */
export function checkAddedQueues(masters: () => TwoMasters) {
  const directory = new TemporaryDirectory()
  let admin: Admin
  let producer: Producer
  before(async () => {
    admin = await startAdmin(masters(), { mqClientApiTimeout: 30_000 })
    producer = await startProducer(masters(), { sendMsgTimeout: 30_000 })
  })
  after(async () => {
    await Promise.all([admin.shutdown(), producer.shutdown()])
    directory[Symbol.dispose]()
  })

  const optionsOf = (topic: string): PushConsumerInit => ({
    namesrvAddr: masters().nameServerAddress,
    consumerGroup: topic,
    instanceName: topic,
    localOffsetStoreDir: directory.path
  })

  /** Gives the topic this many queues on a broker, and returns those that it did not have. */
  async function grow(topic: string, broker: string, count: number, had: readonly MessageQueue[] = []) {
    const settings = { readQueueNums: count, writeQueueNums: count }
    if (had.some(({ brokerName }) => brokerName === broker)) await admin.topics.update(topic, settings)
    else await admin.topics.create(topic, settings, { brokers: [broker] })
    const queues = await until('the queues are in the route', async () => {
      const all = await producer.fetchPublishMessageQueues(topic)
      return all.filter(({ brokerName }) => brokerName === broker).length === count && all
    })
    const added = queues.filter(mq => !had.some(({ key }) => key === mq.key))
    await masters().age(added, admin, producer)
    return added
  }

  /** Sends two messages to each queue, because a new POP group gets the last. Returns their bodies, sorted. */
  async function fill(queues: readonly MessageQueue[], label: string): Promise<string[]> {
    const bodies: string[] = []
    for (const mq of queues) {
      for (const body of [1, 2].map(n => `${label} ${mq.brokerName}${mq.queueId} ${n}`)) {
        const { queueOffset } = await producer.send({ topic: mq.topic, body }, mq)
        await until('it is in its queue', async () => (await admin.offsets.max(mq)).gt(queueOffset))
        bodies.push(body)
      }
    }
    return bodies.toSorted()
  }

  /** A topic with old messages on both masters. */
  async function oldTopic(topic: string, count = 2): Promise<MessageQueue[]> {
    const onA = await grow(topic, 'a', count)
    const queues = [...onA, ...(await grow(topic, 'b', count, onA))]
    await fill(queues, 'old')
    return queues
  }

  const kinds = {
    ...KINDS,
    ownStore: push({ offsetStore: offsetsInMemory() }),
    timestamp: (options: PushConsumerInit, registry: KillableRegistry) =>
      push({ consumeFromWhere: 'CONSUME_FROM_TIMESTAMP', consumeTimestamp: Date.now() })(options, registry)
  }
  for (const [name, create] of Object.entries(kinds)) {
    it(`a stopped group gets the messages of added queues and of an added master: ${name}`, async () => {
      const topic = `Added_${name}`
      const first = await grow(topic, 'a', 1)
      {
        await using subject = await start(create(optionsOf(topic), new KillableRegistry()), topic, first)
        await untilArrived(subject, await fill(first, 'before'))
      }
      const onA = [...first, ...(await grow(topic, 'a', 2, first))]
      const all = [...onA, ...(await grow(topic, 'b', 2, onA))]
      const waiting = await fill(all.slice(1), 'waiting')
      if (name === 'concurrent') assert.equal((await admin.groups.lag(topic)).lag.toNumber(), waiting.length)
      await using subject = await start(create(optionsOf(topic), new KillableRegistry()), topic, all)
      await untilArrived(subject, waiting)
    })
  }

  it('a new group begins in all queues, also if its first member is assigned only one', async () => {
    const topic = 'Partly'
    const [one, ...others] = await oldTopic(topic)
    const assigning = (queues: MessageQueue[]) =>
      start(KINDS['assigned']!(optionsOf(topic), new KillableRegistry()), topic, queues)
    await (await assigning([one!])).consumer.shutdown()
    const sent = await fill(others, 'new')
    await using second = await assigning(others)
    assert.deepEqual(await untilArrived(second, sent), sent)
  })

  const earlier = {
    first: { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' },
    time: { consumeFromWhere: 'CONSUME_FROM_TIMESTAMP', consumeTimestamp: Date.now() - 3_600_000 }
  } as const
  for (const [name, from] of Object.entries({ ...earlier, last: {} })) {
    it(`the start that a member stores for a queue of another gives way only to an earlier one: ${name}`, async () => {
      const topic = `Shared_${name}`
      const [one, other] = await grow(topic, 'a', 2)
      const backlog = await fill([one!, other!], 'old')
      await using live = new LitePullConsumer({ ...optionsOf(topic), instanceName: `live${topic}` })
      live.assign([one!])
      await live.start()
      const sent = await fill([other!], 'new')
      const wanted = name === 'last' ? sent : [...sent, ...backlog.slice(2)]
      await using second = new LitePullConsumer({ ...optionsOf(topic), ...from })
      second.assign([other!])
      await second.start()
      assert.deepEqual(await untilArrived({ receive: () => second.poll(100) }, wanted), wanted)
    })
  }

  it('a group that goes on by POP keeps the start of a queue that it had not assigned', async () => {
    const topic = 'ThenPop'
    const [one, other] = await grow(topic, 'a', 2)
    await fill([one!, other!], 'old')
    const assigning = new LitePullConsumer(optionsOf(topic))
    assigning.assign([one!])
    await assigning.start()
    await assigning.shutdown()
    const sent = await fill([other!], 'new')
    await using popping = new SimpleConsumer({
      namesrvAddr: optionsOf(topic).namesrvAddr,
      consumerGroup: optionsOf(topic).consumerGroup,
      consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET'
    })
    popping.subscribe(topic)
    await popping.start()
    assert.deepEqual(await untilArrived({ receive: () => popping.receive({ waitMs: 100 }) }, sent), sent)
  })

  it('an offsetStore with offsets for some queues goes on at the start of the group in the others', async () => {
    const topic = 'Rows'
    const queues = await oldTopic(topic)
    const rows = new Map<string, number>()
    const kind = push({ offsetStore: { readOffset: ({ key }) => rows.get(key), persist: () => undefined } })
    const started = () => start(kind(optionsOf(topic), new KillableRegistry()), topic, queues)
    await (await started()).consumer.shutdown()
    const sent = await fill(queues.slice(1), 'new')
    // Without a row the group is still new, and that must not move the start past messages that nobody has finished.
    await (await started()).consumer.shutdown()
    rows.set(queues[0]!.key, Number(await admin.offsets.max(queues[0]!)))
    await using subject = await started()
    assert.deepEqual(await untilArrived(subject, sent), sent)
  })

  it('the lag of a queue without a commit counts from the start of the group', async () => {
    const topic = 'ManualLag'
    const queues = await oldTopic(topic)
    const consumer = new LitePullConsumer({ ...optionsOf(topic), autoCommit: false })
    consumer.assign(queues)
    await consumer.start()
    await consumer.shutdown()
    const lag = async (): Promise<number> => Number((await admin.groups.lag(topic)).lag)
    assert.equal(await lag(), 0)
    const sent = await fill(queues, 'new')
    assert.equal(await lag(), sent.length)
  })

  it('without autoCommit, a group has no commit until the application commits, and keeps its start', async () => {
    const topic = 'Manual'
    const queues = await oldTopic(topic)
    const started = async (): Promise<LitePullConsumer> => {
      const consumer = new LitePullConsumer({ ...optionsOf(topic), autoCommit: false })
      consumer.assign(queues)
      await consumer.start()
      for (const mq of queues) assert.equal(Number(await consumer.committed(mq)), -1)
      return consumer
    }
    await (await started()).shutdown()
    const sent = await fill(queues, 'new')
    await using consumer = await started()
    assert.deepEqual(await untilArrived({ receive: () => consumer.poll(100) }, sent), sent)
    await consumer.commit()
    for (const mq of queues) assert.deepEqual(await consumer.committed(mq), await admin.offsets.max(mq))
  })

  it('without autoCommit, a group that has not committed starts at the time that it is given now', async () => {
    const topic = 'ManualTime'
    const queues = await oldTopic(topic)
    const sent = await fill(queues, 'new')
    const started = async (consumeTimestamp: number): Promise<LitePullConsumer> => {
      const from = { consumeFromWhere: 'CONSUME_FROM_TIMESTAMP', consumeTimestamp } as const
      const consumer = new LitePullConsumer({ ...optionsOf(topic), ...from, autoCommit: false })
      consumer.assign(queues)
      await consumer.start()
      return consumer
    }
    await (await started(Date.now() + 3_600_000)).shutdown()
    await using consumer = await started(Date.now() - 3_600_000)
    await untilArrived({ receive: () => consumer.poll(100) }, sent)
  })

  it('without autoCommit, the start in a queue without a commit holds for other consumers and for a clone', async () => {
    const topic = 'ManualPart'
    const queues = await oldTopic(topic)
    await fill(queues, 'before')
    const options = optionsOf(topic)
    const manual = new LitePullConsumer({ ...options, autoCommit: false })
    manual.assign(queues)
    await manual.start()
    await manual.commit(new Map([[queues[0]!, await admin.offsets.max(queues[0]!)]]))
    await manual.shutdown()
    await admin.groups.create('ManualClone')
    await admin.offsets.clone(options.consumerGroup, 'ManualClone', topic, { offline: true })
    const sent = await fill(queues, 'new')
    for (const consumerGroup of [options.consumerGroup, 'ManualClone']) {
      await using consumer = new LitePullConsumer({ ...options, consumerGroup })
      consumer.assign(queues)
      await consumer.start()
      assert.deepEqual(await untilArrived({ receive: () => consumer.poll(100) }, sent), sent)
      await consumer.commit()
    }
  })

  return { optionsOf, grow, fill, oldTopic }
}
