import type { MessageQueue } from '../../message/message-queue.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
import { brokerOfIds, byPriority, fixedQueue, nextQueue } from './choose-queue.js'
import type { SendMode } from './retries.js'
import type { Sender } from './sender.js'
import type { SendContent, SendPlan } from './types.js'

/** The queue of a send with state of its own, and where it may go after a failure. */
export class Placement {
  /** The queue of its current attempt; undefined until the first is chosen. */
  mq: MessageQueue | undefined = undefined
  readonly #sender: Sender
  /** The queues to choose from again; undefined when the caller or a key chose the queue. */
  #info: TopicPublishInfo | undefined
  /** Whether it stays with its broker, because only that one would recognize a duplicate. */
  #stays = false

  constructor(sender: Sender) {
    this.#sender = sender
  }

  /** Whether the caller or a key chose its queue. */
  get hasQueue(): boolean {
    return this.#info === undefined
  }

  /** Whether a retry may go to another queue. */
  get mayMove(): boolean {
    return !this.hasQueue && !this.#stays
  }

  /** The broker that has the queue. */
  get brokerName(): string {
    return this.#sender.table.brokerNameOf(this.mq!)
  }

  /** Its first queue was simply the next in turn, so a retry may take another. */
  noteRoundRobin(topic: string): void {
    this.#info = this.#sender.table.last(topic)
  }

  /** An attempt may be stored. A broker that is not replaced when it fails would use up the timeout, so then it may still move. */
  noteArrival(): void {
    this.#stays ||= this.#sender.instance.masters.failsOver(this.brokerName)
  }

  /** @throws InvalidArgumentError from a selector, or if its deduplication ids belong to several brokers */
  first(info: TopicPublishInfo, plan: SendPlan, content: SendContent): MessageQueue {
    const fixed = fixedQueue(info, plan, content)
    if (fixed !== undefined) return fixed
    const { deduplicationIds, priority } = content
    const home = deduplicationIds === undefined ? undefined : brokerOfIds(info, deduplicationIds)
    this.#info = info
    this.#stays = home !== undefined
    const preferred = plan.extras?.chooseFirst?.(info)
    if (preferred !== undefined && (home === undefined || preferred.brokerName === home)) return preferred
    return byPriority(info, home === undefined ? nextQueue(this.#sender.faults, info) : info.selectOn(home), priority)
  }

  /** The queue of a retry. */
  next({ topic, priority }: SendContent, mode: SendMode): MessageQueue {
    if (!this.mayMove) return this.mq!
    const { table, faults } = this.#sender
    const info = table.get(topic) ?? this.#info!
    if (!info.ok) return this.mq!
    return byPriority(info, nextQueue(faults, info, this.brokerName, mode !== 'callback'), priority)
  }
}
