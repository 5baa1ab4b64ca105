/** The standby of a secured cluster takes over. */
import assert from 'node:assert/strict'
import { cpSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { readRecord, updateRecord } from '../../../ts/data-directory/record.js'
import { knownSecurity } from '../../../ts/data-directory/replica.js'
import { startServer } from '../../../ts/index.js'
import { ACCESS_DENIED, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { succeeds } from '../../support/cli.js'
import { keyOf } from '../../support/servers/secured-setup.js'
import { Site } from '../../support/servers/site.js'
import { tlsFixture } from '../../support/tls.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, ACCESS_DENIED)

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

const stateFile = (dataDir: string) => join(dataDir, 'config', 'clusterState.json')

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

  it('inherits the checks of its cluster, if it was kept out for lacking them', async () => {
    await using first = await (await Site.plan({ ...SECURED, groups: 1 })).start()
    await using second = await Site.plan({ env: SECURED.env })
    const standby = second.nodes[0]!
    const { dataDir } = standby
    // A cluster does not begin to count as secured while an open node runs in it.
    await until('the cluster counts as secured', () =>
      first.nodes.every(node => readFileSync(stateFile(node.dataDir), 'utf8').includes('users,permissions'))
    )
    await standby.start([...first.asStandby, '--allow-unsecured'])
    await first.ready([standby])
    await standby.stop()
    await standby.start(first.asStandby)
    await until('it knows the checks', () => 'authenticationEnabled' in knownSecurity(dataDir))
    await standby.stop()
    await first.stop('SIGKILL')
    rmSync(join(dataDir, 'config', 'users.json'), { force: true })

    // As if the cluster had required client certificates too.
    const copy = second.path('copy')
    cpSync(dataDir, copy, { recursive: true })
    const state = stateFile(copy)
    writeFileSync(state, readFileSync(state, 'utf8').replace('users,permissions', '$&,tls,clientCertificates'))

    const { stdout, stderr } = await succeeds(['site', 'take-over', dataDir, '--yes', '--force'])
    assert.match(stdout, /--auth --peers/)
    assert.match(stderr, /has not copied its cluster's users/)
    await assert.rejects(startServer({ dataDir }), /has taken over from a server that required users/)

    const ofCopy = await succeeds(['site', 'take-over', copy, '--yes', '--force'])
    assert.match(ofCopy.stdout, /--auth --tls-mode enforcing --tls-ca <file>/)
    const options = { dataDir: copy, auth: { admin: keyOf('root') }, tls: { mode: 'enforcing' } } as const
    await assert.rejects(startServer(options), /required client certificates: start it with tls.ca/)
    await (await startServer({ ...options, tls: { ...options.tls, ca: tlsFixture('ca.pem') } })).shutdown()
  })
})

/** As if the node had run with `storePathCommitLog`. */
async function moveLog(root: string, log: string): Promise<void> {
  renameSync(join(root, 'commitlog'), log)
  await updateRecord(root, { log })
}
