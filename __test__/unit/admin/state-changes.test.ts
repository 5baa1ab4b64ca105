/** Which brokers a change of the cluster's state reaches. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Admin, NotSupportedError } from '../../../ts/index.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { FakeRemoting, registryOf } from '../../support/fakes/fake-remoting.js'

const MASTER = 'master:1'
const SLAVE = 'slave:1'
const STANDBY = 'standby:1'

const json = (value: unknown) => ({ body: Buffer.from(JSON.stringify(value)) })

interface Scene {
  /** The address of a replica of `broker-a` that runs 0.5.0. */
  readonly earlier?: string
  /** Replicas that only the controllers know. */
  readonly unregistered?: readonly { brokerName: string; address: string; isAlive: boolean }[]
}

/** `broker-a` keeps the state, and no other broker follows it. */
function clusterWith({ earlier, unregistered = [] }: Scene): FakeRemoting {
  const remoting = new FakeRemoting()
  const broker = { cluster: 'C', brokerName: 'broker-a', brokerAddrs: { 0: MASTER, 2: SLAVE, 3: STANDBY } }
  const keeperAt = (address: string) => (address === earlier ? undefined : 'broker-a')
  remoting.answers.set(RequestCode.GET_BROKER_CLUSTER_INFO, () => json({ brokerAddrTable: { 'broker-a': broker } }))
  remoting.answers.set(RequestCode.GET_BROKER_RUNTIME_INFO, ({ address }) =>
    json({ table: { droppedMessages: '0', stateKeeper: keeperAt(address) } })
  )
  remoting.answers.set(RequestCode.AUTH_LIST_USER, ({ address, extFields }) => {
    const keeper = keeperAt(address)
    if (extFields['part'] === 'compare') return { extFields: { isCurrent: 'true', ...(keeper && { keeper }) } }
    const members = json({ groups: ['broker-a'], sets: {}, differences: [], replicas: unregistered })
    return { ...members, extFields: { group: 'broker-a', epoch: '1', ...(keeper && { sharedDigest: 'digest' }) } }
  })
  return remoting
}

async function started(remoting: FakeRemoting): Promise<Admin> {
  const admin = new Admin({ namesrvAddr: '127.0.0.1:1' }, registryOf(remoting))
  await admin.start()
  return admin
}

const addressesOf = (remoting: FakeRemoting, code: number) => remoting.requestsOf(code).map(({ address }) => address)

describe('a setting of the cluster', () => {
  it('goes only to the keeper', async () => {
    const remoting = clusterWith({})
    await using admin = await started(remoting)
    assert.deepEqual(await admin.cluster.updateSettings({ fileReservedTime: '720' }), { outdatedBrokers: [] })
    assert.deepEqual(addressesOf(remoting, RequestCode.CHANGE_CLUSTER_STATE), [MASTER])
    assert.deepEqual(addressesOf(remoting, RequestCode.UPDATE_BROKER_CONFIG), [])
  })
})

describe('a node from before 0.6.0', () => {
  const STEPS = /upgrade every node to 0\.6\.0 first, or stop all nodes/

  it('is named as outdated, with the steps to take', async () => {
    await using admin = await started(clusterWith({ earlier: SLAVE }))
    const { outdatedBrokers } = await admin.cluster.updateSettings({ fileReservedTime: '720' })
    assert.deepEqual(
      outdatedBrokers.map(({ address }) => address),
      [SLAVE]
    )
    assert.match(outdatedBrokers[0]!.error!, STEPS)
  })

  it('gets a revocation as a master, and its slaves are named because they cannot be compared', async () => {
    const remoting = clusterWith({ earlier: MASTER })
    await using admin = await started(remoting)
    const { outdatedBrokers } = await admin.access.deleteUser('leaked')
    assert.deepEqual(addressesOf(remoting, RequestCode.AUTH_DELETE_USER), [MASTER])
    assert.deepEqual(
      outdatedBrokers.map(({ address }) => address),
      [SLAVE, STANDBY]
    )
  })

  it('passes no setting on as a master, so its slave gets that directly', async () => {
    const remoting = clusterWith({ earlier: MASTER })
    remoting.answers.set(RequestCode.CHANGE_CLUSTER_STATE, () => ({ code: ResponseCode.REQUEST_CODE_NOT_SUPPORTED }))
    remoting.answers.set(RequestCode.GET_BROKER_CONFIG, ({ address }) => ({
      body: Buffer.from(`asyncLearner=${address === STANDBY}\nfileReservedTime=720`)
    }))
    await using admin = await started(remoting)
    const { outdatedBrokers } = await admin.cluster.updateSettings({ fileReservedTime: '720' })
    assert.deepEqual(addressesOf(remoting, RequestCode.UPDATE_BROKER_CONFIG), [MASTER, SLAVE])
    assert.deepEqual(
      outdatedBrokers.map(({ address }) => address),
      [STANDBY]
    )
  })

  it('with several replica groups refuses a change before any has it', async () => {
    const remoting = clusterWith({ earlier: MASTER })
    const brokerAddrTable = Object.fromEntries(
      ['broker-a', 'broker-b'].map(brokerName => [brokerName, { cluster: 'C', brokerName, brokerAddrs: { 0: MASTER } }])
    )
    remoting.answers.set(RequestCode.GET_BROKER_CLUSTER_INFO, () => json({ brokerAddrTable }))
    await using admin = await started(remoting)
    await assert.rejects(
      admin.access.deleteUser('leaked'),
      error => error instanceof NotSupportedError && STEPS.test(error.message)
    )
    assert.deepEqual(addressesOf(remoting, RequestCode.AUTH_DELETE_USER), [])
  })
})

describe('a revocation while a set with users of its own is down', () => {
  const unregistered = [{ brokerName: 'set2', address: 'down:1', isAlive: false }]

  it('names that set, and asks for a repetition', async () => {
    await using admin = await started(clusterWith({ unregistered }))
    const { outdatedBrokers } = await admin.access.deleteUser('leaked')
    assert.deepEqual(
      outdatedBrokers.map(({ address }) => address),
      ['down:1']
    )
    assert.match(outdatedBrokers[0]!.error!, /repeat the change when it runs/)
  })

  it('does not name it if only another broker was chosen', async () => {
    await using admin = await started(clusterWith({ unregistered }))
    assert.deepEqual(await admin.access.deleteUser('leaked', { brokers: ['broker-a'] }), { outdatedBrokers: [] })
  })
})
