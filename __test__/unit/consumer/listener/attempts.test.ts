import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { once } from 'node:events'
import { decodeProperties } from '../../../../ts/message/properties.js'
import { RequestCode } from '../../../../ts/remoting/request-code.js'
import { ScriptedQueue, hang } from '../../helpers/scripted-queue.js'
import { withEndlessSlices } from '../../helpers/mock-timers.js'

withEndlessSlices()

const later = (): string => 'RECONSUME_LATER'

function sentBack({ remoting }: ScriptedQueue, field: string): unknown[] {
  return remoting.requestsOf(RequestCode.CONSUMER_SEND_MSG_BACK).map(({ extFields }) => extFields[field])
}

describe('the attempts of a message', () => {
  for (const orderly of [false, true]) {
    it(`are not used up by a shutdown (orderly: ${orderly})`, async t => {
      const queue = await new ScriptedQueue(t, { retry: { attempts: 1 } }).start(async (_message, signal) => {
        await once(signal, 'abort')
        throw new Error('query cancelled')
      }, orderly)
      await queue.deliver([10])
      await queue.consumer.shutdown()
      assert.deepEqual([queue.received, queue.stored], [[10], 10])
    })
  }

  it("are limited by the group's setting unless the consumer has its own", async t => {
    await using queue = await new ScriptedQueue(t).start(later)
    await queue.deliver([10])
    assert.deepEqual(sentBack(queue, 'maxReconsumeTimes'), [undefined])
  })

  for (const [what, response, levels, reports] of [
    [
      "the broker's own delay levels",
      { body: Buffer.from('a=b\nmessageDelayLevel=10s 1d 30m\n') },
      [1, 1, 1, 1, 3, 2, 2],
      0
    ],
    ['the default levels if the broker refuses its settings', { code: 16 }, [1, 1, 2, 3, 4, 18, 18], 1]
  ] as const) {
    it(`back off by ${what}`, async t => {
      const waits = [0, 1_000, 1_001, 10_000, 25_000, 7_200_000, 900_000_000]
      await using queue = await new ScriptedQueue(t, { retry: { backoff: () => waits.shift()! } }).start(later)
      queue.remoting.answers.set(RequestCode.GET_BROKER_CONFIG, () => response)
      await queue.deliver([10, 11, 12, 13, 14, 15, 16])
      assert.deepEqual([sentBack(queue, 'delayLevel'), queue.errors.length], [levels, reports])
      assert.equal(queue.remoting.requestsOf(RequestCode.GET_BROKER_CONFIG).length, 1)
    })
  }

  it('keep their back-off when the message is sent as a copy', async t => {
    await using queue = await new ScriptedQueue(t, { retry: { backoff: 1_000 } }).start(later)
    queue.remoting.answers.set(RequestCode.CONSUMER_SEND_MSG_BACK, () => ({ code: 1 }))
    await queue.deliver([10])
    const [copy] = queue.remoting.requestsOf(RequestCode.SEND_MESSAGE_V2)
    assert.equal(decodeProperties(String(copy!.extFields['i'])).get('DELAY'), '1')
  })

  it('end in a dead letter even if the broker refuses the copy of an orderly listener', async t => {
    await using queue = await new ScriptedQueue(t, { maxReconsumeTimes: 0 }).start(
      () => 'SUSPEND_CURRENT_QUEUE_A_MOMENT',
      true
    )
    queue.remoting.answers.set(RequestCode.SEND_MESSAGE_V2, () => ({ code: 13, remark: 'too large' }))
    await queue.deliver([10, 11])
    assert.deepEqual(sentBack(queue, 'delayLevel'), [-1, -1])
  })

  it('do not end when an orderly call hangs: it is reported once, and later messages wait', async t => {
    await using queue = await new ScriptedQueue(t, { consumeTimeout: 0.1 }).start(hang, true)
    await queue.deliver([10, 11])
    await queue.pass(6_000)
    await queue.pass(6_000)
    assert.deepEqual([queue.errors.map(({ name }) => name), queue.received], [['ConsumeTimeoutError'], [10]])
  })
})
