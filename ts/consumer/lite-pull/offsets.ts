import Long from 'long'
import { maxOffset, minOffset } from '../../client/queue-queries.js'
import { ClientStateError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { GroupMember } from '../member/group-member.js'
import type { ProcessQueue } from '../queues/process-queue.js'

/**
 * Where a member is in its queues, and where it is to go on (`impl/consumer/DefaultLitePullConsumerImpl.java`). Queues have their
 * names on the wire here.
 *
 * @packageDocumentation
 */

/**
 * Goes on from another offset (`#seek`).
 *
 * @param choose says which, between that of the oldest message and that of the next one to be stored
 * @throws ClientStateError when the queue is not the member's, RouteError, BrokerError, ConnectionError, TimeoutError
 */
export async function seek(
  member: GroupMember,
  mq: MessageQueue,
  choose: (min: Long, max: Long) => Long
): Promise<void> {
  const isOurs = member.assignment.allQueues.some(({ key }) => key === mq.key)
  const [min, max] = isOurs
    ? await Promise.all([minOffset(member.instance, mq, undefined), maxOffset(member.instance, mq, undefined)])
    : [Long.ZERO, Long.ZERO]
  if (isOurs && member.assignment.restart(mq, choose(min, max).toNumber())) return
  throw new ClientStateError(`${mq.toString()} is not among the queues of this consumer; assignment() tells which are`)
}

/** Up to where the group has consumed a queue, −1 when nobody knows (`#committed`). @throws RouteError, BrokerError, ConnectionError, TimeoutError */
export async function committed({ offsets }: GroupMember, mq: MessageQueue): Promise<Long> {
  const known = offsets.readFromMemory(mq)
  return Long.fromNumber(known >= 0 ? known : await offsets.readFromStore(mq))
}

/** The offset of each queue that was stored last at the wish of the program. */
const stored = new WeakMap<ProcessQueue, number>()

/**
 * Notes what the group has consumed (`#commit`). Queues that are not the member's any more are left out: their next owner knows better.
 *
 * @param wanted offsets by the keys of their queues, undefined for what is acknowledged of a queue; without it all queues are meant
 * @param persist whether to store them with the brokers at once, and to wait for that
 */
export async function commit(
  { instance, assignment, offsets }: GroupMember,
  wanted: ReadonlyMap<string, number | undefined> | undefined,
  persist: boolean
): Promise<void> {
  // A queue that is not read yet would begin at the committed offset anyway.
  for (const mq of assignment.pendingQueues) {
    const offset = wanted?.get(mq.key) ?? -1
    if (offset < 0) continue
    await instance.masterAddress(mq) // finds the route
    assignment.restart(mq, offset)
  }
  const stores: Promise<void>[] = []
  for (const { messageQueue, processQueue, consumedOffset } of assignment.readers) {
    if (wanted?.has(messageQueue.key) === false) continue
    const offset = wanted?.get(messageQueue.key) ?? consumedOffset
    if (offset < 0) continue
    offsets.update(messageQueue, offset, false)
    if (!persist || stored.get(processQueue) === offset) continue
    stored.set(processQueue, offset)
    stores.push(offsets.persist(messageQueue))
  }
  await Promise.all(stores)
}
