/** When `doctor` and the metrics report an overdue backup. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { type Server, VirtualClock, startServer } from '../../../ts/index.js'
import { cli, succeeds } from '../../support/cli.js'
import { startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { DAY_MS, HOUR_MS, SMALL_FILES } from '../../support/servers/retention.js'

async function overdueHours({ metricsAddress }: Server): Promise<number> {
  const page = await (await fetch(`http://${metricsAddress}/metrics`)).text()
  return Math.round(Number(/^rocketmq_backup_overdue_seconds\{.*\} (\S+)$/m.exec(page)![1]) / 3_600)
}

async function doctor({ nameServerAddress }: Server): Promise<string> {
  await using command = cli('doctor', '-n', nameServerAddress)
  await command.exited()
  return command.stdout.replaceAll(/\s+/g, ' ')
}

describe('a backup is overdue', { concurrency: 2 }, () => {
  it('never without one, 8 days after the last one or a restore, and not if that is turned off', async () => {
    using directory = new TemporaryDirectory()
    const [backup, dataDir] = [join(directory.path, 'backup'), join(directory.path, 'restored')]
    const clock = new VirtualClock()
    await using server = await startServer({ clock, metricsPort: 0 })
    await clock.advance(10 * DAY_MS)
    assert.equal(await overdueHours(server), 0)
    await succeeds(['backup', backup, '-n', server.nameServerAddress])
    await clock.advance(7 * DAY_MS + 12 * HOUR_MS)
    assert.equal(await overdueHours(server), 0)
    await clock.advance(DAY_MS)
    assert.equal(await overdueHours(server), 12)
    assert.match(await doctor(server), /was last backed up .* its backup is overdue by 12 h/)

    await succeeds(['restore', backup, '--data', dataDir])
    await using restored = await startServer({ clock, dataDir, metricsPort: 0 })
    assert.equal(await overdueHours(restored), 0)

    await succeeds(['config', '--set', 'backupMaxAgeHours=0', '-n', server.nameServerAddress])
    assert.equal(await overdueHours(server), 0)
  })

  it('if one is expected and there has never been one, also after a restart', async () => {
    using directory = new TemporaryDirectory()
    const clock = new VirtualClock()
    const config = { ...SMALL_FILES, backupMaxAgeHours: 26 }
    const options = { clock, config, dataDir: join(directory.path, 'data'), metricsPort: 0 }
    {
      await using server = await startServer(options)
      await using producer = await startProducer(server)
      await producer.send({ topic: 'Orders', body: 'a' })
      await clock.advance(25 * HOUR_MS)
      assert.equal(await overdueHours(server), 0)
    }
    await using server = await startServer(options)
    await clock.advance(3 * HOUR_MS)
    assert.equal(await overdueHours(server), 2)
    assert.match(await doctor(server), /has never been backed up, and its backup is overdue by 2 h/)
    await succeeds(['backup', join(directory.path, 'backup'), '-n', server.nameServerAddress])
    assert.equal(await overdueHours(server), 0)
  })
})
