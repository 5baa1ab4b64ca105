/** One of two plain masters restarts, which takes its queues out of the route for a moment. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Admin, MessageQueue, NameServer, Producer, PushConsumer, startServer } from '../../../ts/index.js'
import { NOT_FOUND, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, NOT_FOUND)

const isOnB = ({ topic, brokerName }: MessageQueue): boolean => topic === 'Orders' && brokerName === 'b'
const namesOf = (queues: readonly MessageQueue[]): string =>
  queues.flatMap(({ topic, brokerName, queueId }) => (topic === 'Orders' ? brokerName + queueId : [])).join()
const has = (member: PushConsumer, names: string) =>
  until(`its queues are "${names}"`, () => namesOf(member.assignedMessageQueues) === names)

for (const orderly of [false, true]) {
  it(`a consumer goes on where it was, although it could not store that: orderly ${orderly}`, async t => {
    await using nameServer = await NameServer.start({ port: 0 })
    using directory = new TemporaryDirectory()
    const namesrvAddr = nameServer.address
    const startB = () =>
      startServer({ nameServers: [namesrvAddr], dataDir: directory.path, config: { brokerName: 'b' } })
    const a = await startServer({ nameServers: [namesrvAddr], config: { brokerName: 'a' } })
    t.after(() => a.shutdown())
    await using b = await startB()
    await using admin = new Admin({ namesrvAddr })
    await using producer = new Producer({ namesrvAddr, producerGroup: 'shop', sendMsgTimeout: 30_000 })
    await Promise.all([admin.start(), producer.start()])
    await until('both have registered', async () => (await admin.brokers.list()).length === 2)
    await admin.topics.create('Orders', { readQueueNums: 1, writeQueueNums: 1 })
    const send = (body: string) => producer.send({ topic: 'Orders', body }, new MessageQueue('Orders', 'b', 0))

    const seen: string[] = []
    const intervals = { pollNameServerInterval: 100, persistConsumerOffsetInterval: 600_000 }
    await using consumer = new PushConsumer({ namesrvAddr, consumerGroup: 'billing', ...intervals })
    const handle = ({ body }: { body: Buffer }): void => void seen.push(`${body}`)
    if (orderly) consumer.subscribe('Orders', '*', handle, { orderly })
    else consumer.subscribe('Orders', '*', handle)
    await consumer.start()
    await send('before')
    await until('it is handled', () => seen.length === 1)

    await b.shutdown()
    await until('the queue is given up', () => !consumer.assignedMessageQueues.some(isOnB))
    await using restarted = await startB()
    await send('after')
    await until('the next is handled', () => seen.includes('after'))
    assert.deepEqual(seen, ['before', 'after'])
    await Promise.all([consumer.shutdown(), producer.shutdown()])
    await Promise.all([a.shutdown(), restarted.shutdown()])
  })
}

it('a restart moves no queue of the other master, also if a member joins meanwhile', async t => {
  await using nameServer = await NameServer.start({ port: 0 })
  using directory = new TemporaryDirectory()
  const namesrvAddr = nameServer.address
  const startB = () => startServer({ nameServers: [namesrvAddr], dataDir: directory.path, config: { brokerName: 'b' } })
  const a = await startServer({ nameServers: [namesrvAddr], config: { brokerName: 'a' } })
  t.after(() => a.shutdown())
  await using b = await startB()
  await using admin = new Admin({ namesrvAddr })
  await admin.start()
  await until('both have registered', async () => (await admin.brokers.list()).length === 2)
  await admin.topics.create('Orders', { readQueueNums: 2, writeQueueNums: 2 })
  const sharesOfFirst: string[] = []
  async function join(instanceName: string): Promise<PushConsumer> {
    const messageQueueListener = (topic: string, _: unknown, share: readonly MessageQueue[]): void => {
      if (topic === 'Orders' && instanceName === 'm1') sharesOfFirst.push(namesOf(share))
    }
    const options = { namesrvAddr, consumerGroup: 'billing', instanceName, pollNameServerInterval: 100 }
    const consumer = new PushConsumer({ ...options, messageQueueListener })
    consumer.subscribe('Orders', '*', () => undefined)
    await consumer.start()
    return consumer
  }
  await using first = await join('m1')
  await using second = await join('m2')
  await Promise.all([has(first, 'a0,a1'), has(second, 'b0,b1')])
  sharesOfFirst.length = 0

  await b.shutdown()
  await until('the second has lost its queues', () => !second.assignedMessageQueues.some(isOnB))
  await using third = await join('m3')
  await using restarted = await startB()
  await Promise.all([has(second, 'b0'), has(third, 'b1')])
  assert.deepEqual(sharesOfFirst, [])
  await Promise.all([first.shutdown(), second.shutdown(), third.shutdown()])
  await Promise.all([a.shutdown(), restarted.shutdown()])
})
