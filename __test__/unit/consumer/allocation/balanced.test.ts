import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { MessageQueue, allocateMessageQueueBalanced } from '../../../../ts/index.js'

const queuesOf = (topic: string, count: number): MessageQueue[] =>
  Array.from({ length: count }, (_, id) => new MessageQueue(topic, 'broker-a', id))
const membersOf = (count: number): string[] => Array.from({ length: count }, (_, at) => `10.0.0.${at}@${at * 7919}`)

function sharesOf(queues: readonly MessageQueue[], members: readonly string[]): Map<string, MessageQueue[]> {
  const sorted = members.toSorted()
  return new Map(sorted.map(id => [id, allocateMessageQueueBalanced.allocate('group', id, queues, sorted)]))
}

function movesBetween(before: Map<string, MessageQueue[]>, after: Map<string, MessageQueue[]>): number {
  return [...after].flatMap(([id, share]) => share.filter(mq => before.get(id)?.includes(mq) !== true)).length
}

it('gives each queue to one member, and all members the same number, give or take one', async () => {
  const sizes = fc.array(fc.integer({ min: 0, max: 20 }), { maxLength: 6 })
  const property = fc.property(sizes, fc.integer({ min: 1, max: 12 }), (counts, memberCount) => {
    const queues = counts.flatMap((count, topic) => queuesOf(`T${topic}`, count))
    const shares = [...sharesOf(queues, membersOf(memberCount)).values()]
    assert.deepEqual(shares.flat().map(String).sort(), queues.map(String).sort())
    const lengths = shares.map(({ length }) => length)
    assert.ok(Math.max(...lengths) - Math.min(...lengths) <= 1, `the shares are ${lengths}`)
  })
  await fc.assert(property, { seed: 1 })
})

it('moves at most a tenth of 400 queues when one of 200 members is replaced', () => {
  const [queues, members] = [queuesOf('Orders', 400), membersOf(200)]
  const staying = members.toSpliced(77, 1)
  const [before, between, after] = [members, staying, [...staying, '10.0.1.1@1']].map(ids => sharesOf(queues, ids))
  const moves = movesBetween(before!, between!) + movesBetween(between!, after!)
  assert.ok(moves <= 40, `${moves} moves`)
})

it('spreads the queues of each topic too', () => {
  const queues = ['A', 'B', 'C', 'D', 'E'].flatMap(topic => queuesOf(topic, 8))
  const shares = [...sharesOf(queues, membersOf(4)).values()]
  assert.deepEqual(new Set(shares.map(share => share.filter(({ topic }) => topic === 'A').length)), new Set([2]))
})

it('counts a client once that a broker lists twice', () => {
  const [queues, members] = [queuesOf('Orders', 9), membersOf(3)]
  assert.deepEqual(sharesOf(queues, [...members, members[0]!]), sharesOf(queues, members))
})

it('divides as it always has, because members of different releases share a group', () => {
  const shares = [...sharesOf(queuesOf('Orders', 8), ['a', 'b', 'c']).values()]
  assert.deepEqual(
    shares.map(share => share.map(({ queueId }) => queueId)),
    [
      [2, 3, 5],
      [0, 6, 7],
      [1, 4]
    ]
  )
})
