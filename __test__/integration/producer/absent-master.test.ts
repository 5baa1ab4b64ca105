import assert from 'node:assert/strict'
import { it } from 'node:test'
import { examineTopic } from '../../../ts/doctor/topic.js'
import { Admin, NameServer, Producer, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const KEYS = Array.from({ length: 16 }, (_, index) => `customer-${index}`)
const sendAll = (producer: Producer) =>
  KEYS.map(async orderingKey => (await producer.send({ topic: 'Orders', orderingKey, body: 'x' })).messageQueue)

it('a producer that starts while a master restarts sends each key to the queue that it had', async () => {
  await using nameServer = await NameServer.start({ port: 0 })
  using directory = new TemporaryDirectory()
  const namesrvAddr = nameServer.address
  const startB = () => startServer({ nameServers: [namesrvAddr], dataDir: directory.path, config: { brokerName: 'b' } })
  await using a = await startServer({ nameServers: [namesrvAddr], config: { brokerName: 'a' } })
  await using b = await startB()
  await using admin = new Admin({ namesrvAddr })
  await admin.start()
  await until('both have registered', async () => (await admin.brokers.list()).length === 2)
  await admin.topics.create('Orders', { readQueueNums: 3, writeQueueNums: 3 })
  const options = { namesrvAddr, producerGroup: 'shop', sendMsgTimeout: 30_000 }
  await using first = new Producer(options)
  await first.start()
  const before = await Promise.all(sendAll(first))
  await first.shutdown()

  await b.shutdown()
  await until('the route lacks it', async () => (await admin.topics.route('Orders')).brokerDatas.length === 1)
  const findings = await examineTopic(admin, 'Orders')
  assert.match(JSON.stringify(findings), /the master of b, which has topic Orders, has been away/)
  await using second = new Producer(options)
  await second.start()
  const sends = sendAll(second)
  await Promise.all(sends.filter((_, at) => before[at]!.brokerName === 'a'))
  await using restarted = await startB()
  assert.deepEqual(await Promise.all(sends), before)
  await second.shutdown()
  await Promise.all([a.shutdown(), restarted.shutdown()])
})
