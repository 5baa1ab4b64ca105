/** Limits for a whole group, and what the tools say about them. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { GroupDetails } from '../../../ts/console/types.js'
import { examineGroup } from '../../../ts/doctor/group.js'
import type { GroupLimitSettings, Producer, Server } from '../../../ts/index.js'
import { Admin, PushConsumer, SimpleConsumer, VirtualClock, startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { ask, startConsole } from '../../support/checks/console.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, gateway, numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { GrpcClient } from '../../support/clients/grpc.js'
import { rawCommand } from '../../support/clients/raw-command.js'
import { FakeServer, knows, reply } from '../../support/fakes/fake-server.js'
import { portOf } from '../../support/servers/group-setup.js'
import { until } from '../../support/until.js'

describe('the limits of a group', () => {
  const clock = new VirtualClock()
  let server: Server
  let admin: Admin
  let producer: Producer

  before(async () => {
    server = await startServer({ clock, grpcPort: 0 })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    producer = await startProducer(server)
  })
  after(async () => {
    for (const each of [producer, admin, server]) await each.shutdown()
  })

  /** A topic with messages, and a group of the same name. */
  async function create(name: string, limits: GroupLimitSettings, count: number): Promise<string> {
    await admin.topics.create(name, { readQueueNums: 1, writeQueueNums: 1 })
    await admin.groups.create(name, limits)
    await sendTexts(producer, name, numbered('job', count))
    return name
  }

  async function output(line: string): Promise<string> {
    await using command = cli(...line.split(' '), '-n', server.nameServerAddress)
    await command.exited()
    return command.stdout + command.stderr
  }

  const findings = async (group: string) => (await examineGroup(admin, group, undefined, 1)).map(({ what }) => what)

  it('are set, kept, removed and validated', async () => {
    const limits = async () => {
      const { maxInFlight, rateLimit } = (await admin.groups.config('Set', server.brokerAddress))!
      return [maxInFlight, rateLimit]
    }
    assert.match(await output('groups create Set --max-in-flight 5 --rate-limit 0.1'), /not to those in pull mode/)
    await admin.groups.update('Set', { retryMaxTimes: 3 })
    assert.deepEqual(await limits(), [5, 0.1])
    assert.match(await output('groups ls'), /^Set .* 5 in flight, 1 in 10 s$/m)
    await output('groups update Set --no-max-in-flight')
    await admin.groups.update('Set', { maxInFlight: null, rateLimit: 1 / 60 })
    assert.deepEqual(await limits(), [undefined, 1 / 60])
    for (const invalid of [{ maxInFlight: 0 }, { maxInFlight: 1.5 }, { rateLimit: 0 }, { rateLimit: Infinity }])
      await assert.rejects(admin.groups.update('Set', invalid), { code: 'RMQ_ARGUMENT' })
  })

  it('hold for all workers together, and the tools name the one that is reached', async () => {
    const topic = await create('Shared', { maxInFlight: 3 }, 40)
    const { passed, open } = gateway()
    let [running, most] = [0, 0]
    const listener = async (): Promise<void> => {
      most = Math.max(most, ++running)
      await passed
      running--
    }
    const options = { topic, consumerGroup: topic, consumeMode: 'POP', listener } as const
    await using first = await TestConsumer.start(server, options)
    await using second = await TestConsumer.start(server, { ...options, instanceName: 'second' })
    await until('three are running', () => running === 3)
    const limits = { maxInFlight: 3, reached: 'maxInFlight' }
    assert.deepEqual((await admin.groups.lag(topic)).limits, limits)
    const { queues } = await second.consumer.health()
    assert.equal(queues.find(({ messageQueue }) => messageQueue.topic === topic)?.limitedBy, 'groupMaxInFlight')
    assert.match(await output('lag'), /^group Shared: messages wait at the group's limit of 3 in flight$/m)
    assert.deepEqual(await findings(topic), [
      'group Shared has 2 members, and 40 messages waiting at its limit of 3 in flight'
    ])
    const served = await startConsole(server.nameServerAddress)
    const page = await ask(`${served.url}/api/group?group=${topic}`).finally(() => served.close())
    assert.deepEqual((JSON.parse(page.text) as GroupDetails).limits, limits)
    open()
    await until('all are done', () => first.received.length + second.received.length === 40)
    assert.equal(most, 3)
  })

  it('are reported by doctor when an added broker lacks them', async () => {
    await using first = await startServer({ config: { brokerName: 'old' } })
    await using own = new Admin({ namesrvAddr: first.nameServerAddress })
    await own.start()
    await own.groups.create('Grown', { maxInFlight: 2, rateLimit: 5 })
    await using added = await startServer({ nameServers: [first.nameServerAddress], config: { brokerName: 'new' } })
    await own.topics.create('Grown')
    await using _ = await TestConsumer.start(first, {
      topic: 'Grown',
      consumerGroup: 'Grown',
      consumeMode: 'POP'
    })
    await until(
      'both have the group',
      async () => (await own.groups.config('Grown', added.brokerAddress)) !== undefined
    )
    const warnings = async () =>
      (await examineGroup(own, 'Grown', undefined, 1))
        .filter(({ level }) => level === 'warning')
        .map(({ what, advice }) => `${what}: ${advice}`)
    assert.deepEqual(await warnings(), [
      'group Grown has a limit of 2 in flight on old, but not on new: rocketmq-native groups update Grown --max-in-flight 2',
      'group Grown has a limit of 5/s on old, but not on new: rocketmq-native groups update Grown --rate-limit 5'
    ])
    await own.groups.update('Grown', { maxInFlight: 2, rateLimit: 5 })
    assert.deepEqual(await warnings(), [])
  })

  it('do not count a job that waits for its retry, with or without a reason', async () => {
    const topic = await create('Failing', { maxInFlight: 1 }, 3)
    const consumeFromWhere = 'CONSUME_FROM_FIRST_OFFSET'
    await using consumer = new SimpleConsumer({
      namesrvAddr: server.nameServerAddress,
      consumerGroup: topic,
      consumeFromWhere
    })
    consumer.subscribe(topic)
    await consumer.start()
    for (const error of [undefined, new Error('down'), undefined]) {
      const received = await consumer.receive({ maxMessages: 8, waitMs: 10_000 })
      assert.equal(received.length, 1)
      await consumer.nack(received[0]!, { delayMs: 3_600_000, error })
    }
    assert.deepEqual((await consumer.health()).failingTopics, [topic])
  })

  it("pace deliveries by the broker's clock", async () => {
    const topic = await create('Paced', { rateLimit: 2 }, 5)
    await using consumer = await TestConsumer.start(server, { topic, consumerGroup: topic, consumeMode: 'POP' })
    for (const delivered of [2, 4]) {
      await consumer.untilReceived(delivered)
      await until('they are acknowledged', async () => (await admin.groups.lag(topic)).inflight.isZero())
      const { lag, limits } = await admin.groups.lag(topic)
      assert.deepEqual([lag.toNumber(), limits?.reached], [5 - delivered, 'rateLimit'])
      clock.advance('1s')
    }
    await consumer.untilReceived(5)
  })

  it('are not used up by a worker that is busy with another topic', async () => {
    const [first, second] = [await create('Busy', { maxInFlight: 2 }, 0), await create('Other', {}, 0)]
    await using worker = new PushConsumer({
      namesrvAddr: server.nameServerAddress,
      consumerGroup: first,
      consumeMode: 'POP',
      consumeThreadMax: 1
    })
    const end = gateway()
    for (const topic of [first, second]) worker.subscribe(topic, '*', () => end.passed)
    await worker.start()
    const fields = { consumerGroup: first, topic: second, queueId: '-1' }
    const heldPops = async () => (await rawCommand(portOf(server), 200_055, fields)).extFields?.['pollingNum']
    await until('it waits for the other topic', async () => (await heldPops()) === '1')
    await sendTexts(producer, first, ['long'])
    await until('it asks for nothing more', async () => (await heldPops()) === '0')
    end.open()
  })

  it('hold over gRPC, where only a push consumer frees room by delaying a message', async () => {
    const topic = await create('Grpc', { maxInFlight: 2 }, 0)
    using client = new GrpcClient(server.grpcAddress!)
    await client.receive(topic, topic)
    await sendTexts(producer, topic, ['a', 'b', 'c', 'd'])
    const receive = async (fields: object) => (await client.receive(topic, topic, fields)).messages
    const [simple] = await until('one is received', async () => {
      const messages = await receive({ batchSize: 1 })
      return messages.length > 0 && messages
    })
    const pushed = await receive({ autoRenew: true })
    assert.equal(pushed.length, 1)
    const counts = []
    for (const { systemProperties } of [simple, pushed[0]]) {
      const { receiptHandle } = systemProperties
      const request = {
        topic: { name: topic },
        group: { name: topic },
        receiptHandle,
        invisibleDuration: { seconds: 600 }
      }
      assert.equal(await client.code('ChangeInvisibleDuration', request), 'OK')
      counts.push((await receive({})).length)
    }
    assert.deepEqual(counts, [0, 1])
  })

  it('are reported as having no effect on members that pull', async () => {
    const topic = await create('Pulled', { maxInFlight: 1 }, 3)
    await using consumer = await TestConsumer.start(server, { topic, consumerGroup: topic })
    await consumer.untilReceived(3)
    assert.match(
      String(await findings(topic)),
      /the limits of group Pulled \(1 in flight\) do not apply to its members/
    )
  })

  it('are refused before any change by a broker that has none', async () => {
    const codes: number[] = []
    await using broker = await FakeServer.start((request, socket) => {
      codes.push(request.code)
      const isList = request.code === RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG
      socket.write(reply(request, isList ? { body: Buffer.from('{"subscriptionGroupTable":{}}') } : { code: 3 }))
    })
    const cluster = knows(['apache', broker.address])
    await using nameServer = await FakeServer.start((request, socket) => void socket.write(cluster(request)))
    await using other = new Admin({ namesrvAddr: nameServer.address })
    await other.start()
    await assert.rejects(other.groups.create('G', { rateLimit: 1 }), /broker apache cannot limit group G/)
    assert.ok(!codes.includes(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP))
  })
})
