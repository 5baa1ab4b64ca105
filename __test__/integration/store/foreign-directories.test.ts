/** Directories in which Apache's broker kept its log, tables or offsets in another form. */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, readdirSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, it } from 'node:test'
import { startServer } from '../../../ts/index.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { setUp } from '../../support/servers/group-setup.js'

const QUEUE = { consumerGroup: 'g', topic: 'T', queueId: 0 }
const config = {
  mappedFileSizeCommitLog: 1 << 20,
  maxHashSlotNum: 16,
  maxIndexNum: 64,
  mappedFileSizeTimerLog: 1 << 20
}

async function fill(dataDir: string): Promise<void> {
  await using setup = await setUp(['T'], { dataDir, config })
  await setup.producer.send(['a', 'b', 'c'].map(body => ({ topic: 'T', body })))
  await setup.admin.groups.create('g')
  await setup.raw(15, { ...QUEUE, commitOffset: 1 })
}

/** `age` is in seconds; a negative one makes the file newer than all others. */
function write(dataDir: string, name: string, text: string, age: number): void {
  const [path, time] = [join(dataDir, name), Date.now() / 1000 - age]
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
  utimesSync(path, time, time)
}

const listing = (dataDir: string) =>
  readdirSync(dataDir, { recursive: true, encoding: 'utf8' }).map(name => [name, statSync(join(dataDir, name)).mtimeMs])

describe("a directory of Apache's broker", { concurrency: true }, () => {
  for (const [file, cause] of [
    ['dledger-n0/data/00000000000000000000', /DLedger/],
    ['config/topics/CURRENT', /RocksDB.*topics\.json/],
    ['config/consumerOffsets/CURRENT', /RocksDB.*consumerOffset\.json/],
    ['config/rdb/CURRENT', /RocksDB/]
  ] as const) {
    it(`with ${file} is refused and left unchanged`, async () => {
      using directory = new TemporaryDirectory()
      const dataDir = directory.path
      await fill(dataDir)
      write(dataDir, file, 'x', -60)
      const before = listing(dataDir)
      await assert.rejects(startServer({ dataDir, config }), cause)
      assert.deepEqual(listing(dataDir), before)
    })
  }

  it('whose log is elsewhere is refused and left unchanged', async () => {
    using directory = new TemporaryDirectory()
    await fill(directory.path)
    rmSync(join(directory.path, 'commitlog'), { recursive: true })
    const before = listing(directory.path)
    await assert.rejects(startServer({ dataDir: directory.path, config }), /storePathCommitLog/)
    assert.deepEqual(listing(directory.path), before)
  })

  it('with an old lmqConsumerOffset.json keeps its newer offsets', async () => {
    using directory = new TemporaryDirectory()
    await fill(directory.path)
    write(directory.path, 'config/lmqConsumerOffset.json', '{"offsetTable":{"T@g":{0:0}}}', -60)
    await using setup = await setUp([], { dataDir: directory.path, config })
    assert.equal(await setup.lagOf('g'), 2)
  })

  it('opens with a RocksDB database that is older than its export, and with other unknown files', async () => {
    using directory = new TemporaryDirectory()
    await fill(directory.path)
    write(directory.path, 'config/topics/CURRENT', 'x', 3_600)
    write(directory.path, 'rocksdbstore/CURRENT', 'x', -60)
    await using setup = await setUp([], { dataDir: directory.path, config })
    assert.equal(await setup.lagOf('g'), 2)
  })

  it('with enableLmq gives its offsets to the groups, once', async () => {
    using directory = new TemporaryDirectory()
    const dataDir = directory.path
    await fill(dataDir)
    rmSync(join(dataDir, 'config/consumerOffset.json'))
    const text = '{"lmqOffsetTable":{"%LMQ%a@%LMQ%b":4},"offsetTable":{"T@g":{0:2}}}'
    write(dataDir, 'config/lmqConsumerOffset.json', text, -3_600)
    for (const expected of ['2', '0']) {
      await using setup = await setUp([], { dataDir, config })
      assert.equal((await setup.raw(14, QUEUE)).extFields?.['offset'], expected)
      await setup.raw(15, { ...QUEUE, commitOffset: 0 })
    }
    assert.equal(readFileSync(join(dataDir, 'config/lmqConsumerOffset.json'), 'utf8'), text)
  })
})
