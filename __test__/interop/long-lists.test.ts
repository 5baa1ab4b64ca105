/** Lists that are longer than one response of Apache's broker. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin, Producer } from '../../ts/index.js'
import { describeDelayedCommands } from '../support/checks/delayed-commands.js'
import { numbered } from '../support/clients/clients.js'
import { until } from '../support/until.js'
import { ApacheBroker, ApacheNameServer } from './helpers/apache-server.js'

describe("long lists on Apache's broker", () => {
  let nameServer: ApacheNameServer
  let broker: ApacheBroker
  let admin: Admin
  let producer: Producer

  before(async () => {
    nameServer = await ApacheNameServer.start()
    const properties = { timerWheelEnable: true, recallMessageEnable: true }
    broker = await ApacheBroker.start({ nameServerPort: nameServer.port, properties })
    admin = new Admin({ namesrvAddr: nameServer.address })
    producer = new Producer({ namesrvAddr: nameServer.address, producerGroup: 'lists', sendMsgTimeout: 10_000 })
    await Promise.all([admin.start(), producer.start()])
  })
  after(async () => {
    for (const each of [producer, admin, broker, nameServer]) await each?.[Symbol.asyncDispose]()
  })

  /** Sends them in one request, and returns their store time. */
  async function send(topic: string, bodies: readonly string[]): Promise<number> {
    await producer.sendBatch(bodies.map(body => ({ topic, keys: ['k', body], orderingKey: 'k', body })))
    const last = await until('they are indexed', async () => (await admin.messages.findByKey(topic, bodies.at(-1)!))[0])
    return last.storeTimestamp
  }

  it('are paged by time for a key', async () => {
    const bodies = numbered('m', 150)
    for (const first of [0, 50, 100]) {
      const storedAt = await send('Keyed', bodies.slice(first, first + 50))
      await until('the index is in its next second', () => Date.now() > storedAt + 1_000)
    }
    const found = await admin.messages.findByKey('Keyed', 'k', { max: 1_000 })
    assert.deepEqual(
      found.map(({ body }) => String(body)),
      bodies
    )
    const [begin, end] = [found[50]!.storeTimestamp, found[99]!.storeTimestamp]
    assert.equal((await admin.messages.findByKey('Keyed', 'k', { begin, end, max: 100 })).length, 50)
    assert.equal((await admin.messages.status('Keyed', { key: 'k' })).length, 150)
  })

  it('fail where one second has more messages with a key than a response', async () => {
    await send('Dense', numbered('m', 200))
    const failure = { name: 'NotSupportedError', message: /topic Dense has 64 or more .* read the topic by time/ }
    await assert.rejects(admin.messages.findByKey('Dense', 'k', { max: 100 }), failure)
    await assert.rejects(admin.messages.status('Dense', { key: 'k' }), failure)
    const { length, hasMore } = await admin.messages.findByKey('Dense', 'k', { max: 64 })
    assert.deepEqual([length, hasMore], [64, true])
  })

  describeDelayedCommands("on Apache's broker", () => nameServer.address)
})
