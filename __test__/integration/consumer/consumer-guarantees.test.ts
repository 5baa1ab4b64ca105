import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Producer, Server } from '../../../ts/index.js'
import { Admin, startServer } from '../../../ts/index.js'
import { consumerGuarantees } from '../../support/checks/consumer-guarantees.js'
import { TestConsumer, gateway, startProducer } from '../../support/clients/clients.js'
import { LONG_MS, poll, startPullConsumer, topicWith, untilHeld } from '../../support/clients/pulling.js'
import { until } from '../../support/until.js'

/** An `offsetStore` for one queue. */
class Storage {
  offset: number | undefined
  isDown = false

  readOffset(): undefined {}

  persist(offsets: readonly { offset: unknown }[]): void {
    if (this.isDown) throw new Error('the database is down')
    this.offset = Number(offsets[0]!.offset)
  }
}

describe('consumers', () => {
  let server: Server
  let producer: Producer
  before(async () => {
    server = await startServer()
    producer = await startProducer(server)
  })
  after(async () => {
    await producer.shutdown()
    await server.shutdown()
  })

  describe('on any broker', () => consumerGuarantees(() => server))

  it('reject a commit that was not stored, and store it with the next one', async () => {
    await topicWith(producer, 'Outage', 1, ['a'])
    const offsetStore = new Storage()
    await using consumer = await startPullConsumer(server, 'Outage', { autoCommit: false, offsetStore })
    await poll(consumer, 1)
    offsetStore.isDown = true
    await assert.rejects(consumer.commit(), /database is down/)
    offsetStore.isDown = false
    await consumer.commit()
    assert.equal(offsetStore.offset, 1)
  })

  it('follow a seek that comes after a reset of the stopped group', async () => {
    const [queue] = await topicWith(producer, 'SeekAfterReset', 1, ['a', 'b', 'c'])
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await admin.groups.create('SeekAfterReset')
    await admin.offsets.reset('SeekAfterReset', 'SeekAfterReset', 'begin')
    await using consumer = await startPullConsumer(server, 'SeekAfterReset')
    await consumer.seek(queue!, 2)
    assert.deepEqual(await poll(consumer, 1), ['c'])
  })

  it('commit only the queues that are named', async () => {
    const [polled, other] = await topicWith(producer, 'Named', 2, ['a'])
    await using consumer = await startPullConsumer(server, 'Named')
    await poll(consumer, 1)
    await consumer.commit([other!])
    assert.equal(Number(await consumer.committed(polled!)), 0)
  })

  it('hold back the retries of a paused topic', async () => {
    const queues = await topicWith(producer, 'PausedRetry', 1, ['a'])
    await using consumer = await startPullConsumer(server, 'PausedRetry')
    await consumer.sendMessageBack((await consumer.poll(LONG_MS))[0]!, 1)
    consumer.pause(queues)
    await untilHeld(consumer, 1)
    assert.deepEqual(await consumer.poll(0), [])
    consumer.resume(queues)
    assert.deepEqual(await poll(consumer, 1), ['a'])
  })

  it('get the first message of a topic that is created after their start', async () => {
    await using consumer = await startPullConsumer(server, 'Late', {
      consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET',
      offsetStore: new Storage()
    })
    await producer.send({ topic: 'Late', body: 'first' })
    assert.equal((await consumer.poll(LONG_MS)).length, 1)
  })

  for (const awaits of [true, false]) {
    it(`finish the message of a listener that ${awaits ? 'awaits' : 'starts'} the shutdown`, async () => {
      const topic = `Listener-${awaits}`
      await topicWith(producer, topic, 1, ['other', 'stop'])
      const offsetStore = new Storage()
      const [started, stopping] = [gateway(), gateway()]
      let shutdown: Promise<void> | undefined
      let storedInListener: number | undefined
      const { consumer } = await TestConsumer.start(server, {
        topic,
        consumerGroup: topic,
        offsetStore,
        listener: async ([message]): Promise<void> => {
          await started.passed
          if (String(message!.body) === 'other') return sleep(20)
          stopping.open()
          if (awaits) await consumer.shutdown()
          else shutdown = consumer.shutdown()
          storedInListener = offsetStore.offset
          return sleep(50)
        }
      })
      started.open()
      await stopping.passed
      await (shutdown ?? consumer.shutdown())
      assert.equal(offsetStore.offset, 2)
      if (awaits) assert.equal(storedInListener, 1)
    })

    it(`let a loop commit after it ${awaits ? 'awaited' : 'started'} the shutdown`, async () => {
      const topic = `Loop-${awaits}`
      await topicWith(producer, topic, 1, ['a'])
      const offsetStore = new Storage()
      await using consumer = await startPullConsumer(server, topic, { autoCommit: false, offsetStore })
      for await (const message of consumer.messages()) {
        if (awaits) await consumer.shutdown()
        else void consumer.shutdown()
        consumer.ack(message)
        await sleep(20)
        await consumer.commit()
      }
      assert.equal(offsetStore.offset, 1)
    })
  }

  it('keep a pause while another member has the queue', async () => {
    const queues = await topicWith(producer, 'PausedAway', 1, ['a'])
    await using consumer = await startPullConsumer(server, 'PausedAway', { instanceName: 'second' })
    consumer.pause(queues)
    const other = await startPullConsumer(server, 'PausedAway', { instanceName: 'first' })
    await until('the queue is revoked', () => consumer.assignment().length === 0)
    await other.shutdown()
    await until('it is back, paused', async () =>
      (await consumer.health()).queues.some(({ heldUpBy }) => heldUpBy === 'suspended')
    )
    consumer.resume(queues)
    assert.deepEqual(await poll(consumer, 1), ['a'])
  })

  it("work under an application's fake timers", async t => {
    await topicWith(producer, 'FakeTimers', 1, ['a'])
    t.mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'setImmediate', 'Date'] })
    await using consumer = await startPullConsumer(server, 'FakeTimers')
    assert.deepEqual(await poll(consumer, 1), ['a'])
    assert.deepEqual(await consumer.poll(10), [])
  })
})
