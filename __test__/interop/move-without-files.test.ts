/** The steps of "Run two clusters" in docs/operate/migration.md, from stores that our broker cannot open. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Admin, PushConsumer, type PushConsumerInit, TransactionProducer, startServer } from '../../ts/index.js'
import { LISTENER_FAILURE, OUTAGE, allow, allowInFile } from '../support/background-errors.js'
import { Cli } from '../support/cli.js'
import { TestConsumer, numbered, sendTexts, startProducer } from '../support/clients/clients.js'
import { freePort } from '../support/ports.js'
import type { BrokerProperties } from '../support/servers/server-process.js'
import { until } from '../support/until.js'
import { PATIENT, QUICK_BROKER } from './deployments/messaging.js'
import { ApacheBroker, ApacheNameServer } from './helpers/apache-server.js'
import { listenersOf } from './helpers/listeners.js'
import { countWaiting } from './helpers/migration-page.js'

allowInFile(OUTAGE)

const EMPTY = 'lag 0, retries and delayed 0, timers 0'
const SENDING = { ...PATIENT, sendMsgTimeout: 20_000 }
/** Long enough that what waits is still there when the backlog has been consumed and counted. */
const WAIT_SECONDS = 20

interface Store {
  /** A path that only this kind of store creates. */
  readonly evidence: string
  settings(): Promise<BrokerProperties>
}

const STORES: Record<string, Store> = {
  DLedger: {
    evidence: 'dledger-n0',
    settings: async () => ({
      enableDLegerCommitLog: true,
      dLegerGroup: 'broker-apache',
      dLegerSelfId: 'n0',
      dLegerPeers: `n0-127.0.0.1:${await freePort()}`
    })
  },
  RocksDB: { evidence: 'consumequeue/CURRENT', settings: async () => ({ storeType: 'defaultRocksDB' }) }
}

/** DLedger opens a port of its own, which ignores the broker's `bindAddress`. Only Linux is checked. */
function assertOnlyOnLoopback(broker: ApacheBroker, { dLegerPeers }: BrokerProperties): void {
  if (process.platform !== 'linux') return
  const listeners = listenersOf(broker.process.pid)
  const exposed = listeners.filter(({ isLoopback }) => !isLoopback)
  assert.deepEqual(exposed, [])
  const expected = String(dLegerPeers ?? broker.address)
  const isListening = listeners.some(({ port }) => expected.endsWith(`:${port}`))
  assert.ok(isListening, `nothing listens on ${expected}`)
}

async function untilCounted(nameServer: string, group: string, expected: string): Promise<void> {
  const matches = async (): Promise<boolean> => {
    assert.equal(await countWaiting(nameServer, 'broker-apache', group), expected)
    return true
  }
  await until(`the program prints ${expected}`, matches, { everyMs: 1_000 })
}

async function run(nameServer: string, line: string, input = ''): Promise<string> {
  await using command = new Cli(line.split(' '), { NAMESRV_ADDR: nameServer })
  command.stdin.end(input)
  assert.equal(await command.exited(), 0, command.stderr)
  return command.stdout
}

function transactionProducer(namesrvAddr: string, checked: 'UNKNOW' | 'COMMIT_MESSAGE'): TransactionProducer {
  return new TransactionProducer({
    ...SENDING,
    namesrvAddr,
    producerGroup: 'payments',
    topics: ['Orders'],
    transactionListener: { executeLocalTransaction: () => 'UNKNOW', checkLocalTransaction: () => checked }
  })
}

describe('a move without the files', () => {
  for (const [store, { evidence, settings }] of Object.entries(STORES)) {
    it(`from ${store} loses no message, and the manual's program tells when it is over`, async () => {
      const storeSettings = await settings()
      await using nameServer = await ApacheNameServer.start()
      await using broker = await ApacheBroker.start({
        nameServerPort: nameServer.port,
        properties: {
          ...QUICK_BROKER,
          messageDelayLevel: Array(18).fill(`${WAIT_SECONDS}s`).join(' '),
          ...storeSettings
        }
      })
      assert.ok(existsSync(join(broker.storeDirectory, evidence)))
      assertOnlyOnLoopback(broker, storeSettings)
      const old = { nameServerAddress: nameServer.address }
      await using admin = new Admin({ ...PATIENT, namesrvAddr: nameServer.address })
      await admin.start()
      for (const topic of ['Orders', 'Ledger']) {
        await until(`${topic} is created`, async () => {
          await admin.topics.create(topic, { readQueueNums: 2, writeQueueNums: 2 })
          return admin.topics.route(topic)
        })
      }
      for (const group of ['billing', 'books']) await admin.groups.create(group)

      // Step 1.
      await using fresh = await startServer()
      await run(fresh.nameServerAddress, 'apply -', await run(nameServer.address, 'describe'))

      // What the old cluster holds when its producers leave.
      const [backlog, entries] = [numbered('old', 50), numbered('entry', 20)]
      {
        await using producer = await startProducer(old, SENDING)
        await using payments = transactionProducer(nameServer.address, 'UNKNOW')
        await payments.start()
        await sendTexts(producer, 'Orders', [...backlog, 'retried', 'dead'])
        for (const body of entries.slice(0, 10)) await producer.send({ topic: 'Ledger', body, orderingKey: 'account' })
        await payments.sendMessageInTransaction({ topic: 'Orders', body: 'transaction' })
        await producer.send({ topic: 'Orders', body: 'level', delayTimeLevel: 1 })
        await producer.send({ topic: 'Orders', body: 'timer', delayMs: WAIT_SECONDS * 1_000 })
      }

      // Steps 2 and 3.
      const billing = { ...PATIENT, topic: 'Orders', consumerGroup: 'billing' }
      await using before = await TestConsumer.start(old, {
        ...billing,
        persistConsumerOffsetInterval: 200,
        maxReconsumeTimes: 1,
        onError: allow(LISTENER_FAILURE),
        listener: ([message]) => {
          const body = message!.body.toString()
          if (body === 'dead' || (body === 'retried' && message!.reconsumeTimes === 0)) throw new Error('refused')
        }
      })
      await using twin = await TestConsumer.start(fresh, billing)
      await using producer = await startProducer(fresh, SENDING)
      const later = numbered('new', 50)
      await sendTexts(producer, 'Orders', later)
      for (const body of entries.slice(10)) await producer.send({ topic: 'Ledger', body, orderingKey: 'account' })

      // Step 4. The lag alone would call it empty now.
      await untilCounted(nameServer.address, 'billing', 'lag 0, retries and delayed 3, timers 1')
      await using checker = transactionProducer(nameServer.address, 'COMMIT_MESSAGE')
      await checker.start()
      await until('the transaction is committed', () => before.bodies.includes('transaction'))

      const booked: string[] = []
      const books = { ...PATIENT, consumerGroup: 'books', persistConsumerOffsetInterval: 200 }
      await using oldBooks = await startOrderly(nameServer.address, books, booked)
      await until('the old ledger is consumed', async () => {
        return (await admin.groups.lag('books', { topic: 'Ledger' })).lag.isZero()
      })
      await oldBooks.shutdown()
      await using _ = await startOrderly(fresh.nameServerAddress, books, booked)
      await until('the new ledger is consumed', () => booked.length >= entries.length)
      assert.deepEqual(booked, entries)

      await untilCounted(nameServer.address, 'billing', EMPTY)
      await untilCounted(nameServer.address, 'billing', EMPTY)

      // Step 5.
      await before.consumer.shutdown()
      assert.deepEqual([...new Set(before.bodies)], ['level', ...backlog, 'retried', 'timer', 'transaction'])
      const letters = await run(nameServer.address, 'messages export -t %DLQ%billing')
      await run(fresh.nameServerAddress, 'messages import -t Orders', letters)
      await twin.untilReceived(later.length + 1)
      assert.deepEqual(twin.bodies, ['dead', ...later])
    })
  }
})

async function startOrderly(namesrvAddr: string, options: PushConsumerInit, bodies: string[]): Promise<PushConsumer> {
  const consumer = new PushConsumer({ ...options, namesrvAddr, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' })
  consumer.subscribe('Ledger')
  consumer.registerMessageListener(messages => void bodies.push(...messages.map(({ body }) => body.toString())), {
    orderly: true
  })
  await consumer.start()
  return consumer
}
