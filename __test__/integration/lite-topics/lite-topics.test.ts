import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { after, before, describe, it } from 'node:test'
import { promisify } from 'node:util'
import { jsonOf, parseMessageLine } from '../../../ts/message/message-json.js'
import type { RPCHook, Server } from '../../../ts/index.js'
import { Admin, Message, MessagesExpiredError, Producer, follow, startCluster, startServer } from '../../../ts/index.js'
import { messageFromStored } from '../../../ts/message/message.js'
import { consistentHash } from '../../../ts/route/lite-topic.js'
import { EXPIRED, NOT_FOUND, OUTAGE, allow, allowInFile } from '../../support/background-errors.js'
import { liteConsumers, startConsumer } from '../../support/checks/lite-consumers.js'
import { bodies, numbers, sendingAndFollowing, setUp, take } from '../../support/checks/lite-topics.js'
import { startProducer } from '../../support/clients/clients.js'
import { repositoryRoot } from '../../support/repository.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, NOT_FOUND)

describe('lite topics', () => {
  let server: Server
  before(async () => void (server = await startServer()))
  after(() => server.shutdown())

  sendingAndFollowing(() => server, true)
  liteConsumers(() => server)

  it('names are hashed as by Guava', () => {
    assert.deepEqual(
      numbers(12).map(hash => consistentHash(+hash, 100)),
      [0, 55, 62, 8, 45, 59, 86, 97, 82, 59, 73, 37]
    )
  })

  it("a caller's own field with a similar name stays its own", () => {
    const init = { topic: 'T', body: 'x', siteTopic: 'a/b' }
    assert.equal(new Message(init).liteTopic, undefined)
  })

  it('an ordinary topic refuses a name, in a send and in follow()', async () => {
    await using t = await setUp(server, 'NORMAL')
    await assert.rejects(t.send('a', 'x'), /LITE/)
    await assert.rejects(take(1, { ...t.at, liteTopic: 'a' }), /LITE/)
  })

  it('an exported message and a resent one keep their name, and get a new place', async () => {
    await using t = await setUp(server)
    await t.send('a', 'x')
    const at = { ...t.at, liteTopic: 'a' }
    const [original] = await take(1, at)
    const { content } = parseMessageLine(Buffer.from(JSON.stringify(jsonOf(original!))))
    assert.deepEqual(content.properties, {})
    await t.producer.send(messageFromStored({ ...content, topic: at.topic }))
    await t.admin.messages.resend(original!)
    assert.deepEqual(
      (await take(3, at)).map(({ liteOffset }) => liteOffset),
      [0, 1, 2]
    )
  })

  it('a deduplicationId applies', async () => {
    await using t = await setUp(server)
    const message = { topic: t.at.topic, liteTopic: 'a', body: 'x', deduplicationId: 'one' }
    assert.deepEqual(
      (await t.producer.sendBatch([message, message])).map(sent => sent.duplicate),
      [false, true]
    )
  })

  it('follow() refuses a damaged cursor, and that of another name', async () => {
    await using t = await setUp(server)
    await t.send('a', 'x')
    const { cursor } = (await take(1, { ...t.at, liteTopic: 'a' }))[0]!
    assert.throws(() => follow({ ...t.at, liteTopic: 'b', from: cursor }), { code: 'RMQ_ARGUMENT' })
    for (const from of [cursor.slice(1), `${cursor}\n`, '_'.repeat(999), 'last', [cursor, cursor], new Date(NaN)]) {
      assert.throws(() => follow({ ...t.at, liteTopic: 'a', from }), { code: 'RMQ_ARGUMENT' })
    }
  })

  it('follow() reports a name that has begun again, and reads it from its start', async () => {
    await using t = await setUp(server)
    await t.send('a', 'old', 'unread')
    const { cursor: from } = (await take(1, { ...t.at, liteTopic: 'a' }))[0]!
    await t.admin.topics.delete(t.at.topic)
    await t.send('a', '0', '1', '2')
    const errors: Error[] = []
    const read = await take(3, { ...t.at, liteTopic: 'a', from, onError: error => errors.push(error) })
    assert.deepEqual(bodies(read), numbers(3))
    assert.deepEqual(
      errors.map(error => error instanceof MessagesExpiredError),
      [true]
    )
  })

  it('follow() notices a topic that is recreated and refilled while the loop is busy', async () => {
    await using t = await setUp(server, 'NORMAL')
    const { topic } = t.at
    const send = (body: string) => t.producer.send({ topic, body }, queues => queues[0]!, undefined)
    await send('old')
    const read = []
    for await (const { body } of follow({ ...t.at, onError: allow(EXPIRED), signal: AbortSignal.timeout(60_000) })) {
      read.push(String(body))
      if (read.includes('b')) break
      if (read.length > 1) continue
      await t.admin.topics.delete(topic)
      for (const next of 'ab') await send(next)
    }
    assert.deepEqual(read, ['old', 'a', 'b'])
  })

  it('follow() notices a recreated topic at a cursor that is after filtered messages', async () => {
    await using t = await setUp(server, 'NORMAL')
    const { topic } = t.at
    const send = (tags: string, body: string) => t.producer.send({ topic, tags, body }, queues => queues[0]!, undefined)
    for (const tags of 'xy') await send(tags, 'old')
    await take(2, t.at)
    const { cursor: from } = (await take(1, { ...t.at, filter: 'x' }))[0]!
    await t.admin.topics.delete(topic)
    for (const body of numbers(3)) await send('x', body)
    await take(3, t.at)
    const errors: Error[] = []
    const read = await take(3, { ...t.at, filter: 'x', from, onError: error => errors.push(error) })
    assert.deepEqual(bodies(read), numbers(3))
    assert.ok(errors[0] instanceof MessagesExpiredError)
  })

  for (const [type, liteTopic] of [
    ['LITE', 'a'],
    ['NORMAL', undefined]
  ] as const) {
    it(`follow() from the end notices a recreated ${type} topic before its first message`, async () => {
      await using t = await setUp(server, type)
      const { topic } = t.at
      const send = (body: string) =>
        t.producer.send({ topic, body, ...(liteTopic ? { liteTopic } : { orderingKey: 'a' }) })
      await send('old')
      await take(1, { ...t.at, liteTopic })
      let isWaiting = false
      const rpcHook: RPCHook = {
        doBeforeRequest(_address, { extFields }) {
          isWaiting ||= Number(extFields?.['queueOffset']) === 1 && Number(extFields?.['suspendTimeoutMillis']) > 0
        },
        doAfterResponse() {}
      }
      const reading = take(3, { ...t.at, liteTopic, from: 'end', rpcHook, onError: allow(EXPIRED) })
      await until('it waits at the end', () => isWaiting)
      await t.admin.topics.delete(topic)
      await Promise.all(numbers(3).map(send))
      assert.deepEqual(bodies(await reading), numbers(3))
    })
  }

  it('a wildcard member goes on after a refused subscription', async () => {
    await using t = await setUp(server)
    const [consumerGroup, seen] = [await t.group({ 'lite.sub.wildcard': 'true' }), new Set<string>()]
    await using consumer = await startConsumer({ ...t.at, consumerGroup }, ({ body }) => seen.add(String(body)))
    await assert.rejects(consumer.subscribe('a'))
    await t.send('b', 'after')
    await until('it arrives', () => seen.has('after'))
  })

  it('a member sends its names again as soon as the broker has lost them', async () => {
    await using t = await setUp(server)
    const [consumerGroup, seen] = [await t.group(), new Set<string>()]
    const options = { ...t.at, consumerGroup, onError: allow(/^BrokerError: consuming the lite topics/) }
    await using consumer = await startConsumer(options, ({ body }) => seen.add(String(body)))
    await consumer.subscribe('a')
    await t.send('a', 'before')
    await until('the first arrives', () => seen.has('before'))
    await using admin = new Admin({ namesrvAddr: t.at.namesrvAddr })
    await admin.start()
    await admin.groups.delete(consumerGroup)
    await t.send('a', 'after')
    await until('the second arrives', () => seen.has('after'), { timeoutMs: 10_000 })
  })

  it('a thousand readers share their route lookups, and send nothing but reads', async () => {
    await using t = await setUp(server)
    const codes: number[] = []
    const rpcHook: RPCHook = { doBeforeRequest: (_address, { code }) => void codes.push(code), doAfterResponse() {} }
    const readers = numbers(1_000).map(liteTopic => take(1, { ...t.at, liteTopic, rpcHook }))
    await t.producer.sendBatch(numbers(1_000).map(body => ({ topic: t.at.topic, liteTopic: body, body })))
    assert.deepEqual(bodies((await Promise.all(readers)).flat()), numbers(1_000))
    // One request asks for the broker's version, because one of 4.x would never respond to a read.
    assert.deepEqual([...new Set(codes)], [105, 35, 21040])
    assert.equal(codes.filter(code => code === 35).length, 1)
    assert.ok(codes.filter(code => code === 105).length < 20)
  })

  it('the process exits when its last reader has ended', async () => {
    await using t = await setUp(server)
    const program = `const signal = AbortSignal.timeout(300)
      require('./dist/index.js').follow({ ...${JSON.stringify(t.at)}, signal }).next().then(({ done }) => console.log(done))`
    const { stdout } = await promisify(execFile)(process.execPath, ['-e', program], {
      cwd: repositoryRoot(),
      timeout: 10_000
    })
    assert.match(stdout, /true/)
  })

  it('follow() reads names whose parent is on several brokers', async () => {
    await using cluster = await startCluster({ replicaGroups: 2 })
    const at = { namesrvAddr: cluster.nameServerAddress, topic: 'Chats' }
    await using admin = new Admin({ namesrvAddr: at.namesrvAddr })
    await admin.start()
    await admin.topics.create(at.topic, { attributes: { 'message.type': 'LITE' } })
    await until('both have it', async () => (await admin.topics.route(at.topic)).queueDatas.length === 2)
    await using producer = await startProducer(cluster, { sendMsgTimeout: 60_000 })
    for (const liteTopic of numbers(8)) {
      await producer.sendBatch(numbers(40).map(body => ({ topic: at.topic, liteTopic, body })))
      assert.deepEqual(bodies(await take(40, { ...at, liteTopic })), numbers(40))
    }
  })

  it('follow() and a consumer wait for the parent, and read on through a failover', async () => {
    await using cluster = await startCluster()
    const at = { namesrvAddr: cluster.nameServerAddress, topic: 'Chats' }
    const reading = take(20, { ...at, liteTopic: 'a' })
    const seen = new Set<string>()
    await using consumer = await startConsumer({ ...at, consumerGroup: 'new' }, ({ body }) => seen.add(String(body)))
    await consumer.subscribe('a')
    await using producer = new Producer({
      namesrvAddr: at.namesrvAddr,
      producerGroup: 'p',
      sendMsgTimeout: 15_000
    })
    await producer.start()
    for (const body of numbers(20)) {
      if (body === '10') await (await cluster.master()).stop()
      await producer.send({ topic: 'Chats', liteTopic: 'a', body })
    }
    assert.deepEqual(bodies(await reading), numbers(20))
    await until('all are consumed', () => seen.size === 20, { timeoutMs: 15_000 })
    assert.deepEqual([...seen], numbers(20))
  })
})
