/** Where the settings of a node come from, and which source wins. */
import assert from 'node:assert/strict'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { parseProperties } from '../../../ts/admin/requests/properties.js'
import { reservePorts } from '../../../ts/cluster/ports.js'
import { RESTORED_SETTINGS } from '../../../ts/data-directory/files.js'
import { type ServerOptions, startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { request } from '../../support/servers/replica-groups.js'

const SMALL_FILES =
  'mappedFileSizeCommitLog=8388608\nmaxHashSlotNum=100\nmaxIndexNum=1000\ntimerWheelFileEnable=false\n'

/** The directory and the ports of one node. Its peers never run. */
async function planNode(restored = '') {
  const directory = new TemporaryDirectory()
  writeFileSync(join(directory.path, RESTORED_SETTINGS), SMALL_FILES + restored)
  const reservation = await reservePorts(2)
  const { first } = reservation
  const peers = [1, 7, 8].map(offset => `127.0.0.1:${first + offset}`)
  return {
    dataDir: directory.path,
    first,
    peers,
    asPeer: { dataDir: directory.path, peers, nameServerPort: first + 1 } satisfies ServerOptions,
    [Symbol.dispose]: (): void => {
      reservation.close()
      directory[Symbol.dispose]()
    }
  }
}

async function assertSettings(broker: string, expected: Record<string, string | number | boolean>): Promise<void> {
  const all = parseProperties(await request(broker, RequestCode.GET_BROKER_CONFIG, {}))
  for (const [key, value] of Object.entries(expected)) assert.equal(all[key], String(value), key)
}

describe('the settings of a server', () => {
  it('are those of a backup, then of the file, then of the options, and then of config', async () => {
    using node = await planNode('defaultTopicQueueNums=3\nfileReservedTime=3\n')
    await using server = await startServer({
      dataDir: node.dataDir,
      configText: 'fileReservedTime=4\nbrokerIP1=file.invalid\noutsideAddress=file.invalid\nnamesrvAddr=\n',
      advertise: 'localhost',
      outsideAddress: 'option.invalid',
      config: { outsideAddress: 'config.invalid' }
    })
    await assertSettings(server.brokerAddress, {
      defaultTopicQueueNums: 3,
      fileReservedTime: 4,
      brokerIP1: 'localhost',
      outsideAddress: 'config.invalid',
      namesrvAddr: server.nameServerAddress,
      minInSyncReplicas: 1,
      enableControllerMode: false
    })
  })

  it('wait for the disk while it has the only copy in a lasting directory', async () => {
    const cases: [ServerOptions, isLasting: boolean, string][] = [
      [{}, true, 'SYNC_FLUSH'],
      [{}, false, 'ASYNC_FLUSH'],
      [{ config: { flushDiskType: 'ASYNC_FLUSH' } }, true, 'ASYNC_FLUSH'],
      [{ config: { brokerRole: 'ASYNC_MASTER', haListenPort: 0 } }, true, 'SYNC_FLUSH'],
      [{ config: { brokerRole: 'SYNC_MASTER', haListenPort: 0 } }, true, 'ASYNC_FLUSH']
    ]
    for (const [options, isLasting, flushDiskType] of cases) {
      using node = await planNode()
      await using server = await startServer({ ...options, ...(isLasting && { dataDir: node.dataDir }) })
      await assertSettings(server.brokerAddress, { flushDiskType })
    }
    using node = await planNode()
    await using peer = await startServer(node.asPeer)
    await assertSettings(peer.brokerAddress, { flushDiskType: 'ASYNC_FLUSH' })
  })

  it('have the defaults of failover with peers, which win only over those of a backup', async () => {
    using node = await planNode('brokerName=orders\ncheckSyncStateSetPeriod=9000\n')
    await using server = await startServer({
      ...node.asPeer,
      configText: 'haMaxTimeSlaveNotCatchup=7000\nbrokerHeartbeatInterval=300\n',
      config: { brokerHeartbeatInterval: 400 }
    })
    await assertSettings(server.brokerAddress, {
      brokerName: 'orders',
      bindAddress: '127.0.0.1',
      brokerIP1: '127.0.0.1',
      allAckInSyncStateSet: true,
      minInSyncReplicas: 2,
      controllerHeartBeatTimeoutMills: 1_500,
      syncBrokerMetadataPeriod: 1_000,
      checkSyncStateSetPeriod: 250,
      haMaxTimeSlaveNotCatchup: 7_000,
      brokerHeartbeatInterval: 400
    })
  })

  it('cannot take a node away from its controllers, and only config changes its name servers', async () => {
    using node = await planNode()
    const [all, own] = [node.peers.join(';'), node.peers[0]!]
    const configText = `enableControllerMode=false\ncontrollerAddr=${own}\nnamesrvAddr=${own}\n`
    {
      await using server = await startServer({ ...node.asPeer, configText })
      const expected = { brokerName: 'broker-a', enableControllerMode: true, controllerAddr: all, namesrvAddr: all }
      await assertSettings(server.brokerAddress, expected)
      assert.equal(server.nameServerAddress, all)
      assert.ok(existsSync(join(node.dataDir, 'namesrv', 'controller')))
    }
    const config = { enableControllerMode: false, controllerAddr: own, namesrvAddr: own }
    await using server = await startServer({ ...node.asPeer, config })
    await assertSettings(server.brokerAddress, { enableControllerMode: true, controllerAddr: all, namesrvAddr: own })
  })

  it('cannot make a standby a member of the in-sync set', async () => {
    using node = await planNode()
    const { dataDir, peers } = node
    await using server = await startServer({ dataDir, join: peers, standby: true, config: { asyncLearner: false } })
    await assertSettings(server.brokerAddress, { asyncLearner: true, controllerAddr: peers.join(';') })
    assert.equal(server.hasNameServer, false)
  })

  it('give a further replica group its own name, ports, directory and log', async () => {
    using node = await planNode()
    using disk = new TemporaryDirectory()
    const [port, grpcPort] = [node.first + 4, node.first + 6]
    const log = join(disk.path, 'log')
    await using server = await startServer({
      ...node.asPeer,
      replicaGroups: 2,
      port,
      grpcPort,
      outsideAddress: '[2001:db8::1]:30911',
      config: { brokerName: 'orders', storePathCommitLog: `${log}/` }
    })
    assert.deepEqual(server.brokers[1], {
      brokerName: 'orders-b',
      address: `127.0.0.1:${port + 10}`,
      grpcAddress: `127.0.0.1:${grpcPort + 10}`,
      outsideAddress: '[2001:db8::1]:30921',
      dataDir: join(node.dataDir, 'group-b')
    })
    await assertSettings(server.brokers[1]!.address, { storePathCommitLog: `${log}-b`, maxIndexNum: 1_000 })
  })

  it('are refused if the ports of the last replica group do not fit', async () => {
    using node = await planNode()
    await assert.rejects(startServer({ ...node.asPeer, replicaGroups: 2, outsideAddress: 'mq.invalid:65530' }), {
      name: 'ConfigError',
      message: 'the outside port 65530 is too high for 2 replica groups, whose ports are 10 apart: choose a lower one'
    })
  })
})
