/** What a restore makes of a secured server is protected as the original was. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { cpSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Catalog } from '../../../ts/backup/catalog.js'
import { openRepository } from '../../../ts/backup/open.js'
import { Admin, type AdminOptions, type ServerOptions, startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { ACCESS_DENIED, allowInFile } from '../../support/background-errors.js'
import { Cli, succeeds } from '../../support/cli.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { SMALL_FILES } from '../../support/servers/retention.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'
import { tlsFixture } from '../../support/tls.js'
import { until } from '../../support/until.js'

allowInFile(ACCESS_DENIED)

const ROOT_ENV = { ROCKETMQ_ACCESS_KEY: 'root', ROCKETMQ_SECRET_KEY: keyOf('root').secretKey }
const STRANGER = { tls: { rejectUnauthorized: false } }
const ENFORCING = { mode: 'enforcing' } as const

function paths() {
  const directory = new TemporaryDirectory()
  const at = (name: string): string => join(directory.path, name)
  return {
    data: at('data'),
    restored: at('restored'),
    backup: at('backup'),
    tls: at('tls'),
    [Symbol.dispose]: () => directory[Symbol.dispose]()
  }
}

const broker = (data: string, ...flags: string[]): Cli =>
  new Cli(['broker', '--port', '0', '--name-server-port', '0', '--data', data, ...flags])

const start = (options: ServerOptions) => startServer({ config: SMALL_FILES, ...options })
/** For a start that should be refused. */
const tryStart = (options: ServerOptions) => start(options).then(server => server.shutdown())

async function changeNameServer(namesrvAddr: string, options: Partial<AdminOptions>): Promise<void> {
  await using admin = new Admin({ namesrvAddr, ...options })
  await admin.start()
  await admin.nameServers.setValue('ORDER_TOPIC_CONFIG', 'Orders', 'other:1')
}

function clientEnv(data: string): Record<string, string> {
  const lines = readFileSync(join(data, 'security', 'client.env'), 'utf8').matchAll(/^export (\w+)='(.*)'$/gm)
  return Object.fromEntries([...lines].map(([, name, value]) => [name!, value!]))
}

describe('a server that --secure has set up', () => {
  it('has the host that it advertises in its certificate', async () => {
    using at = paths()
    writeFileSync(at.tls, 'brokerIP1=mq.example\n')
    await using server = broker(at.data, '--secure', '-c', at.tls)
    await server.untilServing()
    const certificate = new X509Certificate(readFileSync(join(at.data, 'security', 'server.pem')))
    assert.equal(certificate.checkHost('mq.example'), 'mq.example')
  })

  it('comes back with its certificate and a closed name server, unless it is opened on purpose', async () => {
    using at = paths()
    {
      await using original = broker(at.data, '--secure')
      await original.untilServing()
      await succeeds(['backup', at.backup], clientEnv(at.data))
    }
    const { stderr } = await succeeds(['restore', at.backup, '--data', at.restored])
    assert.doesNotMatch(stderr, /not in the backup|earlier release/)
    if (process.platform !== 'win32') assert.equal(statSync(join(at.restored, 'security/server.key')).mode & 0o077, 0)
    {
      await using restored = broker(at.restored)
      const { nameServer } = await restored.untilServing()
      await succeeds(['send', '-t', 'Orders', 'hello'], { ...clientEnv(at.data), NAMESRV_ADDR: nameServer })
      await assert.rejects(changeNameServer(nameServer, STRANGER), /requires credentials/)
    }
    await using opened = broker(at.restored, '--allow-unsecured')
    await succeeds(['send', '-t', 'Orders', 'hello', '-n', (await opened.untilServing()).nameServer])
  })

  it('gets a new administrator from --secure only if the generated one no longer works', async () => {
    using at = paths()
    {
      await using original = broker(at.data, '--secure')
      await original.untilServing()
      const env = clientEnv(at.data)
      await succeeds(['backup', at.backup], env)
      const { stdout } = await succeeds(['users', 'update', 'admin', '--generate-password'], env)
      await succeeds(['backup', at.backup], { ...env, ROCKETMQ_SECRET_KEY: stdout.trim().split(/\s+/).at(-1)! })
    }
    async function administratorOf(data: string): Promise<string | undefined> {
      await using restored = broker(data, '--secure')
      await restored.untilServing()
      await succeeds(['users', 'ls'], { ...clientEnv(data), ROCKETMQ_TLS_CA: clientEnv(at.data)['ROCKETMQ_TLS_CA']! })
      return clientEnv(data)['ROCKETMQ_ACCESS_KEY']
    }
    const unchanged = `${at.restored}-unchanged`
    await succeeds(['restore', at.backup, '--snapshot', '1', '--data', unchanged])
    assert.equal(await administratorOf(unchanged), 'admin')
    await succeeds(['restore', at.backup, '--data', at.restored])
    assert.deepEqual([await administratorOf(at.restored), await administratorOf(at.restored)], ['admin2', 'admin2'])
  })

  it("keeps the operator's certificate in place of the generated one, and leaves its key out of the backup", async () => {
    using at = paths()
    const trusting = (nameServer: string) => ({
      ...clientEnv(at.data),
      NAMESRV_ADDR: nameServer,
      ROCKETMQ_TLS_CA: tlsFixture('ca.pem')
    })
    const [cert, key] = [tlsFixture('server.pem'), tlsFixture('server.key')]
    await using original = broker(at.data, '--secure', '--tls-cert', cert, '--tls-key', key)
    await succeeds(['backup', at.backup], trusting((await original.untilServing()).nameServer))
    await succeeds(['restore', at.backup, '--data', at.restored])
    assert.notEqual(readFileSync(join(at.restored, 'security', 'server.key'), 'utf8'), readFileSync(key, 'utf8'))
    await using restored = broker(at.restored)
    await succeeds(['send', '-t', 'Orders', 'hello'], trusting((await restored.untilServing()).nameServer))
  })
})

describe('the generated keys', () => {
  it('go only to a super user, and encrypted', async () => {
    using at = paths()
    const request = { fields: { part: 'keys', snapshot: 'one', from: 0 } }
    async function readKeys(namesrvAddr: string, options: Partial<AdminOptions>): Promise<Buffer> {
      await using admin = new Admin({ namesrvAddr, ...options })
      await admin.start()
      const [master] = await admin.requests.chosen({})
      return (await admin.requests.invoke(master!.address, RequestCode.READ_BACKUP, request, {})).body
    }
    await using secured = await setUpSecured([])
    await secured.addUser('ops', 'Allow All Cluster:*', 'Allow All Topic:*')
    await assert.rejects(readKeys(secured.namesrvAddr, { credentials: keyOf('ops') }), /only a super user/)

    cpSync(tlsFixture('server.key'), join(at.data, 'security', 'server.key'))
    {
      await using server = await start({ dataDir: at.data, auth: { admin: keyOf('root') } })
      const sealed = await readKeys(server.nameServerAddress, { credentials: keyOf('root') })
      assert.ok(sealed.length > statSync(tlsFixture('server.key')).size && !sealed.includes('PRIVATE KEY'))
    }
    await using open = await start({ dataDir: at.data })
    await assert.rejects(readKeys(open.nameServerAddress, {}), /only a super user may copy the users and keys/)
  })
})

describe('a restored server', () => {
  it('requires client certificates as the original did, or names the file that it lacks', async () => {
    using at = paths()
    const file = (name: string): string => join(at.tls, name)
    for (const name of ['server.pem', 'server.key', 'ca.pem']) cpSync(tlsFixture(name), file(name))
    const client = { ca: tlsFixture('ca.pem'), cert: tlsFixture('client.pem'), key: tlsFixture('client.key') }
    {
      const tls = { ...ENFORCING, cert: file('server.pem'), key: file('server.key'), ca: file('ca.pem') }
      await using original = await start({ tls })
      const env = { ROCKETMQ_TLS_CA: client.ca, ROCKETMQ_TLS_CERT: client.cert, ROCKETMQ_TLS_KEY: client.key }
      await succeeds(['backup', at.backup, '-n', original.nameServerAddress], env)
    }
    renameSync(file('ca.pem'), file('moved.pem'))
    const { stderr } = await succeeds(['restore', at.backup, '--data', at.data])
    assert.match(stderr.replaceAll(/\s+/g, ' '), /ca\.pem is not in the backup/)
    const dataDir = at.data
    await assert.rejects(tryStart({ dataDir, tls: ENFORCING }), /needs .*ca\.pem, which .* lacks.*--tls-ca/)
    await tryStart({ dataDir, tls: { ...ENFORCING, ca: file('moved.pem') } })

    renameSync(file('moved.pem'), file('ca.pem'))
    renameSync(at.tls, `${at.tls}-away`)
    await using refused = broker(dataDir, '--tls-mode', 'enforcing')
    await until('the refusal', () => refused.stderr.includes('on purpose'))
    assert.match(refused.stderr, /start it with tls.cert, tls.key, tls.ca \(--tls-cert --tls-key --tls-ca\)/)
    renameSync(`${at.tls}-away`, at.tls)
    const refusal = /required client certificates/
    await assert.rejects(tryStart({ dataDir, tls: { ...ENFORCING, clientAuth: 'none' } }), refusal)
    writeFileSync(file('tls.properties'), 'tls.server.mode=enforcing\n')
    await assert.rejects(tryStart({ dataDir, tls: { configFile: file('tls.properties') } }), refusal)
    await using restored = await start({ dataDir, tls: ENFORCING })
    await changeNameServer(restored.nameServerAddress, { tls: client })
    await assert.rejects(changeNameServer(restored.nameServerAddress, STRANGER), /certificate/i)
  })

  it("closes its name server without the original's credentials, which a cluster has to be given", async () => {
    using at = paths()
    const nodes = keyOf('nodes')
    {
      await using original = await start({ auth: { admin: keyOf('root') }, nameServerCredentials: nodes })
      await succeeds(['backup', at.backup, '-n', original.nameServerAddress], ROOT_ENV)
    }
    await succeeds(['restore', at.backup, '--data', at.data])
    assert.ok(!readFileSync(join(at.data, 'directory.json'), 'utf8').includes(nodes.secretKey))
    const config = { authenticationEnabled: true, authorizationEnabled: true }
    const peers = ['127.0.0.1:1', '127.0.0.1:2', '127.0.0.1:3']
    await assert.rejects(
      tryStart({ dataDir: at.data, peers, nameServerPort: 1, config }),
      /name server required credentials.*ROCKETMQ_NAMESRV_ACCESS_KEY/
    )
    await using restored = await start({ dataDir: at.data, auth: {} })
    await assert.rejects(changeNameServer(restored.nameServerAddress, {}), /requires credentials/)
    await changeNameServer(restored.nameServerAddress, { credentials: keyOf('root') })
  })

  it('keeps its name server closed with allowUnsecured while it has users, and warns otherwise', async () => {
    using at = paths()
    {
      await using original = await start({ auth: { admin: keyOf('root') }, nameServerCredentials: keyOf('nodes') })
      await succeeds(['backup', at.backup, '-n', original.nameServerAddress], ROOT_ENV)
    }
    await succeeds(['restore', at.backup, '--data', at.data])
    const { requires } = JSON.parse(readFileSync(join(at.data, 'directory.json'), 'utf8')) as { requires: object }
    assert.deepEqual(requires, { users: true, permissions: true, tls: false }, 'for a start of 0.6.0')
    {
      await using withUsers = await start({ dataDir: at.data, auth: {}, allowUnsecured: true })
      await assert.rejects(changeNameServer(withUsers.nameServerAddress, {}), /requires credentials/)
    }
    await using open = await start({ dataDir: at.data, allowUnsecured: true })
    assert.match(open.warnings.join('\n'), /name server required credentials, and anybody can now change/)
    await changeNameServer(open.nameServerAddress, {})
  })

  it('keeps a name that it was given after the restore', async () => {
    using at = paths()
    {
      await using original = await start({ config: { ...SMALL_FILES, brokerName: 'one' } })
      await succeeds(['backup', at.backup, '-n', original.nameServerAddress])
    }
    await succeeds(['restore', at.backup, '--data', at.data])
    const names: string[] = []
    for (const brokerName of [undefined, 'two', undefined]) {
      await using server = await start({ dataDir: at.data, config: { brokerName } })
      names.push(server.brokers[0]!.brokerName)
    }
    assert.deepEqual(names, ['one', 'two', 'two'])
  })

  it('is guarded as before if its snapshot or its record is of 0.6.0', async () => {
    using at = paths()
    {
      await using original = await start({})
      await succeeds(['backup', at.backup, '-n', original.nameServerAddress])
    }
    const protection = { users: false, permissions: false, tls: true }
    using backups = await openRepository(at.backup, undefined, assert.fail)
    const snapshot = await backups.readSnapshot((await Catalog.load(backups)).snapshots[0]!.file)
    const brokers = snapshot.brokers.map(({ security: _security, ...earlier }) => ({ ...earlier, protection }))
    await backups.addSnapshot(2, { ...snapshot, brokers })
    const { stdout, stderr } = await succeeds(['restore', at.backup, '--data', at.data])
    assert.match(stdout, /--tls-mode enforcing/)
    assert.match(stderr.replaceAll(/\s+/g, ' '), /does not tell whether .* client certificates.* name server/)
    await assert.rejects(tryStart({ dataDir: at.data }), /required TLS:/)

    const record = join(at.data, 'directory.json')
    rmSync(record)
    const earlier = { format: 1, storeId: 'id', log: 'commitlog', madeBy: 'restore', requires: protection }
    writeFileSync(record, JSON.stringify(earlier))
    await tryStart({ dataDir: at.data, tls: ENFORCING })
    await assert.rejects(tryStart({ dataDir: at.data }), /required TLS:/)
    assert.deepEqual((JSON.parse(readFileSync(record, 'utf8')) as typeof earlier).requires, protection)
  })
})
