/** Apache's SDK for Rust on its default settings. It is not among the interop tests, because it takes minutes to compile. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { Sdk } from '../interop/helpers/sdks.js'
import { Site } from '../support/servers/site.js'
import { until } from '../support/until.js'

allowInFile(OUTAGE)

it('uses three replica groups through one address, during a hand-over and after a kill', async () => {
  await using sdk = await Sdk.start('Rust')
  await using cluster = (await Site.plan({ groups: 3 })).spawn()
  const first = await cluster.master()
  const second = cluster.nodes.find(node => node !== first)!
  await cluster.createTopic('Orders')
  const options = { endpoints: first.grpcAddress, topic: 'Orders', group: 'billing' }
  const [producer, consumer] = [await sdk.producer(options), await sdk.simpleConsumer(options)]
  const [sent, received] = [new Array<string>(), new Set<string>()]
  const send = () => producer.send({ body: String(sent.length) }).then(() => sent.push(String(sent.length)))
  // A receive from a broker without messages would wait for 20 s.
  const receiveAll = () =>
    until('all are received', async () => {
      const missing = sent.filter(body => !received.has(body))
      for (let count = 0; count < 3; count++) await producer.send({ body: 'filler' })
      for (const { body } of await consumer.receive()) received.add(body)
      return missing.length === 0
    })

  const handOver = { isOver: false }
  const handedOver = cluster.admin.replicas
    .handOver('broker-a', { to: second.address })
    .finally(() => (handOver.isOver = true))
  while (!handOver.isOver || sent.length < 6) await send()
  await handedOver
  await receiveAll()
  const { queues } = await cluster.admin.topics.stats('Orders')
  assert.equal(new Set(queues.filter(each => !each.maxOffset.isZero()).map(each => each.queue.brokerName)).size, 3)

  await second.stopRunning('SIGKILL')
  for (let count = 0; count < 6; count++) await until('a send succeeds', send, { timeoutMs: 20_000 })
  await receiveAll()
})
