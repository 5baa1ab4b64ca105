/** What a replica group does with a change that it learns of late. Two brokers run apart, and then in one node. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Admin, Broker, NameServer, VirtualClock } from '../../../ts/index.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { brokersWith, deleteTopic, messageCount, send } from '../../support/servers/replica-groups.js'
import { until } from '../../support/until.js'

test('a late deletion stays, and spares only the messages of a topic that was made again', async () => {
  using directory = new TemporaryDirectory()
  await using nameServer = await NameServer.start({ port: 0 })
  const [clock, events] = [new VirtualClock(), [] as string[]]
  const start = async (brokerName: string, first?: Broker): Promise<Broker> => {
    const config = {
      brokerName,
      listenPort: await freePort(),
      namesrvAddr: nameServer.address,
      timerWheelEnable: false
    }
    return Broker.startWith(
      {
        config: { ...config, storePathRootDir: join(directory.path, brokerName) },
        clock,
        onEvent: line => events.push(line)
      },
      undefined,
      { placement: { groups: ['a', 'b'], isPreferred: false, founders: 0 }, first: first?.native }
    )
  }
  await using a = await start('a')
  await using apart = await start('b')
  await using admin = new Admin({ namesrvAddr: nameServer.address })
  await admin.start()
  const sendToB = (topic: string, queueId = 0): Promise<void> => send(apart.address, topic, queueId)
  const deleteOnA = (topic: string): Promise<void> => deleteTopic(a.address, topic)
  for (const topic of ['LongAgo', 'Idle', 'InFlight', 'Used', 'Recreated', 'Shrunk']) await admin.topics.create(topic)
  await sendToB('LongAgo')
  await deleteOnA('LongAgo')
  await clock.advance('8d')

  await sendToB('Idle')
  await sendToB('Shrunk', 7)
  for (const topic of ['Idle', 'InFlight', 'Used', 'Recreated']) await deleteOnA(topic)
  await admin.topics.create('Recreated', {}, { brokers: ['a'] })
  await admin.topics.update('Shrunk', { readQueueNums: 2, writeQueueNums: 1 }, { brokers: ['a'] })
  await clock.advance('1s')
  for (const topic of ['InFlight', 'Recreated']) await sendToB(topic)
  await clock.advance('3s')
  await sendToB('Used')

  await apart.shutdown()
  await using _ = await start('b', a)
  const expected = { LongAgo: '', Idle: '', InFlight: '', Used: '', Recreated: 'a,b' }
  await until(
    'both have the same topics',
    async () => {
      await clock.advance(100)
      for (const [topic, brokers] of Object.entries(expected))
        assert.equal((await brokersWith(admin, topic)).join(), brokers, topic)
      return true
    },
    { timeoutMs: 15_000 }
  )
  for (const topic of ['Recreated', 'Shrunk']) assert.equal(await messageCount(admin, topic), 1, topic)
  const { readQueueNums, writeQueueNums } = await admin.topics.config('Shrunk', 'b')
  assert.deepEqual([readQueueNums, writeQueueNums], [8, 1])
  assert.equal(events.filter(line => /topic \w+ was deleted on another broker/.test(line)).length, 1)

  await clock.advance('8d')
  await until('both forget the deletions that both have, although no table changes', async () => {
    await clock.advance(100)
    const files = ['a', 'b'].map(name => readFileSync(join(directory.path, name, 'config', 'versions.json'), 'utf8'))
    return files.every(text => text.includes('Recreated') && !/LongAgo|Idle|InFlight|Used/.test(text))
  })
})
