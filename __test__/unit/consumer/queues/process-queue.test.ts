import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ConsumeStats } from '../../../../ts/consumer/queues/consume-stats.js'
import { ProcessQueue } from '../../../../ts/consumer/queues/process-queue.js'
import type { MessageExt } from '../../../../ts/message/message-ext.js'
import { viewRecords } from '../../../../ts/message/message-ext.js'
import { MessageQueue } from '../../../../ts/message/message-queue.js'
import { RecordChunk } from '../../../../ts/remoting/completion-reader.js'
import type { PulledRecords } from '../../../../ts/remoting/types.js'
import { range, recordsAt } from '../../../support/fakes/records.js'

function messagesAt(...offsets: number[]): MessageExt[] {
  return viewRecords(recordsAt(offsets), {
    brokerName: 'a',
    offsetDelta: 0,
    minOffset: undefined,
    maxOffset: undefined,
    retryTopic: undefined
  })
}

function queueWith(messages: readonly MessageExt[]): ProcessQueue {
  const queue = new ProcessQueue(new MessageQueue('T', 'a', 0), new ConsumeStats())
  assert.equal(queue.put(messages), messages.length)
  return queue
}

/** A response with a chunk of 100 bytes for each list of offsets. `taken` gets the chunks that leave the addon. */
function response(offsetsByChunk: readonly number[][], taken: number[] = []): PulledRecords {
  const chunks = offsetsByChunk.map(
    (offsets, index) => new RecordChunk(offsets.length, 100, () => (taken.push(index), recordsAt(offsets)))
  )
  return { chunks, bytes: 100 * chunks.length, queueOffsets: offsetsByChunk.flat(), last: Buffer.alloc(0) }
}

describe('the process queue', () => {
  it('books a response without reading it, and lets go of each chunk after its last message', () => {
    const [queue, taken] = [queueWith([]), []]
    const records = response([[1, 2], [5]], taken)
    assert.ok(queue.book(records, 10))
    assert.deepEqual([queue.messageCount, queue.minOffset, queue.maxOffset, queue.heldBytes], [3, 11, 15, 200])
    assert.deepEqual(taken, [])
    const first = records.chunks[0]!
    queue.remove(messagesAt(12))
    assert.ok(first.buffer.length > 0)
    assert.equal(queue.remove(messagesAt(11)), 15)
    assert.deepEqual([first.buffer.length, queue.heldBytes], [0, 100])
  })

  it('books nothing of a response whose offsets do not ascend, nor after it was dropped', () => {
    const queue = queueWith(messagesAt(4))
    for (const offsets of [
      [4, 5],
      [5, 7, 6],
      [5, 5]
    ])
      assert.equal(queue.book(response([offsets]), 0), false)
    queue.drop()
    assert.equal(queue.book(response([[5]]), 0), false)
    assert.equal(queue.messageCount, 1)
  })

  it('commits up to the first message that is not done', () => {
    const messages = messagesAt(10, 11, 12, 13)
    const queue = queueWith(messages)
    assert.equal(queue.remove([messages[1]!]), 10)
    assert.equal(queue.remove([messages[3]!]), 10)
    assert.equal(queue.remove([messages[0]!]), 12)
    assert.equal(queue.remove([messages[2]!]), 14)
  })

  it('commits beyond the newest message when all are done, then nothing', () => {
    const messages = messagesAt(5, 9)
    const queue = queueWith(messages)
    assert.equal(queue.remove(messages), 10)
    assert.equal(queue.remove(messages), -1)
    assert.equal(queue.messageCount, 0)
  })

  it('finds messages between gaps left by tags that were filtered out', () => {
    const messages = messagesAt(3, 8, 20, 21, 50)
    const queue = queueWith(messages)
    queue.remove(messagesAt(4, 22, 51, 2))
    assert.equal(queue.messageCount, 5)
    assert.equal(queue.remove(messages.slice(1, 4)), 3)
    assert.equal(queue.maxSpan, 47)
    assert.equal(queue.remove([messages[0]!]), 50)
  })

  it('measures its span to the newest message that is not done, whatever is done behind a stuck one', () => {
    const [stuck, ...others] = messagesAt(...range(10, 5000))
    const queue = queueWith([stuck!, ...others])
    assert.equal(queue.maxSpan, 4999)
    assert.equal(queue.remove(others.slice(1000)), 10)
    assert.deepEqual([queue.maxSpan, queue.maxOffset], [1000, 1010])
    assert.equal(queue.remove(others), 10)
    assert.deepEqual([queue.maxSpan, queue.maxOffset, queue.messageCount], [0, 10, 1])
    const [last] = messagesAt(5010)
    queue.put([last!])
    assert.equal(queue.maxSpan, 5000)
    assert.equal(queue.remove([stuck!]), 5010)
    assert.equal(queue.remove([last!]), 5011)
  })

  it('agrees with a plain list while messages of any order are done, some of them late', () => {
    const queue = new ProcessQueue(new MessageQueue('T', 'a', 0), new ConsumeStats())
    let held: MessageExt[] = []
    let next = 0
    let seed = 1
    const chance = (): number => (seed = (seed * 48_271) % 2_147_483_647) / 2_147_483_647
    for (let round = 0; round < 300; round++) {
      const messages = messagesAt(...range(next, 30).filter(() => chance() < 0.8))
      next += 30
      queue.put(messages)
      held.push(...messages)
      const finished = held.filter(({ queueOffsetNumber: offset }) => chance() < (offset % 97 === 0 ? 0.01 : 0.7))
      held = held.filter(message => !finished.includes(message))
      queue.remove(finished)
      const offsets = held.map(message => message.queueOffsetNumber)
      const [first = 0, last = 0] = [offsets[0], offsets.at(-1)]
      assert.deepEqual([queue.messageCount, queue.minOffset, queue.maxSpan], [held.length, first, last - first])
    }
  })

  it('counts messages that are not done, each once, and their response until the last is done', () => {
    const messages = messagesAt(0, 1, 2)
    const queue = queueWith([])
    queue.put(messages, 500)
    assert.deepEqual([queue.messageCount, queue.heldBytes, queue.maxSpan], [3, 500, 2])
    queue.remove([messages[1]!])
    queue.remove([messages[1]!, messages[0]!])
    assert.deepEqual([queue.messageCount, queue.heldBytes], [1, 500])
    queue.remove([messages[2]!])
    assert.equal(queue.heldBytes, 0)
  })

  it('takes no message twice', () => {
    const queue = queueWith(messagesAt(4, 5))
    assert.equal(queue.put(messagesAt(4, 5, 6)), 1)
    assert.equal(queue.messageCount, 3)
  })

  it('grows and wraps around without mixing up offsets', () => {
    const queue = new ProcessQueue(new MessageQueue('T', 'a', 0), new ConsumeStats())
    let next = 0
    let done = 0
    const held: MessageExt[] = []
    for (let round = 0; round < 60; round++) {
      const taken = messagesAt(...range(next, 40))
      next += 40
      queue.put(taken)
      held.push(...taken)
      const finished = held.splice(0, round < 20 ? 20 : 45)
      done += finished.length
      assert.equal(queue.remove(finished), held.length === 0 ? next : done)
      assert.equal(queue.messageCount, held.length)
    }
  })
})
