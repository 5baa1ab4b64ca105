import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import type { ClientInstance } from '../../../../ts/client/client-instance.js'
import { QueueClaims } from '../../../../ts/consumer/queues/queue-claims.js'
import { TimeoutError } from '../../../../ts/errors.js'
import { MessageQueue } from '../../../../ts/message/message-queue.js'

const MQ = new MessageQueue('T', 'a', 0)

/** A master of Apache's has frozen under a claim, which it grants when it wakes. The member has given the queue up. */
async function afterFreeze(t: TestContext) {
  const master = { isFrozen: false, isLocked: false }
  const instance = {
    routes: { brokerNameOf: () => 'a', masterAddress: () => 'a:10911' },
    features: { of: () => (master.isFrozen ? undefined : {}), latest: () => ({}) },
    isMasterAway: () => master.isFrozen,
    requireMaster: () => 'a:10911',
    waitOptions: () => ({}),
    brokerApi: {
      async lockBatchMQ() {
        if (master.isLocked) return new Set([MQ.key])
        Object.assign(master, { isFrozen: true, isLocked: true })
        throw new TimeoutError('no response', 3_000)
      },
      unlockBatchMQ: async () => void (master.isLocked = false)
    }
  }
  // `ClientInstance` has private fields, so no partial double fits its type.
  const claims = new QueueClaims(instance as unknown as ClientInstance, 'cg', () => undefined)
  t.after(() => claims.close())
  await claims.claim(MQ)
  await claims.release(MQ)
  assert.ok(master.isLocked)
  master.isFrozen = false
  return { claims, master }
}

describe('a claim whose release has missed a frozen master', () => {
  it('is released when the member reaches that master again', async t => {
    const { claims, master } = await afterFreeze(t)
    claims.renew()
    await new Promise(setImmediate)
    await new Promise(setImmediate)
    assert.ok(!master.isLocked)
  })

  it('is released at the shutdown', async t => {
    const { claims, master } = await afterFreeze(t)
    await claims.close()
    assert.ok(!master.isLocked)
  })

  it('stays if the member has claimed the queue again', async t => {
    const { claims, master } = await afterFreeze(t)
    const claimed = claims.claim(MQ)
    claims.renew()
    await claimed
    await new Promise(setImmediate)
    assert.ok(master.isLocked)
  })
})
