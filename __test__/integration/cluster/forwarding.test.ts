/** A node passes on to the master what a client of Apache's sends to it by an old route. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, before, describe, it } from 'node:test'
import { Admin, type Cluster, MessageQueue, startCluster, startServer } from '../../../ts/index.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { TestConsumer } from '../../support/clients/clients.js'
import { StaleClient, sendFields } from '../../support/clients/stale-client.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const FORWARD_FOR_CLIENT = 21_020
const logOffsetOf = ({ extFields }: { extFields: Readonly<Record<string, string>> }) =>
  String(Number.parseInt(extFields['msgId']!.slice(-16), 16))

describe('a node of a cluster that is not the master', () => {
  let cluster: Cluster
  let admin: Admin
  const slave = async () => {
    const master = await cluster.master()
    return cluster.nodes.find(node => node !== master)!
  }

  before(async () => {
    cluster = await startCluster()
    admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
    await admin.start()
  })
  after(() => admin.shutdown().then(() => cluster.shutdown()))

  it('stores every send once and in order while the role moves away, on, and back', async () => {
    await admin.topics.create('Moving')
    const first = await cluster.master()
    using client = new StaleClient(first.brokerAddress)
    const outcomes: string[] = []
    const handOvers = { areOver: false }
    const keepSending = async () => {
      while (!handOvers.areOver) {
        const index = outcomes.push('') - 1
        const { code, remark, extFields } = await client.send('Moving', String(index))
        outcomes[index] = code === 0 ? extFields['queueOffset']! : `${code} ${remark}`
      }
    }
    const senders = Promise.all(Array.from({ length: 8 }, keepSending))
    for (const next of [...cluster.nodes.filter(node => node !== first), first]) {
      await admin.replicas.handOver('broker-a', { to: next.brokerAddress })
      const count = outcomes.length
      await until('more are sent', () => outcomes.length > count + 50)
    }
    handOvers.areOver = true
    await senders
    assert.deepEqual(outcomes.filter((outcome, index) => outcome !== String(index)).slice(0, 5), [])
  })

  it('forwards commits, locks, pops, acks, send-backs and the outcomes of transactions', async () => {
    const [topic, consumerGroup] = ['Work', 'workers']
    await admin.topics.create(topic)
    await admin.groups.create(consumerGroup)
    using client = new StaleClient((await slave()).brokerAddress)
    const succeeds = async (code: number, fields: Record<string, string>, body?: string) => {
      const response = await client.request(code, fields, body)
      assert.equal(response.code, 0, `${code}: ${response.remark}`)
      return response
    }

    const half = await client.send(topic, 'half', { f: '4', i: 'TRAN_MSG\u0001true\u0002PGROUP\u0001stale\u0002' })
    client.oneway(RequestCode.END_TRANSACTION, {
      producerGroup: 'stale',
      tranStateTableOffset: half.extFields['queueOffset']!,
      commitLogOffset: logOffsetOf(half),
      commitOrRollback: '8'
    })
    const pop = { consumerGroup, topic, queueId: '0', maxMsgNums: '1', invisibleTime: '60000', initMode: '0' }
    const popped = await succeeds(RequestCode.POP_MESSAGE, { ...pop, pollTime: '20000', bornTime: '0' })
    assert.ok(popped.body.includes('half'))
    const { popTime, reviveQid } = popped.extFields
    const extraInfo = `0 ${popTime} 60000 ${reviveQid} 0 broker-a 0 0`
    await succeeds(RequestCode.ACK_MESSAGE, { consumerGroup, topic, queueId: '0', offset: '0', extraInfo })

    const failed = await client.send(topic, 'failed')
    const back = { group: consumerGroup, offset: logOffsetOf(failed), delayLevel: '-1', unitMode: 'false' }
    await succeeds(RequestCode.CONSUMER_SEND_MSG_BACK, back)
    await until('it is a dead letter', () => admin.topics.stats(`%DLQ%${consumerGroup}`))

    await succeeds(RequestCode.UPDATE_CONSUMER_OFFSET, { consumerGroup, topic, queueId: '0', commitOffset: '2' })
    using master = new StaleClient((await cluster.master()).brokerAddress)
    const stored = await master.request(RequestCode.QUERY_CONSUMER_OFFSET, { consumerGroup, topic, queueId: '0' })
    assert.equal(stored.extFields['offset'], '2')

    const mqSet = [{ topic, brokerName: 'broker-a', queueId: 0 }]
    const lockedBy = async (via: StaleClient, clientId: string) => {
      const { body } = await via.request(
        RequestCode.LOCK_BATCH_MQ,
        {},
        JSON.stringify({ consumerGroup, clientId, mqSet })
      )
      return JSON.parse(String(body)).lockOKMQSet.length
    }
    assert.deepEqual([await lockedBy(client, 'one'), await lockedBy(master, 'two')], [1, 0])
  })

  it('forwards the one-way sends of a client that closes at once, and more bytes than it buffers', async () => {
    await admin.topics.create('Bulk')
    const { brokerAddress } = await slave()
    const hasty = new StaleClient(brokerAddress)
    for (let count = 0; count < 10; count++) hasty.oneway(RequestCode.SEND_MESSAGE_V2, sendFields('Bulk'), 'x')
    hasty.socket.end()
    using client = new StaleClient(brokerAddress)
    const sent = await Promise.all(Array.from({ length: 12 }, () => client.send('Bulk', Buffer.alloc(2 ** 20))))
    assert.deepEqual(new Set(sent.map(({ code }) => code)), new Set([0]))
    const queue = new MessageQueue('Bulk', 'broker-a', 0)
    await until('all are stored', async () => (await admin.offsets.max(queue)).toNumber() === 22)
  })

  it('takes no second hop', async () => {
    using node = new StaleClient((await slave()).brokerAddress)
    assert.equal((await node.request(FORWARD_FOR_CLIENT, { client: '127.0.0.1:1' })).code, 0)
    assert.match((await node.send('Moving', 'x')).remark!, /is not its master now/)
  })

  it('follows a master that stops, and refuses sends once there is none', async () => {
    const [master, via] = [await cluster.master(), await slave()]
    using client = new StaleClient(via.brokerAddress)
    assert.equal((await client.send('Moving', 'before')).code, 0)
    await master.stop()
    await until('a send succeeds', async () => (await client.send('Moving', 'after')).code === 0)
    await cluster.nodes.find(node => node !== via && node !== master)!.stop()
    await until('a send is refused', async () => {
      return (await client.send('Moving', 'alone')).code === ResponseCode.SERVICE_NOT_AVAILABLE
    })
  })
})

it("the name server of an isolated node ends a client's connection, so that it turns to another", async () => {
  await using cluster = await startCluster()
  const master = await cluster.master()
  using client = new StaleClient(master.nameServerAddress)
  const hasMaster = async () => {
    const { body } = await client.request(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'TBW102' })
    return '0' in JSON.parse(String(body)).brokerDatas[0].brokerAddrs
  }
  assert.ok((await hasMaster()) && (await hasMaster()))
  const closed = once(client.socket, 'close', { signal: AbortSignal.timeout(30_000) })
  master.isolate()
  await until('it doubts its master', async () => !(await hasMaster()))
  await closed
})

// macOS has only one loopback address.
it(
  'a forwarded send has the permissions and the address of its client',
  { skip: process.platform === 'darwin' },
  async () => {
    const ROOT = { accessKey: 'root', secretKey: 'root-secret' }
    const SHOP = { accessKey: 'shop', secretKey: 'shop-secret' }
    const shared = { auth: { admin: ROOT }, nameServerCredentials: ROOT }
    const config = { brokerName: 'a', innerClientAuthenticationCredentials: JSON.stringify(ROOT) }
    await using master = await startServer({ ...shared, config: { ...config, brokerRole: 'ASYNC_MASTER' } })
    await using slave = await startServer({
      ...shared,
      nameServers: [master.nameServerAddress],
      config: { ...config, brokerRole: 'SLAVE', brokerId: 1 }
    })
    await using admin = new Admin({ namesrvAddr: master.nameServerAddress, credentials: ROOT })
    await admin.start()
    await admin.topics.create('Orders')
    await admin.access.createUser('shop', { password: SHOP.secretKey })
    await admin.access.allow('User:shop', [
      { resource: 'Topic:Orders', actions: ['Pub'], sourceIps: ['127.0.0.2'], decision: 'Allow' }
    ])

    using allowed = new StaleClient(slave.brokerAddress, { ...SHOP, localAddress: '127.0.0.2' })
    await until('the slave forwards', async () => (await allowed.send('Orders', 'allowed')).code === 0)
    assert.equal((await allowed.send('Other', 'x')).code, ResponseCode.NO_PERMISSION)
    for (const options of [{ ...SHOP, localAddress: '127.0.0.3' }, { localAddress: '127.0.0.2' }]) {
      using refused = new StaleClient(slave.brokerAddress, options)
      assert.equal((await refused.send('Orders', 'x')).code, ResponseCode.NO_PERMISSION)
    }
    using claimer = new StaleClient(master.brokerAddress, SHOP)
    assert.equal(
      (await claimer.request(FORWARD_FOR_CLIENT, { client: '127.0.0.2:1' })).code,
      ResponseCode.NO_PERMISSION
    )

    await using consumer = await TestConsumer.start(master, { topic: 'Orders', credentials: ROOT })
    const [received] = await consumer.untilReceived(1)
    assert.equal(received!.bornHost, `127.0.0.2:${allowed.socket.localPort}`)
  }
)
