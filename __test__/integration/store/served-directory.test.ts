/** A broker on a directory that a message store has written. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import '../../support/background-errors.js'
import { MessageStore, startServer } from '../../../ts/index.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, numbered, startAdmin } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { repositoryRoot } from '../../support/repository.js'
import { bodiesOf } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'

const TEXTS = numbered('event-', 600)
const FILE_BYTES = 64 * 1024
const EVENTS = TEXTS.map((body, i) => ({ topic: 'Events', queueId: i % 12, body }))

let directory: TemporaryDirectory

beforeEach(() => void (directory = new TemporaryDirectory()))
afterEach(() => directory[Symbol.dispose]())

async function write(options: object = {}): Promise<void> {
  await using store = await MessageStore.open({ directory: directory.path, commitLogFileBytes: FILE_BYTES, ...options })
  await store.put(EVENTS)
}

/** The events that a broker serves, and its settings. */
async function serve(config: Record<string, number> = {}) {
  await using server = await startServer({ dataDir: directory.path, config })
  await using admin = await startAdmin(server)
  const settings = await admin.brokers.config(server.brokerAddress)
  return { events: (await bodiesOf(admin, 'Events')).toSorted(), hours: settings['fileReservedTime'] }
}

describe('a broker on the directory of a store', () => {
  it('delivers every queue to a consumer, with no further step', async () => {
    await write()
    await using server = await startServer({ dataDir: directory.path })
    await using consumer = await TestConsumer.start(server, { topic: 'Events' })
    await consumer.untilReceived(TEXTS.length)
    assert.deepEqual(consumer.bodies, TEXTS)
  })

  it('finds nothing to repair or report, also after a truncation', async () => {
    await write({ commitLogFileBytes: 4_096 })
    {
      await using store = await MessageStore.open({ directory: directory.path })
      for (const { queueId, maxOffset } of store.queues()) await store.truncate('Events', queueId, maxOffset.sub(1))
      assert.ok((await store.stats()).commitLog.minOffset.gt(0))
    }
    await using verify = cli('store', 'verify', directory.path)
    assert.equal(await verify.exited(), 0)
    assert.match(verify.lines.at(-1)!, /^faults +none$/)
  })

  it('keeps the retention of the store, unless it is given another', async () => {
    await write()
    assert.equal((await serve()).hours, '876000')
    await write({ fileReservedTimeHours: 9 })
    assert.equal((await serve()).hours, '9')
    assert.equal((await serve({ fileReservedTime: 5 })).hours, '5')
  })

  it('keeps its own retention if a store has only added to its directory', async () => {
    await (await startServer({ dataDir: directory.path, config: { mappedFileSizeCommitLog: FILE_BYTES } })).shutdown()
    await write()
    assert.deepEqual(await serve({ mappedFileSizeCommitLog: FILE_BYTES }), { events: TEXTS, hours: '72' })
  })

  it('serves the queues of a store that was never closed', async () => {
    const script = `require(${JSON.stringify(join(repositoryRoot(), 'build', 'ts', 'index.js'))})
      .MessageStore.open({ directory: ${JSON.stringify(directory.path)} })
      .then(store => store.put(${JSON.stringify(EVENTS)})).then(() => process.exit())`
    execFileSync(process.execPath, [], { input: script, timeout: 60_000 })
    assert.deepEqual((await serve()).events, TEXTS)
  })

  it('serves and keeps the messages of a store that has recorded no topics and no settings', async () => {
    await write()
    const recorded = readdirSync(directory.path).filter(name => name === 'config' || name.startsWith('embedded.conf'))
    for (const name of recorded) rmSync(join(directory.path, name), { recursive: true })
    for (let start = 0; start < 2; start++) assert.deepEqual(await serve(), { events: TEXTS, hours: '876000' })
  })

  it('delivers nothing that was truncated', async () => {
    await write()
    {
      await using store = await MessageStore.open({ directory: directory.path })
      await store.truncate('Events', 0, 2)
    }
    const kept = TEXTS.filter((_, i) => i !== 0 && i !== 12)
    assert.deepEqual((await serve()).events, kept)
  })

  it('reports the messages in queues that their topic lacks', async () => {
    await write()
    const file = join(directory.path, 'config', 'topics.json')
    const table = JSON.parse(readFileSync(file, 'utf8'))
    table.topicConfigTable.Events.readQueueNums = 4
    writeFileSync(file, JSON.stringify(table))
    const events: string[] = []
    await using _ = await startServer({ dataDir: directory.path, onEvent: line => void events.push(line) })
    await until('the broker reports them', () => events.some(line => /no client can read.*Events needs 12/.test(line)))
  })
})
