/** Requests of a producer, and the replies to them. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { type Server, createReplyMessage, startServer } from '../../../ts/index.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

describe('a request through our broker', () => {
  let server: Server

  before(async () => void (server = await startServer()))
  after(() => server.shutdown())

  it('gets its own reply, whoever else asks at the same time', async () => {
    await using replier = await startProducer(server, { producerGroup: 'repliers', instanceName: 'replier' })
    await using consumer = await TestConsumer.start(server, {
      topic: 'Questions',
      instanceName: 'replier',
      listener: async messages => {
        for (const message of messages) await replier.send(createReplyMessage(message, `${message.body.toString()}!`))
      }
    })
    await using producer = await startProducer(server, { instanceName: 'asker' })
    const bodies = ['one', 'two', 'three']
    const ask = (body: string): Promise<{ body: Buffer }> =>
      producer.request({ topic: 'Questions', body }, { timeoutMs: 20_000 })
    const replies = await Promise.all(bodies.map(ask))
    assert.deepEqual(
      replies.map(reply => reply.body.toString()),
      ['one!', 'two!', 'three!']
    )
    await consumer.untilReceived(3)
  })

  it('gets a reply that has shared its frame with other replies, whatever their size', async t => {
    await using replier = await startProducer(server, { instanceName: 'sharing', sendMsgTimeout: 20_000 })
    await using asker = await startProducer(server, { instanceName: 'waiting' })
    const ask = (body: string) => asker.request({ topic: 'Shared', body }, { timeoutMs: 20_000 })
    const bodies = ['first', 'one', 'two', 'three', 'large'.repeat(2_000)]
    const asked = Promise.all(bodies.map(ask))
    await using consumer = await TestConsumer.start(server, { topic: 'Shared', consumerGroup: 'sharing' })
    const [first, ...others] = (await consumer.untilReceived(5)).map(each => createReplyMessage(each, each.body))
    // Its broker is known once a heartbeat has its response, which the first send may overtake.
    await replier.send({ topic: 'Unshared', body: 'x' })
    await replier.send(first!)
    const [shared, alone] = [
      t.mock.method(RemotingClient.prototype, 'send'),
      t.mock.method(RemotingClient.prototype, 'request')
    ]
    const results = await Promise.all(others.map(each => replier.send(each)))
    assert.ok(shared.mock.callCount() <= 2 && shared.mock.calls.every(call => call.arguments[4]))
    assert.equal(alone.mock.callCount(), 0)
    assert.equal(new Set(results.map(({ offsetMsgId }) => offsetMsgId)).size, 4)
    assert.deepEqual(
      (await asked).map(({ body }) => body.toString()),
      bodies
    )
  })

  it('that nobody waits for any more is refused to the replier with the reason', async () => {
    const reports: string[] = []
    await using replier = await startProducer(server, { onError: ({ message }) => void reports.push(message) })
    const asker = await startProducer(server, { instanceName: 'gone' })
    const asked = assert.rejects(asker.request({ topic: 'Unheard', body: 'x' }, { timeoutMs: 20_000 }))
    await using consumer = await TestConsumer.start(server, { topic: 'Unheard', consumerGroup: 'late' })
    const [request] = await consumer.untilReceived(1)
    await asker.shutdown()
    await asked
    await assert.rejects(replier.send(createReplyMessage(request!, 'y')), /channel of <.*> not found/)
    await replier.sendOneway(createReplyMessage(request!, 'y'))
    await until('the one-way reply is reported', () => reports.length > 0)
    assert.match(reports[0]!, /has dropped a one-way send .*channel of <.*> not found/)
  })
})
