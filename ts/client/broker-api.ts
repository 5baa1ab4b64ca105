import Long from 'long'
import { isCommitIgnored } from '../causes.js'
import { BrokerError, ProtocolError, isOverRate } from '../errors.js'
import type { MessageExt } from '../message/message-ext.js'
import { MessageQueue } from '../message/message-queue.js'
import type { LongLike } from '../message/record.js'
import type { ExtField, RemotingCommand } from '../remoting/types.js'
import { RequestCode, ResponseCode } from '../remoting/request-code.js'
import { capabilitiesOf } from '../remoting/capabilities.js'
import { PermName } from '../route/topic-route-data.js'
import { parseFastJson } from '../route/fast-json.js'
import { pause, timers } from '../timers.js'
import { abortable } from '../abort-listeners.js'
import { decodeFinished } from './finished-offsets.js'
import type { SubscriptionData } from './heartbeat.js'
import { type Features, featuresIn } from './broker-features.js'
import { type ListRequest, type MemberList, readMemberList } from './member-list.js'
import type { WaitOptions } from './name-server-api.js'
import type { Remoting } from './remoting.js'
import { Rounds } from './rounds.js'

const UNAVAILABLE_RETRIES = 20
const UNAVAILABLE_PAUSE_MS = 50

/** A topic to create or update. */
export interface TopicSettings {
  readonly topic: string
  readonly readQueueNums: number
  readonly writeQueueNums: number
  /** Bits of `PermName`. @default 6, read and write */
  readonly perm?: number
  /** @default 0 */
  readonly topicSysFlag?: number
  /** The template topic. */
  readonly defaultTopic: string
}

/** A broker's response to a heartbeat. */
export interface HeartbeatResponse {
  readonly features: Features
  /** Whether it supports heartbeats that omit unchanged subscriptions. */
  readonly supportsV2: boolean
  /** Whether it needs a full heartbeat next time. */
  readonly subChanged: boolean
}

/** What tells one subscription from another. */
export type TopicFilter = Pick<SubscriptionData, 'topic' | 'subString' | 'tagsSet'>

/** A group's subscriptions, from the latest heartbeat of any member. */
export interface GroupSubscriptions {
  /** One of `MessageModel`. */
  readonly messageModel: string
  readonly subscriptions: readonly TopicFilter[]
  /** The highest `subVersion` among them, or 0. */
  readonly latestVersion: number
  /** The filters of the topics on which the members differ. Only our broker has them. */
  readonly memberFilters: readonly TopicFilter[]
  /** Whether the broker defers a message that only another member's filter wants, so that none is lost. */
  readonly defersMessages: boolean
}

/** The queues that a member locks or unlocks (`remoting/protocol/body/LockBatchRequestBody.java`). */
export interface QueueLockSet {
  readonly consumerGroup: string
  readonly clientId: string
  readonly mqSet: readonly MessageQueue[]
  /** Asks our broker to free the locks a few seconds after the connection has closed, instead of a minute. */
  readonly endsOnClose?: true
  /** Asks our broker for the claims of an unordered member instead of locks. */
  readonly claim?: true
}

/** A group's offset in a queue. The other fields are for the member that takes it at this package's broker. */
export interface GroupOffset {
  /** Set by this package's broker for a declared group, whose `offset` is its start unless it has committed one. */
  readonly isDeclared?: boolean
  readonly offset: Long | undefined
  readonly generation: number | undefined
  /** The later offsets whose messages the former owner has finished, in ascending order. */
  readonly finished?: readonly number[] | undefined
  readonly crashes?: number | undefined
}

/** What the owner of a queue sends with its commit to this package's broker. */
export interface Owner {
  readonly generation?: number | undefined
  /** How many members will have died at this offset if it does. */
  readonly crashes?: number | undefined
  /** The result of `encodeFinished()`, for the queue's next owner. */
  readonly finished?: string | undefined
}

/** The offset that a queue's next message will get, and the broker's time in milliseconds since 1970. */
export interface QueueEnd {
  readonly offset: Long
  readonly nowMs: number | undefined
}

/** How a transaction ended (`remoting/protocol/header/EndTransactionRequestHeader.java`). */
export interface EndTransactionHeader {
  readonly topic: string | undefined
  readonly producerGroup: string
  /** The queue offset of the half message. */
  readonly tranStateTableOffset: LongLike | string
  /** Its commit log offset. */
  readonly commitLogOffset: LongLike | string
  /** `TRANSACTION_COMMIT`, `TRANSACTION_ROLLBACK` of `MessageSysFlag`, or 0 if the outcome is unknown. */
  readonly commitOrRollback: number
  /** Whether this responds to a transaction check. */
  readonly fromTransactionCheck: boolean
  /** The unique id of the message. */
  readonly msgId: string
  readonly transactionId: string | undefined
  readonly bname: string | undefined
}

type ExtFields = Record<string, ExtField>

/** The offsets of all groups on a broker, by `topic@group` and queue id. */
type OffsetTable = Record<string, Record<number, unknown>>

/**
 * Requests to brokers, one method each. All reject with BrokerError when the broker responds with an error, with
 * ConnectionError or TimeoutError when it does not respond, with AbortedError when the signal fires.
 */
export class BrokerApi {
  readonly #remoting: Remoting
  /** By address. Only brokers before 5.0 are asked for all their offsets. */
  readonly #offsetTables = new Map<string, Rounds<OffsetTable | undefined>>()

  constructor(remoting: Remoting) {
    this.#remoting = remoting
  }

  /** HEART_BEAT (34) with an encoded HeartbeatData (`impl/MQClientAPIImpl.java#sendHeartbeatV2`). */
  async heartbeat(address: string, body: Buffer, options: WaitOptions): Promise<HeartbeatResponse> {
    const response = await this.invoke(address, RequestCode.HEART_BEAT, {}, options, body)
    const { extFields } = response
    return {
      features: featuresIn(response),
      supportsV2: extFields['IS_SUPPORT_HEART_BEAT_V2'] === 'true',
      subChanged: extFields['IS_SUB_CHANGE'] === 'true'
    }
  }

  /** UNREGISTER_CLIENT (35): this client has left a group. */
  async unregisterClient(
    address: string,
    clientID: string,
    group: { producerGroup?: string; consumerGroup?: string },
    options: WaitOptions
  ): Promise<void> {
    // A producer takes the response as proof that the broker has read its one-way sends.
    const limits = { ...options, isBehindSends: group.producerGroup !== undefined }
    await this.invoke(address, RequestCode.UNREGISTER_CLIENT, { clientID, ...group }, limits)
  }

  /** UPDATE_AND_CREATE_TOPIC (17). */
  async createTopic(address: string, settings: TopicSettings, options: WaitOptions): Promise<void> {
    const { topic, defaultTopic, readQueueNums, writeQueueNums, topicSysFlag = 0 } = settings
    const perm = settings.perm ?? PermName.READ | PermName.WRITE
    await this.invokeWhenAvailable(
      address,
      RequestCode.UPDATE_AND_CREATE_TOPIC,
      {
        topic,
        defaultTopic,
        readQueueNums,
        writeQueueNums,
        perm,
        topicFilterType: 'SINGLE_TAG',
        topicSysFlag,
        order: false
      },
      options
    )
  }

  /** SEARCH_OFFSET_BY_TIMESTAMP (29): the first offset stored at or after that time. */
  async searchOffset(address: string, mq: MessageQueue, timestampMs: number, options: WaitOptions): Promise<Long> {
    return (await this.searchNearest(address, mq, timestampMs, options)).offset
  }

  /** As {@link searchOffset}, and whether the broker is one before 5.0, which returns the nearest message instead. */
  async searchNearest(
    address: string,
    mq: MessageQueue,
    timestampMs: number,
    options: WaitOptions
  ): Promise<{ offset: Long; isExact: boolean }> {
    const code = RequestCode.SEARCH_OFFSET_BY_TIMESTAMP
    const response = await this.invoke(address, code, { ...queueFields(mq), timestamp: timestampMs }, options)
    return { offset: offsetOf(response, address, code), isExact: capabilitiesOf(response.version).searchesExactly }
  }

  /** GET_MAX_OFFSET (30): the offset the next message will get. */
  async maxOffset(address: string, mq: MessageQueue, options: WaitOptions): Promise<Long> {
    return (await this.queueEnd(address, mq, options)).offset
  }

  /** The same, with the time of the broker's clock if it tells that, as this package's does. */
  async queueEnd(address: string, mq: MessageQueue, options: WaitOptions): Promise<QueueEnd> {
    const code = RequestCode.GET_MAX_OFFSET
    const response = await this.invoke(address, code, { ...queueFields(mq), committed: true }, options)
    return { offset: offsetOf(response, address, code), nowMs: Number(response.extFields['nowMs']) || undefined }
  }

  /** GET_MIN_OFFSET (31): the oldest offset still stored. */
  async minOffset(address: string, mq: MessageQueue, options: WaitOptions): Promise<Long> {
    const code = RequestCode.GET_MIN_OFFSET
    return offsetOf(await this.invoke(address, code, queueFields(mq), options), address, code)
  }

  /**
   * QUERY_CONSUMER_OFFSET (14): the group's offset in a queue; undefined if none is stored.
   *
   * @param zeroIfNotFound whether the broker may return 0 for a young queue in which the group has no offset
   */
  async queryConsumerOffset(
    address: string,
    consumerGroup: string,
    mq: MessageQueue,
    options: WaitOptions,
    zeroIfNotFound = true
  ): Promise<Long | undefined> {
    return (await this.readOffset(address, consumerGroup, mq, options, { zeroIfNotFound, takes: false })).offset
  }

  /**
   * As {@link queryConsumerOffset}. With `takes` this package's broker makes the caller the owner of the queue, and returns the
   * generation under which it may commit.
   */
  async readOffset(
    address: string,
    consumerGroup: string,
    mq: MessageQueue,
    options: WaitOptions,
    { zeroIfNotFound, takes }: { readonly zeroIfNotFound: boolean; readonly takes: boolean }
  ): Promise<GroupOffset> {
    const code = RequestCode.QUERY_CONSUMER_OFFSET
    const extFields = {
      consumerGroup,
      ...queueFields(mq),
      ...(!zeroIfNotFound && { setZeroIfNotFound: false }),
      ...(takes && { take: true })
    }
    const response = await this.#queryOffset(address, extFields, options)
    const generation = Number(response.extFields['generation']) || undefined
    if (response.code === ResponseCode.QUERY_NOT_FOUND) return { offset: undefined, generation }
    const offset = offsetOf(response, address, code)
    const isAmbiguous = !zeroIfNotFound && offset.isZero() && !capabilitiesOf(response.version).reportsMissingOffsets
    const isMissing = isAmbiguous && (await this.#hasNoOffset(address, consumerGroup, mq, options))
    const { crashes: count } = response.extFields
    const crashes = count === undefined ? undefined : Number(count)
    const bitmap = response.extFields['finished']
    const finished = bitmap === undefined ? undefined : decodeFinished(offset.toNumber(), bitmap)
    const isDeclared = response.extFields['isDeclared'] === 'true'
    return { offset: isMissing ? undefined : offset, generation, finished, crashes, isDeclared }
  }

  /** Whether the group has stored an offset. Brokers before 5.0 also return 0 for a young queue, so theirs is none. */
  async hasOffset(address: string, consumerGroup: string, mq: MessageQueue, options: WaitOptions): Promise<boolean> {
    const fields = { consumerGroup, ...queueFields(mq), setZeroIfNotFound: false }
    const response = await this.#queryOffset(address, fields, options)
    if (response.code !== ResponseCode.SUCCESS) return false
    if (capabilitiesOf(response.version).reportsMissingOffsets) return true
    return !offsetOf(response, address, RequestCode.QUERY_CONSUMER_OFFSET).isZero()
  }

  /** The response is a success, or says that there is no offset. */
  async #queryOffset(address: string, extFields: ExtFields, options: WaitOptions): Promise<RemotingCommand> {
    const code = RequestCode.QUERY_CONSUMER_OFFSET
    const response = await this.#remoting.invoke(address, { code, extFields }, options)
    if (response.code === ResponseCode.SUCCESS || response.code === ResponseCode.QUERY_NOT_FOUND) return response
    throw new BrokerError(response.code, response.remark, address, code, response.extFields)
  }

  /** False if the broker refuses to list its offsets: starting at 0 skips nothing. */
  async #hasNoOffset(address: string, group: string, mq: MessageQueue, options: WaitOptions): Promise<boolean> {
    let tables = this.#offsetTables.get(address)
    if (tables === undefined) {
      // The queues that start together share a request, so one caller's signal must not end it.
      tables = new Rounds(() => this.#allOffsets(address, { ...options, signal: undefined }))
      this.#offsetTables.set(address, tables)
    }
    const table = await abortable('reading the consumer offsets', tables.next(), options.signal)
    return table !== undefined && table[`${mq.topic}@${group}`]?.[mq.queueId] === undefined
  }

  /** GET_ALL_CONSUMER_OFFSET (43). Undefined if the broker refuses the request. */
  async #allOffsets(address: string, options: WaitOptions): Promise<OffsetTable | undefined> {
    const { code, body } = await this.#remoting.invoke(address, { code: RequestCode.GET_ALL_CONSUMER_OFFSET }, options)
    if (code !== ResponseCode.SUCCESS) return undefined
    return (parseFastJson(body, 'the consumer offsets') as { offsetTable?: OffsetTable } | null)?.offsetTable ?? {}
  }

  /**
   * UPDATE_CONSUMER_OFFSET (15): the group has consumed everything below `commitOffset` in this queue.
   *
   * @returns false if the broker ignored it because a reset is pending, which only the remark shows
   * @throws BrokerError with ILLEGAL_OPERATION if another member has taken the queue since `generation`
   */
  async updateConsumerOffset(
    address: string,
    consumerGroup: string,
    mq: MessageQueue,
    commitOffset: LongLike,
    options: WaitOptions,
    { generation, crashes, finished }: Owner = {}
  ): Promise<boolean> {
    const fields = {
      consumerGroup,
      ...queueFields(mq),
      commitOffset,
      ...(generation !== undefined && { generation }),
      ...(crashes !== undefined && { crashes }),
      ...(finished !== undefined && { finished })
    }
    const { remark } = await this.invoke(address, RequestCode.UPDATE_CONSUMER_OFFSET, fields, options)
    return !isCommitIgnored(remark)
  }

  /** GET_CONSUMER_LIST_BY_GROUP (38): the members of a group. */
  async getMembers(
    address: string,
    consumerGroup: string,
    options: WaitOptions,
    { known, notifiesOnce }: ListRequest = {}
  ): Promise<MemberList> {
    const fields = {
      consumerGroup,
      ...(known?.digest !== undefined && { membersDigest: known.digest }),
      ...(notifiesOnce === true && { notifiesOnce })
    }
    const response = await this.invoke(address, RequestCode.GET_CONSUMER_LIST_BY_GROUP, fields, options)
    return readMemberList(address, response, known)
  }

  /**
   * LOCK_BATCH_MQ (41): acquires or renews queue locks, and returns the keys of the queues that this client now holds.
   */
  async lockBatchMQ(address: string, locks: QueueLockSet, options: WaitOptions): Promise<ReadonlySet<string>> {
    const code = RequestCode.LOCK_BATCH_MQ
    const { endsOnClose, claim, ...wanted } = locks
    const { body } = await this.invoke(
      address,
      code,
      { endsOnClose, claim },
      options,
      Buffer.from(JSON.stringify(wanted))
    )
    const { lockOKMQSet } = (parseFastJson(body, 'the locked queues') ?? {}) as { lockOKMQSet?: unknown }
    if (!Array.isArray(lockOKMQSet)) {
      throw new ProtocolError(`${address} responded to request ${code} without a lockOKMQSet`)
    }
    return new Set(
      lockOKMQSet.map(
        ({ topic, brokerName, queueId }: MessageQueue) => new MessageQueue(topic, brokerName, queueId).key
      )
    )
  }

  /** UNLOCK_BATCH_MQ (42): other members may lock these queues. */
  async unlockBatchMQ(address: string, locks: QueueLockSet, options: WaitOptions): Promise<void> {
    await this.invoke(address, RequestCode.UNLOCK_BATCH_MQ, {}, options, Buffer.from(JSON.stringify(locks)))
  }

  /** CHECK_CLIENT_CONFIG (46): rejects with the broker's reason if it does not accept the subscription's filter. */
  async checkSubscription(
    address: string,
    client: { clientId: string; group: string },
    subscriptionData: SubscriptionData,
    options: WaitOptions
  ): Promise<void> {
    const body = Buffer.from(JSON.stringify({ ...client, subscriptionData }))
    await this.invoke(address, RequestCode.CHECK_CLIENT_CONFIG, {}, options, body)
  }

  /** GET_CONSUMER_CONNECTION_LIST (203): returns the group's subscriptions. */
  async getGroupSubscriptions(
    address: string,
    consumerGroup: string,
    options: WaitOptions
  ): Promise<GroupSubscriptions> {
    const code = RequestCode.GET_CONSUMER_CONNECTION_LIST
    const { body } = await this.invoke(address, code, { consumerGroup, withoutMembers: true }, options)
    type Sent = { topic?: unknown; subString?: unknown; tagsSet?: unknown; subVersion?: unknown } | null
    const group = (parseFastJson(body, 'the consumer connections') ?? {}) as {
      messageModel?: unknown
      subscriptionTable?: Record<string, Sent>
      memberFilters?: Sent[]
      defersMessages?: unknown
    }
    const filterOf = (topic: unknown, data: Sent): TopicFilter => ({
      topic: String(topic),
      subString: String(data?.subString),
      tagsSet: Array.isArray(data?.tagsSet) ? data.tagsSet.map(String) : []
    })
    const versions = Object.values(group.subscriptionTable ?? {}).map(data => Number(data?.subVersion) || 0)
    return {
      messageModel: String(group.messageModel),
      latestVersion: versions.reduce((latest, version) => Math.max(latest, version), 0),
      subscriptions: Object.entries(group.subscriptionTable ?? {}).map(([topic, data]) => filterOf(topic, data)),
      memberFilters: (group.memberFilters ?? []).map(data => filterOf(data?.topic, data)),
      defersMessages: group.defersMessages === true
    }
  }

  /** GET_PRODUCER_CONNECTION_LIST (204): the ids of all clients with producers of a group, one for each connection. */
  async getProducerIdList(address: string, producerGroup: string, options: WaitOptions): Promise<string[]> {
    const code = RequestCode.GET_PRODUCER_CONNECTION_LIST
    const { body } = await this.invoke(address, code, { producerGroup }, options)
    const { connectionSet } = (parseFastJson(body, 'the producer connections') ?? {}) as { connectionSet?: unknown }
    if (!Array.isArray(connectionSet)) {
      throw new ProtocolError(`${address} responded to request ${code} without a connectionSet`)
    }
    return connectionSet.map(connection => String((connection as { clientId?: unknown } | null)?.clientId))
  }

  /**
   * CONSUMER_SEND_MSG_BACK (36): redelivers a message to the group later. Apache's broker ignores `failure`. A request
   * that a rate refuses is repeated until its timeout has passed.
   */
  async consumerSendMessageBack(
    address: string,
    group: string,
    message: Pick<MessageExt, 'commitLogOffset' | 'topic' | 'brokerName'> & { readonly msgId?: string },
    retry: {
      delayLevel: number
      delayMs?: number | undefined
      maxReconsumeTimes: number | undefined
      failure?: string | undefined
      storeId?: string | undefined
      copyId?: string
      retryAge?: number | undefined
    },
    options: WaitOptions
  ): Promise<void> {
    const fields = {
      group,
      offset: message.commitLogOffset,
      originMsgId: message.msgId,
      originTopic: message.topic,
      unitMode: false,
      bname: message.brokerName,
      ...retry
    }
    const endMs = timers.now() + options.timeoutMs
    for (;;) {
      try {
        return void (await this.invoke(address, RequestCode.CONSUMER_SEND_MSG_BACK, fields, options))
      } catch (error) {
        if (!isOverRate(error) || timers.now() >= endMs) throw error
      }
    }
  }

  /** END_TRANSACTION (37), oneway. `remark` says why the local transaction, or its check, failed. */
  endTransaction(address: string, header: EndTransactionHeader, remark: string | undefined): void {
    this.#remoting.invokeOneway(address, { code: RequestCode.END_TRANSACTION, extFields: { ...header }, remark })
  }

  /** RECALL_MESSAGE (370): cancels a delayed message, and returns its unique id. */
  async recallMessage(
    address: string,
    header: { producerGroup: string; topic: string; recallHandle: string; bname: string },
    options: WaitOptions
  ): Promise<string> {
    const { extFields } = await this.invoke(address, RequestCode.RECALL_MESSAGE, header, options)
    const { msgId } = extFields
    if (msgId === undefined) {
      throw new ProtocolError(`${address} responded to request ${RequestCode.RECALL_MESSAGE} without a msgId`)
    }
    return msgId
  }

  /** As {@link invoke}, but retries briefly while the broker is unavailable: a new master refuses changes until a slave has joined. */
  async invokeWhenAvailable(...request: Parameters<BrokerApi['invoke']>): Promise<RemotingCommand> {
    for (let retries = 0; ; retries++) {
      try {
        return await this.invoke(...request)
      } catch (error) {
        const isUnavailable = error instanceof BrokerError && error.responseCode === ResponseCode.SERVICE_NOT_AVAILABLE
        if (!isUnavailable || retries === UNAVAILABLE_RETRIES) throw error
      }
      await pause(UNAVAILABLE_PAUSE_MS)
    }
  }

  /** Sends any request. @throws BrokerError for any unsuccessful response */
  async invoke(
    address: string,
    code: number,
    extFields: ExtFields,
    options: WaitOptions,
    body?: Buffer
  ): Promise<RemotingCommand> {
    const request = body === undefined ? { code, extFields } : { code, extFields, body }
    const response = await this.#remoting.invoke(address, request, options)
    if (response.code !== ResponseCode.SUCCESS) {
      throw new BrokerError(response.code, response.remark, address, code, response.extFields)
    }
    return response
  }
}

function queueFields(mq: MessageQueue): { topic: string; queueId: number; bname: string } {
  return { topic: mq.topic, queueId: mq.queueId, bname: mq.brokerName }
}

function offsetOf({ extFields: { offset } }: RemotingCommand, address: string, code: number): Long {
  if (offset !== undefined && /^-?\d+$/.test(offset)) return Long.fromString(offset)
  throw new ProtocolError(`${address} responded to request ${code} without an offset`)
}
