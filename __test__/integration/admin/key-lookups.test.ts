/** Lookups of a key that more messages have than one response holds. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import {
  Admin,
  type MessageExt,
  NonRetryableError,
  type Producer,
  type Server,
  startServer
} from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { succeeds } from '../../support/cli.js'
import { TestConsumer, numbered, startProducer } from '../../support/clients/clients.js'
import { NativeServer } from '../../support/servers/native-server.js'
import { until } from '../../support/until.js'

const bodiesOf = (messages: readonly MessageExt[]): string[] => messages.map(({ body }) => String(body))

describe('a lookup by key', () => {
  let server: Server
  let admin: Admin
  let producer: Producer

  before(async () => {
    // This clock stands still, so all messages are stored in one millisecond.
    server = await startServer({ clock: 'virtual' })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    producer = await startProducer(server)
  })
  after(async () => {
    for (const each of [producer, admin, server]) await each.shutdown()
  })

  const send = (topic: string, bodies: readonly string[]) =>
    producer.sendBatch(bodies.map(body => ({ topic, keys: 'k', orderingKey: 'k', body })))

  it('pages through the messages of one millisecond, up to its max', async () => {
    const bodies = numbered('m', 200)
    await send('Dense', bodies)
    const found = await admin.messages.findByKey('Dense', 'k', { max: 200 })
    assert.equal(found.hasMore, undefined)
    assert.equal(new Set(found.map(({ storeTimestamp }) => storeTimestamp)).size, 1)
    assert.deepEqual(bodiesOf(found), bodies)
    assert.deepEqual(bodiesOf(await admin.messages.findByKey('Dense', 'k', { max: 70 })), bodies.slice(-70))
    assert.equal((await admin.messages.status('Dense', { key: 'k' })).length, 200)
    assert.deepEqual(
      (await admin.messages.status('Dense', { key: 'k' }, { max: 70 })).map(({ msgId }) => msgId).sort(),
      found
        .slice(-70)
        .map(({ msgId }) => msgId)
        .sort()
    )
    await assert.rejects(admin.messages.findByKey('Dense', 'k', { max: 0 }), /max must be a whole number/)
  })

  it('says that its default limit has cut it, or fails, and readByKey() has all', async () => {
    const bodies = numbered('m', 1_001)
    await send('Many', bodies)
    const cut = await admin.messages.findByKey('Many', 'k')
    assert.deepEqual([bodiesOf(cut), cut.hasMore], [bodies.slice(-32), true])
    await assert.rejects(admin.messages.status('Many', { key: 'k' }), /more than 1,000 messages with the key .*set max/)
    assert.deepEqual(bodiesOf(await Array.fromAsync(admin.messages.readByKey('Many', 'k'))), bodies.toReversed())
  })

  it('goes on after a page that its bytes have filled', async () => {
    const plain = await startProducer(server, { compressMsgBodyOverHowmuch: 4 * 1024 * 1024 })
    for (let at = 0; at < 6; at++) await plain.send({ topic: 'Large', keys: 'k', body: Buffer.alloc(3_500_000, at) })
    await plain.shutdown()
    const found = await admin.messages.findByKey('Large', 'k')
    assert.deepEqual(
      found.map(({ body }) => body[0]),
      [0, 1, 2, 3, 4, 5]
    )
  })

  it('gives the status of all delayed messages, and of all dead letters that have outlived their originals', async () => {
    await Promise.all(
      numbered('m', 130).map(body => producer.send({ topic: 'Later', keys: 'k', body, delayMs: 60_000 }))
    )
    const states = async (topic: string, group?: string) =>
      (await admin.messages.status(topic, { key: 'k' }, { group })).map(({ state }) => state)
    assert.deepEqual(await states('Later'), Array(130).fill('scheduled'))

    await send('Failing', numbered('m', 100))
    await using _ = await TestConsumer.start(server, {
      topic: 'Failing',
      consumerGroup: 'failing',
      listener: () => Promise.reject(new NonRetryableError('no')),
      onError: allow(LISTENER_FAILURE)
    })
    await until('all are dead', async () => (await admin.messages.countDeadLetters('failing')) === 100)
    server.clock!.advance(1)
    await admin.topics.purge('Failing', { before: server.clock!.now.getTime() })
    assert.deepEqual(await admin.messages.findByKey('Failing', 'k'), [])
    assert.deepEqual(await states('Failing', 'failing'), Array(100).fill('dead'))
  })

  it('says on the command line that it was cut, and only then', async () => {
    await send('Listed', numbered('m', 101))
    for (const command of ['find', 'status']) {
      const words = ['messages', command, '-t', 'Listed', '-k', 'k', '-n', server.nameServerAddress]
      const [cut, whole] = [await succeeds(words), await succeeds([...words, '--max', '101'])]
      assert.deepEqual([cut.stdout.trim().split('\n').length, whole.stdout.trim().split('\n').length], [101, 102])
      assert.match(cut.stderr, /more messages have this key, and these are the newest 100; raise --max/)
      assert.equal(whole.stderr, '')
    }
  })

  it('merges two brokers, the newest first', async () => {
    await using first = await startServer()
    const nameServerPort = Number(first.nameServerAddress.split(':')[1])
    await using _ = await NativeServer.start({ nameServerPort, properties: { brokerName: 'second' } })
    await using own = new Admin({ namesrvAddr: first.nameServerAddress })
    await own.start()
    await own.topics.create('Spread')
    await using sender = await startProducer(first)
    for (const body of numbered('m', 160)) await sender.send({ topic: 'Spread', keys: 'k', body })
    const found = await Array.fromAsync(own.messages.readByKey('Spread', 'k'))
    assert.equal(new Set(found.map(({ brokerName }) => brokerName)).size, 2)
    assert.deepEqual(bodiesOf(found).sort(), numbered('m', 160))
    assert.ok(found.every((each, at) => at === 0 || each.storeTimestamp <= found[at - 1]!.storeTimestamp))
  })
})
