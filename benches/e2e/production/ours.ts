/** Three nodes as docs/operate/cluster.md secures them. */
import { join } from 'node:path'
import { OwnedProcess, TemporaryDirectory } from '../../../__test__/support/owned.js'
import { freePorts } from '../../../__test__/support/ports.js'
import { repositoryRoot } from '../../../__test__/support/repository.js'
import { writeProperties } from '../../../__test__/support/servers/server-process.js'
import { tlsFixture } from '../../../__test__/support/tls.js'
import { until } from '../../../__test__/support/until.js'
import { Admin } from '../../../ts/index.js'
import { connectionOf } from '../connection.js'
import { Load } from '../load.js'
import { REAL_TOPIC } from '../real/rows.js'
import { ADMIN, type Cluster, type Flush, NODES, USER_KEYS, setUp } from './cluster.js'

const CLI = join(repositoryRoot(), 'dist', 'cli', 'main.js')
const ENV = {
  ...process.env,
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
  const home = new TemporaryDirectory()
  owned.push({ [Symbol.asyncDispose]: async () => home[Symbol.dispose]() })
  const config = writeProperties(join(home.path, 'broker.conf'), { flushDiskType })
  const ports = await Promise.all(Array.from({ length: NODES }, freePorts))
  const peers = ports.map(({ nameServerPort }) => `127.0.0.1:${nameServerPort}`)
  const nodes = ports.map(({ port, nameServerPort }, index) => {
    const own = [`--port=${port}`, `--name-server-port=${nameServerPort}`, `--data=${join(home.path, String(index))}`]
    const flags = [...own, `--peers=${peers.join()}`, '-c', config, ...SECURITY]
    return new OwnedProcess(process.execPath, [CLI, 'broker', ...flags], { env: ENV })
  })
  owned.push(...nodes.map(node => ({ [Symbol.asyncDispose]: () => node.kill() })))
  const nameServer = peers.join(';')
  await untilInSync(nameServer).catch((cause: unknown) => {
    throw new Error(`our cluster does not start:\n${nodes.map(node => node.output).join('---\n')}`, { cause })
  })
  await setUp(nameServer)
  return { pids: nodes.map(({ pid }) => pid), load: () => Load.start('ours', nameServer, REAL_TOPIC, 1, USER_KEYS) }
}

async function untilInSync(nameServer: string): Promise<void> {
  await using admin = new Admin({ ...connectionOf(nameServer, ADMIN), onError: () => undefined })
  await admin.start()
  await until('all replicas are in sync', async () => {
    const [group] = await admin.replicas.list()
    return group?.replicas.filter(replica => replica.inSync).length === NODES
  })
}
