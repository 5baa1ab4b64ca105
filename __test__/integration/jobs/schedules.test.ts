/** Recurring schedules: due times, missed times, restarts, failovers, several brokers, permissions and tools. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { SchedulePage } from '../../../ts/console/types.js'
import {
  Admin,
  type MessageExt,
  NotSupportedError,
  type ScheduleInfo,
  type ScheduleSettings,
  type ServerOptions,
  VirtualClock,
  startCluster,
  startServer
} from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { ask, startConsole, tokenOf } from '../../support/checks/console.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, startAdmin } from '../../support/clients/clients.js'
import { rawCommand } from '../../support/clients/raw-command.js'
import { FakeServer, knows, reply } from '../../support/fakes/fake-server.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { makeMaster } from '../../support/servers/masters.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const START = Date.parse('2027-03-27T00:00Z')
const HOUR = 3_600_000
const message = { topic: 'Jobs', body: 'tick' }
const PERIOD = 5_000
const periodic = { everyMs: PERIOD, message }

/** The messages of a topic, by due time. */
async function stored(admin: Admin, topic = message.topic): Promise<MessageExt[]> {
  const all: MessageExt[] = []
  for await (const each of admin.messages.read(topic)) all.push(each)
  return all.sort((a, b) => a.schedule!.dueAt - b.schedule!.dueAt)
}

async function setUp(options: ServerOptions = {}, clock = new VirtualClock(START)) {
  const server = await startServer({ clock, ...options })
  const admin = await startAdmin(server)
  return {
    server,
    admin,
    clock,
    schedules: admin.schedules,
    startSecondBroker: async () =>
      startServer({
        clock,
        port: await freePort(),
        nameServers: [server.nameServerAddress],
        config: { brokerName: 'broker-b' }
      }),
    /** Waits until `tick` has fired for this period after the start. It returns the period and `missed` of each message. */
    async firedUpTo(period: number): Promise<number[][]> {
      const hasFired = async () => (await admin.schedules.get('tick'))?.lastDueAt === START + period * PERIOD
      await until(`period ${period} has fired`, hasFired, { everyMs: 5 })
      const all = await until('the topic can be read', () => stored(admin))
      return all.map(({ schedule }) => [(schedule!.dueAt - START) / PERIOD, schedule!.missed])
    },
    async [Symbol.asyncDispose]() {
      for (const each of [admin, server]) await each.shutdown()
    }
  }
}

async function run(nameServer: string, ...command: string[]): Promise<string> {
  await using child = cli(...command, '-n', nameServer)
  assert.equal(await child.exited(), 0, child.stdout + child.stderr)
  return child.stdout
}

describe('a schedule', () => {
  it('sends its message at the local time of its zone, with its name and the due time', async () => {
    await using setup = await setUp()
    const { schedules, clock, server } = setup
    const full = { ...message, tags: 'report', keys: 'a b', priority: 2, properties: { tenant: 'x' } }
    const settings = { cron: '0 6 * * *', timeZone: 'Europe/Berlin', message: full }
    await assert.rejects(schedules.set('report', settings), /a priority needs a topic with message.type=PRIORITY/)
    await setup.admin.topics.create('Jobs', { attributes: { 'message.type': 'PRIORITY' } })
    const set = await schedules.set('report', settings)
    assert.deepEqual([set.nextDueAt, set.lastDueAt], [START + 5 * HOUR, undefined])
    assert.deepEqual(set.message, { ...full, body: Buffer.from('tick') })
    await using consumer = await TestConsumer.start(server, { topic: 'Jobs', expression: 'report' })
    clock.advance('5h')
    await consumer.untilReceived(1)
    // Daylight saving time begins.
    clock.advance('23h')
    const [first, second] = await consumer.untilReceived(2)
    assert.deepEqual(first!.schedule, { name: 'report', dueAt: START + 5 * HOUR, missed: 0 })
    assert.equal(second!.schedule!.dueAt, START + 28 * HOUR)
    assert.deepEqual([first!.keys, first!.getProperty('tenant'), first!.queueId], ['a b', 'x', 2])
    assert.notEqual(first!.msgId, second!.msgId)
  })

  it('reaches a POP worker after each long jump of a virtual clock', async () => {
    await using setup = await setUp()
    await setup.schedules.set('daily', { cron: '@daily', message })
    await using worker = await TestConsumer.start(setup.server, { topic: 'Jobs', consumeMode: 'POP' })
    for (let day = 1; day <= 60; day++) {
      setup.clock.advance('24h')
      const hasArrived = () => worker.received.some(({ schedule }) => schedule!.dueAt === START + day * 24 * HOUR)
      await until(`day ${day} has arrived`, hasArrived, { everyMs: 2 })
    }
  })

  it('keeps its due times when many workers set it again, and counts a new timing from then', async () => {
    await using setup = await setUp()
    const { schedules, clock } = setup
    for (const [period, body] of ['one', 'one', 'two'].entries()) {
      await Promise.all([1, 2, 3].map(() => schedules.set('tick', { ...periodic, message: { ...message, body } })))
      // Of two times that are due at once, only the later fires.
      if (period > 0) await setup.firedUpTo(period)
      clock.advance(PERIOD)
    }
    await schedules.set('tick', { everyMs: 2 * PERIOD, message })
    clock.advance(PERIOD)
    assert.deepEqual((await setup.firedUpTo(4)).map(String), ['1,0', '2,0', '3,0', '4,0'])
    assert.deepEqual(
      (await stored(setup.admin)).map(({ body }) => String(body)),
      ['one', 'one', 'two', 'tick']
    )
  })

  it('sends the latest time that it missed while the broker was down, and no time twice', async () => {
    using directory = new TemporaryDirectory()
    const clock = new VirtualClock(START)
    {
      await using setup = await setUp({ dataDir: directory.path }, clock)
      await setup.schedules.set('tick', periodic)
      clock.advance(PERIOD)
      await setup.firedUpTo(1)
    }
    clock.advance(5 * PERIOD)
    await using setup = await setUp({ dataDir: directory.path }, clock)
    assert.deepEqual((await setup.firedUpTo(6)).map(String), ['1,0', '6,4'])
    assert.equal((await setup.schedules.list())[0]!.missed, 4)
  })

  it('catches up with the last 1,000 times if it is to send all', async () => {
    using directory = new TemporaryDirectory()
    const clock = new VirtualClock(START)
    {
      await using setup = await setUp({ dataDir: directory.path }, clock)
      await setup.schedules.set('tick', { cron: '*/5 * * * * *', catchUp: 'all', message })
    }
    clock.advance(1_005 * PERIOD)
    await using setup = await setUp({ dataDir: directory.path }, clock)
    const expected = Array.from({ length: 1_000 }, (_, at) => [at + 6, at === 0 ? 5 : 0])
    assert.deepEqual(await setup.firedUpTo(1_005), expected)
  })

  it('stays paused when it is set again, skips the times of the pause, and ends with its deletion', async () => {
    await using setup = await setUp()
    const { schedules, clock } = setup
    await schedules.set('tick', periodic)
    clock.advance(PERIOD)
    await schedules.pause('tick')
    clock.advance(3 * PERIOD)
    const { paused, nextDueAt } = await schedules.set('tick', periodic)
    assert.deepEqual([paused, nextDueAt], [true, undefined])
    await schedules.resume('tick')
    clock.advance(PERIOD)
    assert.deepEqual([await schedules.delete('tick'), await schedules.delete('tick')], [true, false])
    await assert.rejects(schedules.pause('tick'), /schedule tick does not exist/)
    clock.advance(3 * PERIOD)
    assert.equal((await schedules.set('tick', periodic)).lastDueAt, undefined)
    clock.advance(PERIOD)
    assert.deepEqual((await setup.firedUpTo(9)).map(String), ['1,0', '5,0', '9,0'])
  })

  it('reports a deleted or read-only topic, holds up no other schedule, and fires once the topic is back', async () => {
    await using setup = await setUp()
    const { admin, schedules, clock, server } = setup
    for (const topic of ['Deleted', 'Closed'])
      await schedules.set(topic, { ...periodic, message: { topic, body: 'x' } })
    await schedules.set('tick', periodic)
    await admin.topics.delete('Deleted')
    await admin.topics.update('Closed', { perm: 4 })
    clock.advance(2 * PERIOD)
    await setup.firedUpTo(2)
    const [closed, deleted, tick] = await schedules.list()
    assert.match(closed!.problem!, /topic Closed is read-only on broker/)
    assert.match(deleted!.problem!, /topic Deleted does not exist on broker/)
    assert.deepEqual([deleted!.nextDueAt, tick!.problem], [START + PERIOD, undefined])
    await using doctor = cli('doctor', '-n', server.nameServerAddress)
    assert.equal(await doctor.exited(), 1)
    assert.match(doctor.stdout, /cannot fire 2 of its schedules/)

    await schedules.pause('Closed')
    assert.equal((await admin.brokers.runtime(server.brokerAddress))['droppedMessages'], '2')
    await admin.topics.create('Deleted')
    clock.advance('1s')
    const [late] = await until('it has fired', async () => {
      const all = await stored(admin, 'Deleted')
      return all.length > 0 && all
    })
    assert.deepEqual(late!.schedule, { name: 'Deleted', dueAt: START + 2 * PERIOD, missed: 1 })
  })

  it('is refused with the reason if it could not work as given', async () => {
    await using setup = await setUp({ config: { autoCreateTopicEnable: false } })
    await setup.admin.topics.create('Jobs')
    const cases: [object, RegExp][] = [
      [{ cron: '61 * * * *', message }, /cron expression "61 \* \* \* \*" is invalid/],
      [{ cron: '0 0 30 2 *', message }, /matches no future time/],
      [{ cron: '@daily', timeZone: 'Berlin', message }, /time zone "Berlin" is unknown/],
      [{ cron: '@daily', tz: 'UTC', message }, /cannot have the field tz/],
      [{ ...periodic, cron: '@daily' }, /needs either/],
      [{ ...periodic, everyMs: 999 }, /from 1 second/],
      [{ ...periodic, catchUp: 'none' }, /catchUp must be/],
      [{ ...periodic, message: { ...message, delayMs: 5 } }, /cannot have the field delayMs/],
      [{ ...periodic, message: { ...message, body: '' } }, /body is empty/],
      [{ ...periodic, message: { ...message, body: Buffer.alloc(16_385) } }, /16385 bytes, and the limit is 16384/],
      [{ ...periodic, message: { ...message, topic: 'Missing' } }, /the topic does not exist there/]
    ]
    for (const [settings, error] of cases)
      await assert.rejects(setup.schedules.set('tick', settings as ScheduleSettings), error)
    await assert.rejects(setup.schedules.set('no spaces', periodic), /1 to 127 letters/)
    assert.deepEqual(await setup.schedules.list(), [])
  })

  it('belongs to the users who may send to its topic', async () => {
    await using secured = await setUpSecured(['Jobs', 'Payroll'])
    await secured.addUser('shop', 'Allow Pub Topic:Jobs')
    await using shop = new Admin({ namesrvAddr: secured.namesrvAddr, credentials: keyOf('shop') })
    await shop.start()
    const payroll = { ...periodic, message: { topic: 'Payroll', body: 'secret' } }
    await secured.admin.schedules.set('payroll', payroll)
    await shop.schedules.set('tick', periodic)
    await shop.schedules.pause('tick')
    await assert.rejects(shop.schedules.set('tick', payroll), /no permission to access Topic:Payroll.*action Pub/)
    await assert.rejects(shop.schedules.get('payroll'), /no permission to access Topic:Payroll/)
    await assert.rejects(shop.schedules.list(), /no permission/)
    // Admin reads a schedule before it changes one, so these are sent directly.
    for (const code of [21042, 21045, 21046]) {
      const { remark } = await secured.signed('shop', code, { name: 'payroll', topic: 'Jobs', paused: true })
      assert.match(remark ?? '', /no permission to access Topic:Payroll/)
    }
    assert.equal(await shop.schedules.delete('tick'), true)
  })

  it('fires on one of several brokers, and is not created again while that is down', async () => {
    const clock = new VirtualClock(START)
    await using setup = await setUp({ config: { brokerName: 'broker-a' } }, clock)
    const { admin, schedules } = setup
    await using second = await setup.startSecondBroker()
    await admin.topics.create('Jobs', {}, { brokers: ['broker-b'] })
    await Promise.all([1, 2, 3].map(() => schedules.set('tick', periodic)))
    await admin.topics.create('Jobs', {}, { brokers: ['broker-a'] })
    assert.equal((await schedules.set('tick', periodic)).brokerName, 'broker-b')
    clock.advance(PERIOD)
    assert.deepEqual(await setup.firedUpTo(1), [[1, 0]])

    await second.shutdown()
    await until('it is gone', async () => (await admin.brokers.list()).length === 1)
    await assert.rejects(schedules.set('tick', periodic), /broker broker-b, which fires it, is down/)
    await assert.rejects(schedules.delete('tick'), /broker broker-b, which fires it, is down/)
    await assert.rejects(schedules.list(), /broker broker-b is absent/)
    await admin.brokers.retire('broker-b')
    assert.match((await schedules.list())[0]!.problem!, /is down/)
    await schedules.delete('tick', { force: true })
    assert.equal((await schedules.set('tick', periodic)).brokerName, 'broker-a')
  })

  it('refuses a change to a topic that only other brokers have', async () => {
    await using setup = await setUp({ config: { brokerName: 'broker-a' } })
    const { admin, schedules } = setup
    await schedules.set('tick', periodic)
    await using _ = await setup.startSecondBroker()
    await admin.topics.create('Orders', {}, { brokers: ['broker-b'] })
    const changed = { ...periodic, message: { ...message, topic: 'Orders' } }
    await assert.rejects(
      schedules.set('tick', changed),
      /broker broker-a, but topic Orders is only on broker-b; delete/
    )
    assert.equal((await schedules.get('tick'))!.topic, 'Jobs')
    await schedules.delete('tick')
    assert.equal((await schedules.set('tick', changed)).brokerName, 'broker-b')
    assert.equal((await admin.topics.route('Orders')).brokerDatas.length, 1)
  })

  it('is set again while the route of its topic lists only other brokers', async () => {
    await using setup = await setUp({ config: { brokerName: 'broker-a' } })
    const { admin, schedules, server } = setup
    await schedules.set('tick', periodic)
    await using _ = await setup.startSecondBroker()
    const nameServerPort = Number(server.nameServerAddress.split(':')[1])
    await rawCommand(nameServerPort, RequestCode.DELETE_TOPIC_IN_NAMESRV, { topic: 'Jobs' })
    await admin.topics.create('Jobs', {}, { brokers: ['broker-b'] })
    assert.equal((await schedules.set('tick', periodic)).brokerName, 'broker-a')
    const { brokerDatas } = await admin.topics.route('Jobs')
    assert.deepEqual(
      brokerDatas.map(({ brokerName }) => brokerName),
      ['broker-b']
    )
  })

  it('fires on one of several replica groups', async () => {
    await using cluster = await startCluster({ replicaGroups: 2 })
    await using admin = await startAdmin(cluster)
    await Promise.all([1, 2, 3].map(() => admin.schedules.set('tick', { everyMs: 1_000, message })))
    await until('it has fired twice', async () => (await stored(admin)).length >= 2)
    assert.deepEqual(new Set((await stored(admin)).map(({ brokerName }) => brokerName)), new Set(['broker-a']))
    assert.deepEqual(
      (await admin.schedules.list()).map(({ brokerName, problem }) => [brokerName, problem]),
      [['broker-a', undefined]]
    )
  })

  it('fires each time once while masters stop and are isolated', async () => {
    await using cluster = await startCluster({ replicas: 3 })
    await using admin = await startAdmin(cluster)
    await admin.topics.create('Jobs')
    await admin.schedules.set('tick', { everyMs: 1_000, catchUp: 'all', message })
    const firesAgain = async (through = admin): Promise<void> => {
      const now = Date.now()
      await until('it fires', async () => (await through.schedules.get('tick'))!.lastDueAt! > now)
    }
    await firesAgain()
    const first = await cluster.master()
    await first.stop()
    await firesAgain()
    await first.restart()
    // It goes on firing, and truncates that when it returns.
    const second = await cluster.master()
    second.isolate()
    // The name server of an isolated node knows no master.
    await using majority = await startAdmin(await cluster.master())
    await firesAgain(majority)
    second.reconnect()
    await makeMaster(cluster, admin, second)
    await firesAgain()
    const times = (await until('the topic can be read', () => stored(admin))).map(({ schedule }) => schedule!.dueAt)
    assert.ok(times.length >= 4)
    assert.deepEqual(
      times,
      times.map((_, at) => times[0]! + at * 1_000)
    )
  })

  it("is refused by name on Apache's broker", async () => {
    await using apache = await FakeServer.start((request, socket) => void socket.write(reply(request, { code: 3 })))
    await using names = await FakeServer.start(
      (request, socket) => void socket.write(knows(['old', apache.address])(request))
    )
    await using admin = await startAdmin({ nameServerAddress: names.address })
    await assert.rejects(
      admin.schedules.set('tick', periodic),
      error => error instanceof NotSupportedError && /broker old is Apache's.*has no schedules/.test(error.message)
    )
  })

  it('is managed on the command line', async () => {
    await using setup = await setUp()
    const command = (...words: string[]) => run(setup.server.nameServerAddress, 'schedules', ...words)
    assert.match(await command('set', 'tick', '{}', '-t', 'Jobs', '--every', '5m'), /^tick +Jobs +every 5 min +2027-/m)
    await command('set', 'tick', '{}', '-t', 'Jobs', '--cron', '0 6 * * MON', '--time-zone', 'Asia/Tokyo')
    await command('pause', 'tick')
    assert.match(await command(), /^tick +Jobs +0 6 \* \* MON \(Asia\/Tokyo\) +paused/m)
    await command('resume', 'tick')
    const [listed] = JSON.parse(await command('list', '--json')) as ScheduleInfo[]
    assert.equal(listed!.nextDueAt, Date.parse('2027-03-28T21:00Z'))
    await command('delete', 'tick', '--yes')
    assert.match(await command('list'), /no schedules/)
  })

  it('is listed by a read-only console, and changed only by a writable one', async () => {
    await using setup = await setUp()
    await setup.schedules.set('tick', periodic)
    for (const isWritable of [false, true]) {
      const page = await startConsole(setup.server.nameServerAddress, isWritable)
      try {
        const headers = { origin: page.url, 'x-console-token': await tokenOf(page) }
        const { status } = await ask(`${page.url}/api/schedules/change?name=tick&action=pause`, headers, 'POST')
        const { rows } = JSON.parse((await ask(`${page.url}/api/schedules?search=job`)).text) as SchedulePage
        assert.deepEqual([status, rows.map(({ paused }) => paused)], isWritable ? [200, [true]] : [403, [false]])
      } finally {
        await page.close()
      }
    }
  })
})
