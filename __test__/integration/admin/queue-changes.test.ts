/** Changes of a topic's queues, which move its ordering keys. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { PushConsumer, type Server, startServer } from '../../../ts/index.js'
import { cli, succeeds } from '../../support/cli.js'
import { TestConsumer } from '../../support/clients/clients.js'
import { setUp } from '../../support/servers/group-setup.js'
import { until } from '../../support/until.js'

const topic = 'Accounts'
const queues = (count: number) => ({ readQueueNums: count, writeQueueNums: count })

/** A member of the group `ledger` whose first call waits until it is released. */
async function startHeld({ nameServerAddress: namesrvAddr }: Server, orderly?: true | 'orderingKey') {
  const [begun, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const consumer = new PushConsumer({ namesrvAddr, consumerGroup: 'ledger', persistConsumerOffsetInterval: 100 })
  const handler = (): Promise<void> => (begun.resolve(), released.promise)
  if (orderly === undefined) consumer.subscribe(topic, '*', handler)
  else consumer.subscribe(topic, '*', handler, { orderly })
  await consumer.start()
  return {
    begun: begun.promise,
    release: released.resolve,
    [Symbol.asyncDispose]: () => (released.resolve(), consumer.shutdown())
  }
}

describe('a change of the write queues', () => {
  it('is refused in every way while an orderly group is behind, and allowed once it has caught up', async () => {
    await using scene = await setUp([topic])
    const { server, admin, producer } = scene
    await using member = await startHeld(server, true)
    await producer.send({ topic, body: 'open' })
    await member.begun
    const refusal = /orderly group ledger has 1 unfinished message.*force/
    await assert.rejects(admin.topics.update(topic, queues(2)), refusal)
    const declaration = { topics: { Another: { queues: 1 }, [topic]: { queues: 2 } } }
    await assert.rejects(admin.apply(declaration), refusal)
    assert.equal((await admin.apply(declaration, { dryRun: true })).length, 2, 'the refusal has changed nothing')
    await using command = cli('topics', 'update', topic, '-q', '2', '-n', server.nameServerAddress)
    await command.failsWith(/pass\s+--force/)
    await admin.topics.update(topic, { retentionMs: 86_400_000 })
    member.release()
    await until('it has caught up', async () => (await scene.lagOf('ledger')) === 0)
    await admin.topics.update(topic, queues(2))
  })

  it('is made by force, and a further broker needs that too', async () => {
    await using scene = await setUp([topic])
    const { server, admin, producer } = scene
    await using member = await startHeld(server, 'orderingKey')
    await producer.send({ topic, body: 'open' })
    await member.begun
    await admin.topics.update(topic, queues(2), { force: true })
    await admin.apply({ topics: { [topic]: { queues: 3 } } }, { force: true })
    await succeeds(['topics', 'update', topic, '-q', '4', '--force', '-n', server.nameServerAddress])
    assert.equal((await admin.topics.config(topic, server.brokerAddress)).writeQueueNums, 4)
    await using added = await startServer({ nameServers: [server.nameServerAddress], config: { brokerName: 'added' } })
    await assert.rejects(admin.topics.create(topic, {}, { brokers: [added.brokerAddress] }), /orderly group ledger/)
  })

  it('is allowed while a concurrent group is behind', async () => {
    await using scene = await setUp([topic])
    await using member = await startHeld(scene.server)
    await scene.producer.send({ topic, orderingKey: 'account-1', body: 'open' })
    await member.begun
    await scene.admin.topics.update(topic, queues(2))
  })

  it('is refused for a stopped group only if its backlog has ordering keys', async () => {
    await using scene = await setUp([topic])
    const { server, admin, producer } = scene
    await producer.send({ topic, body: 'read' })
    {
      await using member = await TestConsumer.start(server, { topic, consumerGroup: 'ledger' })
      await member.untilReceived(1)
    }
    await producer.send({ topic, body: 'plain' })
    await until('it is behind', () => scene.lagOf('ledger'))
    await admin.topics.update(topic, queues(2))
    await producer.send({ topic, orderingKey: 'account-1', body: 'keyed' })
    await until('it is further behind', async () => (await scene.lagOf('ledger')) === 2)
    await assert.rejects(admin.topics.update(topic, queues(3)), /group ledger may be orderly/)
  })
})
