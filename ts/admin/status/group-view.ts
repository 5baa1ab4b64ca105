import type { MessageExt } from '../../message/message-ext.js'
import { DEAD_LETTER_PREFIX, deadLetterTopicOf, popRetryTopics } from '../../message/topics.js'
import { DeadLetterQueue } from '../dead-letters/dead-letter-queue.js'
import type { BlockingMessages } from '../groups/blocking.js'
import { blockingOfMembers } from '../groups/blocking.js'
import type { GroupMembers, GroupSubscription } from '../groups/group-members.js'
import { readMembers } from '../groups/group-members.js'
import { readMemberInfos } from '../groups/member-infos.js'
import { matchesSql, queueOf, readMessage } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'
import { unlessRefused } from '../requests/requests.js'
import type { Copies, CopyQuery, StoredCopy } from './copies.js'
import { findCopies, isDelayed, newestOf, queryIndex, storedIn } from './copies.js'
import type { Delivery } from './delivery.js'
import { readDelivery } from './delivery.js'
import { withBlocking } from './held-by-member.js'
import { liteProgress } from './lite.js'
import type { Progress } from './types.js'

/** A message that fails without a delay can get a new copy in every round. */
const MAX_ROUNDS = 5

/** What following a message has found. */
export interface Followed {
  readonly progress: Progress
  /** Its newest record that is stored. */
  readonly record: MessageExt
  /** Set if the group is a lite group, whose members brokers do not list. */
  readonly isLite?: true
  /** Set if `record` is a dead letter that was replayed as a new message. */
  readonly isReplayed?: true
  /** Set if a dead letter followed `record` and is gone. It may have been replayed before. */
  readonly isLetterGone?: true
  /** Why a message that looks done may have failed. */
  readonly doubt?: string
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
  #blocking: Promise<BlockingMessages> | undefined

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

  /** The group's retries and dead letters with this key, of at least the newest `max` messages. */
  async copies(key: string, max: number): Promise<StoredCopy[]> {
    return storedIn(await this.#findCopies({ key, max }))
  }

  /**
   * As {@link follow}, with the doubts that Apache's terms have no place for.
   *
   * @param original undefined if it has expired
   */
  async statusOf(msgId: string, original: StoredCopy | undefined): Promise<Followed | undefined> {
    const followed = await this.follow(msgId, original)
    if (followed === undefined) return undefined
    const { progress, record, doubt, isLite } = followed
    if (record === original?.message && !followed.isLetterGone && (await this.#hasLeftQueue(record))) {
      const detail = 'its queue does not have it: it has expired, was purged, or was deleted with its topic'
      return { record, progress: { state: 'unknown', attempts: 0, detail } }
    }
    if (doubt !== undefined) return { record, progress: { ...progress, state: 'unknown', detail: doubt } }
    if (original === undefined || isLite || progress.state === 'running' || progress.state === 'retrying')
      return followed
    if (progress.state === 'done' && popRetryTopics(this.group, this.topic).includes(record.topic)) {
      // Unlike a pull, a pop applies the current filter to retries too.
      const isSkipped = (await this.#matchesFilter(original.message)) === false
      const passed: Followed = isSkipped ? { record, progress: { state: 'filtered', ...failuresOf(record) } } : followed
      return this.#unlessRepeated(withDetail(passed, this.#filterCaveat()), original)
    }
    if (record !== original.message || followed.isLetterGone) return this.#unlessRepeated(followed, original)
    const isPassed = progress.state === 'done' || progress.state === 'filtered'
    return isPassed ? withDetail(followed, this.#filterCaveat()) : followed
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
      const found = await this.#findCopies({ msgId })
      const newest = newestOf(storedIn(found))
      if (newest === undefined || newest.message.offsetMsgId === current?.message.offsetMsgId)
        return followed?.progress.state === 'done' ? withGaps(followed, found) : followed
      current = newest
      followed = await this.#ofCopy(newest)
    }
    return followed?.progress.state === 'done' ? { ...followed, doubt: 'it changes too quickly; ask again' } : followed
  }

  #findCopies(by: CopyQuery['by']): Promise<Copies[]> {
    return findCopies(this.#requests, this.#brokers, { topic: this.topic, group: this.group, by }, this.#options)
  }

  /** Brokers find a message of a deleted topic by its id, and in a recreated topic its offset belongs to another message. */
  async #hasLeftQueue(message: MessageExt): Promise<boolean> {
    const read = readMessage(this.#requests, queueOf(message), message.queueOffset, this.#options)
    return (await unlessRefused(read.then(stored => stored?.msgId !== message.msgId))) === true
  }

  /** After a reset the group gets the original again, whatever became of its copies. It is read anew, as it may just have failed. */
  async #unlessRepeated(followed: Followed, original: StoredCopy): Promise<Followed> {
    const { stage } = await readDelivery(this.#requests, this.group, original, this.#options)
    if (stage === 'passed' || stage === 'offsetPassed') return followed
    // A pull consumer commits some time after it has sent a message back.
    if ((stage === 'pulled' && this.#isPulling()) || stage === 'offsetBehind' || stage === 'noOffset')
      return withDetail(followed, 'it may run again: the group has not committed it')
    const again = await this.#ofOriginal(original)
    return again.progress.state === 'done' ? followed : again
  }

  /** Brokers do not record which filter a group had when it passed a message. */
  #filterCaveat(): string | undefined {
    const subscription = this.#subscriptionTo(this.topic)
    if (subscription === undefined) return 'or filtered out: the filter is unknown while no member subscribes'
    return ['', '*'].includes(subscription.subString)
      ? undefined
      : "this goes by the group's present filter, so it may be wrong if the filter has changed"
  }

  async #ofOriginal(original: StoredCopy): Promise<Followed> {
    const { message, address } = original
    const result = (progress: Progress): Followed => ({ progress, record: message })
    const lite = await liteProgress(this.#requests, this.group, original, this.#options)
    if (lite !== undefined) return { ...result(lite), isLite: true }
    if (this.members?.messageModel === 'BROADCASTING' && this.members.consumeType !== 'CONSUME_POP')
      return result({ state: 'unknown', attempts: 0, detail: 'the group broadcasts, so only its members know' })
    const delivery = await readDelivery(this.#requests, this.group, original, this.#options)
    // The count and the reason of a dead letter belong to the group that failed.
    const earlier = message.topic.startsWith(DEAD_LETTER_PREFIX) ? { attempts: 0 } : failuresOf(message)
    const progress = await this.#progressWithMembers(delivery, earlier, message)
    if (delivery.stage !== 'passed' && delivery.stage !== 'offsetPassed') return result(progress)
    const matches = await this.#matchesFilter(message)
    if (matches === false) return result({ state: 'filtered', attempts: 0 })
    if (matches === undefined) {
      const detail = 'the message has expired, so the SQL92 filter cannot be applied'
      return result({ state: 'unknown', attempts: 0, detail })
    }
    if (progress.state !== 'done') return result(progress)
    const { brokerName, topic, msgId } = message
    const indexed = await queryIndex(this.#requests, { brokerName, address }, topic, { msgId }, this.#options)
    const doubt = 'done or failed: the broker has no key index (messageIndexEnable) to find its retries'
    return { ...result(progress), ...(indexed.length === 0 && { doubt }) }
  }

  async #ofCopy(copy: StoredCopy): Promise<Followed> {
    const { message: record } = copy
    if (record.topic !== deadLetterTopicOf(this.group)) return { record, progress: await this.#ofRetry(copy) }
    const earlier = failuresOf(record)
    // Such a dead letter also counts the pop that found no attempt left, which no handler got.
    const unused = earlier.failure?.name === 'DeliveryLimitError' && earlier.attempts > 1 ? 1 : 0
    const dead: Followed = { record, progress: { state: 'dead', ...earlier, attempts: earlier.attempts - unused } }
    // A new topic has no route yet, and the progress of replays needs further permissions.
    const letters = await unlessRefused(DeadLetterQueue.load(this.#requests, queueOf(record), this.#options))
    if (letters?.isPending(record.queueOffsetNumber) !== false) return dead
    return { ...withDetail(dead, 'replayed since'), isReplayed: true }
  }

  async #ofRetry(copy: StoredCopy): Promise<Progress> {
    const { message, pending } = copy
    const earlier = failuresOf(message)
    if (!isDelayed(message)) {
      const delivery = await readDelivery(this.#requests, this.group, copy, this.#options)
      return this.#progressWithMembers(delivery, earlier, message)
    }
    if (pending === undefined) return { state: 'unknown', ...earlier, detail: 'its retry was deleted' }
    return { state: 'retrying', ...earlier, ...(pending.dueAt && { nextAttemptAt: pending.dueAt }) }
  }

  async #progressWithMembers(
    delivery: Delivery,
    earlier: Omit<Progress, 'state'>,
    message: MessageExt
  ): Promise<Progress> {
    const progress = this.#progressOf(delivery, earlier, message)
    const mayBeHeld = ['pulled', 'offsetBehind', 'noOffset'].includes(delivery.stage)
    if (!mayBeHeld || !this.#isPulling()) return progress
    this.#blocking ??= readMemberInfos(this.#requests, this.group, this.members, this.#options).then(blockingOfMembers)
    return withBlocking(progress, message, await this.#blocking)
  }

  /** @param earlier the attempts before this record was stored */
  #progressOf(delivery: Delivery, earlier: Omit<Progress, 'state'>, { topic, brokerName }: MessageExt): Progress {
    const { stage, redeliveries, visibleAt, failure } = delivery
    const attempts = earlier.attempts + redeliveries
    const waiting: Progress = { state: attempts > 0 ? 'retrying' : 'waiting', ...earlier, attempts }
    const started = { ...earlier, attempts: attempts + 1 }
    const pops = this.members?.consumeType === 'CONSUME_POP'
    switch (stage) {
      case 'noGroup': {
        const detail = `broker ${brokerName} has no group ${this.group}: check the name, or start a consumer`
        return { state: 'unknown', ...earlier, detail }
      }
      case 'noOffset':
        return attempts > 0 ? waiting : { ...waiting, detail: 'the group has not read this queue yet' }
      case 'waiting':
      case 'offsetBehind':
      case 'handedBack':
        return waiting
      case 'pulled':
        if (!this.#isPulling()) return waiting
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
    const subscription = this.#subscriptionTo(message.topic)
    if (subscription?.expressionType === 'SQL92')
      return matchesSql(this.#requests, message, subscription.subString, this.#options)
    const tags = subscription?.tagsSet ?? []
    return tags.length === 0 || tags.includes('*') || tags.includes(message.tags ?? '')
  }

  /** Brokers also report as `pulled` what was popped before a reset, or pulled by a member that has left. */
  #isPulling(): boolean {
    return this.members !== undefined && this.members.consumeType !== 'CONSUME_POP'
  }

  #subscriptionTo(topic: string): GroupSubscription | undefined {
    return this.members?.subscriptions.find(each => each.topic === topic)
  }
}

/** A record that the group has passed is done only if no later copy of it is gone. */
function withGaps(followed: Followed, found: readonly Copies[]): Followed {
  const { record, progress } = followed
  const isLater = (time: number | undefined): boolean => time !== undefined && time >= record.storeTimestamp
  if (found.some(each => isLater(each.droppedLetterAt))) {
    const detail = 'its dead letter was discarded or has expired'
    return { record, progress: { state: 'dead', attempts: progress.attempts, detail }, isLetterGone: true }
  }
  if (found.some(each => isLater(each.droppedOtherAt)))
    return { ...followed, doubt: 'it has failed before, and its retry or dead letter was deleted' }
  if (found.some(({ lostBefore = 0 }) => record.storeTimestamp < lostBefore))
    return { ...followed, doubt: 'done or lost: retries of that time expired before the group had finished them' }
  if (found.some(({ tracelessBefore = 0 }) => record.storeTimestamp < tracelessBefore))
    return { ...followed, doubt: 'done or dead: the dead letters of that time are no longer stored' }
  return followed
}

function withDetail(followed: Followed, more: string | undefined): Followed {
  const { progress } = followed
  if (more === undefined) return followed
  return { ...followed, progress: { ...progress, detail: [progress.detail, more].filter(Boolean).join('; ') } }
}

function failuresOf({ reconsumeTimes, failure }: MessageExt): Omit<Progress, 'state'> {
  return { attempts: reconsumeTimes, ...(failure && { failure }) }
}
