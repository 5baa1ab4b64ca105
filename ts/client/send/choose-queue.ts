import { InvalidArgumentError, quoted } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { MQFaultStrategy } from '../../route/fault-strategy.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
import type { SendContent, SendPlan } from './types.js'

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

/** The next round-robin queue, for a first attempt (`lastBrokerName` undefined) or a retry. */
export function nextQueue(
  faults: MQFaultStrategy | undefined,
  info: TopicPublishInfo,
  lastBrokerName?: string,
  resetIndex = false
): MessageQueue {
  if (faults === undefined) return info.selectOneMessageQueue(lastBrokerName)
  return faults.selectOneMessageQueue(info, lastBrokerName, resetIndex)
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
