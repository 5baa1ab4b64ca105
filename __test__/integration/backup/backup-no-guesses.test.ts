/** The commands remove and choose only what they know to be meant, and their remedies work. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import type { SnapshotRow } from '../../../ts/cli/backup/snapshots.js'
import { VirtualClock, startServer } from '../../../ts/index.js'
import { cli, spawnCli, succeeds } from '../../support/cli.js'
import { sendTexts } from '../../support/clients/clients.js'
import { SMALL_FILES, createTopic } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'
import { filesOf, open, paths, restoredBodies, snapshotsIn } from '../helpers/backups.js'

const topic = 'Orders'
const config = { ...SMALL_FILES, brokerName: 'shop' }
const newKey = async (): Promise<string> => (await succeeds(['backup-key'])).stdout
const namesIn = (backup: string, folder: string): string[] =>
  [...filesOf(backup).keys()].filter(name => name.includes(folder))

async function numbersIn(backup: string): Promise<number[]> {
  return [...new Set((await snapshotsIn(backup)).map(({ snapshot }) => Number.parseInt(snapshot)))]
}

/** Backs up a new store after each of these messages. */
async function backUpEach(backup: string, brokerName: string, bodies: string[], ...flags: string[]): Promise<void> {
  await using source = await open({ config: { ...config, brokerName } })
  await createTopic(source.admin, topic)
  for (const body of bodies) {
    await sendTexts(source.producer, topic, [body])
    await source.backUp(backup, ...flags)
  }
}

describe('backup --keep', { concurrency: 2 }, () => {
  it('removes nothing for a few minutes, which may be meant as months', async () => {
    using at = paths()
    const clock = new VirtualClock(new Date('2026-03-01T02:00Z'))
    await using source = await open({ config, clock })
    await source.backUp(at.backup)
    await clock.advance('1d')
    assert.match((await source.backUp(at.backup, '--keep', '6m')).stderr, /means minutes.* 186d .* 360s /)
    assert.deepEqual(await numbersIn(at.backup), [1, 2])
    assert.doesNotMatch((await source.backUp(at.backup, '--keep', '90m')).stderr, /warning/)
    assert.deepEqual(await numbersIn(at.backup), [2, 3])
  })

  it('leaves the snapshots of a lost broker of another name until its store is forgotten', async () => {
    using at = paths()
    await backUpEach(at.backup, 'host-1', ['a', 'b'])
    const lost = (await snapshotsIn(at.backup))[0]!.store
    await using replacement = await open({ config })
    for (const _ of [1, 2]) await replacement.backUp(at.backup, '--keep', '0s')
    assert.deepEqual(await numbersIn(at.backup), [1, 2, 4])

    const { stderr } = await replacement.backUp(at.backup, '--keep', '0s', '--forget', 'host-1')
    assert.match(stderr, new RegExp(`has left 3 older snapshots.*--forget-store ${lost}`))
    assert.deepEqual(await restoredBodies(at.backup, topic, '--snapshot', '1'), ['a'])
    const last = await replacement.backUp(at.backup, '--keep', '0s', '--forget-store', lost)
    assert.doesNotMatch(last.stderr, /warning|has left/)
    assert.deepEqual(await numbersIn(at.backup), [6])
    assert.deepEqual(namesIn(at.backup, 'host-1'), [])
  })

  it('prunes the snapshots of two jobs that each copy one broker', async () => {
    using at = paths()
    await using one = await open({ config })
    await using other = await open({ config: { ...config, brokerName: 'other' } })
    for (const source of [one, other, one, other, one, other]) await source.backUp(at.backup, '--keep', '0s')
    const rows = await snapshotsIn(at.backup)
    assert.deepEqual(
      rows.map(({ snapshot, brokerName }) => `${Number.parseInt(snapshot)} ${brokerName}`),
      ['6 other', '6 shop']
    )
  })
})

describe('a backup command', { concurrency: 2 }, () => {
  it('refuses a place as other tools name it, and takes a directory with a time in its name', async () => {
    for (const place of ['s3:backups/mq', 's3:2026', 'b2:bucket', 'sftp:me@host:/mq', 'me@host.example:/mq'])
      await cli('snapshots', place).failsWith(/must be a directory or s3:/)
    for (const place of ['./s3:backups', 'mq-2026-03-01T10:30']) await succeeds(['snapshots', place])
  })

  it('does not advise a backup when the place is mistyped', async () => {
    using at = paths()
    await cli('restore', at.backup, '--data', at.data).failsWith(/does not exist.*check its name/)
  })

  it('takes a month, a day or an hour as local time, and fails if that has no snapshot', async () => {
    using at = paths()
    const clock = new VirtualClock(new Date('2026-03-01T02:00+08:00'))
    await using source = await open({ config, clock })
    for (const _ of [1, 2]) {
      await source.backUp(at.backup)
      await clock.advance('1d')
    }
    const verify = (text: string) =>
      spawnCli(['restore', at.backup, '--verify', '--snapshot', text], { TZ: 'Asia/Shanghai' })
    const wishes = { '2026-03-01': 1, '2026-03-01T02': 1, '2026-3-2 2': 2, '2026-03': 2, '2026-03-01T18-00': 2 }
    for (const [text, number] of Object.entries(wishes)) {
      const run = verify(text)
      assert.equal(await run.exited(), 0, run.stderr)
      assert.match(run.stderr, new RegExp(`snapshot 000000${number}-`), text)
    }
    for (const text of ['2026', '2026-02-28', '2026-02-29', '2026-03-01T18', '2026-03-22'])
      await verify(text).failsWith(/has no snapshot/)
  })

  it('takes a store that has gone back by default, until the former one is backed up again', async () => {
    using at = paths()
    await using former = await open({ config })
    await createTopic(former.admin, topic)
    for (const body of ['good', 'bad']) {
      await sendTexts(former.producer, topic, [body])
      await former.backUp(at.backup)
    }
    await succeeds(['restore', at.backup, '--data', at.data, '--snapshot', '1'])
    await using restored = await open({ dataDir: at.data })
    await sendTexts(restored.producer, topic, ['better'])
    // The broker no longer knows from which snapshot it is.
    await restored.backUp(at.other)
    for (const _ of [1, 2]) assert.doesNotMatch((await restored.backUp(at.backup, '--keep', '0s')).stderr, /warning/)
    assert.deepEqual(await numbersIn(at.backup), [1, 2, 4])
    assert.deepEqual(await restoredBodies(at.backup, topic), ['good', 'better'])

    await former.backUp(at.backup)
    const refused = cli('restore', at.backup, '--data', join(at.other, 'data'))
    assert.equal(await refused.exited(), 1)
    assert.match(refused.stderr, /several stores/)
  })

  it('remembers that a store has gone back after a snapshot of release 0.6.0, which does not repeat it', async () => {
    using at = paths()
    await backUpEach(at.backup, 'shop', ['good', 'bad'])
    await succeeds(['restore', at.backup, '--data', at.data, '--snapshot', '1'])
    await using restored = await open({ dataDir: at.data })
    await sendTexts(restored.producer, topic, ['better'])
    for (const _ of [3, 4]) await restored.backUp(at.backup)
    const path = join(at.backup, namesIn(at.backup, 'snapshots').at(-1)!)
    const text = readFileSync(path, 'utf8').replace('"replaces"', '"unknown"')
    rmSync(path)
    writeFileSync(path.replace(/[\da-f]{64}$/, createHash('sha256').update(text).digest('hex')), text)
    assert.deepEqual(await restoredBodies(at.backup, topic), ['good', 'better'])
    for (const _ of [5, 6]) assert.doesNotMatch((await restored.backUp(at.backup, '--keep', '0s')).stderr, /warning/)
  })

  it('does not take a copy of an old snapshot under another name for the newest', async () => {
    using at = paths()
    await using source = await open({ config })
    await source.backUp(at.backup)
    const [first] = namesIn(at.backup, 'snapshots')
    cpSync(join(at.backup, first!), join(at.backup, first!.replace('0000001', 'copy-0000001')))
    assert.match((await source.backUp(at.backup)).stdout, /^0000002-/)
    assert.match((await succeeds(['restore', at.backup, '--data', at.data])).stderr, /taking snapshot 0000002-/)
  })

  it('removes no history for the incomplete copy of an absent broker, and names the step that ends it', async () => {
    using at = paths()
    await backUpEach(at.backup, 'away', ['a'])
    await using source = await open({ config })
    await source.backUp(at.backup)
    rmSync(join(at.backup, namesIn(at.backup, join('away', 'state'))[0]!))
    const verify = cli('restore', at.backup, '--verify')
    assert.equal(await verify.exited(), 1)
    assert.match(verify.stderr, /--forget-incomplete.*--forget away/)
    assert.match((await source.backUp(at.backup, '--forget-incomplete')).stderr, /removes nothing.*--forget away/)
    assert.deepEqual(await numbersIn(at.backup), [1, 2, 3])

    await source.backUp(at.backup, '--forget-incomplete', '--forget', 'away')
    await succeeds(['restore', at.backup, '--verify'])
  })

  it('no longer warns of an emptied store once the lost one is restored', async () => {
    using at = paths()
    await backUpEach(at.backup, 'shop', ['precious'])
    await backUpEach(at.backup, 'shop', ['stray'])
    await succeeds(['restore', at.backup, '--data', at.data, '--snapshot', '1'])
    await using restored = await open({ dataDir: at.data })
    for (const _ of [1, 2]) assert.doesNotMatch((await restored.backUp(at.backup)).stderr, /warning/)
    assert.deepEqual(await restoredBodies(at.backup, topic), ['precious'])
  })

  it('passes its verification after the remedy for a damaged file', async () => {
    using at = paths()
    writeFileSync(at.other, await newKey())
    const key = ['--key-file', at.other]
    await using source = await open({ config })
    await sendTexts(source.producer, topic, ['a'])
    for (const _ of [1, 2]) await source.backUp(at.backup, ...key)
    const damaged = ['log', 'snapshots'].map(folder => join(at.backup, namesIn(at.backup, folder)[0]!))
    for (const path of damaged) writeFileSync(path, readFileSync(path).fill(7, 200, 210))
    const verify = cli('restore', at.backup, '--verify', ...key)
    assert.equal(await verify.exited(), 1)
    assert.match(verify.stderr, /delete the damaged files, and run "backup" with --forget-incomplete/)

    for (const path of damaged) rmSync(path)
    assert.match((await source.backUp(at.backup, '--forget-incomplete', ...key)).stderr, /removed 1 /)
    await succeeds(['restore', at.backup, '--verify', ...key])
  })

  it('works beside a snapshot with an older key, and removes no file that it may need', async () => {
    using at = paths()
    const [oldKey, currentKey] = await Promise.all([newKey(), newKey()])
    const key = ['--key-file', at.other]
    writeFileSync(at.other, oldKey)
    await backUpEach(at.backup, 'gone', ['old'], ...key)
    writeFileSync(at.other, currentKey + oldKey)
    await using source = await open({ config })
    // This snapshot shares the files of the first one.
    await source.backUp(at.backup, ...key)

    writeFileSync(at.other, currentKey)
    const fileCounts = []
    for (const body of ['a', 'b', 'c']) {
      await sendTexts(source.producer, topic, [body])
      const { stderr } = await source.backUp(at.backup, '--keep', '0s', '--forget', 'gone', ...key)
      assert.match(stderr, /warning: .* does not open/)
      fileCounts.push(filesOf(at.backup).size)
    }
    assert.equal(fileCounts[2], fileCounts[1])
    const rows: SnapshotRow[] = JSON.parse((await succeeds(['snapshots', at.backup, '--json', ...key])).stdout)
    const { store } = rows.find(({ brokerName }) => brokerName === 'gone')!
    await source.backUp(at.backup, '--keep', '0s', '--forget-store', store, ...key)
    assert.equal(namesIn(at.backup, 'snapshots').length, 2)
    assert.match((await succeeds(['restore', at.backup, '--verify', ...key])).stdout, /that this key opens are intact/)
    assert.deepEqual((await restoredBodies(at.backup, topic, ...key)).toSorted(), ['a', 'b', 'c'])
    await cli('restore', at.backup, '--data', at.data, '--snapshot', '1', ...key).failsWith(/does not open/)

    writeFileSync(at.other, oldKey)
    await cli('restore', at.backup, '--data', at.data, ...key).failsWith(/does not open.*--snapshot/)
    assert.deepEqual(await restoredBodies(at.backup, topic, '--snapshot', '1', ...key), ['old'])
  })

  it('brings a topic back on the brokers that it had, and on all if the cluster lacks those', async () => {
    using at = paths()
    await using first = await open({ config })
    const flags = ['-n', first.server.nameServerAddress]
    const brokersOf = async ({ admin }: typeof first): Promise<string[]> =>
      (await admin.topics.route(topic)).queueDatas.map(({ brokerName }) => brokerName)
    await using second = await startServer({
      nameServers: [first.server.nameServerAddress],
      config: { ...config, brokerName: 'set2' }
    })
    await until('both are registered', async () => (await first.admin.brokers.list()).length === 2)
    await first.admin.apply({ topics: { [topic]: { queues: 2, brokers: ['shop'] } } })
    await sendTexts(first.producer, topic, ['a'])
    await first.backUp(at.backup)
    for (const choice of [[], ['--broker', 'shop']]) {
      await first.admin.topics.delete(topic)
      await succeeds(['restore', at.backup, '--topic', topic, ...flags, ...choice])
      assert.deepEqual(await brokersOf(first), ['shop'])
    }

    await second.shutdown()
    await using other = await open({ config: { ...config, brokerName: 'other' } })
    const { stderr } = await succeeds(['restore', at.backup, '--topic', topic, '-n', other.server.nameServerAddress])
    assert.match(stderr, /this cluster has no shop/)
    assert.deepEqual(await brokersOf(other), ['other'])
  })
})
