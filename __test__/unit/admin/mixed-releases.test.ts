/** Changes of the cluster's state while some nodes still run an earlier release. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Admin, NotSupportedError } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { FakeRemoting, registryOf } from '../../support/fakes/fake-remoting.js'

const MASTER = 'master:1'
const SLAVE = 'slave:1'
const STANDBY = 'standby:1'

const json = (value: unknown) => ({ body: Buffer.from(JSON.stringify(value)) })

interface Scene {
  /** The address of a replica of `broker-a` that runs an earlier release. */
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
  remoting.answers.set(RequestCode.GET_BROKER_CONFIG, ({ address }) => {
    const hours = addressesOf(remoting, RequestCode.UPDATE_BROKER_CONFIG).includes(address) ? 720 : 72
    return { body: Buffer.from(`fileReservedTime=${hours}\nasyncLearner=${address === STANDBY}\n`) }
  })
  remoting.answers.set(RequestCode.AUTH_LIST_USER, ({ address, extFields }) => {
    const keeper = keeperAt(address)
    if (extFields['part'] === 'compare') return { extFields: { isCurrent: 'true', ...(keeper && { keeper }) } }
    const members = json({ groups: ['broker-a'], sets: {}, differences: [], replicas: unregistered })
    return { ...members, extFields: { group: 'broker-a', epoch: '1', sharedDigest: 'digest' } }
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
  it('goes only to the keeper once all replicas are upgraded', async () => {
    const remoting = clusterWith({})
    await using admin = await started(remoting)
    assert.deepEqual(await admin.cluster.updateSettings({ fileReservedTime: '720' }), { outdatedBrokers: [] })
    assert.deepEqual(addressesOf(remoting, RequestCode.CHANGE_CLUSTER_STATE), [MASTER])
    assert.deepEqual(addressesOf(remoting, RequestCode.UPDATE_BROKER_CONFIG), [])
  })

  it('is set on each replica but the standby while an earlier release could become the master', async () => {
    const remoting = clusterWith({ earlier: SLAVE })
    await using admin = await started(remoting)
    const { outdatedBrokers } = await admin.cluster.updateSettings({ fileReservedTime: '720' })
    assert.deepEqual(addressesOf(remoting, RequestCode.CHANGE_CLUSTER_STATE), [])
    assert.deepEqual(addressesOf(remoting, RequestCode.UPDATE_BROKER_CONFIG), [MASTER, SLAVE])
    assert.deepEqual(
      outdatedBrokers.map(({ address }) => address),
      [STANDBY]
    )
  })

  it('cannot be removed during an upgrade', async () => {
    const remoting = clusterWith({ earlier: SLAVE })
    await using admin = await started(remoting)
    await assert.rejects(admin.cluster.updateSettings({ fileReservedTime: null }), NotSupportedError)
    assert.deepEqual(addressesOf(remoting, RequestCode.CHANGE_CLUSTER_STATE), [])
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
