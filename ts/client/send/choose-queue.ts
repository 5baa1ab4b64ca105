import { InvalidArgumentError, quoted } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
import type { SendContent } from './content.js'
import type { FailedAttempts } from './failed-attempts.js'
import type { Sender } from './sender.js'
import type { SendPlan } from './types.js'

/**
 * The queue that the caller, a lite topic or an ordering key decides. The send never leaves it
 * (`DefaultMQProducerImpl.java#sendSelectImpl`).
 *
 * @throws InvalidArgumentError from a selector
 */
export function fixedQueue(
  info: TopicPublishInfo,
  { mq, choose }: SendPlan,
  { liteTopic, orderingKey }: Pick<SendContent, 'liteTopic' | 'orderingKey'>
): MessageQueue | undefined {
  if (mq !== undefined) return mq
  if (choose !== undefined) return choose(info)
  if (liteTopic !== undefined) return info.queueOfLiteTopic(liteTopic)
  return orderingKey === undefined ? undefined : info.queueOfKey(orderingKey)
}

/** The next round-robin queue for a first attempt. It prefers a healthy master, and among those one with room. */
export function nextQueue(sender: Sender, info: TopicPublishInfo): MessageQueue {
  const { sendHealth, windows } = sender.instance
  const withRoom = windows.mayHaveBusy ? nextWithRoom(sender, info) : undefined
  const healthy = withRoom ?? (sendHealth.avoidsNone ? undefined : nextHealthy(sender, info, () => true))
  return healthy ?? sender.faults?.selectAmong(info) ?? info.selectOneMessageQueue()
}

/** Prefers a healthy master that the send has not tried, then any healthy one, and among equals not the last. */
export function queueOfRetry(sender: Sender, info: TopicPublishInfo, attempts: FailedAttempts): MessageQueue {
  const last = attempts.last.brokerName
  return (
    nextHealthy(sender, info, name => !attempts.hasTried(name)) ??
    nextHealthy(sender, info, name => name !== last) ??
    nextHealthy(sender, info, () => true) ??
    info.selectOneMessageQueue(last)
  )
}

function nextWithRoom(sender: Sender, info: TopicPublishInfo): MessageQueue | undefined {
  const { windows, routes } = sender.instance
  return nextHealthy(sender, info, name => !windows.isFull(routes.masterAddress(name)))
}

function nextHealthy(
  sender: Sender,
  info: TopicPublishInfo,
  passes: (brokerName: string) => boolean
): MessageQueue | undefined {
  const isCandidate = (name: string): boolean => passes(name) && !sender.avoids(name)
  return sender.faults?.selectAmong(info, isCandidate) ?? info.selectAmong(undefined, isCandidate)
}

/** A priority decides the queue, but leaves the choice of the broker to `mq`. */
export function byPriority(info: TopicPublishInfo, mq: MessageQueue, priority: number | undefined): MessageQueue {
  return priority === undefined ? info.lowestOn(mq) : info.queueOfPriority(mq, priority)
}

/**
 * The broker that has to get these deduplication ids; undefined if the topic has only one.
 *
 * @throws InvalidArgumentError if they belong to several
 */
export function brokerOfIds(info: TopicPublishInfo, ids: readonly string[]): string | undefined {
  const brokerName = info.brokerOfId(ids[0]!)
  const other = brokerName === undefined ? undefined : ids.find(id => info.brokerOfId(id) !== brokerName)
  if (other === undefined) return brokerName
  throw new InvalidArgumentError(
    `the deduplication ids ${quoted(ids[0])} and ${quoted(other)} belong to different brokers, but a batch goes to one; ` +
      'use sendBatch(), which splits messages by broker'
  )
}
