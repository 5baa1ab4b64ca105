/** A bit flips on disk: with good copies on other replicas, with none, and on a single broker. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import type { Cluster, ClusterNode, Server } from '../../../ts/index.js'
import {
  Admin,
  MessagesDamagedError,
  MessagesExpiredError,
  follow,
  startCluster,
  startServer
} from '../../../ts/index.js'
import { OUTAGE, allow, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, sendTexts, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { makeMaster } from '../../support/servers/masters.js'
import { SMALL_FILES, bodiesOf, createTopic } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'
import { flipBit, hasText } from '../helpers/damage.js'

allowInFile(OUTAGE)

const topic = 'Payments'
const [before, victim, after] = ['pay 1049', 'pay 1050', 'pay 1051']
/** Then a message has all its checksums once it is acknowledged. */
const config = { flushDiskType: 'SYNC_FLUSH' } as const
const logOf = ({ dataDir }: ClusterNode): string => join(dataDir, 'commitlog')

async function fill(server: Server | Cluster): Promise<Admin> {
  const admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  await createTopic(admin, topic)
  await using producer = await startProducer(server, { sendMsgTimeout: 20_000 })
  await sendTexts(producer, topic, [before])
  await producer.send({ topic, body: victim, properties: { account: 'DE-1234' } })
  await sendTexts(producer, topic, [after])
  return admin
}

/**
 * The directory of a running broker is what a kill would leave. Its large files that follow from the log are left out.
 * So is its lock, which Windows does not let others read.
 */
function copyAsCrashed(running: string, dataDir: string): void {
  cpSync(running, dataDir, { recursive: true, filter: path => !/(index|timerwheel|lock|\.tmp)$/.test(path) })
}

async function doctor({ nameServerAddress }: Server | Cluster): Promise<string> {
  await using child = cli('doctor', '-n', nameServerAddress)
  await child.exited()
  return child.stdout.replaceAll(/\s+/g, ' ')
}

describe('a flipped bit', () => {
  it('in a property on the master is repaired from a slave before a consumer gets the message', async () => {
    const events: string[] = []
    await using cluster = await startCluster({ config, onEvent: line => events.push(line) })
    await using _ = await fill(cluster)
    const isRepaired = flipBit(logOf(await cluster.master()), 'DE-1234')
    await using consumer = await TestConsumer.start(cluster, { topic, onError: allow(/is being repaired/) })
    const received = await consumer.untilReceived(3)
    assert.equal(received.find(({ body }) => `${body}` === victim)?.properties.get('account'), 'DE-1234')
    assert.ok(isRepaired())
    await until('it is reported', () =>
      events.some(line => /repaired commitlog: .*message 1 in queue 0 of topic Payments\) is restored from/.test(line))
    )
    assert.match(await doctor(cluster), /has repaired damage in 1 place/)
  })

  it('on a slave is found and repaired although nobody reads it', async () => {
    await using cluster = await startCluster({ config })
    await using _ = await fill(cluster)
    const master = await cluster.master()
    const isRepaired = flipBit(logOf(cluster.nodes.find(node => node !== master)!), victim)
    await until('it is repaired', isRepaired, { timeoutMs: 90_000, everyMs: 200 })
  })

  it('in every copy holds up neither a new replica nor a consumer, which is told what it misses', async () => {
    await using cluster = await startCluster({ config })
    await using admin = await fill(cluster)
    const master = await cluster.master()
    const fresh = cluster.nodes.find(node => node !== master)!
    await fresh.stop()
    rmSync(fresh.dataDir, { recursive: true })
    for (const node of cluster.nodes) if (node !== fresh) flipBit(logOf(node), victim)
    await fresh.restart()
    await makeMaster(cluster, admin, fresh)
    const errors: Error[] = []
    await using consumer = await TestConsumer.start(cluster, { topic, onError: error => errors.push(error) })
    await consumer.untilReceived(2)
    assert.deepEqual(consumer.bodies, [before, after])
    const missed = errors.filter(error => error instanceof MessagesDamagedError)
    assert.deepEqual(
      missed.map(({ offset, count }) => [offset, count]),
      [[1, 1]]
    )
  })

  it('on a single broker is passed by a reader, and shown by the metrics and by doctor', async () => {
    using directory = new TemporaryDirectory()
    await using server = await startServer({ dataDir: directory.path, metricsPort: 0, config })
    await using _ = await fill(server)
    flipBit(join(directory.path, 'commitlog'), victim)
    const [errors, bodies]: [Error[], string[]] = [[], []]
    const options = { namesrvAddr: server.nameServerAddress, onError: (error: Error) => errors.push(error) }
    for await (const { body } of follow({ ...options, topic, from: 'first' })) if (bodies.push(`${body}`) === 2) break
    assert.deepEqual(bodies, [before, after])
    assert.match(errors.find(error => error instanceof MessagesDamagedError)!.message, /offsets 1 to 1/)
    const reported: Error[] = []
    await using reader = new Admin({ ...options, onError: error => reported.push(error) })
    await reader.start()
    assert.deepEqual(await bodiesOf(reader, topic), [before, after])
    assert.match(reported.find(error => error instanceof MessagesDamagedError)!.message, /offsets 1 to 1/)
    const metrics = await (await fetch(`http://${server.metricsAddress}/metrics`)).text()
    assert.match(
      metrics
        .split('\n')
        .filter(line => line.startsWith('rocketmq_damaged'))
        .join('\n'),
      /state="lost"\} 1$/
    )
    assert.match(await doctor(server), /FAULT .* not repaired; last: .*message 1 in queue 0 of topic Payments/)
  })

  it('after a crash of a single broker costs that message, which the start names and whose offset stays used', async () => {
    using directory = new TemporaryDirectory()
    const [running, dataDir] = [join(directory.path, 'running'), join(directory.path, 'crashed')]
    {
      await using server = await startServer({ dataDir: running, config: { ...config, ...SMALL_FILES } })
      await using _ = await fill(server)
      copyAsCrashed(running, dataDir)
    }
    for (const text of ['DE-1234', after]) flipBit(join(dataDir, 'commitlog'), text)
    const events: string[] = []
    await using server = await startServer({ dataDir, config: SMALL_FILES, onEvent: line => events.push(line) })
    await until('it is reported', () =>
      events.some(line => /no good copy .*\(messages 1 to 2 in queue 0 of topic Payments\)/.test(line))
    )
    await using producer = await startProducer(server)
    assert.equal(Number((await producer.send({ topic, body: 'new' })).queueOffset), 3)
  })

  it('in the last message of a lite topic leaves its offset used after a crash', async () => {
    using directory = new TemporaryDirectory()
    const [running, dataDir] = [join(directory.path, 'running'), join(directory.path, 'crashed')]
    {
      await using server = await startServer({ dataDir: running, config: { ...config, ...SMALL_FILES } })
      await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
      await admin.start()
      await admin.topics.create(topic, { attributes: { 'message.type': 'LITE' } })
      await using producer = await startProducer(server, { sendMsgTimeout: 20_000 })
      for (const body of [before, victim]) await producer.send({ topic, liteTopic: 'session', body })
      copyAsCrashed(running, dataDir)
    }
    flipBit(join(dataDir, 'commitlog'), victim)
    await using server = await startServer({ dataDir, config: SMALL_FILES })
    await using producer = await startProducer(server, { sendMsgTimeout: 20_000 })
    await producer.send({ topic, liteTopic: 'session', body: after })
    const [errors, bodies]: [Error[], string[]] = [[], []]
    const options = { namesrvAddr: server.nameServerAddress, onError: (error: Error) => errors.push(error) }
    for await (const { body } of follow({ ...options, topic, liteTopic: 'session', from: 'first' }))
      if (bodies.push(`${body}`) === 2) break
    assert.deepEqual(bodies, [before, after])
    assert.equal(errors.find(error => error instanceof MessagesExpiredError)?.count, 1)
  })

  it('in the logs that all nodes recover, each in another message, is repaired from the others', async () => {
    await using cluster = await startCluster({ config })
    await using admin = await fill(cluster)
    await until('all have the messages', () => cluster.nodes.every(node => hasText(logOf(node), after)))
    await Promise.all(cluster.nodes.map(node => node.stop()))
    const areRepaired = cluster.nodes.map((node, index) => {
      rmSync(join(node.dataDir, 'consumequeue'), { recursive: true })
      return flipBit(logOf(node), [before, victim, after][index]!)
    })
    await Promise.all(cluster.nodes.map(node => node.restart()))
    await until('all are repaired', () => areRepaired.every(isRepaired => isRepaired()))
    await until('all messages are served', async () => (await bodiesOf(admin, topic)).length === 3)
  })

  it('in the indexes of ids and of lite topics is repaired from the log', async () => {
    using directory = new TemporaryDirectory()
    const message = { topic, liteTopic: 'session', body: victim, deduplicationId: 'order-1' }
    {
      await using server = await startServer({ dataDir: directory.path })
      await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
      await admin.start()
      await admin.topics.create(topic, { attributes: { 'message.type': 'LITE' } })
      await using producer = await startProducer(server, { sendMsgTimeout: 20_000 })
      await producer.send(message)
      await producer.send({ topic, liteTopic: 'session', body: after })
      // A stop writes the indexes to files once the log has grown by 16 MiB.
      for (let sent = 0; sent < 6; sent++) await producer.send({ topic: 'Filler', body: randomBytes(3 << 20) })
    }
    for (const index of ['deduplication', 'lite']) {
      const path = join(directory.path, index, '1'.padStart(20, '0'))
      writeFileSync(path, readFileSync(path).fill(0, 0, 24))
    }
    const events: string[] = []
    await using server = await startServer({ dataDir: directory.path, onEvent: line => events.push(line) })
    await until('both are repaired', () => events.filter(line => line.includes('restored from the log')).length === 2)
    await using producer = await startProducer(server)
    assert.equal((await producer.send(message)).duplicate, true)
    const [options, bodies] = [{ namesrvAddr: server.nameServerAddress, topic, liteTopic: 'session' }, [] as string[]]
    for await (const { body } of follow({ ...options, from: 'first' })) if (bodies.push(`${body}`) === 2) break
    assert.deepEqual(bodies, [victim, after])
  })
})
