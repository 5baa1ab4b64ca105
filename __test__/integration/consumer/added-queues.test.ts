/** Where a group starts in a queue for which it has no offset. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { RPCHook, Server } from '../../../ts/index.js'
import { LitePullConsumer, NameServer, startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { EXPIRED, OUTAGE, UNACKNOWLEDGED, allowInFile } from '../../support/background-errors.js'
import { type TwoMasters, checkAddedQueues, start } from '../../support/checks/added-queues.js'
import { startAdmin, startProducer } from '../../support/clients/clients.js'
import { KINDS, untilArrived } from '../../support/clients/consumer-kinds.js'
import { KillableRegistry } from '../../support/clients/killable.js'
import { topicWith } from '../../support/clients/pulling.js'
import { rawCommand } from '../../support/clients/raw-command.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

// A purge also takes what a group without autoCommit has read and not committed.
allowInFile(OUTAGE, UNACKNOWLEDGED, EXPIRED)

const age: TwoMasters['age'] = async (queues, admin, producer) => {
  const { topic } = queues[0]!
  for (const mq of queues) await producer.send({ topic, body: 'purged' }, mq)
  await until('the topic is purged', async () => {
    await admin.topics.purge(topic, { before: Date.now() })
    return (await Promise.all(queues.map(mq => admin.offsets.min(mq)))).every(min => min.gt(0))
  })
}

let nameServer: NameServer
let servers: Server[]

const portOf = (brokerName: string): number => Number(servers[brokerName === 'a' ? 0 : 1]!.brokerAddress.split(':')[1])

before(async () => {
  nameServer = await NameServer.start({ port: 0 })
  const nameServers = [nameServer.address]
  servers = await Promise.all(['a', 'b'].map(brokerName => startServer({ nameServers, config: { brokerName } })))
  await using admin = await startAdmin({ nameServerAddress: nameServer.address })
  await until('both have registered', async () => (await admin.brokers.list()).length === 2)
})

after(async () => {
  for (const each of [...servers, nameServer]) await each.shutdown()
})

describe('on two masters', { concurrency: 4 }, () => {
  const { optionsOf, grow, fill, oldTopic } = checkAddedQueues(() => ({
    nameServerAddress: nameServer.address,
    age
  }))

  for (const name of ['concurrent', 'pop']) {
    it(`a member that finds the first pins of another waits for the rest: ${name}`, async () => {
      const topic = `Together_${name}`
      const queues = await oldTopic(topic)
      await using admin = await startAdmin({ nameServerAddress: nameServer.address })
      await admin.groups.create(topic)
      const pin = (some: typeof queues) =>
        Promise.all(
          some.map(({ brokerName, queueId }) =>
            rawCommand(portOf(brokerName), RequestCode.UPDATE_CONSUMER_OFFSET, {
              consumerGroup: topic,
              topic,
              queueId: String(queueId),
              commitOffset: '3'
            })
          )
        )
      await pin(queues.slice(0, 1))
      const asked = new Set<string>()
      const rpcHook: RPCHook = {
        doBeforeRequest() {},
        doAfterResponse(address, { code, extFields }) {
          if (code !== RequestCode.QUERY_CONSUMER_OFFSET || extFields['topic'] !== topic) return
          if (queues.some(({ queueId }) => queueId === Number(extFields['queueId'])))
            asked.add(`${address} ${extFields['queueId']}`)
        }
      }
      const starting = start(KINDS[name]!({ ...optionsOf(topic), rpcHook }, new KillableRegistry()), topic, queues)
      await until('it has found the other queues without offsets', () => asked.size === queues.length)
      await pin(queues.slice(1))
      await using subject = await starting
      const sent = await fill(queues, 'new')
      assert.deepEqual(await untilArrived(subject, sent), sent)
    })
  }

  it('the broker gives a new POP group offsets in all queues, and reads an added one from its beginning', async () => {
    const topic = 'Popped'
    const pop = async (queueId: number): Promise<string | undefined> => {
      const { extFields } = await rawCommand(portOf('a'), RequestCode.POP_MESSAGE, {
        consumerGroup: topic,
        topic,
        queueId: String(queueId),
        maxMsgNums: '32',
        invisibleTime: '60000',
        pollTime: '0',
        bornTime: '0',
        initMode: '1'
      })
      return extFields?.['msgOffsetInfo']
    }
    const queues = await grow(topic, 'a', 2)
    await fill(queues, 'old')
    assert.deepEqual([await pop(0), await pop(1)], ['0 0 2', '0 1 2'])
    await fill(await grow(topic, 'a', 3, queues), 'waiting')
    assert.equal(await pop(2), '0 2 1,2')
  })

  it('a new POP group starts at the time that its pop names', async () => {
    const topic = 'PoppedSince'
    const request = {
      consumerGroup: topic,
      topic,
      queueId: '0',
      maxMsgNums: '32',
      invisibleTime: '60000',
      initMode: '2'
    }
    const pop = (more: object) => rawCommand(portOf('a'), RequestCode.POP_MESSAGE, { ...request, ...more })
    const queues = await grow(topic, 'a', 1)
    await fill(queues, 'old')
    const initTime = Date.now() + 1
    await until('the next millisecond', () => Date.now() > initTime)
    await fill(queues, 'new')
    assert.match((await pop({})).remark!, /needs initTime/)
    assert.equal((await pop({ initTime: String(initTime) })).extFields?.['msgOffsetInfo'], '0 0 3,4')
  })
})

it('the start of a group without autoCommit survives a restart of the broker, in a recreated topic', async () => {
  using directory = new TemporaryDirectory()
  const topic = 'Kept'
  const started = async ({ nameServerAddress: namesrvAddr }: Server): Promise<LitePullConsumer> => {
    const consumer = new LitePullConsumer({ namesrvAddr, consumerGroup: topic, autoCommit: false })
    consumer.subscribe(topic)
    await consumer.start()
    return consumer
  }
  {
    await using server = await startServer({ dataDir: directory.path })
    await using admin = await startAdmin(server)
    await using producer = await startProducer(server)
    await admin.topics.create(topic)
    await admin.topics.delete(topic)
    const queues = await topicWith(producer, topic, 1, [])
    await age(queues, admin, producer)
    await producer.send({ topic, body: 'old' })
    await (await started(server)).shutdown()
    await producer.send({ topic, body: 'new' })
  }
  await using server = await startServer({ dataDir: directory.path })
  await using consumer = await started(server)
  assert.deepEqual(await untilArrived({ receive: () => consumer.poll(100) }, ['new']), ['new'])
  assert.equal(Number(await consumer.committed(consumer.assignment()[0]!)), -1)
})

it("the broker's metrics and its consume stats count a queue without a commit from the start of the group", async () => {
  const topic = 'Measured'
  await using server = await startServer({ metricsPort: 0 })
  await using admin = await startAdmin(server)
  await using producer = await startProducer(server)
  await age(await topicWith(producer, topic, 1, []), admin, producer)
  await producer.send([1, 2, 3].map(() => ({ topic, body: 'old' })))
  const namesrvAddr = server.nameServerAddress
  await using consumer = new LitePullConsumer({ namesrvAddr, consumerGroup: topic, autoCommit: false })
  consumer.subscribe(topic)
  await consumer.start()
  await producer.send({ topic, body: 'new' })
  await untilArrived({ receive: () => consumer.poll(100) }, ['new'])
  const page = await (await fetch(`http://${server.metricsAddress}/metrics`)).text()
  assert.match(page, /^rocketmq_consumer_lag_messages\{.*topic="Measured",is_retry="false".*\} 1$/m)
  const port = Number(server.brokerAddress.split(':')[1])
  const { body } = await rawCommand(port, RequestCode.GET_CONSUME_STATS, { consumerGroup: topic, topic })
  assert.match(String(body), /"brokerOffset":5,"consumerOffset":4,/)
})
