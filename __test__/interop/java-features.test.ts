/** Apache's client on our broker: messages that come later, again, to some, or when a transaction ends, and what mqadmin asks. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { ProduceRequest, ReceivedRow } from '../support/clients/client.js'
import { TextConsumer } from '../support/clients/text-consumer.js'
import { NativeServer } from '../support/servers/native-server.js'
import { until } from '../support/until.js'
import { arrived } from './helpers/exchange.js'
import { JavaClient } from './helpers/java-client.js'

const PROPERTIES = {
  messageDelayLevel: '1s 2s 1s 1s 1s',
  timerPrecisionMs: 100,
  recallMessageEnable: true,
  enablePropertyFilter: true,
  transactionTimeOut: 500,
  transactionCheckInterval: 500
}

/** Each attempt as the message's index and how often it had failed, sorted. */
const attempts = (rows: readonly ReceivedRow[]) => rows.map(row => `${row.index}:${row.reconsumeTimes}`).toSorted()

// Most of the time is spent waiting.
describe("Apache's client on our broker", { concurrency: true }, () => {
  let server: NativeServer
  let java: JavaClient

  before(async () => {
    ;[server, java] = await Promise.all([NativeServer.start({ properties: PROPERTIES }), JavaClient.start('ROCKETMQ')])
  })

  after(async () => {
    for (const each of [java, server]) await each?.[Symbol.asyncDispose]()
  })

  /** Where a test sends to, and with which group. */
  async function place(topic: string, queues = 1) {
    const { nameServer, address } = server
    await java.createTopic({ nameServer, brokerAddress: address, topic, queues })
    return { nameServer, topic, group: `group_${topic}` }
  }

  /** What is in the dead letter queue of a group, once that is `count` messages. */
  async function deadLetters(group: string, count: number): Promise<ReceivedRow[]> {
    const topic = `%DLQ%${group}`
    await using member = await java.join({ nameServer: server.nameServer, topic, group: `reads_${group}` })
    return await member.received(count)
  }

  it('gets delayed messages in time, however the time is told, and none that was recalled', async () => {
    const common = { ...(await place('Delays')), count: 1, bytes: 10 }
    await using member = await java.join(common)
    const begin = Date.now()
    const send = async (from: number, delay: ProduceRequest['delay']) =>
      (await java.produce({ ...common, from, delay }))[0]!
    // The recall must come before the delivery, and starts a producer of its own in a busy JVM.
    const recalled = await send(9, { delayTimeSec: 15 })
    assert.equal(await java.recall({ ...common, recallHandle: recalled.recallHandle! }), recalled.msgId)
    const waits = [
      [2_000, { delayTimeLevel: 2 }],
      [1_000, { delayTimeSec: 1 }],
      [1_500, { delayMs: 1_500 }],
      [2_500, { deliverTimeMs: begin + 2_500 }],
      // Later than the one that was recalled.
      [15_000, { delayTimeSec: 15 }]
    ] as const
    const sent = await Promise.all(waits.map(([, delay], index) => send(index, delay)))
    const rows = await arrived(member, 0, waits.length)
    for (const [index, [delayMs]] of waits.entries()) {
      const row = rows.get(index)!
      assert.ok(row.storeTimestamp >= begin + delayMs, `${index} came after ${row.storeTimestamp - begin} ms`)
      assert.equal(row.msgId, sent[index]!.msgId)
    }
    assert.equal((await member.received(0)).length, waits.length)
  })

  it('gets what it gives back again, as often as it wants, and then as a dead letter', async () => {
    const common = await place('Retries')
    const patient = { ...common, failures: 2 }
    const strict = { ...common, group: 'strict', failures: 9, maxReconsumeTimes: 1 }
    await using one = await java.join(patient)
    await using other = await java.join(strict)
    await java.produce({ ...common, count: 2, bytes: 10, tags: 'TagA', keys: 'k' })
    const rows = await one.received(6)
    assert.deepEqual(attempts(rows), ['0:0', '0:1', '0:2', '1:0', '1:1', '1:2'])
    for (const row of rows) assert.deepEqual([row.topic, row.tags, row.keys], [common.topic, 'TagA', `k${row.index}`])
    const dead = await deadLetters('strict', 2)
    assert.deepEqual(dead.map(row => row.index).toSorted(), [0, 1])
    assert.deepEqual(attempts(await other.received(0)), ['0:0', '0:1', '1:0', '1:1'])
  })

  it('gets messages in order again where it stopped, and loses none of them to the dead letters too soon', async () => {
    const common = { ...(await place('Orders')), orderly: true }
    await using patient = await java.join({ ...common, failures: 2 })
    await using strict = await java.join({ ...common, group: 'strict_orders', failures: 9, maxReconsumeTimes: 1 })
    await java.produce({ ...common, count: 2, bytes: 10 })
    const inOrder = (await patient.received(6)).map(row => row.index)
    assert.deepEqual(inOrder, [0, 0, 0, 1, 1, 1])
    assert.deepEqual((await deadLetters('strict_orders', 2)).map(row => row.index).toSorted(), [0, 1])
    assert.deepEqual(attempts(await strict.received(0)), ['0:0', '0:1', '1:0', '1:1'])
  })

  it('gets what an SQL92 expression picks, of delayed messages too', async () => {
    const common = { ...(await place('Sql')), count: 1, bytes: 10 }
    await using member = await java.join({ ...common, sql: "price BETWEEN 5 AND 10 AND TAGS = 'TagA'" })
    const messages = [
      [0, '5', 'TagA', { delayMs: 300 }],
      [10, '4', 'TagA'],
      [11, '11', 'TagA'],
      [12, '7', 'TagB'],
      [1, '10', 'TagA']
    ] as const
    for (const [from, price, tags, delay] of messages) {
      await java.produce({ ...common, from, tags, properties: { price }, delay })
    }
    await arrived(member, 0, 2)
    assert.equal((await member.received(0)).length, 2)
  })

  it('is asked how its transactions ended', async () => {
    const { nameServer } = server
    const group = { group: 'java_transactions', topic: 'Transactions', nameServer, state: 'COMMIT_MESSAGE' }
    const member = await java.joinTransactions(group)
    const transactionId = await member.send('theirs')
    await using consumer = await TextConsumer.start(nameServer, group.topic)
    await consumer.untilReceived('theirs')
    assert.deepEqual(new Set(await member.leave()), new Set([transactionId]))
  })

  it('gets replies to its requests', async () => {
    const { nameServer, topic } = await place('Requests')
    await using _ = await java.startReplier({ nameServer, topic })
    const reply = await java.request({ nameServer, topic, body: 'ping', timeoutMs: 30_000 })
    assert.deepEqual([reply.body, reply.topic], ['re: ping', 'DefaultCluster_REPLY_TOPIC'])
  })

  it('tells mqadmin what its consumers do, and does what mqadmin says', async () => {
    const count = 4
    const common = await place('Asked', 2)
    await using member = await java.join(common)
    const sent = await java.produce({ ...common, count, bytes: 10 })
    await member.received(count)
    const [clientId] = await java.askClient<string[]>('members', common)
    const about = { ...common, clientId }
    const { topics, properties } = await java.askClient<{ topics: string[]; properties: Record<string, string> }>(
      'runningInfo',
      about
    )
    assert.ok(topics.includes(common.topic), topics.join())
    assert.equal(properties['PROP_CONSUME_TYPE'], 'CONSUME_PASSIVELY')
    const consumed = await java.askClient('consumeMessageDirectly', { ...about, msgId: sent[1]!.offsetMsgId! })
    assert.deepEqual(consumed, { consumeResult: 'CR_SUCCESS' })
    assert.equal((await member.received(count + 1)).at(-1)!.index, 1)
    // The broker knows the offsets of the group once they were stored.
    const reset = await until('the offsets can be reset', () =>
      java.askClient<Record<string, number>>('resetOffsetByTime', { ...about, timestamp: 0 })
    )
    assert.deepEqual(reset, { 0: 0, 1: 0 })
    await member.received(2 * count + 1)
  })
})
