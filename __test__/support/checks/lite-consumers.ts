/** What a LiteTopicConsumer does on both brokers. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import type { LiteTopicConsumerOptions, LiteTopicListener } from '../../../ts/index.js'
import { LiteTopicConsumer } from '../../../ts/index.js'
import { allow } from '../background-errors.js'
import { until } from '../until.js'
import type { LiteServer } from './lite-topics.js'
import { numbers, setUp, take } from './lite-topics.js'

export async function startConsumer(
  options: LiteTopicConsumerOptions,
  listener: LiteTopicListener
): Promise<LiteTopicConsumer> {
  const consumer = new LiteTopicConsumer(options)
  consumer.eachMessage(listener)
  await consumer.start()
  return consumer
}

/** @param timeoutMs by default shorter than a long poll, so that a missed wake-up fails */
export function liteConsumers(server: () => LiteServer, timeoutMs = 12_000): void {
  const soon = { timeoutMs, everyMs: 10 }

  it('a wildcard group gets all names, each in order, and no more at once than allowed', async () => {
    await using t = await setUp(server())
    const consumerGroup = await t.group({ 'lite.sub.wildcard': 'true' })
    const seen: Record<string, string[]> = { a: [], b: [], c: [] }
    let [running, most] = [0, 0]
    await using consumer = await startConsumer(
      { ...t.at, consumerGroup, consumeThreadMax: 2 },
      async ({ body }, { liteTopic }) => {
        most = Math.max(most, ++running)
        await pause(10)
        running--
        seen[liteTopic]!.push(String(body))
      }
    )
    await Promise.all(Object.keys(seen).map(name => t.send(name, ...numbers(40))))
    await until('all are consumed', () => Object.values(seen).flat().length >= 120, soon)
    assert.deepEqual({ seen, most }, { seen: { a: numbers(40), b: numbers(40), c: numbers(40) }, most: 2 })
    assert.equal((await consumer.health()).healthy, true)
  })

  it('a subscription starts where it is told, and ends with unsubscribe()', async () => {
    await using t = await setUp(server())
    const seen: string[] = []
    const options = { ...t.at, consumerGroup: await t.group() }
    await using consumer = await startConsumer(options, message => seen.push(`${message.liteTopic}${message.body}`))
    for (const name of 'abcde') await t.send(name, '0', '1')
    const time = new Date(Date.now() + 1)
    await until('the next millisecond', () => Date.now() > +time, soon)
    for (const name of 'abcde') await t.send(name, '2')
    // Apache's broker indexes a message after it has responded.
    await take(3, { ...t.at, liteTopic: 'e' })
    await consumer.subscribe('a', { from: 'first' })
    await consumer.subscribe('b', { from: 'end' })
    await consumer.subscribe('c', { from: { offset: 1 } })
    await consumer.subscribe('d', { from: { last: 1 } })
    await consumer.subscribe('e', { from: time })
    await until('the stored ones', () => seen.length >= 7, soon)
    await consumer.unsubscribe(['a'])
    await t.send('a', '3')
    await t.send('b', '3')
    await until('the new one', () => seen.includes('b3'), soon)
    assert.deepEqual(seen.sort(), ['a0', 'a1', 'a2', 'b3', 'c1', 'c2', 'd2', 'e2'])
  })

  it('a suspension uses no attempt; a failure is retried in order, and becomes a dead letter with its reason', async () => {
    await using t = await setUp(server())
    const seen: string[] = []
    const errors: string[] = []
    const onError = (error: Error): void => void errors.push(error.message)
    const options = { ...t.at, consumerGroup: await t.group(), retry: { attempts: 2, backoff: 20 }, onError }
    await using consumer = await startConsumer(options, ({ body, reconsumeTimes }, context) => {
      if (seen.push(`${body} ${reconsumeTimes}`) === 1) context.suspend(20)
      else if (String(body) === 'bad') throw new Error('no good')
    })
    await consumer.subscribe('a')
    await t.send('a', 'bad', 'good')
    await until('the next message', () => seen.includes('good 0'), soon)
    const [letter] = await take(1, { ...t.at, topic: consumer.deadLetterTopic })
    assert.deepEqual([letter?.liteTopic, letter?.failure?.message], ['a', 'no good'])
    assert.deepEqual(seen, ['bad 0', 'bad 0', 'bad 1', 'good 0'])
    assert.deepEqual(errors, ['no good', 'no good'])
  })

  it('a call may outlast the invisible time, and a shutdown from the listener hands the rest over', async () => {
    await using t = await setUp(server())
    const seen: string[] = []
    // Under load, a renewal may miss so short a time.
    const options = {
      ...t.at,
      consumerGroup: await t.group(),
      invisibleTimeMs: 1_000,
      onError: allow(/invisible time/)
    }
    await t.send('a', '0', '1', '2')
    await using first: LiteTopicConsumer = await startConsumer(options, async ({ body }) => {
      await pause(1_500)
      await first.shutdown()
      seen.push(`first ${body}`)
    })
    await first.subscribe('a', { from: 'first' })
    await until('the first call', () => seen.length > 0, soon)
    await using second = await startConsumer(options, ({ body }) => seen.push(`second ${body}`))
    await second.subscribe('a')
    await until('the rest', () => seen.length >= 3, soon)
    assert.deepEqual(seen, ['first 0', 'second 1', 'second 2'])
  })

  it('a member of an exclusive group without onLost reports a name that another takes', async () => {
    await using t = await setUp(server())
    const reports: string[] = []
    const options = { ...t.at, consumerGroup: await t.group({ 'lite.sub.model': 'Exclusive' }) }
    await using first = await startConsumer({ ...options, onError: error => reports.push(error.message) }, () => {})
    await using second = await startConsumer(options, () => {})
    await first.subscribe('a')
    await second.subscribe('a')
    assert.match(await until('the report', () => reports[0], soon), /has subscribed to it; set the option onLost/)
  })

  it('a member of an exclusive group is told when another takes its name', async () => {
    await using t = await setUp(server())
    const lost: string[] = []
    const options = { ...t.at, consumerGroup: await t.group({ 'lite.sub.model': 'Exclusive' }) }
    await using first = await startConsumer({ ...options, onLost: name => lost.push(name) }, () => {})
    await using second = await startConsumer(options, () => {})
    await first.subscribe(['a', 'b'])
    await second.subscribe('a')
    await until('the notice', () => lost.length > 0, soon)
    assert.deepEqual([lost, first.liteTopics], [['a'], ['b']])
  })
}
