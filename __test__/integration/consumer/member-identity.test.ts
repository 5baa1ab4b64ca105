/** A member is its client id, whatever happens to its connection. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { ClientRegistry } from '../../../ts/client/client-registry.js'
import type { MessageExt, PushConsumerInit, Server } from '../../../ts/index.js'
import { PushConsumer, startServer } from '../../../ts/index.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { KILLED, OUTAGE, allow, allowInFile } from '../../support/background-errors.js'
import { gateway, startProducer } from '../../support/clients/clients.js'
import { KillableRegistry } from '../../support/clients/killable.js'
import { topicWith } from '../../support/clients/pulling.js'
import { startBehindLink } from '../../support/servers/linked-server.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const TOPIC = 'Orders'
const GROUP = 'billing'
/** Half of the minute for which a lock would otherwise stay. */
const SOON = { timeoutMs: 30_000 }

type At = Pick<Server, 'nameServerAddress'>

async function startOrderly(
  server: At,
  instanceName: string,
  listener: (message: MessageExt) => unknown,
  { registry = new KillableRegistry(), ...options }: Partial<PushConsumerInit> & { registry?: ClientRegistry } = {}
): Promise<PushConsumer> {
  const common = { namesrvAddr: server.nameServerAddress, consumerGroup: GROUP }
  const consumer = new PushConsumer({ ...common, instanceName, ...options }, registry)
  consumer.subscribe(TOPIC, '*', async message => void (await listener(message)), { orderly: true })
  await consumer.start()
  return consumer
}

/** As the members see it. `Admin` would show each id once. */
async function listed({ brokerAddress }: Server): Promise<string[]> {
  const remoting = new RemotingClient()
  const request = { code: RequestCode.GET_CONSUMER_LIST_BY_GROUP, extFields: { consumerGroup: GROUP } }
  const { code, body } = await remoting.invoke(brokerAddress, request, SOON).finally(() => remoting.close())
  const ids: string[] = code === 0 ? JSON.parse(body.toString()).consumerIdList : []
  return ids.map(id => id.split('@')[1]!)
}

describe('a member', { concurrency: true }, () => {
  it('is listed once after the broker has missed the end of its connection, and not at all after it has left', async () => {
    await using server = await startBehindLink({})
    await using producer = await startProducer(server.direct)
    await topicWith(producer, TOPIC, 4, [])
    await using consumer = await startOrderly(server, 'only', () => undefined)
    const events = consumer.status()
    for (const connection of server.connections()) connection.strand()
    for await (const event of events) if (event.type === 'connect' && event.peer === 'broker') break
    assert.deepEqual(await listed(server.direct), ['only'])
    await consumer.shutdown()
    assert.deepEqual(await listed(server.direct), [])
  })

  it('is listed twice while two live processes have its id', async () => {
    await using server = await startServer()
    await using producer = await startProducer(server)
    await topicWith(producer, TOPIC, 4, [])
    // Both take the same queues, and rightly report that if they live long enough to notice.
    const onError = allow(/another member reads this queue too/)
    const twin = () => startOrderly(server, 'twin', () => undefined, { heartbeatBrokerInterval: 200, onError })
    await using first = await twin()
    await using second = await twin()
    assert.equal(first.clientId, second.clientId)
    await until('both are listed', async () => (await listed(server)).length === 2)
  })

  it('gets the locks of a killed one within seconds, and says meanwhile that it waits', async () => {
    await using server = await startServer()
    await using producer = await startProducer(server)
    await topicWith(producer, TOPIC, 1, ['first'])
    const got = new Set<string>()
    const registry = new KillableRegistry()
    const killed = await startOrderly(server, 'killed', ({ body }) => got.add(`killed ${body}`), {
      registry,
      onError: allow(KILLED)
    })
    await until('the first member reads', () => got.size > 0)
    await registry.kill(killed)
    await using consumer = await startOrderly(server, 'next', ({ body }) => got.add(`next ${body}`))
    await producer.send({ topic: TOPIC, body: 'second' })
    await until('it waits', async () => (await consumer.health()).queues.some(({ waitsFor }) => waitsFor === 'lock'))
    await until('the next member reads', () => got.has('next second'), SOON)
  })

  for (const isHandedOver of [false, true]) {
    const when = isHandedOver ? 'while it hands the queue over' : 'before another one joins'
    it(`keeps the lock for its running call through a reset ${when}, and the other reports its wait`, async () => {
      await using server = await startBehindLink({})
      await using producer = await startProducer(server.direct)
      await topicWith(producer, TOPIC, 1, ['slow'])
      const [calls, slow, reports] = [[] as string[], gateway(), [] as string[]]
      await using holder = await startOrderly(server, 'b', () => calls.push('b') && slow.passed)
      await until('the call runs', () => calls.length > 0)
      const reset = () => server.connections().forEach(connection => connection.reset())
      if (!isHandedOver) reset()
      // The queue is the share of the lower id.
      await using other = await startOrderly(server.direct, 'a', () => calls.push('a'), {
        onError: error => void reports.push(error.message)
      })
      try {
        await until('the queue is revoked', () => holder.assignedMessageQueues.every(({ topic }) => topic !== TOPIC))
        if (isHandedOver) reset()
        await until('it reports', () => calls.length > 1 || reports.some(text => text.includes('still has the lock')))
        assert.deepEqual(calls, ['b'])
        const { healthy, queues } = await other.health()
        const queue = queues.find(({ messageQueue }) => messageQueue.topic === TOPIC)
        assert.deepEqual([healthy, queue?.waitsFor, queue?.heldUpBy], [false, 'lock', 'broker'])
      } finally {
        slow.open()
      }
      await until('it is healthy again', async () => (await other.health()).healthy, SOON)
    })
  }

  it('is not healthy while it cannot work out its share', async () => {
    await using server = await startServer()
    await using producer = await startProducer(server)
    await topicWith(producer, TOPIC, 1, [])
    const allocateMessageQueueStrategy = { name: 'broken', allocate: () => assert.fail('no share') }
    await using consumer = await startOrderly(server, 'lost', () => undefined, {
      allocateMessageQueueStrategy,
      onError: allow(/no share/)
    })
    await until('it says why', async () => (await consumer.health()).rebalanceError?.message === 'no share')
    assert.equal((await consumer.health()).healthy, false)
  })
})
