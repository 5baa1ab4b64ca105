import type { MessageQueue } from '../../message/message-queue.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
import type { BrokerBatcher } from './broker-batcher.js'
import { brokerOfIds, byPriority, fixedQueue, nextQueue, queueOfRetry } from './choose-queue.js'
import type { SendContent } from './content.js'
import type { FailedAttempts } from './failed-attempts.js'
import type { SendMode } from './retries.js'
import type { SendQueue } from './send-queue.js'
import type { Sender } from './sender.js'
import type { SendPlan } from './types.js'

/**
 * What a send cannot leave: its `queue` if the caller or a key chose that, or its `broker` if only that one would
 * recognize a duplicate or check its order.
 */
export type Binding = 'queue' | 'broker' | 'none'

/** The queue of a send, and where it may go after a failure. */
export class Destination {
  /** The queue of its current attempt; undefined until the first is chosen. */
  mq: MessageQueue | undefined = undefined
  /** The send queue of that; see {@link moveTo}. */
  queue!: SendQueue
  binding: Binding = 'queue'
  readonly #sender: Sender
  /** The queues to choose from again, if the topic's route is gone by then. */
  #info: TopicPublishInfo | undefined

  constructor(sender: Sender) {
    this.#sender = sender
  }

  /** That of a send which has left already. */
  static at(sender: Sender, mq: MessageQueue, binding: Binding): Destination {
    const destination = new Destination(sender)
    destination.moveTo(mq)
    destination.binding = binding
    destination.#info = sender.table.last(mq.topic)
    return destination
  }

  moveTo(mq: MessageQueue): void {
    this.mq = mq
    this.queue = this.#sender.sendQueues.of(mq)
  }

  /** Whether the caller or a key chose its queue. */
  get hasQueue(): boolean {
    return this.binding === 'queue'
  }

  /** Whether a retry may go to another queue. */
  get mayMove(): boolean {
    return this.binding === 'none'
  }

  /** The broker that has the queue. */
  get brokerName(): string {
    return this.#sender.table.brokerNameOf(this.mq!)
  }

  get batcher(): BrokerBatcher {
    return this.#sender.batcherOf(this.brokerName)
  }

  /** Whether an attempt that is cut short could only be repeated at a broker that would store it again. */
  get needsWholeTimeout(): boolean {
    if (!this.hasQueue || this.mq === undefined) return false
    return this.batcher.master.latest?.isOwn !== true
  }

  /** Whether only plain masters that take no sends could take it, while the producer's other masters work. */
  get isLeftBehind(): boolean {
    const sender = this.#sender
    if (!this.#isFailing(this.mq!) || sender.instance.masters.failsOver(this.brokerName)) return false
    return this.#topicWorksElsewhere ? !this.mayMove : sender.usesBrokerWithout(this.mq!.topic)
  }

  /** Whether another master that works could take it after an attempt without a response. */
  get hasAlternative(): boolean {
    return this.mayMove && !this.#sender.instance.masters.failsOver(this.brokerName) && this.#topicWorksElsewhere
  }

  /**
   * An attempt may be stored. A broker that is not replaced when it fails would use up the timeout, so then it may
   * still move.
   */
  noteArrival(): void {
    if (this.mayMove && this.#sender.instance.masters.failsOver(this.brokerName)) this.binding = 'broker'
  }

  /** @throws InvalidArgumentError from a selector, or if its deduplication ids belong to several brokers */
  first(info: TopicPublishInfo, plan: SendPlan, content: SendContent): MessageQueue {
    const fixed = fixedQueue(info, plan, content)
    if (fixed !== undefined) return fixed
    const { deduplicationIds, priority } = content
    const home = deduplicationIds === undefined ? undefined : brokerOfIds(info, deduplicationIds)
    this.#info = info
    this.binding = home === undefined && plan.keepsFirstQueue !== true ? 'none' : 'broker'
    const preferred = plan.chooseFirst?.(info)
    if (preferred !== undefined && this.#mayBeginAt(preferred, home)) return preferred
    return byPriority(info, home === undefined ? nextQueue(this.#sender, info) : info.selectOn(home), priority)
  }

  /** The queue of a retry. */
  next({ topic, priority }: SendContent, mode: SendMode, attempts: FailedAttempts): MessageQueue {
    const { table, faults } = this.#sender
    if (!this.mayMove || (attempts.isWorthStaying && !this.#sender.avoids(this.brokerName))) return this.mq!
    const info = table.get(topic) ?? this.#info
    if (info?.ok !== true) return this.mq!
    // As in `DefaultMQProducerImpl.java#sendDefaultImpl`.
    if (faults !== undefined && mode !== 'callback') info.resetIndex()
    const other = queueOfRetry(this.#sender, info, attempts)
    // A broker whose quota has refused it would end the send, while the last one may only be changing its master.
    const mayRecover = attempts.last.kind === 'temporary' || attempts.last.kind === 'unreachable'
    if (mayRecover && attempts.isOverLimitAt(table.brokerNameOf(other))) return this.mq!
    return byPriority(info, other, priority)
  }

  /** Whether its master is away, or keeps refusing the sends to it. */
  #isFailing(mq: MessageQueue): boolean {
    const { table, sendQueues } = this.#sender
    return this.#sender.isAway(table.brokerNameOf(mq)) || sendQueues.of(mq).isFailing
  }

  get #topicWorksElsewhere(): boolean {
    const { table } = this.#sender
    const queues = table.get(this.mq!.topic)?.messageQueues ?? []
    return queues.some(mq => table.brokerNameOf(mq) !== this.brokerName && !this.#isFailing(mq))
  }

  /** @param home the broker of its deduplication ids */
  #mayBeginAt(mq: MessageQueue, home: string | undefined): boolean {
    if (home !== undefined) return mq.brokerName === home
    return !this.mayMove || !this.#sender.avoids(this.#sender.table.brokerNameOf(mq))
  }
}
