/** A consumer shuts down before it has learned that its broker has another master. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PushConsumer, startCluster } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { startAdmin, startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

it('an orderly member commits and unlocks at the next master', async () => {
  await using cluster = await startCluster({ replicas: 3 })
  await using admin = await startAdmin(cluster, { mqClientApiTimeout: 30_000 })
  await using producer = await startProducer(cluster, { sendMsgTimeout: 30_000 })
  await admin.apply({ topics: { Orders: { queues: 1 } } })
  const sent: string[] = []
  const calls: string[] = []

  // The member may learn of the next master before, during or after its last commit. Each round is another chance.
  for (const body of ['a', 'b', 'c', 'd', 'e', 'f']) {
    const failures: string[] = []
    await using member = new PushConsumer({
      namesrvAddr: cluster.nameServerAddress,
      consumerGroup: 'billing',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      onError: (_, doing) => void failures.push(doing)
    })
    member.subscribe('Orders', '*', order => void calls.push(String(order.body)), { orderly: true })
    await member.start()
    await producer.send({ topic: 'Orders', body })
    sent.push(body)
    // A lock that the former member has kept lasts for a minute.
    await until('the member has the queue', () => calls.includes(body), { timeoutMs: 30_000 })
    await admin.replicas.handOver('broker-a')
    await member.shutdown()
    assert.deepEqual(
      failures.filter(doing => doing.startsWith('unlocking')),
      []
    )
    await cluster.ready()
  }
  assert.deepEqual(calls, sent)
})

it('an unordered member keeps its queue at the next master until its call has ended', async () => {
  await using cluster = await startCluster({ replicas: 3 })
  await using admin = await startAdmin(cluster, { mqClientApiTimeout: 30_000 })
  await using producer = await startProducer(cluster, { sendMsgTimeout: 30_000 })
  await admin.apply({ topics: { Orders: { queues: 1 }, Pings: { queues: 1 } } })
  await using members = new AsyncDisposableStack()
  const sent: string[] = []
  const calls: string[] = []
  let callEnds = Promise.withResolvers<void>()

  async function startMember(): Promise<PushConsumer> {
    const member = new PushConsumer({
      namesrvAddr: cluster.nameServerAddress,
      consumerGroup: 'billing',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
    })
    members.use(member)
    member.subscribe('Orders', '*', order => {
      calls.push(String(order.body))
      return callEnds.promise
    })
    member.subscribe('Pings', '*', ping => void calls.push(String(ping.body)))
    await member.start()
    return member
  }

  async function deliver(topic: string, body: string): Promise<void> {
    await producer.send({ topic, body })
    sent.push(body)
    await until(`${body} has arrived`, () => calls.includes(body), { timeoutMs: 30_000 })
  }

  let owner = await startMember()
  // Either member may learn of the next master first. Each round is another chance.
  for (const round of [1, 2, 3, 4]) {
    callEnds = Promise.withResolvers()
    await deliver('Orders', `order ${round}`)
    const successor = await startMember()
    const shutdown = owner.shutdown()
    try {
      // The idle queue passes on at once, so a ping shows which master the successor reads from.
      await deliver('Pings', `before ${round}`)
      await admin.replicas.handOver('broker-a')
      await deliver('Pings', `after ${round}`)
      await cluster.ready()
    } finally {
      callEnds.resolve()
    }
    await shutdown
    owner = successor
  }
  await deliver('Orders', 'last')
  assert.deepEqual(calls, sent)
})
