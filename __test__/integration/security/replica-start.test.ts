/** A replica does not lose its protection with a forgotten flag, while a single server starts as its flags say. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Network } from '../../../ts/cluster/network.js'
import { hasFollowed, hasHadSlave, knownSecurity } from '../../../ts/data-directory/replica.js'
import { type Server, type ServerOptions, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { succeeds } from '../../support/cli.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { SMALL_FILES } from '../../support/servers/retention.js'
import { keyOf } from '../../support/servers/secured-setup.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const AUTH = { auth: { admin: keyOf('root') } }
const ROOT_ENV = { ROCKETMQ_ACCESS_KEY: 'root', ROCKETMQ_SECRET_KEY: keyOf('root').secretKey }
const GROUP = { brokerName: 'orders', innerClientAuthenticationCredentials: JSON.stringify(keyOf('nodes')) }
const MASTER = { ...GROUP, brokerRole: 'ASYNC_MASTER' }
const SLAVE = { ...GROUP, brokerRole: 'SLAVE', brokerId: 1 }
const REFUSAL = /has required users so far: start it with auth \(--auth\)/

const start = (dataDir: string, config: ServerOptions['config'], more: ServerOptions = {}): Promise<Server> =>
  startServer({ dataDir, config: { ...SMALL_FILES, ...config }, ...more })
const run = async (...all: Parameters<typeof start>) => (await start(...all)).shutdown()
const backUp = (server: Server, place: string) => succeeds(['backup', place, '-n', server.nameServerAddress], ROOT_ENV)

/** Gives the record the form in which 0.6.0 leaves that of a server with users. */
function asOfEarlierRelease(dataDir: string): void {
  const path = join(dataDir, 'directory.json')
  const {
    security: _security,
    role: _role,
    ...record
  } = JSON.parse(readFileSync(path, 'utf8')) as Record<string, unknown>
  writeFileSync(path, JSON.stringify({ ...record, ranWith: { users: true, permissions: true, tls: false } }))
}

describe('a start without the users of the last one', () => {
  it('is refused for a master that has had a slave, and for that slave, whatever is left of their settings', async () => {
    using directory = new TemporaryDirectory()
    const [master, slave] = [join(directory.path, 'master'), join(directory.path, 'slave')]
    {
      await using first = await start(master, MASTER, AUTH)
      await using _ = await start(slave, SLAVE, { ...AUTH, nameServers: [first.nameServerAddress] })
      await until('the slave has copied the tables', () => hasHadSlave(master) && hasFollowed(slave))
    }
    for (const dataDir of [master, slave]) {
      for (const config of [MASTER, {}]) await assert.rejects(run(dataDir, config), REFUSAL)
    }
    asOfEarlierRelease(slave)
    await assert.rejects(run(slave, {}), REFUSAL)
    {
      await using secured = await start(master, MASTER, AUTH)
      await backUp(secured, join(directory.path, 'backup'))
    }
    await assert.rejects(run(master, {}), REFUSAL)
    await run(master, MASTER, { allowUnsecured: true })
    await run(master, MASTER)
  })

  it('is refused for a SYNC_MASTER, at its first start as one and after its last', async () => {
    using directory = new TemporaryDirectory()
    const config = { brokerRole: 'SYNC_MASTER' }
    await run(directory.path, {}, AUTH)
    await assert.rejects(run(directory.path, config), REFUSAL)
    await run(directory.path, config, AUTH)
    await assert.rejects(run(directory.path, {}), REFUSAL)
  })

  it('is refused for a node of a cluster that has lost its peers too', async () => {
    using directory = new TemporaryDirectory()
    const network = await Network.open(3, directory.path)
    const options = { ...AUTH, nameServerCredentials: keyOf('nodes') }
    const nodes = await Promise.all(network.nodes.map(node => network.startNode({ ...node, ...options })))
    const { dataDir, brokerAddress, nameServerAddress } = nodes[0]!
    try {
      await succeeds(['ready', brokerAddress, '--wait', '30s', '-n', nameServerAddress], ROOT_ENV)
    } finally {
      await Promise.all(nodes.map(node => node.shutdown()))
      network.close()
    }
    await assert.rejects(run(dataDir, {}), REFUSAL)
    asOfEarlierRelease(dataDir)
    await assert.rejects(run(dataDir, {}), REFUSAL)
  })

  it("is allowed for a single server, also with the role in Apache's sample file and a backup", async () => {
    for (const config of [{}, { brokerRole: 'ASYNC_MASTER' }]) {
      using directory = new TemporaryDirectory()
      const dataDir = join(directory.path, 'data')
      await run(dataDir, config, AUTH)
      await run(dataDir, config)
      {
        await using server = await start(dataDir, config, AUTH)
        await backUp(server, join(directory.path, 'backup'))
      }
      await run(dataDir, config)
      asOfEarlierRelease(dataDir)
      await run(dataDir, config)
    }
  })
})

it('a slave that was kept out is not promoted without the checks of its master', async () => {
  using directory = new TemporaryDirectory()
  const slave = join(directory.path, 'slave')
  {
    await using master = await start(join(directory.path, 'master'), MASTER, AUTH)
    await using _ = await start(slave, SLAVE, { nameServers: [master.nameServerAddress] })
    await until('the slave knows the checks', () => 'authenticationEnabled' in knownSecurity(slave))
  }
  await assert.rejects(run(slave, MASTER), REFUSAL)
  await run(slave, MASTER, AUTH)
})
