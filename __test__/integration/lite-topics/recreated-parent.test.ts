/** A call for a message of a deleted topic ends when a new topic has that name. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { LiteTopicConsumer, startServer } from '../../../ts/index.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { NOT_FOUND, allowInFile } from '../../support/background-errors.js'
import { gateway, startAdmin, startProducer } from '../../support/clients/clients.js'
import { LITE_PARENT } from '../../support/clients/lite.js'
import { StaleClient } from '../../support/clients/stale-client.js'
import { until } from '../../support/until.js'

allowInFile(NOT_FOUND)

it('its acknowledgement takes no message of the new lite topic', async () => {
  await using server = await startServer()
  await using admin = await startAdmin(server)
  await using producer = await startProducer(server)
  const topics = { Jobs: LITE_PARENT }
  await admin.apply({ topics, groups: { workers: { liteParent: 'Jobs', liteMode: 'wildcard' } } })
  const send = (body: string) => producer.send({ topic: 'Jobs', liteTopic: 'acme', body })
  const options = { namesrvAddr: server.nameServerAddress, consumerGroup: 'workers', topic: 'Jobs' }
  const calls: string[] = []
  const finish = gateway()
  await using former = new LiteTopicConsumer(options)
  former.eachMessage(async ({ body }) => {
    calls.push(String(body))
    await finish.passed
  })
  await former.start()
  await send('old')
  await until('the call runs', () => calls.length === 1)

  // It pops nothing more, so the new lite topic has no batch when the acknowledgement arrives.
  const stopped = former.shutdown()
  await admin.topics.delete('Jobs')
  await admin.apply({ topics })
  await send('new 1')
  await send('new 2')
  finish.open()
  await stopped
  await using next = new LiteTopicConsumer(options)
  next.eachMessage(({ body }) => void calls.push(String(body)))
  await next.start()
  await until('the last one has run', () => calls.includes('new 2'))
  assert.deepEqual(calls, ['old', 'new 1', 'new 2'])
})

it('the acknowledgement of an orderly pop takes no message of the new queue', async () => {
  await using server = await startServer()
  await using admin = await startAdmin(server)
  using client = new StaleClient(server.brokerAddress)
  const on = { consumerGroup: 'workers', topic: 'Jobs', queueId: '0' }
  const terms = { maxMsgNums: '1', invisibleTime: '60000', pollTime: '0', bornTime: '0', initMode: '0', order: 'true' }
  const pop = () => client.request(RequestCode.POP_MESSAGE, { ...on, ...terms })
  await admin.apply({ topics: { Jobs: { queues: 1 } }, groups: { workers: {} } })
  await client.send('Jobs', '<old>')
  const { popTime } = (await pop()).extFields

  await admin.topics.delete('Jobs')
  await admin.apply({ topics: { Jobs: { queues: 1 } } })
  await pop()
  await client.send('Jobs', '<new>')
  const extraInfo = `0 ${popTime} 60000 999 0 broker-a 0 0`
  const acked = await client.request(RequestCode.ACK_MESSAGE, { ...on, offset: '0', extraInfo })
  assert.equal(acked.code, ResponseCode.SUCCESS)
  assert.match(Buffer.from((await pop()).body).toString('latin1'), /<new>/)
})
