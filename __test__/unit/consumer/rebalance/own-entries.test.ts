import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { listsOfOwnEntries } from '../../../../ts/consumer/rebalance/own-entries.js'
import {
  MessageQueue,
  allocateMessageQueueAveragely,
  allocateMessageQueueAveragelyByCircle,
  allocateMessageQueueConsistentHash
} from '../../../../ts/index.js'
import { range } from '../../../support/fakes/records.js'

const QUEUES = range(0, 64).map(queueId => new MessageQueue('T', 'a', queueId))
const MEMBERS = ['a', 'me', 'me', 'me', 'z']

describe('a member whose dead connections are still listed', () => {
  for (const strategy of [
    allocateMessageQueueAveragely,
    allocateMessageQueueAveragelyByCircle,
    allocateMessageQueueConsistentHash()
  ]) {
    it(`takes exactly the queues that the others leave with ${strategy.name}`, () => {
      const others = new Set(['a', 'z'].flatMap(id => strategy.allocate('G', id, QUEUES, MEMBERS)))
      const own = listsOfOwnEntries(MEMBERS, 'me').flatMap(list => strategy.allocate('G', 'me', QUEUES, list))
      assert.deepEqual(new Set(own), new Set(QUEUES.filter(mq => !others.has(mq))))
    })
  }
})
