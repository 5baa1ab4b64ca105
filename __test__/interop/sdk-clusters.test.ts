/** Apache's gRPC SDKs find the right broker: among several, and after a failover. */
import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { Admin, startServer } from '../../ts/index.js'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { LITE_PARENT } from '../support/clients/lite.js'
import { Site } from '../support/servers/site.js'
import { until } from '../support/until.js'
import { SDK_LANGUAGES, Sdk, type SdkLanguage } from './helpers/sdks.js'

allowInFile(OUTAGE)

/** SDKs refresh their routes every 30 s. */
const BEFORE_A_REFRESH = { timeoutMs: 25_000 }

describe("Apache's SDKs on several of our brokers", { concurrency: true }, () => {
  for (const language of SDK_LANGUAGES) {
    it(`${language}: uses both brokers of a topic, and follows a hand-over and a kill`, async t => {
      await using sdk = await Sdk.start(language)
      await usesBothBrokers(sdk)
      await followsFailover(sdk, language, t)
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

async function followsFailover(sdk: Sdk, language: SdkLanguage, t: TestContext): Promise<void> {
  await using cluster = (await Site.plan()).spawn()
  const first = await cluster.master()
  const [second, third] = cluster.nodes.filter(node => node !== first)
  // The SDK for Node.js takes only one address, which has to outlive the master. The one for Go sends a list of
  // addresses as the TLS server name, which rustls refuses.
  const reached = language === 'Node.js' || language === 'Go' ? [first] : [second!, first, third!]
  const endpoints = reached.map(node => node.grpcAddress).join(';')
  const options = { endpoints, topic: 'Orders', group: 'billing' }
  const producer = await sdk.producer(options)
  await producer.send({ body: 'before' })
  const pushed = await sdk.pushConsumer(options)
  await until('the first message is consumed', () => pushed.length > 0)
  await cluster.admin.topics.create('Chats', LITE_PARENT)
  const lite = await sdk.litePushConsumer({ endpoints, topic: 'Chats', group: 'agents' })
  await lite.subscribe('room')
  const chats = await sdk.producer({ endpoints, topic: 'Chats' })
  const untilConsumed = async (body: string, sinceMs: number) => {
    await until(`the consumer follows ${body}`, () => pushed.some(each => each.body === body), BEFORE_A_REFRESH)
    t.diagnostic(`${language}: consuming again ${Math.round(performance.now() - sinceMs)} ms after ${body}`)
    await until('a lite topic takes a message', () => chats.send({ body, liteTopic: 'room' }), BEFORE_A_REFRESH)
    await until('its subscriber has it', () => lite.pushed.some(each => each.body === body), BEFORE_A_REFRESH)
  }

  let sinceMs = performance.now()
  const handOver = { isOver: false }
  const handedOver = cluster.admin.replicas
    .handOver('broker-a', { to: second!.address })
    .finally(() => (handOver.isOver = true))
  while (!handOver.isOver) await producer.send({ body: 'meanwhile' })
  await handedOver
  await producer.send({ body: 'a hand-over' })
  await untilConsumed('a hand-over', sinceMs)

  sinceMs = performance.now()
  await second!.stopRunning('SIGKILL')
  await until('a send reaches the new master', () => producer.send({ body: 'a kill' }), BEFORE_A_REFRESH)
  await untilConsumed('a kill', sinceMs)
}
