/** What `apply` does with topics and groups, on our broker and on Apache's alike. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Admin, type AppliedChange, Producer } from '../../../ts/index.js'
import { until } from '../until.js'

export const summaryOf = (changes: readonly AppliedChange[]) =>
  changes.map(({ action, kind, name }) => `${action} ${kind} ${name}`)

const untilListed = (admin: Admin, topic: string) =>
  until('it has a route', async () => (await admin.topics.list()).includes(topic))

const raced = <T>(entry: T) => Object.fromEntries(['RacedA', 'RacedB', 'RacedC'].map(name => [name, entry]))

export function describeDeclarations(title: string, nameServer: () => string): void {
  const start = async (instanceName = 'declaring') => {
    const admin = new Admin({ namesrvAddr: nameServer(), instanceName, mqClientApiTimeout: 20_000 })
    await admin.start()
    return admin
  }

  describe(title, () => {
    it('is applied once, and described as it was declared', async () => {
      await using admin = await start()
      const topics = {
        Declared: { queues: 2, attributes: { 'message.type': 'FIFO' } },
        Uneven: { readQueueNums: 4, writeQueueNums: 3, perm: 4 }
      }
      const declaration = { topics, groups: { declared: { retryMaxTimes: 3 } } }
      const planned = await admin.apply(declaration, { dryRun: true })
      assert.deepEqual(summaryOf(planned), ['create topic Declared', 'create topic Uneven', 'create group declared'])
      assert.deepEqual(await admin.apply(declaration), planned)
      assert.deepEqual(await admin.apply(declaration), [])
      await untilListed(admin, 'Uneven')
      const described = await admin.describe()
      assert.deepEqual([described.topics!['Declared'], described.topics!['Uneven']], Object.values(topics))
      assert.deepEqual(described.groups!['declared'], { retryMaxTimes: 3 })
      assert.deepEqual(await admin.apply(described), [])
    })

    it('starts a group in its topics, and does not move it afterwards', async () => {
      await using admin = await start()
      await using producer = new Producer({
        namesrvAddr: nameServer(),
        producerGroup: 'starting',
        sendMsgTimeout: 20_000
      })
      await producer.start()
      await admin.apply({ topics: { Started: { queues: 1 } } })
      await untilListed(admin, 'Started')
      const send = async (): Promise<void> => {
        const { messageQueue, queueOffset } = await producer.send({ topic: 'Started', body: 'x' })
        await until('it is dispatched', async () => (await admin.offsets.max(messageQueue)).gt(queueOffset))
      }
      await send()
      const declaration = { groups: { started: { topics: ['Started'] } } }
      await admin.apply(declaration)
      await send()
      assert.deepEqual(await admin.apply(declaration), [])
      await admin.groups.update('started', { topics: ['Started'] })
      assert.equal((await admin.groups.lag('started')).lag.toNumber(), 1)
    })

    it('changes only the settings that it names', async () => {
      await using admin = await start()
      await admin.topics.create('Kept', { readQueueNums: 2, writeQueueNums: 2, attributes: { 'message.type': 'FIFO' } })
      await admin.groups.create('kept', { retryMaxTimes: 3, consumeBroadcastEnable: false })
      const [topic, group] = await admin.apply({
        topics: { Kept: { queues: 3 } },
        groups: { kept: { retryMaxTimes: 4 } }
      })
      assert.deepEqual(topic!.settings[0], { name: 'readQueueNums', from: 2, to: 3 })
      assert.deepEqual(group!.settings, [{ name: 'retryMaxTimes', from: 3, to: 4 }])
      await untilListed(admin, 'Kept')
      const { topics, groups } = await admin.describe()
      assert.deepEqual(topics!['Kept'], { queues: 3, attributes: { 'message.type': 'FIFO' } })
      assert.deepEqual(groups!['kept'], { retryMaxTimes: 4, consumeBroadcastEnable: false })
      const removal = { topics: { Kept: { attributes: { 'message.type': null } } } }
      assert.deepEqual([(await admin.apply(removal)).length, (await admin.apply(removal)).length], [1, 0])
    })

    it('is applied by three instances at once, and so is its deletion', async () => {
      await using one = await start('one')
      await using two = await start('two')
      await using three = await start('three')
      const absent = raced({ absent: true } as const)
      for (const declaration of [
        { topics: raced({ queues: 2, attributes: { 'message.type': 'FIFO' } }), groups: raced({ retryMaxTimes: 1 }) },
        { topics: raced({ attributes: { 'message.type': null } }) },
        { topics: absent, groups: absent }
      ]) {
        assert.notDeepEqual(await one.apply(declaration, { dryRun: true }), [])
        await Promise.all([one, two, three].map(admin => admin.apply(declaration, { allowDeletions: true })))
        assert.deepEqual(await one.apply(declaration, { dryRun: true }), [])
      }
    })

    it('deletes and hides no message unless that is allowed, and then changes nothing else either', async () => {
      await using admin = await start()
      await admin.apply({ topics: { Precious: { queues: 2 } } })
      await untilListed(admin, 'Precious')
      await using producer = new Producer({ namesrvAddr: nameServer(), producerGroup: 'declaring' })
      await producer.start()
      for (const body of ['one', 'two']) await producer.send({ topic: 'Precious', body }, 20_000)
      const gone = { topics: { Unborn: null, Precious: { absent: true } } } as const
      const lossOf = async () => (await admin.apply(gone, { dryRun: true }))[1]!.loss
      await until('both are counted', async () => (await lossOf()) === 'it drops 2 messages')
      await assert.rejects(admin.apply(gone), {
        code: 'RMQ_ARGUMENT',
        message: 'topics.Precious: to delete topic Precious needs allowDeletions: it drops 2 messages'
      })
      await assert.rejects(admin.apply({ topics: { Precious: { queues: 1 } } }), /allowDeletions: it drops 1 message$/)
      assert.deepEqual(summaryOf(await admin.apply(gone, { allowDeletions: true })), [
        'create topic Unborn',
        'delete topic Precious'
      ])
    })

    it('tells by a field that something exists, or does not', async () => {
      await using admin = await start()
      await admin.apply({ topics: { Existing: null }, groups: { existing: null } })
      const [{ brokerName } = { brokerName: '' }] = await admin.brokers.list()
      for (const [call, code, reason] of [
        [() => admin.topics.create('Existing'), 'RMQ_ARGUMENT', 'exists'],
        [() => admin.groups.create('existing'), 'RMQ_ARGUMENT', 'exists'],
        [() => admin.topics.create('not.valid'), 'RMQ_ARGUMENT', undefined],
        [() => admin.topics.delete('Missing'), 'RMQ_ROUTE', 'notFound'],
        [() => admin.topics.config('Missing', brokerName), 'RMQ_BROKER', 'notFound'],
        [() => admin.groups.update('missing', {}), 'RMQ_ROUTE', 'notFound'],
        [() => admin.groups.delete('missing'), 'RMQ_ROUTE', 'notFound']
      ] as const) {
        const error = await call().catch(thrown => thrown)
        assert.deepEqual([error.code, error.reason], [code, reason], `${call}`)
      }
    })
  })
}
