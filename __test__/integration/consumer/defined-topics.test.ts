/** Topics from `defineTopic()`, through every way to send and to receive. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { after, before, describe, it } from 'node:test'
import { z } from 'zod'
import type { MessageExt, PushConsumerOptions, Server, TopicDefinition } from '../../../ts/index.js'
import {
  Admin,
  LitePullConsumer,
  LiteTopicConsumer,
  Producer,
  PushConsumer,
  SimpleConsumer,
  TransactionProducer,
  createReplyMessage,
  defineTopic,
  follow,
  jsonSerializer,
  startServer
} from '../../../ts/index.js'
import { LISTENER_FAILURE, UNACKNOWLEDGED, UNREADABLE_BODY, allow } from '../../support/background-errors.js'
import { startProducer } from '../../support/clients/clients.js'
import { repositoryRoot } from '../../support/repository.js'
import { until } from '../../support/until.js'

const SCHEMAS = {
  paid: z.object({ total: z.string().transform(Number) }),
  cancelled: jsonSerializer<{ reason: string }>()
}
const paid = { tags: 'paid', body: { total: '7' } } as const
const cancelled = { tags: 'cancelled', body: { reason: 'late' } } as const

describe('a defined topic', () => {
  let server: Server
  let producer: Producer
  let namesrvAddr: string
  before(async () => {
    server = await startServer({ config: { messageDelayLevel: '1s 1s 1s 1s', recallMessageEnable: true } })
    namesrvAddr = server.nameServerAddress
    producer = await startProducer(server)
  })
  after(async () => {
    await producer.shutdown()
    await server.shutdown()
  })

  function member(consumerGroup: string) {
    return { namesrvAddr, consumerGroup, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const
  }

  /** A topic with a message of each tag, one of a newer sender, one without a tag, and one that its schema rejects. */
  async function filled(name: string) {
    const topic = defineTopic(name, SCHEMAS)
    const orderingKey = 'one queue'
    const others = [
      { topic: name, tags: 'shipped', body: '"new"' },
      { topic: name, body: '"untagged"' },
      { topic: name, tags: 'paid', body: '"invalid"' }
    ]
    await producer.sendBatch(others.map(each => ({ ...each, orderingKey })))
    await producer.sendBatch([
      { topic, orderingKey, ...paid },
      { topic, orderingKey, ...cancelled }
    ])
    return topic
  }

  async function first(topic: string | TopicDefinition, count: number): Promise<MessageExt[]> {
    const messages: MessageExt[] = []
    const name = typeof topic === 'string' ? topic : topic.name
    for await (const message of follow({ namesrvAddr, topic: name, signal: AbortSignal.timeout(20_000) })) {
      if (messages.push(message) === count) break
    }
    return messages
  }

  async function deadLetters(group: string, count: number): Promise<unknown[]> {
    return (await first(`%DLQ%${group}`, count)).map(message => message.json()).sort()
  }

  for (const kind of ['PULL', 'POP', 'orderly'] as const) {
    const consumeMode: PushConsumerOptions['consumeMode'] = kind === 'POP' ? 'POP' : 'PULL'

    it(`reaches the handler of each tag, also as a retry, and any other tag is a dead letter: ${kind}`, async () => {
      const Orders = await filled(`Complete-${kind}`)
      await using consumer = new PushConsumer({
        ...member(kind),
        consumeMode,
        retry: { backoff: 100 },
        onError: allow(LISTENER_FAILURE, UNREADABLE_BODY)
      })
      const seen = new Set<unknown>()
      const handlers = {
        paid({ value, reconsumeTimes }: { value: { total: number }; reconsumeTimes: number }) {
          if (reconsumeTimes === 0) throw new Error('the first attempt fails')
          seen.add(value.total)
        },
        cancelled: ({ value }: { value: { reason: string } }) => void seen.add(value.reason)
      }
      if (kind === 'orderly') consumer.subscribe(Orders, handlers, { orderly: true })
      else consumer.subscribe(Orders, handlers)
      await consumer.start()
      await until('the messages have arrived', () => seen.size === 2)
      assert.deepEqual(seen, new Set([7, 'late']))
      assert.deepEqual(await deadLetters(kind, 3), ['invalid', 'new', 'untagged'])
      const reasons = new Map((await first(`%DLQ%${kind}`, 3)).map(({ tags, failure }) => [tags, failure!.message]))
      assert.match(reasons.get('shipped')!, /Complete-\w+ has no schema for the tag "shipped"; its tags are paid, can/)
      assert.match(reasons.get(undefined)!, /no schema for messages without a tag/)
    })

    it(`gives a fallback its other tags parsed, and unknown ones as they are: ${kind}`, async () => {
      const Orders = await filled(`Fallback-${kind}`)
      await using consumer = new PushConsumer({
        ...member(`fallback-${kind}`),
        consumeMode,
        deserializer: jsonSerializer(),
        onError: allow(UNREADABLE_BODY)
      })
      const seen = new Map<unknown, unknown>()
      const other = (message: MessageExt & { value: unknown }) =>
        void seen.set(message.tags, message.value ?? message.body.length)
      if (kind === 'orderly') consumer.subscribe(Orders, { paid() {}, '*': other }, { orderly: true })
      else consumer.subscribe(Orders, { paid() {}, '*': other })
      await consumer.start()
      await until('the messages have arrived', () => seen.size === 3)
      assert.deepEqual(
        seen,
        new Map<unknown, unknown>([
          ['shipped', 5],
          [undefined, 10],
          ['cancelled', cancelled.body]
        ])
      )
    })
  }

  it('keeps a retry from a handler that is typed for another tag, and makes it a dead letter', async () => {
    const Orders = defineTopic('Redeployed', SCHEMAS)
    await producer.send({ topic: Orders, ...paid })
    const options = {
      ...member('redeployed'),
      retry: { attempts: 2, backoff: 100 },
      onError: allow(LISTENER_FAILURE, /has no handler for the tag paid/)
    }
    {
      await using old = new PushConsumer(options)
      let hasFailed = false
      old.subscribe(Orders, 'paid', () => {
        // Leaves the retry to the next deployment.
        old.pause()
        hasFailed = true
        throw new Error('the first attempt fails')
      })
      await old.start()
      await until('it has failed', () => hasFailed)
    }
    await using consumer = new PushConsumer(options)
    const seen: unknown[] = []
    consumer.subscribe(Orders, 'cancelled', ({ tags }) => void seen.push(tags))
    await consumer.start()
    await producer.send({ topic: Orders, ...cancelled })
    const [dead] = await first('%DLQ%redeployed', 1)
    assert.match(dead!.failure!.message, /has no handler for the tag paid/)
    await until('its own tag has arrived', () => seen.length > 0)
    assert.deepEqual(seen, ['cancelled'])
  })

  it('matches its dead letters, also under a namespace', async () => {
    const Orders = defineTopic('Dying', SCHEMAS)
    await producer.send({ topic: 'team%Dying', tags: 'paid', body: JSON.stringify(paid.body) })
    await using consumer = new PushConsumer({
      ...member('dying'),
      namespace: 'team',
      retry: { attempts: 1 },
      onError: allow(LISTENER_FAILURE)
    })
    consumer.subscribe(Orders, '*', () => assert.fail())
    await consumer.start()
    const dead = (await first('%DLQ%team%dying', 1))[0]!
    assert.equal(defineTopic('ying', SCHEMAS).matches(dead), false)
    assert.deepEqual(Orders.matches(dead, 'paid') && dead.value, { total: 7 })
  })

  it('matches with a value that it has made itself, and makes that once', async () => {
    let parses = 0
    const Counted = defineTopic('Counted', { serialize: String, deserialize: () => ++parses })
    await producer.send({ topic: Counted, body: '"of another deserializer"' })
    for (const [index, topic] of [Counted.name, Counted].entries()) {
      await using consumer = new SimpleConsumer({ ...member(`counted-${index}`), deserializer: jsonSerializer() })
      consumer.subscribe(topic)
      await consumer.start()
      for await (const message of consumer.messages()) {
        assert.equal(Counted.matches(message) && Counted.matches(message) && message.value, index + 1)
        await consumer.ack(message)
        break
      }
    }
  })

  it('says that bodies travel as JSON if only that makes one invalid', async () => {
    const topic = defineTopic('Dated', z.object({ at: z.date() }))
    await assert.rejects(producer.send({ topic, body: { at: new Date() } }), /travels as JSON.*z\.coerce\.date\(\)/)
    await assert.rejects(producer.send({ topic, body: {} as never }), /received undefined$/)
  })

  it('is filtered by the broker only if the subscription asks for some tags', async () => {
    const [Some, Listed, All] = [await filled('Some'), await filled('Listed'), await filled('All')]
    await using admin = new Admin({ namesrvAddr })
    await using consumer = new PushConsumer({ ...member('partial'), onError: allow(UNREADABLE_BODY) })
    consumer.subscribe(Some, { cancelled() {} }, { partial: true })
    consumer.subscribe(Listed, ['paid', 'cancelled'], () => undefined)
    consumer.subscribe(All, { paid() {}, cancelled() {} })
    await Promise.all([admin.start(), consumer.start()])
    const filters = await Promise.all([Some, Listed, All].map(({ name }) => admin.groups.subscription('partial', name)))
    assert.deepEqual(
      filters.map(filter => filter?.subString),
      ['cancelled', 'cancelled || paid', '*']
    )
  })

  it('is parsed for a listener that gets batches, under a namespace', async () => {
    const Counts = defineTopic<number>('Counts')
    await using own = new Producer({ namesrvAddr, producerGroup: 'counts', namespace: 'team', topics: [Counts] })
    await own.start()
    await own.send([1, 2, 3].map(body => ({ topic: Counts, body })))
    await using consumer = new PushConsumer({ ...member('batches'), namespace: 'team', consumeMessageBatchMaxSize: 8 })
    const batches: unknown[] = []
    consumer.subscribe(Counts)
    consumer.registerMessageListener(messages => void batches.push(messages.map(each => Reflect.get(each, 'value'))))
    await consumer.start()
    await until('the messages have arrived', () => batches.length > 0)
    assert.deepEqual(batches, [[1, 2, 3]])
    assert.throws(
      () => consumer.subscribe(defineTopic('team%Counts')),
      /includes the client's namespace; name it Counts/
    )
  })

  for (const kind of ['subscribe', 'assign', 'simple'] as const) {
    it(`is parsed for a loop, which gets no unreadable message: ${kind}`, async () => {
      const Orders = await filled(`Loop-${kind}`)
      const options = { ...member(kind), onError: allow(UNREADABLE_BODY, UNACKNOWLEDGED) }
      await using consumer = kind === 'simple' ? new SimpleConsumer(options) : new LitePullConsumer(options)
      const assigning = kind === 'assign' && consumer instanceof LitePullConsumer ? consumer : undefined
      if (assigning !== undefined) assigning.setSubExpressionForAssign(Orders, '*')
      else if (consumer instanceof SimpleConsumer) consumer.subscribe(Orders)
      else consumer.subscribe(Orders)
      await consumer.start()
      assigning?.assign(await assigning.fetchMessageQueues(Orders))
      const seen = new Set<unknown>()
      for await (const message of consumer.messages()) {
        assert.ok('value' in message && Orders.matches(message))
        await consumer.ack(message)
        if (seen.add(message.tags === 'paid' ? message.value.total : message.value.reason).size === 2) break
      }
      assert.deepEqual(seen, new Set([7, 'late']))
      assert.deepEqual(await deadLetters(kind, 3), ['invalid', 'new', 'untagged'])
    })
  }

  it('is followed, and the value of an unreadable message throws', async () => {
    const topic = await filled('Followed')
    const [errors, seen]: [Error[], unknown[]] = [[], []]
    for await (const message of follow({ namesrvAddr, topic, onError: error => void errors.push(error) })) {
      if (seen.length < 3) assert.throws(() => message.value, { code: 'RMQ_PROTOCOL' })
      if (seen.push(seen.length < 3 || message.value) === 5) break
    }
    assert.deepEqual(seen.slice(3), [{ total: 7 }, cancelled.body])
    assert.equal(errors.length, 3)
  })

  it('is the parent of lite topics', async () => {
    const topic = defineTopic('Sessions', SCHEMAS)
    await producer.send({ topic, liteTopic: 'one', ...paid })
    await using consumer = new LiteTopicConsumer({ namesrvAddr, consumerGroup: 'sessions', topic })
    const received = new Promise(resolve => consumer.eachMessage(message => resolve(message.value)))
    await consumer.start()
    await consumer.subscribe('one')
    assert.deepEqual(await received, { total: 7 })
  })

  it("is encoded by its own schema in every way to send, whatever the producer's serializer", async () => {
    const buffer = Buffer.alloc(1)
    const topic = defineTopic('Ways', {
      serialize: (value: number) => buffer.fill(value),
      deserialize: (body: Buffer) => body[0]!
    })
    for (const serializer of [undefined, { serialize: () => 'of the producer' }]) {
      const transactionListener = { checkLocalTransaction: () => 'COMMIT_MESSAGE' as const }
      await using own = new TransactionProducer({ namesrvAddr, producerGroup: 'ways', serializer, transactionListener })
      await own.start()
      // At once and before the route is known, so that a reused buffer would show.
      await Promise.all([
        own.send({ topic, body: 1 }),
        new Promise(resolve => own.send({ topic, body: 2 }, resolve)),
        own.send({ topic, body: 3 }, queues => queues[0]!, undefined),
        own.send([
          { topic, body: 4 },
          { topic, body: 5 }
        ]),
        own.sendBatch([
          { topic, body: 6 },
          { topic, body: 7 }
        ]),
        own.sendOneway({ topic, body: 8 }),
        own.sendMessageInTransaction({ topic, body: 9 }, () => 'COMMIT_MESSAGE'),
        pipeline([10, { body: 11 }], own.asWritable({ topic }))
      ])
    }
    const values = (await first(topic, 22)).map(message => topic.read(message).value)
    assert.deepEqual(
      values.sort((a, b) => a - b),
      Array.from({ length: 22 }, (_, index) => 1 + (index >> 1))
    )
  })

  it('may come from another copy of the package', async () => {
    const other = require(join(repositoryRoot(), 'dist', 'index.js')) as { defineTopic: typeof defineTopic }
    assert.notEqual(other.defineTopic, defineTopic)
    const Orders = other.defineTopic('Copied', SCHEMAS)
    const Unusable = other.defineTopic(
      'Unusable',
      z.string().refine(async () => true)
    )
    await producer.send({ topic: Orders, ...paid })
    await producer.send({ topic: 'Unusable', body: '"text"' })
    await using consumer = new PushConsumer({ ...member('copied'), onError: allow(UNREADABLE_BODY) })
    const value = new Promise(resolve => consumer.subscribe(Orders, 'paid', message => resolve(message.value)))
    const delivered = new Promise<{ value: unknown }>(resolve => consumer.subscribe(Unusable, '*', resolve))
    await consumer.start()
    assert.deepEqual(await value, { total: 7 })
    const message = await delivered
    assert.throws(() => message.value, /asynchronous schemas are not supported/)
  })

  it('takes requests', async () => {
    const topic = await filled('Requests')
    await using consumer = new PushConsumer({ ...member('replies'), consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET' })
    consumer.subscribe(topic, 'cancelled', async request => {
      if (request.value.reason === 'ping') await producer.send(createReplyMessage(request, 'pong'))
    })
    await consumer.start()
    const reply = await producer.request({ topic, tags: 'cancelled', body: { reason: 'ping' } }, 20_000)
    assert.equal(reply.body.toString(), 'pong')
  })

  it('is looked up, recalled and scheduled', async () => {
    const topic = defineTopic('Looked', SCHEMAS)
    await using admin = new Admin({ namesrvAddr })
    await admin.start()
    const { msgId } = await producer.send({ topic, keys: 'k', ...paid })
    await until('the key is indexed', async () => (await admin.messages.findByKey(topic, 'k')).length === 1)
    const found = (await admin.messages.find(topic, msgId))!
    assert.deepEqual(
      [topic.matches(found, 'cancelled'), topic.matches(found, 'paid') && found.value],
      [false, { total: 7 }]
    )
    assert.equal((await admin.messages.read(topic).next()).value?.msgId, msgId)
    assert.equal((await admin.messages.status(topic, { key: 'k' })).length, 1)
    assert.equal((await producer.fetchPublishMessageQueues(topic))[0]?.topic, 'Looked')

    const delayed = await producer.send({ topic, delayMs: 60_000, ...paid })
    assert.equal(await producer.recallMessage(topic, delayed.recallHandle!), delayed.msgId)

    const { message } = await admin.schedules.set('tick', { cron: '@yearly', message: { topic, ...cancelled } })
    assert.deepEqual(
      [message.topic, message.tags, message.body.toString()],
      ['Looked', 'cancelled', '{"reason":"late"}']
    )
  })

  it('refuses a wrong tag or body of a program without types', async () => {
    const topic = defineTopic('Refusing', SCHEMAS)
    const cases = [
      [{ tags: 'payed', body: paid.body }, /no schema for the tag "payed"; its tags are paid, cancelled/],
      [{ tags: 'toString', body: paid.body }, /no schema for the tag "toString"/],
      [{ body: paid.body }, /no schema for messages without a tag/],
      [{ tags: 'paid', body: { total: 7 } }, /for a message to topic Refusing: total: /]
    ] as const
    for (const [fields, message] of cases) {
      await assert.rejects(producer.send({ topic, ...fields } as never), { code: 'RMQ_ARGUMENT', message })
    }
  })
})
