/** The steps of "Join the old cluster" in docs/operate/migration.md, with the commands and programs of that page. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { Admin, PushConsumer } from '../../ts/index.js'
import { LISTENER_FAILURE, OUTAGE, allow, allowInFile } from '../support/background-errors.js'
import { Cli, succeeds } from '../support/cli.js'
import { LineProcess } from '../support/line-process.js'
import { TemporaryDirectory } from '../support/owned.js'
import { writeProperties } from '../support/servers/server-process.js'
import { until } from '../support/until.js'
import { PATIENT } from './deployments/messaging.js'
import { ApacheBroker, ApacheNameServer, SMALL_HEAP } from './helpers/apache-server.js'
import { QUICK_JVM_FLAGS, peerClassPath } from './helpers/java-peer.js'
import { javaOutput } from './helpers/java-program.js'
import { countWaiting, pageFrom, runProgram } from './helpers/migration-page.js'

allowInFile(OUTAGE)

const REFUSED_SEND_BACK = /back; it is sent to the group as a new message instead: .*\(response code 16,/

const [OLD, NEW] = ['broker-a', 'broker-new']
const QUEUES = 2
const EMPTY = 'lag 0, retries and delayed 0, timers 0'
/** Long enough that messages of each kind are waiting whenever the old broker becomes read-only. */
const WAIT_MS = 6_000
/** What the programs rely on, so both brokers have it. */
const SETTINGS = {
  brokerClusterName: 'Shop',
  messageDelayLevel: Array(18)
    .fill(`${WAIT_MS / 1_000}s`)
    .join(' '),
  transactionTimeOut: WAIT_MS,
  transactionCheckInterval: 1_000,
  transactionCheckMax: 200,
  // Apache's broker notes commits in batches, every 3 seconds by default. A check in between would commit again.
  transactionOpBatchInterval: 20
}

/** A body starts with its kind. Failing consumers refuse `failing…` once, and `dead…` until it is a dead letter. */
const KINDS = {
  plain: {},
  level: { level: 1 },
  timer: { delayMs: WAIT_MS },
  transaction: { transaction: true },
  failing: {},
  failingLevel: { level: 1 },
  failingTimer: { delayMs: WAIT_MS },
  failingTransaction: { transaction: true },
  dead: {}
}

const JAVA_GROUPS = {
  billing: { topic: 'Orders', failing: true },
  screens: { topic: 'Orders', broadcasting: true },
  books: { topic: 'Ledger', orderly: true },
  // It is stopped during the move. A default consumer would skip only after gigabytes, and this one does so at once.
  reports: { topic: 'Orders', fromNow: true }
}

interface Delivery {
  readonly group: string
  readonly body: string
  readonly broker: string
  readonly failed: boolean
}

const kindOf = (body: string): string => body.split(' ')[0]!
/** Keeps the order within each key. */
const byKey = (bodies: string[]): string[] => bodies.toSorted((a, b) => kindOf(a).localeCompare(kindOf(b)))
const queuesOn = (...brokers: string[]): string[] => brokers.flatMap(broker => Array<string>(QUEUES).fill(broker))

/** Shop.java, and what it has sent and received. */
class Shop extends LineProcess {
  /** The broker of each message of `Orders`, by its body. */
  readonly orders = new Map<string, string>()
  /** The bodies of `Ledger`, which start with their ordering key. */
  readonly entries: string[] = []
  readonly failedSends: unknown[] = []

  constructor(
    classPath: string,
    nameServer: string,
    home: string,
    readonly deliveries: Delivery[] = []
  ) {
    const flags = [...QUICK_JVM_FLAGS, '-Drocketmq.client.rebalance.waitInterval=1000', `-Duser.home=${home}`]
    super('Shop', 'java', [...flags, '-cp', classPath, 'Shop', nameServer], {
      onEvent: event => deliveries.push(event as Delivery)
    })
  }

  /** Sends every kind of message in turn until the result is called. */
  sendOrders(): () => Promise<void> {
    const kinds = Object.entries(KINDS)
    const stop = new AbortController()
    const sending = (async () => {
      while (!stop.signal.aborted) {
        const [kind, fields] = kinds[this.orders.size % kinds.length]!
        const body = `${kind} ${this.orders.size}`
        this.orders.set(body, await this.ask('send', { topic: 'Orders', body, ...fields }))
        await pause(25)
      }
    })().catch((error: unknown) => void this.failedSends.push(error))
    return () => {
      stop.abort()
      return sending
    }
  }

  /** Sends messages with ordering keys, all of which have to go to this broker. */
  async sendEntries(count: number, broker: string): Promise<void> {
    for (let sent = 0; sent < count; sent++) {
      const key = `account-${sent % 4}`
      const body = `${key} ${this.entries.length}`
      assert.equal(await this.ask('send', { topic: 'Ledger', body, key }), broker)
      this.entries.push(body)
    }
  }

  async consume(group: keyof typeof JAVA_GROUPS): Promise<void> {
    await this.ask('consume', { group, ...JAVA_GROUPS[group] })
  }

  async untilReading(group: keyof typeof JAVA_GROUPS, ...brokers: string[]): Promise<void> {
    await this.#untilQueues('reading', { group, ...JAVA_GROUPS[group] }, brokers)
  }

  /** Waits until the producer has this route for both topics, and has used it for every kind of message. */
  async untilSendingTo(broker: string): Promise<void> {
    for (const topic of ['Orders', 'Ledger']) await this.#untilQueues('writable', { topic }, [broker])
    const wanted = this.orders.size + 2 * Object.keys(KINDS).length
    await until('more messages are sent', () => this.orders.size >= wanted || this.failedSends.length > 0)
    assert.deepEqual(this.failedSends, [])
    assert.equal([...this.orders.values()].at(-1), broker)
  }

  async #untilQueues(op: string, request: object, brokers: string[]): Promise<void> {
    await until(`${op} ${JSON.stringify(request)}`, async () => {
      assert.deepEqual(await this.ask(op, request), queuesOn(...brokers))
      return true
    })
  }

  /** The bodies that a group has consumed with success, in their order. */
  consumedBy(group: string): string[] {
    return this.deliveries.filter(each => each.group === group && !each.failed).map(({ body }) => body)
  }

  async untilConsumed(group: string, bodies: readonly string[]): Promise<void> {
    await until(`${group} has consumed everything`, () => {
      const consumed = new Set(this.consumedBy(group))
      const missing = bodies.filter(body => !consumed.has(body))
      assert.equal(missing.length, 0, `${missing.length} are missing, such as ${missing.slice(0, 10).join(', ')}`)
      return true
    })
  }
}

/** The shell blocks of the page, in its order, with the addresses and files of this test. */
function commandsOfPage(nameServer: string, oldBroker: string, directory: string) {
  const local: Record<string, string> = { 'mq1:9876': nameServer, 'mq1:10911': oldBroker, '0.0.0.0': '127.0.0.1' }
  const localize = (word: string): string =>
    /^\/|\.(conf|yaml|jsonl)$/.test(word) ? join(directory, word) : (local[word] ?? word)
  const blocks = [...pageFrom('Join the old cluster').matchAll(/```sh\n(.*?)```/gs)].map(([, block]) =>
    [...block!.matchAll(/(?:rocketmq-native|mqadmin) (.*)/g)].map(([, line]) => line!.split(' ').map(localize))
  )
  assert.equal(blocks.length, 7)
  const env = { NAMESRV_ADDR: nameServer }
  const run = async (block: number): Promise<void> => {
    for (const words of blocks[block]!) {
      const [command, file] = words.at(-2) === '>' ? [words.slice(0, -2), words.at(-1)] : [words]
      const { stdout } = await succeeds(command, env)
      if (file !== undefined) writeFileSync(file, stdout)
    }
  }
  return {
    describe: () => run(0),
    startBroker: () => new Cli([...blocks[1]![0]!, '--port', '0'], env),
    createTopics: () => run(2),
    switchToNew: () => run(3),
    saveDeadLetters: () => run(4),
    goBack: () => run(5),
    pinToNew: () => javaOutput('org.apache.rocketmq.tools.command.MQAdminStartup', ...blocks[6]![0]!)
  }
}

/** This package's consumer, which fails as the group `billing` of Shop.java does. */
async function startOurConsumer(namesrvAddr: string, deliveries: Delivery[]): Promise<PushConsumer> {
  const group = 'shipping'
  const consumer = new PushConsumer({
    ...PATIENT,
    namesrvAddr,
    consumerGroup: group,
    pollNameServerInterval: 1_000,
    persistConsumerOffsetInterval: 500,
    onError: allow(LISTENER_FAILURE, REFUSED_SEND_BACK)
  })
  consumer.subscribe('Orders', '*', message => {
    const body = message.body.toString()
    const failed = body.startsWith('failing') && message.reconsumeTimes === 0
    deliveries.push({ group, body, broker: message.brokerName, failed })
    if (failed) throw new Error('refused')
  })
  await consumer.start()
  return consumer
}

describe('a move by joining the old cluster', () => {
  it("from RocksDB fails no send of Java's running clients, loses no message and keeps each key in order", async t => {
    using directory = new TemporaryDirectory()
    await using nameServer = await ApacheNameServer.start(SMALL_HEAP, undefined, { orderMessageEnable: true })
    await using old = await ApacheBroker.start({
      nameServerPort: nameServer.port,
      properties: { ...SETTINGS, brokerName: OLD, storeType: 'defaultRocksDB', mappedFileSizeCommitLog: 1 << 24 }
    })
    await using check = new Cli(['check-migration', '-n', nameServer.address])
    assert.equal(await check.exited(), 1)
    assert.match(check.stdout, /REFUSED .*storeType/)
    await using admin = new Admin({ ...PATIENT, namesrvAddr: nameServer.address })
    await admin.start()
    const topics = { Orders: { queues: QUEUES }, Ledger: { queues: QUEUES }, Payments: { queues: QUEUES, order: true } }
    await admin.apply({ topics, groups: { billing: {}, screens: {}, books: {}, reports: {}, shipping: {} } })
    const page = commandsOfPage(nameServer.address, old.address, directory.path)
    const untilEmpty = async (group: string): Promise<void> => {
      const isEmpty = async (): Promise<boolean> => {
        assert.equal(await countWaiting(nameServer.address, OLD, group), EMPTY)
        return true
      }
      await until(`the old broker has nothing for ${group}`, isEmpty, { everyMs: 1_000 })
    }

    await using shop = new Shop(await peerClassPath(), nameServer.address, directory.path)
    await using _ = await startOurConsumer(nameServer.address, shop.deliveries)
    for (const group of ['billing', 'screens', 'books', 'reports'] as const) {
      await shop.consume(group)
      await shop.untilReading(group, OLD)
    }
    const stopOrders = shop.sendOrders()
    await shop.sendEntries(8, OLD)
    await until('reports has offsets', async () => {
      const { queues } = await admin.groups.lag('reports', { topic: 'Orders' })
      return queues.length === QUEUES && queues.every(({ consumerOffset }) => consumerOffset.gt(0))
    })
    await shop.ask('leave', { group: 'reports' })

    // Steps 1 to 4.
    await page.describe()
    writeProperties(join(directory.path, 'new.conf'), SETTINGS)
    await using joined = page.startBroker()
    await joined.untilServing()
    await page.createTopics()
    await runProgram('Where groups start', nameServer.address)
    for (const group of ['billing', 'screens', 'books'] as const) await shop.untilReading(group, OLD, NEW)
    await shop.untilSendingTo(OLD)
    assert.ok(![...shop.orders.values()].includes(NEW), 'the new broker took a send before step 5')
    await shop.sendEntries(8, OLD)

    // Step 5, the way back, and step 5 again.
    await page.switchToNew()
    await shop.untilSendingTo(NEW)
    await page.goBack()
    await shop.untilSendingTo(OLD)
    await shop.sendEntries(100, OLD)
    // Counted while orders still arrive, because on a busy machine the program can take longer than they wait.
    assert.match(await countWaiting(nameServer.address, OLD, 'billing'), /delayed [1-9]\d*, timers [1-9]/)
    await page.switchToNew()
    const whenReadOnly = shop.deliveries.length
    await shop.untilSendingTo(NEW)
    await until('the ledger has no lag', async () =>
      (await admin.groups.lag('books', { topic: 'Ledger' })).lag.isZero()
    )
    await shop.sendEntries(20, NEW)
    assert.match(await page.pinToNew(), /success/)
    for (const key of ['a', 'b', 'c', 'd'])
      assert.equal(await shop.ask('send', { topic: 'Payments', body: key, key }), NEW)

    // Step 6. The page's 20 minutes for open transactions are a condition here.
    assert.notEqual(await countWaiting(nameServer.address, OLD, 'reports'), EMPTY)
    const transactions = [...shop.orders].filter(([body, broker]) => broker === OLD && kindOf(body) === 'transaction')
    await shop.untilConsumed(
      'billing',
      transactions.map(([body]) => body)
    )
    await shop.consume('reports')
    // The page asks for two runs, because one can miss a message that moves from one count to another.
    await untilEmpty('billing')
    for (const group of ['shipping', 'books', 'reports', 'billing']) await untilEmpty(group)

    // Step 7.
    await page.saveDeadLetters()
    await old.stop()
    await shop.untilReading('billing', NEW)
    await shop.untilSendingTo(NEW)
    await stopOrders()

    assert.deepEqual(shop.failedSends, [])
    const orders = [...shop.orders.keys()]
    const dead = orders.filter(body => kindOf(body) === 'dead')
    const expected = {
      billing: orders.filter(body => !dead.includes(body)),
      shipping: orders,
      screens: orders,
      reports: orders,
      books: shop.entries
    }
    for (const [group, bodies] of Object.entries(expected)) {
      await shop.untilConsumed(group, bodies)
      const duplicates = shop.consumedBy(group).filter((body, at, all) => all.indexOf(body) < at)
      t.diagnostic(`${group}: ${bodies.length} messages, ${duplicates.length} duplicates ${duplicates.join(', ')}`)
    }
    assert.deepEqual(byKey(shop.consumedBy('books')), byKey(shop.entries))

    const saved = readFileSync(join(directory.path, 'billing.jsonl'), 'utf8')
    await until('each dead letter is saved or on the new broker', async () => {
      const { stdout } = await succeeds(['messages', 'export', '-t', '%DLQ%billing', '-n', nameServer.address])
      const letters = `${saved}${stdout}`.trim().split('\n')
      const bodies = letters.map(line => (JSON.parse(line) as { body: string }).body)
      assert.deepEqual(new Set(bodies), new Set(dead))
      return true
    })

    // The move has met each case that the page describes.
    for (const group of ['billing', 'shipping']) {
      const late = shop.deliveries.slice(whenReadOnly).filter(each => each.group === group && !each.failed)
      const fromOld = late.filter(({ broker }) => broker === OLD).map(({ body }) => kindOf(body))
      for (const kind of ['level', 'timer', 'transaction', 'failing'])
        assert.ok(fromOld.includes(kind), `${group} got no ${kind} message from the read-only broker`)
      const moved = late.filter(({ body, broker }) => broker === NEW && shop.orders.get(body) === OLD)
      for (const kind of ['failingLevel', 'failingTimer', 'failingTransaction'])
        assert.ok(
          moved.some(({ body }) => kindOf(body) === kind),
          `no ${kind} of ${group} was retried on the new broker`
        )
      t.diagnostic(`${group}: ${fromOld.length} from the read-only broker, ${moved.length} retries moved`)
    }
  })
})
