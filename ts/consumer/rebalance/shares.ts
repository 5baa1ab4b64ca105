import { createHash } from 'node:crypto'
import type { MemberList } from '../../client/member-list.js'
import type { Allocation } from '../../client/heartbeat.js'
import { queueWithNamespace } from '../../client/namespace.js'
import { ConfigError } from '../../errors.js'
import { MessageQueue, compareMessageQueues } from '../../message/message-queue.js'
import { allocateMessageQueueAveragely } from '../allocation/averagely.js'
import { allocateMessageQueueBalanced } from '../allocation/balanced.js'
import type { AllocateMessageQueueStrategy } from '../allocation/strategy.js'
import type { MemberConfig } from '../config/options.js'
import { catchRejection } from '../config/synchronous.js'
import { listsOfOwnEntries } from './own-entries.js'

/** Returns this member's queues among those of one topic. */
export type ShareOf = (queues: readonly MessageQueue[], members: readonly string[]) => MessageQueue[]

/** Applies a member's allocation strategy, so that all members of the group come to the same assignment. */
export class Shares {
  /** Whether the share of one topic can depend on the other topics. */
  readonly spansTopics: boolean
  readonly #clientId: string
  readonly #config: MemberConfig

  constructor(clientId: string, config: MemberConfig) {
    this.#clientId = clientId
    this.#config = config
    this.spansTopics = config.allocateMessageQueueStrategy.name === allocateMessageQueueBalanced.name
  }

  /** What the heartbeats tell our broker, which compares it among the members. */
  announced(queuesOfAllTopics: readonly MessageQueue[]): Allocation {
    const strategy = String(this.#config.allocateMessageQueueStrategy.name)
    // Another strategy may have a reason for where it puts the retry queues.
    const yieldsRetries = this.spansTopics || strategy === allocateMessageQueueAveragely.name
    const keys = queuesOfAllTopics.map(({ key }) => key)
    const queues = createHash('sha256').update(keys.sort().join()).digest('base64')
    return { strategy, yieldsRetries, dividesByTopic: true, queues }
  }

  /** By the member's own strategy, and for each topic by itself. */
  readonly ofTopic: ShareOf = (queues, members) =>
    this.#allocate(this.#config.allocateMessageQueueStrategy, queues, members)

  /**
   * For a strategy that {@link spansTopics}, as far as the members agree. Apache's broker cannot tell whether they
   * have the same topics, and if they had not, some queues of the common topics would have no reader.
   *
   * @param lists what the brokers of the topics have said in this round
   */
  agreedOn(lists: readonly MemberList[], queuesOfAllTopics: readonly MessageQueue[]): ShareOf {
    const compared = lists.filter(({ agreement }) => agreement !== undefined)
    if (compared.some(({ agreement }) => agreement !== 'strategy' && agreement !== 'queues')) {
      return (queues, members) => this.#allocate(allocateMessageQueueAveragely, queues, members)
    }
    if (compared.length === 0 || compared.some(({ agreement }) => agreement !== 'queues')) return this.ofTopic
    const all = queuesOfAllTopics.toSorted(compareMessageQueues)
    const topics = new Set(all.map(({ topic }) => topic))
    const own = new Set(this.ofTopic(all, compared[0]!.clientIds).map(({ key }) => key))
    return (queues, members) =>
      queues.every(({ topic }) => topics.has(topic))
        ? queues.filter(mq => own.has(mq.key))
        : this.ofTopic(queues, members)
  }

  #allocate(
    strategy: AllocateMessageQueueStrategy,
    queues: readonly MessageQueue[],
    members: readonly string[]
  ): MessageQueue[] {
    const { consumerGroup, namespace } = this.#config
    // The balanced strategy counts a client once, however often it is listed.
    const countsEntries = strategy.name !== allocateMessageQueueBalanced.name
    const lists = countsEntries ? listsOfOwnEntries(members, this.#clientId) : [members]
    const wanted = lists.flatMap(list => strategy.allocate(consumerGroup, this.#clientId, queues, list))
    // Anything else would match no queue, and leave this member idle without a word.
    if (!wanted.every(mq => mq instanceof MessageQueue)) {
      for (const each of wanted) catchRejection(each)
      throw new ConfigError('allocate() of the allocateMessageQueueStrategy must return an array of the queues it gets')
    }
    const keys = new Set(wanted.map(mq => queueWithNamespace(namespace, mq).key))
    // Some strategies also return queues of other topics, or queues that do not currently exist.
    return queues.filter(mq => keys.has(mq.key))
  }
}
