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
