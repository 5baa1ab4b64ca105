/** What Apache's strategies make of groups of chance, as AllocationGolden.java writes it, beside what ours make of the same. */
import assert from 'node:assert/strict'
import {
  type AllocateMessageQueueStrategy,
  MessageQueue,
  allocateMachineRoomNearby,
  allocateMessageQueueAveragely,
  allocateMessageQueueAveragelyByCircle,
  allocateMessageQueueByConfig,
  allocateMessageQueueByMachineRoom,
  allocateMessageQueueConsistentHash
} from '../../ts/index.js'
import { javaStringHash } from '../../ts/message/java-hash.js'

interface Group {
  readonly topic: string
  readonly brokers: readonly string[]
  readonly members: readonly string[]
  readonly shares: Readonly<Record<string, readonly (readonly number[])[]>>
}

const ROOMS = {
  brokerDeployIn: ({ brokerName }: MessageQueue) =>
    brokerName.startsWith('room-') ? brokerName.slice(0, 6) : 'nowhere',
  consumerDeployIn: (clientID: string) => clientID.slice(clientID.indexOf('@') + 1, clientID.indexOf('#'))
}

/** By the names that AllocationGolden.java has for them. */
function strategies(queues: readonly MessageQueue[]): Record<string, AllocateMessageQueueStrategy> {
  return {
    averagely: allocateMessageQueueAveragely,
    circle: allocateMessageQueueAveragelyByCircle,
    config: allocateMessageQueueByConfig(queues.slice(Math.floor(queues.length / 2))),
    room: allocateMessageQueueByMachineRoom(['room-a', 'room-b', '']),
    nearby: allocateMachineRoomNearby(allocateMessageQueueAveragely, ROOMS),
    'nearby hash': allocateMachineRoomNearby(allocateMessageQueueConsistentHash(), ROOMS),
    hash: allocateMessageQueueConsistentHash(),
    'own hash': allocateMessageQueueConsistentHash(3, javaStringHash)
  }
}

/** Fails at the first difference; returns how many shares were compared. */
export function compareAllocations(golden: string): number {
  let compared = 0
  for (const line of golden.trimEnd().split('\n')) {
    const { topic, brokers, members, shares } = JSON.parse(line) as Group
    const queues = brokers.map((name, i) => new MessageQueue(topic, name, i - brokers.indexOf(name)))
    const ours = Object.entries(strategies(queues)).map(([key, strategy]) => {
      const ofMembers = members.map(member => strategy.allocate('group', member, queues, members))
      compared += ofMembers.length
      return [`${key} ${strategy.name}`, ofMembers.map(share => share.map(mq => queues.indexOf(mq)))]
    })
    assert.deepEqual(Object.fromEntries(ours), shares, `${brokers.join()} among ${members.join()}`)
  }
  return compared
}
