/** The record of a data directory, and how starts and commands find a store by it. */
import assert from 'node:assert/strict'
import { cpSync, existsSync, mkdirSync, readFileSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Catalog } from '../../../ts/backup/catalog.js'
import { openRepository } from '../../../ts/backup/open.js'
import { readRecord } from '../../../ts/data-directory/record.js'
import { Admin, Broker, MessageStore, type ServerOptions, startServer } from '../../../ts/index.js'
import { brokerConf } from '../../../ts/server/broker-conf.js'
import { Cli, spawnCli, succeeds } from '../../support/cli.js'
import { sendTexts, startProducer } from '../../support/clients/clients.js'
import { bodiesIn } from '../../support/clients/stored.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { SMALL_FILES } from '../../support/servers/retention.js'
import { keyOf } from '../../support/servers/secured-setup.js'

const topic = 'Orders'
const ROOT_ENV = { ROCKETMQ_ACCESS_KEY: 'root', ROCKETMQ_SECRET_KEY: keyOf('root').secretKey }

function paths() {
  const directory = new TemporaryDirectory()
  const at = (name: string): string => join(directory.path, name)
  return {
    data: at('data'),
    other: at('other'),
    disk: at('disk'),
    backup: at('backup'),
    conf: at('broker.conf'),
    home: directory.path,
    [Symbol.dispose]: () => directory[Symbol.dispose]()
  }
}

const start = (options: ServerOptions) => startServer({ config: SMALL_FILES, ...options })
/** For a start that should be refused. */
const tryStart = (options: ServerOptions) => start(options).then(server => server.shutdown())

async function fill(options: ServerOptions, backup?: string): Promise<void> {
  await using server = await start(options)
  await using producer = await startProducer(server)
  await sendTexts(producer, topic, ['paid'])
  if (backup !== undefined) await succeeds(['backup', backup, '-n', server.nameServerAddress])
}

async function bodiesAfterStart(options: ServerOptions): Promise<string[]> {
  await using server = await start(options)
  await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  return (await admin.topics.list()).includes(topic) ? await bodiesIn(admin, topic) : []
}

describe('the record of a data directory', () => {
  it('keeps the identity of its store across a restart and a move, but not a restore', async () => {
    using at = paths()
    await fill({ dataDir: at.data, config: { ...SMALL_FILES, brokerName: 'shop' } }, at.backup)
    const { storeId, ...facts } = readRecord(at.data)!
    assert.deepEqual(facts, {
      log: 'commitlog',
      root: at.data,
      replicaGroups: ['shop'],
      brokerName: 'shop',
      role: 'single',
      security: {}
    })
    renameSync(at.data, at.other)
    assert.deepEqual(await bodiesAfterStart({ dataDir: at.other }), ['paid'])
    assert.equal(readRecord(at.other)!.storeId, storeId)
    await succeeds(['restore', at.backup, '--data', at.data])
    assert.notEqual(readRecord(at.data)!.storeId, storeId)
  })

  it("keeps its broker's name for a start that gives none, but not for a copy beside the original", async () => {
    using at = paths()
    await tryStart({ dataDir: at.data, config: { ...SMALL_FILES, brokerName: 'shop' } })
    cpSync(at.data, at.other, { recursive: true })
    await using original = await start({ dataDir: at.data })
    assert.equal(original.brokers[0]!.brokerName, 'shop')
    await using copy = await start({ dataDir: at.other, nameServers: [original.nameServerAddress] })
    assert.notEqual(copy.brokers[0]!.brokerName, 'shop')
  })

  it('is refused if it is damaged, and made again if it is missing', async () => {
    using at = paths()
    await fill({ dataDir: at.data })
    const file = join(at.data, 'directory.json')
    writeFileSync(file, readFileSync(file).subarray(0, 40))
    await assert.rejects(tryStart({ dataDir: at.data }), /directory\.json is damaged\. Delete it/)
    writeFileSync(file, JSON.stringify({ format: 1, storeId: 'id', log: '' }))
    await assert.rejects(tryStart({ dataDir: at.data }), /directory\.json is damaged/)
    rmSync(file)
    assert.deepEqual(await bodiesAfterStart({ dataDir: at.data }), ['paid'])
    assert.ok(existsSync(file))
  })

  it('does not stop a start if it cannot be written', async () => {
    using at = paths()
    mkdirSync(join(at.data, 'directory.json.tmp'), { recursive: true })
    await using server = await start({ dataDir: at.data })
    assert.match(server.warnings.join('\n'), /cannot record this start/)
  })
})

const confOf = (at: ReturnType<typeof paths>): string =>
  brokerConf({ ...SMALL_FILES, storePathRootDir: at.data, storePathCommitLog: at.disk })

describe('a log on its own disk', () => {
  it('is found by the check and by the start, if both name the directory beside its broker.conf', async () => {
    using at = paths()
    await fill({ configText: confOf(at) })
    for (const configText of [confOf(at), brokerConf({ ...SMALL_FILES, storePathCommitLog: at.disk })]) {
      // As Apache's broker leaves it.
      rmSync(join(at.data, 'directory.json'))
      writeFileSync(at.conf, configText)
      await succeeds(['check-migration', '-c', at.conf, '--data', at.data])
      assert.deepEqual(await bodiesAfterStart({ configText, dataDir: at.data }), ['paid'])
    }
  })

  it('is found without any setting by the store commands and by a start, also after a move', async () => {
    using at = paths()
    await fill({ configText: confOf(at) })
    renameSync(at.data, at.other)
    assert.match((await succeeds(['store', 'cat', at.other, '-t', topic])).stdout, /"paid"/)
    assert.match((await succeeds(['store', 'rebuild', at.other])).stdout, /records +1 /)
    await (await MessageStore.open({ directory: at.other })).close()
    assert.deepEqual(await bodiesAfterStart({ dataDir: at.other }), ['paid'])
    assert.ok(!existsSync(join(at.other, 'commitlog')))
  })

  it('is shared neither with a copy of its directory nor with another broker that uses the same file', async () => {
    using at = paths()
    await fill({ configText: confOf(at) })
    cpSync(at.data, at.other, { recursive: true })
    const onlyLog = brokerConf({ storePathCommitLog: at.disk })
    for (const configText of ['', onlyLog, confOf(at)])
      await assert.rejects(
        tryStart({ configText, dataDir: at.other }),
        /is missing or empty\. It counts as a copy, .* log .*disk/
      )
    for (const configText of [onlyLog, confOf(at)]) {
      rmSync(at.other, { recursive: true })
      await using server = await start({ configText, dataDir: at.other })
      assert.equal(readRecord(at.other)!.log, 'commitlog')
      assert.match(server.warnings.join('\n'), /storePathCommitLog=.* is not used/)
    }
  })

  it('gives way to a log that was copied back into the directory', async () => {
    using at = paths()
    await fill({ configText: confOf(at) })
    cpSync(at.disk, join(at.data, 'commitlog'), { recursive: true })
    assert.deepEqual(await bodiesAfterStart({ dataDir: at.data }), ['paid'])
    assert.equal(readRecord(at.data)!.log, 'commitlog')
  })

  it('has to get the restored files before the broker starts with its former settings', async () => {
    using at = paths()
    await fill({ configText: confOf(at) }, at.backup)
    for (const lost of [at.data, at.disk]) rmSync(lost, { recursive: true })
    mkdirSync(at.disk)
    await succeeds(['restore', at.backup, '--data', at.data])
    await assert.rejects(tryStart({ configText: confOf(at) }), /the restored log is in .* move its files there/)
    const restored = join(at.data, 'commitlog')
    for (const name of readdirSync(restored)) renameSync(join(restored, name), join(at.disk, name))
    assert.deepEqual(await bodiesAfterStart({ configText: confOf(at), dataDir: at.data }), ['paid'])
  })

  it('is not replaced by a new one while its disk is away, with or without a mount point', async () => {
    using at = paths()
    const options = { configText: confOf(at), dataDir: at.data }
    await fill(options)
    writeFileSync(at.conf, confOf(at))
    renameSync(at.disk, at.other)
    for (const hasMountPoint of [false, true]) {
      if (hasMountPoint) mkdirSync(at.disk)
      await assert.rejects(MessageStore.open({ directory: at.data }), { name: 'StoreError', message: /Mount its disk/ })
      await assert.rejects(tryStart(options), /their log .*disk is missing or empty/)
      for (const args of [
        ['store', 'rebuild', at.data],
        ['check-migration', '-c', at.conf]
      ])
        assert.equal(await new Cli(args).exited(), 1)
    }
    rmSync(at.disk, { recursive: true })
    renameSync(at.other, at.disk)
    assert.deepEqual(await bodiesAfterStart(options), ['paid'])
  })

  it('may be empty in the directory of a standby, unlike its mount point', async () => {
    using at = paths()
    await fill({ configText: confOf(at) })
    writeFileSync(join(at.data, 'standbyOf'), '')
    renameSync(at.disk, at.other)
    mkdirSync(at.disk)
    await assert.rejects(MessageStore.open({ directory: at.data }), /missing or empty/)
    // As if its whole log had been cut.
    renameSync(join(at.other, '.owner'), join(at.disk, '.owner'))
    await (await MessageStore.open({ directory: at.data })).close()
  })

  it('can be given up by moving the queues away', async () => {
    using at = paths()
    await fill({ configText: confOf(at) })
    rmSync(at.disk, { recursive: true })
    renameSync(join(at.data, 'consumequeue'), at.other)
    await fill({ configText: confOf(at) })
    assert.deepEqual(await bodiesAfterStart({ configText: confOf(at) }), ['paid'])
  })

  it('belongs to the first of two moved copies that starts', async () => {
    using at = paths()
    await fill({ configText: confOf(at) })
    cpSync(at.data, at.other, { recursive: true })
    const moved = join(at.home, 'moved')
    renameSync(at.data, moved)
    await fill({ dataDir: at.other })
    const refusal = /belongs to the data directory .*other/
    await assert.rejects(tryStart({ dataDir: moved }), refusal)
    await assert.rejects(MessageStore.open({ directory: moved }), refusal)
    assert.deepEqual(await bodiesAfterStart({ dataDir: at.other }), ['paid', 'paid'])
  })

  it('is locked while a broker runs on it', async () => {
    using at = paths()
    await using server = await start({ configText: confOf(at) })
    assert.deepEqual(
      server.warnings.filter(warning => warning.includes(at.disk)),
      []
    )
    rmSync(join(at.disk, '.owner', 'directory'))
    const config = { ...SMALL_FILES, storePathCommitLog: at.disk }
    await assert.rejects(tryStart({ dataDir: at.other, config }), /disk is in use/)
  })

  it('wins over the files that were left in the directory, also while its disk is away', async () => {
    using at = paths()
    await fill({ dataDir: at.data })
    const own = join(at.data, 'commitlog')
    cpSync(own, at.disk, { recursive: true })
    await fill({ configText: confOf(at) })
    assert.deepEqual(await bodiesAfterStart({ dataDir: at.data }), ['paid', 'paid'])
    renameSync(at.disk, at.other)
    await assert.rejects(tryStart({ dataDir: at.data }), /disk is missing or empty/)
    const config = { ...SMALL_FILES, storePathCommitLog: own }
    await assert.rejects(tryStart({ dataDir: at.data, config }), /is outdated/)
  })

  it('is counted in the statistics of the store', async () => {
    using at = paths()
    await fill({ configText: confOf(at) })
    await using store = await MessageStore.open({ directory: at.data, readOnly: true })
    const files = readdirSync(at.disk).filter(name => name !== '.owner')
    assert.equal((await store.stats()).commitLog.files, files.length)
  })
})

describe('check-migration', () => {
  it("does not vouch for Apache's default directory, which a start would not open", async () => {
    using at = paths()
    await fill({ dataDir: join(at.home, 'store') })
    writeFileSync(at.conf, brokerConf(SMALL_FILES))
    const check = spawnCli(['check-migration', '-c', at.conf, '--json'], { HOME: at.home, USERPROFILE: at.home })
    assert.equal(await check.exited(), 1)
    assert.match(check.stdout, /rocketmq-data is no data directory.*--data/)
  })
})

async function backUpSecured(backup: string, tls: ServerOptions['tls']): Promise<void> {
  await using server = await startServer({ auth: { admin: keyOf('root') }, tls })
  const backUp = ['backup', backup, '-n', server.nameServerAddress]
  await succeeds(tls === undefined ? backUp : [...backUp, '--tls-insecure'], ROOT_ENV)
}

describe('the restored directory of a secured server', () => {
  it('starts only with users and TLS, also after it has run, unless it is opened on purpose', async () => {
    using at = paths()
    const tls = { mode: 'enforcing' } as const
    await backUpSecured(at.backup, tls)
    const { stdout } = await succeeds(['restore', at.backup, '--data', at.data])
    assert.match(stdout, /--auth --tls-mode enforcing/)
    const dataDir = at.data
    await assert.rejects(startServer({ dataDir, auth: {} }), { code: 'RMQ_CONFIG', message: /required TLS:/ })
    await assert.rejects(startServer({ dataDir, tls }), /required users:/)
    await (await startServer({ dataDir, auth: {}, tls })).shutdown()

    const flags = ['broker', '--data', dataDir, '--port', '0', '--name-server-port', '0']
    const opened = new Cli([...flags, '--allow-unsecured'])
    await opened.untilServing()
    await opened.interrupt('SIGTERM')
    assert.match(opened.stderr, /required users and TLS, and is now served without/)
    await assert.rejects(Broker.start({ config: { storePathRootDir: dataDir, listenPort: 0 } }), /--allow-unsecured/)
  })

  it('starts only with the check of permissions', async () => {
    using at = paths()
    await backUpSecured(at.backup, undefined)
    await succeeds(['restore', at.backup, '--data', at.data])
    const config = { authenticationEnabled: true }
    await assert.rejects(tryStart({ dataDir: at.data, config }), /required permissions: .*\(--auth\)/)
  })

  it('passes what it requires on to a backup that is taken while it is open on purpose', async () => {
    using at = paths()
    await backUpSecured(at.backup, undefined)
    await succeeds(['restore', at.backup, '--data', at.data])
    await using server = await startServer({ dataDir: at.data, allowUnsecured: true })
    const second = join(at.home, 'second')
    const { stderr } = await succeeds(['backup', second, '-n', server.nameServerAddress])
    assert.match(stderr, /runs without the users/)
    await succeeds(['restore', second, '--data', at.other])
    await assert.rejects(tryStart({ dataDir: at.other }), /required users:/)
    await tryStart({ dataDir: at.other, config: {}, auth: { admin: keyOf('root') } })
  })

  it('needs users if the backup is of an earlier release, and has some', async () => {
    using at = paths()
    await backUpSecured(at.backup, undefined)
    using backups = await openRepository(at.backup, undefined, assert.fail)
    const snapshot = await backups.readSnapshot((await Catalog.load(backups)).snapshots[0]!.file)
    const brokers = snapshot.brokers.map(({ security: _security, protection: _protection, ...earlier }) => earlier)
    await backups.addSnapshot(2, { ...snapshot, brokers })
    await succeeds(['restore', at.backup, '--data', at.data])
    await assert.rejects(startServer({ dataDir: at.data }), /required users:/)
    await (
      await startServer({
        dataDir: at.data,
        config: { aclEnable: true, initAuthenticationUser: JSON.stringify(keyOf('root')) }
      })
    ).shutdown()
  })
})
