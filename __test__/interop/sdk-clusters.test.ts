/** Apache's gRPC SDKs find the right broker: among several, and after a failover. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Admin, startCluster, startServer } from '../../ts/index.js'
import { SDK_LANGUAGES, Sdk, type SdkLanguage } from './helpers/sdks.js'
import { until } from './helpers/until.js'

/** SDKs refresh their routes every 30 s. */
const REROUTED = { timeoutMs: 120_000, everyMs: 500 }

describe("Apache's SDKs on several of our brokers", { concurrency: true }, () => {
  for (const language of SDK_LANGUAGES) {
    it(`${language}: uses both brokers of a topic, and follows a failover`, async () => {
      await using sdk = await Sdk.start(language)
      await usesBothBrokers(sdk)
      await followsFailover(sdk, language)
    })
  }
})

async function usesBothBrokers(sdk: Sdk): Promise<void> {
  await using first = await startServer({ grpcPort: 0, config: { brokerName: 'a' } })
  await using second = await startServer({
    grpcPort: 0,
    nameServers: [first.nameServerAddress],
    config: { brokerName: 'b' }
  })
  await using admin = new Admin({ namesrvAddr: first.nameServerAddress })
  await admin.start()
  await admin.topics.create('Spread')
  const producer = await until('the SDK connects', () =>
    sdk.producer({ endpoints: first.grpcAddress!, topic: 'Spread' })
  )
  const sent = Array.from({ length: 16 }, (_, index) => `message ${index}`)
  for (const body of sent) await producer.send({ body })
  const used = (await admin.topics.stats('Spread')).queues.filter(({ maxOffset }) => !maxOffset.isZero())
  assert.deepEqual(new Set(used.map(({ queue }) => queue.brokerName)), new Set(['a', 'b']))
  const consumer = await sdk.simpleConsumer({ endpoints: second.grpcAddress!, topic: 'Spread', group: 'g' })
  assert.deepEqual((await consumer.take(sent.length)).map(({ body }) => body).sort(), sent.toSorted())
  const pushed = await sdk.pushConsumer({ endpoints: second.grpcAddress!, topic: 'Spread', group: 'push' })
  await until('the push consumer has all', () => pushed.length >= sent.length)
}

async function followsFailover(sdk: Sdk, language: SdkLanguage): Promise<void> {
  // A loaded machine must not cause failovers of its own.
  const config = { controllerHeartBeatTimeoutMills: 10_000, haMaxTimeSlaveNotCatchup: 10_000 }
  await using cluster = await startCluster({ grpcPort: 0, config })
  const master = await cluster.master()
  // The SDK for Node.js takes only one address, which has to outlive the master. The one for Go sends a list of
  // addresses as the TLS server name, which rustls refuses.
  const takesOne = language === 'Node.js' || language === 'Go'
  const endpoints = (takesOne ? cluster.nodes.find(node => node !== master)! : cluster).grpcAddress!
  const options = { endpoints, topic: 'Orders', group: 'billing' }
  const producer = await sdk.producer(options)
  await producer.send({ body: 'before' })
  const pushed = await sdk.pushConsumer(options)
  await until('the first message is consumed', () => pushed.length > 0)
  await master.stop()
  await cluster.ready()
  // A producer of the SDK for Node.js keeps its first route for ever. One for Go does while it retries, because
  // each dial of the old master holds a lock until the route request has timed out.
  const sender = language === 'Node.js' || language === 'Go' ? await sdk.producer(options) : producer
  await until('a send reaches the new master', () => sender.send({ body: 'after' }), REROUTED)
  await until('the consumer follows', () => pushed.some(({ body }) => body === 'after'), REROUTED)
}
