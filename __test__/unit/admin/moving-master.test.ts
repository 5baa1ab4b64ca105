import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Admin, MessageQueue } from '../../../ts/index.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { type FakeAnswer, FakeRemoting, registryOf } from '../../support/fakes/fake-remoting.js'

const FORMER = 'one:1'
const NEXT = 'two:2'
const NOT_MASTER = { code: 1, remark: 'any wording', extFields: { cause: 'notMaster' } }

const json = (value: unknown) => ({ version: 500, body: Buffer.from(JSON.stringify(value)) })
const topicWith = (attributes: object) =>
  json({ topicName: 'T', readQueueNums: 1, writeQueueNums: 1, perm: 6, attributes })

function register(remoting: FakeRemoting, master: string): void {
  const broker = { cluster: 'C', brokerName: 'b', brokerAddrs: { 0: master } }
  const queueDatas = [{ brokerName: 'b', perm: 6, readQueueNums: 1, writeQueueNums: 1, topicSysFlag: 0 }]
  remoting.answers.set(RequestCode.GET_BROKER_CLUSTER_INFO, () => json({ brokerAddrTable: { b: broker } }))
  remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => json({ brokerDatas: [broker], queueDatas }))
}

/** A broker with the topic `T` and the group `g`, whose master moves when it gets a request with this code. */
function movingAt(code: number, refusal: FakeAnswer = NOT_MASTER): FakeRemoting {
  const remoting = new FakeRemoting()
  register(remoting, FORMER)
  remoting.answers.set(RequestCode.GET_TOPIC_CONFIG, () => topicWith({}))
  remoting.answers.set(RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG, () =>
    json({ subscriptionGroupTable: { g: { groupName: 'g' } } })
  )
  remoting.answers.set(RequestCode.GET_CONSUMER_CONNECTION_LIST, () => ({ code: ResponseCode.CONSUMER_NOT_ONLINE }))
  remoting.answers.set(RequestCode.GET_LITE_GROUP_INFO, () => ({ code: ResponseCode.REQUEST_CODE_NOT_SUPPORTED }))
  for (const each of [RequestCode.GET_MIN_OFFSET, RequestCode.GET_MAX_OFFSET])
    remoting.answers.set(each, () => ({ extFields: { offset: '0' } }))
  remoting.answers.set(RequestCode.GET_TOPIC_STORAGE, () => json({}))
  remoting.answers.set(RequestCode.GET_SCHEDULE, () => json({ schedules: [] }))
  remoting.answers.set(code, ({ address }) => {
    register(remoting, NEXT)
    return address === FORMER ? refusal : json({})
  })
  return remoting
}

async function started(remoting: FakeRemoting, mqClientApiTimeout = 600_000): Promise<Admin> {
  const admin = new Admin({ namesrvAddr: '127.0.0.1:1', mqClientApiTimeout }, registryOf(remoting))
  await admin.start()
  return admin
}

const addressesOf = (remoting: FakeRemoting, code: number) => remoting.requestsOf(code).map(({ address }) => address)

describe('a change whose master moves', () => {
  const changes: Record<string, [number, (admin: Admin) => Promise<unknown>]> = {
    'an update of a topic': [RequestCode.UPDATE_AND_CREATE_TOPIC, admin => admin.topics.update('T', { perm: 4 })],
    'a deletion of a topic': [RequestCode.DELETE_TOPIC_IN_BROKER, admin => admin.topics.delete('T')],
    'a purge': [RequestCode.PURGE_TOPIC, admin => admin.topics.purge('T', { before: 1 })],
    'a new group': [RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, admin => admin.groups.create('new')],
    'an update of a group': [
      RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
      admin => admin.groups.update('g', { retryMaxTimes: 1 })
    ],
    'a deletion of a group': [RequestCode.DELETE_SUBSCRIPTIONGROUP, admin => admin.groups.delete('g')],
    'a deletion of a schedule': [RequestCode.DELETE_SCHEDULE, admin => admin.schedules.delete('nightly')],
    'a reset': [RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, admin => admin.offsets.reset('g', 'T', 'end')],
    'an offset': [RequestCode.UPDATE_CONSUMER_OFFSET, admin => admin.offsets.set('g', new MessageQueue('T', 'b', 0), 0)]
  }
  for (const [name, [code, change]] of Object.entries(changes)) {
    it(`is repeated at the next master: ${name}`, async () => {
      const remoting = movingAt(code)
      await using admin = await started(remoting)
      await change(admin)
      assert.deepEqual(addressesOf(remoting, code), [FORMER, NEXT])
    })
  }

  it('does not take the topic that it has created for that of somebody else', async () => {
    const code = RequestCode.UPDATE_AND_CREATE_TOPIC
    const remoting = movingAt(code)
    const attributes = { 'queue.type': 'SimpleCQ' }
    remoting.answers.set(RequestCode.GET_TOPIC_CONFIG, ({ address }) =>
      address === NEXT ? topicWith(attributes) : { code: ResponseCode.TOPIC_NOT_EXIST }
    )
    remoting.answers.set(RequestCode.GET_BROKER_RUNTIME_INFO, () => json({ table: {} }))
    await using admin = await started(remoting)
    await admin.brokers.runtime('b')
    await admin.topics.create('T', { attributes })
    const sent = remoting.requestsOf(code).map(({ extFields }) => extFields['attributes'])
    assert.deepEqual(sent, ['+queue.type=SimpleCQ', undefined])
  })

  it('is repeated after the remark of an earlier release', async () => {
    const remark = 'repeat it: this replica of broker b is not its master now; fetch the route again'
    const remoting = movingAt(RequestCode.DELETE_TOPIC_IN_BROKER, { code: 1, remark })
    await using admin = await started(remoting)
    await admin.topics.delete('T')
  })

  it('is not repeated after another refusal', async () => {
    const remoting = movingAt(RequestCode.DELETE_TOPIC_IN_BROKER, { code: 1, remark: 'the disk is broken' })
    await using admin = await started(remoting)
    await assert.rejects(admin.topics.delete('T'), /the disk is broken/)
  })

  it('fails with the refusal when no master takes it in time', async () => {
    const remoting = movingAt(RequestCode.DELETE_TOPIC_IN_BROKER)
    remoting.answers.set(RequestCode.DELETE_TOPIC_IN_BROKER, () => NOT_MASTER)
    await using admin = await started(remoting, 200)
    await assert.rejects(admin.topics.delete('T'), /any wording/)
  })
})
