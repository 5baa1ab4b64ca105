import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import {
  MessageQueue,
  allocateMachineRoomNearby,
  allocateMessageQueueAveragely,
  allocateMessageQueueAveragelyByCircle,
  allocateMessageQueueByConfig,
  allocateMessageQueueByMachineRoom,
  allocateMessageQueueConsistentHash
} from '../../../../ts/index.js'
import { compareAllocations } from '../../../support/allocations.js'
import { repositoryRoot } from '../../../support/repository.js'

const rooms = { brokerDeployIn: () => 'here', consumerDeployIn: () => 'here' }
const queue = new MessageQueue('T', 'here@a', 0)

describe('strategies of allocation', () => {
  it("share out queues as Apache's classes do", () => {
    const golden = readFileSync(join(repositoryRoot(), '__test__', 'fixtures', 'allocations.jsonl'), 'utf8')
    assert.ok(compareAllocations(golden) > 1_000)
  })

  it('give nothing to who is not in the group', () => {
    for (const strategy of [
      allocateMessageQueueAveragelyByCircle,
      allocateMessageQueueByMachineRoom(['here']),
      allocateMachineRoomNearby(allocateMessageQueueAveragely, rooms),
      allocateMessageQueueConsistentHash()
    ]) {
      assert.deepEqual(strategy.allocate('g', 'x', [queue], ['y']), [], strategy.name)
      assert.deepEqual(strategy.allocate('g', 'y', [queue], ['y']), [queue], strategy.name)
    }
  })

  it('by configuration leave the messages that come again to everybody, unless their queues are named', () => {
    const again = new MessageQueue('%RETRY%g', 'a', 0)
    const { allocate } = allocateMessageQueueByConfig([queue])
    assert.deepEqual(allocate('g', 'x', [again], ['x']), [again])
    assert.deepEqual(allocateMessageQueueByConfig([queue, again]).allocate('g', 'x', [again], ['x', 'y']), [
      queue,
      again
    ])
  })

  it('refuse what they cannot go by', () => {
    const refused = { code: 'RMQ_ARGUMENT' }
    assert.throws(() => allocateMessageQueueConsistentHash(-1), refused)
    assert.throws(() => allocateMessageQueueByConfig([{ ...queue.toJSON() } as MessageQueue]), refused)
    const nowhere = allocateMachineRoomNearby(allocateMessageQueueAveragely, { ...rooms, brokerDeployIn: () => '' })
    assert.throws(
      () => nowhere.allocate('g', 'x', [queue], ['x']),
      /must return a machine room for MessageQueue \[topic=T/
    )
  })
})
