/** After a key is replaced, a new snapshot needs no former one, or the backup says so. */
import assert from 'node:assert/strict'
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { open as openFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { VirtualClock } from '../../../ts/index.js'
import { cli, succeeds } from '../../support/cli.js'
import { sendTexts } from '../../support/clients/clients.js'
import { DAY_MS, SHORT_LOG, SMALL_FILES, createTopic, filesIn, fillLogFile } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'
import { filesOf, open, paths, restoredBodies } from '../helpers/backups.js'

const topic = 'Orders'
const newKey = async (): Promise<string> => (await succeeds(['backup-key'])).stdout

/** A key file that has the old key, and the new one for it. */
async function setUp() {
  const at = paths()
  const [oldKey, currentKey] = await Promise.all([newKey(), newKey()])
  writeFileSync(at.other, oldKey)
  return {
    ...at,
    key: ['--key-file', at.other],
    addKey: () => writeFileSync(at.other, currentKey + oldKey),
    dropOldKey: () => writeFileSync(at.other, currentKey),
    namesIn: (folder: string) => [...filesOf(at.backup).keys()].filter(name => name.includes(folder))
  }
}

describe('a backup with a new key', { concurrency: 2 }, () => {
  it('encrypts the copy of an absent broker again, which continues its series when it is back', async () => {
    using at = await setUp()
    const clock = new VirtualClock()
    await using away = await open({ clock, config: { ...SHORT_LOG, brokerName: 'away' } })
    await createTopic(away.admin, topic, DAY_MS)
    await sendTexts(away.producer, topic, ['archived'])
    await fillLogFile(away.producer)
    await until('the first log file is gone', () => {
      clock.advance('11s')
      return filesIn(away.server.dataDir, 'commitlog').every(name => Number(name) > 0)
    })
    await sendTexts(away.producer, topic, ['in the log'])
    await away.backUp(at.backup, ...at.key)

    at.addKey()
    await using other = await open({ config: { ...SMALL_FILES, brokerName: 'other' } })
    await other.backUp(at.backup, ...at.key)
    at.dropOldKey()
    await succeeds(['restore', at.backup, '--verify', ...at.key])
    assert.deepEqual(await restoredBodies(at.backup, topic, '--broker', 'away', ...at.key), ['archived', 'in the log'])

    const before = at.namesIn('away')
    await other.backUp(at.backup, ...at.key)
    assert.deepEqual(at.namesIn('away'), before)
    const archive = at.namesIn('archive')
    assert.doesNotMatch((await away.backUp(at.backup, ...at.key)).stderr, /another store/)
    assert.deepEqual(at.namesIn('archive'), archive)
  })

  it('warns if it cannot, and --verify does not call the files of the former key damaged', async () => {
    using at = await setUp()
    await using away = await open({ config: { ...SMALL_FILES, brokerName: 'away' } })
    await sendTexts(away.producer, topic, ['only here'])
    await away.backUp(at.backup, ...at.key)
    const log = join(at.backup, at.namesIn('log')[0]!)
    renameSync(log, at.data)
    at.addKey()
    await using other = await open({ config: { ...SMALL_FILES, brokerName: 'other' } })
    assert.match((await other.backUp(at.backup, ...at.key)).stderr, /keep any former key/)

    renameSync(at.data, log)
    at.dropOldKey()
    const verify = cli('restore', at.backup, '--verify', ...at.key)
    assert.equal(await verify.exited(), 1)
    assert.match(verify.stderr, /does not open[^]*are not damaged: add it/)
    at.addKey()
    await succeeds(['restore', at.backup, '--verify', ...at.key])
  })

  for (const lost of ['the first one', 'the last one'])
    it(`keeps the good copy of ${lost} of the messages, which the broker has lost`, async () => {
      using at = await setUp()
      await using source = await open({ config: SMALL_FILES })
      await createTopic(source.admin, topic)
      await sendTexts(source.producer, topic, ['the first one'])
      await sendTexts(source.producer, topic, ['the last one'])
      await source.backUp(at.backup, ...at.key)
      const log = join(source.server.dataDir, 'commitlog', '0'.repeat(20))
      await using file = await openFile(log, 'r+')
      await file.write('lost', readFileSync(log).indexOf(lost))
      await until('a backup meets the damage', async () => {
        using elsewhere = paths()
        return /damaged at/.test((await source.backUp(elsewhere.backup)).stderr)
      })
      at.addKey()
      await source.backUp(at.backup, '--keep', '0s', ...at.key)
      at.dropOldKey()
      assert.deepEqual(await restoredBodies(at.backup, topic, ...at.key), ['the first one', 'the last one'])
    })
})
