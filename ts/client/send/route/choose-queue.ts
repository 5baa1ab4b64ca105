import { InvalidArgumentError, quoted } from '../../../errors.js'
import type { MessageQueue } from '../../../message/message-queue.js'
import type { TopicPublishInfo } from '../../../route/topic-publish-info.js'
import type { SendContent } from '../model/content.js'
import type { Binding, SendPlan } from '../model/plan.js'
import type { FailedAttempts } from '../model/retries.js'
import type { Routing } from './publish-table.js'

/** @throws InvalidArgumentError from a selector, or if its deduplication ids belong to several brokers */
export function firstQueue(
  routing: Routing,
  info: TopicPublishInfo,
  plan: SendPlan,
  content: SendContent
): MessageQueue {
  const fixed = fixedQueue(info, plan, content)
  if (fixed !== undefined) return fixed
  const home = homeOf(info, content)
  const preferred = plan.chooseFirst?.(info)
  if (preferred !== undefined && mayBeginAt(routing, preferred, home, plan)) return preferred
  return byPriority(info, home === undefined ? nextQueue(routing, info) : info.selectOn(home), content.priority)
}

/** What ties a send to its {@link firstQueue}. */
export function bindingOf(info: TopicPublishInfo, plan: SendPlan, content: SendContent): Binding {
  if ((plan.mq ?? plan.choose ?? content.liteTopic ?? content.orderingKey) !== undefined) return 'queue'
  return plan.keepsFirstQueue || homeOf(info, content) !== undefined ? 'broker' : 'none'
}

/** The next queue of a send that any broker may take, after an attempt in the queue `last`. */
export function queueOfRetry(
  routing: Routing,
  last: MessageQueue,
  info: TopicPublishInfo | undefined,
  attempts: FailedAttempts,
  { mode }: SendPlan,
  { priority }: SendContent
): MessageQueue {
  const { table, faults } = routing
  if (info?.ok !== true || (attempts.isWorthStaying && !isAvoided(routing, table.brokerNameOf(last)))) return last
  // As in `DefaultMQProducerImpl.java#sendDefaultImpl`.
  if (faults !== undefined && mode !== 'callback') info.resetIndex()
  const other = otherQueue(routing, info, attempts)
  // A broker whose quota has refused it would end the send, while the last one may only be changing its master.
  const mayRecover = attempts.last.kind === 'temporary' || attempts.last.kind === 'unreachable'
  if (mayRecover && attempts.isOverLimitAt(table.brokerNameOf(other))) return last
  return byPriority(info, other, priority)
}

/** Whether the sends to a broker have to wait for its master. */
export function isAway({ instance }: Routing, brokerName: string): boolean {
  return instance.isMasterAway(brokerName) || instance.sendHealth.isHeld(instance.routes.masterAddress(brokerName))
}

/** Whether a send that any broker may take should prefer another one. */
function isAvoided({ instance }: Routing, brokerName: string): boolean {
  return instance.sendHealth.isAvoided(instance.routes.masterAddress(brokerName))
}

/** @param home the broker of its deduplication ids */
function mayBeginAt(routing: Routing, mq: MessageQueue, home: string | undefined, plan: SendPlan): boolean {
  if (home !== undefined) return mq.brokerName === home
  return plan.keepsFirstQueue || !isAvoided(routing, routing.table.brokerNameOf(mq))
}

function homeOf(info: TopicPublishInfo, { deduplicationIds }: SendContent): string | undefined {
  return deduplicationIds === undefined ? undefined : brokerOfIds(info, deduplicationIds)
}

/**
 * The queue that the caller, a lite topic or an ordering key decides. The send never leaves it
 * (`DefaultMQProducerImpl.java#sendSelectImpl`).
 *
 * @throws InvalidArgumentError from a selector
 */
export function fixedQueue(
  info: TopicPublishInfo,
  { mq, choose }: Partial<Pick<SendPlan, 'mq' | 'choose'>>,
  { liteTopic, orderingKey }: Pick<SendContent, 'liteTopic' | 'orderingKey'>
): MessageQueue | undefined {
  if (mq !== undefined) return mq
  if (choose !== undefined) return choose(info)
  if (liteTopic !== undefined) return info.queueOfLiteTopic(liteTopic)
  return orderingKey === undefined ? undefined : info.queueOfKey(orderingKey)
}

/** The next round-robin queue for a first attempt. It prefers a healthy master, and among those one with room. */
function nextQueue(routing: Routing, info: TopicPublishInfo): MessageQueue {
  const { sendHealth, windows } = routing.instance
  const withRoom = windows.mayHaveBusy ? nextWithRoom(routing, info) : undefined
  const healthy = withRoom ?? (sendHealth.avoidsNone ? undefined : nextHealthy(routing, info))
  return healthy ?? routing.faults?.selectAmong(info) ?? info.selectOneMessageQueue()
}

/** Prefers a healthy master that the send has not tried, then any healthy one, and among equals not the last. */
function otherQueue(routing: Routing, info: TopicPublishInfo, attempts: FailedAttempts): MessageQueue {
  const last = attempts.last.brokerName
  return (
    nextHealthy(routing, info, name => !attempts.hasTried(name)) ??
    nextHealthy(routing, info, name => name !== last) ??
    nextHealthy(routing, info) ??
    info.selectOneMessageQueue(last)
  )
}

function nextWithRoom(routing: Routing, info: TopicPublishInfo): MessageQueue | undefined {
  const { windows, routes } = routing.instance
  return nextHealthy(routing, info, name => !windows.isFull(routes.masterAddress(name)))
}

function nextHealthy(
  routing: Routing,
  info: TopicPublishInfo,
  passes: (brokerName: string) => boolean = () => true
): MessageQueue | undefined {
  const isCandidate = (name: string): boolean => passes(name) && !isAvoided(routing, name)
  return routing.faults?.selectAmong(info, isCandidate) ?? info.selectAmong(undefined, isCandidate)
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
function brokerOfIds(info: TopicPublishInfo, ids: readonly string[]): string | undefined {
  const brokerName = info.brokerOfId(ids[0]!)
  const other = brokerName === undefined ? undefined : ids.find(id => info.brokerOfId(id) !== brokerName)
  if (other === undefined) return brokerName
  throw new InvalidArgumentError(
    `the deduplication ids ${quoted(ids[0])} and ${quoted(other)} belong to different brokers, but a batch goes to one; ` +
      'use sendBatch(), which splits messages by broker'
  )
}
