/** The work of the tools follows what was asked for. It is counted in requests and bytes. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { endOf } from '../../../ts/console/cursor.js'
import { readBack } from '../../../ts/console/messages.js'
import { Query } from '../../../ts/console/query.js'
import type { MessageRow } from '../../../ts/console/types.js'
import type { Admin, MessageExt, Producer, RPCHook, Server } from '../../../ts/index.js'
import { startServer } from '../../../ts/index.js'
import { encodeProperty } from '../../../ts/message/properties.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { succeeds } from '../../support/cli.js'
import { numbered, startAdmin, startProducer } from '../../support/clients/clients.js'
import { repositoryRoot } from '../../support/repository.js'
import { until } from '../../support/until.js'

const KIB = 1024
const UNKNOWN_CODE = 9_999
const MAIN = join(repositoryRoot(), 'dist/cli/main.js')

class Traffic implements RPCHook {
  /** Of the bodies of responses. */
  bytes = 0
  requests = 0
  reads = 0
  /** Requests that were sent while no other was in flight. */
  roundTrips = 0
  mostInFlight = 0
  #inFlight = 0

  doBeforeRequest(...[, { code }]: Parameters<RPCHook['doBeforeRequest']>): void {
    this.requests++
    if (code === RequestCode.READ_MESSAGES) this.reads++
    if (this.#inFlight++ === 0) this.roundTrips++
    this.mostInFlight = Math.max(this.mostInFlight, this.#inFlight)
  }

  doAfterResponse(...[, , { body }]: Parameters<RPCHook['doAfterResponse']>): void {
    this.#inFlight--
    this.bytes += body.length
  }
}

/** Makes the broker respond as Apache's does. */
class TrafficWithWholeTables extends Traffic {
  override doBeforeRequest(...[address, request]: Parameters<RPCHook['doBeforeRequest']>): void {
    delete request.extFields['onlyGroup']
    super.doBeforeRequest(address, request)
  }
}

let server: Server
let admin: Admin
let producer: Producer

before(async () => {
  server = await startServer()
  admin = await startAdmin(server, { mqClientApiTimeout: 30_000 })
  producer = await startProducer(server, { sendMsgTimeout: 30_000 })
})

after(async () => {
  for (const each of [producer, admin, server]) await each.shutdown()
})

async function measure(work: (admin: Admin) => Promise<unknown>, traffic = new Traffic()): Promise<Traffic> {
  await using measured = await startAdmin(server, { rpcHook: traffic, mqClientApiTimeout: 30_000 })
  await work(measured)
  return traffic
}

function stored(topic: string, count: number): Promise<MessageExt[]> {
  return until(`${topic} has ${count} messages`, async () => {
    const messages: MessageExt[] = []
    for await (const message of admin.messages.read(topic)) messages.push(message)
    return messages.length >= count && messages
  })
}

const declared = (groups: string[], settings: object) => ({
  groups: Object.fromEntries(groups.map(name => [name, settings]))
})
const create = (topic: string): Promise<void> => admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 })
const bodiesIn = async (topic: string, count: number): Promise<string[]> =>
  (await stored(topic, count)).map(({ body }) => String(body))
const placeOf = ({ queueId, queueOffset }: Pick<MessageRow, 'queueId' | 'queueOffset'>) => `${queueId}:${queueOffset}`
const page = (by: Admin, parameters: Record<string, string>) =>
  readBack(by, 'Wide', endOf(new Query(new URLSearchParams(parameters).toString())), {})
const placesOf = (messages: MessageExt[]): string[] =>
  messages.map(({ queueId, queueOffset }) => placeOf({ queueId, queueOffset: queueOffset.toNumber() }))
const sendWide = (orderingKey?: string) => producer.send({ topic: 'Wide', body: 'x'.repeat(KIB), orderingKey })

describe('among 300 groups', () => {
  const names = numbered('service-', 300)
  let tableBytes: number

  before(async () => {
    await admin.apply(declared(names, { retryQueueNums: 2 }))
    tableBytes = (await measure(({ groups }) => groups.list())).bytes
  })

  it('the calls for one group do not fetch the others, and looking for one does not create it', async () => {
    const { bytes } = await measure(async ({ groups }) => {
      assert.equal(await groups.config('single', server.brokerAddress), undefined)
      await assert.rejects(groups.update('single', { retryMaxTimes: 1 }), { reason: 'notFound' })
      await groups.create('single')
      await groups.update('single', { retryMaxTimes: 1 })
      assert.equal((await groups.config('single', server.brokerAddress))?.retryMaxTimes, 1)
      await groups.lag(names.at(-1)!)
      await groups.delete('single')
    })
    assert.ok(bytes < tableBytes / 4, `${bytes} bytes`)
  })

  for (const [broker, traffic, tables, changed] of [
    ['this broker', new Traffic(), 1, names.slice(-30)],
    ['one that only lists all groups', new TrafficWithWholeTables(), 3, names.slice(-60, -30)]
  ] as const) {
    it(`apply does not fetch the table for each change: ${broker}`, async () => {
      const { groups } = declared(changed.slice(10), { retryMaxTimes: 5 })
      const declaration = { groups: { ...groups, ...declared(changed.slice(0, 10), { absent: true }).groups } }
      const { bytes } = await measure(each => each.apply(declaration, { allowDeletions: true }), traffic)
      assert.ok(bytes < tables * tableBytes, `${bytes} bytes, and the table has ${tableBytes}`)
      assert.deepEqual(await admin.apply(declaration, { dryRun: true }), [])
      assert.equal((await admin.groups.config(changed.at(-1)!, server.brokerAddress))?.retryQueueNums, 2)
    })
  }

  for (const [broker, lacksSingleGroups, group] of [
    ['one that lists all groups', false, names[40]!],
    ['one that cannot return a single group either', true, names[41]!]
  ] as const) {
    it(`apply does not turn on a group that is turned off while it runs: ${broker}`, async () => {
      const traffic = new TrafficWithWholeTables()
      const rpcHook: RPCHook = {
        doBeforeRequest(address, request) {
          traffic.doBeforeRequest(address, request)
          if (lacksSingleGroups && request.code === RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG)
            Object.assign(request, { code: UNKNOWN_CODE })
          const isFirstChange = request.code === RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP && !isTurnedOff
          if (isFirstChange) turnOff()
        },
        doAfterResponse() {}
      }
      let isTurnedOff = false
      function turnOff(): void {
        isTurnedOff = true
        const words = ['groups', 'update', group, '--no-enabled', '-n', server.nameServerAddress]
        // A hook cannot wait, and the change must be over before this request leaves.
        execFileSync(process.execPath, [MAIN, ...words], { stdio: 'pipe' })
      }
      await using applying = await startAdmin(server, { rpcHook, mqClientApiTimeout: 30_000 })
      await applying.apply(declared([...names.slice(0, 40), group], { retryMaxTimes: lacksSingleGroups ? 7 : 6 }))
      const { consumeEnable, retryMaxTimes } = (await admin.groups.config(group, server.brokerAddress))!
      assert.deepEqual([consumeEnable, retryMaxTimes], [false, lacksSingleGroups ? 7 : 6])
    })
  }
})

describe('a replay', () => {
  const TO_TOPIC = { onlyGroup: false }
  const remoting = new RemotingClient()
  after(() => remoting.close())

  /** Stores dead letters of a group. They come from the topic with its name, unless their properties name another. */
  async function giveUp(group: string, bodies: string[], propertiesOf = (_body: string) => ({})): Promise<void> {
    const topic = `%DLQ%${group}`
    for (const each of [group, topic, `%RETRY%${group}`]) await create(each)
    const store = (body: string): Promise<unknown> => {
      const properties = Object.entries({ RETRY_TOPIC: group, ...propertiesOf(body) })
      const i = properties.map(([name, value]) => encodeProperty(name, value)).join('')
      const extFields = { a: 'p', b: topic, c: 'TBW102', d: 1, e: 0, f: 0, g: Date.now(), h: 0, i }
      const request = { code: RequestCode.SEND_MESSAGE_V2, extFields, body: Buffer.from(body) }
      return remoting.invoke(server.brokerAddress, request, { timeoutMs: 30_000 })
    }
    await Promise.all(bodies.map(store))
    assert.deepEqual(await bodiesIn(topic, bodies.length), bodies)
  }

  for (const [group, target, options] of [
    ['ToGroup', '%RETRY%ToGroup', {}],
    ['ToTopic', 'ToTopic', TO_TOPIC],
    ['Filtered', '%RETRY%Filtered', { onlyGroup: true, filter: () => true }]
  ] as const) {
    it(`sends 2,000 dead letters in their order, in at most 200 round trips: ${group}`, async () => {
      // Large bodies are compressed first, and must not be overtaken meanwhile.
      const bodies = numbered('m', 2_000).map((body, at) => (at % 97 === 0 ? body.padEnd(8 * KIB) : body))
      await giveUp(group, bodies)
      const { roundTrips } = await measure(async ({ messages }) =>
        assert.equal(await messages.replay(group, options), 2_000)
      )
      assert.ok(roundTrips <= 200, `${roundTrips} round trips`)
      assert.deepEqual(await bodiesIn(target, 2_000), bodies)
      assert.equal(await admin.messages.countDeadLetters(group), 0)
    })
  }

  it('that is stopped within a batch repeats nothing', async () => {
    const bodies = numbered('m', 300)
    await giveUp('Stopped', bodies)
    const stop = new AbortController()
    let sent = 0
    const onProgress = (count: number): void => void ((sent = count) === 40 && stop.abort())
    await assert.rejects(admin.messages.replay('Stopped', { signal: stop.signal, onProgress }), { code: 'RMQ_ABORTED' })
    assert.equal(await admin.messages.replay('Stopped'), 300 - sent)
    assert.deepEqual(await bodiesIn('%RETRY%Stopped', 300), bodies)
  })

  it('sends nothing more once onSent has stopped it, by its signal or by its filter', async () => {
    await giveUp('Trial', numbered('m', 200))
    const stop = new AbortController()
    let sent = 0
    const onSent = (): void => void (++sent === 40 && stop.abort())
    await assert.rejects(admin.messages.replay('Trial', { signal: stop.signal, onSent }), { code: 'RMQ_ABORTED' })
    assert.equal(await admin.messages.countDeadLetters('Trial'), 160)
    assert.equal(await admin.messages.replay('Trial', { onSent, filter: () => sent < 80 }), 40)
  })

  it('neither loses a dead letter that fails within a batch, nor repeats the others', async () => {
    const bodies = numbered('m', 100)
    await admin.topics.create('Closed', { perm: 4 })
    await giveUp('Failing', bodies, body => (body === 'm0040' ? { RETRY_TOPIC: 'Closed' } : {}))
    await assert.rejects(admin.messages.replay('Failing', TO_TOPIC))
    await admin.topics.update('Closed', { perm: 6 })
    await admin.messages.replay('Failing', TO_TOPIC)
    assert.deepEqual(await bodiesIn('Closed', 1), ['m0040'])
    assert.deepEqual(await bodiesIn('Failing', 99), bodies.toSpliced(40, 1))
    assert.equal(await admin.messages.countDeadLetters('Failing'), 0)
  })

  it('sends a dead letter to its topic only when the one before it with its ordering key is stored', async () => {
    await giveUp('Keyed', numbered('m', 50), () => ({ __SHARDINGKEY: 'customer' }))
    const { mostInFlight } = await measure(({ messages }) => messages.replay('Keyed', TO_TOPIC))
    assert.ok(mostInFlight < 8, `${mostInFlight} requests`)
  })

  it('waits for a quota, also when a batch has used up several seconds of it', async () => {
    const bodies = numbered('m', 70)
    await giveUp('Limited', bodies)
    await admin.quotas.set({ topic: 'Limited' }, { sendMessagesPerSecond: 8 })
    assert.equal(await admin.messages.replay('Limited', TO_TOPIC), 70)
    assert.deepEqual(await bodiesIn('Limited', 70), bodies)
  })

  it('of one key by the command line reads the dead letters once', async t => {
    const bodies = numbered('m', 500)
    await giveUp('ByKey', bodies, body => ({ KEYS: body }))
    const once = await measure(({ messages }) => messages.deadLetterReasons('ByKey'))
    const invoke = t.mock.method(RemotingClient.prototype, 'invoke')
    await succeeds(['dlq', 'replay', '-g', 'ByKey', '--key', 'm0000', '-n', server.nameServerAddress], {
      stdio: 'pipe'
    })
    const reads = invoke.mock.calls.filter(({ arguments: [, { code }] }) => code === RequestCode.READ_MESSAGES)
    assert.equal(reads.length, once.reads)
    assert.deepEqual(await bodiesIn('%RETRY%ByKey', 1), ['m0000'])
  })

  it('sends a dead letter once although `letters` has it twice', async () => {
    await giveUp('Twice', numbered('m', 10))
    const letters = (await stored('%DLQ%Twice', 10)).flatMap(letter => [letter, letter])
    assert.equal(await admin.messages.replay('Twice', { letters }), 10)
  })
})

describe("the console's pages of a topic with 200 queues", () => {
  const [QUEUES, EACH, BURST] = [200, 6, 120]
  let newestFirst: MessageExt[]

  before(async () => {
    await admin.topics.create('Wide', { readQueueNums: QUEUES, writeQueueNums: QUEUES })
    for (let round = 0; round < EACH; round++) {
      await Promise.all(Array.from({ length: QUEUES }, () => sendWide()))
      if (round === EACH - 2) await Promise.all(Array.from({ length: BURST }, () => sendWide('one queue')))
    }
    newestFirst = (await stored('Wide', QUEUES * EACH + BURST)).toSorted(
      (a, b) => b.storeTimestamp - a.storeTimestamp || a.queueId - b.queueId || b.queueOffset.compare(a.queueOffset)
    )
  })

  it('begin with one that reads only a few of the queues', async () => {
    const { bytes, requests } = await measure(each => page(each, {}))
    assert.ok(bytes < 300 * KIB && requests < QUEUES * 1.5, `${bytes} bytes in ${requests} requests`)
  })

  it('have every message once, the newest first, and none reads much more than a message of each queue', async () => {
    const rows: MessageRow[] = []
    const traffic = new Traffic()
    await using measured = await startAdmin(server, { rpcHook: traffic, mqClientApiTimeout: 30_000 })
    for (let cursor: string | undefined = ''; cursor !== undefined; traffic.bytes = 0) {
      const next = await page(measured, { cursor })
      assert.ok(traffic.bytes < 800 * KIB, `${traffic.bytes} bytes`)
      rows.push(...next.rows)
      cursor = next.next
    }
    assert.deepEqual(rows.map(placeOf), placesOf(newestFirst))
  })

  it('can begin at a time', async () => {
    const time = newestFirst[100]!.storeTimestamp
    const { rows } = await page(admin, { before: String(time) })
    assert.deepEqual(rows.map(placeOf), placesOf(newestFirst.filter(each => each.storeTimestamp < time).slice(0, 50)))
  })
})
