import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import Long from 'long'
import { ConnectionError, MessagesExpiredError } from '../../../../ts/index.js'
import { RequestCode } from '../../../../ts/remoting/request-code.js'
import { recordsIn } from '../../../../ts/remoting/completion-reader.js'
import { range, recordsAt } from '../../../support/fakes/records.js'
import { withEndlessSlices } from '../../helpers/mock-timers.js'
import { MASTER, SLAVE, ScriptedQueue, emptyPull, hang } from '../../helpers/scripted-queue.js'

withEndlessSlices()

describe('a slave that lags behind', () => {
  for (const [code, remark, next] of [
    [21, 'OFFSET_OVERFLOW_BADLY', 5],
    [21, 'NO_MESSAGE_IN_QUEUE', 0],
    [21, 'OFFSET_TOO_SMALL', 40],
    [20, 'OFFSET_OVERFLOW_BADLY', 12],
    [17, 'no such topic', 0]
  ] as const) {
    it(`moves no offset with ${code} ${remark}`, async t => {
      await using queue = await new ScriptedQueue(t).start(hang)
      await queue.deliver([10, 11], { suggestWhichBrokerId: 1 })
      assert.equal(queue.lastPull.address, SLAVE)
      await queue.respond(emptyPull(code, remark, next))
      await queue.pass(10_000)
      assert.deepEqual([queue.lastPull.address, queue.pulledOffset, queue.stored], [MASTER, 12, 10])
    })
  }

  it('is left for the master when it fails', async t => {
    await using queue = await new ScriptedQueue(t).start()
    await queue.deliver([10], { suggestWhichBrokerId: 1 })
    queue.lastPull.fail(new ConnectionError('reset', SLAVE))
    await queue.pass(0)
    await queue.pass(1_000)
    assert.deepEqual([queue.lastPull.address, queue.pulledOffset], [MASTER, 11])
  })
})

const part = (offset: number) => ({ ...emptyPull(0, 'FOUND', offset + 1), records: recordsIn(recordsAt([offset])) })

describe('a pull that streams', () => {
  it('delivers its parts without further requests, and the next pull continues behind them', async t => {
    await using queue = await new ScriptedQueue(t).start()
    await queue.deliver([10])
    const pull = queue.lastPull
    for (const offset of [11, 12]) pull.stream(part(offset))
    assert.deepEqual([queue.received, queue.lastPull], [[10, 11, 12], pull])
    pull.fail(new ConnectionError('reset', MASTER))
    await queue.pass(0)
    await queue.pass(1_000)
    assert.equal(queue.pulledOffset, 13)
  })

  it('is abandoned by a suspended consumer, which then skips nothing', async t => {
    await using queue = await new ScriptedQueue(t).start()
    await queue.deliver([10])
    const pull = queue.lastPull
    queue.consumer.suspend()
    pull.stream(part(11))
    queue.consumer.resume()
    await queue.pass(1_000)
    pull.stream(part(12))
    assert.deepEqual([queue.received, queue.pulledOffset], [[10], 11])
  })
})

describe('a consumer that is behind', () => {
  for (const [options, behind, count] of [
    [{}, 5, 32],
    [{}, 100, 100],
    [{}, 10_000, 512],
    [{ pullThresholdForQueue: 100 }, 10_000, 96],
    [{ pullBatchSize: 32 }, 10_000, 32],
    [{ pullInterval: 1 }, 10_000, 32]
  ] as const) {
    it(`by ${behind} messages asks for ${count} with ${JSON.stringify(options)}`, async t => {
      await using queue = await new ScriptedQueue(t, options).start(hang)
      // Pulls double four times before they have their full size.
      for (const offset of range(10, 4)) {
        await queue.deliver([offset], { maxOffset: Long.fromNumber(14 + behind) })
        await queue.pass(1)
      }
      const { queueOffset, maxMsgNums, sysFlag } = queue.lastPull.extFields
      assert.deepEqual([queueOffset, maxMsgNums, Boolean(Number(sysFlag) & 0x100)], [14, count, count > 32])
    })
  }
})

describe('a full queue', () => {
  it('is pulled again as soon as half of its messages are finished', async t => {
    const ends: (() => void)[] = []
    await using queue = new ScriptedQueue(t, { pullThresholdForQueue: 3 })
    await queue.start(() => new Promise<void>(resolve => ends.push(resolve)))
    await queue.deliver(range(10, 4))
    const pulled = []
    for (const end of ends.slice(0, 2)) {
      end()
      await queue.pass(0)
      pulled.push(queue.pulledOffset)
    }
    assert.deepEqual(pulled, [10, 14])
  })
})

describe('a response that takes eight seconds', () => {
  for (const [what, maxOffset, isLimited] of [
    ['makes the next pull of a backlog smaller', 10_000, true],
    ['limits nothing if the broker may have held its pull', 15, false]
  ] as const) {
    it(what, async t => {
      await using queue = await new ScriptedQueue(t, { pullThresholdForQueue: 2_000 }).start()
      // The pulls grow to their full size first.
      for (const offset of range(10, 4)) await queue.deliver([offset], { maxOffset: Long.fromNumber(10_000) })
      await queue.deliver([14], { maxOffset: Long.fromNumber(maxOffset) })
      await queue.pass(8_000)
      await queue.deliver(range(15, 512), { maxOffset: Long.fromNumber(10_000) })
      assert.equal(Number(queue.lastPull.extFields['maxMsgNums']) < 512, isLimited)
    })
  }
})

describe('expired messages', () => {
  it('are reported and counted, and the offset stays at an unfinished message before them', async t => {
    await using queue = await new ScriptedQueue(t).start(hang)
    await queue.deliver([10])
    await queue.respond(emptyPull(21, 'OFFSET_TOO_SMALL', 30))
    await queue.pass(10_000)
    assert.ok(queue.errors[0] instanceof MessagesExpiredError)
    assert.deepEqual([(await queue.consumer.health()).expiredMessages, queue.pulledOffset, queue.stored], [19, 30, 10])
  })

  for (const [stored, reports] of [
    [undefined, 0],
    [0, 1]
  ] as const) {
    it(`cause ${reports} reports for a group whose offset is ${stored}`, async t => {
      await using queue = new ScriptedQueue(t, { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' })
      queue.stored = stored
      await queue.start()
      await queue.respond(emptyPull(21, 'OFFSET_TOO_SMALL', 30))
      assert.deepEqual([queue.errors.length, queue.pulledOffset], [reports, 30])
    })
  }
})

describe('a queue that the master has truncated', () => {
  it('is read again from its oldest unfinished message', async t => {
    await using queue = await new ScriptedQueue(t).start(hang)
    queue.remoting.answers.set(RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, () => ({ extFields: { offset: '12' } }))
    await queue.deliver([10, 11, 12, 13])
    await queue.respond(emptyPull(21, 'OFFSET_OVERFLOW_BADLY', 12))
    assert.deepEqual([queue.pulledOffset, queue.stored], [10, 10])
    assert.match(queue.errors.join(), /lost the end of its log/)
  })
})

describe('a deleted topic', () => {
  it('gets no offset stored, since it may have been recreated', async t => {
    const queue = await new ScriptedQueue(t).start()
    await queue.deliver([10])
    await queue.respond({ code: 17 })
    await queue.consumer.shutdown()
    assert.deepEqual(queue.remoting.offsetUpdates, [])
  })

  for (const [state, probed, stored] of [
    ['was recreated', emptyPull(21, 'OFFSET_OVERFLOW_BADLY', 0), 0],
    ['is unchanged', { code: 19 }, 1]
  ] as const) {
    it(`is ruled out before the last commit after a lost connection: the queue ${state}`, async t => {
      const queue = await new ScriptedQueue(t).start()
      await queue.deliver([10])
      queue.remoting.onProbe = probe => probe.answer(probed)
      queue.remoting.closeHandler(MASTER, 'reset')
      await queue.consumer.shutdown()
      assert.equal(queue.remoting.offsetUpdates.length, stored)
    })

    it(`is ruled out before the commit of a queue that is too full to be pulled: the queue ${state}`, async t => {
      const queue = new ScriptedQueue(t, { pullThresholdForQueue: 1 })
      await queue.start(message => (message.queueOffsetNumber === 10 ? undefined : hang()))
      await queue.deliver([10, 11, 12])
      await queue.pass(200)
      queue.remoting.onProbe = probe => probe.answer(probed)
      await queue[Symbol.asyncDispose]()
      assert.equal(queue.remoting.offsetUpdates.length, stored)
    })
  }
})

describe('a reset', () => {
  it('reaches a queue that is too full to be pulled', async t => {
    await using queue = await new ScriptedQueue(t, { pullThresholdForQueue: 1 }).start(hang)
    await queue.deliver([10, 11])
    const responses = [emptyPull(21, 'OFFSET_RESET', 40)]
    queue.remoting.onProbe = probe => probe.answer(responses.pop() ?? { code: 19 })
    await queue.pass(1_000)
    assert.deepEqual([queue.pulledOffset, queue.stored], [40, 40])
  })

  it('that arrives during the shutdown is not overwritten', async t => {
    const queue = await new ScriptedQueue(t).start(() => new Promise(resolve => setTimeout(resolve, 100)))
    await queue.deliver([10])
    const shutdown = queue.consumer.shutdown()
    await queue.respond(emptyPull(21, 'OFFSET_RESET', 3))
    await queue.pass(100)
    await shutdown
    assert.equal(queue.stored, 3)
  })
})
