/** What gRPC does not tell about a group's offsets, and what therefore goes through the proxy's remoting port. */
import { mapPaced } from '../../client/paced.js'
import { pullOnce } from '../../client/pull-once.js'
import { BrokerError } from '../../errors.js'
import { MessageQueue } from '../../message/message-queue.js'
import { PULL_RESULTS } from '../../remoting/pending-pull.js'
import { RequestCode } from '../../remoting/request-code.js'
import type { GroupMember } from '../member/group-member.js'
import { RemoteBrokerOffsetStore } from '../offsets/broker-store.js'
import { PROBE_ROOM_BYTES, probeFields } from '../queues/pull-request.js'
import type { GroupContext } from '../grpc/session.js'

/**
 * Stores where the group starts in those queues of a topic in which it has no offset. A receive would start near their
 * end, and skip a backlog.
 *
 * @param fromBeginning false leaves it to `consumeFromWhere`, if the group is new to the topic
 */
export async function storeStart(
  member: GroupMember,
  queues: readonly MessageQueue[],
  fromBeginning: boolean
): Promise<void> {
  const { offsets, startOffset } = member
  const hasOffset = await mapPaced(queues, mq => offsets.has(mq))
  const lacking = queues.filter((_, at) => !hasOffset[at])
  if (lacking.length === 0) return
  const isNew = !fromBeginning && (await startOffset.isNew(lacking))
  const bounds = await mapPaced(lacking, mq => boundsOf(member, mq, 0))
  // A later subscription starts at the end that the queues had at its time.
  if (isNew && !startOffset.startsAtCurrentEnd(lacking[0]!)) return startOffset.pin(lacking)
  await mapPaced([...lacking.entries()], async ([at, mq]) => {
    const { min, max } = bounds[at]!
    // Another member may have begun meanwhile. For a young queue, brokers return 0 in any case.
    const stored = await offsets.read(mq)
    if (stored > 0) return
    await offsets.begin?.(mq, isNew && stored < 0 ? max : min)
  })
}

/** How many messages wait in the group's retry topic on a broker. */
export async function waitingRetries(context: GroupContext, brokerName: string): Promise<number> {
  const { instance, config, report, retryTopic } = context
  const mq = new MessageQueue(retryTopic, brokerName, 0)
  const offset = await new RemoteBrokerOffsetStore(instance, config.consumerGroup, report, true).read(mq)
  const { min, max } = await boundsOf(context, mq, offset)
  return Math.max(0, max - Math.max(min, offset))
}

/**
 * Asks by a pull that commits nothing. The requests for a queue's bounds would need a further permission. A pull also
 * creates the group, without which the broker stores no offset, and which no heartbeat creates behind a proxy.
 */
async function boundsOf(
  { instance, config }: GroupContext,
  mq: MessageQueue,
  offset: number
): Promise<{ min: number; max: number }> {
  const address = instance.requireMaster(mq.brokerName)
  const fields = probeFields(config, mq, offset, undefined)
  const batch = await pullOnce(instance.remoting, address, fields, instance.waitOptions(), PROBE_ROOM_BYTES)
  if (!PULL_RESULTS.has(batch.code)) throw new BrokerError(batch.code, batch.remark, address, RequestCode.PULL_MESSAGE)
  return { min: batch.minOffset.toNumber(), max: batch.maxOffset.toNumber() }
}
