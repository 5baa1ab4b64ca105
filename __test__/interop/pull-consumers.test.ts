/** Our pull consumer on Apache's broker, alone and in a group with Apache's own consumers. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { LitePullConsumer } from '../../ts/index.js'
import { UNACKNOWLEDGED, allow } from '../support/background-errors.js'
import { crcOf } from '../support/clients/bodies.js'
import type { GroupMember, ReceivedRow } from '../support/clients/client.js'
import { NativeClient } from '../support/clients/native-client.js'
import { untilDispatched } from '../support/clients/topics.js'
import { until } from '../support/until.js'
import { JavaClient } from './helpers/java-client.js'
import { sharedApache, type SharedServer } from './helpers/shared-apache.js'

const BYTES = 100

async function poll(consumer: LitePullConsumer, count: number): Promise<number[]> {
  const indices: number[] = []
  while (indices.length < count) {
    indices.push(...(await consumer.poll(60_000)).map(message => message.body.readInt32BE()))
  }
  return indices
}

function upTo(count: number, from = 0): number[] {
  return Array.from({ length: count }, (_, i) => from + i)
}

describe("a pull consumer on Apache's broker", () => {
  const native = new NativeClient()
  let names: SharedServer
  let broker: SharedServer
  let java: JavaClient

  before(async () => {
    ;[names, broker] = await sharedApache()
    java = await JavaClient.start()
  })

  after(async () => {
    for (const each of [java, broker, names]) await each?.[Symbol.asyncDispose]()
  })

  async function topicWith(topic: string, queues: number, count: number): Promise<void> {
    const nameServer = names.address
    await java.createTopic({ nameServer, brokerAddress: broker.address, topic, queues })
    await native.produce({ nameServer, topic, group: 'p', count, bytes: BYTES })
    await untilDispatched({ brokerPort: broker.port, topic, queues }, count)
  }

  function newConsumer(consumerGroup: string): LitePullConsumer {
    return new LitePullConsumer({
      namesrvAddr: names.address,
      consumerGroup,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      autoCommit: false
    })
  }

  it('polls, commits and seeks in queues that it is assigned', async () => {
    const topic = 'PullByHand'
    await topicWith(topic, 1, 30)
    await using consumer = newConsumer('by_hand')
    await consumer.start()
    const [queue] = await consumer.fetchMessageQueues(topic)
    consumer.assign([queue!])
    assert.deepEqual(await poll(consumer, 20), upTo(20))
    await consumer.commit()
    assert.equal((await consumer.committed(queue!)).toNumber(), 20)
    await consumer.seekToBegin(queue!)
    const [first] = await consumer.poll(60_000)
    assert.equal(first!.queueOffset.toNumber(), 0)
    await consumer.seek(queue!, 25)
    assert.deepEqual(await poll(consumer, 5), upTo(5, 25))
    await consumer.seek(queue!, new Date(first!.storeTimestamp))
    assert.deepEqual(await poll(consumer, 30), upTo(30))
    await consumer.seekToEnd(queue!)
    assert.deepEqual(await consumer.poll(0), [])
    await using next = newConsumer('by_hand')
    next.assign([queue!])
    await next.start()
    assert.deepEqual(await poll(next, 10), upTo(10, 20))
  })

  it('gives a loop all messages, and the next member what the loop had not acknowledged', async () => {
    const topic = 'PullByLoop'
    await topicWith(topic, 1, 30)
    const loop = async (count: number): Promise<number[]> => {
      await using consumer = new LitePullConsumer({
        namesrvAddr: names.address,
        consumerGroup: 'by_loop',
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        onError: allow(UNACKNOWLEDGED)
      })
      consumer.subscribe(topic)
      await consumer.start()
      const indices: number[] = []
      for await (const message of consumer.messages()) {
        if (indices.push(message.body.readInt32BE()) === count) break
      }
      return indices
    }
    assert.deepEqual(await loop(12), upTo(12))
    assert.deepEqual(await loop(19), upTo(19, 11))
  })

  it("shares a group with Apache's pull and push consumers and with our own, and each message comes once", async () => {
    const topic = 'PullMixed'
    await topicWith(topic, 8, 0)
    const request = { nameServer: names.address, topic, group: 'pull_mixed' }
    const members: GroupMember[] = []
    for (const client of [native, java]) {
      for (const pulling of [true, false]) members.push(await client.join({ ...request, pulling }))
    }
    await until('each has two queues', async () => {
      const shares = await Promise.all(members.map(member => member.assignment()))
      return shares.every(share => share.length === 2) && new Set(shares.flat()).size === 8
    })
    await native.produce({ ...request, count: 400, bytes: BYTES })
    const rows = await until('all messages have come', async () => {
      const received = (await Promise.all(members.map(member => member.received(0)))) as ReceivedRow[][]
      return received.flat().length >= 400 && received.flat()
    })
    for (const row of rows) assert.equal(row.crc32, crcOf(row.index, BYTES))
    assert.deepEqual(
      rows.map(row => row.index).toSorted((a, b) => a - b),
      upTo(400)
    )
    for (const member of members) await member[Symbol.asyncDispose]()
  })
})
