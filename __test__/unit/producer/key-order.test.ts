/** Sends with an ordering key to a broker that fails over. */
import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { ConnectionError, SendError } from '../../../ts/errors.js'
import { Producer } from '../../../ts/producer/producer.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import type { FakeSend } from '../../support/fakes/fake-remoting.js'
import { FakeRemoting, registryOf, settle } from '../../support/fakes/fake-remoting.js'
import { mockTimers } from '../helpers/mock-timers.js'

const json = (value: object): Buffer => Buffer.from(JSON.stringify(value))

function store({ pending }: FakeSend): void {
  pending.onSent(0, 0, 0, 0, '0A00000100002A9F0000000000000001', true, undefined)
}

function lose({ pending, address }: FakeSend): void {
  pending.onFailed(new ConnectionError(`the connection to ${address} was lost`, address))
}

function refuse({ pending }: FakeSend, extFields: Record<string, string> = {}): void {
  const code = ResponseCode.SERVICE_NOT_AVAILABLE
  pending.onResponse({ code, version: 0, remark: 'too few replicas', extFields, body: Buffer.alloc(0) })
}

async function setUp(t: TestContext, extra = {}) {
  mockTimers(t)
  const remoting = new FakeRemoting()
  let epoch = 1
  const broker = () => ({ cluster: 'C', brokerName: 'a', brokerAddrs: { 0: `master:${epoch}`, 9: 'slave:1' } })
  const queueDatas = [{ brokerName: 'a', perm: 6, readQueueNums: 1, writeQueueNums: 1 }]
  remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => ({
    body: json({ brokerDatas: [broker()], queueDatas })
  }))
  remoting.answers.set(RequestCode.GET_BROKER_MEMBER_GROUP, () => ({
    extFields: { masterEpoch: String(epoch) },
    body: json({ brokerMemberGroup: broker() })
  }))
  remoting.answers.set(RequestCode.HEART_BEAT, () => ({ extFields: { sharedSends: 'true', checksOrder: 'true' } }))
  const options = { namesrvAddr: '127.0.0.1:9876', producerGroup: 'pg', sendMsgTimeout: 60_000 }
  const producer = new Producer(options, registryOf(remoting))
  await producer.start()
  const send = (body: string, timeoutMs = 60_000, orderingKey = 'k') =>
    producer.send({ topic: 'T', orderingKey, body, ...extra }, timeoutMs)
  /** Lets time pass, and returns the attempts since the last call, which have to have these bodies. */
  const attempts = async (bodies: string, afterMs = 0): Promise<FakeSend[]> => {
    await settle()
    t.mock.timers.tick(afterMs)
    await settle()
    assert.equal(remoting.sends.map(({ fields }) => fields.body).join(''), bodies)
    return remoting.sends.splice(0)
  }
  const first = send('0')
  store((await attempts('0'))[0]!)
  await first
  return { producer, send, attempts, elect: () => void epoch++ }
}

describe('sends with one ordering key', () => {
  for (const fields of [{}, { liteTopic: 'name' }]) {
    it(`do not go to a new master while earlier ones are in flight to the former: ${JSON.stringify(fields)}`, async t => {
      const { producer, send, attempts, elect } = await setUp(t, fields)
      const sends = [send('1'), send('2')]
      const former = await attempts('12')
      elect()
      await attempts('', 500)
      sends.push(send('3'))
      await attempts('')
      former.toReversed().forEach(lose)
      const [probe] = await attempts('1', 100)
      assert.equal(probe!.address, 'master:2')
      store(probe!)
      for (const each of await attempts('23')) store(each)
      await Promise.all(sends)
      await producer.shutdown()
    })
  }

  it('wait while the retry of an earlier one hangs', async t => {
    const { producer, send, attempts } = await setUp(t)
    const sends = [send('1'), send('2')]
    for (const each of await attempts('12')) refuse(each)
    const [hanging] = await attempts('1', 100)
    sends.push(send('3'))
    await attempts('', 1_000)
    store(hanging!)
    for (const each of await attempts('23')) store(each)
    await Promise.all(sends)
    await producer.shutdown()
  })

  it('go on when the first has run out of time, and name the cause if they were never tried', async t => {
    const { producer, send, attempts } = await setUp(t)
    const first = assert.rejects(send('1', 50), SendError)
    refuse((await attempts('1'))[0]!)
    const sends = [assert.rejects(send('2', 20), /broker a .*too few replicas/), send('3'), send('4')]
    await attempts('', 20)
    await attempts('', 30)
    store((await attempts('3', 50))[0]!)
    store((await attempts('4'))[0]!)
    await Promise.all([first, ...sends])
    await producer.shutdown()
  })

  it('do not keep a producer from shutting down', async t => {
    const { producer, send, attempts } = await setUp(t)
    const sends = ['1', '2', '3'].map(body => assert.rejects(send(body), SendError))
    for (const each of await attempts('123')) refuse(each)
    await producer.shutdown()
    await Promise.all(sends)
    await attempts('')
  })
})
