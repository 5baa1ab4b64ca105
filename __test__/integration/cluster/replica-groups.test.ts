/** Several replica groups on the same nodes: where their masters are, and the topics and groups that they share. */
import assert from 'node:assert/strict'
import { after, before, describe, it, test } from 'node:test'
import { Admin, type Cluster, MessageQueue, startCluster, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { handOverWhenInSync } from '../../support/servers/masters.js'
import {
  GROUPS,
  brokersWith,
  consumeModes,
  deleteTopic,
  messageCount,
  onAll,
  send
} from '../../support/servers/replica-groups.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const on = (broker: string): { brokers: string[] } => ({ brokers: [broker] })

describe('a cluster of three replica groups', () => {
  let cluster: Cluster
  let admin: Admin
  before(async () => {
    cluster = await startCluster({ replicaGroups: 3 })
    admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
    await admin.start()
  })
  after(async () => {
    await admin.shutdown()
    await cluster.shutdown()
  })
  const masters = (): Promise<number[]> =>
    Promise.all(GROUPS.map(async name => cluster.nodes.indexOf(await cluster.master(name))))
  const masterAddress = async (broker: string): Promise<string> => (await admin.replicas.get(broker)).master!.address
  const run = async (...command: string[]): Promise<string> => {
    await using child = cli(...command, '-n', cluster.nameServerAddress)
    assert.equal(await child.exited(), 0, child.stdout + child.stderr)
    return child.stdout
  }

  it('has a master on each node', async () => {
    assert.deepEqual(cluster.brokerNames, GROUPS)
    assert.deepEqual(await masters(), [0, 1, 2])
  })

  it('names all groups beside each broker of a route', async () => {
    await admin.topics.create('Homes')
    const { replicaGroups } = await admin.topics.route('Homes')
    assert.deepEqual(replicaGroups, new Map(GROUPS.map(name => [name, GROUPS])))
  })

  it('creates and changes a topic on all groups, whichever is asked', async () => {
    await admin.topics.create('Once', { readQueueNums: 2, writeQueueNums: 2 }, { brokers: ['broker-b'] })
    await onAll('2 queues', async broker => (await admin.topics.config('Once', broker)).writeQueueNums === 2)
    await admin.topics.update('Once', { perm: 4 }, { brokers: ['broker-c'] })
    await onAll('read-only', async broker => (await admin.topics.config('Once', broker)).perm === 4)
  })

  it('accepts a change from a tool that sends it to one master after the other', async () => {
    const attributes = async (broker: string): Promise<string> =>
      Object.keys((await admin.topics.config('Repeated', broker)).attributes).join()
    await admin.topics.create('Repeated', { attributes: { 'queue.type': 'SimpleCQ', 'message.type': 'FIFO' } })
    for (const broker of GROUPS) {
      const changes = { 'queue.type': 'SimpleCQ', 'message.type': undefined }
      await admin.topics.update('Repeated', { attributes: changes }, { brokers: [broker] })
      await onAll('one attribute', async each => (await attributes(each)) === 'queue.type')
    }
  })

  it('spreads a topic that a send creates on any group, but not the retry topics', async () => {
    for (const brokerName of GROUPS) {
      const topic = `First-on-${brokerName}`
      await send(await masterAddress(brokerName), topic)
      await until(`${topic} is on all groups`, async () => (await brokersWith(admin, topic)).length === 3)
    }
    await admin.topics.create('%RETRY%local', {}, { brokers: ['broker-a'] })
    await admin.topics.create('Later', {}, { brokers: ['broker-a'] })
    await until('a later topic is on all groups', async () => (await brokersWith(admin, 'Later')).length === 3)
    assert.deepEqual(await brokersWith(admin, '%RETRY%local'), ['broker-a'])
  })

  it('shares a consumer group with its modes and what it may read, and forgets those with the group', async () => {
    await admin.topics.create('Banned')
    await admin.groups.create('billing', { retryMaxTimes: 3 }, on('broker-c'))
    await admin.groups.readable('billing', 'Banned', false, on('broker-b'))
    await onAll('3 retries', async broker => (await admin.groups.config('billing', broker))?.retryMaxTimes === 3)
    await onAll('forbidden', async broker => !(await admin.groups.readable('billing', 'Banned', undefined, on(broker))))
    await admin.groups.setConsumeMode('billing', 'Banned', 'POP', on('broker-c'))
    await onAll('POP', async broker => (await consumeModes(await masterAddress(broker))).includes('billing'))
    await admin.groups.delete('billing', on('broker-a'))
    await admin.groups.create('billing', { retryMaxTimes: 5 }, on('broker-a'))
    await onAll('5 retries', async broker => (await admin.groups.config('billing', broker))?.retryMaxTimes === 5)
    assert.ok(await admin.groups.readable('billing', 'Banned'))
    for (const broker of GROUPS) assert.doesNotMatch(await consumeModes(await masterAddress(broker)), /billing/)
  })

  it('deletes a topic everywhere, and loses nothing of a new one of that name', async () => {
    for (let round = 0; round < 3; round++) {
      await admin.topics.create('Again', { readQueueNums: 1, writeQueueNums: 1 })
      await using producer = await startProducer(cluster, { instanceName: `round-${round}` })
      await sendTexts(producer, 'Again', numbered('m', 6))
      await admin.topics.create(`Marker${round}`, {}, { brokers: ['broker-a'] })
      await until('the groups have compared', async () => (await brokersWith(admin, `Marker${round}`)).length === 3)
      assert.equal(await messageCount(admin, 'Again'), 6)
      await admin.topics.delete('Again')
    }
    await admin.topics.create('Single')
    await deleteTopic(await masterAddress('broker-b'), 'Single')
    await until('it is gone', async () => (await brokersWith(admin, 'Single')).length === 0)
  })

  it('lets an admin client read, and a producer list all queues, while a master is handed over', async () => {
    await admin.topics.create('Moving')
    const queue = new MessageQueue('Moving', 'broker-c', 0)
    await using producer = await startProducer(cluster)
    const queues = await producer.fetchPublishMessageQueues('Moving')
    const finished = new AbortController()
    const move = async (): Promise<void> => {
      for (const node of [0, 1, 2])
        await handOverWhenInSync(admin, 'broker-c', cluster.nodes[node]!.brokerAddresses[2]!)
    }
    const moved = move().finally(() => finished.abort())
    const repeat = async (check: () => Promise<void>): Promise<void> => {
      while (!finished.signal.aborted) await check()
    }
    await Promise.all([
      moved,
      repeat(async () => assert.equal(Number(await admin.offsets.max(queue)), 0)),
      repeat(async () => assert.deepEqual(await producer.fetchPublishMessageQueues('Moving'), queues))
    ])
  })

  it('moves a master back after a failure, but not after a hand-over', async () => {
    await admin.topics.create('Orders')
    await using producer = await startProducer(cluster, { sendMsgTimeout: 20_000 })
    await using consumer = await TestConsumer.start(cluster, { topic: 'Orders' })
    await admin.replicas.handOver('broker-b', { to: cluster.nodes[2]!.brokerAddresses[1] })
    await cluster.nodes[0]!.stop()
    await cluster.ready()
    await admin.topics.create('WhileDown', {}, { brokers: ['broker-c'] })
    await sendTexts(producer, 'Orders', numbered('m', 24))
    await cluster.nodes[0]!.restart()
    await until('broker-a is back', async () => (await masters())[0] === 0, { timeoutMs: 60_000, everyMs: 500 })
    assert.deepEqual(await masters(), [0, 2, 2])
    assert.deepEqual(await brokersWith(admin, 'WhileDown'), GROUPS)
    assert.match(await run('replicas'), /broker-b keeps its master after a hand-over/)
    await run('replicas', 'balance')
    assert.deepEqual(await masters(), [0, 1, 2])
    await until('all are received', () => new Set(consumer.bodies).size === 24, { timeoutMs: 15_000 })
  })
})

test('replica groups need peers, and their number and ports are limited', async () => {
  const peers = ['127.0.0.1:1', '127.0.0.1:2', '127.0.0.1:3']
  await assert.rejects(startServer({ replicaGroups: 2 }), /needs peers/)
  await assert.rejects(startServer({ peers, replicaGroups: 9 }), /replicaGroups.*8/)
  await assert.rejects(startServer({ peers, nameServerPort: 1, port: 65_520, replicaGroups: 3 }), /65520 is too high/)
})
