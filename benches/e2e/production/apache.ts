/** Three replicas of Apache's broker under its controller, which runs in the one name server. */
import { ApacheBroker, ApacheNameServer } from '../../../__test__/interop/helpers/apache-server.js'
import { tlsFlags } from '../../../__test__/interop/helpers/secured-flags.js'
import { brokerRegistered, rawCommand } from '../../../__test__/support/clients/raw-command.js'
import { TemporaryDirectory } from '../../../__test__/support/owned.js'
import { freePort } from '../../../__test__/support/ports.js'
import { until } from '../../../__test__/support/until.js'
import { Load } from '../load.js'
import { REAL_TOPIC } from '../real/rows.js'
import { APACHE_BROKER_HEAP, aclWith, untilRouted } from '../servers.js'
import { ADMIN, type Cluster, type Flush, NODES, USER_KEYS, setUp } from './cluster.js'

const GET_REPLICA_INFO = 1004
const NAMES = { clusterName: 'DefaultCluster', brokerName: 'broker-apache' }
const REPLICA = {
  enableControllerMode: true,
  brokerRole: 'SLAVE',
  brokerId: -1,
  allAckInSyncStateSet: true,
  minInSyncReplicas: 2,
  // Six JVMs share the cores. A heartbeat that is late because of that must not cause an election.
  controllerHeartBeatTimeoutMills: 120_000
}
/** By default a pull returns 32 messages, and a frame to a slave has 32 KiB. These are the sizes that our broker uses. */
const TUNED = {
  maxTransferCountOnMessageInMemory: 512,
  maxTransferBytesOnMessageInMemory: 1024 * 1024,
  haTransferBatchSize: 512 * 1024
}

export async function startApaches(flushDiskType: Flush, owned: AsyncDisposable[]): Promise<Cluster> {
  const home = new TemporaryDirectory()
  owned.push({ [Symbol.asyncDispose]: async () => home[Symbol.dispose]() })
  const flags = tlsFlags(home, { mode: 'permissive', clientAuth: false })
  const controllerPort = await freePort()
  const nameServer = await ApacheNameServer.start(flags, undefined, {
    enableControllerInNamesrv: true,
    controllerDLegerGroup: 'controllers',
    controllerDLegerPeers: `n0-127.0.0.1:${controllerPort}`,
    controllerDLegerSelfId: 'n0'
  })
  owned.push(nameServer)
  const options = {
    nameServerPort: nameServer.port,
    heap: [...APACHE_BROKER_HEAP, ...flags.filter(flag => flag.startsWith('-Dtls.'))],
    benchmark: true,
    properties: {
      ...REPLICA,
      ...TUNED,
      ...aclWith(ADMIN),
      flushDiskType,
      controllerAddr: `127.0.0.1:${controllerPort}`
    }
  }
  const brokers = await Promise.all(Array.from({ length: NODES }, () => ApacheBroker.launch(options)))
  owned.push(...brokers)
  const isInSync = async () => {
    const { body } = await rawCommand(controllerPort, GET_REPLICA_INFO, NAMES)
    return JSON.parse(String(body)).syncStateSet.length === NODES && brokerRegistered(nameServer.port)
  }
  await until("Apache's replicas are in sync", isInSync, { everyMs: 500, timeoutMs: 180_000 })
  await setUp(nameServer.address)
  await untilRouted({ nameServerPort: nameServer.port }, REAL_TOPIC)
  return {
    pids: [nameServer, ...brokers].map(({ process }) => process.pid),
    load: () => Load.start('apache', nameServer.address, REAL_TOPIC, 1, USER_KEYS)
  }
}
