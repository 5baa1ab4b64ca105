/** One machine's clock is wrong: on a slave, on the master of a cluster, and on a single broker. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Admin, Broker, VirtualClock, startServer } from '../../ts/index.js'
import { RequestCode } from '../../ts/remoting/request-code.js'
import { TemporaryDirectory } from '../interop/helpers/owned.js'
import { freePort, freePorts } from '../interop/helpers/ports.js'
import { rawCommand } from '../interop/helpers/raw-command.js'
import { until } from '../interop/helpers/until.js'
import { Cli, cli } from './helpers/cli.js'
import { startProducer } from './helpers/clients.js'
import { GROUPS, brokersWith, deleteTopic, send } from './helpers/replica-groups.js'
import { DAY_MS, HOUR_MS, bodiesOf, createTopic, sendNamed } from './helpers/retention.js'
import { Site } from './helpers/site.js'

const onError = (): void => undefined

/** Preloaded into a node, it puts the wall clock ahead by as many seconds as the file CLOCK has bytes. */
const CLOCK_LIBRARY = `#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
int clock_gettime(clockid_t id, struct timespec *at) {
  static int (*real)(clockid_t, struct timespec *);
  if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
  struct stat file;
  int result = real(id, at);
  if (id == CLOCK_REALTIME && !stat(getenv("CLOCK"), &file)) at->tv_sec += file.st_size;
  return result;
}`

async function startAdmin(namesrvAddr: string): Promise<Admin> {
  const admin = new Admin({ namesrvAddr, onError })
  await admin.start()
  return admin
}

describe('a wrong clock', () => {
  it('of a slave lets nothing expire, and the slave follows what expires on its master', async () => {
    using directory = new TemporaryDirectory()
    const [clock, port] = [new VirtualClock(), await freePort()]
    await using master = await startServer({
      clock,
      config: { brokerRole: 'ASYNC_MASTER', haListenPort: await freePort() }
    })
    await using admin = await startAdmin(master.nameServerAddress)
    await using producer = await startProducer(master, { onError })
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
      await using admin = await startAdmin(server.nameServerAddress)
      await using producer = await startProducer(server, { onError })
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

  const skip = (process.platform !== 'linux' || process.arch !== 'x64') && 'preloads a library'
  it('of one replica group does not bring back a topic that another one has deleted', { skip }, async () => {
    using directory = new TemporaryDirectory()
    const [library, clock] = [join(directory.path, 'clock.so'), join(directory.path, 'clock')]
    execFileSync('cc', ['-shared', '-fPIC', '-o', library, '-xc', '-'], { input: CLOCK_LIBRARY })
    writeFileSync(clock, Buffer.alloc(5))
    await using site = await Site.plan({ groups: 3 })
    site.nodes[1]!.env = { LD_PRELOAD: library, CLOCK: clock }
    const { admin } = await site.start()
    const masters = async (): Promise<string[]> =>
      Promise.all(GROUPS.map(async name => (await admin.replicas.get(name)).master!.address))
    await admin.apply({ topics: { Brief: { queues: 1 } } })
    await until('each node has a master', () => admin.replicas.balance())
    for (const address of await masters()) await until('a send works', () => send(address, 'Brief').then(() => true))
    await until('it is deleted', () => deleteTopic(site.nodes[0]!.address, 'Brief').then(() => true))
    await until('it is gone everywhere', async () => (await brokersWith(admin, 'Brief')).length === 0)
  })

  it('of a master costs it the role and no message, and is reported', { skip }, async () => {
    using directory = new TemporaryDirectory()
    const path = (name: string | number): string => join(directory.path, `${name}`)
    execFileSync('cc', ['-shared', '-fPIC', '-o', path('clock.so'), '-xc', '-'], { input: CLOCK_LIBRARY })
    const ports = [await freePorts(), await freePorts(), await freePorts()]
    const peers = ports.map(({ nameServerPort }) => `127.0.0.1:${nameServerPort}`)
    const start = ({ port, nameServerPort }: (typeof ports)[number]): Cli => {
      const line = `broker --peers ${peers.join()} --host 127.0.0.1 --name-server-port ${nameServerPort} --port ${port}`
      writeFileSync(path(`${port}.clock`), '')
      const env = { LD_PRELOAD: path('clock.so'), CLOCK: path(`${port}.clock`) }
      return new Cli([...line.split(' '), '--data', path(port)], env)
    }
    await using first = start(ports[0]!)
    await using second = start(ports[1]!)
    await using third = start(ports[2]!)
    const nodes = [first, second, third]
    for (const node of nodes) await node.untilServing()
    const nameServerAddress = peers.join(';')
    await using admin = await startAdmin(nameServerAddress)
    await admin.peers.wait()
    await using producer = await startProducer({ nameServerAddress }, { onError, sendMsgTimeout: 20_000 })
    await createTopic(admin, 'Audit', HOUR_MS)
    await sendNamed(producer, 'Audit', ['a'])

    const master = async (): Promise<string | undefined> => (await admin.replicas.get('broker-a')).master?.address
    const address = await until('there is a master', master)
    const at = ports.findIndex(({ port }) => address.endsWith(`:${port}`))
    const untilLogged = (text: string): Promise<unknown> =>
      until(`"${text}" is logged`, () => (nodes[at]!.stdout + nodes[at]!.stderr).includes(text))
    truncateSync(path(`${ports[at]!.port}.clock`), 7_200)
    await sendNamed(producer, 'Audit', ['b'])
    await untilLogged('s ahead of the time of the replicas of broker broker-a')
    await until('another replica has the role', async () => ![address, undefined].includes(await master()))
    await until('doctor reports it', async () => {
      await using doctor = cli('doctor', '-n', nameServerAddress)
      await doctor.exited()
      return /the clock of broker broker-a .* ahead of the time of its replicas/.test(doctor.stdout)
    })
    assert.deepEqual(await until('the topic is read', () => bodiesOf(admin, 'Audit')), ['a', 'b'])
    for await (const { storeTimestamp } of admin.messages.read('Audit')) assert.ok(storeTimestamp <= Date.now())
    truncateSync(path(`${ports[at]!.port}.clock`), 0)
    await untilLogged('agrees with the other replicas again')
  })
})
