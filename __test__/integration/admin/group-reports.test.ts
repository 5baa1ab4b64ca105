/** `Admin`, `lag`, `messages show`, `doctor` and the console agree on a group that is in trouble. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, before, describe, it } from 'node:test'
import { stateOf } from '../../../ts/console/monitor.js'
import {
  Admin,
  LitePullConsumer,
  PushConsumer,
  type Producer,
  type Server,
  VirtualClock,
  startServer
} from '../../../ts/index.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { UNACKNOWLEDGED, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

allowInFile(UNACKNOWLEDGED)

const QUICK = { persistConsumerOffsetInterval: 100 }

describe('reports on a group', () => {
  const clock = new VirtualClock()
  let server: Server
  let admin: Admin
  let producer: Producer

  before(async () => {
    server = await startServer({
      clock,
      config: { fileReservedTime: 1, mappedFileSizeCommitLog: 1 << 20, maxMessageSize: 200_000 }
    })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    producer = await startProducer(server)
  })

  after(async () => {
    for (const each of [producer, admin, server]) await each.shutdown()
  })

  async function output(line: string): Promise<string> {
    await using command = cli(...line.split(' '), '-n', server.nameServerAddress)
    await command.exited()
    return command.stdout + command.stderr
  }

  /** A topic and a group of this name. */
  async function create(name: string, queues = 1): Promise<string> {
    await admin.topics.create(name, { readQueueNums: queues, writeQueueNums: queues })
    await admin.groups.create(name)
    return name
  }

  /** A stopped group with two dead letters. */
  async function withDeadLetters(name: string): Promise<string> {
    const topic = await create(name)
    await producer.send([
      { topic, body: 'a' },
      { topic, body: 'b' }
    ])
    await using failing = await TestConsumer.start(server, {
      ...QUICK,
      topic,
      consumerGroup: topic,
      maxReconsumeTimes: 0,
      listener: () => 'RECONSUME_LATER'
    })
    await failing.untilReceived(2)
    await until('both are dead letters', async () => (await admin.messages.countDeadLetters(topic)) === 2)
    return topic
  }

  it('follow a failing message through its retry to the dead letters', async () => {
    const topic = await create('Failing')
    const { offsetMsgId } = await producer.send({ topic, body: 'x' })
    const message = (await admin.messages.find(topic, offsetMsgId))!
    const tracked = async (state: string) => (await admin.messages.track(message))[0]?.trackType === state
    await using consumer = await TestConsumer.start(server, {
      ...QUICK,
      topic,
      consumerGroup: topic,
      maxReconsumeTimes: 1,
      listener: () => 'RECONSUME_LATER'
    })
    await consumer.untilReceived(1)
    await until('a retry is pending', () => tracked('RETRYING'))
    clock.advance('11s')
    await until('it is a dead letter', () => tracked('DEAD_LETTER'))
    await until('the dead letters have a route', () => admin.topics.route('%DLQ%Failing'))
    assert.match(await output(`messages show -t Failing ${offsetMsgId}`), /^Failing +DEAD_LETTER RECONSUME_LATER/m)
    assert.match(await output('lag'), /^group Failing: 1 dead letter$/m)
    assert.match(
      await output('doctor -g Failing --seconds 1'),
      /^FAULT +every delivery to group Failing failed[^]*^warning group Failing has 1 dead letter/m
    )
  })

  it('show the age of the oldest message, in a draining queue of a group that has never committed', async () => {
    const topic = await create('Draining', 2)
    await producer.send({ topic, body: 'x' }, queues => queues[1]!, undefined)
    await using consumer = new LitePullConsumer({
      namesrvAddr: server.nameServerAddress,
      consumerGroup: topic,
      autoCommit: false
    })
    consumer.subscribe(topic)
    await consumer.start()
    await until('it is pulled', async () => (await consumer.poll(100)).length > 0)
    clock.advance('20s')
    assert.match(await output('lag'), /^Draining +Draining +1 +1 +20 s$/m)
    await admin.topics.update(topic, { writeQueueNums: 1 })
    const { lag, behindMs } = stateOf(await admin.groups.lag(topic), 0)
    assert.equal(lag, 1)
    assert.notEqual(behindMs, null)
  })

  it('call the lag of a broadcasting group unknown', async () => {
    using offsets = new TemporaryDirectory()
    const topic = await create('Broadcast')
    await using member = await TestConsumer.start(server, {
      topic,
      consumerGroup: topic,
      messageModel: 'BROADCASTING',
      localOffsetStoreDir: offsets.path
    })
    await member.untilAssigned(1)
    await until('it is a member', () => admin.groups.members(topic))
    assert.equal(stateOf(await admin.groups.lag(topic), 0).lag, null)
    assert.match(await output('lag -g Broadcast'), /unknown: it broadcasts/)
  })

  it('count a replay only when it reaches the group, though a killed member still holds a lock', async () => {
    const topic = await withDeadLetters('Locked')
    const remoting = new RemotingClient()
    const mqSet = await producer.fetchPublishMessageQueues(topic)
    const body = Buffer.from(JSON.stringify({ consumerGroup: topic, clientId: 'killed', mqSet }))
    await remoting.invoke(server.brokerAddress, { code: RequestCode.LOCK_BATCH_MQ, body }, { timeoutMs: 10_000 })
    assert.equal(await admin.messages.replay(topic, { onlyGroup: true }), 2)
    await remoting.close()
    assert.equal(await admin.messages.countDeadLetters(topic), 0)
    clock.advance('2s')
    await using consumer = await TestConsumer.start(server, { topic, consumerGroup: topic })
    await consumer.untilReceived(2)
    assert.deepEqual(consumer.bodies, ['a', 'b'])
  })

  it('count no new dead letters after a replay to a running orderly group', async () => {
    const topic = await withDeadLetters('Orderly')
    const bodies: string[] = []
    await using consumer = new PushConsumer({
      namesrvAddr: server.nameServerAddress,
      consumerGroup: topic,
      maxReconsumeTimes: 0
    })
    consumer.subscribe(topic)
    consumer.eachMessage(({ body }) => void bodies.push(String(body)), { orderly: true })
    await consumer.start()
    await until('it has locked a queue', () => consumer.assignedMessageQueues.length > 0)
    assert.equal(await admin.messages.replay(topic, { onlyGroup: true }), 2)
    clock.advance('2s')
    await until('both arrive', () => bodies.length === 2)
    assert.equal(await admin.messages.countDeadLetters(topic, { all: true }), 2)
  })

  it('count expired messages apart from the lag', async () => {
    const topic = await create('Expired')
    const { messageQueue } = await producer.send({ topic, body: 'consumed' })
    await admin.offsets.set(topic, messageQueue, 1)
    for (let i = 0; i < 15; i++) await producer.send({ topic, body: randomBytes(100_000) })
    clock.advance('2h')
    const min = await until('the first file is deleted', async () => {
      clock.advance('10s')
      await admin.brokers.deleteExpiredCommitLogs()
      return (await admin.offsets.min(messageQueue)).toNumber()
    })
    const { lag, expired, behindMs } = stateOf(await admin.groups.lag(topic), 0)
    assert.deepEqual([lag, expired], [16 - min, min - 1])
    assert.ok(behindMs! >= 7_200_000)
    assert.match(await output('lag -g Expired'), new RegExp(`^lag ${lag},.*\n${expired} messages expired`, 'm'))
    assert.match(await output('doctor -g Expired --seconds 1'), new RegExp(`^warning ${expired} messages expired`, 'm'))
  })
})
