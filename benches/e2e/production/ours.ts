/** Three nodes as docs/operate/cluster.md secures them. */
import { Site } from '../../../__test__/support/servers/site.js'
import { tlsFixture } from '../../../__test__/support/tls.js'
import { Load } from '../load.js'
import { REAL_TOPIC } from '../real/rows.js'
import { ADMIN, type Cluster, type Flush, USER_KEYS, setUp } from './cluster.js'

const ENV = {
  ROCKETMQ_ACCESS_KEY: ADMIN.accessKey,
  ROCKETMQ_SECRET_KEY: ADMIN.secretKey,
  ROCKETMQ_NAMESRV_ACCESS_KEY: 'nodes',
  ROCKETMQ_NAMESRV_SECRET_KEY: 'nodes-secret'
}
const SECURITY = [
  '--auth',
  '--tls-mode=enforcing',
  `--tls-cert=${tlsFixture('server.pem')}`,
  `--tls-key=${tlsFixture('server.key')}`,
  `--name-server-ca=${tlsFixture('ca.pem')}`
]

export async function startOurs(flushDiskType: Flush, owned: AsyncDisposable[]): Promise<Cluster> {
  const site = await Site.plan({
    baseSettings: { flushDiskType },
    flags: SECURITY,
    env: ENV,
    client: { credentials: ADMIN, tls: { rejectUnauthorized: false } }
  })
  owned.push(site)
  await site.spawn().master()
  const nameServer = site.nameServerAddress
  await setUp(nameServer)
  return {
    pids: site.nodes.map(({ pid }) => pid),
    load: () => Load.start('ours', nameServer, REAL_TOPIC, 1, USER_KEYS)
  }
}
