import type { MessageType } from '../message/message-type.js'

/**
 * Records of message trace (`client/trace/TraceContext.java` and the `TraceBean`s in it, together). `undefined` stands
 * for Java's null, which is written as the text `null`.
 */
export type TraceContext = PubTraceContext | EndTransactionTraceContext | SubBeforeTraceContext | SubAfterTraceContext

/** The common fields of producer records. */
interface TraceRecord {
  /** The start time, in epoch milliseconds. */
  readonly timeStamp: number
  /** The broker's region. */
  readonly regionId: string
  readonly groupName: string
  readonly topic: string
  /** The unique id; for a batch those of all messages, separated by commas. */
  readonly msgId: string
  readonly tags: string | undefined
  /** Separated by spaces. */
  readonly keys: string | undefined
  /** `host:port` of the broker. */
  readonly storeHost: string
  readonly msgType: MessageType
}

/** A message was sent. */
export interface PubTraceContext extends TraceRecord {
  readonly traceType: 'Pub'
  /** Bytes of the body as it was sent. */
  readonly bodyLength: number
  /** How long it took, in milliseconds. */
  readonly costTime: number
  /** The id that the broker assigned; undefined in records of old clients. */
  readonly offsetMsgId: string | undefined
  /** Whether the status was SEND_OK. */
  readonly success: boolean
}

/** A transaction was ended. */
export interface EndTransactionTraceContext extends TraceRecord {
  readonly traceType: 'EndTransaction'
  readonly transactionId: string | undefined
  readonly transactionState: 'COMMIT_MESSAGE' | 'ROLLBACK_MESSAGE' | 'UNKNOW'
  /** Whether it responded to a transaction check. */
  readonly fromTransactionCheck: boolean
}

/** The fields shared by both records of a listener call. */
interface SubTraceRecord {
  /** The creation time, in epoch milliseconds. */
  readonly timeStamp: number
  readonly regionId: string | undefined
  readonly groupName: string
  readonly topic: string
  /** Unique to a call, and the same in its before and after records. */
  readonly requestId: string
  readonly messages: readonly TracedMessage[]
}

/** A message that a listener gets. */
export interface TracedMessage {
  readonly msgId: string
  /** Separated by spaces. */
  readonly keys: string | undefined
  /** The number of earlier deliveries. */
  readonly retryTimes: number
}

/** A listener is about to get messages. */
export interface SubBeforeTraceContext extends SubTraceRecord {
  readonly traceType: 'SubBefore'
}

/** A call of a listener has ended. */
export interface SubAfterTraceContext extends SubTraceRecord {
  readonly traceType: 'SubAfter'
  /** How long a message took on average, in whole milliseconds. */
  readonly costTime: number
  readonly success: boolean
  /** The call's outcome, as an index into {@link CONSUME_RETURN_TYPES}. */
  readonly contextCode: number
  readonly accessChannel: 'LOCAL' | 'CLOUD'
}

/** `client/consumer/listener/ConsumeReturnType.java` */
export const CONSUME_RETURN_TYPES = ['SUCCESS', 'TIME_OUT', 'EXCEPTION', 'RETURNNULL', 'FAILED'] as const

/** The default trace topic (`common/topic/TopicValidator.java`). */
export const RMQ_SYS_TRACE_TOPIC = 'RMQ_SYS_TRACE_TOPIC'
/** The prefix of regional trace topics (`client/trace/TraceConstants.java`). */
export const TRACE_TOPIC_PREFIX = 'rmq_sys_TRACE_DATA_'
/** The group prefix of trace producers (`client/trace/TraceConstants.java#GROUP_NAME_PREFIX`). */
export const TRACE_GROUP_PREFIX = '_INNER_TRACE_PRODUCER'
