import assert from 'node:assert/strict'
import { it } from 'node:test'
import { WaitingMessages } from '../../../../ts/consumer/queues/waiting-messages.js'
import type { MessageExt } from '../../../../ts/message/message-ext.js'
import { RecordList } from '../../../../ts/message/message-list.js'
import { recordsIn } from '../../../../ts/remoting/completion-reader.js'
import { recordsAt } from '../../../support/fakes/records.js'

const FROM = { brokerName: 'a', offsetDelta: 0, minOffset: undefined, maxOffset: undefined, retryTopic: undefined }
const listOf = (...offsets: number[]) => new RecordList(recordsIn(recordsAt(offsets)).chunks, FROM)
const offsetsOf = (messages: MessageExt[]) => messages.map(message => message.queueOffsetNumber)

it('makes a message when it is first looked at, and only once', () => {
  const made: number[] = []
  const list = new RecordList(
    recordsIn(recordsAt([1, 2, 3, 4])).chunks,
    FROM,
    message => (made.push(message.queueOffsetNumber), message)
  )
  const waiting = new WaitingMessages(list)
  const [first, second] = waiting.peek(2)
  assert.deepEqual(made, [1, 2])
  assert.equal(waiting.peek(1)[0], first)
  waiting.skip(1)
  assert.equal(waiting.peek(2)[0], second)
  assert.deepEqual([made, waiting.length], [[1, 2, 3], 3])
})

it('fills a batch from several lists, behind the messages that were put back', () => {
  const waiting = new WaitingMessages(listOf(1, 2))
  waiting.add(listOf(0, 3, 0), 1, 2)
  const failed = waiting.peek(1)
  waiting.skip(1)
  waiting.peek(2)
  waiting.putBack(failed)
  waiting.add(listOf(4, 5), 0, 2)
  assert.deepEqual([offsetsOf(waiting.peek(9)), waiting.length], [[1, 2, 3, 4, 5], 5])
  waiting.skip(5)
  assert.deepEqual([waiting.peek(1), waiting.length], [[], 0])
})
