/** The field `priority`, and the fields of other job queues. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { MessageExt, MessageInit, Producer, ProducerOptions, Server } from '../../../ts/index.js'
import { Admin, Message, PushConsumer, selectMessageQueueByHash, startServer } from '../../../ts/index.js'
import { LISTENER_FAILURE, OUTAGE, allow, allowInFile } from '../../support/background-errors.js'
import { Cli, cli } from '../../support/cli.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { FakeServer } from '../../support/fakes/fake-server.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

describe('a priority', () => {
  let server: Server
  let admin: Admin
  let topics = 0
  before(async () => {
    server = await startServer({ config: { messageDelayLevel: '1s 1s 1s 1s' } })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
  })
  after(async () => {
    for (const each of [admin, server]) await each.shutdown()
  })

  /** A new topic with four queues, and a producer that knows its route. */
  async function setUp(type: string, options: Partial<ProducerOptions> = {}) {
    const topic = `Jobs${++topics}`
    await admin.topics.create(topic, { readQueueNums: 4, writeQueueNums: 4, attributes: { 'message.type': type } })
    const reports: string[] = []
    const producer = await startProducer(server, { onError: error => reports.push(error.message), ...options })
    const queues = await producer.fetchPublishMessageQueues(topic)
    const job = (priority: unknown, more: object = {}): MessageInit => ({
      topic,
      body: `${priority}`,
      priority,
      ...more
    })
    return { topic, producer, queues, reports, job, [Symbol.asyncDispose]: () => producer.shutdown() }
  }

  async function received(topic: string, count: number): Promise<MessageExt[]> {
    await using consumer = await TestConsumer.start(server, { topic, consumerGroup: topic })
    return await consumer.untilReceived(count)
  }

  const ways: Record<string, (producer: Producer, jobs: MessageInit[]) => Promise<unknown>> = {
    single: (producer, jobs) => Promise.all(jobs.map(job => producer.send(job))),
    autoBatch: (producer, jobs) => Promise.all(jobs.map(job => producer.send(job))),
    lists: (producer, jobs) => Promise.all(jobs.map(job => producer.send([job, job]))),
    sendBatch: (producer, jobs) => producer.sendBatch(jobs),
    'with ids': (producer, jobs) => producer.sendBatch(jobs.map((job, at) => ({ ...job, deduplicationId: `${at}` }))),
    delayed: (producer, jobs) => Promise.all(jobs.map(job => producer.send({ ...job, delayTimeLevel: 1 })))
  }
  for (const [way, send] of Object.entries(ways)) {
    it(`decides the queue, and is received: ${way}`, async () => {
      await using scene = await setUp('PRIORITY', { autoBatch: way === 'autoBatch' })
      // Until the topic's type is known, messages are not batched.
      if (way === 'autoBatch') await scene.producer.sendBatch([scene.job(0)])
      await send(
        scene.producer,
        [0, 3, 1, 9, 0, 3, 1, 9].map(priority => scene.job(priority))
      )
      const messages = await received(scene.topic, { lists: 16, autoBatch: 9 }[way] ?? 8)
      const found = new Set(messages.map(({ body, priority, queueId }) => `${body.toString()} ${priority} ${queueId}`))
      assert.deepEqual([[...found].sort(), scene.reports], [['0 0 0', '1 1 1', '3 3 3', '9 9 3'], []])
    })
  }

  for (const consumeMode of ['PULL', 'POP'] as const) {
    it(`is kept by a retry, and by a message that is sent on: ${consumeMode}`, async () => {
      await using from = await setUp('PRIORITY')
      await using to = await setUp('PRIORITY')
      await from.producer.send(from.job(2, { properties: { a: 'b' }, deduplicationId: 'once' }))
      await using consumer = new PushConsumer({
        namesrvAddr: server.nameServerAddress,
        consumerGroup: from.topic,
        consumeMode,
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        retry: { backoff: 100 },
        onError: allow(LISTENER_FAILURE)
      })
      consumer.subscribe(from.topic, '*', async message => {
        if (message.reconsumeTimes === 0) throw new Error('the first attempt fails')
        await to.producer.send(message.withTopic(to.topic))
        await to.producer.send({ ...structuredClone(message.toObject()), topic: to.topic })
      })
      await consumer.start()
      for (const copy of await received(to.topic, 2)) {
        assert.deepEqual([copy.priority, copy.queueId, copy.getProperty('a'), copy.body.toString()], [2, 2, 'b', '2'])
      }
    })
  }

  it('is the highest for a mixed list, which is reported', async () => {
    await using scene = await setUp('PRIORITY')
    const { messageQueue } = await scene.producer.send([scene.job(0), scene.job(2)])
    assert.equal(messageQueue.queueId, 2)
    assert.match(scene.reports.join(), /use sendBatch/)
  })

  it('gives way to whatever else decides the queue, and each kind is reported once', async () => {
    await using scene = await setUp('PRIORITY')
    const { producer, job, queues, reports } = scene
    for (const priority of [0, 2, 3]) {
      const results = [
        await producer.send(job(priority, { orderingKey: 'a' })),
        await producer.send([job(priority, { orderingKey: 'a' }), job(0)]),
        await producer.send(job(priority), queues[1]!),
        await producer.send(job(priority), selectMessageQueueByHash, 1),
        ...(await producer.sendBatch([job(priority), job(0)], { messageQueue: queues[1] }))
      ]
      assert.deepEqual([...new Set(results.map(result => result.messageQueue.queueId))], [1])
    }
    const rivals = reports.map(text => /together with (.*), which/.exec(text)?.[1])
    assert.deepEqual(rivals, ['an orderingKey', 'a MessageQueue', 'a queue selector'])
  })

  it('that was assigned to a Message still overrides the chosen queue', async () => {
    await using scene = await setUp('PRIORITY', { autoBatch: true })
    const message = Object.assign(new Message(scene.job(undefined)), { priority: 3 })
    const { messageQueue } = await scene.producer.send(message, scene.queues[0]!)
    assert.deepEqual([messageQueue.queueId, scene.reports], [3, []])
  })

  it('is reported once on another kind of topic, whose messages keep their order and their spread', async () => {
    await using scene = await setUp('NORMAL')
    const { producer, job, reports } = scene
    const batch = await producer.sendBatch([job(3), job(0), job(3)])
    const places = batch.map(({ messageQueue, queueOffset }) => [messageQueue.queueId, queueOffset.toNumber()])
    assert.deepEqual(
      places,
      [0, 1, 2].map(offset => [places[0]![0], offset])
    )
    const results = await Promise.all([1, 1, 1, 1].map(priority => producer.send(job(priority))))
    assert.equal(new Set(results.map(result => result.messageQueue.queueId)).size, 4)
    assert.equal(reports.length, 1)
    assert.match(reports[0]!, /topic Jobs\d+ is not a priority topic: .*--type PRIORITY/)
  })

  for (const autoBatch of [false, true]) {
    it(`does not crowd the first messages into one queue of another kind of topic: autoBatch ${autoBatch}`, async () => {
      await using scene = await setUp('NORMAL', { autoBatch })
      const results = await Promise.all([1, 1, 1, 1].map(priority => scene.producer.send(scene.job(priority))))
      assert.deepEqual([new Set(results.map(result => result.messageQueue.queueId)).size, scene.reports.length], [4, 1])
      assert.ok((await received(scene.topic, 4)).every(message => message.priority === undefined))
    })
  }

  it('is dropped there with a send hook too', async () => {
    await using scene = await setUp('NORMAL')
    scene.producer.registerSendMessageHook({ hookName: 'idle', sendMessageBefore() {}, sendMessageAfter() {} })
    await scene.producer.send(scene.job(2))
    assert.equal((await received(scene.topic, 1))[0]!.priority, undefined)
  })

  it('waits for the type of its topic no longer than the send may take', async () => {
    await using frozen = await FakeServer.start(() => undefined)
    await using producer = await startProducer({ nameServerAddress: frozen.address }, { sendMsgTimeout: 60_000 })
    const jobs = [{ topic: 'Jobs', body: 'x', priority: 1 }]
    await assert.rejects(producer.sendBatch(jobs, { timeoutMs: 20 }), /within 20 ms: no broker has told/)
    await assert.rejects(producer.sendBatch(jobs, { signal: AbortSignal.timeout(20) }), { name: 'AbortedError' })
  })

  it("of the application's own, like the fields of other job queues, is reported once and fails nothing", async () => {
    await using scene = await setUp('PRIORITY')
    const others = { jobId: 7, ttl: 1, repeat: { every: 1 }, attempts: 3 }
    for (const priority of ['high', 1.5, -7, 2 ** 31, {}]) await scene.producer.send(scene.job(priority, others))
    await scene.producer.send([scene.job(null, others)])
    const advice = [
      /jobId.*deduplicationId/,
      /ttl.*retention/,
      /repeat.*admin\.schedules/,
      /attempts.*maxRec/,
      /integer/
    ]
    assert.equal(scene.reports.length, advice.length)
    for (const [at, pattern] of advice.entries()) assert.match(scene.reports[at]!, pattern)
    assert.ok((await received(scene.topic, 6)).every(message => message.priority === undefined))
  })

  it('is sent, exported and imported by the command line', async () => {
    await using from = await setUp('PRIORITY')
    await using to = await setUp('PRIORITY')
    const address = ['-n', server.nameServerAddress]
    await using send = cli('send', ...address, '-t', from.topic, '--priority', '2', '--count', '3', 'x')
    assert.deepEqual([await send.exited(), send.stderr], [0, ''])
    await until('they can be read', async () => (await from.producer.maxOffset(from.queues[2]!)).eq(3))
    await using exported = cli('messages', 'export', ...address, '-t', from.topic)
    assert.equal(await exported.exited(), 0)
    await using imported = cli('messages', 'import', ...address, '-t', to.topic)
    imported.stdin.end(`${exported.stdout}{"body":"y","priority":1}\n`)
    assert.equal(await imported.exited(), 0, imported.stderr)
    const found = (await received(to.topic, 4)).map(({ priority, queueId }) => `${priority} ${queueId}`)
    assert.deepEqual(found.sort(), ['1 1', '2 2', '2 2', '2 2'])
  })

  it('is published by Admin', async () => {
    await using scene = await setUp('PRIORITY')
    await admin.messages.publish(scene.job(2))
    const [message] = await received(scene.topic, 1)
    assert.deepEqual([message!.priority, message!.queueId], [2, 2])
  })

  it('has the command line warn of a topic without priorities', async () => {
    await using send = new Cli(['send', '-t', 'Created', '--priority', '2', 'x'], {
      NAMESRV_ADDR: server.nameServerAddress
    })
    assert.equal(await send.exited(), 0)
    assert.match(send.stderr, /^warning: .*topic Created is not a priority topic/)
  })
})
