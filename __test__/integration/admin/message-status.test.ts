/** "What happened to my job?" */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { MessageExt, MessageLookup, MessageState, MessageStatus, Producer, Server } from '../../../ts/index.js'
import { Admin, LiteTopicConsumer, SimpleConsumer, VirtualClock, startServer } from '../../../ts/index.js'
import { DELIVERY_LIMIT, LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { ask, startConsole } from '../../support/checks/console.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, gateway, startProducer } from '../../support/clients/clients.js'
import { GrpcClient } from '../../support/clients/grpc.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { DAY_MS, SHORT_LOG, createTopic, fillLogFile } from '../../support/servers/retention.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'
import { until } from '../../support/until.js'

const QUICK = { persistConsumerOffsetInterval: 100 }

describe('the status of a message', () => {
  const clock = new VirtualClock()
  let server: Server
  let admin: Admin
  let producer: Producer

  before(async () => {
    server = await startServer({ clock, grpcPort: 0, config: { recallMessageEnable: true } })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    producer = await startProducer(server)
  })
  after(async () => {
    for (const each of [producer, admin, server]) await each.shutdown()
  })

  async function create(topic: string): Promise<string> {
    await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 })
    await admin.groups.create(topic)
    return topic
  }

  /** Its jobs have one attempt, and fail by default. */
  function startWorker(topic: string, options: Partial<Parameters<typeof TestConsumer.start>[1]> = {}) {
    const failing = { retry: { attempts: 1 }, listener: () => assert.fail('down') }
    return TestConsumer.start(server, {
      ...QUICK,
      topic,
      consumerGroup: topic,
      consumeMode: 'POP',
      ...failing,
      onError: allow(LISTENER_FAILURE, DELIVERY_LIMIT),
      ...options
    })
  }

  const replay = (group: string, onlyGroup: boolean) =>
    until('it is replayed', async () => (await admin.messages.replay(group, { onlyGroup })) === 1)

  /** The group has the topic's name. */
  function reaches(
    topic: string,
    lookup: MessageLookup,
    state: MessageState,
    attempts: number
  ): Promise<MessageStatus> {
    const check = async (): Promise<MessageStatus> => {
      const [status] = await admin.messages.status(topic, lookup, { group: topic })
      assert.deepEqual([status?.state, status?.attempts], [state, attempts])
      return status!
    }
    return until(`it is ${state}`, check)
  }

  for (const consumeMode of ['POP', 'PULL'] as const) {
    for (const onlyGroup of [false, true]) {
      it(`follows a job through its retry, dead letter and replay (${consumeMode}, onlyGroup: ${onlyGroup})`, async () => {
        const topic = await create(`Life-${consumeMode}-${onlyGroup}`)
        // A replay is found by its key, or else by a search.
        const { msgId: id } = await producer.send({ topic, body: 'x', ...(onlyGroup && { keys: 'invoice-7' }) })
        const lookup = onlyGroup ? { key: 'invoice-7' } : { id }
        await reaches(topic, lookup, 'waiting', 0)
        const gates = [gateway(), gateway()]
        let calls = 0
        await using worker = await TestConsumer.start(server, {
          ...QUICK,
          topic,
          consumerGroup: topic,
          consumeMode,
          retry: { attempts: 2 },
          async listener() {
            if (++calls > gates.length) return
            await gates[calls - 1]!.passed
            throw new TypeError(`call ${calls}`, { cause: new Error('refused') })
          },
          onError: allow(LISTENER_FAILURE)
        })
        await reaches(topic, lookup, 'running', 1)
        gates[0]!.open()
        const { nextAttemptAt, failure } = await reaches(topic, lookup, 'retrying', 1)
        assert.deepEqual([nextAttemptAt, failure?.message], [clock.now.getTime() + 10_000, 'call 1: refused'])
        clock.advance('11s')
        assert.equal((await reaches(topic, lookup, 'running', 2)).failure?.message, 'call 1: refused')
        gates[1]!.open()
        assert.equal((await reaches(topic, lookup, 'dead', 2)).failure?.message, 'call 2: refused')
        await replay(topic, onlyGroup)
        await worker.untilReceived(1)
        // A pull consumer would first commit after ten seconds.
        await worker.consumer.shutdown()
        const { msgId, replayedAs } = await reaches(topic, lookup, 'done', 3)
        assert.ok(msgId === id && replayedAs !== undefined && replayedAs !== id)
        const [track] = await admin.messages.track((await admin.messages.find(topic, id))!)
        assert.deepEqual([track?.trackType, track?.detail], ['DEAD_LETTER', 'replayed since'])
      })
    }
  }

  it('finds timers and delay levels by either id and by key, until they are due or recalled', async () => {
    const topic = await create('Later')
    const nowMs = clock.now.getTime()
    const timer = await producer.send({ topic, body: 'x', keys: 'timer', deliverAt: nowMs + 90_000 })
    await producer.send({ topic, body: 'x', keys: 'level', delayTimeLevel: 5 })
    const recalled = await producer.send({ topic, body: 'x', keys: 'recalled', deliverAt: nowMs + 90_000 })
    await producer.recallMessage(topic, recalled.recallHandle!)
    for (const lookup of [{ id: timer.msgId }, { id: timer.offsetMsgId }, { key: 'timer' }]) {
      assert.deepEqual(await admin.messages.status(topic, lookup), [
        { msgId: timer.msgId, state: 'scheduled', attempts: 0, nextAttemptAt: nowMs + 90_000 }
      ])
    }
    assert.equal((await reaches(topic, { key: 'level' }, 'scheduled', 0)).nextAttemptAt, nowMs + 60_000)
    clock.advance('2m')
    for (const key of ['timer', 'level']) await reaches(topic, { key }, 'waiting', 0)
    await reaches(topic, { key: 'recalled' }, 'recalled', 0)
    assert.deepEqual(await admin.messages.status(await create('Elsewhere'), { key: 'recalled' }), [])
    assert.deepEqual(await admin.messages.status(topic, { id: 'unknown' }, { group: topic }), [])
    await assert.rejects(admin.messages.status(topic, { id: 'a', key: 'b' }), { code: 'RMQ_ARGUMENT' })
  })

  it('stays dead after its letter is discarded, unless that was replayed', async () => {
    const topic = await create('Discarded')
    const failing = new Set(['dead', 'replayed'])
    for (const keys of ['done', ...failing]) await producer.send({ topic, body: 'x', keys })
    await using _ = await startWorker(topic, { listener: ([job]) => assert.ok(!failing.has(job!.keys!)) })
    await until('both are dead', async () => (await admin.messages.countDeadLetters(topic)) === 2)
    failing.delete('replayed')
    await admin.messages.replay(topic, { filter: ({ keys }) => keys === 'replayed' })
    await admin.messages.discardDeadLetters(topic, { before: clock.now.getTime() + 1 })
    assert.match((await reaches(topic, { key: 'dead' }, 'dead', 1)).detail!, /discarded/)
    await reaches(topic, { key: 'replayed' }, 'done', 2)
    assert.equal((await reaches(topic, { key: 'done' }, 'done', 1)).detail, undefined)
    await admin.topics.delete(`%DLQ%${topic}`)
    await reaches(topic, { key: 'dead' }, 'unknown', 1)
  })

  for (const protocol of ['remoting', 'gRPC']) {
    it(`counts only the deliveries of a job that is never acknowledged (${protocol})`, async () => {
      const topic = await create(`Crash-${protocol}`)
      await admin.groups.update(topic, { retryMaxTimes: 1 })
      await producer.send({ topic, body: 'x', keys: 'k' })
      using client = new GrpcClient(server.grpcAddress!)
      await until('it is received', async () => (await client.receive(topic, topic)).messages.length === 1)
      clock.advance('31s')
      await until('it is received again', async () => (await client.receive(topic, topic)).messages.length === 1)
      clock.advance('31s')
      await reaches(topic, { key: 'k' }, 'retrying', 2)
      await using _ = protocol === 'gRPC' ? undefined : await startWorker(topic)
      if (protocol === 'gRPC') await client.receive(topic, topic)
      assert.equal((await reaches(topic, { key: 'k' }, 'dead', 2)).failure?.name, 'DeliveryLimitError')
    })
  }

  it('says when it depends on a filter that may have been another', async () => {
    const topic = await create('Filter')
    for (const tags of ['b', 'a']) await producer.send({ topic, body: 'x', keys: tags, tags })
    await using worker = await startWorker(topic, { expression: 'a', listener() {} })
    assert.match((await reaches(topic, { key: 'a' }, 'done', 1)).detail!, /filter has changed/)
    assert.match((await reaches(topic, { key: 'b' }, 'filtered', 0)).detail!, /filter has changed/)
    await worker.consumer.shutdown()
    assert.match((await reaches(topic, { key: 'b' }, 'done', 1)).detail!, /or filtered out/)
  })

  it('is filtered when a new filter skips its POP retry', async () => {
    const topic = await create('RetryFilter')
    await producer.send({ topic, body: 'x', keys: 'job', tags: 'a' })
    await using first = await startWorker(topic, { expression: 'a', retry: { attempts: 5, backoff: 60_000 } })
    await reaches(topic, { key: 'job' }, 'retrying', 1)
    await first.consumer.shutdown()
    await using second = await startWorker(topic, { expression: 'b', listener() {} })
    await producer.send({ topic, body: 'x', tags: 'b' })
    await second.untilReceived(1)
    clock.advance('2m')
    assert.match((await reaches(topic, { key: 'job' }, 'filtered', 1)).failure!.message, /down/)
    await second.consumer.shutdown()
    assert.match((await reaches(topic, { key: 'job' }, 'done', 2)).detail!, /or filtered out/)
  })

  it('is unknown after its lite parent was recreated, although the group has passed its offset', async () => {
    const topic = 'RecreatedLite'
    async function sendToNewParent() {
      await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1, attributes: { 'message.type': 'LITE' } })
      const { msgId } = await producer.send({ topic, liteTopic: 's', body: 'x' })
      return (await admin.messages.find(topic, msgId))!
    }
    const message = await sendToNewParent()
    await admin.topics.delete(topic)
    await sendToNewParent()
    await admin.groups.create(topic, { liteParent: topic })
    await using consumer = new LiteTopicConsumer({ namesrvAddr: server.nameServerAddress, consumerGroup: topic, topic })
    const handled = new Promise<MessageExt>(resolve => consumer.eachMessage(resolve))
    await consumer.start()
    await consumer.subscribe(['s'], { from: { last: 10 } })
    await reaches(topic, { message: await handled }, 'done', 1)
    assert.match((await reaches(topic, { message }, 'unknown', 0)).detail!, /deleted with its topic/)
  })

  it('is unknown after its topic was recreated, although the group has passed its offset', async () => {
    const topic = await create('Recreated')
    const { msgId } = await producer.send({ topic, body: 'x' })
    const message = (await admin.messages.find(topic, msgId))!
    await admin.topics.delete(topic)
    await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 })
    await producer.send({ topic, body: 'x', keys: 'new' })
    await using _ = await startWorker(topic, { listener() {} })
    await reaches(topic, { key: 'new' }, 'done', 1)
    assert.match((await reaches(topic, { message }, 'unknown', 0)).detail!, /deleted with its topic/)
  })

  it("follows each replay of its group's letters in turn, and not that of another group", async () => {
    const topic = await create('Replays')
    const { msgId: id } = await producer.send({ topic, body: 'x', keys: 'k' })
    let isFixed = false
    await using _ = await startWorker(topic, { listener: () => assert.ok(isFixed) })
    await using other = await startWorker(topic, { consumerGroup: 'other' })
    await until('it is dead there', async () => (await admin.messages.countDeadLetters('other')) === 1)
    await other.consumer.shutdown()
    for (const [at, onlyGroup] of [true, false].entries()) {
      await reaches(topic, { id }, 'dead', at + 1)
      await replay(topic, onlyGroup)
    }
    const { replayedAs } = await reaches(topic, { id }, 'dead', 3)
    await replay('other', false)
    await until('that copy fails too', async () => (await admin.messages.countDeadLetters(topic)) === 2)
    isFixed = true
    await admin.messages.replay(topic, { onlyGroup: true, filter: ({ msgId }) => msgId === replayedAs })
    await reaches(topic, { id }, 'done', 4)
  })

  it('waits and runs again after a reset, although it has a dead letter', async () => {
    const topic = await create('Reset')
    await producer.send({ topic, body: 'x', keys: 'k' })
    {
      await using _ = await startWorker(topic)
      await reaches(topic, { key: 'k' }, 'dead', 1)
    }
    await admin.offsets.reset(topic, topic, new Date(0))
    await reaches(topic, { key: 'k' }, 'waiting', 0)
    const gate = gateway()
    await using _ = await startWorker(topic, { listener: () => gate.passed })
    await reaches(topic, { key: 'k' }, 'running', 1).finally(gate.open)
  })

  it('names a group that does not exist and an unknown option, and is empty for an offset without a message', async () => {
    const topic = await create('Typos')
    const { offsetMsgId: id } = await producer.send({ topic, body: 'x' })
    const [status] = await admin.messages.status(topic, { id }, { group: 'typo' })
    assert.equal(status?.state, 'unknown')
    assert.match(status.detail!, /has no group typo/)
    await assert.rejects(
      admin.messages.status(topic, { id }, { consumerGroup: topic } as object),
      /option consumerGroup/
    )
    assert.deepEqual(await admin.messages.status(topic, { id: `${id.slice(0, -8)}7FFFFFFF` }), [])
  })

  it('is printed by the command line, and shown by the console', async () => {
    const topic = await create('Shown')
    const { msgId } = await producer.send({ topic, body: 'x', keys: 'k' })
    await using worker = await TestConsumer.start(server, {
      ...QUICK,
      topic,
      consumerGroup: topic,
      consumeMode: 'POP',
      listener: () => assert.fail(new RangeError('too large')),
      onError: allow(LISTENER_FAILURE)
    })
    const status = await reaches(topic, { id: msgId }, 'retrying', 1)
    assert.equal(status.failure?.clientId, worker.consumer.clientId)
    await using command = cli('messages', 'status', '-t', topic, '--key', 'k', '-n', server.nameServerAddress)
    await command.exited()
    assert.match(command.stdout, /Shown +retrying \(1 attempt; next at .*\) +RangeError: too large$/m)
    const { brokerName } = (await admin.messages.find(topic, msgId))!
    const served = await startConsole(server.nameServerAddress)
    const position = `topic=${topic}&brokerName=${brokerName}&queueId=0&queueOffset=0`
    const page = await ask(`${served.url}/api/message/groups?${position}`).finally(() => served.close())
    assert.deepEqual(JSON.parse(page.text), { groups: [status] })
  })
})

it('a restart keeps which jobs are running, retrying and done, and the last error', async () => {
  using directory = new TemporaryDirectory()
  {
    await using server = await startServer({ dataDir: directory.path })
    await using producer = await startProducer(server)
    for (const body of ['running', 'retrying', 'done']) await producer.send({ topic: 'Jobs', body, keys: body })
    const options = { consumerGroup: 'workers', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const
    await using worker = new SimpleConsumer({
      namesrvAddr: server.nameServerAddress,
      invisibleTimeMs: 600_000,
      ...options
    })
    worker.subscribe('Jobs')
    await worker.start()
    let count = 0
    for await (const job of worker.messages()) {
      if (job.keys === 'done') await worker.ack(job)
      if (job.keys === 'retrying') await worker.nack(job, { delayMs: 600_000, error: new Error('down') })
      if (++count === 3) break
    }
  }
  await using server = await startServer({ dataDir: directory.path })
  await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  for (const key of ['running', 'retrying', 'done']) {
    const [status] = await admin.messages.status('Jobs', { key })
    assert.deepEqual([status?.state, status?.failure?.message], [key, key === 'retrying' ? 'down' : undefined])
  }
})

const states = async (by: Admin, topic: string, key: string) =>
  String((await by.messages.status(topic, { key }, { group: 'workers' })).map(({ state }) => state))

const FAILING = {
  ...QUICK,
  topic: 'Jobs',
  consumerGroup: 'workers',
  consumeMode: 'POP',
  retry: { attempts: 1 },
  listener: () => assert.fail('down'),
  onError: allow(LISTENER_FAILURE)
} as const

it('a job is unknown once its dead letter has left the log without a trace', async () => {
  const clock = new VirtualClock()
  await using server = await startServer({ clock, config: SHORT_LOG })
  await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  await using producer = await startProducer(server)
  await createTopic(admin, 'Jobs', 90 * DAY_MS)
  await producer.send({ topic: 'Jobs', body: 'x', keys: 'k' })
  {
    await using _ = await TestConsumer.start(server, FAILING)
    await until('it is dead', async () => (await admin.messages.countDeadLetters('workers')) === 1)
  }
  clock.advance('1s')
  await admin.messages.discardDeadLetters('workers', { before: clock.now })
  await fillLogFile(producer)
  clock.advance('61s')
  await until('it is unknown', async () => (clock.advance(200), (await states(admin, 'Jobs', 'k')) === 'unknown'), {
    timeoutMs: 20_000
  })
})

it('without a key index a finished job is unknown, and the command line names the index', async () => {
  await using server = await startServer({ config: { messageIndexEnable: false } })
  await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  await using producer = await startProducer(server)
  const { offsetMsgId: id } = await producer.send({ topic: 'Jobs', body: 'x', keys: 'k' })
  await using _ = await TestConsumer.start(server, FAILING)
  await until('it is unknown', async () => (await admin.messages.status('Jobs', { id }))[0]?.state === 'unknown')
  await using command = cli('messages', 'status', '-t', 'Jobs', '--key', 'k', '-n', server.nameServerAddress)
  await command.exited()
  assert.match(command.stderr, /no key index/)
})

it('Get on a topic and a group shows their delayed messages and retries, and no others', async () => {
  await using setup = await setUpSecured(['Jobs', 'Other'])
  await setup.addUser('web', 'Allow Get Topic:Jobs', 'Allow Get Group:workers')
  const asRoot = { credentials: keyOf('root') }
  await using producer = await startProducer(setup.server, asRoot)
  for (const topic of ['Jobs', 'Other']) {
    await producer.send({ topic, body: 'x', keys: 'later', delayMs: 600_000 })
    await producer.send({ topic, body: 'x', keys: 'failing' })
  }
  const options = {
    ...asRoot,
    topic: 'Jobs',
    consumerGroup: 'workers',
    listener: () => assert.fail('down'),
    onError: allow(LISTENER_FAILURE)
  }
  await using worker = await TestConsumer.start(setup.server, options)
  worker.consumer.subscribe('Other')
  await using admin = new Admin({ namesrvAddr: setup.namesrvAddr, credentials: keyOf('web') })
  await admin.start()
  await until('the other has failed', async () => (await states(setup.admin, 'Other', 'failing')) === 'retrying')
  await until('only its own is seen', async () => (await states(admin, 'Jobs', 'failing')) === 'retrying', {
    timeoutMs: 10_000
  })
  assert.equal(await states(admin, 'Jobs', 'later'), 'scheduled')
  await assert.rejects(states(admin, 'Other', 'later'), { responseCode: 16 })
})
