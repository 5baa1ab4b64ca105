/** A replay of dead letters while another replica becomes the master. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { NonRetryableError, startCluster } from '../../../ts/index.js'
import { OUTAGE, allow, allowInFile } from '../../support/background-errors.js'
import { TestConsumer, numbered, sendTexts, startAdmin, startProducer } from '../../support/clients/clients.js'
import { storedIn } from '../../support/clients/stored.js'
import { makeMaster } from '../../support/servers/masters.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const LETTERS = 200

it('a replay records at the new master what it has sent, and frees its lock there', async () => {
  await using cluster = await startCluster({ replicas: 3 })
  await using admin = await startAdmin(cluster)
  await using producer = await startProducer(cluster)
  await sendTexts(producer, 'Jobs', numbered('job', LETTERS))
  {
    await using _ = await TestConsumer.start(cluster, {
      topic: 'Jobs',
      consumerGroup: 'workers',
      onError: allow(/NonRetryableError/),
      listener: () => Promise.reject(new NonRetryableError('no good'))
    })
    await until('all are dead', async () => (await admin.messages.countDeadLetters('workers')) === LETTERS)
  }
  // The quota keeps the replay busy during the hand-over.
  await admin.quotas.set({ topic: 'Jobs' }, { sendMessagesPerSecond: 25 })
  let sent = 0
  const replayed = admin.messages.replay('workers', { onlyGroup: false, onSent: () => sent++ })
  await until('it has begun', () => sent > 0)
  const master = await cluster.master()
  await makeMaster(
    cluster,
    admin,
    cluster.nodes.find(node => node !== master)!
  )
  assert.ok(sent < LETTERS)
  assert.equal(await replayed, LETTERS)
  assert.equal(await admin.messages.replay('workers'), 0)
  assert.equal((await storedIn(admin, 'Jobs')).length, 2 * LETTERS)
})
