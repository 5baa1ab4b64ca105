import Long from 'long'
import { pullOnce } from '../../client/pull-once.js'
import { maxOffset, minOffset } from '../../client/queue-queries.js'
import { ClientStateError, firstOf } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { GroupMember } from '../member/group-member.js'
import { PROBE_ROOM_BYTES, probeFields } from '../queues/pull-request.js'
import type { QueueReader } from '../queues/reader.js'

/**
 * Seeks and commits (`impl/consumer/DefaultLitePullConsumerImpl.java`). Topic names include the namespace.
 *
 * @packageDocumentation
 */

/**
 * Seeks to another offset (`#seek`).
 *
 * @param choose picks the offset, given the queue's minimum and maximum offsets
 * @throws ClientStateError when the queue is not assigned to the member, RouteError, BrokerError, ConnectionError,
 * TimeoutError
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
  if (isOurs && (await moveTo(member, mq, choose(min, max).toNumber()))) return
  throw new ClientStateError(`${mq.toString()} is not among the queues of this consumer; see assignment()`)
}

/** An older reset may still wait at the broker. A probe collects it first, or the next pull would undo the move. */
async function moveTo(member: GroupMember, mq: MessageQueue, offset: number): Promise<boolean> {
  const { instance, config, assignment, offsets } = member
  const address = await instance.masterAddress(mq)
  const generation = offsets.generations.get(mq.key)
  const fields = probeFields(config, mq, offset - 1, generation)
  member.followBroker(
    mq,
    generation,
    await pullOnce(instance.remoting, address, fields, instance.waitOptions(), PROBE_ROOM_BYTES)
  )
  return assignment.seek(mq, offset)
}

/** The group's committed offset in a queue, or −1 if there is none (`#committed`). @throws RouteError, BrokerError, ConnectionError, TimeoutError */
export async function committed({ offsets }: GroupMember, mq: MessageQueue): Promise<Long> {
  const known = offsets.readFromMemory(mq)
  return Long.fromNumber(known >= 0 ? known : await offsets.read(mq))
}

/**
 * Commits offsets (`#commit`). Queues of other members are left out, since their owner has the newer offset.
 *
 * @param wanted offsets by queue key, undefined for the acknowledged offset of a queue; without it all queues are meant
 * @param persist whether to store them now, and to reject if that fails
 */
export async function commit(
  member: GroupMember,
  wanted: ReadonlyMap<string, number | undefined> | undefined,
  persist: boolean
): Promise<void> {
  const { assignment, offsets, report } = member
  // A queue that is not read yet would begin at the committed offset anyway.
  for (const { mq } of assignment.pending) {
    const offset = wanted?.get(mq.key) ?? -1
    if (offset < 0) continue
    await moveTo(member, mq, offset)
  }
  const keys = new Set<string>()
  const deadLetters: Promise<void>[] = []
  for (const reader of assignment.committable) {
    const { messageQueue, consumedOffset } = reader
    const given = wanted?.get(messageQueue.key)
    if (wanted?.has(messageQueue.key) === false || (given ?? 0) < 0) continue
    if (given === undefined) offsets.update(messageQueue, consumedOffset, false)
    else offsets.overwrite(messageQueue, given)
    keys.add(messageQueue.key)
    const passed = given === undefined ? passDeadLetters(member, reader) : undefined
    if (passed !== undefined) deadLetters.push(passed)
  }
  const foreign = [...(wanted ?? [])].flatMap(([key, offset = -1]) => (offset < 0 || keys.has(key) ? [] : key))
  if (foreign.length > 0) {
    report(
      new ClientStateError(`not assigned to this consumer, so not committed: ${firstOf(foreign)}`),
      'committing offsets'
    )
  }
  if (deadLetters.length > 0) await Promise.all(deadLetters)
  if (!persist) return
  // A reset replaces what was acknowledged before it, so only an offset given explicitly counts as a failure.
  const ignored = (await offsets.commitPromptly(keys)).filter(({ key }) => wanted?.get(key) !== undefined)
  if (ignored.length > 0) {
    throw new ClientStateError(
      `the offset of ${firstOf(ignored)} was not committed: an administrator has reset it or recreated the topic, and the consumer continues from there, or another member has taken the queue`
    )
  }
}

/**
 * An unreadable message is found when its neighbours are delivered, so their commit can come before its dead letter is
 * stored. This waits for such dead letters and moves the offset past them. It returns undefined if there are none.
 */
function passDeadLetters(member: GroupMember, reader: QueueReader): Promise<void> | undefined {
  const settling = member.deserializing.settlingIn(reader.processQueue)
  if (settling.length === 0) return undefined
  // What the application acknowledges during the wait belongs to its next commit.
  const limit = reader.processQueue.offsetWithout(new Set(settling.map(({ offset }) => offset)))
  const raise = member.offsets.raiseLater(reader.messageQueue)
  function advance(): void {
    if (member.assignment.committable.includes(reader)) raise(Math.min(limit, reader.consumedOffset))
  }
  return Promise.all(settling.map(({ attempt }) => attempt)).then(advance)
}
