import type { MessageQueue } from '../message/message-queue.js'
import { encodeQueueTable } from '../route/queue-table.js'
import type { ConsumeType, SubscriptionData } from './heartbeat.js'

/** An offset of a queue. */
export interface QueueOffset {
  readonly mq: MessageQueue
  readonly offset: number
}

/** What a consumer holds of a queue (`remoting/protocol/body/ProcessQueueInfo.java`); the misspelling is Java's. */
export interface ProcessQueueInfo {
  readonly commitOffset: number
  readonly cachedMsgMinOffset: number
  readonly cachedMsgMaxOffset: number
  readonly cachedMsgCount: number
  readonly cachedMsgSizeInMiB: number
  readonly transactionMsgMinOffset: number
  readonly transactionMsgMaxOffset: number
  readonly transactionMsgCount: number
  readonly locked: boolean
  readonly tryUnlockTimes: number
  readonly lastLockTimestamp: number
  readonly droped: boolean
  readonly lastPullTimestamp: number
  readonly lastConsumeTimestamp: number
}

/**
 * A consumer's statistics for a topic (`remoting/protocol/body/ConsumeStatus.java`), in milliseconds and messages per
 * second.
 */
export interface ConsumeStatus {
  readonly pullRT: number
  readonly pullTPS: number
  readonly consumeRT: number
  readonly consumeOKTPS: number
  readonly consumeFailedTPS: number
  /** In the last hour. */
  readonly consumeFailedMsgs: number
}

/** Properties of a POP member whose listener calls have outlasted their invisible time: their number, and the milliseconds of the longest. */
export const SLOW_CALLS_PROPERTY = 'PROP_SLOW_CALLS'
export const LONGEST_CALL_PROPERTY = 'PROP_LONGEST_CALL_MS'

/** The property of a member that divides a topic only among those that subscribe to it. */
export const DIVIDES_BY_TOPIC_PROPERTY = 'PROP_DIVIDES_BY_TOPIC'

/** The runtime state that a consumer reports (`remoting/protocol/body/ConsumerRunningInfo.java`). */
export interface ConsumerRunningInfo {
  /** Its options as strings; the instance adds more. */
  readonly properties: Readonly<Record<string, string>>
  readonly consumeType: ConsumeType
  readonly consumeOrderly: boolean
  /** The maximum number of concurrent listener calls. */
  readonly threadPoolCoreSize: number
  readonly startTimestampMs: number
  readonly subscriptions: readonly SubscriptionData[]
  readonly queues: readonly (readonly [MessageQueue, ProcessQueueInfo])[]
  /** By topic. */
  readonly status: Readonly<Record<string, ConsumeStatus>>
}

/** The results in the order of Java's enum. */
export const CM_RESULTS = [
  'CR_SUCCESS',
  'CR_LATER',
  'CR_ROLLBACK',
  'CR_COMMIT',
  'CR_THROW_EXCEPTION',
  'CR_RETURN_NULL'
] as const

/**
 * The result of consuming a message directly at a broker's request (`remoting/protocol/body/CMResult.java`).
 *
 * @group Supporting types, not for direct use
 */
export type CMResult = (typeof CM_RESULTS)[number]

/** `remoting/protocol/body/ConsumeMessageDirectlyResult.java` */
export interface ConsumeMessageDirectlyResult {
  readonly order: boolean
  readonly autoCommit: boolean
  readonly consumeResult: CMResult
  readonly remark?: string
  /** Milliseconds. */
  readonly spentTimeMills: number
}

/**
 * The body of the response to 307 (`impl/factory/MQClientInstance.java#consumerRunningInfo`).
 *
 * @param jstack the substitute for Java's thread dump, if requested
 */
export function encodeConsumerRunningInfo(
  info: ConsumerRunningInfo,
  nameServers: readonly string[],
  clientVersion: string,
  jstack: string | undefined
): Buffer {
  const properties = {
    ...info.properties,
    PROP_CLIENT_VERSION: clientVersion,
    PROP_CONSUME_TYPE: info.consumeType,
    PROP_CONSUMEORDERLY: String(info.consumeOrderly),
    PROP_CONSUMER_START_TIMESTAMP: String(info.startTimestampMs),
    [DIVIDES_BY_TOPIC_PROPERTY]: 'true',
    PROP_NAMESERVER_ADDR: nameServers.map(address => `${address};`).join(''),
    PROP_THREADPOOL_CORE_SIZE: String(info.threadPoolCoreSize)
  }
  const parts = [
    ...(jstack === undefined ? [] : [`"jstack":${JSON.stringify(jstack)}`]),
    '"mqPopTable":{}',
    `"mqTable":${encodeQueueTable(info.queues)}`,
    `"properties":${JSON.stringify(properties)}`,
    `"statusTable":${JSON.stringify(info.status)}`,
    `"subscriptionSet":${JSON.stringify(info.subscriptions)}`,
    '"userConsumerInfo":{}'
  ]
  return Buffer.from(`{${parts.join(',')}}`)
}
