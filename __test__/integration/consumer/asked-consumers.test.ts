/** What an administrator has our broker do with the consumers of a group. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { type Server, startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { type RawAnswer, rawCommand } from '../../support/clients/raw-command.js'
import { until } from '../../support/until.js'

const COUNT = 8

describe('a consumer that is asked through our broker', () => {
  let server: Server
  let consumer: TestConsumer
  let msgId: string

  const ask = (code: number, extFields: Record<string, string>): Promise<RawAnswer> =>
    rawCommand(Number(server.brokerAddress.split(':').at(-1)), code, extFields)

  before(async () => {
    server = await startServer()
    await using producer = await startProducer(server)
    for (let i = 0; i < COUNT; i++) msgId = (await producer.send({ topic: 'Asked', body: String(i) })).offsetMsgId!
    consumer = await TestConsumer.start(server, { topic: 'Asked' })
    await consumer.untilReceived(COUNT)
  })
  after(async () => {
    await consumer.consumer.shutdown()
    await server.shutdown()
  })

  it('consumes everything again after a reset of its offsets', async () => {
    const consumed = async (): Promise<number> => {
      const { body } = await ask(RequestCode.INVOKE_BROKER_TO_GET_CONSUMER_STATUS, {
        topic: 'Asked',
        group: 'consumers'
      })
      return [...body.toString().matchAll(/\}:(\d+)/g)].reduce((sum, [, offset]) => sum + Number(offset), 0)
    }
    const reset = await ask(RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, {
      topic: 'Asked',
      group: 'consumers',
      timestamp: '0',
      isForce: 'true'
    })
    assert.equal(reset.code, 0, reset.remark)
    await consumer.untilReceived(2 * COUNT)
    await until('its offsets are where they were', async () => (await consumed()) === COUNT)
    assert.equal(consumer.received.length, 2 * COUNT)
  })

  it('tells what it does, how far it is, and consumes one message when told to', async () => {
    const client = { consumerGroup: 'consumers', clientId: consumer.consumer.clientId! }
    assert.match(
      (await ask(RequestCode.GET_CONSUMER_RUNNING_INFO, client)).body.toString(),
      /"PROP_CONSUME_TYPE":"CONSUME_PASSIVELY"/
    )
    const status = await ask(RequestCode.INVOKE_BROKER_TO_GET_CONSUMER_STATUS, {
      topic: 'Asked',
      group: 'consumers',
      clientAddr: ''
    })
    assert.ok(status.body.toString().startsWith(`{"consumerTable":{"${client.clientId}":{{`), status.body.toString())
    const count = consumer.received.length
    const consumed = await ask(RequestCode.CONSUME_MESSAGE_DIRECTLY, { ...client, msgId })
    assert.match(consumed.body.toString(), /"consumeResult":"CR_SUCCESS"/)
    assert.equal(consumer.received.length, count + 1)
  })
})
