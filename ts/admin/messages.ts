import Long from 'long'
import { checkedSignal } from '../abort-listeners.js'
import { abortable } from '../client/abortable.js'
import type { CMResult, ConsumeMessageDirectlyResult } from '../client/consumer-info.js'
import { CM_RESULTS } from '../client/consumer-info.js'
import { checkQueue, toTimestamp } from '../client/queue-queries.js'
import { findMessage, findMessagesByKey } from '../client/stored-messages.js'
import { checkSendTopic, checkTopic } from '../client/validators.js'
import { InvalidArgumentError, quoted, toError } from '../errors.js'
import { MessageExt } from '../message/message-ext.js'
import { MessageQueue } from '../message/message-queue.js'
import type { LongLike } from '../message/record.js'
import { toLong } from '../message/record.js'
import { deadLetterTopicOf } from '../message/topics.js'
import { RequestCode } from '../remoting/request-code.js'
import { subscribeQueues } from '../route/topic-route-data.js'
import { ResponseBody } from './response-body.js'
import type { ClientAdmin } from './clients.js'
import type { GroupAdmin } from './groups.js'
import type { OffsetAdmin } from './offsets.js'
import { TOOLS_GROUP, queueOf, readQueue } from './read-queue.js'
import { GroupRedelivery, requireOrigin, sendCopy } from './redelivery.js'
import { lockForReplay } from './replay-lock.js'
import type { AdminCallOptions, AdminRequests } from './requests.js'
import type { TopicAdmin } from './topics.js'
import type { MessageTrack } from './track.js'
import { trackMessage } from './track.js'

/** Which messages are read. */
export interface ReadOptions extends AdminCallOptions {
  /** Stored at or after this time. @default the oldest */
  readonly begin?: Date | number
  /** Stored before this time. @default all there are when the reading begins */
  readonly end?: Date | number
}

/** Where a dead letter goes. */
export interface ReplayOptions extends AdminCallOptions {
  /**
   * Redelivers only to the group that failed, through its retry topic. A running orderly group gets the message after the first
   * delay level, with its attempts still counted.
   * @default false
   */
  readonly onlyGroup?: boolean
}

const CONSUME_DIRECTLY_MS = 15_000

/** Stored messages; `admin.messages`. */
export class MessageAdmin {
  readonly #requests: AdminRequests
  readonly #topics: TopicAdmin
  readonly #groups: GroupAdmin
  readonly #offsets: OffsetAdmin
  readonly #clients: ClientAdmin

  constructor(
    requests: AdminRequests,
    topics: TopicAdmin,
    groups: GroupAdmin,
    offsets: OffsetAdmin,
    clients: ClientAdmin
  ) {
    this.#requests = requests
    this.#topics = topics
    this.#groups = groups
    this.#offsets = offsets
    this.#clients = clients
  }

  /** A message by its `msgId` (for three days) or `offsetMsgId`; undefined when there is none. */
  find(topic: string, id: string, { signal }: AdminCallOptions = {}): Promise<MessageExt | undefined> {
    checkTopic(topic)
    return findMessage(this.#requests.instance, topic, id, checkedSignal(signal))
  }

  /** Messages that have this key among their `keys`, the oldest first. @param options `max` messages of each broker. @default 32 */
  findByKey(topic: string, key: string, options: ReadOptions & { readonly max?: number } = {}): Promise<MessageExt[]> {
    checkTopic(topic)
    const { max = 32, begin = 0, end = Number.MAX_SAFE_INTEGER, signal } = options
    const query = { key, maxNum: max, beginTimestamp: toTimestamp(begin), endTimestamp: toTimestamp(end) }
    return findMessagesByKey(this.#requests.instance, topic, query, checkedSignal(signal))
  }

  /**
   * The messages of a topic, one queue after the other, or those of one queue. No group's offsets change.
   *
   * ```ts
   * for await (const message of admin.messages.read('Orders', { begin: Date.now() - 60_000 })) console.log(message.msgId)
   * ```
   */
  async *read(from: string | MessageQueue, options: ReadOptions = {}): AsyncGenerator<MessageExt, void, void> {
    const queues = typeof from === 'string' ? await this.#queues(from, options) : [checkQueue(from)]
    const end = options.end === undefined ? undefined : toTimestamp(options.end)
    for (const queue of queues) {
      const [first, last] = await Promise.all([
        options.begin === undefined
          ? this.#offsets.min(queue, options)
          : this.#offsets.search(queue, options.begin, options),
        this.#offsets.max(queue, options)
      ])
      for await (const message of readQueue(this.#requests, queue, first, last, options)) {
        if (end !== undefined && message.storeTimestamp >= end) break
        yield message
      }
    }
  }

  /** Messages of one queue, from an offset up to another, which is left out. No group's offsets change. */
  readRange(
    queue: MessageQueue,
    from: LongLike,
    to: LongLike,
    options: AdminCallOptions = {}
  ): AsyncGenerator<MessageExt, void, void> {
    return readQueue(this.#requests, checkQueue(queue), toLong('the offset', from), toLong('the offset', to), options)
  }

  /** What became of a message in each group of its topic (`tools/admin/DefaultMQAdminExtImpl.java#messageTrackDetail`). */
  async track(message: MessageExt, options: AdminCallOptions = {}): Promise<MessageTrack[]> {
    const groups = await this.#topics.groups(message.topic, options)
    return Promise.all(
      groups.map(async group => {
        try {
          return { group, ...(await trackMessage(this.#requests, this.#groups, group, message, options)) }
        } catch (error) {
          return { group, trackType: 'UNKNOWN', exceptionDesc: toError(error).message }
        }
      })
    )
  }

  /**
   * Has a member of a group consume a message now, whether the group has consumed it or not. Offsets stay as they are.
   *
   * @param clientId one of those of `admin.groups.members()`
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
    const result = ResponseBody.parse('what the consumer made of the message', body)
    const said = result.text('consumeResult')
    return {
      order: result.flag('order'),
      autoCommit: result.flag('autoCommit'),
      // Go's client sends the number of the result.
      consumeResult: CM_RESULTS[Number.parseInt(said)] ?? (said as CMResult),
      remark: result.text('remark'),
      spentTimeMills: result.number('spentTimeMills')
    }
  }

  /**
   * Sends a copy of a message: body, tags, keys and properties of the program. All groups of the topic get it.
   *
   * @param options another `topic`. @default that of the message
   * @returns the `msgId` of the copy
   */
  async resend(message: MessageExt, options: AdminCallOptions & { readonly topic?: string } = {}): Promise<string> {
    const { topic = checkMessage(message).topic } = options
    checkSendTopic(topic)
    return (await sendCopy(this.#requests, checkMessage(message), topic, '', options)).msgId
  }

  /**
   * What a group has given up, the oldest first.
   *
   * @param options with `all` also those that {@link replay} has sent back
   */
  async *deadLetters(
    group: string,
    options: AdminCallOptions & { readonly all?: boolean } = {}
  ): AsyncGenerator<MessageExt, void, void> {
    for (const queue of await this.#deadLetterQueues(group, options)) {
      const [from, to] = await this.#deadLetterRange(queue, options)
      yield* readQueue(this.#requests, queue, from, to, options)
    }
  }

  /** How many there are. @param options as those of {@link deadLetters} */
  async countDeadLetters(group: string, options: AdminCallOptions & { readonly all?: boolean } = {}): Promise<number> {
    const queues = await this.#deadLetterQueues(group, options)
    const ranges = await Promise.all(queues.map(queue => this.#deadLetterRange(queue, options)))
    return ranges.reduce((sum, [from, to]) => sum + to.sub(from).toNumber(), 0)
  }

  /** Sends one dead letter of a group back to the topic that it came from. @returns the `msgId` of the copy */
  async replayOne(message: MessageExt, group: string, options: ReplayOptions = {}): Promise<string> {
    const topic = requireOrigin(checkMessage(message))
    if (options.onlyGroup !== true) return (await sendCopy(this.#requests, message, topic, '', options)).msgId
    const redelivery = await GroupRedelivery.open(this.#requests, this.#clients, group, options)
    const { msgId, diverted } = await redelivery.send(message, options)
    if (diverted !== undefined) await redelivery.send(diverted, options)
    return msgId
  }

  /**
   * Sends the dead letters of a group back to the topics that they came from, the oldest first. They stay among the dead letters, and brokers
   * keep how far this has come: the next call goes on there. A `signal` stops it between two letters.
   *
   * @param options with `all` those too that were sent back before; `onSent` is told of each
   * @returns how many were sent
   * @throws InvalidArgumentError while another replay works on the group, and with `onlyGroup` when the connected members do not
   *   read their retry topic (pull consumers, broadcasting groups)
   */
  async replay(
    group: string,
    options: ReplayOptions & { readonly all?: boolean; readonly onSent?: (message: MessageExt) => void } = {}
  ): Promise<number> {
    const { brokerApi } = this.#requests.instance
    const queues = await this.#deadLetterQueues(group, options)
    const redelivery =
      options.onlyGroup === true && queues.length > 0
        ? await GroupRedelivery.open(this.#requests, this.#clients, group, options)
        : undefined
    const passes: { queue: MessageQueue; end?: Long }[] = queues.map(queue => ({ queue }))
    let sent = 0
    for (const { queue, end } of passes) {
      const address = await this.#requests.masterAddress(queue, options)
      await using lock = await lockForReplay(this.#requests, address, queue)
      const [from, to] = await this.#deadLetterRange(queue, end === undefined ? options : { ...options, all: false })
      for await (const message of readQueue(this.#requests, queue, from, end ?? to, options)) {
        await abortable('sending dead letters back', lock.hold(), options.signal)
        // No signal from here on: a copy in flight arrives anyway, and unless that is recorded the next call sends it again.
        const diverted = (await redelivery?.send(message, {}))?.diverted
        if (redelivery === undefined) await this.replayOne(message, group)
        const next = message.queueOffset.add(1)
        await brokerApi.updateConsumerOffset(address, TOOLS_GROUP, queue, next, this.#requests.limits({}))
        if (diverted === undefined) {
          options.onSent?.(message)
          sent++
        } else {
          passes.push({ queue: queueOf(diverted), end: diverted.queueOffset.add(1) })
        }
      }
    }
    return sent
  }

  /**
   * Has the broker ask again what became of a transaction, whose half message it had given up.
   *
   * @param id of the half message
   */
  async resumeCheck(topic: string, id: string, options: AdminCallOptions = {}): Promise<void> {
    const message = await this.find(topic, id, options)
    if (message === undefined) throw new InvalidArgumentError(`topic ${topic} has no message ${quoted(id)}`)
    const address = await this.#requests.masterAddress(queueOf(message), options)
    const fields = { topic, msgId: message.offsetMsgId }
    await this.#requests.invoke(address, RequestCode.RESUME_CHECK_HALF_MESSAGE, { fields }, options)
  }

  async #queues(topic: string, options: AdminCallOptions): Promise<MessageQueue[]> {
    return subscribeQueues(topic, await this.#topics.route(topic, options))
  }

  /** None while the group has given up nothing: there is no such topic then. */
  async #deadLetterQueues(group: string, options: AdminCallOptions): Promise<MessageQueue[]> {
    const topic = deadLetterTopicOf(group)
    checkTopic(topic)
    const route = await this.#requests.instance.nameServerApi.getTopicRoute(topic, this.#requests.limits(options))
    return (route?.queueDatas ?? []).flatMap(({ brokerName, readQueueNums }) =>
      Array.from({ length: readQueueNums }, (_, id) => new MessageQueue(topic, brokerName, id))
    )
  }

  async #deadLetterRange(
    queue: MessageQueue,
    options: AdminCallOptions & { readonly all?: boolean }
  ): Promise<[from: Long, to: Long]> {
    const { instance } = this.#requests
    const address = await this.#requests.masterAddress(queue, options)
    const limits = this.#requests.limits(options)
    const [min, max, replayed = Long.ZERO] = await Promise.all([
      instance.brokerApi.minOffset(address, queue, limits),
      instance.brokerApi.maxOffset(address, queue, limits),
      options.all === true ? undefined : instance.brokerApi.queryConsumerOffset(address, TOOLS_GROUP, queue, limits)
    ])
    // An offset beyond the end is left over from a dead-letter topic that was deleted.
    return [replayed.gt(min) && replayed.lte(max) ? replayed : min, max]
  }
}

function checkMessage(given: MessageExt): MessageExt {
  if (given instanceof MessageExt) return given
  throw new InvalidArgumentError(`a message that was found or received is wanted, not ${quoted(given)}`)
}
