/** `backup` and `restore`. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { open as openFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { listBrokers } from '../../../ts/console/brokers.js'
import { type Admin, MessageQueue, VirtualClock, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { bodies, take } from '../../support/checks/lite-topics.js'
import { Cli, cli, spawnCli, succeeds } from '../../support/cli.js'
import { TestConsumer, numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { bodiesIn } from '../../support/clients/stored.js'
import {
  DAY_MS,
  HOUR_MS,
  SHORT_LOG,
  SMALL_FILES,
  bodiesOf,
  createTopic,
  filesIn,
  fillLogFile
} from '../../support/servers/retention.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'
import { Site } from '../../support/servers/site.js'
import { until } from '../../support/until.js'
import { filesOf, open, paths, restoredBodies } from '../helpers/backups.js'
import { flipBit } from '../helpers/damage.js'

allowInFile(OUTAGE)

const topic = 'Orders'

/** As the console shows it. */
async function lastBackup({ admin }: { admin: Admin }): Promise<number> {
  const { runtime } = (await listBrokers(admin, {}))[0]!
  return 'error' in runtime ? assert.fail(runtime.error) : runtime.backupTimestamp!
}

const envOf = (user: string) => ({ ROCKETMQ_ACCESS_KEY: user, ROCKETMQ_SECRET_KEY: keyOf(user).secretKey })

describe('a backup', { concurrency: 2 }, () => {
  it('restores messages, archive, offsets, timers and lite topics a year later, and retention counts from then', async () => {
    using at = paths()
    await using source = await open({ clock: 'virtual', config: { ...SHORT_LOG, brokerName: 'shop' } })
    const { admin, producer, server } = source
    await createTopic(admin, topic, 2 * DAY_MS)
    await admin.topics.create('Chats', { retentionMs: 2 * DAY_MS, attributes: { 'message.type': 'LITE' } })
    await sendTexts(producer, topic, ['a', 'b'])
    await producer.send({ topic: 'Chats', liteTopic: 'room', body: 'hello' })
    {
      await using reader = await TestConsumer.start(server, { topic })
      await reader.untilReceived(2)
    }
    await fillLogFile(producer)
    await until('the first log file is archived', async () => {
      await server.clock.advance('61s')
      return Number(filesIn(server.dataDir, 'commitlog')[0]) > 0
    })
    await sendTexts(producer, topic, ['c'])
    await producer.send({ topic, body: 'delayed', delayMs: HOUR_MS })
    await source.backUp(at.backup)
    await sendTexts(producer, topic, ['too late'])

    await succeeds(['restore', at.backup, '--data', at.data])
    await succeeds(['store', 'verify', at.data])
    const clock = new VirtualClock()
    await clock.advance('365d')
    await using restored = await open({ dataDir: at.data, clock })
    assert.equal(restored.server.brokers[0]!.brokerName, 'shop')
    await until('the overdue timer has fired', async () => {
      await clock.advance('1s')
      return (await bodiesOf(restored.admin, topic)).length === 4
    })
    await clock.advance('1d')
    assert.equal((await restored.admin.topics.previewRetention(topic, 7 * DAY_MS)).messages, 0)
    assert.deepEqual(await bodiesOf(restored.admin, topic), ['a', 'b', 'c', 'delayed'])
    const room = { namesrvAddr: restored.server.nameServerAddress, topic: 'Chats', liteTopic: 'room' }
    await restored.producer.send({ topic: 'Chats', liteTopic: 'room', body: 'again' })
    assert.deepEqual(bodies(await take(2, room)), ['hello', 'again'])
    {
      await using reader = await TestConsumer.start(restored.server, { topic })
      await reader.untilReceived(2)
      assert.deepEqual(reader.bodies, ['c', 'delayed'])
    }
    await clock.advance('2d')
    await until('they expire', async () => (await bodiesOf(restored.admin, topic)).length === 0)
  })

  it('adds only what is new, changes no file, and keeps the snapshots that a restore has gone back from', async () => {
    using at = paths()
    await using source = await open({ config: SMALL_FILES })
    await createTopic(source.admin, topic)
    await sendTexts(source.producer, topic, ['first'])
    await fillLogFile(source.producer)
    const [first] = (await source.backUp(at.backup)).lines
    const before = filesOf(at.backup)
    await sendTexts(source.producer, topic, ['second'])
    assert.match((await source.backUp(at.backup)).stderr, /with \d+ B of new messages/)
    const after = filesOf(at.backup)
    assert.deepEqual(new Map([...after].filter(([name]) => before.has(name))), before)
    assert.equal(after.size, before.size + 3)

    await succeeds(['restore', at.backup, '--data', at.data, '--snapshot', first!])
    await using restored = await open({ dataDir: at.data })
    await sendTexts(restored.producer, topic, ['instead', 'of that'])
    const { lines, stderr } = await restored.backUp(at.backup, '--keep', '0s')
    assert.match(stderr, /had another store/)
    assert.deepEqual(await restoredBodies(at.backup, topic, '--snapshot', lines[0]!), ['first', 'instead', 'of that'])
    assert.deepEqual(await restoredBodies(at.backup, topic, '--snapshot', '2'), ['first', 'second'])
  })

  it('is refused with a damaged or missing file, and by a directory with data', async () => {
    using at = paths()
    await using source = await open({})
    await sendTexts(source.producer, topic, ['a'])
    await cli('restore', at.backup, '--verify').failsWith(/has no complete backup/)
    await source.backUp(at.backup)
    await succeeds(['restore', at.backup, '--verify'])
    for (const data of [source.server.dataDir, `${source.server.dataDir}/absent/..`])
      await cli('restore', at.backup, '--data', data).failsWith(/is not empty, so nothing was restored/)
    await cli('restore', at.backup, '--data', '').failsWith(/must be the path of a directory/)

    const log = join(
      at.backup,
      [...filesOf(at.backup).keys()].find(name => name.includes('log'))!
    )
    writeFileSync(log, readFileSync(log).fill(7, 40, 41))
    for (const fault of [/is damaged/, /is missing/]) {
      const restore = cli('restore', at.backup, '--data', at.data)
      assert.equal(await restore.exited(), 1)
      assert.match(restore.stderr, fault)
      assert.equal(existsSync(at.data), false)
      rmSync(log, { force: true })
    }
    await source.backUp(at.backup)
    await succeeds(['restore', at.backup, '--verify'])
  })

  it('keeps the good copy of a message that the broker has lost, and warns if it has none', async () => {
    using at = paths()
    await using source = await open({ config: SMALL_FILES })
    await createTopic(source.admin, topic)
    await sendTexts(source.producer, topic, ['first', 'the last one'])
    await source.backUp(at.backup)
    const log = join(source.server.dataDir, 'commitlog', '0'.repeat(20))
    await using file = await openFile(log, 'r+')
    await file.write('lost', readFileSync(log).indexOf('the last one'))
    await until(
      'a backup meets the damage',
      async () =>
        /damaged at/.test((await source.backUp(at.other)).stderr) || void rmSync(at.other, { recursive: true })
    )
    await source.backUp(at.backup, '--keep', '0s')
    await succeeds(['restore', at.backup, '--data', at.data])
    await using restored = await open({ dataDir: at.data })
    assert.deepEqual(await bodiesOf(restored.admin, topic), ['first', 'the last one'])
  })

  it('warns of a damaged archive, and verifies the files of older snapshots too', async () => {
    using at = paths()
    const clock = new VirtualClock()
    await using source = await open({ clock, config: SHORT_LOG })
    await createTopic(source.admin, topic, DAY_MS)
    await sendTexts(source.producer, topic, ['the archived one'])
    await fillLogFile(source.producer)
    await until('the first log file is gone', () => {
      clock.advance('11s')
      return filesIn(source.server.dataDir, 'commitlog').every(name => Number(name) > 0)
    })
    flipBit(join(source.server.dataDir, 'archive'), 'the archived one')
    assert.match((await source.backUp(at.backup)).stderr, /archive of broker \S+ is damaged/)
    const olderState = [...filesOf(at.backup).keys()].find(name => name.includes('state'))!
    await createTopic(source.admin, 'Another')
    assert.match((await source.backUp(at.backup)).stderr, /archive of broker \S+ is damaged/)

    rmSync(join(at.backup, olderState))
    const verify = cli('restore', at.backup, '--verify')
    assert.equal(await verify.exited(), 1)
    assert.match(verify.stderr, /archive of broker \S+ was damaged[^]*is missing/)
    await succeeds(['restore', at.backup, '--verify', '--snapshot', '0000002'])
  })

  it('keeps a broker that is down until it is forgotten, and is ordered whatever the clocks say', async () => {
    using at = paths()
    for (const [brokerName, days] of [
      ['gone', 0],
      ['stays', -30]
    ] as const) {
      const clock = new VirtualClock(new Date(Date.now() + days * DAY_MS))
      await using source = await open({ clock, config: { ...SMALL_FILES, brokerName } })
      await sendTexts(source.producer, topic, [brokerName])
      const { stderr } = await source.backUp(at.backup, '--keep', '0s')
      if (brokerName === 'gone') continue
      assert.match(stderr, /broker gone was not copied this time/)
      await succeeds(['restore', at.backup, '--data', at.data, '--broker', 'gone'])
      assert.doesNotMatch((await source.backUp(at.backup, '--forget', 'gone')).stderr, /warning/)
    }
    await cli('restore', at.backup, '--data', at.other, '--broker', 'gone').failsWith(/has no broker gone/)
  })

  it('and its restore can be killed and run again, and no broker starts on half a restore', async () => {
    using at = paths()
    await using source = await open({ config: SMALL_FILES })
    await createTopic(source.admin, topic)
    for (let sent = 0; sent < 400; sent++) await source.producer.send({ topic, body: randomBytes(30_000) })
    const killed = spawnCli(['backup', at.backup, '-n', source.server.nameServerAddress])
    await until('a file is written', () => filesOf(at.backup).size > 0, { everyMs: 1 })
    assert.equal(await killed.interrupt('SIGKILL'), 'SIGKILL')
    await source.backUp(at.backup)

    const halved = spawnCli(['restore', at.backup, '--data', at.data])
    await until('a log file is restored', () => filesIn(at.data, 'commitlog').length > 0, { everyMs: 1 })
    assert.equal(await halved.interrupt('SIGKILL'), 'SIGKILL')
    await assert.rejects(startServer({ dataDir: at.data }), /the restore into .* has not finished/)
    await succeeds(['restore', at.backup, '--data', at.data])
    await using restored = await open({ dataDir: at.data })
    assert.equal((await bodiesOf(restored.admin, topic)).length, 400)
  })

  it('needs a super user, is for its owner only, and brings the users back', async () => {
    using at = paths()
    await using secured = await setUpSecured([topic])
    await secured.addUser('ops', 'Allow All Cluster:*', 'Allow All Topic:*')
    const backUp = ['backup', at.backup, '-n', secured.namesrvAddr]
    await new Cli(backUp, envOf('ops')).failsWith(/only a super user may take a backup/)
    await succeeds(backUp, envOf('root'))
    const all = readdirSync(at.backup, { recursive: true, encoding: 'utf8' }).filter(name => name !== 'lock')
    for (const name of process.platform === 'win32' ? [] : ['.', ...all])
      assert.equal(statSync(join(at.backup, name)).mode & 0o077, 0, name)

    assert.match((await succeeds(['restore', at.backup, '--data', at.data])).stdout, /--auth/)
    await using server = await startServer({ dataDir: at.data, auth: {} })
    await using producer = await startProducer(server, { credentials: keyOf('ops') })
    await producer.send({ topic, body: 'a' })
  })

  it("brings back the cluster's settings as such, so that they can still be withdrawn", async () => {
    using at = paths()
    await using source = await open({ config: { ...SMALL_FILES, fileReservedTime: 24 } })
    const settings = { fileReservedTime: 72, autoCreateTopicEnable: false, backupMaxAgeHours: 26 }
    await source.admin.apply({ settings })
    await source.backUp(at.backup)
    await succeeds(['restore', at.backup, '--data', at.data])
    await using restored = await open({ dataDir: at.data })
    async function values(): Promise<unknown[]> {
      const config = await restored.admin.brokers.config(restored.server.brokerAddress)
      return Object.keys(settings).map(key => config[key])
    }
    assert.deepEqual(await values(), ['72', 'false', '26'])
    const withdrawn = { fileReservedTime: null, autoCreateTopicEnable: null, backupMaxAgeHours: null }
    await restored.admin.apply({ settings: withdrawn }, { allowDeletions: true })
    assert.deepEqual(await values(), ['24', 'true', '192'])
  })

  it('is remembered by the broker across a restart, and by the broker that is restored from it', async () => {
    using at = paths()
    const before = Date.now()
    let time: number
    {
      await using source = await open({ dataDir: at.data, config: SMALL_FILES })
      assert.equal(await lastBackup(source), 0)
      await source.backUp(at.backup)
      time = await lastBackup(source)
      assert.match(
        (await succeeds(['doctor', '-n', source.server.nameServerAddress])).stdout,
        /last backed up \d+ s ago/
      )
      assert.ok(time >= before && time <= Date.now(), `${time}`)
    }
    await succeeds(['restore', at.backup, '--data', at.other])
    for (const dataDir of [at.data, at.other]) {
      await using again = await open({ dataDir, config: SMALL_FILES })
      assert.equal(await lastBackup(again), time)
    }
  })

  it('of all replica groups makes a new cluster at other addresses, from one node', async () => {
    await using first = await (await Site.plan({ groups: 2 })).start()
    await first.admin.apply({ topics: { [topic]: { queues: 2 } } })
    const sent = { 'broker-a': numbered('a', 10), 'broker-b': numbered('b', 10) }
    {
      await using producer = await startProducer(first, { sendMsgTimeout: 20_000 })
      // A send without a queue would go to the other group while a master moves to its preferred node.
      for (const [brokerName, texts] of Object.entries(sent)) {
        for (const [index, body] of texts.entries()) {
          await producer.send({ topic, body }, new MessageQueue(topic, brokerName, index % 2))
        }
      }
    }
    await using second = await Site.plan({ groups: 2 })
    const backup = second.path('backup')
    await succeeds(['backup', backup, '-n', first.nameServerAddress])
    await until('every replica knows of the backup', async () => {
      const rows = await listBrokers(first.admin, {})
      return rows.length === 6 && rows.every(({ runtime }) => !('error' in runtime) && runtime.backupTimestamp! > 0)
    })
    await first.stop('SIGKILL')

    const { stdout } = await succeeds(['restore', backup, '--data', second.nodes[2]!.dataDir])
    assert.match(stdout, /--replica-groups 2/)
    await second.start()
    assert.deepEqual(await bodiesIn(second.admin, topic), Object.values(sent).flat())

    await succeeds(['restore', backup, '--data', second.path('alone'), '--broker', 'broker-b'])
    await using alone = await open({ dataDir: second.path('alone') })
    const queues = (await second.admin.topics.stats(topic)).queues.filter(
      ({ queue }) => queue.brokerName === 'broker-b'
    )
    const share = queues.reduce((sum, { maxOffset }) => sum + maxOffset.toNumber(), 0)
    assert.equal(share, sent['broker-b'].length)
    assert.deepEqual(await bodiesIn(alone.admin, topic), sent['broker-b'])
  })
})
