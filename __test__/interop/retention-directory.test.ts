/** A store directory with an archive and a purge goes to Apache's broker and comes back. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Admin, Broker, NotSupportedError, VirtualClock } from '../../ts/index.js'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { startProducer } from '../support/clients/clients.js'
import { TemporaryDirectory } from '../support/owned.js'
import { NativeNameServer } from '../support/servers/native-server.js'
import {
  DAY_MS,
  SHORT_LOG,
  SMALL_FILES,
  bodiesOf,
  createTopic,
  filesIn,
  fillLogFile,
  sendNamed
} from '../support/servers/retention.js'
import { until } from '../support/until.js'
import { ApacheBroker } from './helpers/apache-server.js'
import { JavaClient } from './helpers/java-client.js'

allowInFile(OUTAGE)

const SHARED = {
  ...SMALL_FILES,
  brokerName: 'broker-moved',
  mappedFileSizeConsumeQueue: 6_000,
  maxHashSlotNum: 1_000,
  maxIndexNum: 4_000
}

test("Apache's broker serves the log of a store with an archive, and leaves archive and purges as they were", async () => {
  using directory = new TemporaryDirectory()
  await using nameServer = await NativeNameServer.start()
  await using java = await JavaClient.start()
  await using admin = new Admin({ namesrvAddr: nameServer.address })
  await admin.start()
  const clock = new VirtualClock()
  const startOurs = (): Promise<Broker> => {
    const place = { listenPort: 0, namesrvAddr: nameServer.address, storePathRootDir: directory.path }
    return Broker.start({ clock, config: { ...SHORT_LOG, ...SHARED, ...place } })
  }
  const send = async (topic: string, ...names: string[]): Promise<void> => {
    await using producer = await startProducer({ nameServerAddress: nameServer.address }, { sendMsgTimeout: 10_000 })
    await (names.length === 0 ? fillLogFile(producer) : sendNamed(producer, topic, names))
  }
  const untilBodies = (topic: string, expected: string[]) =>
    until(
      `${topic} has ${expected.join()}`,
      async () => (assert.deepEqual(await bodiesOf(admin, topic), expected), true)
    )

  await using first = await startOurs()
  const topic = ['-n', nameServer.address, '-b', first.address, '-t', 'Audit', '-r', '1', '-w', '1']
  assert.match(await java.mqadmin('updateTopic', ...topic, '-a', `+retention.ms=${90 * DAY_MS}`), /success/)
  await createTopic(admin, 'Purged')
  await send('Audit', 'archived')
  await send('Filler')
  await until(
    'the first file is deleted',
    () => (clock.advance('5s'), Number(filesIn(directory.path, 'commitlog')[0]) > 0)
  )
  await send('Audit', 'logged')
  await send('Purged', 'purged')
  await admin.topics.purge('Purged', { before: clock.now.getTime() + 1 })
  await first.shutdown()

  await using apache = await ApacheBroker.start({
    storeDirectory: directory.path,
    nameServerPort: nameServer.port,
    properties: SHARED
  })
  await untilBodies('Audit', ['logged'])
  await untilBodies('Purged', ['purged'])
  await send('Audit', 'by Apache')
  await admin.topics.update('Audit', { perm: 6 })
  const refused = { name: NotSupportedError.name, message: /broker broker-moved is Apache's/ }
  await assert.rejects(admin.topics.purge('Audit', { before: Date.now() }), refused)
  await assert.rejects(admin.topics.update('Purged', { retentionMs: DAY_MS }), refused)
  await apache.stop()

  await using second = await startOurs()
  await untilBodies('Audit', ['archived', 'logged', 'by Apache'])
  await untilBodies('Purged', [])
  assert.equal((await admin.topics.config('Audit', second.address)).retentionMs, 90 * DAY_MS)
})
