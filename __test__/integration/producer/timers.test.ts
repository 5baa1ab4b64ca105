/** Messages that our broker delivers at a time of their own. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { type MessageInit, type Server, startServer } from '../../../ts/index.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'

describe('a message with a time of delivery', () => {
  let server: Server
  before(
    async () => void (server = await startServer({ config: { timerPrecisionMs: 100, recallMessageEnable: true } }))
  )
  after(() => server.shutdown())

  it('arrives then, however the time is told, and not when it was recalled', async () => {
    const topic = 'Reminders'
    await using producer = await startProducer(server)
    await producer.createTopic('TBW102', topic, 4)
    await using consumer = await TestConsumer.start(server, { topic })
    const { recallHandle, msgId } = await producer.send({ topic, body: 'recalled', delayMs: 5_000 })
    assert.equal(await producer.recallMessage(topic, recallHandle!), msgId)
    const sentMs = Date.now()
    const delays: [delayMs: number, Partial<MessageInit>][] = [
      [300, { delayMs: 300 }],
      [600, { deliverAt: new Date(sentMs + 600) }],
      // Later than the one that was recalled.
      [6_000, { delayTimeSec: 6 }]
    ]
    for (const [delayMs, delay] of delays) await producer.send({ topic, body: String(delayMs), ...delay })
    const messages = await consumer.untilReceived(delays.length)
    assert.deepEqual(messages.map(message => message.body.toString()).sort(), ['300', '600', '6000'])
    for (const message of messages) {
      assert.ok(message.storeTimestamp - sentMs >= Number(message.body.toString()), message.toString())
    }
  })
})
