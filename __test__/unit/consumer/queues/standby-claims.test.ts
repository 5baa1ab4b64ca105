import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PushConsumer } from '../../../../ts/consumer/push-consumer.js'
import { RequestCode } from '../../../../ts/remoting/request-code.js'
import { FakeRemoting, registryOf, settle } from '../../../support/fakes/fake-remoting.js'
import { mockTimers, withEndlessSlices } from '../../helpers/mock-timers.js'

withEndlessSlices()

const json = (value: object): Buffer => Buffer.from(JSON.stringify(value))

it('a member leaves a copy of its claim on a replica that returns, long before its next regular lookup', async t => {
  mockTimers(t)
  const remoting = new FakeRemoting()
  const { answers } = remoting
  const brokerAddrs: Record<number, string> = { 0: 'master:1', 2: 'slave:1' }
  const broker = { cluster: 'C', brokerName: 'a', brokerAddrs }
  const queues = { brokerName: 'a', perm: 6, readQueueNums: 1, writeQueueNums: 1 }
  answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => ({
    body: json({ brokerDatas: [broker], queueDatas: [queues] })
  }))
  answers.set(RequestCode.GET_BROKER_MEMBER_GROUP, () => ({
    extFields: { masterEpoch: '1' },
    body: json({ brokerMemberGroup: broker })
  }))
  answers.set(RequestCode.HEART_BEAT, async () => {
    // As over a network, the response comes in a later turn.
    await new Promise(setImmediate)
    return { extFields: { checksOrder: 'true', keepsClaims: 'true' } }
  })
  answers.set(RequestCode.GET_CONSUMER_LIST_BY_GROUP, () => ({ body: json({ consumerIdList: [consumer.clientId] }) }))
  answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => ({ extFields: { offset: '0' } }))
  answers.set(RequestCode.LOCK_BATCH_MQ, ({ body }) => ({
    body: json({ lockOKMQSet: JSON.parse(String(body)).mqSet })
  }))
  await using consumer: PushConsumer = new PushConsumer(
    { namesrvAddr: 'n:1', consumerGroup: 'cg' },
    registryOf(remoting)
  )
  consumer.subscribe('T', '*', () => undefined)

  async function claimedAfter(ms: number): Promise<string[]> {
    for (let passed = 0; passed < ms; passed += 100) {
      t.mock.timers.tick(100)
      await settle()
    }
    return [...new Set(remoting.requestsOf(RequestCode.LOCK_BATCH_MQ).map(({ address }) => address))].toSorted()
  }

  await consumer.start()
  assert.deepEqual(await claimedAfter(3_000), ['master:1', 'slave:1'])
  brokerAddrs[3] = 'returned:1'
  assert.deepEqual(await claimedAfter(1_000), ['master:1', 'returned:1', 'slave:1'])
})
