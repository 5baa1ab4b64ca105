/** The standby of a secured cluster takes over. */
import assert from 'node:assert/strict'
import { cpSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { readRecord, updateRecord } from '../../../ts/data-directory/record.js'
import { startServer } from '../../../ts/index.js'
import { succeeds } from '../../support/cli.js'
import { keyOf } from '../../support/servers/secured-setup.js'
import { Site } from '../../support/servers/site.js'

const SECURED = {
  groups: 2,
  flags: ['--auth'],
  env: {
    ROCKETMQ_ACCESS_KEY: 'root',
    ROCKETMQ_SECRET_KEY: keyOf('root').secretKey,
    ROCKETMQ_NAMESRV_ACCESS_KEY: 'nodes',
    ROCKETMQ_NAMESRV_SECRET_KEY: keyOf('nodes').secretKey
  },
  client: { credentials: keyOf('root') }
}

describe('the standby of a secured cluster', () => {
  it('serves no group without users after a take-over, with its log elsewhere or without a record', async () => {
    await using first = await (await Site.plan(SECURED)).start()
    await using second = await Site.plan(SECURED)
    const standby = second.nodes[0]!
    await standby.start(first.asStandby)
    await first.ready([standby])
    await standby.stop()
    await first.stop('SIGKILL')
    assert.deepEqual(readRecord(standby.dataDir)!.replicaGroups, ['broker-a', 'broker-b'])

    const earlier = second.path('of-an-earlier-release')
    cpSync(standby.dataDir, earlier, { recursive: true })
    for (const root of [earlier, join(earlier, 'group-b')]) rmSync(join(root, 'directory.json'))
    await moveLog(standby.dataDir, second.path('disk'))

    const peers = second.nodes.map(({ nameServer }) => nameServer)
    const node = { peers, nameServerPort: Number(standby.nameServer.split(':')[1]), replicaGroups: 2 }
    for (const dataDir of [standby.dataDir, earlier]) {
      const { stdout } = await succeeds(['site', 'take-over', dataDir, '--yes', '--force'])
      assert.match(stdout, /--replica-groups 2 --auth/)
      const refusal = /has taken over from a server that required users/
      await assert.rejects(startServer({ ...node, dataDir }), refusal)
      await assert.rejects(startServer({ dataDir: join(dataDir, 'group-b') }), refusal)
    }
    const config = { authenticationEnabled: true, authorizationEnabled: true }
    await assert.rejects(
      startServer({ ...node, dataDir: standby.dataDir, config }),
      /has taken over from a server whose name server required credentials/
    )
  })
})

/** As if the node had run with `storePathCommitLog`. */
async function moveLog(root: string, log: string): Promise<void> {
  renameSync(join(root, 'commitlog'), log)
  await updateRecord(root, { log })
}
