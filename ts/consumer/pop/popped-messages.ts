import { withoutNamespace } from '../../client/namespace.js'
import { ProtocolError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { viewRecords } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { MessageConst } from '../../message/properties.js'
import type { GroupMember } from '../member/group-member.js'
import type { HeldMessages } from '../queues/arrivals.js'
import type { ConsumeStats } from '../queues/consume-stats.js'
import type { Leases } from './leases.js'
import type { PopCheckpoint, PopResponse } from './requests.js'
import type { Checkpoint } from './transport.js'
import { isOfProxy } from './transport.js'

/** The messages of one checkpoint. The listener's service treats them as a queue, and removing a message acknowledges it. */
export class PoppedMessages implements HeldMessages {
  readonly messageQueue: MessageQueue
  readonly userQueue: MessageQueue
  readonly stats: ConsumeStats
  readonly heldSinceMs: number
  dropped = false
  readonly offsetReleased = false
  protected readonly leases: Leases

  constructor(member: GroupMember, leases: Leases, { topic, brokerName, queueId }: Checkpoint, nowMs: number) {
    this.messageQueue = new MessageQueue(topic, brokerName, queueId)
    this.userQueue = new MessageQueue(withoutNamespace(member.config.namespace, topic), brokerName, queueId)
    this.stats = member.stats(topic)
    this.heldSinceMs = nowMs
    this.leases = leases
  }

  remove(messages: readonly MessageExt[]): number {
    this.leases.finish(messages)
    return -1
  }

  began(): void {}

  ended(): void {}
}

/**
 * The messages of a response, by checkpoint, with the topics that the application knows.
 *
 * @param decode validates the records, and may inflate them
 * @throws ProtocolError if a record is malformed or belongs to no checkpoint
 */
export function messagesOf(
  member: Pick<GroupMember, 'retryTopic' | 'config'>,
  response: Pick<PopResponse<Checkpoint>, 'records' | 'checkpoints' | 'checkpointOfEach' | 'redeliveries'>,
  decode: (records: Buffer) => Buffer
): Map<Checkpoint, MessageExt[]> {
  const { records, checkpointOfEach, redeliveries } = response
  const grouped = new Map<Checkpoint, MessageExt[]>()
  if (records.length === 0) return grouped
  if (response.checkpoints.length === 0) throw new ProtocolError('the POP response has messages but no startOffsetInfo')
  const { brokerName, topic } = response.checkpoints[0]!
  const { retryTopic, config } = member
  const isRetryTopic = topic === retryTopic
  const messages = viewRecords(decode(records), {
    brokerName,
    offsetDelta: 0,
    minOffset: undefined,
    maxOffset: undefined,
    retryTopic,
    topic: isRetryTopic ? undefined : withoutNamespace(config.namespace, topic)
  })
  const checkpoints = isRetryTopic ? withRevived(response.checkpoints, messages) : response.checkpoints
  const hasRevived = checkpoints.some(isOfRetries)
  let index = 0
  for (const message of messages) {
    const { queueId } = message
    const checkpoint = checkpointOfEach?.[index++] ?? findCheckpoint(checkpoints, message, hasRevived)
    const count = redeliveries?.get(`${queueId}%${message.queueOffsetNumber}`)
    if (count !== undefined) while (message.reconsumeTimes < count) message.countRedelivery()
    const named = isRetryTopic ? message.withTopic(originalTopic(member, message)) : message
    const known = grouped.get(checkpoint)
    if (known === undefined) grouped.set(checkpoint, [named])
    else known.push(named)
  }
  return grouped
}

/**
 * A master of an earlier release revives a message of the group's retry topic into a POP retry topic of that topic.
 * Only the handle in the message shows that, and an acknowledgement for the wrong topic would have no effect.
 */
function withRevived(checkpoints: readonly Checkpoint[], messages: readonly MessageExt[]): Checkpoint[] {
  const corrected = [...checkpoints]
  // Each message of a checkpoint has a handle, and the first has its start offset.
  for (const message of messages) {
    const [startOffset, popTime, , , retryFlag] = message.getProperty(MessageConst.POP_CK)?.split(' ') ?? []
    if ((retryFlag !== '1' && retryFlag !== '2') || Number(startOffset) !== message.queueOffsetNumber) continue
    const isOfHandle = (each: Checkpoint): each is PopCheckpoint =>
      !isOfProxy(each) && each.startOffset === Number(startOffset) && each.popTime === Number(popTime)
    const found = corrected.find(isOfHandle)
    if (found !== undefined) corrected[corrected.indexOf(found)] = { ...found, retryFlag }
  }
  return corrected
}

function findCheckpoint(checkpoints: readonly Checkpoint[], message: MessageExt, hasRevived: boolean): Checkpoint {
  const { topic } = checkpoints[0]!
  // Depending on a broker setting, a revived message has either its retry topic or a receipt handle.
  const isRevived =
    hasRevived && (message.storedTopic !== topic || message.getProperty(MessageConst.POP_CK) !== undefined)
  const { queueId } = message
  const found = checkpoints.find(each => each.queueId === queueId && isOfRetries(each) === isRevived)
  if (found !== undefined && !isOfProxy(found) && message.queueOffsetNumber >= found.startOffset) return found
  throw new ProtocolError(`the POP response has no checkpoint for ${message.toString()}`)
}

function isOfRetries(checkpoint: Checkpoint): boolean {
  return !isOfProxy(checkpoint) && checkpoint.retryFlag !== '0'
}

/** When Apache's broker moves a revived message itself, it records `%RETRY%group_topic` as the original topic. */
function originalTopic(
  { retryTopic, config }: Pick<GroupMember, 'retryTopic' | 'config'>,
  { topic }: MessageExt
): string {
  const isRevived = topic.startsWith(`${retryTopic}_`) || topic.startsWith(`${retryTopic}+`)
  return withoutNamespace(config.namespace, isRevived ? topic.slice(retryTopic.length + 1) : topic)
}
