/** A client forgets a route with its last user, and still settles the messages that it received through it. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { describe, it } from 'node:test'
import type { ConsumerHealth } from '../../../ts/index.js'
import { Admin, MessageQueue, PushConsumer, SimpleConsumer, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { gateway, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const LEGACY = new MessageQueue('Legacy', 'old', 0)

/** The topic Orders on the broker `new`, and Legacy on `old`. Everything passed to `own` is shut down with the test. */
async function twoBrokers(t: TestContext) {
  const owned: { shutdown(): Promise<unknown> }[] = []
  const own = <T extends { shutdown(): Promise<unknown> }>(each: T): T => (owned.unshift(each), each)
  t.after(async () => {
    for (const each of owned) await each.shutdown()
  })
  const server = own(await startServer({ config: { brokerName: 'new' } }))
  const namesrvAddr = server.nameServerAddress
  const old = own(
    await startServer({ port: await freePort(), nameServers: [namesrvAddr], config: { brokerName: 'old' } })
  )
  const admin = own(new Admin({ namesrvAddr }))
  await admin.start()
  await until('both brokers are registered', () =>
    admin.topics.create('Legacy', {}, { brokers: ['old'] }).then(() => true)
  )
  await admin.topics.create('Orders', {}, { brokers: ['new'] })
  const options = {
    namesrvAddr,
    consumerGroup: 'g',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' as const,
    pollNameServerInterval: 100,
    heartbeatBrokerInterval: 100
  }
  return { server, old, admin, options, own }
}

function untilHealthyWith(consumer: { health(): Promise<ConsumerHealth> }, count: number): Promise<unknown> {
  return until(`the consumer is healthy with ${count} brokers`, async () => {
    const { healthy, brokers } = await consumer.health()
    return healthy && brokers.length === count
  })
}

describe('a consumer that unsubscribes from its only topic on a broker', () => {
  it('still gets the retries that are stored there, and is healthy once the broker is retired', async t => {
    const { server, old, options, own } = await twoBrokers(t)
    const producer = own(await startProducer(server))
    const consumer = own(new PushConsumer({ ...options, retry: { backoff: 1_000 } }))
    const attempts: number[] = []
    consumer.subscribe('Orders')
    consumer.subscribe('Legacy')
    consumer.eachMessage(({ reconsumeTimes }) => {
      attempts.push(reconsumeTimes)
      if (reconsumeTimes > 0) return undefined
      consumer.unsubscribe('Legacy')
      return 'RECONSUME_LATER'
    })
    await consumer.start()
    await untilHealthyWith(consumer, 2)
    await producer.send({ topic: 'Legacy', body: 'last' })
    await until('the retry arrives', () => attempts.includes(1))
    await old.shutdown()
    await untilHealthyWith(consumer, 1)
  })

  it('commits and unlocks a queue whose listener call ends afterwards', async t => {
    const { server, options, own } = await twoBrokers(t)
    const producer = own(await startProducer(server))
    await producer.send({ topic: 'Legacy', body: 'first' }, LEGACY)
    const errors: Error[] = []
    const first = own(new PushConsumer({ ...options, onError: error => errors.push(error) }))
    const [began, end] = [gateway(), gateway()]
    first.subscribe('Legacy', '*', () => (began.open(), end.passed), { orderly: true })
    await first.start()
    await began.passed
    first.unsubscribe('Legacy')
    await until('the queues are revoked', () => first.assignedMessageQueues.every(({ topic }) => topic !== 'Legacy'))
    end.open()
    await first.shutdown()
    assert.deepEqual(errors, [])
    const second = own(new PushConsumer(options))
    const bodies: string[] = []
    second.subscribe('Legacy', '*', ({ body }) => void bodies.push(body.toString()), { orderly: true })
    await second.start()
    await producer.send({ topic: 'Legacy', body: 'second' }, LEGACY)
    await until('the next owner gets a message', () => bodies.length > 0, { timeoutMs: 30_000 })
    assert.deepEqual(bodies, ['second'])
  })

  it('can acknowledge a message that it received before', async t => {
    const { server, options, own } = await twoBrokers(t)
    const producer = own(await startProducer(server))
    await producer.send({ topic: 'Legacy', body: 'last' })
    const consumer = own(new SimpleConsumer(options))
    consumer.subscribe('Orders')
    consumer.subscribe('Legacy')
    await consumer.start()
    const [message] = await consumer.receive()
    consumer.unsubscribe('Legacy')
    await until('Legacy is not read', async () =>
      (await consumer.health()).queues.every(({ messageQueue }) => messageQueue.topic !== 'Legacy')
    )
    assert.equal(await consumer.ack(message!), true)
  })
})

describe('a broadcasting consumer, which has no retry topic', () => {
  it('leaves a running broker when it unsubscribes from its only topic there', async t => {
    using directory = new TemporaryDirectory()
    const { options } = await twoBrokers(t)
    await using consumer = new PushConsumer({
      ...options,
      messageModel: 'BROADCASTING',
      localOffsetStoreDir: directory.path
    })
    for (const topic of ['Orders', 'Legacy']) consumer.subscribe(topic, '*', () => undefined)
    await consumer.start()
    await untilHealthyWith(consumer, 2)
    consumer.unsubscribe('Legacy')
    await untilHealthyWith(consumer, 1)
  })
})

describe('a consumer that does not subscribe to any topic of a broker', () => {
  it('does not join that broker to query one of its queues', async t => {
    const { options, own } = await twoBrokers(t)
    const consumer = own(new PushConsumer(options))
    consumer.subscribe('Orders', '*', () => undefined)
    await consumer.start()
    assert.equal((await consumer.maxOffset(LEGACY)).toNumber(), 0)
    assert.equal((await consumer.health()).brokers.length, 1)
  })

  it('is healthy after a producer with its instanceName shuts down and the broker is retired', async t => {
    const { server, old, options, own } = await twoBrokers(t)
    const consumer = own(new PushConsumer({ ...options, instanceName: 'shared' }))
    consumer.subscribe('Orders', '*', () => undefined)
    await consumer.start()
    const producer = own(await startProducer(server, { instanceName: 'shared' }))
    await producer.send({ topic: 'Legacy', body: 'last' }, LEGACY)
    await untilHealthyWith(consumer, 2)
    await producer.shutdown()
    await old.shutdown()
    await untilHealthyWith(consumer, 1)
  })
})

describe('a consumer whose topic loses one of its masters', () => {
  it('reports that master after it has left the route', async t => {
    const { old, admin, options, own } = await twoBrokers(t)
    await admin.topics.create('Both', { readQueueNums: 1, writeQueueNums: 1 })
    const consumer = own(new PushConsumer(options))
    consumer.subscribe('Both', '*', () => undefined)
    await consumer.start()
    await untilHealthyWith(consumer, 2)
    await old.shutdown()
    await until('its queues are released', async () =>
      (await consumer.health()).queues.every(({ messageQueue }) => messageQueue.brokerName === 'new')
    )
    const { healthy, lag, brokers } = await consumer.health()
    assert.deepEqual([healthy, lag, brokers.filter(({ reached }) => !reached).length], [false, NaN, 1])
  })
})
