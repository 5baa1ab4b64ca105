/** One machine's clock is wrong: on a slave, on the master of a cluster, and on a single broker. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Broker, VirtualClock, startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { startAdmin, startProducer } from '../../support/clients/clients.js'
import { rawCommand } from '../../support/clients/raw-command.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { DAY_MS, HOUR_MS, bodiesOf, createTopic, sendNamed } from '../../support/servers/retention.js'
import { Site } from '../../support/servers/site.js'
import { until } from '../../support/until.js'
import { giveClocks, setAhead, skip } from '../helpers/wall-clocks.js'

allowInFile(OUTAGE)

async function untilDoctorSays(site: Site, finding: RegExp): Promise<void> {
  await until(`doctor says ${finding}`, async () => {
    await using doctor = cli('doctor', '-n', site.nameServerAddress)
    await doctor.exited()
    return finding.test(doctor.stdout.replaceAll(/\s+/g, ' '))
  })
}

describe('a wrong clock', () => {
  it('of a slave lets nothing expire, and the slave follows what expires on its master', async () => {
    using directory = new TemporaryDirectory()
    const [clock, port] = [new VirtualClock(), await freePort()]
    await using master = await startServer({
      clock,
      config: { brokerRole: 'ASYNC_MASTER', haListenPort: await freePort() }
    })
    await using admin = await startAdmin(master)
    await using producer = await startProducer(master)
    await createTopic(admin, 'Hour', HOUR_MS)
    await createTopic(admin, 'Day', DAY_MS)
    for (const topic of ['Hour', 'Day']) await sendNamed(producer, topic, ['a'])
    const ahead = new VirtualClock(Date.now() + 2 * DAY_MS)
    await using _ = await Broker.start({
      clock: ahead,
      config: {
        brokerRole: 'SLAVE',
        brokerId: 1,
        bindAddress: '127.0.0.1',
        listenPort: port,
        namesrvAddr: master.nameServerAddress,
        storePathRootDir: directory.path
      }
    })
    const onSlave = async (code: number, topic: string): Promise<string | undefined> => {
      ahead.advance(1_000)
      return (await rawCommand(port, code, { topic, queueId: '0' })).extFields?.['offset']
    }
    await until('it has copied', async () => (await onSlave(RequestCode.GET_MAX_OFFSET, 'Day')) === '1')
    clock.advance(2 * HOUR_MS)
    await until('it follows', async () => (await onSlave(RequestCode.GET_MIN_OFFSET, 'Hour')) === '1')
    assert.equal(await onSlave(RequestCode.GET_MIN_OFFSET, 'Day'), '0')
  })

  it('that was a month ahead at one start stops neither a schedule nor a purge up to now', async () => {
    using directory = new TemporaryDirectory()
    const tick = { everyMs: HOUR_MS, message: { topic: 'Jobs', body: 'tick' } }
    const startMs = Date.UTC(2030, 0, 1)
    for (const days of [30, 0]) {
      const clock = new VirtualClock(startMs + days * DAY_MS)
      await using server = await startServer({ clock, dataDir: directory.path })
      await using admin = await startAdmin(server)
      await using producer = await startProducer(server)
      if (days > 0) for (const topic of ['Jobs', 'Orders']) await createTopic(admin, topic)
      await admin.schedules.set('tick', tick)
      await sendNamed(producer, 'Orders', ['old'])
      const dueAt = startMs + days * DAY_MS + HOUR_MS
      await until('it is due next', async () => (await admin.schedules.get('tick'))?.nextDueAt === dueAt)
      clock.advance(HOUR_MS)
      await until('it has fired', async () => (await admin.schedules.get('tick'))?.lastDueAt === dueAt)
      if (days > 0) continue
      await sendNamed(producer, 'Orders', ['new'])
      assert.equal((await admin.topics.purge('Orders', { before: startMs - DAY_MS })).messages, 0)
      assert.equal((await admin.topics.purge('Orders', { before: dueAt })).messages, 2)
      assert.deepEqual([await bodiesOf(admin, 'Orders'), await bodiesOf(admin, 'Jobs')], [['new'], ['tick', 'tick']])
    }
  })

  it('of a master costs it the role and no message, and is reported', { skip }, async () => {
    await using site = await Site.plan()
    giveClocks(site, [0, 0, 0])
    const { admin, nameServerAddress } = await site.start()
    await using producer = await startProducer({ nameServerAddress }, { sendMsgTimeout: 20_000 })
    await createTopic(admin, 'Audit', HOUR_MS)
    await sendNamed(producer, 'Audit', ['a'])

    const master = async (): Promise<string | undefined> => (await admin.replicas.get('broker-a')).master?.address
    const address = await until('there is a master', master)
    const node = site.nodes.find(each => each.address === address)!
    const untilLogged = (text: string): Promise<unknown> =>
      until(`"${text}" is logged`, () => node.output.includes(text))
    setAhead(node, 7_200)
    await sendNamed(producer, 'Audit', ['b'])
    await untilLogged('s ahead of the time of the replicas of broker broker-a')
    await until('another replica has the role', async () => ![address, undefined].includes(await master()))
    await untilDoctorSays(site, /the clock of broker broker-a .* ahead of the time of its replicas/)
    assert.deepEqual(await until('the topic is read', () => bodiesOf(admin, 'Audit')), ['a', 'b'])
    for await (const { storeTimestamp } of admin.messages.read('Audit')) assert.ok(storeTimestamp <= Date.now())
    setAhead(node, 0)
    await untilLogged('agrees with the other replicas again')
  })

  it('that no majority can outvote is reported', { skip }, async () => {
    await using site = await Site.plan()
    giveClocks(site, [0, 0, 0])
    const { nodes } = await site.start()
    await Promise.all(nodes.map(node => node.stop()))
    setAhead(nodes[1]!, 7_200)
    await Promise.all(nodes.slice(0, 2).map(node => node.start(site.asCluster)))
    await untilDoctorSays(site, /the clocks of broker broker-a .* disagree/)
  })
})
