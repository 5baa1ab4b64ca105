import type Long from 'long'
import { checkQueue } from '../../client/queue-queries.js'
import { checkTopic } from '../../client/validators.js'
import { InvalidArgumentError, NotSupportedError, RouteError, hasCause } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { compareMessageQueues, compareText } from '../../message/message-queue.js'
import type { LongLike } from '../../message/record.js'
import { toLong } from '../../message/record.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { type TimeLike, epochMs } from '../../time.js'
import { inPart } from '../requests/roster.js'
import { whileMasterMoves } from '../requests/moving-master.js'
import { ResponseBody } from '../requests/response-body.js'
import { isNativeBroker } from '../servers/runtime-info.js'
import type { BrokerAdmin } from '../servers/brokers.js'
import type { GroupMembers } from './group-members.js'
import { readMembers } from './group-members.js'
import type { GroupAdmin } from './groups.js'
import { readConsumedTopics } from './lag.js'
import { isLiteGroupOf } from './lite-groups.js'
import type { OffsetMove, QueuePosition, ResetEffect, Target } from './reset-preview.js'
import { ResetPreview, liteResetEffect } from './reset-preview.js'
import { firstStoredSince } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'
import { hasResponseCode, unlessRefused } from '../requests/requests.js'
import type { TopicAdmin } from '../topics/topics.js'

/** A member's position in a queue. */
export interface MemberPosition extends QueuePosition {
  readonly clientId: string
}

/** The timestamp that brokers read as the end of the queue. */
const END = -1

/** Queue and consumer offsets; `admin.offsets`. */
export class OffsetAdmin {
  readonly #requests: AdminRequests
  readonly #topics: TopicAdmin
  readonly #groups: GroupAdmin
  readonly #brokers: BrokerAdmin

  constructor(requests: AdminRequests, topics: TopicAdmin, groups: GroupAdmin, brokers: BrokerAdmin) {
    this.#requests = requests
    this.#topics = topics
    this.#groups = groups
    this.#brokers = brokers
  }

  /** The offset that the next message of a queue will get. */
  async max(queue: MessageQueue, options: AdminCallOptions = {}): Promise<Long> {
    const address = await this.#requests.masterAddress(checkQueue(queue), options)
    return this.#requests.instance.brokerApi.maxOffset(address, queue, this.#requests.limits(options))
  }

  /** The offset of the oldest message that is stored. */
  async min(queue: MessageQueue, options: AdminCallOptions = {}): Promise<Long> {
    const address = await this.#requests.masterAddress(checkQueue(queue), options)
    return this.#requests.instance.brokerApi.minOffset(address, queue, this.#requests.limits(options))
  }

  /** The offset of the first message stored at or after a time. */
  async search(queue: MessageQueue, time: TimeLike, options: AdminCallOptions = {}): Promise<Long> {
    const timestamp = epochMs('the time', time)
    const address = await this.#requests.masterAddress(checkQueue(queue), options)
    const { brokerApi } = this.#requests.instance
    const { offset, isExact } = await brokerApi.searchNearest(address, queue, timestamp, this.#requests.limits(options))
    if (isExact) return offset
    const [min, max] = await Promise.all([this.min(queue, options), this.max(queue, options)])
    try {
      return await firstStoredSince(this.#requests, queue, timestamp, { min, near: offset, max }, options)
    } catch (error) {
      // The right to search a queue or reset a group does not include the right to read messages.
      if (hasResponseCode(error, ResponseCode.NO_PERMISSION)) return offset
      throw error
    }
  }

  /** The store time of a queue's oldest message, in milliseconds since the epoch; −1 if the queue is empty. */
  async earliestStoreTime(queue: MessageQueue, options: AdminCallOptions = {}): Promise<number> {
    const { topic, brokerName, queueId } = checkQueue(queue)
    const address = await this.#requests.masterAddress(queue, options)
    const fields = { topic, queueId, bname: brokerName }
    const { extFields } = await this.#requests.invoke(
      address,
      RequestCode.GET_EARLIEST_MSG_STORETIME,
      { fields },
      options
    )
    return Number(extFields['timestamp'])
  }

  /**
   * Resets a group's offsets in all queues of a topic. Moving back redelivers messages, and moving forward skips them.
   * Apache's 5.x brokers pass it to running members in the response to their next pull, which can take 15 seconds.
   * A broadcasting group can be reset only while its members are running, because they keep the offsets.
   *
   * On this package's broker, a reset to `end` also drops the jobs that the group has popped and not finished, with
   * their retries. All other retries and jobs in flight stay; {@link resetEffect} counts them.
   *
   * @param to a time for the first message stored at or after it, `begin` for the oldest message, or `end` for new messages only
   * @returns the new offset in each queue; for a lite group, the sum over its lite topics on each broker
   * @throws RouteError if the topic does not exist or a master is down, BrokerError (26) if a broker does not have the group
   * @throws NotSupportedError if the group broadcasts and a broker would reset only one member, and for a lite group on
   *   Apache's broker; nothing is changed
   */
  async reset(
    group: string,
    topic: string,
    to: TimeLike | 'begin' | 'end',
    options: AdminCallOptions = {}
  ): Promise<QueuePosition[]> {
    checkTopic(topic)
    const timestamp = to === 'begin' ? 0 : to === 'end' ? END : epochMs("a target other than 'begin' and 'end'", to)
    if (timestamp < 0 && to !== 'end') throw new InvalidArgumentError('the time must not be before 1970')
    const brokers = await this.#requests.mastersOf(topic, options)
    const members = await readMembers(this.#requests, brokers, group, options).catch((error: unknown) => {
      // The right to reset a group does not include the right to list its members.
      if (hasResponseCode(error, ResponseCode.NO_PERMISSION)) return undefined
      throw error
    })
    await this.#checkIsOnAll(group, brokers, options)
    await this.#checkReachesAll(group, members, brokers, options)
    await this.#checkResetsLite(group, topic, brokers, options)
    const positions = await Promise.all(
      brokers.map(broker =>
        this.#requests.onMaster(broker, options, master => this.#reset(master, group, topic, timestamp, options))
      )
    )
    return positions.flat().sort((a, b) => compareMessageQueues(a.queue, b.queue))
  }

  /**
   * Where {@link reset} would move a group, without changing anything.
   *
   * @throws RouteError if the topic does not exist or a master is down, NotSupportedError for a lite group
   */
  async previewReset(
    group: string,
    topic: string,
    to: TimeLike | 'begin' | 'end',
    options: AdminCallOptions = {}
  ): Promise<OffsetMove[]> {
    const lag = await this.#groups.lag(group, { ...options, topic })
    if (lag.queues.some(({ lite }) => lite))
      throw new NotSupportedError(
        `group ${group} has an offset in each lite topic of ${topic}, so its reset has no preview`
      )
    const preview = await ResetPreview.open(this.#requests, [group, topic], lag, options)
    return Promise.all((await this.#targets(topic, to, options)).map(target => preview.move(target)))
  }

  /**
   * How many messages {@link reset} would skip and redeliver, and how many retries it would keep. It changes nothing.
   * The counts allow for the filter and the progress of connected members. `caveats` says where they cannot.
   *
   * @param to as for {@link reset}, or a position in one queue of the topic, as for {@link set}
   * @throws RouteError if the topic does not exist or a master is down
   * @throws InvalidArgumentError for a position in a queue that the topic lacks, or of a lite group
   */
  async resetEffect(
    group: string,
    topic: string,
    to: TimeLike | 'begin' | 'end' | QueuePosition,
    options: AdminCallOptions = {}
  ): Promise<ResetEffect> {
    const read = (): Promise<ResetEffect> => this.#effect(group, topic, to, options)
    // One queue needs only its own broker.
    return isPosition(to) ? (await inPart(read)).result : read()
  }

  async #effect(
    group: string,
    topic: string,
    to: TimeLike | 'begin' | 'end' | QueuePosition,
    options: AdminCallOptions
  ): Promise<ResetEffect> {
    const lag = await this.#groups.lag(group, { ...options, topic })
    if (lag.queues.some(({ lite }) => lite)) {
      if (isPosition(to)) throw noOffsetsInQueues(group, topic)
      return liteResetEffect(lag, to === 'end')
    }
    const preview = await ResetPreview.open(this.#requests, [group, topic], lag, options)
    const targets = isPosition(to) ? [await this.#target(topic, to, options)] : await this.#targets(topic, to, options)
    return preview.effect(targets, to === 'end')
  }

  /**
   * Sets a group's offset in one queue.
   *
   * @throws InvalidArgumentError if the offset is outside the queue's range, or for a lite group; nothing is changed
   * @throws NotSupportedError if members are running and the broker lacks `useServerSideResetOffset`; nothing is changed
   */
  async set(group: string, queue: MessageQueue, offset: LongLike, options: AdminCallOptions = {}): Promise<void> {
    const wanted = toLong('the offset', offset)
    const address = await this.#requests.masterAddress(checkQueue(queue), options)
    await this.#checkNotLite(group, queue.topic, [{ brokerName: queue.brokerName, address }], options)
    await this.#checkInRange(queue, wanted, options)
    await this.#checkMovable(group, [{ brokerName: queue.brokerName, address }], options)
    await whileMasterMoves(this.#requests.limits(options), async isRepeat => {
      const master = isRepeat ? await this.#requests.masterAddress(queue, options) : address
      await this.#store(master, group, queue, wanted, options)
      await this.#move(master, group, queue, wanted, options)
    })
  }

  /**
   * Copies one group's offsets in a topic to another group. Running members continue from there.
   *
   * @param options `offline` copies even if the source group is connected and does not subscribe to the topic
   * @throws RouteError if the source group has no offsets in the topic, NotSupportedError as {@link set}
   * @throws InvalidArgumentError if `offline` is needed, or for a lite group
   */
  async clone(
    from: string,
    to: string,
    topic: string,
    options: AdminCallOptions & { readonly offline?: boolean } = {}
  ): Promise<void> {
    const brokers = await this.#requests.mastersOf(topic, options)
    for (const group of [from, to]) await this.#checkNotLite(group, topic, brokers, options)
    const consumed = await Promise.all(
      brokers.map(async ({ address }) =>
        (await readConsumedTopics(this.#requests, address, from, options)).includes(topic)
      )
    )
    // Brokers report success even if there is nothing to copy.
    if (!consumed.includes(true)) throw new RouteError(`group ${from} has no offsets in topic ${topic}`)
    await this.#checkMovable(to, brokers, options)
    const source = options.offline === true ? undefined : await this.#groups.members(from, options)
    if (source?.subscriptions.every(each => each.topic !== topic) === true) {
      throw new InvalidArgumentError(
        `group ${from} does not subscribe to topic ${topic} now; set the option offline to copy anyway`
      )
    }
    const fields = { srcGroup: from, destGroup: to, topic, offline: options.offline ?? false }
    await Promise.all(
      brokers.map(broker => this.#requests.invokeMaster(broker, RequestCode.CLONE_GROUP_OFFSET, { fields }, options))
    )
    // The copy alone does not last: running members overwrite it, and so does a reset that no member has fetched yet.
    const [{ queues }, stats] = await Promise.all([
      this.#groups.lag(from, { ...options, topic }),
      this.#topics.stats(topic, options)
    ])
    const oldest = new Map(stats.queues.map(({ queue, minOffset: min }) => [queue.key, min]))
    for (const broker of brokers.filter((_broker, at) => consumed[at])) {
      for (const { queue, consumerOffset } of queues.filter(each => each.queue.brokerName === broker.brokerName)) {
        const min = oldest.get(queue.key) ?? consumerOffset
        const offset = min.gt(consumerOffset) ? min : consumerOffset
        await this.#requests.onMaster(broker, options, ({ address }) => this.#move(address, to, queue, offset, options))
      }
    }
  }

  /**
   * The offsets that connected members report for the queues of a topic.
   *
   * @param options `clientId` limits it to one member
   * @throws BrokerError if no member is connected
   */
  async ofMembers(
    group: string,
    topic: string,
    options: AdminCallOptions & { readonly clientId?: string } = {}
  ): Promise<MemberPosition[]> {
    const fields = { topic, group, clientAddr: options.clientId }
    const [broker] = await this.#requests.brokersOf(topic, options)
    const code = RequestCode.INVOKE_BROKER_TO_GET_CONSUMER_STATUS
    const { body } = await this.#requests.invoke(broker!.address, code, { fields }, options)
    const members = ResponseBody.parse('the offsets of the members', body).object('consumerTable')
    return Object.keys(members.members)
      .flatMap(clientId => members.queues(clientId).map(position => ({ clientId, ...positionOf(position) })))
      .sort((a, b) => compareText(a.clientId, b.clientId) || compareMessageQueues(a.queue, b.queue))
  }

  async #targets(topic: string, to: TimeLike | 'begin' | 'end', options: AdminCallOptions): Promise<Target[]> {
    const { queues } = await this.#topics.stats(topic, options)
    return Promise.all(
      queues.map(async ({ queue, minOffset, maxOffset }) => ({
        queue,
        minOffset,
        offset: to === 'begin' ? minOffset : to === 'end' ? maxOffset : await this.search(queue, to, options)
      }))
    )
  }

  async #target(topic: string, { queue, offset }: QueuePosition, options: AdminCallOptions): Promise<Target> {
    const { brokerName, queueId } = checkQueue(queue)
    if (queue.topic !== topic || !(await this.#requests.hasQueue(queue, options)))
      throw new InvalidArgumentError(
        `topic ${topic} has no queue ${brokerName}:${queueId}; topics show lists its queues`
      )
    const wanted = toLong('the offset', offset)
    return { queue, offset: wanted, minOffset: await this.#checkInRange(queue, wanted, options) }
  }

  /** Returns the offset of the queue's oldest message. */
  async #checkInRange(queue: MessageQueue, wanted: Long, options: AdminCallOptions): Promise<Long> {
    const [min, max] = await Promise.all([this.min(queue, options), this.max(queue, options)])
    if (wanted.gte(min) && wanted.lte(max)) return min
    throw new InvalidArgumentError(`${queue.toString()} has offsets ${min} to ${max}, so ${wanted} is out of range`)
  }

  /**
   * A broker that leaves resets to the members ignores queue and offset, and would send them to the beginning of all queues
   * (`broker/processor/AdminBrokerProcessor.java#resetOffset`).
   */
  async #checkMovable(group: string, brokers: readonly BrokerAt[], options: AdminCallOptions): Promise<void> {
    const members = await this.#groups.members(group, options)
    if (members === undefined) return
    await this.#checkReachesAll(group, members, brokers, options)
    for (const { brokerName, address } of brokers) {
      if (await this.#resetsItself(address, options)) continue
      throw new NotSupportedError(
        `without useServerSideResetOffset, broker ${brokerName} cannot move running members to an offset: stop group ${group} first, or move it to a time`
      )
    }
  }

  /**
   * With `useServerSideResetOffset`, Apache's broker hands a reset to the first pull of each queue and forgets it
   * (`broker/offset/ConsumerOffsetManager.java#queryThenEraseResetOffset`). Ours notifies every member.
   */
  async #checkReachesAll(
    group: string,
    members: GroupMembers | undefined,
    brokers: readonly BrokerAt[],
    options: AdminCallOptions
  ): Promise<void> {
    if (members?.messageModel !== 'BROADCASTING' || members.connections.length < 2) return
    for (const { brokerName, address } of brokers) {
      const isOurs = isNativeBroker(await this.#brokers.runtime(address, options))
      if (isOurs || !(await this.#resetsItself(address, options))) continue
      throw new NotSupportedError(
        `group ${group} broadcasts, and broker ${brokerName} would reset only one of its ${members.connections.length} members: set useServerSideResetOffset=false there and reset to a time`
      )
    }
  }

  async #checkNotLite(
    group: string,
    topic: string,
    brokers: readonly BrokerAt[],
    options: AdminCallOptions
  ): Promise<void> {
    if (await isLiteGroupOf(this.#requests, brokers, group, topic, options)) throw noOffsetsInQueues(group, topic)
  }

  /** Apache's broker would move offsets in the parent's queues, which a lite group does not read. */
  async #checkResetsLite(
    group: string,
    topic: string,
    brokers: readonly BrokerAt[],
    options: AdminCallOptions
  ): Promise<void> {
    for (const broker of brokers) {
      if (!(await isLiteGroupOf(this.#requests, [broker], group, topic, options))) continue
      // The right to reset a group does not include the right to inspect the broker.
      const runtime = await unlessRefused(this.#brokers.runtime(broker.address, options))
      if (runtime === undefined || isNativeBroker(runtime)) continue
      throw new NotSupportedError(
        `broker ${broker.brokerName} is Apache's and cannot reset lite group ${group} in topic ${topic}: subscribe with a start instead`
      )
    }
  }

  async #resetsItself(address: string, options: AdminCallOptions): Promise<boolean> {
    return (await this.#brokers.config(address, options))['useServerSideResetOffset'] === 'true'
  }

  /** Makes the next pull of a queue continue from an offset that is already stored. */
  async #move(
    address: string,
    group: string,
    { topic, queueId }: MessageQueue,
    offset: Long,
    options: AdminCallOptions
  ): Promise<void> {
    const fields = { topic, group, queueId, offset, timestamp: 0, isForce: true }
    try {
      await this.#requests.invoke(address, RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, { fields }, options)
    } catch (error) {
      // There is no member to notify.
      if (hasResponseCode(error, ResponseCode.CONSUMER_NOT_ONLINE, ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST)) return
      if (hasCause(error, 'notMaster')) throw error
      // A broker that leaves resets to the members fails before it looks for them, when another queue has no offset.
      if (!hasResponseCode(error, ResponseCode.SYSTEM_ERROR) || (await this.#resetsItself(address, options)))
        throw error
    }
  }

  /** A broker that lacks the group refuses its reset, when the others have made theirs. */
  async #checkIsOnAll(group: string, brokers: readonly BrokerAt[], options: AdminCallOptions): Promise<void> {
    if (brokers.length < 2) return
    const isMissingOn = ({ address }: BrokerAt): Promise<boolean | undefined> =>
      unlessRefused(this.#groups.config(group, address, options).then(config => config === undefined))
    const areMissing = await Promise.all(brokers.map(isMissingOn))
    const lacking = brokers.filter((_broker, at) => areMissing[at]).map(({ brokerName }) => brokerName)
    if (lacking.length === 0 || lacking.length === brokers.length) return
    throw new RouteError(
      `group ${group} was not reset, because broker ${lacking.join(', ')} has the topic and lacks the group; create it there first`
    )
  }

  async #reset(
    broker: BrokerAt,
    group: string,
    topic: string,
    timestamp: number,
    options: AdminCallOptions
  ): Promise<QueuePosition[]> {
    const fields = { topic, group, timestamp, isForce: true, offset: -1, queueId: -1 }
    const request = async (): Promise<QueuePosition[]> => {
      const { body } = await this.#requests.invoke(
        broker.address,
        RequestCode.INVOKE_BROKER_TO_RESET_OFFSET,
        { fields },
        options
      )
      return ResponseBody.parse('the new offsets', body).queues('offsetTable').map(positionOf)
    }
    try {
      return await request()
    } catch (error) {
      if (hasResponseCode(error, ResponseCode.CONSUMER_NOT_ONLINE))
        return this.#resetOffline(broker, group, topic, timestamp, options)
      // A broker that leaves resets to the members refuses while a queue has no stored offset, as those of new and of
      // broadcasting groups do (`broker/client/net/Broker2Client.java#resetOffset`).
      const lacksOffset = hasResponseCode(error, ResponseCode.SYSTEM_ERROR) && hasCause(error, 'noOffset')
      if (!lacksOffset || (await this.#groups.config(group, broker.address, options)) === undefined) throw error
    }
    const stored = await this.#resetOffline(broker, group, topic, timestamp, options)
    return (await readMembers(this.#requests, [broker], group, options)) === undefined ? stored : request()
  }

  /** For brokers that only notify the members, when none is connected (`tools/admin/DefaultMQAdminExtImpl.java#resetOffsetByTimestampOld`). */
  async #resetOffline(
    { brokerName, address }: BrokerAt,
    group: string,
    topic: string,
    timestamp: number,
    options: AdminCallOptions
  ): Promise<QueuePosition[]> {
    const { queues } = await this.#groups.lag(group, { ...options, topic })
    const own = queues.filter(({ queue }) => queue.brokerName === brokerName && queue.topic === topic)
    return Promise.all(
      own.map(async ({ queue }) => {
        const offset = await (timestamp === END ? this.max(queue, options) : this.search(queue, timestamp, options))
        await this.#store(address, group, queue, offset, options)
        return { queue, offset }
      })
    )
  }

  async #store(
    address: string,
    group: string,
    queue: MessageQueue,
    offset: Long,
    options: AdminCallOptions
  ): Promise<void> {
    const { brokerApi } = this.#requests.instance
    await brokerApi.updateConsumerOffset(address, group, queue, offset, this.#requests.limits(options))
  }
}

function isPosition(to: unknown): to is QueuePosition {
  return typeof to === 'object' && to !== null && 'queue' in to
}

function noOffsetsInQueues(group: string, topic: string): InvalidArgumentError {
  return new InvalidArgumentError(
    `group ${group} has an offset in each lite topic of ${topic}, and none in its queues: reset it to a time, or subscribe with a start`
  )
}

function positionOf([queue, offset]: [MessageQueue, unknown]): QueuePosition {
  return { queue, offset: toLong('the offset', Number(offset)) }
}
