/** Commits are fenced by a generation. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Admin, MessageQueue, PushConsumer, startCluster } from '../../../ts/index.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { KILLED, OUTAGE, UNACKNOWLEDGED, allow, allowInFile } from '../../support/background-errors.js'
import { TestConsumer, numbered, sendTexts } from '../../support/clients/clients.js'
import { KillableRegistry } from '../../support/clients/killable.js'
import { newPullConsumer, poll, startPullConsumer } from '../../support/clients/pulling.js'
import { rawCommand } from '../../support/clients/raw-command.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { FROM_FIRST, portOf, setUp } from '../../support/servers/group-setup.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const QUEUE = { consumerGroup: 'g', topic: 'T', queueId: '0' }

/** The requests of a member, by hand. */
function memberAt(port: number) {
  const query = (more = {}) => rawCommand(port, RequestCode.QUERY_CONSUMER_OFFSET, { ...QUEUE, ...more })
  return {
    take: async () => (await query({ take: 'true' })).extFields!['generation']!,
    stored: async () => Number((await query()).extFields?.['offset']),
    commit: (offset: number, generation?: string) =>
      rawCommand(port, RequestCode.UPDATE_CONSUMER_OFFSET, {
        ...QUEUE,
        commitOffset: `${offset}`,
        ...(generation && { generation })
      }),
    pull: (offset: number, generation: string) =>
      rawCommand(port, RequestCode.PULL_MESSAGE, {
        ...QUEUE,
        queueOffset: `${offset}`,
        maxMsgNums: '1',
        sysFlag: '4',
        subscription: '*',
        generation
      })
  }
}

async function withMessages(options = {}) {
  const setup = await setUp(['T'], options)
  await setup.admin.groups.create('g')
  await sendTexts(setup.producer, 'T', numbered('m', 10))
  return { ...setup, ...memberAt(portOf(setup.server)) }
}

it('a member that was cut off while its topic was made again does not take its offset into the new one', async () => {
  await using broker = await withMessages()
  const registry = new KillableRegistry()
  const cutOff = new PushConsumer(
    {
      namesrvAddr: broker.server.nameServerAddress,
      consumerGroup: 'g',
      onError: allow(OUTAGE, KILLED, UNACKNOWLEDGED)
    },
    registry
  )
  cutOff.subscribe('T', '*', () => undefined)
  await cutOff.start()
  await registry.kill(cutOff)
  await until('it is gone', async () => (await broker.admin.groups.members('g')) === undefined)
  await broker.commit(10)
  await broker.admin.topics.delete('T')
  await broker.admin.topics.create('T', { readQueueNums: 1, writeQueueNums: 1 })
  await sendTexts(broker.producer, 'T', numbered('new', 12))
  await broker.commit(10)
  assert.equal(await broker.stored(), 0)
})

describe('a generation', { concurrency: true }, () => {
  it("refuses the commits and pulls of a queue's former owner, but not those without one", async () => {
    await using broker = await withMessages()
    const [former, owner] = [await broker.take(), await broker.take()]
    await broker.commit(8, owner)
    assert.equal((await broker.commit(2, former)).code, ResponseCode.ILLEGAL_OPERATION)
    assert.equal((await broker.pull(2, former)).code, ResponseCode.ILLEGAL_OPERATION)
    assert.equal(await broker.stored(), 8)
    await broker.commit(3)
    assert.equal(await broker.stored(), 3)
  })

  it('repeats a reset until the owner has followed it, and ignores its commits until then', async () => {
    await using broker = await withMessages()
    const before = await broker.take()
    const { brokerName } = (await broker.admin.topics.route('T')).brokerDatas[0]!
    await broker.admin.offsets.set('g', new MessageQueue('T', brokerName, 0), 1)
    await broker.pull(7, before)
    await broker.commit(7, before)
    const { remark, extFields } = await broker.pull(7, before)
    assert.deepEqual([remark, extFields?.['nextBeginOffset'], await broker.stored()], ['OFFSET_RESET', '1', 1])
    assert.equal((await broker.pull(1, extFields!['generation']!)).code, ResponseCode.SUCCESS)
  })

  it('survives a restart', async () => {
    using directory = new TemporaryDirectory()
    let former: string
    {
      await using broker = await withMessages({ dataDir: directory.path })
      former = await broker.take()
      await broker.take()
    }
    await using setup = await setUp([], { dataDir: directory.path })
    assert.equal((await memberAt(portOf(setup.server)).commit(2, former)).code, ResponseCode.ILLEGAL_OPERATION)
  })

  it('survives a failover', async () => {
    await using cluster = await startCluster()
    await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
    await admin.start()
    await admin.topics.create('T')
    await admin.groups.create('g')
    const atMaster = async () => memberAt(Number((await cluster.master()).brokerAddress.split(':')[1]))
    const [first, master] = [await atMaster(), await cluster.master()]
    const former = await first.take()
    await first.take()
    await admin.messages.publish({ topic: 'T', body: 'follows it in the log' })
    await master.stop()
    assert.equal((await (await atMaster()).commit(0, former)).code, ResponseCode.ILLEGAL_OPERATION)
  })
})

describe('a member whose queue was taken', { concurrency: true }, () => {
  it("continues at the other's offset, and commits nothing of its own", async () => {
    await using broker = await withMessages()
    await using consumer = await startPullConsumer(broker.server, 'T', { consumerGroup: 'g', autoCommit: false })
    await poll(consumer, 10)
    const generation = await broker.take()
    await broker.producer.send(numbered('n', 5).map(body => ({ topic: 'T', body })))
    await broker.commit(14, generation)
    await consumer.commit()
    assert.equal(await broker.stored(), 14)
    assert.deepEqual(await poll(consumer, 1), ['n0004'])
  })

  it('shares it with a member that is assigned the same queue, and says so', async () => {
    await using broker = await withMessages()
    const errors: Error[] = []
    const options = {
      consumerGroup: 'g',
      topic: 'T',
      allocateMessageQueueStrategy: {
        name: 'ALL',
        allocate: (_group: string, _id: string, all: readonly MessageQueue[]) => [...all]
      },
      onError: (error: Error) => void errors.push(error)
    }
    await using first = await TestConsumer.start(broker.server, { ...options, instanceName: 'a' })
    await using second = await TestConsumer.start(broker.server, { ...options, instanceName: 'b' })
    await until('it is reported', async () => {
      await broker.producer.send({ topic: 'T', body: 'more' })
      return errors.some(({ message }) => message.includes('another member reads this queue too'))
    })
    await until('both read', async () => {
      await broker.producer.send({ topic: 'T', body: 'last' })
      return first.bodies.includes('last') && second.bodies.includes('last')
    })
  })

  it('is none where the application assigns the queues', async () => {
    await using broker = await withMessages()
    const generation = await broker.take()
    await using consumer = newPullConsumer(broker.server, 'T', { ...FROM_FIRST, consumerGroup: 'g' })
    consumer.assign(await broker.producer.fetchPublishMessageQueues('T'))
    await consumer.start()
    await poll(consumer, 10)
    assert.equal((await broker.commit(10, generation)).code, ResponseCode.SUCCESS)
  })
})
