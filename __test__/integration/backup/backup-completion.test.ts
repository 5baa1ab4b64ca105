/** A backup reports its time when its files are stored, which may be long after it has read the master. */
import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { Repository } from '../../../ts/backup/repository.js'
import { type Admin, startCluster } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { cli, succeeds } from '../../support/cli.js'
import { sendTexts, startAdmin } from '../../support/clients/clients.js'
import { freePorts } from '../../support/ports.js'
import { makeMaster } from '../../support/servers/masters.js'
import { SMALL_FILES, createTopic } from '../../support/servers/retention.js'
import { open, paths, restoredBodies } from '../helpers/backups.js'

allowInFile(OUTAGE)

const topic = 'Orders'

/** Lets something happen between the last request of the next backup for a page, and its report. */
function beforeReport(t: TestContext, happen: () => Promise<void>): void {
  const addSnapshot = Repository.prototype.addSnapshot
  const delayed: typeof addSnapshot = async function (this: Repository, ...given) {
    await happen()
    return addSnapshot.apply(this, given)
  }
  t.mock.method(Repository.prototype, 'addSnapshot', delayed, { times: 1 })
}

async function lastBackupAt(admin: Admin, address: string): Promise<number> {
  return Number((await admin.brokers.runtime(address)).lastBackupTimestamp)
}

describe('the time of a backup', () => {
  it('reaches the next master, if the role moves while the files are stored', async t => {
    using at = paths()
    await using cluster = await startCluster()
    await using admin = await startAdmin(cluster)
    const first = await cluster.master()
    const next = cluster.nodes.find(node => node !== first)!
    beforeReport(t, () => makeMaster(cluster, admin, next))
    const beforeMs = Date.now()
    const { stderr } = await succeeds(['backup', at.backup, '-n', cluster.nameServerAddress])
    assert.doesNotMatch(stderr, /its time/)
    assert.ok((await lastBackupAt(admin, next.brokerAddress)) >= beforeMs)
  })

  it('is refused by a broker that was emptied meanwhile, which would otherwise pass for a restored one', async t => {
    using at = paths()
    const options = { config: SMALL_FILES, ...(await freePorts()) }
    await using servers = new AsyncDisposableStack()
    let source = servers.use(await open(options))
    await createTopic(source.admin, topic)
    await sendTexts(source.producer, topic, ['a'])
    beforeReport(t, async () => {
      await source[Symbol.asyncDispose]()
      source = servers.use(await open(options))
    })
    const { stderr } = await source.backUp(at.backup)
    await source.backUp(at.backup)
    const refused = cli('restore', at.backup, '--data', at.data)
    assert.equal(await refused.exited(), 1)
    assert.match(refused.stderr, /several stores/)
    assert.deepEqual(await restoredBodies(at.backup, topic, '--snapshot', '1'), ['a'])
    assert.match(stderr, /may not have recorded its time.* has another store/)
  })
})
