/**
 * A store directory that changes hands while messages of all kinds wait in it, on the way from one broker to the other: those
 * come once and in time, and of those that were done none comes again.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { type MessageExt, type MessageInit, Admin, TransactionProducer } from '../../ts/index.js'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { storedRecord } from '../support/clients/raw-command.js'
import { TextConsumer } from '../support/clients/text-consumer.js'
import { TemporaryDirectory } from '../support/owned.js'
import { NativeNameServer, NativeServer } from '../support/servers/native-server.js'
import type { BrokerProperties } from '../support/servers/server-process.js'
import { until } from '../support/until.js'
import { ApacheBroker } from './helpers/apache-server.js'

allowInFile(OUTAGE)

type Broker = AsyncDisposable & { readonly port: number; stop(): Promise<void> }
type Start = (storeDirectory: string, nameServerPort: number, properties: BrokerProperties) => Promise<Broker>

const apache: Start = (storeDirectory, nameServerPort, properties) =>
  ApacheBroker.start({ storeDirectory, nameServerPort, properties: { timerFlushIntervalMs: 1000, ...properties } })
/**
 * It writes its wheel to `timerwheel.<position>`. Its second start finds one, and leaves `timerwheel` empty for good.
 */
const apacheWithSnapshots: Start = async (storeDirectory, nameServerPort, properties) => {
  const withSnapshots = { ...properties, timerWheelSnapshotFlush: true, timerWheelSnapshotIntervalMs: 1_000 }
  {
    await using first = await apache(storeDirectory, nameServerPort, withSnapshots)
    await until('it has written a snapshot', () => existsSync(join(storeDirectory, 'timerwheel.0')))
    await first.stop()
  }
  return apache(storeDirectory, nameServerPort, withSnapshots)
}
const ours: Start = (storeDirectory, nameServerPort, properties) =>
  NativeServer.start({ storeDirectory, nameServerPort, properties })

/** A message that has to wait longer than 6 s goes round in the wheel. That a transaction ended is written down at once. */
const COMMON = {
  timerPrecisionMs: 100,
  timerRollWindowSlot: 60,
  recallMessageEnable: true,
  transactionOpBatchInterval: 20
}
/** Only the first level is over while the first broker has the directory, and nobody is asked how a transaction ended. */
const FIRST = { ...COMMON, messageDelayLevel: '1s 25s 25s 25s', transactionCheckInterval: 600_000 }
/**
 * A message whose level was longer keeps its time in our broker, and is due at once in Apache's. There, after `transactionCheckMax`
 * questions, heard or not, a half message would be given up: that must not be over before a producer is there.
 */
const SECOND = {
  ...COMMON,
  messageDelayLevel: '1s 1s 1s 1s',
  transactionTimeOut: 500,
  transactionCheckInterval: 500,
  transactionCheckMax: 10_000
}

const TOPIC = 'Moved'
const DELAY_MS = 5_000
const ROLLED_DELAY_MS = 12_000

async function startProducer(
  namesrvAddr: string,
  check: (message: MessageExt) => 'COMMIT_MESSAGE'
): Promise<TransactionProducer> {
  const producer = new TransactionProducer({
    namesrvAddr,
    producerGroup: 'moving',
    transactionListener: { checkLocalTransaction: check },
    topics: [TOPIC],
    sendMsgTimeout: 10_000
  })
  await producer.start()
  return producer
}

/** Leaves messages in all places where they wait, and some that are done. */
async function fill(nameServer: string, port: number, producer: TransactionProducer): Promise<void> {
  const send = (body: string, more: Partial<MessageInit> = {}) => producer.send({ topic: TOPIC, body, ...more })
  await send('plain')
  await using consumer = await TextConsumer.start(nameServer, TOPIC)
  await using failing = await TextConsumer.start(nameServer, TOPIC, {
    consumerGroup: 'failing',
    listener: ([message], context) => {
      const text = message!.body.toString()
      if (text === 'dead') context.delayLevelWhenNextConsume = -1
      return text === 'dead' || text === 'again' ? 'RECONSUME_LATER' : undefined
    }
  })
  await producer.sendMessageInTransaction({ topic: TOPIC, body: 'open' }, () => undefined)
  const [ends] = await producer.fetchPublishMessageQueues('RMQ_SYS_TRANS_OP_HALF_TOPIC')
  const untilWritten = (count: number): Promise<unknown> =>
    until('the end is written down', async () => (await producer.maxOffset(ends!)).toNumber() === count)
  await producer.sendMessageInTransaction({ topic: TOPIC, body: 'rolled back' }, () => 'ROLLBACK_MESSAGE')
  await untilWritten(1)
  await producer.sendMessageInTransaction({ topic: TOPIC, body: 'committed' }, () => 'COMMIT_MESSAGE')
  await untilWritten(2)
  await send('again')
  await send('dead')
  await send('level', { delayTimeLevel: 2 })
  await send('level that is over', { delayTimeLevel: 1 })
  await send('time that is over', { delayMs: 500 })
  const done = ['plain', 'committed', 'again', 'dead', 'level that is over', 'time that is over']
  for (const text of done) await Promise.all([consumer.untilReceived(text), failing.untilReceived(text)])
  await until('the dead letter is there', () => storedRecord(port, '%DLQ%failing', 0, 0))
  assert.deepEqual(consumer.texts.toSorted(), done.toSorted())
}

/** Our broker stores a reset that no pull has received in a field that Apache's must be able to skip. */
async function leaveReset(namesrvAddr: string): Promise<void> {
  await using admin = new Admin({ namesrvAddr })
  await admin.start()
  await admin.groups.create('idle')
  await admin.offsets.reset('idle', TOPIC, 'begin')
}

/** Leaves messages in the wheel; resolves with the times at which they are due. */
async function fillWheel(storeDirectory: string, producer: TransactionProducer): Promise<Map<string, number>> {
  const send = (body: string, more: Partial<MessageInit>) => producer.send({ topic: TOPIC, body, ...more })
  const nowMs = Date.now()
  await send('rolled', { delayMs: ROLLED_DELAY_MS })
  const recalled = await send('recalled', { delayMs: DELAY_MS })
  await producer.recallMessage(TOPIC, recalled.recallHandle!)
  await send('seconds', { delayTimeSec: DELAY_MS / 1_000 })
  await send('milliseconds', { delayMs: DELAY_MS })
  const [waiting] = await producer.fetchPublishMessageQueues('rmq_sys_wheel_timer')
  const sent = BigInt((await producer.maxOffset(waiting!)).toString())
  await until('they are in the wheel', () => {
    const checkpoint = readFileSync(join(storeDirectory, 'config', 'timercheck'))
    return checkpoint.readBigInt64BE(16) >= sent
  })
  return new Map([
    ['seconds', nowMs + DELAY_MS],
    ['milliseconds', nowMs + DELAY_MS],
    ['rolled', nowMs + ROLLED_DELAY_MS]
  ])
}

async function assertGoesOn(nameServer: string, port: number, due: Map<string, number>): Promise<void> {
  const asked = new Set<string>()
  await using producer = await startProducer(nameServer, message => {
    asked.add(message.body.toString())
    return 'COMMIT_MESSAGE'
  })
  await using consumer = await TextConsumer.start(nameServer, TOPIC)
  await using failing = await TextConsumer.start(nameServer, TOPIC, { consumerGroup: 'failing' })
  const waited = ['level', 'open', ...due.keys()]
  for (const text of waited) await Promise.all([consumer.untilReceived(text), failing.untilReceived(text)])
  const again = await failing.untilReceived('again')
  assert.deepEqual([again.reconsumeTimes, again.topic], [1, TOPIC])
  // Once one that was begun later is asked for, the turn of those before is over.
  await producer.sendMessageInTransaction({ topic: TOPIC, body: 'later' }, () => undefined)
  await Promise.all([consumer.untilReceived('later'), failing.untilReceived('later')])
  assert.deepEqual(asked, new Set(['open', 'later']))
  // Apache's broker delivers one more than once that it asked for more than once before the answer came.
  const rest = ({ texts }: TextConsumer) => texts.filter(text => !asked.has(text)).toSorted()
  const once = waited.filter(text => !asked.has(text))
  assert.deepEqual(rest(consumer), once.toSorted())
  assert.deepEqual(rest(failing), [...once, 'again'].toSorted())
  for (const [text, dueMs] of due) {
    const early = dueMs - (await consumer.untilReceived(text)).storeTimestamp
    assert.ok(early <= COMMON.timerPrecisionMs, `${text} came ${early} ms too early`)
  }
  assert.ok((await consumer.untilReceived('rolled')).getProperty('TIMER_ROLL_TIMES') !== undefined)
  assert.ok((await storedRecord(port, '%DLQ%failing', 0, 0)).includes('dead'))
}

// Most of the time is spent waiting.
describe('a store directory with messages that wait', { concurrency: true }, () => {
  const handovers: [string, Start, Start][] = [
    ["goes on in ours when it was Apache's", apache, ours],
    ["goes on in ours when Apache's kept its timers in snapshots", apacheWithSnapshots, ours],
    ["goes on in Apache's when it was ours", ours, apache]
  ]
  for (const [what, first, second] of handovers) {
    it(what, async () => {
      using directory = new TemporaryDirectory()
      await using nameServer = await NativeNameServer.start()
      let due: Map<string, number>
      {
        await using broker = await first(directory.path, nameServer.port, FIRST)
        await using producer = await startProducer(nameServer.address, () => assert.fail('nobody is to be asked'))
        await fill(nameServer.address, broker.port, producer)
        await leaveReset(nameServer.address)
        due = await fillWheel(directory.path, producer)
        await producer.shutdown()
        await broker.stop()
      }
      await using broker = await second(directory.path, nameServer.port, SECOND)
      await assertGoesOn(nameServer.address, broker.port, due)
      await broker.stop()
    })
  }
})
