import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { describe, it } from 'node:test'
import { CLIENT_OPTIONS } from '../../../../ts/client/client-config.js'
import type { StoredOffset } from '../../../../ts/consumer/config/offset-storage.js'
import { RemoteBrokerOffsetStore } from '../../../../ts/consumer/offsets/broker-store.js'
import { CustomOffsetStore } from '../../../../ts/consumer/offsets/custom-store.js'
import { LocalFileOffsetStore } from '../../../../ts/consumer/offsets/local-file-store.js'
import { offsetDirectory } from '../../../../ts/consumer/offsets/offset-directory.js'
import { MessageQueue } from '../../../../ts/message/message-queue.js'
import { readOptions } from '../../../../ts/options.js'
import { RequestCode } from '../../../../ts/remoting/request-code.js'
import { parseOffsetTable } from '../../../../ts/route/queue-table.js'
import { FakeRemoting, registryOf, settle } from '../../../support/fakes/fake-remoting.js'
import { withEndlessSlices } from '../../helpers/mock-timers.js'

withEndlessSlices()

const MQ = new MessageQueue('T', 'a', 1)
const OTHER = new MessageQueue('T', 'a', 2)

function temporaryDirectory(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'offsets-'))
  t.after(() => rmSync(directory, { recursive: true }))
  return directory
}

function load(directory: string): Promise<LocalFileOffsetStore> {
  return LocalFileOffsetStore.load(directory, error => assert.fail(error))
}

function remote(): { store: RemoteBrokerOffsetStore; remoting: FakeRemoting; reports: string[] } {
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 4 } })
  const reports: string[] = []
  const instance = registryOf(remoting).getOrCreate(readOptions('X', CLIENT_OPTIONS, { namesrvAddr: 'n:1' }), true)
  return {
    store: new RemoteBrokerOffsetStore(instance, 'cg', (_error, doing) => reports.push(doing)),
    remoting,
    reports
  }
}

it("an application's commit does not wait for a master that is sick, and stores the offsets of the others", async () => {
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 4, b: 4 } })
  remoting.answers.set(RequestCode.UPDATE_CONSUMER_OFFSET, () => ({}))
  const instance = registryOf(remoting).getOrCreate(readOptions('X', CLIENT_OPTIONS, { namesrvAddr: 'n:1' }), true)
  await instance.updateTopicRoute('T')
  const store = new RemoteBrokerOffsetStore(instance, 'cg', assert.fail)
  const [onB, addressOfB] = [new MessageQueue('T', 'b', 0), instance.routes.masterAddress('b')!]
  const keys = new Set([MQ.key, onB.key])
  for (const mq of [MQ, onB]) store.update(mq, 9, false)
  instance.health.note(addressOfB, 'b is silent', true)
  await assert.rejects(store.commitPromptly(keys), /b is silent/)
  assert.deepEqual([store.isStored(MQ), store.isStored(onB)], [true, false])
  await store.flush(keys)
  assert.ok(store.isStored(onB))
})

describe('offsets in memory', () => {
  it('are not replaced by an answer of the store that was in flight when they were set', async () => {
    const store = new CustomOffsetStore({ readOffset: () => 3, persist: () => undefined }, undefined, assert.fail)
    const reading = store.readFromStore(MQ)
    store.update(MQ, 9, false)
    assert.deepEqual([await reading, store.readFromMemory(MQ)], [3, 9])
  })

  it('stay unknown when a database answers null', async () => {
    const store = new CustomOffsetStore({ readOffset: () => null, persist: () => undefined }, undefined, assert.fail)
    assert.deepEqual([await store.readFromStore(MQ), store.readFromMemory(MQ)], [-1, -1])
  })

  it('only grow when that is asked for, and stay when they are frozen', () => {
    const { store } = remote()
    assert.equal(store.readFromMemory(MQ), -1)
    store.update(MQ, 10, true)
    store.update(MQ, 8, true)
    assert.equal(store.readFromMemory(MQ), 10)
    store.update(MQ, 8, false)
    assert.equal(store.readFromMemory(MQ), 8)
    store.updateAndFreeze(MQ, 3)
    store.update(MQ, 20, true)
    store.update(MQ, 20, false)
    assert.equal(store.readFromMemory(MQ), 3)
    store.remove(MQ)
    store.update(MQ, 20, true)
    assert.equal(store.readFromMemory(MQ), 20)
  })
})

describe('offsets on the broker', () => {
  it('fail a commit to a deleted topic only if something was consumed', async () => {
    const { store, remoting } = remote()
    remoting.answers.set(RequestCode.UPDATE_CONSUMER_OFFSET, () => ({ code: 17, remark: 'Topic T not exist!' }))
    remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => ({ code: 22 }))
    await store.read(MQ)
    store.update(MQ, 0, false)
    assert.deepEqual(await store.commit(new Set([MQ.key])), [])
    store.update(MQ, 1, false)
    await assert.rejects(store.commit(new Set([MQ.key])), /not exist/)
  })

  it('are read through, and -1 when the broker has none', async () => {
    const { store, remoting } = remote()
    remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, ({ extFields }) =>
      extFields['queueId'] === 1 ? { extFields: { offset: '12' } } : { code: 22 }
    )
    assert.equal(await store.readFromStore(MQ), 12)
    assert.equal(store.readFromMemory(MQ), 12)
    assert.equal(await store.readFromStore(OTHER), -1)
    assert.equal(store.readFromMemory(OTHER), -1)
  })

  it('are stored periodically, only those of the named queues', async () => {
    const { store, remoting, reports } = remote()
    store.update(MQ, 5, true)
    await store.persist(MQ)
    assert.deepEqual(reports, [`storing the offset of ${MQ.toString()}`])
    remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => ({ code: 22 }))
    await store.readFromStore(OTHER)
    store.update(OTHER, 6, true)
    store.persistAll(new Set([MQ.key]))
    await settle()
    assert.deepEqual(
      remoting.offsetUpdates.map(({ code, extFields }) => [code, extFields]),
      [[15, { consumerGroup: 'cg', topic: 'T', queueId: 1, bname: 'a', commitOffset: 5 }]]
    )
  })

  it('are stored with an answer at the end, and a broker that refuses is reported', async () => {
    const { store, remoting, reports } = remote()
    remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => ({ code: 22 }))
    await store.readFromStore(OTHER)
    store.update(MQ, 5, true)
    store.update(OTHER, 6, true)
    const stored: unknown[] = []
    remoting.answers.set(RequestCode.UPDATE_CONSUMER_OFFSET, ({ extFields }) => {
      stored.push([extFields['queueId'], extFields['commitOffset']])
      return extFields['queueId'] === 1 ? {} : { code: 16, remark: 'no permission' }
    })
    await store.flush(new Set([MQ.key, OTHER.key]))
    assert.deepEqual(stored, [
      [1, 5],
      [2, 6]
    ])
    assert.deepEqual(remoting.oneways, [])
    assert.deepEqual(reports, [`storing the offset of ${OTHER.toString()}`])
  })

  it('are stored at the end with one of each topic and broker ahead, since brokers lose first ones that come at once', async () => {
    const { store, remoting } = remote()
    remoting.route({ T: { a: 4, b: 4 } })
    remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => ({ code: 22 }))
    const queues = ['a', 'b'].flatMap(brokerName =>
      [0, 1, 2].map(queueId => new MessageQueue('T', brokerName, queueId))
    )
    for (const mq of queues) {
      await store.readFromStore(mq)
      store.update(mq, 5, true)
    }
    const inFlight: (() => void)[] = []
    const asked: string[] = []
    remoting.answers.set(RequestCode.UPDATE_CONSUMER_OFFSET, ({ address, extFields }) => {
      asked.push(`${address} ${extFields['queueId']}`)
      return new Promise(resolve => inFlight.push(() => resolve({})))
    })
    const flushed = store.flush(new Set(queues.map(mq => mq.key)))
    await settle()
    assert.deepEqual(asked.splice(0), ['a:10911 0', 'b:10911 0'])
    inFlight[1]!()
    await settle()
    assert.deepEqual(asked.splice(0), ['b:10911 1', 'b:10911 2'])
    inFlight[0]!()
    await settle()
    assert.deepEqual(asked, ['a:10911 1', 'a:10911 2'])
    for (const answer of inFlight) answer()
    await flushed
  })
})

describe('offsets in a file', () => {
  it('have a legal path on Windows, and an unescaped one elsewhere', () => {
    assert.equal(offsetDirectory('r', '::1@me', 'a|b', 'win32'), join('r', '%3a%3a1@me', 'a%7cb'))
    assert.equal(offsetDirectory('r', '::1@me', 'a|b', 'linux'), join('r', '::1@me', 'a|b'))
  })

  it('survive, with the file before as a backup', async t => {
    const directory = temporaryDirectory(t)
    const first = await load(directory)
    assert.equal(await first.readFromStore(MQ), -1)
    first.update(MQ, 5, true)
    first.update(OTHER, 9, true)
    await first.flush(new Set([MQ.key, OTHER.key]))
    first.update(MQ, 7, true)
    await first.flush(new Set([MQ.key, OTHER.key]))
    const second = await load(directory)
    assert.equal(await second.readFromStore(MQ), 7)
    assert.equal(await second.readFromStore(OTHER), 9)
    assert.match(readFileSync(join(directory, 'offsets.json.bak'), 'utf8'), /"queueId":1,"topic":"T"\}:5/)
  })

  it('keep the last message of a queue, where a reader of the table alone skips it', async t => {
    const directory = temporaryDirectory(t)
    const last = { offset: 4, storeTimestamp: 1_000, msgId: 'an "id":7}' }
    const first = await load(directory)
    first.continuityOf = () => ({ last })
    first.update(MQ, 5, true)
    await first.persist(MQ)
    assert.deepEqual(parseOffsetTable(readFileSync(join(directory, 'offsets.json'), 'utf8')), [[MQ, 5]])
    // It does not read that queue.
    const second = await load(directory)
    second.update(OTHER, 9, true)
    await second.persist(OTHER)
    const third = await load(directory)
    assert.deepEqual([third.lastMessageOf(MQ), third.lastMessageOf(OTHER)], [last, undefined])
  })

  // Made by OffsetSerializeWrapper#toJson(true) of 5.5.0 with fastjson2, and with fastjson 1 as before 5.1.
  const java = [
    '{\n\t"offsetTable":{\n\t\t{\n\t\t\t"brokerName":"a",\n\t\t\t"queueId":1,\n\t\t\t"topic":"T"\n\t\t}:5000000000,\n\t\t{\n\t\t\t"brokerName":"b-x",\n\t\t\t"queueId":2,\n\t\t\t"topic":"NS%T"\n\t\t}:7\n\t}\n}',
    '{\n\t"offsetTable":{{\n\t\t\t"brokerName":"a",\n\t\t\t"queueId":1,\n\t\t\t"topic":"T"\n\t\t}:5000000000,{\n\t\t\t"brokerName":"b-x",\n\t\t\t"queueId":2,\n\t\t\t"topic":"NS%T"\n\t\t}:7\n\t}\n}'
  ]
  const variants = [...java, `\uFEFF${java[0]}`, java[0]!.replace(/"(\w+)":/g, '$1:').replace(/\s/g, '')]
  for (const [index, text] of variants.entries()) {
    it(`are read as Java writes them: ${['5.5.0', '5.0', 'behind a BOM', 'names without quotes'][index]}`, async t => {
      const directory = temporaryDirectory(t)
      writeFileSync(join(directory, 'offsets.json'), text)
      const store = await load(directory)
      assert.equal(await store.readFromStore(MQ), 5_000_000_000)
      assert.equal(await store.readFromStore(new MessageQueue('NS%T', 'b-x', 2)), 7)
    })
  }

  const good = java[0]!
  const damages: [string, string | Buffer][] = [
    ['cut in its first queue', good.slice(0, 40)],
    ['cut in its second queue', good.slice(0, -50)],
    ['cut in a number', good.slice(0, good.indexOf('00000,'))],
    ['without its last brace', good.slice(0, -1)],
    ['cut in its last messages', '{"offsetTable":{},"lastMessages":[{"queue":{}'],
    ['with an incomplete last message', '{"offsetTable":{},"lastMessages":[{"offset":1}]}'],
    ['empty', ''],
    ['of zeros', Buffer.alloc(200)],
    ['an array', '[]'],
    ['another object', '{"offsetTable":{"T":1}}'],
    ['a table of other objects', '{"offsetTable":{{"group":"g"}:1}}']
  ]
  for (const [what, damage] of damages) {
    it(`come from the backup when the file is ${what}, which is kept and told`, async t => {
      const directory = temporaryDirectory(t)
      const path = join(directory, 'offsets.json')
      writeFileSync(path, damage)
      writeFileSync(`${path}.bak`, good)
      const reports: string[] = []
      const report = (error: Error): number => reports.push(error.message)
      const store = await LocalFileOffsetStore.load(directory, report)
      assert.equal(await store.readFromStore(MQ), 5_000_000_000)
      assert.match(
        reports.join(),
        /offsets are not readable: .*offsets\.json is kept as .*offsets\.json\.damaged .* using .*\.bak$/
      )
      store.update(MQ, 5_000_000_001, true)
      await store.flush(new Set([MQ.key]))
      assert.deepEqual(readFileSync(`${path}.damaged`), Buffer.from(damage))
      assert.equal(readFileSync(`${path}.bak`, 'utf8'), good, 'the good one is not replaced by the damaged one')
      assert.equal(await (await load(directory)).readFromStore(MQ), 5_000_000_001)
    })
  }

  it('are those of a new consumer when file and backup are damaged', async t => {
    const directory = temporaryDirectory(t)
    const path = join(directory, 'offsets.json')
    for (const name of [path, `${path}.bak`]) writeFileSync(name, '{"off')
    const reports: string[] = []
    const store = await LocalFileOffsetStore.load(directory, error => reports.push(error.message))
    assert.equal(await store.readFromStore(MQ), -1)
    assert.match(reports.join(), /offsets\.json\.damaged .*offsets\.json\.bak\.damaged .* starts as a new one$/)
    assert.deepEqual(readdirSync(directory), ['offsets.json.bak.damaged', 'offsets.json.damaged'])
  })

  it('are reported when their place cannot be written, and written as soon as it can', async t => {
    const directory = join(temporaryDirectory(t), 'place')
    writeFileSync(directory, 'a file')
    const reports: string[] = []
    const store = await LocalFileOffsetStore.load(directory, (error, doing) =>
      reports.push(`${doing}: ${error.message}`)
    )
    store.update(MQ, 5, true)
    reports.length = 0
    await store.flush(new Set([MQ.key]))
    assert.match(reports.join(), /^storing offsets in .*place.offsets\.json \(option localOffsetStoreDir\): E/)
    rmSync(directory)
    await store.flush(new Set([MQ.key]))
    assert.equal(await (await load(directory)).readFromStore(MQ), 5)
  })

  it('are left alone when nothing has changed', async t => {
    const directory = temporaryDirectory(t)
    const store = await load(directory)
    for (const offset of [5, 7, 7]) {
      store.update(MQ, offset, true)
      await store.flush(new Set([MQ.key]))
    }
    assert.match(readFileSync(join(directory, 'offsets.json.bak'), 'utf8'), /:5\s/)
  })
})

describe('offsets that the program keeps', () => {
  it('are stored when they have changed, once more after a failure, and one call after the other', async () => {
    const calls: string[] = []
    const reports: string[] = []
    let answer: Promise<void> = Promise.reject(new Error('no database'))
    const storage = {
      readOffset: () => 5n,
      persist: (offsets: readonly StoredOffset[]) => {
        calls.push(offsets.map(({ messageQueue, offset }) => `${messageQueue.key}=${offset}`).join())
        return answer
      }
    }
    const store = new CustomOffsetStore(
      storage,
      'ns',
      (error, doing) => void reports.push(`${doing}: ${error.message}`)
    )
    const mq = new MessageQueue('ns%T', 'a', 1)
    const keys = new Set([mq.key])
    assert.equal(await store.readFromStore(mq), 5)
    await store.flush(keys)
    assert.deepEqual(calls, [], 'it is where it was')
    store.update(mq, 7, true)
    await store.flush(keys)
    assert.deepEqual(reports, ['storing 1 offsets with the option offsetStore: no database'])
    let stored: (() => void) | undefined
    answer = new Promise(resolve => (stored = resolve))
    store.persistAll(keys)
    store.update(mq, 8, true)
    const last = store.flush(keys)
    await settle()
    assert.deepEqual(calls, ['T@a@1=7', 'T@a@1=7'])
    stored!()
    await last
    assert.deepEqual(calls.slice(2), ['T@a@1=8'])
  })
})
