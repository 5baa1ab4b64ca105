/** A send is appended during its call only while its lane is clear. */
import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { ConnectionError } from '../../../ts/errors.js'
import { Producer } from '../../../ts/producer/producer.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { FakeRemoting, type FakeSend, registryOf, settle } from '../../support/fakes/fake-remoting.js'
import { bodiesOf, refused, stored } from '../../support/fakes/lists.js'
import { mockTimers } from '../helpers/mock-timers.js'

const ADDRESS = 'a:10911'
const keyed = (body: string) => ({ topic: 'T', body, orderingKey: 'k' })

async function setUp(t: TestContext) {
  mockTimers(t)
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 1 } })
  remoting.answers.set(RequestCode.HEART_BEAT, () => ({ extFields: { sharedSends: 'true', checksOrder: 'true' } }))
  const options = { namesrvAddr: '127.0.0.1:9876', producerGroup: 'pg', topics: ['T'], backPressureForAsyncSendNum: 10 }
  const producer = new Producer({ ...options, onError() {} }, registryOf(remoting))
  await producer.start()
  await settle()
  t.after(() => producer.shutdown({ signal: AbortSignal.abort() }))
  const send = (body: string): void => void producer.send(keyed(body)).catch(() => undefined)
  send('first')
  return { remoting, producer, send, first: remoting.sends.pop()! }
}

type At = Awaited<ReturnType<typeof setUp>>

/** Each closes the lane, and returns what opens it again. */
const EVENTS: Record<string, (at: At, t: TestContext) => () => unknown> = {
  'a refusal'({ first, remoting }) {
    refused(first, 14, 'not now')
    return () => stored(remoting.sends.pop()!)
  },
  'a lost connection'({ first, remoting }, t) {
    first.pending.onFailed(new ConnectionError('refused', ADDRESS, { outage: true }))
    return async () => {
      t.mock.timers.tick(100)
      await settle()
      stored(remoting.sends.pop()!)
    }
  },
  'the wait of a quota'({ first }, t) {
    const extFields = { msgId: 'ID', queueId: '0', queueOffset: '0', topicWaitMs: '50' }
    first.pending.onResponse({ code: 0, version: 0, remark: undefined, extFields, body: Buffer.alloc(0) })
    return () => t.mock.timers.tick(50)
  },
  'a silent master'({ first, remoting }, t) {
    stored(first)
    remoting.healthHandler(ADDRESS, 'it is silent', true)
    return () => {
      remoting.healthHandler(ADDRESS, undefined)
      t.mock.timers.tick(100)
    }
  },
  'a full producer'({ first, send }) {
    for (let count = 1; count < 10; count++) send('filler')
    return () => stored(first)
  },
  'an earlier body that is being compressed'({ producer, remoting }) {
    producer.send({ ...keyed(''), body: Buffer.alloc(1 << 20) }).catch(() => undefined)
    return () => new Promise(resolve => (remoting.onSend = resolve))
  },
  'a list with its key'({ producer, remoting }) {
    producer.sendBatch([keyed('a'), keyed('b')]).catch(() => undefined)
    return () => stored(remoting.sends.pop()!)
  }
}

const hasNext = (sends: readonly FakeSend[]): boolean => sends.flatMap(bodiesOf).includes('next')

describe('a lane', () => {
  it('lets a send leave in the tick of its call while it is clear', async t => {
    const { remoting, send } = await setUp(t)
    send('next')
    assert.ok(hasNext(remoting.sends))
  })

  for (const [name, close] of Object.entries(EVENTS)) {
    it(`holds a send after ${name}, until that is over`, async t => {
      const at = await setUp(t)
      const open = close(at, t)
      at.send('next')
      assert.equal(hasNext(at.remoting.sends), false)
      await open()
      await settle()
      assert.ok(hasNext(at.remoting.sends))
    })
  }
})
