/** What an event log needs of a message store: a producer's messages, an optimistic lock, live loops, truncation. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import { inspect } from 'node:util'
import { NativeMessageStore } from '#binding'
import { z } from 'zod'
import { Message, MessageStore, OffsetConflictError, defineTopic } from '../../../ts/index.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'
import { SMALL_STORE_FILES, bodies, collect } from '../helpers/store-loops.js'

const Accounts = defineTopic('Accounts', {
  opened: z.object({ owner: z.string() }),
  credited: z.object({ cents: z.number() })
})

let directory: TemporaryDirectory
let store: MessageStore

beforeEach(async () => {
  directory = new TemporaryDirectory()
  store = await MessageStore.open({ directory: directory.path, ...SMALL_STORE_FILES })
})
afterEach(async () => {
  await store.close()
  directory[Symbol.dispose]()
})

async function reopen(): Promise<void> {
  await store.close()
  store = await MessageStore.open({ directory: directory.path })
}

function append(count: number, queueId = 0, topic = 'T'): void {
  const first = store.maxOffset(topic, queueId).toNumber()
  for (let i = first; i < first + count; i++) store.append({ topic, queueId, body: String(i), keys: 'k' })
}

/** Returns a time that is later than all messages so far. */
async function laterTime(): Promise<Date> {
  const nowMs = Date.now()
  await until('the clock moves', () => Date.now() > nowMs, { everyMs: 1 })
  return new Date()
}

describe('a put', () => {
  it('validates and serializes the body of a typed topic, and every read parses it', async () => {
    await store.put([
      { topic: Accounts, tags: 'opened', keys: 'a', body: { owner: 'ada' } },
      { topic: Accounts, tags: 'credited', keys: 'a', body: { cents: 5 } }
    ])
    const invalid = { topic: Accounts, tags: 'credited', body: { cents: '5' } }
    await assert.rejects(store.put(invalid as never), { name: 'InvalidArgumentError', message: /cents/ })
    const reads = [
      await Array.fromAsync(store.queue(Accounts)),
      store.get({ topic: Accounts, offset: 0 }).messages,
      store.query({ topic: Accounts, key: 'a' }).messages
    ]
    for (const messages of reads) {
      assert.deepEqual(
        messages.map(({ value }) => value),
        [{ owner: 'ada' }, { cents: 5 }]
      )
    }
  })

  it('keeps the ordering key, of a plain object and of a Message', async () => {
    const fields = { topic: 'T', body: 'x', orderingKey: 'account-1' }
    await store.put([fields, new Message(fields)])
    const stored = await Array.fromAsync(store.queue('T'), ({ orderingKey }) => orderingKey)
    assert.deepEqual(stored, ['account-1', 'account-1'])
  })

  it('refuses each field that needs a broker, by its name', async () => {
    const fields = { delayMs: 5, delayTimeLevel: 1, deduplicationId: 'd', priority: 1, liteTopic: 'l' }
    for (const [name, value] of Object.entries(fields)) {
      const message = new RegExp(`cannot honor the field ${name}`)
      await assert.rejects(store.put({ topic: 'T', body: 'x', [name]: value }), { message })
    }
    assert.deepEqual(store.queues(), [])
  })

  it('refuses a queue that no client could read', async () => {
    for (const topic of ['a b', 'orders.eu', 'grüße', 'x'.repeat(128), 'SCHEDULE_TOPIC_XXXX']) {
      await assert.rejects(store.put({ topic, body: 'x' }), { name: 'InvalidArgumentError', message: /topic/ })
    }
    await assert.rejects(store.put({ topic: 'T', queueId: 65_536, body: 'x' }), /a queue id is below 65536/)
    assert.deepEqual(store.queues(), [])
  })

  it('has a result that prints and serializes with its offsets', async () => {
    append(7)
    const result = await store.put({ topic: 'T', body: 'x' })
    assert.equal(JSON.parse(JSON.stringify(result)).queueOffset, '7')
    assert.match(inspect(result), /queueOffset: '7'/)
    assert.equal(JSON.parse(JSON.stringify(store.get({ topic: 'T', offset: 7 }))).nextBeginOffset, '8')
    assert.match(JSON.stringify(await store.stats()), /"depth":"8","queues":.*"maxOffset":"8"/)
    assert.match(inspect(store.queues()), /maxOffset: '8'/)
  })
})

const batch = (name: string) => [1, 2].map(i => ({ topic: 'T', queueId: 3, body: `${name}${i}` }))

describe('a put with an expected offset', () => {
  it('lets one of two racing writers win, and tells the other where the queue ends', async () => {
    const [first, second] = await Promise.allSettled(['a', 'b'].map(n => store.put(batch(n), { expectedOffset: 0 })))
    assert.equal(first!.status, 'fulfilled')
    assert.ok(second!.status === 'rejected' && second!.reason instanceof OffsetConflictError)
    const { topic, queueId, expectedOffset, actualOffset } = second!.reason
    assert.deepEqual([topic, queueId, expectedOffset.toNumber(), actualOffset.toNumber()], ['T', 3, 0, 2])
    await store.put(batch('b'), { expectedOffset: actualOffset })
    assert.deepEqual(await bodies(store.log()), ['a1', 'a2', 'b1', 'b2'])
  })

  it('fails beyond the end too, and is for one queue', () => {
    const message = { topic: 'T', body: 'x' }
    assert.throws(() => store.append(message, { expectedOffset: 1 }), OffsetConflictError)
    assert.throws(() => store.appendBatch([message, { ...message, queueId: 1 }], { expectedOffset: 0 }), /one queue/)
    assert.deepEqual(store.queues(), [])
  })

  it('is never ignored because it is misplaced or misspelt', () => {
    const message = { topic: 'T', body: 'x' }
    assert.throws(() => store.append({ ...message, expectedOffset: 5 } as never), /pass it as put\(/)
    assert.throws(() => store.append({ ...message, queue: 5 } as never), /did you mean queueId/)
    assert.throws(() => store.append(message, { expectOffset: 5 } as never), /did you mean expectedOffset/)
  })
})

describe('a read', () => {
  it('refuses an option that it does not know', async () => {
    await assert.rejects(bodies(store.queue('T', 0, { offset: 5 } as never)), { name: 'ConfigError', message: /from/ })
    assert.throws(() => store.query({ topic: 'T', key: 'k', max: 99 } as never), /maxCount/)
  })

  it('takes a Date and tags', async () => {
    store.append({ topic: 'T', body: 'early', tags: 'a', keys: 'k' })
    const from = await laterTime()
    store.appendBatch(['a', 'b'].map(tags => ({ topic: 'T', body: tags, tags, keys: 'k' })))
    const to = await laterTime()
    store.append({ topic: 'T', body: 'late', tags: 'a', keys: 'k' })
    assert.deepEqual(await bodies(store.queue('T', 0, { from, to })), ['a', 'b'])
    assert.deepEqual(await bodies(store.log({ from, to })), ['a', 'b'])
    assert.deepEqual(await bodies(store.queue('T', 0, { from, tags: 'a' })), ['a', 'late'])
    assert.deepEqual(await bodies(store.log({ to, tags: ['a'] })), ['early', 'a'])
    assert.deepEqual(await bodies(store.get({ topic: 'T', offset: to }).messages), ['late'])
    assert.deepEqual(await bodies(store.query({ topic: 'T', key: 'k', begin: from, tags: 'b' }).messages), ['b'])
  })

  it('reaches every match of a key, page by page', async () => {
    append(100)
    let page = store.query({ topic: 'T', key: 'k', maxCount: 25 })
    const found = [...page.messages]
    let pages = 1
    for (; page.hasMore; pages++) {
      page = store.query({ topic: 'T', key: 'k', maxCount: 25, before: page.messages[0]!.commitLogOffset })
      found.unshift(...page.messages)
    }
    assert.equal(pages, 4)
    assert.deepEqual(await bodies(found), await bodies(store.queue('T')))
  })
})

describe('a loop that follows', () => {
  it('gets old and new messages once each, also of a queue that does not exist yet', async () => {
    append(2)
    const loops = [store.queue('T', 0, { follow: true }), store.queue('T', 1, { follow: true })].map(collect)
    const log = collect(store.log({ follow: true }))
    await log.untilCount(2)
    append(1, 1)
    append(600)
    await Promise.all([loops[0]!.untilCount(602), loops[1]!.untilCount(1), log.untilCount(603)])
    assert.deepEqual(loops[0]!.bodies, await bodies(store.queue('T')))
    assert.deepEqual(loops[1]!.bodies, ['0'])
    assert.deepEqual(log.bodies, await bodies(store.log()))
  })

  it('ends when its signal fires, at its last offset, and when the store closes', async () => {
    const controller = new AbortController()
    const aborted = collect(store.queue('T', 0, { follow: true, signal: controller.signal }))
    const bounded = collect(store.queue('T', 0, { follow: true, to: 2 }))
    const endless = collect(store.log({ follow: true }))
    append(1)
    await aborted.untilCount(1)
    controller.abort()
    await aborted.ended
    append(2)
    await bounded.ended
    await endless.untilCount(3)
    await store.close()
    await endless.ended
    assert.deepEqual([aborted.bodies, bounded.bodies], [['0'], ['0', '1']])
  })

  it('refuses to end at a time, which a quiet queue would never reach', async () => {
    await assert.rejects(bodies(store.queue('T', 0, { follow: true, to: new Date(0) })), /to must be an offset/)
  })

  it('fails instead of skipping messages that were truncated', async () => {
    append(5)
    await store.truncate('T', 0, 3)
    await assert.rejects(bodies(store.queue('T', 0, { from: 1, follow: true })), /messages 1 to 2 .* truncated/)
  })
})

describe('truncate()', () => {
  it('drops the first messages of one queue from every read, for good', async () => {
    append(5, 0)
    append(2, 1)
    assert.deepEqual(await store.truncate('T', 0, 3), { droppedMessages: 3, freedBytes: 0 })
    for (let opening = 0; opening < 2; opening++) {
      assert.deepEqual([store.minOffset('T').toNumber(), store.maxOffset('T').toNumber()], [3, 5])
      assert.deepEqual(await bodies(store.queue('T', 0)), ['3', '4'])
      assert.deepEqual(await bodies(store.log()), ['3', '4', '0', '1'])
      assert.deepEqual(await bodies(store.query({ topic: 'T', key: 'k' }).messages), ['3', '4', '0', '1'])
      assert.equal(store.messageAt(0), undefined)
      await reopen()
    }
  })

  it('frees files at once, but none in which another queue still has a message', async () => {
    append(1, 0, 'Other')
    append(1_000)
    assert.deepEqual(await store.truncate('T', 0, 1_000), { droppedMessages: 1_000, freedBytes: 0 })
    assert.deepEqual(await bodies(store.log()), ['0'])
    const { freedBytes } = await store.truncate('Other', 0, 1)
    const names = readdirSync(join(directory.path, 'commitlog')).filter(name => /^\d+$/.test(name))
    assert.equal(Math.min(...names.map(Number)), freedBytes)
    const { maxOffset } = (await store.stats()).commitLog
    assert.ok(freedBytes > 5 * SMALL_STORE_FILES.commitLogFileBytes)
    assert.ok(maxOffset.sub(freedBytes).lte(SMALL_STORE_FILES.commitLogFileBytes))
    await reopen()
    assert.equal(store.append({ topic: 'T', body: 'x' }).queueOffset.toNumber(), 1_000)
    assert.equal(store.append({ topic: 'Other', body: 'x' }).queueOffset.toNumber(), 1)
  })

  it("leaves Node's threads to other work while many calls wait", async t => {
    const queueIds = Array.from({ length: 24 }, (_, queueId) => queueId)
    for (const queueId of queueIds) append(1, queueId)
    let inFlight = 0
    let mostInFlight = 0
    const { truncate } = NativeMessageStore.prototype
    t.mock.method(
      NativeMessageStore.prototype,
      'truncate',
      function (this: NativeMessageStore, ...given: Parameters<typeof truncate>) {
        mostInFlight = Math.max(mostInFlight, ++inFlight)
        return truncate.apply(this, given).finally(() => inFlight--)
      }
    )
    const truncations = queueIds.map(queueId => store.truncate('T', queueId, 1))
    await reopen()
    await Promise.all(truncations)
    assert.equal(mostInFlight, 1)
    assert.deepEqual(await bodies(store.log()), [])
  })

  it('refuses an offset that the queue has not reached, and never moves its start back', async () => {
    append(3)
    await assert.rejects(store.truncate('T', 0, 4), { name: 'InvalidArgumentError' })
    await store.truncate('T', 0, 2)
    assert.equal((await store.truncate('T', 0, 1)).droppedMessages, 0)
    assert.deepEqual(await bodies(store.queue('T')), ['2'])
  })
})
