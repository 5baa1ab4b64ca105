/** A producer that sends as fast as it can is not alone in its process. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { RocketMQError } from '../../ts/index.js'
import { startServer } from '../../ts/index.js'
import { TestConsumer, startProducer } from './helpers/clients.js'

const COUNT = 20_000
const WINDOW = 4_096

it('callbacks that send again leave a consumer its turns of the event loop', async () => {
  await using server = await startServer()
  await using producer = await startProducer(server, { sendMsgTimeout: 120_000 })
  await producer.createTopic('TBW102', 'Busy', 4)
  await using consumer = await TestConsumer.start(server, { topic: 'Busy', consumerGroup: 'busy' })
  await consumer.untilAssigned(5) // with the retry topic's
  let [begun, stored, storedBefore, mostInTurn] = [0, 0, 0, 0]
  const countTurn = (): void => {
    mostInTurn = Math.max(mostInTurn, stored - storedBefore)
    storedBefore = stored
    if (stored < COUNT) setImmediate(countTurn).unref()
  }
  countTurn()
  await new Promise<void>((resolve, reject) => {
    const send = (): void => {
      if (begun++ < COUNT) producer.send({ topic: 'Busy', body: 'x' }, onEnd)
    }
    const onEnd = (error: RocketMQError | undefined): void => {
      if (error !== undefined) reject(error)
      else if (++stored === COUNT) resolve()
      else send()
    }
    for (let i = 0; i < WINDOW; i++) send()
  })
  assert.ok(mostInTurn < 1_000, `${mostInTurn} answers were handed out in one turn`)
  await consumer.untilReceived(COUNT)
})
