/** The recipes of docs/develop/transactions.md publish a message exactly when its write commits. */
import assert from 'node:assert/strict'
import { after, afterEach, before, beforeEach, describe, it } from 'node:test'
import type { Server } from '../../ts/index.js'
import { Admin, startServer } from '../../ts/index.js'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { TemporaryDirectory } from '../support/owned.js'
import { until } from '../support/until.js'
import { Postgres } from './helpers/postgres.js'
import { RecipeProcess, TABLES, compileRecipes } from './helpers/recipes.js'

allowInFile(OUTAGE)

const project = new TemporaryDirectory()
const processes: RecipeProcess[] = []
let postgres: Postgres
let server: Server
let admin: Admin

before(async () => {
  await compileRecipes(project.path)
  postgres = await Postgres.create()
  await postgres.query(TABLES)
})
after(() => postgres?.[Symbol.asyncDispose]())

async function startBroker(options: Parameters<typeof startServer>[0]): Promise<void> {
  server = await startServer(options)
  admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  await admin.topics.create('Payments', { readQueueNums: 1, writeQueueNums: 1 })
}

async function stopAll(): Promise<void> {
  await Promise.all(processes.splice(0).map(each => each.kill()))
  await admin.shutdown()
  await server[Symbol.asyncDispose]()
  await postgres.query('truncate payments, outcomes, outbox')
}

function run(recipe: string, env: NodeJS.ProcessEnv = {}): RecipeProcess {
  const scene = { ...postgres.env, NAMESRV_ADDR: server.nameServerAddress, RECIPE: recipe }
  const started = new RecipeProcess(project.path, { ...scene, ...env })
  processes.push(started)
  return started
}

const pausedAt = (step: string, recipe: string, env: NodeJS.ProcessEnv = {}): Promise<RecipeProcess> =>
  run(recipe, { ...env, PAUSE: step }).prints(/paused/)

async function killAt(step: string, recipe: string, env: NodeJS.ProcessEnv = {}): Promise<void> {
  await (await pausedAt(step, recipe, env)).kill()
}

async function stored(): Promise<{ body: string; keys: string | undefined }[]> {
  const messages = []
  for await (const { body, keys } of admin.messages.read('Payments')) messages.push({ body: String(body), keys })
  return messages
}

const published = async (): Promise<string[]> => (await stored()).map(({ body }) => body)
const payments = (): Promise<string[]> => postgres.query('select order_id from payments order by 1')
const untilRows = (query: string, count: number): Promise<unknown> =>
  until(`${count} rows of ${query}`, async () => (await postgres.query(query)).length === count)
const untilBlocked = (): Promise<unknown> => untilRows('select pid from pg_locks where not granted', 1)

async function assertOutcome(orders: readonly string[]): Promise<void> {
  await until('the messages are visible', async () => (await published()).length >= orders.length)
  assert.deepEqual({ published: await published(), paid: await payments() }, { published: orders, paid: orders })
}

describe('a transactional message', () => {
  // Checks come early and often, so a recipe that answers 'UNKNOWN' loses its message within seconds.
  const config = { transactionTimeOut: 2_000, transactionCheckInterval: 100, transactionCheckMax: 3 }
  beforeEach(() => startBroker({ config }))
  afterEach(stopAll)

  for (const step of ['before begin', 'after insert into outcomes', 'before commit', 'after commit']) {
    it(`follows the database after a kill ${step}`, async () => {
      await killAt(step, 'transactional', { ORDER: 'a' })
      const hasCommitted = step === 'after commit'
      await run('transactional').prints(hasCommitted ? /COMMIT_MESSAGE/ : /ROLLBACK_MESSAGE/)
      await assertOutcome(hasCommitted ? ['a'] : [])
    })
  }

  it('is not published for a second payment, which the database refuses', async () => {
    const first = await run('transactional', { ORDER: 'a' }).prints(/paid/)
    await assertOutcome(['a'])
    await first.kill()
    const second = await run('transactional', { ORDER: 'a' }).prints(/refused: duplicate key.*payments/)
    await second.prints(/ROLLBACK_MESSAGE/)
    await assertOutcome(['a'])
  })

  it('is published if its check arrives while the transaction is open', async () => {
    const payer = await pausedAt('before commit', 'transactional', { ORDER: 'a' })
    await untilBlocked()
    payer.resume()
    await payer.prints(/paid/)
    await assertOutcome(['a'])
  })

  it('is not written if its check arrives before the transaction begins', async () => {
    const payer = await pausedAt('before begin', 'transactional', { ORDER: 'a' })
    await untilRows('select committed from outcomes', 1)
    payer.resume()
    await payer.prints(/refused: duplicate key.*outcomes/)
    await payer.prints(/ROLLBACK_MESSAGE/)
    await assertOutcome([])
  })

  it('outlasts an outage of the database that is longer than all checks', async () => {
    await killAt('after commit', 'transactional', { ORDER: 'a' })
    await postgres.crash()
    await run('transactional').prints(/connect ECONNREFUSED/)
    await postgres.start()
    await assertOutcome(['a'])
  })
})

const pay = (order: string, env = {}): Promise<unknown> => run('outbox', { ORDER: order, ...env }).prints(/paid/)

async function relayAll(recipe = 'outbox'): Promise<void> {
  run(recipe)
  await untilRows('select seq from outbox', 0)
}

describe('an outbox', () => {
  beforeEach(() => startBroker({ clock: 'virtual' }))
  afterEach(stopAll)

  it('publishes only the writes that have committed', async () => {
    await killAt('after insert into payments', 'outbox', { ORDER: 'a' })
    await killAt('before commit', 'outbox', { ORDER: 'b' })
    await killAt('after commit', 'outbox', { ORDER: 'c' })
    await run('outbox', { ORDER: 'c' }).prints(/refused: duplicate key/)
    await relayAll()
    assert.deepEqual([await published(), await payments()], [['c'], ['c']])
  })

  for (const step of ['after delete', 'before commit', 'after commit']) {
    it(`publishes each row once after its relay is killed ${step}`, async () => {
      await pay('a')
      await pay('b')
      await killAt(step, 'outbox')
      await relayAll()
      assert.deepEqual(await published(), ['a', 'b'])
    })
  }

  it('publishes a row that commits after a later one was sent', async () => {
    const slow = await pausedAt('before commit', 'outbox', { ORDER: 'a' })
    await pay('b')
    await relayAll()
    slow.resume()
    await slow.prints(/paid/)
    await untilRows('select seq from outbox', 0)
    assert.deepEqual(await published(), ['b', 'a'])
  })

  it('keeps the order with two relays', async () => {
    await postgres.query("insert into outbox (topic, key, body) select 'Payments', 'k', generate_series(1, 100)")
    // Without ids, so that the broker cannot hide a row that both send.
    const first = await pausedAt('after delete', 'no-ids')
    run('no-ids')
    await untilBlocked()
    first.resume()
    await untilRows('select seq from outbox', 0)
    const all = Array.from({ length: 100 }, (_, index) => String(index + 1))
    assert.deepEqual(await published(), all)
  })

  it('publishes once if the database crashes between the send and the commit', async () => {
    await pay('a')
    const relay = await pausedAt('before commit', 'outbox')
    await postgres.crash()
    relay.resume()
    await postgres.start()
    await untilRows('select seq from outbox', 0)
    assert.deepEqual(await published(), ['a'])
  })

  it('takes writes and keeps their rows while the broker is down', async () => {
    await admin.shutdown()
    await server[Symbol.asyncDispose]()
    await pay('a')
    await (await run('outbox').prints(/Error/)).kill()
    await startBroker({})
    await relayAll()
    assert.deepEqual(await published(), ['a'])
  })

  it('delays a message, and sends one at once whose time has passed', async () => {
    await pay('later', { DELIVER_AT: String(Date.now() + 3_600_000) })
    await pay('overdue', { DELIVER_AT: String(Date.now() - 3_600_000) })
    await relayAll()
    assert.deepEqual(await published(), ['overdue'])
    await server.clock!.advance('61m')
    await until('the delayed message', async () => (await published()).includes('later'))
  })

  for (const [situation, recipe, windowMs, copies] of [
    ['within a longer window', 'outbox', 3_600_000, 1],
    ['beyond the window', 'outbox', 120_000, 2],
    ["without ids, as on Apache's broker", 'no-ids', 3_600_000, 2]
  ] as const) {
    it(`stores a repeated row ${copies === 1 ? 'once' : 'twice under one key'} after an outage ${situation}`, async () => {
      await admin.apply({ topics: { Payments: { attributes: { 'deduplication.window.ms': String(windowMs) } } } })
      await pay('a')
      const [keys] = await postgres.query('select id from outbox')
      await killAt('before commit', recipe)
      await server.clock!.advance('10m')
      await relayAll(recipe)
      const expected = Array.from({ length: copies }, () => ({ body: 'a', keys }))
      assert.deepEqual(await stored(), expected)
    })
  }
})
