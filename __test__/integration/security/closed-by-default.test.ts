/** Every start beyond loopback here is refused, so nothing listens there. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { type DirectoryRecord, updateRecord } from '../../../ts/data-directory/record.js'
import { Admin, Broker, NameServer, type ServerOptions, startServer } from '../../../ts/index.js'
import { inheritSecurity } from '../../../ts/server/inherited-security.js'
import { mayWeaken } from '../../../ts/server/unsecured.js'
import { ACCESS_DENIED, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { keyOf } from '../../support/servers/secured-setup.js'
import { until } from '../../support/until.js'

allowInFile(ACCESS_DENIED)

/** No machine has this address, so a start that is not refused cannot listen either. */
const host = '192.0.2.1'
const peers = [1, 2, 3].map(port => `${host}:${port}`)
const REFUSAL = /would listen on \S+ without users.*--secure.*--allow-unsecured/
const refused = { code: 'RMQ_CONFIG', message: REFUSAL }

describe('a start beyond loopback without users', () => {
  it('is refused before it writes anything, however it is asked for', async () => {
    using directory = new TemporaryDirectory()
    const dataDir = join(directory.path, 'data')
    const ways: ServerOptions[] = [
      { host },
      { configText: `bindAddress=${host}` },
      { config: { bindAddress: host }, tls: { mode: 'enforcing' } },
      { host, peers, nameServerPort: 1 },
      { host, join: ['127.0.0.1:1'], standby: true },
      { host, join: ['127.0.0.1:1'], peers, port: 1, config: { brokerName: 'set2-a' } }
    ]
    for (const options of ways) await assert.rejects(startServer({ dataDir, ...options }), refused)
    await assert.rejects(Broker.start({ config: { storePathRootDir: dataDir, bindAddress: host } }), refused)
    await assert.rejects(NameServer.start({ host, dataDir }), refused)
    await assert.rejects(NameServer.start({ host, dataDir, peers, port: 1 }), refused)
    for (const command of ['broker', 'namesrv'])
      await cli(command, '--host', host, '--data', dataDir).failsWith(REFUSAL)
    assert.ok(!existsSync(dataDir))
  })

  it('names a remedy that works with external name servers', async () => {
    const options = { host, nameServers: ['127.0.0.1:1'], nameServerCredentials: keyOf('nodes') }
    await assert.rejects(startServer(options), /could use it; pass --auth with an administrator.*--allow-unsecured/)
    const config = { enableControllerMode: true, controllerAddr: '127.0.0.1:1' }
    await assert.rejects(startServer({ ...options, config }), /with --peers or --join, .*without them, pass --auth/)
  })

  it('is refused for a node whose broker has users, but whose name server and controller have none', async () => {
    const start = startServer({ host, peers, nameServerPort: 1, config: { authenticationEnabled: true } })
    await assert.rejects(start, /the name server would listen .*ROCKETMQ_NAMESRV_ACCESS_KEY/)
  })

  it('names the lost flag of a node that has had users', async () => {
    using directory = new TemporaryDirectory()
    await updateRecord(directory.path, { role: 'replica', security: { authenticationEnabled: 'true' } })
    await assert.rejects(startServer({ host, dataDir: directory.path }), /has required users so far.*--auth/)
  })
})

describe('allowUnsecured beyond loopback', () => {
  const OPEN = `bindAddress=${host}\nallowUnsecured=true\n`
  const TLS = { 'tls.server.mode': 'enforcing' }
  const USERS = { authenticationEnabled: 'true' }

  async function weakens(record: Partial<DirectoryRecord>, conf: string, clusterChecks = ''): Promise<boolean> {
    using directory = new TemporaryDirectory()
    await updateRecord(directory.path, record)
    mkdirSync(join(directory.path, 'config'))
    writeFileSync(join(directory.path, 'config/clusterState.json'), JSON.stringify({ checks: clusterChecks }))
    return mayWeaken(directory.path, OPEN + conf)
  }

  for (const part of ['gateway', 'console']) {
    it(`in broker.conf also opens the broker's ${part}`, async () => {
      using directory = new TemporaryDirectory()
      const conf = join(directory.path, 'broker.conf')
      const flags = ['--port', '0', '--name-server-port', '0', '--data', join(directory.path, 'data'), '-c', conf]
      const start = () => cli('broker', ...flags, `--${part}-host`, host)
      writeFileSync(conf, 'allowUnsecured=false\n')
      await start().failsWith(new RegExp(`the ${part} would listen`))
      writeFileSync(conf, 'allowUnsecured=true\n')
      await start().failsWith(/cannot listen/)
    })
  }

  it('does not let a node that was open forget its TLS', async () => {
    using directory = new TemporaryDirectory()
    await updateRecord(directory.path, { role: 'replica', security: TLS })
    const start = startServer({ host, dataDir: directory.path, allowUnsecured: true })
    await assert.rejects(start, /has required TLS so far.*--tls-mode permissive/)
  })

  it('leaves a restored directory without users what it inherits', async () => {
    using directory = new TemporaryDirectory()
    await updateRecord(directory.path, { madeBy: 'restore', inherits: { 'tls.protocols': 'TLSv1.3' } })
    assert.match(inheritSecurity(directory.path, OPEN).defaults, /tls\.protocols=TLSv1\.3/)
  })

  it('does not let an open or empty node into a secured cluster', async () => {
    assert.equal(await weakens({}, ''), false)
    assert.equal(await weakens({ security: {} }, '', 'users,permissions'), false)
  })

  it('does not let a node drop its users if it is there for the name server', async () => {
    assert.equal(await weakens({ security: USERS }, 'enableControllerMode=true\ncontrollerAddr=127.0.0.1:1'), false)
  })

  it('opens a node that has had users, and drops what is turned off by name', async () => {
    assert.equal(await weakens({ security: { ...USERS, ...TLS } }, ''), true)
    assert.equal(await weakens({ inherits: USERS, security: {} }, ''), true)
    assert.equal(await weakens({ security: TLS }, 'tls.server.mode=permissive'), true)
    assert.equal(await weakens({ security: {} }, 'authenticationEnabled=false', 'users'), true)
  })
})

describe('the name server of a broker with users', () => {
  const auth = { admin: keyOf('root') }

  it('registers only brokers with credentials, even with allowUnsecured', async () => {
    const shared = { innerClientAuthenticationCredentials: JSON.stringify(keyOf('nodes')) }
    for (const config of [{}, shared]) {
      const events: string[] = []
      const onEvent = (line: string): void => void events.push(line)
      await using server = await startServer({
        auth,
        allowUnsecured: true,
        onEvent,
        config: { ...config, brokerName: 'own' }
      })
      const nameServers = [server.nameServerAddress]
      await using _ = await startServer({ nameServers, config: { brokerName: 'stranger' } })
      await using replica = await startServer({ nameServers, config: { ...shared, brokerName: 'replica' } })
      await until('the refusal is logged', () => events.some(line => line.includes('refused REGISTER_BROKER')))
      await using admin = new Admin({ namesrvAddr: nameServers, credentials: auth.admin })
      await admin.start()
      const names = (await admin.brokers.list()).map(({ brokerName }) => brokerName)
      assert.deepEqual(names.toSorted(), config === shared ? ['own', replica.brokers[0]!.brokerName] : ['own'])
    }
  })

  it('names the step for further brokers once, at the start that closes it', async () => {
    using directory = new TemporaryDirectory()
    await updateRecord(directory.path, { security: { authenticationEnabled: 'true' } })
    for (const expected of [true, false]) {
      await using server = await startServer({ auth, dataDir: directory.path })
      assert.equal(/other brokers.*ROCKETMQ_NAMESRV_ACCESS_KEY/.test(server.warnings.join()), expected)
    }
  })
})
