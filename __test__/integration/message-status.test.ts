/** "What happened to my job?" */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { MessageLookup, MessageState, MessageStatus, Producer, Server } from '../../ts/index.js'
import { Admin, SimpleConsumer, VirtualClock, startServer } from '../../ts/index.js'
import { ask, startConsole } from '../interop/helpers/console.js'
import { TemporaryDirectory } from '../interop/helpers/owned.js'
import { until } from '../interop/helpers/until.js'
import { cli } from './helpers/cli.js'
import { TestConsumer, gateway, startProducer } from './helpers/clients.js'
import { keyOf, setUpSecured } from './helpers/secured-setup.js'

const QUICK = { persistConsumerOffsetInterval: 100, onError: () => undefined }

describe('the status of a message', () => {
  const clock = new VirtualClock()
  let server: Server
  let admin: Admin
  let producer: Producer

  before(async () => {
    server = await startServer({ clock, config: { recallMessageEnable: true } })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    producer = await startProducer(server)
  })
  after(async () => {
    for (const each of [producer, admin, server]) await each.shutdown()
  })

  async function create(topic: string): Promise<string> {
    await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 })
    await until('it has a route', () => admin.topics.route(topic))
    return topic
  }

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
    return until(`it is ${state}`, check, { timeoutMs: 20_000 })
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
          }
        })
        await reaches(topic, lookup, 'running', 1)
        gates[0]!.open()
        const { nextAttemptAt, failure } = await reaches(topic, lookup, 'retrying', 1)
        assert.deepEqual([nextAttemptAt, failure?.message], [clock.now.getTime() + 10_000, 'call 1: refused'])
        clock.advance('11s')
        assert.equal((await reaches(topic, lookup, 'running', 2)).failure?.message, 'call 1: refused')
        gates[1]!.open()
        assert.equal((await reaches(topic, lookup, 'dead', 2)).failure?.message, 'call 2: refused')
        await until('it is replayed', async () => (await admin.messages.replay(topic, { onlyGroup })) === 1)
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

  it('is printed by the command line, and shown by the console', async () => {
    const topic = await create('Shown')
    const { msgId } = await producer.send({ topic, body: 'x', keys: 'k' })
    await using worker = await TestConsumer.start(server, {
      ...QUICK,
      topic,
      consumerGroup: topic,
      consumeMode: 'POP',
      listener: () => assert.fail(new RangeError('too large'))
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
    assert.deepEqual(JSON.parse(page.text), [status])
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

it('Get on a topic and a group shows their delayed messages and retries, and no others', async () => {
  await using setup = await setUpSecured(['Jobs', 'Other'])
  await setup.addUser('web', 'Allow Get Topic:Jobs', 'Allow Get Group:workers')
  const asRoot = { credentials: keyOf('root'), onError() {} }
  await using producer = await startProducer(setup.server, asRoot)
  for (const topic of ['Jobs', 'Other']) {
    await until('it has a route', () => setup.admin.topics.route(topic))
    await producer.send({ topic, body: 'x', keys: 'later', delayMs: 600_000 })
    await producer.send({ topic, body: 'x', keys: 'failing' })
  }
  const options = { ...asRoot, topic: 'Jobs', consumerGroup: 'workers', listener: () => assert.fail('down') }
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
