/**
 * Our clients on Apache's broker 5.3.1, the last that does not know their language. Its name server and proxy are of
 * 5.2.0, the last such release for which Maven Central has them.
 */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin } from '../../../ts/index.js'
import { NOT_FOUND, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { NativeNameServer } from '../../support/servers/native-server.js'
import { until } from '../../support/until.js'
import { ApacheProxy } from '../helpers/apache-proxy.js'
import { ApacheBroker, ApacheNameServer, SMALL_HEAP } from '../helpers/apache-server.js'
import { JavaClient } from '../helpers/java-client.js'
import { version52ClassPath, version53ClassPath } from '../helpers/java-peer.js'
import { itDeliversEverySend } from './every-send.js'
import { itRefusesPop, itRunsJobs } from './jobs.js'
import {
  type Deployment,
  PATIENT,
  QUICK_BROKER,
  itDeliversTimers,
  itSendsAndConsumes,
  prepareTopic
} from './messaging.js'

allowInFile(NOT_FOUND, OUTAGE)

describe('Apache RocketMQ 5.3.1', () => {
  let nameServer: ApacheNameServer
  let newerNameServer: NativeNameServer
  let broker: ApacheBroker
  let proxy: ApacheProxy
  let java: JavaClient
  let admin: Admin
  let direct: Deployment
  let proxied: Deployment

  before(async () => {
    const classPath = await version52ClassPath()
    nameServer = await ApacheNameServer.start([...SMALL_HEAP, '-cp', classPath])
    newerNameServer = await NativeNameServer.start()
    broker = await ApacheBroker.start({
      heap: [...SMALL_HEAP, '-cp', await version53ClassPath()],
      nameServerPort: nameServer.port,
      properties: { ...QUICK_BROKER, namesrvAddr: `${nameServer.address};${newerNameServer.address}` }
    })
    proxy = await ApacheProxy.start({ nameServerAddress: nameServer.address, classPath })
    java = await JavaClient.start()
    admin = new Admin({ ...PATIENT, namesrvAddr: nameServer.address })
    await admin.start()
    const runtime = await until('the runtime information', () => admin.brokers.runtime(broker.address))
    assert.equal(runtime['brokerVersionDesc'], 'V5_3_1')
    direct = { nameServerAddress: nameServer.address, admin }
    proxied = { nameServerAddress: proxy.address, admin, isProxy: true }
  })

  after(async () => {
    for (const each of [admin, java, proxy, broker, newerNameServer, nameServer]) await each?.[Symbol.asyncDispose]()
  })

  describe('directly', { concurrency: true }, () => {
    itSendsAndConsumes('Direct', () => direct)
    itDeliversEverySend('Direct', () => direct)
    itDeliversTimers('Direct', () => direct)
    itRunsJobs('Direct', () => direct)

    it('gives a batch its id only for a topic with queues of type BatchCQ, which delivers none without', async () => {
      const { at, sending, consuming } = await prepareTopic(direct, 'DirectWhole')
      const topic = 'DirectBatchQueues'
      await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1, attributes: { 'queue.type': 'BatchCQ' } })
      await using producer = await startProducer(at, sending)
      await until('its route is there', () => producer.fetchPublishMessageQueues(topic))
      await producer.send(['1', '2'].map(body => ({ topic, body })))
      await using consumer = await TestConsumer.start(at, { ...consuming, topic })
      await consumer.untilReceived(2)
    })
  })

  // One at a time, because `mqadmin producer` lists all producers of the broker.
  for (const age of ['Older', 'Newer']) {
    it(`lets mqadmin list the clients that use the ${age.toLowerCase()} name server`, async () => {
      const { address } = age === 'Older' ? nameServer : newerNameServer
      const { at, topic, sending, consuming } = await prepareTopic({ admin, nameServerAddress: address }, age)
      await using producer = await startProducer(at, sending)
      await until('a message is sent', () => producer.send({ topic, body: 'x' }))
      await using consumer = await TestConsumer.start(at, { ...consuming, topic })
      await consumer.untilReceived(1)
      assert.match(
        await java.mqadmin('producer', '-n', nameServer.address, '-b', broker.address),
        new RegExp(`producer group \\(${topic}\\) instance : .*language=OTHER`)
      )
      assert.match(await java.mqadmin('consumerConnection', '-n', nameServer.address, '-g', topic), / OTHER +V5_5_0/)
    })
  }

  describe("through the proxy's remoting port", { concurrency: true }, () => {
    itSendsAndConsumes('Proxy', () => proxied)
    itDeliversEverySend('Proxy', () => proxied, false)
    // It does not take a message with `delayMs` for one of the type DELAY.
    itDeliversTimers('Proxy', () => proxied, { delayTimeSec: 2 })
    itRefusesPop('Proxy', () => proxied, /serves POP only over gRPC, and this port does not speak gRPC/)

    it("disturbs no send of Java's producer, which shares the proxy's connection to the broker", async () => {
      const { at, topic, sending } = await prepareTopic(proxied, 'ProxyShared')
      await using producer = await startProducer(at, sending)
      const state = { hasJavaEnded: false }
      const theirs = java
        .produce({ nameServer: proxy.address, topic, group: 'java', count: 100, bytes: 64 })
        .finally(() => (state.hasJavaEnded = true))
      const sendMeanwhile = async (): Promise<void> => {
        while (!state.hasJavaEnded) await producer.send({ topic, body: 'ours' })
      }
      const [rows] = await Promise.all([theirs, sendMeanwhile()])
      assert.equal(rows.filter(({ status }) => status === 'SEND_OK').length, 100)
    })
  })
})
