/** Consumers that pick messages by their properties. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { MessageSelector, type Server, startServer } from '../../../ts/index.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'

describe('a consumer with an SQL92 expression', () => {
  let server: Server

  before(async () => void (server = await startServer({ config: { enablePropertyFilter: true } })))
  after(() => server.shutdown())

  it('gets the messages that match, those that come later too', async () => {
    await using producer = await startProducer(server)
    const send = async (amounts: number[]): Promise<void> => {
      for (const amount of amounts) {
        await producer.send({ topic: 'Orders', body: String(amount), properties: { amount: String(amount) } })
      }
    }
    await send([1, 6, 3, 7])
    const expression = MessageSelector.bySql('amount > 5')
    await using consumer = await TestConsumer.start(server, { topic: 'Orders', expression })
    await consumer.untilReceived(2)
    await send([2, 4, 5, 0, 8, 9])
    await consumer.untilReceived(4)
    assert.deepEqual(consumer.bodies, ['6', '7', '8', '9'])
  })

  it('does not start with a wrong one', async () => {
    await using producer = await startProducer(server)
    await producer.send({ topic: 'Wrong', body: 'x' })
    const expression = MessageSelector.bySql('amount >')
    const starting = TestConsumer.start(server, { topic: 'Wrong', consumerGroup: 'wrong', expression })
    await assert.rejects(starting, { name: 'BrokerError', responseCode: 23 })
  })
})
