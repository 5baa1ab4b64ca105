/** How much a LiteTopicConsumer holds of messages that are large once they are inflated. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { Server } from '../../../ts/index.js'
import { BusyError, startServer } from '../../../ts/index.js'
import { startConsumer } from '../../support/checks/lite-consumers.js'
import { numbers, setUp } from '../../support/checks/lite-topics.js'
import { until } from '../../support/until.js'
import { WITHOUT_TURNS } from '../helpers/without-turns.js'

const MIB = 1024 * 1024
const LARGE = 'x'.repeat(MIB)
const WILDCARD = { 'lite.sub.wildcard': 'true' }

describe('the memory of a consumer of lite topics', () => {
  let server: Server
  before(async () => void (server = await startServer()))
  after(() => server.shutdown())

  it('grows by at most 4 MiB with a pop, and pops grow again for small messages', async () => {
    await using t = await setUp(server)
    for (const _ of numbers(12)) await t.send('a', LARGE)
    await t.send('a', ...numbers(100))
    const pops = new Map<ArrayBufferLike, number>()
    let calls = 0
    await using _ = await startConsumer({ ...t.at, consumerGroup: await t.group(WILDCARD) }, ({ body }) => {
      pops.set(body.buffer, (pops.get(body.buffer) ?? 0) + 1)
      calls++
    })
    await until('all are consumed', () => calls === 112)
    assert.ok(Math.max(...[...pops.keys()].map(memory => memory.byteLength)) <= 4 * MIB)
    assert.ok(Math.max(...pops.values()) >= 32)
  })

  it('is full at 64 MiB of messages that wait in it, which is reported, and is free again after them', async () => {
    await using t = await setUp(server)
    for (const name of numbers(80)) await t.send(name, LARGE)
    const [held, errors]: [Set<string>, Error[]] = [new Set(), []]
    const onError = (error: Error) => errors.push(error)
    const options = { ...t.at, consumerGroup: await t.group(), onError, rpcHook: WITHOUT_TURNS }
    await using consumer = await startConsumer(options, (_message, context) => {
      held.add(context.liteTopic)
      context.suspend(3_600_000)
    })
    await consumer.subscribe(numbers(80))
    await until('it is full', () => errors.length > 0)
    assert.deepEqual([held.size, errors.map(error => error instanceof BusyError)], [64, [true]])
    await consumer.unsubscribe(held)
    await until('the others have come', () => held.size === 80)
  })

  it('stays within its limit when messages suddenly become much larger, which costs them no attempt', async () => {
    await using t = await setUp(server)
    await t.send('a', ...numbers(100))
    const [seen, pops]: [string[], number[]] = [[], []]
    const options = { ...t.at, consumerGroup: await t.group() }
    await using consumer = await startConsumer(options, ({ body, liteOffset, reconsumeTimes }) => {
      seen.push(`${liteOffset} ${reconsumeTimes}`)
      pops.push(body.buffer.byteLength)
    })
    await consumer.subscribe('a')
    await until('pops have grown', () => seen.length === 100)
    for (const _ of numbers(32)) await t.send('b', LARGE.repeat(3))
    await consumer.subscribe('b')
    await until('all are consumed', () => seen.length >= 132)
    assert.deepEqual(
      seen.slice(100),
      numbers(32).map(offset => `${offset} 0`)
    )
    assert.ok(Math.max(...pops) <= 64 * MIB, `${Math.max(...pops) / MIB} MiB`)
  })

  it("of a small message does not include another lite topic's large one", async () => {
    await using t = await setUp(server)
    await t.send('first', ...numbers(3))
    const sizes = new Map<string, number>()
    const options = { ...t.at, consumerGroup: await t.group() }
    await using consumer = await startConsumer(options, ({ body }, { liteTopic }) => {
      sizes.set(liteTopic === 'first' ? String(body) : liteTopic, body.buffer.byteLength)
    })
    await consumer.subscribe('first')
    await until('pops have grown', () => sizes.size === 3)
    await Promise.all([t.send('small', 'x'), t.send('large', LARGE)])
    await consumer.subscribe(['small', 'large'])
    await until('both have come', () => sizes.size === 5)
    assert.ok(sizes.get('small')! < MIB)
  })
})
