import { checkedSignal } from '../../abort-listeners.js'
import type { GiveUpOutcome } from '../../client/blocking.js'
import type { CMResult, ConsumeMessageDirectlyResult } from '../../client/consumer-info.js'
import { CM_RESULTS } from '../../client/consumer-info.js'
import { checkQueue } from '../../client/queue-queries.js'
import { findMessage } from '../../client/stored-messages.js'
import { checkSendTopic, checkTopic } from '../../client/validators.js'
import { FIRST_CONTACT_MS, READ_RETRY_MS, waitOut, waitOutAfterContact } from '../../client/wait-out.js'
import { InvalidArgumentError, quoted, toError } from '../../errors.js'
import { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { MessageInit } from '../../message/message.js'
import { Message, withoutPriorityField } from '../../message/message.js'
import type { LongLike } from '../../message/record.js'
import { toLong } from '../../message/record.js'
import { deadLetterTopicOf } from '../../message/topics.js'
import type { AnyTopic, NameOr } from '../../message/typed-topic.js'
import { isDefinition, nameOf } from '../../message/typed-topic.js'
import { RequestCode } from '../../remoting/request-code.js'
import { subscribeQueues } from '../../route/topic-route-data.js'
import { type TimeLike, epochMs } from '../../time.js'
import { ResponseBody } from '../requests/response-body.js'
import type { ClientAdmin } from '../groups/clients.js'
import { DeadLetterQueue, deadLetterQueuesOf } from '../dead-letters/dead-letter-queue.js'
import type { FailureReason } from '../dead-letters/failure-reasons.js'
import { countReasons } from '../dead-letters/failure-reasons.js'
import { checkedGroup } from '../groups/group-settings.js'
import type { OffsetAdmin } from '../groups/offsets.js'
import { queueOf, readQueue } from '../requests/read-queue.js'
import type { FindByKeyOptions, KeyLookupOptions, KeyMatches } from './by-key.js'
import { checkedMax, findByKey, readByKey } from './by-key.js'
import { GivingUp } from './give-up.js'
import { republish, sendCopy, sendMessage } from './redelivery.js'
import type { NextTimers, NextTimersOptions } from './timers.js'
import { nextTimers, recallTimer } from './timers.js'
import { type ReplayContext, type ReplayOptions, ReplayTarget } from '../dead-letters/replay-target.js'
import type { ReplaySelection } from '../dead-letters/replay.js'
import { replayDeadLetters } from '../dead-letters/replay.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import type { DroppedMessages, PurgeOptions } from '../topics/retention.js'
import { purgeTime, sumOf } from '../topics/retention.js'
import { liteGroupsOf } from '../status/lite.js'
import type { MessageLookup, StatusOptions, StatusSources } from '../status/status.js'
import { StatusQuery } from '../status/status.js'
import type { MessageStatus } from '../status/types.js'
import type { TopicAdmin } from '../topics/topics.js'
import type { MessageTrack } from '../status/track.js'
import { trackMessage } from '../status/track.js'

/** The time range to read. */
export interface ReadOptions extends AdminCallOptions {
  /** Stored at or after this time. @default the oldest message */
  readonly begin?: TimeLike
  /** Stored before this time. @default the end of each queue when reading of it starts */
  readonly end?: TimeLike
}

/** Which dead letters of a group are read. */
export interface DeadLetterOptions extends AdminCallOptions {
  /** Includes those that were replayed. @default false */
  readonly all?: boolean
  /**
   * Reads only this many of the newest in each dead-letter queue; a group has one queue per broker.
   * @default no limit
   */
  readonly last?: number
}

const REASONS_SAMPLE = 10_000
const CONSUME_DIRECTLY_MS = 15_000

/** Stored messages; `admin.messages`. */
export class MessageAdmin {
  readonly #requests: AdminRequests
  readonly #topics: TopicAdmin
  readonly #offsets: OffsetAdmin
  readonly #clients: ClientAdmin

  constructor(requests: AdminRequests, topics: TopicAdmin, offsets: OffsetAdmin, clients: ClientAdmin) {
    this.#requests = requests
    this.#topics = topics
    this.#offsets = offsets
    this.#clients = clients
  }

  /**
   * Finds a message by `msgId` or `offsetMsgId`; undefined if there is none.
   *
   * @throws RouteError if a master that is down may have it
   */
  async find<Topic extends AnyTopic = AnyTopic>(
    topic: NameOr<Topic>,
    id: string,
    { signal }: AdminCallOptions = {}
  ): Promise<MessageExt | undefined> {
    checkTopic(nameOf(topic))
    const { route } = await this.#requests.place(nameOf(topic), { signal })
    if (route === undefined) await this.#requests.route(nameOf(topic), { signal })
    const found = await findMessage(this.#requests.instance, nameOf(topic), id, checkedSignal(signal))
    // A slave may lack the newest messages.
    if (found === undefined) await this.#requests.mastersOf(nameOf(topic), { signal })
    return found
  }

  /**
   * Finds the newest messages that have this key among their `keys`, and returns them oldest first. If `max` has cut
   * the list, it has `hasMore`.
   *
   * @throws InvalidArgumentError if the key has a space, or an option is invalid
   * @throws NotSupportedError if Apache's broker has stored 64 or more of them within a second, and `max` reaches past
   *   those
   * @throws BrokerError while a broker's key index is too far behind its log, as during a rebuild; RouteError if the
   *   topic does not exist or a master is down
   */
  findByKey<Topic extends AnyTopic = AnyTopic>(
    topic: NameOr<Topic>,
    key: string,
    options: FindByKeyOptions = {}
  ): Promise<KeyMatches> {
    checkTopic(nameOf(topic))
    return findByKey(this.#requests, nameOf(topic), key, options)
  }

  /**
   * Reads all messages that have this key among their `keys`, the newest first, however many there are.
   *
   * @throws NotSupportedError on reaching a second in which Apache's broker has stored 64 or more of them
   * @throws BrokerError and RouteError as {@link findByKey}
   */
  readByKey<Topic extends AnyTopic = AnyTopic>(
    topic: NameOr<Topic>,
    key: string,
    options: KeyLookupOptions = {}
  ): AsyncGenerator<MessageExt, void, void> {
    checkTopic(nameOf(topic))
    return readByKey(this.#requests, nameOf(topic), key, options)
  }

  /**
   * Reads a topic queue by queue, or one queue. It changes no group's offsets. After a lost connection or a retryable
   * refusal it tries again for 10 seconds, and then throws the last error. Damaged messages are skipped, and `onError`
   * gets a `MessagesDamagedError`.
   *
   * ```ts
   * const recent = admin.messages.read('Orders', { begin: Date.now() - 60_000 })
   * for await (const message of recent) console.log(message.msgId)
   * ```
   */
  async *read<Topic extends AnyTopic = AnyTopic>(
    from: NameOr<Topic> | MessageQueue,
    options: ReadOptions = {}
  ): AsyncGenerator<MessageExt, void, void> {
    const queues =
      typeof from === 'string' || isDefinition(from) ? await this.#queues(nameOf(from), options) : [checkQueue(from)]
    const end = options.end === undefined ? undefined : epochMs('end', options.end)
    const contacted = new Set<string>()
    for (const queue of queues) {
      const wait = contacted.has(queue.brokerName) ? waitOutAfterContact : waitOut
      contacted.add(queue.brokerName)
      const [first, last] = await wait(READ_RETRY_MS, () =>
        Promise.all([
          options.begin === undefined
            ? this.#offsets.min(queue, options)
            : this.#offsets.search(queue, options.begin, options),
          this.#offsets.max(queue, options)
        ])
      )
      for await (const message of readQueue(this.#requests, queue, first, last, options)) {
        if (end !== undefined && message.storeTimestamp >= end) break
        yield message
      }
    }
  }

  /** Reads one queue from offset `from` up to, but not including, `to`. Otherwise it is like {@link read}. */
  readRange(
    queue: MessageQueue,
    from: LongLike,
    to: LongLike,
    options: AdminCallOptions = {}
  ): AsyncGenerator<MessageExt, void, void> {
    return readQueue(this.#requests, checkQueue(queue), toLong('the offset', from), toLong('the offset', to), options)
  }

  /**
   * What has become of a message, or of those with a key: one entry for each message and group, the oldest message
   * first. It follows delays, retries, dead letters and replays. The result is empty if no such message is found. A
   * broker without a key index (`messageIndexEnable`) finds only an `offsetMsgId`.
   *
   * ```ts
   * const [job] = await admin.messages.status('Jobs', { key: 'invoice-7' }, { group: 'workers' })
   * console.log(job?.state, job?.attempts, job?.failure?.message)
   * ```
   *
   * Apache's broker does not report acknowledgements, so there a message that was popped is `unknown`.
   *
   * @throws InvalidArgumentError if the lookup or an option is invalid, RouteError if the topic does not exist or a master is down
   * @throws InvalidArgumentError without `max`, if more than 1,000 messages have the key; NotSupportedError as
   *   {@link findByKey}
   * @throws BrokerError without Get on the topic, or on the given `group`. Without `group`, a group that cannot be read is `unknown`
   */
  async status<Topic extends AnyTopic = AnyTopic>(
    topic: NameOr<Topic>,
    lookup: MessageLookup,
    options: StatusOptions = {}
  ): Promise<MessageStatus[]> {
    checkTopic(nameOf(topic))
    if (options.group !== undefined) checkedGroup(options.group)
    checkedMax(options.max)
    const sources: StatusSources = {
      groups: this.#topics.groups.bind(this.#topics),
      find: this.find.bind(this),
      findByKey: this.findByKey.bind(this),
      read: this.read.bind(this)
    }
    return new StatusQuery(this.#requests, sources, nameOf(topic), options).run(lookup)
  }

  /**
   * As {@link status}, in the terms of Apache's tools (`tools/admin/DefaultMQAdminExtImpl.java#messageTrackDetail`).
   */
  async track(message: MessageExt, options: AdminCallOptions = {}): Promise<MessageTrack[]> {
    const consuming = await this.#topics.groups(message.topic, options)
    const groups = [...new Set([...consuming, ...(await liteGroupsOf(this.#requests, message, options))])]
    return Promise.all(
      groups.map(async group => {
        try {
          return { group, ...(await trackMessage(this.#requests, group, message, options)) }
        } catch (error) {
          return { group, trackType: 'UNKNOWN', exceptionDesc: toError(error).message }
        }
      })
    )
  }

  /**
   * Delivers a message to one group member now, even if the group has consumed it. Offsets do not change.
   *
   * @param clientId an id from `admin.groups.members()`
   */
  async consumeDirectly(
    message: MessageExt,
    group: string,
    clientId: string,
    options: AdminCallOptions = {}
  ): Promise<ConsumeMessageDirectlyResult> {
    const { topic, offsetMsgId } = checkMessage(message)
    const address = await this.#requests.masterAddress(queueOf(message), options)
    const extFields = { consumerGroup: group, clientId, msgId: offsetMsgId, topic }
    const limits = { ...this.#requests.limits(options), timeoutMs: CONSUME_DIRECTLY_MS }
    const { brokerApi } = this.#requests.instance
    const { body } = await brokerApi.invoke(address, RequestCode.CONSUME_MESSAGE_DIRECTLY, extFields, limits)
    const result = ResponseBody.parse('the consume result', body)
    const name = result.text('consumeResult')
    return {
      order: result.flag('order'),
      autoCommit: result.flag('autoCommit'),
      // Go's client sends the number of the result.
      consumeResult: CM_RESULTS[Number.parseInt(name)] ?? (name as CMResult),
      remark: result.text('remark'),
      spentTimeMills: result.number('spentTimeMills')
    }
  }

  /**
   * Makes a dead letter of a message that blocks an orderly group, after which its queue or key goes on. No other
   * message is skipped. `admin.groups.blocking()` lists such messages. A member that retries the message makes one last
   * attempt first. If the group has no members, it has to be the group's next message in its queue.
   *
   * @throws InvalidArgumentError if the message does not block the group; BrokerError (604) for that in an orderly pop
   * @throws NotSupportedError while the member with its queue is Apache's client or a release up to 0.9.0, or members
   *   pop from such a broker. Stop the members then, and repeat the call
   */
  async giveUp(message: MessageExt, group: string, options: AdminCallOptions = {}): Promise<GiveUpOutcome> {
    return new GivingUp(this.#requests, checkMessage(message), checkedGroup(group), options).run(this.#offsets)
  }

  /**
   * Publishes one message, for tools that have no producer. It is sent without delay, hooks or tracing. An
   * `orderingKey` or a `liteTopic` decides the queue, and then a `priority` has no effect.
   *
   * @returns its `msgId`
   * @throws InvalidArgumentError if the message is invalid
   */
  async publish(
    message: Pick<
      MessageInit,
      'topic' | 'body' | 'tags' | 'keys' | 'orderingKey' | 'liteTopic' | 'priority' | 'properties'
    >,
    options: AdminCallOptions = {}
  ): Promise<string> {
    const given = new Message(message)
    const isKeyed = given.orderingKey !== undefined || given.liteTopic !== undefined
    const created = isKeyed ? withoutPriorityField(given) : given
    checkSendTopic(created.topic)
    if (created.body.length === 0) throw new InvalidArgumentError('the message body is empty')
    if (created.delayed) throw new InvalidArgumentError('publish() does not support delays: use a Producer')
    if (created.deduplicationId !== undefined)
      throw new InvalidArgumentError('publish() does not support a deduplicationId: use a Producer')
    return (await sendMessage(this.#requests, created, options)).msgId
  }

  /**
   * Sends a copy of a message with its body, tags, keys, lite topic and user properties. Every group that subscribes to
   * the topic gets it. The copy has the first message's id in the property `__ORIGINAL_MSG_ID`.
   *
   * @param options `topic` sends it to another topic
   * @returns the `msgId` of the copy
   */
  async resend(message: MessageExt, options: AdminCallOptions & { readonly topic?: string } = {}): Promise<string> {
    const { topic = checkMessage(message).topic } = options
    checkSendTopic(topic)
    return (await sendCopy(this.#requests, checkMessage(message), topic, '', options)).msgId
  }

  /**
   * A page of the timer messages that wait on a broker, retries with a back-off among them.
   *
   * @param brokerName such as `broker-a`
   * @throws InvalidArgumentError if an option is invalid, BrokerError without Get on the cluster and the timer topic
   */
  nextTimers(brokerName: string, options: NextTimersOptions = {}): Promise<NextTimers> {
    return nextTimers(this.#requests, brokerName, options)
  }

  /**
   * Cancels a message of `nextTimers()`, as its producer could with `recallMessage()`. A repeat changes nothing.
   *
   * @throws InvalidArgumentError for a retry; BrokerError if it is due already, or `recallMessageEnable` is false
   */
  async recall(message: MessageExt, options: AdminCallOptions = {}): Promise<void> {
    await recallTimer(this.#requests, checkMessage(message), options)
  }

  /**
   * The dead letters of a group that were not replayed, oldest first on each broker. `failure` says why each one
   * failed.
   */
  async *deadLetters(group: string, options: DeadLetterOptions = {}): AsyncGenerator<MessageExt, void, void> {
    for (const queue of await deadLetterQueuesOf(this.#requests, group, options)) {
      const stored = await DeadLetterQueue.load(this.#requests, queue, { ...options, offsetsOnly: options.all })
      yield* stored.read(options)
    }
  }

  /** The number of dead letters that were not replayed. @param options `all` includes the replayed ones */
  async countDeadLetters(group: string, options: AdminCallOptions & { readonly all?: boolean } = {}): Promise<number> {
    const queues = await deadLetterQueuesOf(this.#requests, group, options)
    const stored = await Promise.all(
      queues.map(queue => DeadLetterQueue.load(this.#requests, queue, { ...options, offsetsOnly: options.all }))
    )
    return stored.reduce((sum, { pending }) => sum + pending, 0)
  }

  /**
   * Counts the dead letters of a group by failure reason, the most frequent first.
   *
   * @param options `last` defaults to 10,000
   */
  deadLetterReasons(group: string, options: DeadLetterOptions = {}): Promise<FailureReason[]> {
    return countReasons(this.deadLetters(group, { ...options, last: options.last ?? REASONS_SAMPLE }))
  }

  /**
   * Drops the dead letters of a group that were stored before a time, replayed or not. It is `TopicAdmin#purge` of
   * their topic.
   *
   * @returns the dead letters that were dropped, or with `dryRun` those that would be
   * @throws NotSupportedError on Apache's broker
   */
  async discardDeadLetters(group: string, options: PurgeOptions): Promise<DroppedMessages> {
    purgeTime(options)
    const queues = await deadLetterQueuesOf(this.#requests, group, options)
    return queues.length === 0 ? { ...sumOf([]), brokers: [] } : this.#topics.purge(deadLetterTopicOf(group), options)
  }

  /**
   * Replays one dead letter without recording it, so a later {@link replay} sends it again. To record it, pass it to
   * `replay()` in `letters`.
   *
   * @returns the `msgId` of the copy
   * @throws InvalidArgumentError if the message names no original topic, that topic was deleted, or the copy cannot
   *   reach only this group
   */
  async replayOne(message: MessageExt, group: string, options: ReplayOptions = {}): Promise<string> {
    checkMessage(message)
    const target = await ReplayTarget.open(this.#replayContext, group, options)
    const error = (await target.check([message], options)).get(message)
    if (error !== undefined) throw error
    const { redelivery } = target
    if (redelivery === undefined) return (await republish(this.#requests, message, options)).msgId
    const { msgId, diverted } = await redelivery.send(message, options)
    if (diverted !== undefined) await redelivery.send(diverted, options)
    return msgId
  }

  /**
   * Delivers the dead letters that a group has now to that group again, oldest first. Each copy has a new `msgId`, and
   * the original one in the property `__ORIGINAL_MSG_ID`. The dead letters stay stored, and brokers record which were
   * replayed, so the next call skips them. A `signal` stops the replay once the copies in flight, at most 100, are sent
   * and recorded. If `onSent` aborts it, no further one is sent.
   *
   * A replay that skips dead letters, by `filter` or `letters`, records its progress in the topic `%REPLAY%<group>`,
   * which it creates.
   *
   * @returns how many were sent
   * @throws InvalidArgumentError while another replay works on the group, and with `onlyGroup: true` if the group reads
   *   no retry topic. Also at the end, if dead letters were skipped, because their topic was deleted or they would reach
   *   other groups; these stay pending
   */
  async replay(group: string, options: ReplayOptions & ReplaySelection = {}): Promise<number> {
    options.letters?.forEach(checkMessage)
    return replayDeadLetters(this.#replayContext, group, options)
  }

  /**
   * Restarts the transaction checks for a half message that exceeded the broker's check limit.
   *
   * @param id the id of the half message
   */
  async resumeCheck(topic: string, id: string, options: AdminCallOptions = {}): Promise<void> {
    const message = await this.find(topic, id, options)
    if (message === undefined) throw new InvalidArgumentError(`topic ${topic} has no message ${quoted(id)}`)
    const address = await this.#requests.masterAddress(queueOf(message), options)
    const fields = { topic, msgId: message.offsetMsgId }
    await this.#requests.invoke(address, RequestCode.RESUME_CHECK_HALF_MESSAGE, { fields }, options)
  }

  get #replayContext(): ReplayContext {
    return { requests: this.#requests, clients: this.#clients, topics: this.#topics }
  }

  async #queues(topic: string, options: AdminCallOptions): Promise<MessageQueue[]> {
    return subscribeQueues(topic, await waitOut(FIRST_CONTACT_MS, () => this.#topics.wholeRoute(topic, options)))
  }
}

function checkMessage(given: MessageExt): MessageExt {
  if (given instanceof MessageExt) return given
  throw new InvalidArgumentError(`expected a stored message (MessageExt), not ${quoted(given)}`)
}
