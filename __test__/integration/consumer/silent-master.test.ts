/** Consumers on two plain masters, of which `b` is frozen or restarts. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Admin, Producer, Server } from '../../../ts/index.js'
import { MessageQueue, NameServer, PushConsumer, VirtualClock, startServer } from '../../../ts/index.js'
import { KILLED, OUTAGE, UNACKNOWLEDGED, allowInFile } from '../../support/background-errors.js'
import { start } from '../../support/checks/added-queues.js'
import { type Cli, spawnCli } from '../../support/cli.js'
import { numbered, startAdmin, startProducer } from '../../support/clients/clients.js'
import { KINDS, untilArrived } from '../../support/clients/consumer-kinds.js'
import { KillableRegistry } from '../../support/clients/killable.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePorts } from '../../support/ports.js'
import { type Connection, TcpProxy } from '../../support/tcp-proxy.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, UNACKNOWLEDGED, KILLED)

const directory = new TemporaryDirectory()
let nameServer: NameServer
let a: Server
let b: Cli
let admin: Admin
let producer: Producer

async function startB(): Promise<void> {
  const place = ['--port', '0', '--broker-name', 'b', '--data', `${directory.path}/b`]
  b = spawnCli(['broker', '-n', nameServer.address, ...place])
  await until('both have registered', async () => (await admin.brokers.list()).length === 2)
}

before(async () => {
  nameServer = await NameServer.start({ port: 0 })
  a = await startServer({ nameServers: [nameServer.address], config: { brokerName: 'a' } })
  admin = await startAdmin({ nameServerAddress: nameServer.address }, { mqClientApiTimeout: 30_000 })
  producer = await startProducer({ nameServerAddress: nameServer.address }, { sendMsgTimeout: 30_000 })
  await startB()
})

after(async () => {
  await Promise.all([admin.shutdown(), producer.shutdown()])
  await b[Symbol.asyncDispose]()
  for (const each of [a, nameServer]) await each.shutdown()
  directory[Symbol.dispose]()
})

const freeze = (): void => void process.kill(b.pid!, 'SIGSTOP')
const thaw = (): void => void process.kill(b.pid!, 'SIGCONT')
const send = (mq: MessageQueue, body: string) => producer.send({ topic: mq.topic, body }, mq)

/** Creates two queues on a master. The first has lost its first message, and has an old one. The second is empty. */
async function addQueues(topic: string, brokerName: string): Promise<[used: MessageQueue, empty: MessageQueue]> {
  await admin.topics.create(topic, { readQueueNums: 2, writeQueueNums: 2 }, { brokers: [brokerName] })
  const used = new MessageQueue(topic, brokerName, 0)
  await until('it is in the route', async () =>
    (await admin.topics.route(topic)).queueDatas.some(data => data.brokerName === brokerName)
  )
  await send(used, 'purged')
  await until('the topic is purged', async () => {
    await admin.topics.purge(topic, { before: Date.now() })
    return (await admin.offsets.min(used)).gt(0)
  })
  return [used, new MessageQueue(topic, brokerName, 1)]
}

async function startMember(kind: string, queues: MessageQueue[]) {
  const { topic } = queues[0]!
  const registry = new KillableRegistry()
  const names = { consumerGroup: topic, instanceName: topic, localOffsetStoreDir: directory.path }
  const subject = await start(KINDS[kind]!({ namesrvAddr: nameServer.address, ...names }, registry), topic, queues)
  return { ...subject, kill: () => registry.kill(subject.consumer) }
}

const OUTAGES = {
  frozen: { begin: async () => freeze(), end: async () => thaw() },
  restarting: { begin: async () => void (await b.interrupt('SIGTERM')), end: startB }
}

/** Runs a step for all kinds together, so that they share one outage. */
const forAll = <T, R>(items: readonly T[], step: (item: T) => Promise<R>): Promise<R[]> => Promise.all(items.map(step))

for (const [state, outage] of Object.entries(OUTAGES)) {
  describe(`while a master is ${state}`, () => {
    // An application's own store keeps no start.
    const kinds = Object.keys(KINDS).filter(kind => kind !== 'ownStore')

    it('a new group reads a queue without old messages, and begins the others at the start of its first member', async () => {
      const groups = await forAll(kinds, async kind => {
        const topic = `New_${state}_${kind}`
        const [onA, onB] = [await addQueues(topic, 'a'), await addQueues(topic, 'b')]
        for (const [used] of [onA, onB]) await send(used, 'old')
        return { kind, onA, onB, queues: [...onA, ...onB] }
      })
      // A start that is found by its time may lie a round trip earlier, so that no later message is skipped.
      const sentAtMs = Date.now()
      await until('the old messages are a second old', () => Date.now() - sentAtMs > 1_000)
      await outage.begin()
      await forAll(groups, async ({ kind, onA: [used, empty], queues }) => {
        const first = await startMember(kind, queues)
        await send(empty, 'at once')
        // A pop takes from all queues of a master.
        if (kind !== 'pop' && kind !== 'simple') await untilArrived(first, ['at once'])
        await first.kill()
        await send(used, 'meanwhile')
      }).finally(outage.end)
      await forAll(groups, async ({ kind, onB: [used], queues }) => {
        await send(used, 'later')
        await using second = await startMember(kind, queues)
        const got = (await untilArrived(second, ['later', 'meanwhile'])).filter(body => body !== 'at once')
        assert.deepEqual([kind, got], [kind, ['later', 'meanwhile']])
      })
    })

    it('a group whose offsets are all there skips nothing on an added master', async () => {
      const groups = await forAll(kinds, async kind => {
        const topic = `Old_${state}_${kind}`
        const onB = await addQueues(topic, 'b')
        await (await startMember(kind, onB)).consumer.shutdown()
        const onA = await addQueues(topic, 'a')
        for (const body of ['backlog 1', 'backlog 2']) await send(onA[0], body)
        return { kind, queues: [...onA, ...onB] }
      })
      await outage.begin()
      const members = await forAll(groups, ({ kind, queues }) => startMember(kind, queues)).finally(outage.end)
      await forAll(members, async member => {
        await untilArrived(member, ['backlog 1', 'backlog 2']).finally(() => member.consumer.shutdown())
      })
    })
  })
}

it('the pops that a frozen master does not respond to keep no workers from the other master', async t => {
  const topic = 'Popped'
  const queues = [(await addQueues(topic, 'a'))[0], (await addQueues(topic, 'b'))[0]]
  for (const mq of queues)
    await producer.send(
      numbered('job', 500).map(body => ({ topic, body })),
      mq
    )
  await using consumer = new PushConsumer({
    namesrvAddr: nameServer.address,
    consumerGroup: topic,
    consumeMode: 'POP',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    consumeThreadMax: 1,
    mqClientApiTimeout: 600_000
  })
  const calls = { a: 0, b: 0 }
  consumer.subscribe(topic, '*', ({ brokerName }) => (calls[brokerName as 'a' | 'b']++, sleep(5)))
  await consumer.start()
  await until('both are consumed', () => calls.a > 2 && calls.b > 2, { everyMs: 5 })
  t.after(thaw)
  freeze()
  const enough = calls.a + 20
  await until('the other master is consumed', () => calls.a > enough, { timeoutMs: 20_000 }).finally(thaw)
})

/** Like Apache's broker, the one behind it does not report its time. */
class TimelessProxy extends TcpProxy {
  protected override intercept({ down }: Connection): void {
    down.onBytes = bytes => down.pass(Buffer.from(bytes.toString('latin1').replaceAll('nowMs', 'other'), 'latin1'))
  }
}

it('a group that starts beside a frozen master skips nothing on a master whose clock is behind', async t => {
  const topic = 'Behind'
  using proxy = await new TimelessProxy().listen()
  const { port } = await freePorts()
  proxy.target = port
  const [clock, config] = [new VirtualClock(Date.now() - 60_000), { brokerName: 'c', advertisedPort: proxy.port }]
  const c = await startServer({ nameServers: [nameServer.address], port, clock, config })
  t.after(() => c.shutdown())
  await until('it has registered', async () => (await admin.brokers.list()).length === 3)
  await addQueues(topic, 'b')
  const [used] = await addQueues(topic, 'c')
  await send(used, 'old')
  t.after(thaw)
  freeze()
  await using member = await startMember('concurrent', [used])
  await send(used, 'early')
  thaw()
  clock.advance('2m')
  await send(used, 'late')
  assert.deepEqual((await untilArrived(member, ['late'])).toSorted(), ['early', 'late'])
})
