/** POP consumers and the gateway behind Apache's proxy, with TLS, a user and a namespace. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Producer, SimpleConsumer, type SimpleConsumerOptions, startGateway } from '../../ts/index.js'
import { ACCESS_DENIED, allow } from '../support/background-errors.js'
import { popConsumers } from '../support/checks/pop-consumers.js'
import { as } from '../support/gateway.js'
import { worker } from '../support/gateway-worker.js'
import { APP, NAMESPACE, ProxiedCluster } from './helpers/proxied-cluster.js'

describe("behind Apache's proxy, with TLS, a user and a namespace", { concurrency: true }, () => {
  let cluster: ProxiedCluster
  before(async () => {
    cluster = await ProxiedCluster.start({ secured: true })
  })
  after(() => cluster?.[Symbol.asyncDispose]())

  const server = () => ({
    nameServerAddress: cluster.nameServer.address,
    setupAccess: cluster.direct,
    consumerAccess: cluster.proxied
  })
  describe('POP consumers', { concurrency: true }, () => {
    popConsumers(server, 'proxy')
  })

  async function startAndReceive(topic: string, options: Partial<SimpleConsumerOptions>): Promise<void> {
    const onError = allow(ACCESS_DENIED)
    await using consumer = new SimpleConsumer({ ...cluster.proxied, consumerGroup: topic, onError, ...options })
    consumer.subscribe(topic)
    await consumer.start()
    await consumer.receive({ waitMs: 0 })
  }

  it('reports a wrong password', async () => {
    await cluster.createJobs('WrongPassword')
    const credentials = { ...APP, secretKey: 'a wrong one' }
    await assert.rejects(startAndReceive('WrongPassword', { credentials }), /check signature failed/)
  })

  it('reports a group that the user may not use', async () => {
    await cluster.createJobs('Forbidden')
    const resource = `Group:${NAMESPACE}%Forbidden`
    await cluster.admin.access.createUser('guest', { password: 'the-secret-of-guest' })
    await cluster.admin.access.allow('User:guest', [
      { resource: `Topic:${NAMESPACE}%Forbidden`, actions: ['Sub'], decision: 'Allow' }
    ])
    const credentials = { accessKey: 'guest', secretKey: 'the-secret-of-guest' }
    await assert.rejects(startAndReceive('Forbidden', { credentials }), new RegExp(`no permission.*${resource}`))
  })

  it("a gateway receives and acknowledges as its caller, and refuses a caller's wrong password", async () => {
    const topic = 'OverHttp'
    await cluster.createJobs(topic)
    await using producer = new Producer({ ...cluster.proxied, producerGroup: topic, sendMsgTimeout: 20_000 })
    await producer.start()
    await producer.send({ topic, body: 'charge' })
    const { credentials: _, ...anonymous } = cluster.proxied
    await using gateway = await startGateway({ ...anonymous, onError: allow(ACCESS_DENIED) })

    const app = worker(gateway, topic, topic, as(APP.accessKey))
    const job = await app.next()
    assert.deepEqual([job.topic, job.body, job.attempt], [topic, 'charge', 1])
    assert.equal((await app.settle({ ack: [job.handle] })).status, 200)
    assert.equal((await worker(gateway, topic, topic, as(APP.accessKey, 'a wrong one')).poll()).status, 401)
  })
})
