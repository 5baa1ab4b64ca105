/** A mixed pair under Apache's controller. The other combinations are in `long/replication.test.ts`. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { TransactionProducer } from '../../ts/index.js'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { rawCommand, storedRecord } from '../support/clients/raw-command.js'
import { until } from '../support/until.js'
import { type Replica, ReplicaGroup, TOPIC, queueEnd, sendAcknowledged } from './helpers/replicas.js'

allowInFile(OUTAGE)

const GET_TIMER_CHECK_POINT = 60

async function timerReadTime({ port }: Replica): Promise<bigint> {
  return (await rawCommand(port, GET_TIMER_CHECK_POINT)).body!.readBigInt64BE()
}

it("copies Apache's master, takes over its role, and is copied by it", async () => {
  await using group = await ReplicaGroup.underApachesController()
  const apache = await group.start('apache', 'a')
  await group.untilLeads(apache, 0)
  const ours = await group.start('ours', 'b')
  await group.untilLeads(apache, 1)
  await sendAcknowledged(apache, 8)
  await group.elect(2)
  await group.untilLeads(ours, 1)
  await sendAcknowledged(ours, 8)
  await group.untilEqual(ours, apache, 16)
})

it("leaves its first timer, delayed message and open transaction to Apache's slave when it is killed", async () => {
  await using group = await ReplicaGroup.underApachesController()
  const ours = await group.start('ours', 'a')
  await group.untilLeads(ours, 0)
  const apache = await group.start('apache', 'b', { transactionCheckInterval: 1000, transactionTimeOut: 1000 })
  await group.untilLeads(ours, 1)
  await sendAcknowledged(ours, 1)
  await using producer = new TransactionProducer({
    namesrvAddr: group.nameServer.address,
    producerGroup: 'transactions',
    pollNameServerInterval: 500,
    heartbeatBrokerInterval: 500,
    transactionListener: { checkLocalTransaction: () => 'COMMIT_MESSAGE' }
  })
  await producer.start()
  await producer.sendMessageInTransaction({ topic: TOPIC, body: 'the transaction' }, () => 'UNKNOW')
  // It takes over with the checkpoint of a master that has not had a timer yet.
  await group.until('it has the checkpoint', async () => (await timerReadTime(apache)) === (await timerReadTime(ours)))
  await sendAcknowledged(ours, 1, 'TIMER_DELAY_SEC\u00013\u0002KEYS\u0001the timer')
  await sendAcknowledged(ours, 1, 'DELAY\u00012\u0002KEYS\u0001the delay')
  await ours.process.kill()

  await group.untilLeads(apache, 0)
  // It may not have copied the topic yet, which the producer needs in order to find it.
  await sendAcknowledged(apache, 1)
  const waiting = new Set(['the timer', 'the delay', 'the transaction'])
  let offset = 0
  const areDelivered = async (): Promise<boolean> => {
    for (; offset < (await queueEnd(apache)); offset++) {
      const record = await storedRecord(apache.port, TOPIC, 0, offset)
      for (const name of waiting) if (record.includes(name)) waiting.delete(name)
    }
    assert.deepEqual([...waiting], [])
    return true
  }
  await until('all three are delivered', areDelivered, { everyMs: 200, timeoutMs: 20_000 })
})
