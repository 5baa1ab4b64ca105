/** Administration while consumers run, calls are stopped, and there are two brokers. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { after, before, describe, it } from 'node:test'
import { examineGroup } from '../../../ts/doctor/group.js'
import { Admin, type Producer, type Server, startServer } from '../../../ts/index.js'
import { viewRecord } from '../../../ts/message/view-record.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { ACCESS_DENIED, LISTENER_FAILURE, OUTAGE, allow, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, gateway, numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { FakeCluster, FakeServer, knows, reply } from '../../support/fakes/fake-server.js'
import { recordsAt } from '../../support/fakes/records.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

describe('steering a cluster', () => {
  let server: Server
  /** Leaves resets to the members of a group, as brokers of version 4 do. */
  let old: Server
  let admin: Admin
  let producer: Producer

  before(async () => {
    server = await startServer({ configText: 'brokerName=new' })
    old = await startServer({
      nameServers: [server.nameServerAddress],
      configText: 'brokerName=old\nbrokerClusterName=Old\nuseServerSideResetOffset=false'
    })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    producer = await startProducer(server)
  })

  after(async () => {
    for (const each of [producer, admin, old, server]) await each?.shutdown()
  })

  async function storedIn(topic: string): Promise<number> {
    return (await admin.topics.stats(topic)).queues.reduce((sum, { maxOffset }) => sum + maxOffset.toNumber(), 0)
  }

  /** Creates a topic of two queues with so many messages. */
  async function fill(topic: string, count: number, broker = 'new'): Promise<void> {
    await admin.topics.create(topic, { readQueueNums: 2, writeQueueNums: 2 }, { brokers: [broker] })
    await sendTexts(producer, topic, numbered('m', count))
    await until('all are in their queues', async () => (await storedIn(topic)) === count)
  }

  /** Creates a topic, and a group of the same name that gives up all its messages. */
  async function giveUp(topic: string, count: number): Promise<void> {
    await fill(topic, count)
    await using _ = await TestConsumer.start(server, {
      topic,
      consumerGroup: topic,
      maxReconsumeTimes: 0,
      listener: () => Promise.reject(new Error('refused')),
      onError: allow(LISTENER_FAILURE)
    })
    await until('all are dead letters', async () => (await admin.messages.countDeadLetters(topic)) === count)
  }

  async function assertStored(topic: string, count: number): Promise<void> {
    await until('the copies are in their queues', async () => (await storedIn(topic)) >= count)
    assert.equal(await storedIn(topic), count)
  }

  it('sends no dead letter twice when a replay is stopped and goes on', async () => {
    await giveUp('Stopped', 4)
    const stop = new AbortController()
    const stopped = admin.messages.replay('Stopped', { signal: stop.signal, onSent: () => stop.abort() })
    await assert.rejects(stopped, { code: 'RMQ_ABORTED' })
    await admin.messages.replay('Stopped')
    await assertStored('%RETRY%Stopped', 4)
  })

  it('sends no dead letter twice when two replays meet', async () => {
    await giveUp('Met', 4)
    await Promise.allSettled([admin.messages.replay('Met'), admin.messages.replay('Met')])
    await assertStored('%RETRY%Met', 4)
  })

  it('replays again within seconds after a replay was killed', async () => {
    await giveUp('Killed', 4)
    const program = `
      const { Admin } = require(${JSON.stringify(require.resolve('../../../ts/index.js'))})
      const admin = new Admin({ namesrvAddr: '${server.nameServerAddress}' })
      admin.start().then(() => admin.messages.replay('Killed', { filter: () => process.kill(process.pid, 'SIGKILL') }))`
    await once(spawn(process.execPath, ['-e', program], { stdio: 'inherit' }), 'exit')
    await assert.rejects(admin.messages.replay('Killed'), /another replay of \S+ is running/)
    // A lock that is only not renewed lasts for a minute.
    await until('the lock is free', () => admin.messages.replay('Killed').catch(() => 0), { timeoutMs: 30_000 })
    await assertStored('%RETRY%Killed', 4)
  })

  it('sets offsets of resting groups only, where the broker would rewind running members', async () => {
    await admin.groups.create('Resting', {}, { brokers: ['old'] })
    await fill('Running', 4, 'old')
    await using member = await TestConsumer.start(server, { topic: 'Running', consumerGroup: 'Running' })
    await member.untilReceived(4)
    const [queue] = await producer.fetchPublishMessageQueues('Running')
    await assert.rejects(admin.offsets.set('Running', queue!, 1), /stop group Running first/)
    await admin.offsets.set('Resting', queue!, 1)
    assert.equal((await admin.groups.lag('Resting', { topic: 'Running' })).lag.toNumber(), 3)
  })

  it('has a group go on from cloned offsets, not from an earlier reset', async () => {
    await fill('Cloned', 4)
    for (const [group, to] of [
      ['Source', 'end'],
      ['Copy', 'begin']
    ] as const) {
      await admin.groups.create(group, {}, { brokers: ['new'] })
      await admin.offsets.reset(group, 'Cloned', to)
    }
    await admin.offsets.clone('Source', 'Copy', 'Cloned')
    await sendTexts(producer, 'Cloned', ['next'])
    await using member = await TestConsumer.start(server, { topic: 'Cloned', consumerGroup: 'Copy' })
    await member.untilReceived(1)
    assert.deepEqual(member.bodies, ['next'])
  })

  it('keeps the other brokers of an ordered topic when one changes', async () => {
    await admin.topics.create('Ordered', { order: true, writeQueueNums: 2 }, { brokers: ['new', 'old'] })
    await admin.topics.update('Ordered', { writeQueueNums: 4 }, { brokers: [old.brokerAddress] })
    assert.equal(await admin.nameServers.value('ORDER_TOPIC_CONFIG', 'Ordered'), 'new:2;old:4')
  })

  it('finds clients that only the second broker knows', async () => {
    await using cluster = await FakeCluster.start('a', 'b')
    const body = Buffer.from(JSON.stringify({ connectionSet: [{ clientId: 'c' }], jstack: 'idle' }))
    for (const code of [RequestCode.GET_PRODUCER_CONNECTION_LIST, RequestCode.GET_CONSUMER_RUNNING_INFO]) {
      cluster.scripts.set(code, (request, socket) => {
        const isSecond = cluster.addresses.get('b') === `127.0.0.1:${socket.localPort}`
        socket.write(reply(request, isSecond ? { body } : { code: 1, remark: 'not online' }))
      })
    }
    await using asking = new Admin({ namesrvAddr: cluster.nameServerAddress })
    await asking.start()
    assert.equal((await asking.clients.producers('G', 'T')).length, 1)
    assert.equal((await asking.clients.consumer('G', 'c')).jstack, 'idle')
  })

  it("reads the stack and the result of a member as Go's client writes them", async () => {
    await using cluster = await FakeCluster.start('a')
    const stack = 'goroutine 1 [running]:\n\tmain.go:7\n'
    for (const [code, text] of [
      [RequestCode.GET_CONSUMER_RUNNING_INFO, `{"mqTable":{}, "jstack":"${stack}" }`],
      [RequestCode.CONSUME_MESSAGE_DIRECTLY, '{"consumeResult":1}']
    ] as const) {
      cluster.scripts.set(code, (request, socket) => void socket.write(reply(request, { body: Buffer.from(text) })))
    }
    await using asking = new Admin({ namesrvAddr: cluster.nameServerAddress })
    await asking.start()
    assert.equal((await asking.clients.consumer('G', 'c', { jstack: true })).jstack, stack)
    const message = viewRecord(recordsAt([0]), { brokerName: 'a' })
    assert.equal((await asking.messages.consumeDirectly(message, 'G', 'c')).consumeResult, 'CR_LATER')
  })

  it('prints the lag that the other brokers tell when one fails', async () => {
    await fill('Partial', 2)
    await admin.groups.create('Partial', {}, { brokers: ['new'] })
    await admin.offsets.reset('Partial', 'Partial', 'begin')
    await using failing = await FakeServer.start((request, socket) => void socket.write(reply(request, { code: 1 })))
    const answer = knows(['new', server.brokerAddress], ['failing', failing.address])
    await using nameServer = await FakeServer.start((request, socket) => void socket.write(answer(request)))
    await using lag = cli('lag', '-n', nameServer.address)
    assert.equal(await lag.exited(), 1, lag.stderr)
    assert.match(lag.stdout, /\nPartial +Partial +2 /)
    assert.match(lag.stderr, /^broker failing is omitted: /)
  })

  /** What the doctor says of a group. */
  async function verdict(group: string): Promise<string> {
    return (await examineGroup(admin, group, undefined, 0)).map(({ level, what }) => `${level} ${what}`).join('\n')
  }

  it('has the doctor accept a static topic, and the same tags in another order', async () => {
    await admin.topics.putStatic('Static', 2, { brokers: ['new'] })
    const options = { topic: 'Static', consumerGroup: 'Static' }
    await using one = await TestConsumer.start(server, { ...options, instanceName: 'one', expression: 'A || B' })
    await using two = await TestConsumer.start(server, { ...options, instanceName: 'two', expression: 'B||A' })
    await until('both have queues', () => [one, two].every(({ consumer }) => consumer.assignedMessageQueues.length > 0))
    await until('the doctor is content', async () =>
      (await verdict('Static')).startsWith('ok group Static has 2 members')
    )
  })

  it('has the doctor tell no lag of a broadcasting group, whose offsets brokers do not know', async () => {
    await fill('Broadcast', 2)
    await using member = await TestConsumer.start(server, {
      topic: 'Broadcast',
      consumerGroup: 'Broadcast',
      messageModel: 'BROADCASTING',
      offsetStore: { readOffset: () => 0, persist: () => undefined }
    })
    await member.untilReceived(2)
    assert.equal(await verdict('Broadcast'), 'ok group Broadcast has 1 member, and each keeps its own offsets')
  })

  it('has the doctor find a listener that hangs at its first message, and a forbidden topic', async t => {
    await fill('Hanging', 1)
    const { passed, open } = gateway()
    const options = {
      topic: 'Hanging',
      consumerGroup: 'Hanging',
      listener: () => passed,
      onError: allow(ACCESS_DENIED)
    }
    await using member = await TestConsumer.start(server, options)
    using _ = { [Symbol.dispose]: open }
    await until('it has queues', () => member.consumer.assignedMessageQueues.length > 0)
    const lag = await admin.groups.lag('Hanging')
    const queues = lag.queues.map(each => ({ ...each, oldestAgeMs: each.oldestAgeMs! + 120_000 }))
    t.mock.method(admin.groups, 'lag', async () => ({ ...lag, queues }))
    assert.match(await verdict('Hanging'), /stuck at a message older than 1 min/)
    await admin.groups.readable('Hanging', 'Hanging', false, { brokers: ['new'] })
    assert.match(await verdict('Hanging'), /fault group Hanging may not read topic Hanging/)
  })

  it('fails to remove read queues that still hold messages', async () => {
    await admin.topics.create('Held', { readQueueNums: 2, writeQueueNums: 2 }, { brokers: ['new'] })
    await sendTexts(producer, 'Held', ['a', 'b'])
    await admin.topics.update('Held', { writeQueueNums: 1 })
    await assert.rejects(admin.topics.update('Held', { readQueueNums: 1 }), /keeps the 2 queues of topic Held/)
  })

  it('sends copies to the queue of their ordering key', async () => {
    await fill('Keyed', 0)
    const { offsetMsgId } = await producer.send({ topic: 'Keyed', body: 'one', orderingKey: 'customer' })
    const message = (await admin.messages.find('Keyed', offsetMsgId))!
    for (let i = 0; i < 2; i++) await admin.messages.resend(message)
    await assertStored('Keyed', 3)
    assert.equal((await admin.topics.stats('Keyed')).queues[message.queueId]!.maxOffset.toNumber(), 3)
  })
})

describe('a static topic on one of two brokers of a cluster', () => {
  it('is created, and takes and gives messages', async () => {
    await using one = await startServer({ configText: 'brokerName=one' })
    await using _ = await startServer({ nameServers: [one.nameServerAddress], configText: 'brokerName=two' })
    await using admin = new Admin({ namesrvAddr: one.nameServerAddress })
    await admin.start()
    await admin.topics.putStatic('Static', 2, { brokers: ['one'] })
    await using producer = await startProducer(one)
    await sendTexts(producer, 'Static', numbered('m', 4))
    await using consumer = await TestConsumer.start(one, { topic: 'Static' })
    await consumer.untilReceived(4)
    assert.deepEqual(consumer.bodies, numbered('m', 4))
  })
})
