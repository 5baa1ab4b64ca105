/** What lite topics do on both brokers. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { it } from 'node:test'
import type { FollowOptions, FollowedMessage, MessageExt } from '../../../ts/index.js'
import { Admin, Producer, TransactionProducer, follow } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import '../background-errors.js'
import { until } from '../until.js'

export interface LiteServer {
  readonly nameServerAddress: string
  readonly brokerAddress: string
}

export const bodies = (messages: readonly MessageExt[]): string[] => messages.map(({ body }) => body.toString())
export const numbers = (count: number): string[] => Array.from({ length: count }, (_, at) => String(at))

/** The first messages of a stream. */
export async function take(count: number, options: FollowOptions): Promise<FollowedMessage[]> {
  const messages: FollowedMessage[] = []
  for await (const message of follow({ signal: AbortSignal.timeout(60_000), ...options })) {
    if (messages.push(message) === count) break
  }
  return messages
}

/** A new topic with a producer. */
export async function setUp({ nameServerAddress: namesrvAddr, brokerAddress }: LiteServer, type = 'LITE') {
  const topic = `T${randomUUID().slice(0, 8)}`
  const remoting = new RemotingClient()
  async function ask(code: number, extFields: Record<string, string | number>, body = ''): Promise<void> {
    const request = { code, extFields, body: Buffer.from(body) }
    const response = await remoting.invoke(brokerAddress, request, { timeoutMs: 10_000 })
    assert.equal(response.code, 0, response.remark)
  }
  const settings = { defaultTopic: 'TBW102', readQueueNums: 4, writeQueueNums: 4, perm: 6, order: 'false' }
  const attributes = `+message.type=${type}`
  await ask(RequestCode.UPDATE_AND_CREATE_TOPIC, { topic, ...settings, topicFilterType: 'SINGLE_TAG', attributes })
  const admin = new Admin({ namesrvAddr })
  await admin.start()
  const producer = new Producer({ namesrvAddr, producerGroup: topic, autoBatch: true, sendMsgTimeout: 15_000 })
  await producer.start()
  await until('the route', async () => (await admin.topics.list()).includes(topic))
  return {
    at: { namesrvAddr, topic },
    admin,
    producer,
    send: (liteTopic: string, ...texts: string[]) =>
      producer.sendBatch(texts.map(body => ({ topic, liteTopic, body }))),
    /** Creates a lite group. */
    async group(more: Record<string, string> = {}): Promise<string> {
      const groupName = `G${randomUUID().slice(0, 8)}`
      const all = Object.entries({ 'lite.bind.topic': topic, ...more }).map(([name, value]) => [`+${name}`, value])
      const config = { groupName, consumeMessageOrderly: true, attributes: Object.fromEntries(all) as object }
      await ask(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, JSON.stringify(config))
      return groupName
    },
    async [Symbol.asyncDispose]() {
      await Promise.all([producer.shutdown(), admin.shutdown(), remoting.close()])
    }
  }
}

export function sendingAndFollowing(server: () => LiteServer, isOwn: boolean): void {
  it('concurrent sends of a name keep their order and their queue, also with autoBatch', async () => {
    await using t = await setUp(server())
    const { topic } = t.at
    const sent = await Promise.all(numbers(200).map(body => t.producer.send({ topic, liteTopic: 'a', body })))
    assert.equal(new Set(sent.map(({ messageQueue }) => messageQueue.queueId)).size, 1)
    const read = await take(200, { ...t.at, liteTopic: 'a' })
    assert.deepEqual(bodies(read), numbers(200))
    assert.deepEqual(
      read.map(({ liteTopic, liteOffset }) => `${liteTopic}${liteOffset}`),
      numbers(200).map(at => `a${at}`)
    )
  })

  it('each form of send reaches the lite topic once, or is refused', async () => {
    await using t = await setUp(server())
    const message = { topic: t.at.topic, liteTopic: 'a', body: 'plain' }
    const { messageQueue } = await t.producer.send(message)
    await assert.rejects(t.producer.send([message, message]), /use sendBatch/)
    await assert.rejects(t.producer.send(message, messageQueue), /decides the queue/)
    await assert.rejects(t.producer.send({ ...message, liteTopic: 'a/b' }), /letters, digits/)
    await t.producer.sendOneway({ ...message, body: 'one-way' })
    await t.producer.send({ ...message, body: 'timer', delayMs: 100 })
    await using transactions = new TransactionProducer({
      namesrvAddr: t.at.namesrvAddr,
      producerGroup: 'lite-transactions',
      transactionListener: {
        executeLocalTransaction: () => 'COMMIT_MESSAGE',
        checkLocalTransaction: () => 'COMMIT_MESSAGE'
      }
    })
    await transactions.start()
    const transaction = transactions.sendMessageInTransaction({ ...message, body: 'transaction' })
    await (isOwn ? transaction : assert.rejects(transaction, /before its commit/))
    await t.producer.send((await take(1, { ...t.at, liteTopic: 'a' }))[0]!)
    const read = await take(isOwn ? 5 : 4, { ...t.at, liteTopic: 'a' })
    assert.deepEqual(bodies(read).sort(), ['one-way', 'plain', 'plain', 'timer', ...(isOwn ? ['transaction'] : [])])
  })

  it('follow() waits for a lite topic, and starts at a cursor, a time or the end', async () => {
    await using t = await setUp(server())
    const at = { ...t.at, liteTopic: 'a' }
    const waiting = take(3, { ...at, from: undefined })
    await t.send('other', 'x')
    await t.send('a', '0', '1', '2')
    const read = await waiting
    assert.match(read[0]!.cursor, /^[\w-]{1,40}$/)
    assert.deepEqual(bodies(await take(2, { ...at, from: read[0]!.cursor })), ['1', '2'])
    const from = new Date(read[2]!.storeTimestamp + 1)
    await until('the next millisecond', () => Date.now() > from.getTime())
    await t.send('a', '3')
    assert.deepEqual(bodies(await take(1, { ...at, from })), ['3'])
    let latest: FollowedMessage[] | undefined
    void take(1, { ...at, from: 'end' }).then(messages => (latest = messages))
    await until('a message after the end', async () => (await t.send('a', 'new')) && latest !== undefined)
    assert.deepEqual(bodies(latest!), ['new'])
  })

  for (const liteTopic of ['a', undefined]) {
    it(`follow() from the end of a ${liteTopic ? 'lite topic' : 'topic'} begins at its call`, async () => {
      await using t = await setUp(server(), liteTopic ? 'LITE' : 'NORMAL')
      const send = (body: string) =>
        t.producer.send({ topic: t.at.topic, body, ...(liteTopic ? { liteTopic } : { orderingKey: 'a' }) })
      for (const round of numbers(10)) {
        await send(`before ${round}`)
        const messages = follow({ ...t.at, liteTopic, from: 'end', signal: AbortSignal.timeout(10_000) })
        await send(`after ${round}`)
        assert.equal(String((await messages.next()).value?.body), `after ${round}`)
        await messages.return!()
      }
    })
  }

  it('follow() resumes a filtered topic after every message without a gap or a repeat', async () => {
    await using t = await setUp(server(), 'NORMAL')
    // These two tags have the same hash.
    for (const body of numbers(24))
      await t.producer.send({ topic: t.at.topic, body, tags: +body < 12 ? 'Aa' : 'BB' }, 9_000)
    const read: FollowedMessage[] = []
    while (read.length < 12) read.push(...(await take(1, { ...t.at, filter: 'BB', from: read.at(-1)?.cursor })))
    assert.deepEqual(bodies(read).sort(), numbers(24).slice(12))
  })
}
