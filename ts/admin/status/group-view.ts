import type { MessageExt } from '../../message/message-ext.js'
import { DEAD_LETTER_PREFIX, deadLetterTopicOf } from '../../message/topics.js'
import { DeadLetterQueue } from '../dead-letter-queue.js'
import type { GroupMembers } from '../group-members.js'
import { readMembers } from '../group-members.js'
import { matchesSql, queueOf } from '../read-queue.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests.js'
import { unlessRefused } from '../requests.js'
import type { CopyQuery, StoredCopy } from './copies.js'
import { findCopies, isDelayed, newestOf, popRetryTopics, queryIndex } from './copies.js'
import type { Delivery } from './delivery.js'
import { readDelivery } from './delivery.js'
import { liteProgress } from './lite.js'
import type { Progress } from './types.js'

/** A message that fails without a delay can get a new copy in every round. */
const MAX_ROUNDS = 5

/** What following a message has found. */
export interface Followed {
  readonly progress: Progress
  /** Set if the group is a lite group, whose members brokers do not list. */
  readonly isLite?: true
  /** Its dead letter, if that was replayed as a new message. */
  readonly replayed?: MessageExt
}

/** One group's view of the messages of a topic. `status()` and `track()` both read from it. */
export class GroupView {
  readonly group: string
  readonly topic: string
  /** Undefined if none is connected. */
  readonly members: GroupMembers | undefined
  readonly #requests: AdminRequests
  readonly #brokers: readonly BrokerAt[]
  readonly #options: AdminCallOptions

  private constructor(
    requests: AdminRequests,
    [group, topic]: readonly [string, string],
    brokers: readonly BrokerAt[],
    members: GroupMembers | undefined,
    options: AdminCallOptions
  ) {
    this.group = group
    this.topic = topic
    this.members = members
    this.#requests = requests
    this.#brokers = brokers
    this.#options = options
  }

  /** @param ofTopic masters with messages of the topic, which keep their POP retries */
  static async open(
    requests: AdminRequests,
    group: string,
    topic: string,
    ofTopic: readonly BrokerAt[],
    options: AdminCallOptions
  ): Promise<GroupView> {
    const all = [...ofTopic, ...(await requests.mastersOfGroup(group, options))]
    const brokers = [...new Map(all.map(broker => [broker.address, broker])).values()]
    return new GroupView(
      requests,
      [group, topic],
      brokers,
      await readMembers(requests, brokers, group, options),
      options
    )
  }

  /** The group's retries and dead letters with this id or key. */
  copies(by: CopyQuery['by']): Promise<StoredCopy[]> {
    return findCopies(this.#requests, this.#brokers, { topic: this.topic, group: this.group, by }, this.#options)
  }

  /**
   * The state of a message's newest record. The group also passes a message that has failed, but only after its copy is stored. So
   * copies are looked for after the state was read, or a retry in between would make the message look done.
   *
   * @param original undefined if it has expired; the result is undefined if the group has no copy of it either
   */
  async follow(msgId: string, original: StoredCopy | undefined): Promise<Followed | undefined> {
    let followed = original && (await this.#ofOriginal(original))
    let current: StoredCopy | undefined
    for (let round = 0; round < MAX_ROUNDS; round++) {
      const newest = newestOf(await this.copies({ msgId }))
      if (newest === undefined || newest.message.offsetMsgId === current?.message.offsetMsgId) break
      current = newest
      followed = await this.#ofCopy(newest)
    }
    return followed
  }

  async #ofOriginal(original: StoredCopy): Promise<Followed> {
    const { message, address } = original
    const lite = await liteProgress(this.#requests, this.group, original, this.#options)
    if (lite !== undefined) return { progress: lite, isLite: true }
    if (this.members?.messageModel === 'BROADCASTING' && this.members.consumeType !== 'CONSUME_POP')
      return { progress: { state: 'unknown', attempts: 0, detail: 'the group broadcasts, so only its members know' } }
    const delivery = await readDelivery(this.#requests, this.group, original, this.#options)
    // The count and the reason of a dead letter belong to the group that failed.
    const earlier = message.topic.startsWith(DEAD_LETTER_PREFIX) ? { attempts: 0 } : failuresOf(message)
    const progress = this.#progressOf(delivery, earlier, message)
    if (delivery.stage !== 'passed' && delivery.stage !== 'offsetPassed') return { progress }
    const matches = await this.#matchesFilter(message)
    if (matches === false) return { progress: { state: 'filtered', attempts: 0 } }
    if (matches === undefined) {
      const detail = 'the message has expired, so the SQL92 filter cannot be applied'
      return { progress: { state: 'unknown', attempts: 0, detail } }
    }
    if (progress.state !== 'done') return { progress }
    const { brokerName, topic, msgId } = message
    const indexed = await queryIndex(this.#requests, { brokerName, address }, topic, { msgId }, this.#options)
    const detail = 'or failed: the broker has no index to find its retries'
    return { progress: indexed.length > 0 ? progress : { ...progress, detail } }
  }

  async #ofCopy(copy: StoredCopy): Promise<Followed> {
    const { message, pending } = copy
    const earlier = failuresOf(message)
    if (message.topic === deadLetterTopicOf(this.group)) {
      // A new topic has no route yet, and the progress of replays needs further permissions.
      const letters = await unlessRefused(DeadLetterQueue.load(this.#requests, queueOf(message), this.#options))
      if (letters?.isPending(message.queueOffsetNumber) !== false) return { progress: { state: 'dead', ...earlier } }
      return { progress: { state: 'dead', ...earlier, detail: 'replayed since' }, replayed: message }
    }
    if (!isDelayed(message)) {
      const delivery = await readDelivery(this.#requests, this.group, copy, this.#options)
      return { progress: this.#progressOf(delivery, earlier, message) }
    }
    if (pending === undefined) return { progress: { state: 'unknown', ...earlier, detail: 'its retry was deleted' } }
    return { progress: { state: 'retrying', ...earlier, ...(pending.dueAt && { nextAttemptAt: pending.dueAt }) } }
  }

  /** @param earlier the attempts before this record was stored */
  #progressOf(delivery: Delivery, earlier: Omit<Progress, 'state'>, { topic }: MessageExt): Progress {
    const { stage, redeliveries, visibleAt, failure } = delivery
    const attempts = earlier.attempts + redeliveries
    const waiting: Progress = { state: attempts > 0 ? 'retrying' : 'waiting', ...earlier, attempts }
    const started = { ...earlier, attempts: attempts + 1 }
    const pops = this.members?.consumeType === 'CONSUME_POP'
    switch (stage) {
      case 'noOffset':
        return attempts > 0 ? waiting : { ...waiting, detail: 'the group has not read this queue yet' }
      case 'waiting':
      case 'handedBack':
        return waiting
      case 'pulled':
        if (this.members === undefined || pops) return waiting
        return { state: 'running', ...started, detail: 'pulled by a member, and not committed yet' }
      case 'held':
        return { state: 'running', ...started }
      case 'failed':
        return { state: 'retrying', ...started, nextAttemptAt: visibleAt!, ...(failure && { failure }) }
      case 'passed':
        return { state: 'done', ...started }
      case 'offsetPassed':
        if (pops || popRetryTopics(this.group, this.topic).includes(topic))
          return {
            state: 'unknown',
            ...started,
            detail: 'delivered by POP; this broker does not report acknowledgements'
          }
        if (this.members !== undefined) return { state: 'done', ...started }
        return { state: 'done', ...started, detail: 'or in flight, if the group uses POP: this broker does not say' }
      default:
        return { state: 'unknown', ...earlier, detail: `the broker reports ${String(stage)}; upgrade this client` }
    }
  }

  /** Whether the group's current filter selects the message. The broker evaluates SQL92, because its rules are the ones that applied. */
  async #matchesFilter(message: MessageExt): Promise<boolean | undefined> {
    const subscription = this.members?.subscriptions.find(each => each.topic === message.topic)
    if (subscription?.expressionType === 'SQL92')
      return matchesSql(this.#requests, message, subscription.subString, this.#options)
    const tags = subscription?.tagsSet ?? []
    return tags.length === 0 || tags.includes('*') || tags.includes(message.tags ?? '')
  }
}

function failuresOf({ reconsumeTimes, failure }: MessageExt): Omit<Progress, 'state'> {
  return { attempts: reconsumeTimes, ...(failure && { failure }) }
}
