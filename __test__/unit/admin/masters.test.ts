import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Admin, MessageQueue } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { FakeRemoting, registryOf } from '../../support/fakes/fake-remoting.js'

const json = (value: unknown) => ({ body: Buffer.from(JSON.stringify(value)) })
const broker = (brokerAddrs: object) => ({ cluster: 'C', brokerName: 'b', brokerAddrs })

function register(remoting: FakeRemoting, addresses: object, inRoute = addresses, perm = 6): void {
  const queueDatas = [{ brokerName: 'b', perm, readQueueNums: 1, writeQueueNums: 1, topicSysFlag: 0 }]
  remoting.answers.set(RequestCode.GET_BROKER_CLUSTER_INFO, () => json({ brokerAddrTable: { b: broker(addresses) } }))
  remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => json({ brokerDatas: [broker(inRoute)], queueDatas }))
}

async function started(remoting: FakeRemoting): Promise<Admin> {
  register(remoting, { 0: 'one:1', 1: 'two:2' })
  const admin = new Admin({ namesrvAddr: '127.0.0.1:1' }, registryOf(remoting))
  await admin.start()
  return admin
}

/** The routes have no master until the client has asked a few times whether one is elected. */
function beginHandOver(remoting: FakeRemoting): void {
  register(remoting, { 1: 'one:1', 2: 'two:2' })
  let polls = 0
  remoting.answers.set(RequestCode.GET_BROKER_MEMBER_GROUP, () => {
    const hasRegistered = ++polls > 3
    const addresses = hasRegistered ? { 0: 'two:2', 1: 'one:1' } : { 1: 'one:1', 2: 'two:2' }
    register(remoting, addresses)
    const extFields = { masterEpoch: hasRegistered ? '2' : '0', expectsMaster: hasRegistered ? '0' : '1' }
    return { extFields, ...json({ brokerMemberGroup: broker(addresses) }) }
  })
}

describe('an admin client with a master and a slave', () => {
  it('follows a failover, and refuses a slave that acts as master', async () => {
    const remoting = new FakeRemoting()
    await using admin = await started(remoting)
    remoting.answers.set(RequestCode.GET_MAX_OFFSET, ({ address }) => ({ extFields: { offset: address.at(-1)! } }))
    const max = async () => Number(await admin.offsets.max(new MessageQueue('T', 'b', 0)))
    assert.equal(await max(), 1)
    register(remoting, { 0: 'two:2', 1: 'one:1' })
    assert.equal(await max(), 2)
    register(remoting, { 1: 'one:1' }, { 0: 'one:1' }, 4)
    await assert.rejects(max, /broker b has no master/)
  })

  it('waits for the new master of a hand-over', async () => {
    const remoting = new FakeRemoting()
    await using admin = await started(remoting)
    remoting.answers.set(RequestCode.GET_MAX_OFFSET, ({ address }) => ({ extFields: { offset: address.at(-1)! } }))
    beginHandOver(remoting)
    assert.equal(Number(await admin.offsets.max(new MessageQueue('T', 'b', 0))), 2)
  })

  it("waits for it also when it looks for a group's brokers", async () => {
    const remoting = new FakeRemoting()
    await using admin = await started(remoting)
    remoting.answers.set(RequestCode.QUERY_TOPICS_BY_CONSUMER, ({ address }) => json({ topicList: [address] }))
    beginHandOver(remoting)
    assert.deepEqual(await admin.groups.topics('g'), ['two:2'])
  })

  it('names the broker that missed a change of users, unless it copies them', async () => {
    const remoting = new FakeRemoting()
    await using admin = await started(remoting)
    remoting.answers.set(RequestCode.AUTH_DELETE_USER, ({ address }) => ({ code: address === 'two:2' ? 1 : 0 }))
    await assert.rejects(admin.access.deleteUser('alice'), /on all brokers except two:2/)
    remoting.answers.set(RequestCode.GET_BROKER_RUNTIME_INFO, () => json({ table: { droppedMessages: '0' } }))
    await admin.access.deleteUser('alice')
  })

  it('updates a group on the master, without repeating its attributes', async () => {
    const remoting = new FakeRemoting()
    await using admin = await started(remoting)
    remoting.answers.set(RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG, () =>
      json({ subscriptionGroupTable: { g: { groupName: 'g', attributes: { a: '1' } } } })
    )
    await admin.groups.update('g', { retryMaxTimes: 3 })
    assert.deepEqual(
      remoting
        .requestsOf(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP)
        .map(({ address, body }) => [address, JSON.parse(String(body))]),
      [['one:1', { groupName: 'g', attributes: {}, retryMaxTimes: 3 }]]
    )
  })
})
