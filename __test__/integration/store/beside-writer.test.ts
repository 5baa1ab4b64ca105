/** A read-only store on a directory that a store or a broker is writing. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import '../../support/background-errors.js'
import { MessageStore, startServer } from '../../../ts/index.js'
import { numbered, sendTexts, startAdmin, startProducer } from '../../support/clients/clients.js'
import { OwnedProcess, TemporaryDirectory } from '../../support/owned.js'
import { repositoryRoot } from '../../support/repository.js'
import { createTopic } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'
import { SMALL_STORE_FILES, bodies, collect } from '../helpers/store-loops.js'

const NEVER_MS = 2 ** 31 - 1

describe('a read-only store beside a writer', () => {
  it('sees what is flushed, across new files, queues and topics', async () => {
    using directory = new TemporaryDirectory()
    const options = { directory: directory.path }
    await using writer = await MessageStore.open({ ...options, ...SMALL_STORE_FILES, flushIntervalMs: NEVER_MS })
    writer.append({ topic: 'T', body: 'first' })
    await writer.flush()
    await using reader = await MessageStore.open({ ...options, readOnly: true })
    const log = collect(reader.log({ follow: true }))
    await log.untilCount(1)
    for (const [i, body] of numbered('event-', 900).entries()) {
      writer.append({ topic: `T${i % 2}`, queueId: i % 3, body, keys: body })
    }
    await writer.flush()
    await log.untilCount(901)
    assert.deepEqual(log.bodies, await bodies(writer.log()))
    assert.deepEqual(reader.queues(), writer.queues())
    assert.deepEqual(await bodies(reader.queue('T1', 2)), await bodies(writer.queue('T1', 2)))
    assert.deepEqual(await bodies(reader.query({ topic: 'T1', key: 'event-0899' }).messages), ['event-0899'])
  })

  it('sees a truncation, and goes on after it', async () => {
    using directory = new TemporaryDirectory()
    await using writer = await MessageStore.open({ directory: directory.path, ...SMALL_STORE_FILES })
    await writer.put(numbered('event-', 600).map(body => ({ topic: 'T', body })))
    await writer.flush()
    await using reader = await MessageStore.open({ directory: directory.path, readOnly: true })
    const loop = collect(reader.queue('T', 0, { from: 599, follow: true }))
    assert.ok((await writer.truncate('T', 0, 599)).freedBytes > 0)
    await until('the reader has the new start', () => reader.minOffset('T').eq(599))
    await writer.put({ topic: 'T', body: 'later' })
    await loop.untilCount(2)
    assert.deepEqual(loop.bodies, ['event-0599', 'later'])
  })

  it('follows another process in whole batches, through its kill and its next start', async () => {
    using directory = new TemporaryDirectory()
    const options = { directory: directory.path, ...SMALL_STORE_FILES, flushIntervalMs: 5 }
    await (await MessageStore.open(options)).close()
    const script = `require(${JSON.stringify(join(repositoryRoot(), 'build', 'ts', 'index.js'))})
      .MessageStore.open(${JSON.stringify(options)}).then(store => setInterval(() => {
        const next = store.maxOffset('T').toNumber()
        store.appendBatch([0, 1, 2].map(i => ({ topic: 'T', body: String(next + i) })))
      }, 1))`
    await using reader = await MessageStore.open({ directory: directory.path, readOnly: true })
    const loop = collect(reader.queue('T', 0, { follow: true }))
    for (let start = 0; start < 2; start++) {
      const writer = new OwnedProcess(process.execPath, ['-e', script])
      const count = loop.bodies.length + 600
      await until(
        'the reader follows',
        () => {
          if (start === 0) assert.equal(reader.maxOffset('T').toNumber() % 3, 0)
          return loop.bodies.length >= count
        },
        { everyMs: 2, retryOn: () => false }
      ).finally(() => writer.kill())
    }
    assert.ok(loop.bodies.every((body, offset) => body === String(offset)))
  })

  it(
    'shows no message of a deleted topic, and ends the loop over its queue with an error',
    { timeout: 45_000 },
    async () => {
      using directory = new TemporaryDirectory()
      await using server = await startServer({ dataDir: directory.path })
      await using admin = await startAdmin(server)
      await using producer = await startProducer(server)
      await using reader = await MessageStore.open({ directory: directory.path, readOnly: true })
      await createTopic(admin, 'Orders')
      const { offsetMsgId } = await producer.send({ topic: 'Orders', body: 'old', keys: 'k' })
      const loop = reader.queue('Orders', 0, { follow: true })
      await loop.next()
      await admin.topics.delete('Orders')
      await assert.rejects(loop.next(), { name: 'StoreError', message: /topic Orders was deleted/ })
      assert.ok(!(await bodies(reader.log())).includes('old'))
      assert.deepEqual(reader.query({ topic: 'Orders', key: 'k' }).messages, [])
      assert.equal(reader.messageAt(offsetMsgId!), undefined)
    }
  )

  it('follows a running broker', async () => {
    using directory = new TemporaryDirectory()
    await using server = await startServer({ dataDir: directory.path })
    await using admin = await startAdmin(server)
    await using producer = await startProducer(server)
    await using reader = await MessageStore.open({ directory: directory.path, readOnly: true })
    const loop = collect(reader.queue('Orders', 0, { follow: true }))
    await createTopic(admin, 'Orders')
    const texts = numbered('order-', 20)
    await sendTexts(producer, 'Orders', texts)
    await loop.untilCount(texts.length)
    assert.deepEqual(loop.bodies, texts)
  })
})
