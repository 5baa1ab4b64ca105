import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Admin, PushConsumer, startCluster, startServer } from '../../../ts/index.js'
import { DIFFERENT_SUBSCRIPTIONS, OUTAGE, allow, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const topic = 'Orders'
/** No periodic refresh of the routes helps this producer to find a new master. */
const PRODUCER = { sendMsgTimeout: 60_000, pollNameServerInterval: 3_600_000 }

test('no send fails and no message is lost when the master hands over, stops or is isolated', async () => {
  const events: string[] = []
  await using cluster = await startCluster({ replicas: 3, onEvent: line => events.push(line) })
  await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
  await admin.start()
  await admin.topics.create(topic)
  await using producer = await startProducer(cluster, PRODUCER)
  await using consumer = await TestConsumer.start(cluster, { topic })
  const sent: string[] = []
  const sendDuring = async (change: Promise<unknown>): Promise<void> => {
    let isOver = false
    const changed = change.finally(() => (isOver = true))
    for (let afterwards = 5; afterwards > 0; afterwards -= Number(isOver)) {
      const body = String(sent.length)
      assert.equal((await producer.send({ topic, body, orderingKey: body })).sendStatus, 'SEND_OK')
      sent.push(body)
    }
    await changed
    await until('all are received', () => new Set(consumer.bodies).size === sent.length, { timeoutMs: 15_000 })
  }
  const run = async (...command: string[]): Promise<string> => {
    await using child = cli(...command, '-n', cluster.nameServerAddress)
    assert.equal(await child.exited(), 0, child.stdout + child.stderr)
    return child.stdout
  }

  const first = await cluster.master()
  const chosen = cluster.nodes.find(node => node !== first)!
  events.length = 0
  await sendDuring(run('replicas', 'hand-over', 'broker-a', '--to', chosen.brokerAddress))
  assert.match(events.join('\n'), new RegExp(`at ${chosen.brokerAddress} as master`))

  const second = await cluster.master()
  await sendDuring(second.stop())
  await assert.rejects(admin.replicas.handOver('broker-a', { to: second.brokerAddress }), /alive and in sync/)
  assert.match(await run('replicas'), new RegExp(`${second.brokerAddress} +slave +no +no`))
  await second.restart()

  const third = await cluster.master()
  third.isolate()
  await sendDuring(cluster.ready())
  third.reconnect()
  assert.notEqual(await cluster.master(), third)
  const healthy = /0 B behind its master.*all 3 replicas of broker broker-a are in sync/s
  await until('doctor finds all in sync', async () => healthy.test(await run('doctor')))
})

test('a queue passes to the next orderly member soon, although its unlock went to a master that has failed', async () => {
  await using cluster = await startCluster()
  await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
  await admin.start()
  await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 })
  await using producer = await startProducer(cluster, PRODUCER)
  const received = new Set<string>()
  const startMember = async (instanceName: string): Promise<PushConsumer> => {
    const options = {
      namesrvAddr: cluster.nameServerAddress,
      consumerGroup: 'billing',
      instanceName,
      onError: allow(DIFFERENT_SUBSCRIPTIONS, /still has the lock of this queue/)
    }
    const member = new PushConsumer(options)
    member.subscribe(topic)
    member.eachMessage(({ body }) => void received.add(`${instanceName} ${body}`), { orderly: true })
    await member.start()
    return member
  }
  await using old = await startMember('old')
  await producer.send({ topic, body: 'before' })
  await until('the old member has the queue', () => received.has('old before'))

  const master = await cluster.master()
  master.isolate()
  old.unsubscribe(topic)
  await cluster.ready()
  // The only queue goes to the member whose name sorts first.
  await using _ = await startMember('new')
  await producer.send({ topic, body: 'after' })
  // The new master would keep the lock for a minute.
  await until('the new member has the queue', () => received.has('new after'), { timeoutMs: 40_000 })
})

test('Admin leaves a name server that is cut off from the cluster', async () => {
  await using cluster = await startCluster()
  let nameServer: string | undefined
  const rpcHook = { doBeforeRequest: (address: string) => void (nameServer ??= address), doAfterResponse() {} }
  await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress, rpcHook })
  await admin.start()
  await admin.topics.create(topic)
  await using producer = await startProducer(cluster, PRODUCER)
  await producer.send({ topic, body: 'before' })
  cluster.nodes.find(node => node.nameServerAddress === nameServer)!.isolate()
  await producer.send({ topic, body: 'after' })
  await cluster.ready()
  await until('that name server names no master', async () => {
    const view = (await admin.nameServers.brokers()).get(nameServer!)!
    return 'length' in view && !view[0]!.brokerAddrs.has(0)
  })
  await admin.topics.update(topic, { writeQueueNums: 2 })
  assert.equal((await admin.topics.config(topic, 'broker-a')).writeQueueNums, 2)
})

const failureOf = (client: Admin): Promise<string> => client.messages.countDeadLetters('workers').then(String, String)

test('dead letters are not counted as none while no replica has a role', async () => {
  await using cluster = await startCluster()
  await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
  await admin.start()
  assert.equal(await admin.messages.countDeadLetters('workers'), 0)
  await Promise.all(cluster.nodes.map(node => node.stop()))
  await cluster.nodes[0]!.restart()
  await until('it names the broker that it has seen', async () => /broker \S+ is absent/.test(await failureOf(admin)))
  await using newcomer = new Admin({ namesrvAddr: cluster.nameServerAddress })
  await newcomer.start()
  await until('a new client says why', async () => (await failureOf(newcomer)).includes('no master is registered'))
})

test('a list of peers that cannot form a cluster is refused', async () => {
  const peers = ['127.0.0.1:1', '127.0.0.1:2', '127.0.0.1:3']
  await assert.rejects(startServer({ peers: peers.slice(1) }), /at least 3/)
  await assert.rejects(startServer({ peers: [...peers, peers[0]!] }), /names a node twice/)
  await assert.rejects(startServer({ peers }), /several of the peers/)
  await assert.rejects(startServer({ peers, clock: 'virtual' }), /cannot be combined/)
})
