/** Servers whose time stands still until the test moves it. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { inspect } from 'node:util'
import { Admin, InvalidArgumentError, VirtualClock, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { RetryClock } from '../helpers/retry-clock.js'

allowInFile(OUTAGE)

describe('a server with a virtual clock', () => {
  it('delivers a delayed message when its time has come', async () => {
    await using server = await startServer({ clock: 'virtual' })
    await using producer = await startProducer(server)
    const beganMs = server.clock.now.getTime()
    await producer.send({ topic: 'Later', body: 'x', delayTimeLevel: 18 })
    await using consumer = await TestConsumer.start(server, { topic: 'Later' })
    server.clock.advance('2h')
    const [message] = await consumer.untilReceived(1)
    assert.ok(message!.storeTimestamp >= beganMs + 7_200_000)
  })

  it('disconnects a consumer whose heartbeat is late in real time, and has it back at once', async () => {
    await using server = await startServer({ clock: 'virtual', config: { channelExpiredTimeout: 1_000 } })
    await using producer = await startProducer(server)
    await producer.createTopic('TBW102', 'Jump', 1)
    await using consumer = await TestConsumer.start(server, { topic: 'Jump', pullTimeDelayMillsWhenException: 600_000 })
    await producer.send({ topic: 'Jump', body: 'before' })
    await consumer.untilReceived(1)
    const events = consumer.consumer.status()
    for await (const event of events) if (event.type === 'disconnect' && event.peer === 'broker') break
    await producer.send({ topic: 'Jump', body: 'after' })
    await consumer.untilReceived(2)
  })

  it('keeps the connections to broker and name server through jumps', async () => {
    await using server = await startServer({ clock: 'virtual' })
    await using producer = await startProducer(server)
    await producer.createTopic('TBW102', 'Jump', 1)
    await using consumer = await TestConsumer.start(server, { topic: 'Jump' })
    const streams = [producer.status(), consumer.consumer.status()]
    for (let jump = 1; jump <= 5; jump++) {
      await producer.send({ topic: 'Jump', body: 'x', delayTimeLevel: 18 })
      server.clock.advance('2h')
      await consumer.untilReceived(jump)
    }
    await Promise.all([producer.shutdown(), consumer.consumer.shutdown()])
    for (const stream of streams) {
      for await (const event of stream) assert.doesNotMatch(event.type, /disconnect|fault/, inspect(event))
    }
  })

  it('does not move the clock when it starts or stops', async () => {
    const clock = new VirtualClock()
    const before = clock.now
    const server = await startServer({ clock })
    await server.shutdown()
    assert.deepEqual(clock.now, before)
  })

  it('keeps its routes through jumps', async () => {
    await using server = await startServer({ clock: 'virtual' })
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    for (let jump = 0; jump < 100; jump++) {
      server.clock.advance('2h')
      for (let call = 0; call < 5; call++) assert.equal((await admin.topics.route('TBW102')).brokerDatas.length, 1)
    }
  })

  it('gives a message that failed again after 10 s, 30 s and a minute, and then to the dead letters', async () => {
    await using server = await startServer({ clock: 'virtual' })
    await using producer = await startProducer(server)
    await producer.send({ topic: 'Poison', body: 'x' })
    const storedMs: number[] = []
    const retries = new RetryClock()
    await using consumer = await TestConsumer.start(server, {
      topic: 'Poison',
      maxReconsumeTimes: 3,
      rpcHook: retries.rpcHook,
      listener: ([message]) => {
        storedMs.push(message!.storeTimestamp)
        return 'RECONSUME_LATER'
      }
    })
    await retries.pass(server, [10, 30, 60], () => consumer.received.length)
    const pauses = storedMs.slice(1).map((ms, index) => Math.floor((ms - storedMs[index]!) / 10_000))
    assert.deepEqual(pauses, [1, 3, 6])
    await using dead = await TestConsumer.start(server, { topic: '%DLQ%consumers', consumerGroup: 'undertakers' })
    await dead.untilReceived(1)
  })

  it('says so when its time is that of the system, or what it is given is no duration', async () => {
    await using server = await startServer()
    assert.throws(() => server.clock, /clock: 'virtual'/)
    await using virtual = await startServer({ clock: 'virtual' })
    for (const duration of ['soon', '2', '', -1, NaN]) {
      assert.throws(() => virtual.clock.advance(duration), InvalidArgumentError)
    }
  })
})
