/** A topic with a backlog in many queues, beside one with a few messages. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import type { MessageExt, Producer, Server } from '../../../ts/index.js'
import { PushConsumer, startServer } from '../../../ts/index.js'
import { numbered, startProducer } from '../../support/clients/clients.js'
import { newPullConsumer, topicWith } from '../../support/clients/pulling.js'
import { until } from '../../support/until.js'

const QUIET = numbered('quiet', 8)
const QUICK = 60

/** How many messages of the backlog came between the first and the last of the other topic. */
const between = (topics: readonly string[]): number =>
  topics.lastIndexOf('Quiet') - topics.indexOf('Quiet') + 1 - QUIET.length
const hasAllQuiet = (topics: readonly string[]): boolean =>
  topics.filter(topic => topic === 'Quiet').length === QUIET.length

const awaiting = (): Promise<void> => sleep(20)
const blocking = (ms = 20): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
const slow = (): Promise<void> => sleep(200)
const slowAndBlocking = (): void => blocking(200)

describe('a backlog takes turns with another topic', () => {
  let server: Server
  let producer: Producer
  before(async () => {
    server = await startServer()
    producer = await startProducer(server)
    await topicWith(producer, 'Bulk', 8, [])
    await topicWith(producer, 'Quiet', 1, QUIET)
    await topicWith(producer, 'Quick', 1, numbered('quick', QUICK))
    await producer.sendBatch(numbered('bulk', 800).map(body => ({ topic: 'Bulk', orderingKey: body, body })))
  })
  after(async () => {
    await producer.shutdown()
    await server.shutdown()
  })

  for (const [consumerGroup, orderly, options, work] of [
    ['concurrent', undefined, {}, awaiting],
    ['synchronous', undefined, {}, blocking],
    ['limited', undefined, { rateLimit: { max: 1, intervalMs: 20 } }, () => undefined],
    ['byQueue', true, {}, awaiting],
    ['byKey', 'orderingKey', {}, awaiting],
    ['pop', undefined, { consumeMode: 'POP' }, awaiting]
  ] as const) {
    it(`for the calls of a listener: ${consumerGroup}`, async () => {
      await using consumer = new PushConsumer({
        namesrvAddr: server.nameServerAddress,
        consumerGroup,
        ...options,
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        consumeThreadMax: 1
      })
      const topics: string[] = []
      const handler = ({ topic }: MessageExt) => (topics.push(topic), work())
      const subscribe = (topic: string) =>
        orderly ? consumer.subscribe(topic, '*', handler, { orderly }) : consumer.subscribe(topic, '*', handler)
      subscribe('Bulk')
      await consumer.start()
      await until('the backlog is being consumed', () => topics.length > 10)
      subscribe('Quiet')
      await until('the other topic is consumed', () => hasAllQuiet(topics))
      assert.ok(topics.indexOf('Quiet') < 400 && between(topics) <= 2 * QUIET.length, topics.join())
    })
  }

  for (const consumeThreadMax of [1, 4]) {
    for (const [name, orderly, options, work] of [
      ['concurrent', undefined, {}, slow],
      ['synchronous', undefined, {}, slowAndBlocking],
      ['byQueue', true, {}, slow],
      ['byKey', 'orderingKey', {}, slow],
      ['pop', undefined, { consumeMode: 'POP' }, slow]
    ] as const) {
      // While the other topic's calls wait for I/O, a free worker goes on with the synchronous ones.
      if (name === 'synchronous' && consumeThreadMax > 1) continue
      it(`by time, if its calls are slow: ${name}, ${consumeThreadMax} workers`, async () => {
        await using consumer = new PushConsumer({
          namesrvAddr: server.nameServerAddress,
          consumerGroup: `timed_${name}_${consumeThreadMax}`,
          ...options,
          consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
          consumeThreadMax
        })
        const topics: string[] = []
        const handler = ({ topic }: MessageExt) => (topics.push(topic), topic === 'Bulk' ? work() : setImmediate())
        for (const topic of ['Bulk', 'Quick']) {
          if (orderly) consumer.subscribe(topic, '*', handler, { orderly })
          else consumer.subscribe(topic, '*', handler)
        }
        await consumer.start()
        await until('the quick topic is consumed', () => topics.filter(topic => topic === 'Quick').length === QUICK)
        // With equal turns, there is one slow call for each quick one.
        const slowCalls = topics.lastIndexOf('Quick') - topics.indexOf('Quick') + 1 - QUICK
        assert.ok(slowCalls < QUICK / 3, topics.join())
      })
    }
  }

  it('for a loop, also once it has used up pullThresholdForAll', async () => {
    await using consumer = newPullConsumer(server, 'loop', { pullThresholdForAll: 5 })
    consumer.subscribe('Bulk', '*')
    await consumer.start()
    const held = async (topic: string) =>
      (await consumer.health()).queues.filter(each => each.messageQueue.topic === topic && each.heldMessages > 0)
    await until('the limit is used up', async () => (await held('Bulk')).length > 0)
    consumer.subscribe('Quiet', '*')
    await until('the other topic is fetched', async () => (await held('Quiet')).length > 0)
    const topics: string[] = []
    for await (const { topic } of consumer.messages()) {
      if (topics.push(topic) === 2 * QUIET.length) break
    }
    await consumer.commit()
    assert.ok(hasAllQuiet(topics), topics.join())
  })
})
