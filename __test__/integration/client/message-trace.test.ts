/** Message trace on a server of our own. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Producer, PushConsumer, startServer } from '../../../ts/index.js'
import { TestConsumer, numbered, startProducer } from '../../support/clients/clients.js'
import { poll, startPullConsumer, topicWith } from '../../support/clients/pulling.js'
import { decodeTraceData } from '../../support/trace-data.js'
import { until } from '../../support/until.js'

it('records of all messages sent are in the trace topic of our broker once the producer is shut down', async () => {
  await using server = await startServer()
  const namesrvAddr = server.nameServerAddress
  const producer = new Producer({ namesrvAddr, producerGroup: 'traced', enableTrace: true })
  await producer.start()
  const sent = await Promise.all(Array.from({ length: 25 }, (_, i) => producer.send({ topic: 'T', body: `m${i}` })))
  await producer.shutdown()
  await using consumer = new PushConsumer({
    namesrvAddr,
    consumerGroup: 'tracer',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
  })
  const traced: string[] = []
  consumer.subscribe('RMQ_SYS_TRACE_TOPIC', '*')
  consumer.registerMessageListener(messages => {
    for (const { body } of messages) traced.push(...decodeTraceData(body.toString()).map(({ msgId }) => msgId))
  })
  await consumer.start()
  await until('all records', () => traced.length >= sent.length)
  assert.deepEqual(traced.sort(), sent.map(({ msgId }) => msgId).sort())
})

it('records of what a listener got, before and after, are there once the consumer is shut down', async () => {
  await using server = await startServer()
  await using producer = await startProducer(server)
  const sent = await producer.send({ topic: 'Consumed', body: 'x', keys: 'k1' })
  const traced = await TestConsumer.start(server, { topic: 'Consumed', consumerGroup: 'traced', enableTrace: true })
  await traced.untilReceived(1)
  await traced.consumer.shutdown()
  await using tracer = await TestConsumer.start(server, { topic: 'RMQ_SYS_TRACE_TOPIC', enableTrace: true })
  await until('both records', () => tracer.bodies.join('').split('\u0002').length === 3)
  const [after, before] = tracer.bodies
    .join('')
    .split('\u0002')
    .map(record => record.split('\u0001'))
    .sort()
    .slice(1)
  assert.deepEqual([before![0], before![3], ...before!.slice(5)], ['SubBefore', 'traced', sent.msgId, '0', 'k1'])
  assert.deepEqual(after!.slice(0, 3), ['SubAfter', before![4], sent.msgId])
  assert.deepEqual([...after!.slice(4, 7), after![8]], ['true', 'k1', '0', 'traced'])
  assert.equal(tracer.received[0]!.keys!.split(' ').includes('k1'), true)
})

it('a pull consumer traces what it hands out, and that the program has acknowledged it', async () => {
  await using server = await startServer()
  await using producer = await startProducer(server)
  await topicWith(producer, 'Polled', 1, numbered('m', 3))
  const traced = await startPullConsumer(server, 'Polled', { enableTrace: true, pullBatchSize: 2 })
  await poll(traced, 3)
  await traced.shutdown()
  await using tracer = await TestConsumer.start(server, { topic: 'RMQ_SYS_TRACE_TOPIC' })
  const kinds = (): string[] => tracer.bodies.join('').match(/Sub(?:Before|After)/g) ?? []
  await until('all records', () => kinds().length >= 5)
  // The last poll was not acknowledged.
  assert.deepEqual(kinds().toSorted(), ['SubAfter', 'SubAfter', 'SubBefore', 'SubBefore', 'SubBefore'])
})
