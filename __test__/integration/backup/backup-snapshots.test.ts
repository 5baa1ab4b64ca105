/** Which snapshots belong together, which one a restore takes, and what they cost. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { cpSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { describe, it } from 'node:test'
import { localTime } from '../../../ts/format.js'
import { VirtualClock } from '../../../ts/index.js'
import { cli, succeeds } from '../../support/cli.js'
import { sendTexts } from '../../support/clients/clients.js'
import {
  DAY_MS,
  HOUR_MS,
  SHORT_LOG,
  SMALL_FILES,
  createTopic,
  filesIn,
  fillLogFile
} from '../../support/servers/retention.js'
import { until } from '../../support/until.js'
import { filesOf, open, paths, restoredBodies, snapshotsIn } from '../helpers/backups.js'

const topic = 'Orders'
const config = { ...SMALL_FILES, brokerName: 'shop' }
const sha256 = (content: Buffer | string): string => createHash('sha256').update(content).digest('hex')
const withoutNews = (text: string): string => text.replaceAll(/(?:-[\da-f]{32})?_\d+(?=\.[\da-f]{64})/g, '')
const pathsOf = (backup: string, folder: string): string[] =>
  [...filesOf(backup).keys()].filter(name => name.includes(folder)).map(name => join(backup, name))

/** Backs up a store after each of these messages. */
async function backUpEach(backup: string, bodies: readonly string[], dataDir?: string): Promise<void> {
  await using source = await open({ config, dataDir })
  await source.admin.apply({ topics: { [topic]: { queues: 1 } } })
  for (const body of bodies) {
    await sendTexts(source.producer, topic, [body])
    await source.backUp(backup)
  }
}

/** Changes the text of every snapshot, and gives it the hash of its new content. */
function rewriteSnapshots(backup: string, change: (text: string) => string): void {
  for (const path of pathsOf(backup, 'snapshots')) {
    const text = change(readFileSync(path, 'utf8'))
    rmSync(path)
    writeFileSync(path.slice(0, -64) + sha256(text), text)
  }
}

/** As an earlier release would have written it: without stores, and without marks and sizes in the names. */
function toFormat1(backup: string): void {
  for (const path of pathsOf(backup, 'brokers')) renameSync(path, withoutNews(path))
  const unknown = new Set(['store', 'continues', 'stateMs', 'messages'])
  rewriteSnapshots(backup, text => {
    const snapshot = { ...JSON.parse(withoutNews(text)), format: 1 }
    return JSON.stringify(snapshot, (key, value) => (unknown.has(key) ? undefined : value))
  })
}

describe('snapshots', { concurrency: 2 }, () => {
  it('of a store that was emptied are another series, which prunes nothing and is never restored by chance', async () => {
    using at = paths()
    await backUpEach(at.backup, ['a', 'b'])
    const good = (await snapshotsIn(at.backup))[0]!.store
    await using emptied = await open({ config })
    await createTopic(emptied.admin, topic)
    await sendTexts(emptied.producer, topic, ['a longer one', 'than those', 'of the first store'])
    for (const _ of [1, 2])
      assert.match((await emptied.backUp(at.backup, '--keep', '0s')).stderr, /warning: broker shop had another store/)
    assert.doesNotMatch((await succeeds(['doctor', '-n', emptied.server.nameServerAddress])).stdout, /damage/)
    const rows = await snapshotsIn(at.backup)
    assert.deepEqual(
      rows.map(({ snapshot, store, messages }) => [Number.parseInt(snapshot), store === good, messages]),
      [
        [1, true, 1],
        [2, true, 2],
        [4, false, 3]
      ]
    )

    const refused = cli('restore', at.backup, '--data', at.data)
    assert.equal(await refused.exited(), 1)
    assert.match(refused.stderr, new RegExp(`^2 .*${good}[^]*^4 [^]*several stores.*--snapshot`, 'm'))
    assert.deepEqual(await restoredBodies(at.backup, topic, '--snapshot', good), ['a', 'b'])

    assert.doesNotMatch((await emptied.backUp(at.backup, '--forget-store', good)).stderr, /warning/)
    assert.equal((await restoredBodies(at.backup, topic)).length, 3)
  })

  it('of a store that has kept its id but lost messages are another series too', async () => {
    using at = paths()
    await backUpEach(at.backup, ['a'], at.data)
    cpSync(at.data, at.other, { recursive: true })
    await backUpEach(at.backup, ['b'], at.data)
    await using putBack = await open({ config, dataDir: at.other })
    await sendTexts(putBack.producer, topic, ['instead', 'of that'])
    for (const _ of [1, 2]) assert.match((await putBack.backUp(at.backup, '--keep', '0s')).stderr, /had another store/)
    const rows = await snapshotsIn(at.backup)
    assert.deepEqual(
      rows.map(({ messages }) => messages),
      [1, 2, 3]
    )
  })

  it('stay one series when a key is replaced, and when the broker is renamed', async () => {
    using at = paths()
    const [oldKey, newKey] = await Promise.all([1, 2].map(async () => (await succeeds(['backup-key'])).stdout))
    for (const [brokerName, keys] of [
      ['shop', oldKey!],
      ['shop', newKey! + oldKey!],
      ['renamed', newKey!]
    ] as const) {
      writeFileSync(at.other, keys)
      await using source = await open({ config: { ...config, brokerName }, dataDir: at.data })
      await sendTexts(source.producer, topic, [brokerName])
      assert.doesNotMatch((await source.backUp(at.backup, '--key-file', at.other, '--keep', '0s')).stderr, /warning/)
    }
    assert.equal((await restoredBodies(at.backup, topic, '--key-file', at.other)).length, 3)
  })

  it('of a forgotten store stay while another broker needs them', async () => {
    using at = paths()
    await backUpEach(at.backup, ['a'])
    await using other = await open({ config: { ...config, brokerName: 'other' } })
    await other.backUp(at.backup)
    const lost = (await snapshotsIn(at.backup))[0]!.store
    await using emptied = await open({ config })
    assert.match((await emptied.backUp(at.backup, '--forget-store', lost)).stderr, /removed 1 [^]*has left 1 snapshot/)
    assert.match((await emptied.backUp(at.backup, '--forget-store', lost, '--keep', '0s')).stderr, /removed 2 /)
  })

  it('belong to the store that was restored from the last one, until the original goes on too', async () => {
    using at = paths()
    await backUpEach(at.backup, ['a', 'b'], at.other)
    await succeeds(['restore', at.backup, '--data', at.data])
    await using restored = await open({ dataDir: at.data })
    await sendTexts(restored.producer, topic, ['c'])
    for (const _ of [1, 2]) assert.doesNotMatch((await restored.backUp(at.backup)).stderr, /warning/)
    assert.equal(new Set((await snapshotsIn(at.backup)).map(({ store }) => store)).size, 1)
    assert.deepEqual(await restoredBodies(at.backup, topic), ['a', 'b', 'c'])

    await using original = await open({ config, dataDir: at.other })
    assert.match((await original.backUp(at.backup, '--keep', '0s')).stderr, /another store[^]*removed 2 older/)
    assert.deepEqual(await restoredBodies(at.backup, topic, '--snapshot', '4'), ['a', 'b', 'c'])
  })

  it('belong to a restored store also when retention has deleted the log that they share', async () => {
    using at = paths()
    await backUpEach(at.backup, ['a'])
    await succeeds(['restore', at.backup, '--data', at.data])
    const clock = new VirtualClock()
    await using restored = await open({ dataDir: at.data, config: SHORT_LOG, clock })
    await fillLogFile(restored.producer)
    await until('the first log file is gone', () => {
      clock.advance('11s')
      return filesIn(at.data, 'commitlog').every(name => Number(name) > 0)
    })
    assert.doesNotMatch((await restored.backUp(at.backup)).stderr, /warning/)
  })

  it('of an earlier release are continued by their own store, and by no other', async () => {
    using at = paths()
    {
      await using empty = await open({ config, dataDir: at.data })
      await empty.backUp(at.backup)
    }
    await backUpEach(at.backup, ['a'], at.data)
    toFormat1(at.backup)
    cpSync(at.backup, at.other, { recursive: true })
    assert.equal((await snapshotsIn(at.backup))[0]!.messages, null)
    await using source = await open({ config, dataDir: at.data })
    assert.match((await source.backUp(at.backup, '--keep', '0s')).stderr, /with 0 B of new[^]*removed 2 older/)
    assert.deepEqual(await restoredBodies(at.backup, topic), ['a'])

    await backUpEach(at.other, ['b'])
    toFormat1(at.other)
    assert.equal(new Set((await snapshotsIn(at.other)).map(({ store }) => store)).size, 2)
  })

  it('count only when they are complete, and are ordered even if two machines have numbered them', async () => {
    using at = paths()
    await backUpEach(at.backup, ['a', 'b', 'c'], at.data)
    const [last] = pathsOf(at.backup, 'log').slice(-1) as [string]
    writeFileSync(last, readFileSync(last).subarray(0, 50))
    assert.match((await succeeds(['snapshots', at.backup])).stdout, /^3 \(incomplete\) /m)
    assert.deepEqual(await restoredBodies(at.backup, topic), ['a', 'b'])
    await cli('restore', at.backup, '--data', at.other, '--snapshot', '3').failsWith(/newest complete one is 0000002-/)

    await backUpEach(at.other, ['d'], at.data)
    cpSync(at.other, at.backup, { recursive: true })
    assert.deepEqual(await restoredBodies(at.backup, topic), ['a', 'b', 'c', 'd'])
  })

  it('are chosen by a time as it is listed or typed', async () => {
    using at = paths()
    const startMs = Math.floor((Date.now() - 3 * DAY_MS) / HOUR_MS) * HOUR_MS + 25_123
    const clock = new VirtualClock(new Date(startMs))
    await using source = await open({ config, clock })
    for (const _ of [1, 2]) {
      await source.backUp(at.backup)
      await clock.advance('2d')
    }
    const listed = localTime(startMs)
    const wishes = { [listed]: 1, [listed.slice(0, -3)]: 1, '2d': 1, '1h': 2, now: 2, 1: 1, 2: 2 }
    for (const [text, number] of Object.entries(wishes)) {
      const { stderr } = await succeeds(['restore', at.backup, '--verify', '--snapshot', text])
      assert.match(stderr, new RegExp(`snapshot 000000${number}-`), text)
    }
    await cli('restore', at.backup, '--verify', '--snapshot', '4d').failsWith(/no snapshot from 4d or before/)
    await cli('restore', at.backup, '--verify', '--snapshot', 'soon').failsWith(/no snapshot soon;/)
    await cli('restore', at.backup, '--verify', '--snapshot', '0').failsWith(/no snapshot /)
    await cli('snapshots', 'oss://bucket/mq').failsWith(/must be a directory or s3:/)
  })

  it('of a quiet broker do not grow with the number of earlier ones', async () => {
    using at = paths()
    const bodies = ['a', 'b', 'c', 'd', 'e', 'f']
    await backUpEach(at.backup, bodies)
    const sizes = pathsOf(at.backup, 'snapshots').map(path => statSync(path).size)
    assert.ok(sizes.at(-1)! < sizes[0]! + 20, `${sizes}`)
    assert.deepEqual(await restoredBodies(at.backup, topic), bodies)
  })

  it('fail their verification for a damaged record, even in a file whose hash is right', async () => {
    using at = paths()
    await backUpEach(at.backup, ['the body'])
    const [path] = pathsOf(at.backup, 'log') as [string]
    const content = readFileSync(path)
    content.write('THE', content.indexOf('the body'))
    const renamed = path.slice(0, -64) + sha256(content)
    writeFileSync(renamed, content)
    rewriteSnapshots(at.backup, text => text.replace(basename(path), basename(renamed)))
    const verify = cli('restore', at.backup, '--verify')
    assert.equal(await verify.exited(), 1)
    assert.match(verify.stderr, /position \d+: the record is damaged/)
  })

  it('have a large archive object in parts, which are reused and restored together', async () => {
    using at = paths()
    const clock = new VirtualClock()
    const large = { ...SHORT_LOG, mappedFileSizeCommitLog: 24 << 20, maxMessageSize: 2 << 20 }
    await using source = await open({ clock, config: large })
    await createTopic(source.admin, topic, DAY_MS)
    for (let sent = 0; sent < 26; sent++) await source.producer.send({ topic, body: randomBytes(1 << 20) })
    await until('the first log file is gone', () => {
      clock.advance('11s')
      return filesIn(source.server.dataDir, 'commitlog').every(name => Number(name) > 0)
    })
    await source.backUp(at.backup)
    const parts = pathsOf(at.backup, 'archive')
    assert.equal(parts.length, 2)
    await source.backUp(at.backup)
    assert.deepEqual(pathsOf(at.backup, 'archive'), parts)

    rmSync(parts[0]!)
    await source.backUp(at.backup, '--keep', '0s')
    await succeeds(['restore', at.backup, '--verify'])
    assert.equal((await restoredBodies(at.backup, topic)).length, 26)
  })
})
