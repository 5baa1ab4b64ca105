import Long from 'long'
import { causeOf } from '../../../causes.js'
import { ProtocolError, shortened } from '../../../errors.js'
import { MessageQueue } from '../../../message/message-queue.js'
import { RequestCode, ResponseCode } from '../../../remoting/request-code.js'
import type { RemotingCommand, Sent } from '../../../remoting/types.js'
import type { TransferOutcome } from '../flow/window.js'

/** Whether a stored message met the broker's durability settings (`client/producer/SendStatus.java`). */
export const SendStatus = {
  /** Stored, and flushed and replicated as the broker's settings require. */
  SEND_OK: 'SEND_OK',
  /** Stored, but not flushed to disk in time. */
  FLUSH_DISK_TIMEOUT: 'FLUSH_DISK_TIMEOUT',
  /** Stored, but not replicated in time. */
  FLUSH_SLAVE_TIMEOUT: 'FLUSH_SLAVE_TIMEOUT',
  /** Stored, but no slave was available. */
  SLAVE_NOT_AVAILABLE: 'SLAVE_NOT_AVAILABLE'
} as const
/** One of {@link SendStatus}. */
export type SendStatus = (typeof SendStatus)[keyof typeof SendStatus]

/** Maps the response codes that mean the message was stored (`impl/MQClientAPIImpl.java#processSendResponse`). */
export function sendStatusOf(code: number): SendStatus | undefined {
  switch (code) {
    case ResponseCode.SUCCESS:
      return SendStatus.SEND_OK
    case ResponseCode.FLUSH_DISK_TIMEOUT:
      return SendStatus.FLUSH_DISK_TIMEOUT
    case ResponseCode.FLUSH_SLAVE_TIMEOUT:
      return SendStatus.FLUSH_SLAVE_TIMEOUT
    case ResponseCode.SLAVE_NOT_AVAILABLE:
      return SendStatus.SLAVE_NOT_AVAILABLE
    default:
      return undefined
  }
}

/** The result of a send (`client/producer/SendResult.java`). */
export interface SendResult {
  /** `SEND_OK`, or the durability requirement that was not met. */
  readonly sendStatus: SendStatus
  /** The unique id that this client assigned. For a batch, the ids of all messages, separated by commas. */
  readonly msgId: string
  /** Encodes the broker's address and the commit log offset. For a batch, one per message, separated by commas. */
  readonly offsetMsgId: string
  /** The queue that stored the message. */
  readonly messageQueue: MessageQueue
  /** The offset in the queue. For a batch, the offset of the first message. */
  readonly queueOffset: Long
  /** The transaction id from the broker's response. Apache's broker returns the `msgId`. */
  readonly transactionId: string
  /** For a timer message: the handle to pass to `recallMessage()`. */
  readonly recallHandle: string | undefined
  /** The region of the broker. */
  readonly regionId: string
  /** Whether the broker has message trace enabled. */
  readonly traceOn: boolean
  /**
   * For a message with a `deduplicationId`: whether an earlier send has stored it. The ids and the position then
   * belong to that first copy. For a batch, whether that holds for all its messages.
   */
  readonly duplicate?: boolean
}

/** The region of a broker that reports none (`MixAll#DEFAULT_TRACE_REGION_ID`). */
const DEFAULT_REGION = 'DefaultRegion'

/** The result for the short form of a response. `mq` is where the send went. */
export function resultOf(sent: Sent, mq: MessageQueue, msgId: string, uniqueId: string): SendResult {
  const { code, queueId } = sent
  return {
    sendStatus: code === ResponseCode.SUCCESS ? SendStatus.SEND_OK : sendStatusOf(code)!,
    msgId,
    offsetMsgId: sent.offsetMsgId,
    messageQueue: mq.queueId === queueId ? mq : new MessageQueue(mq.topic, mq.brokerName, queueId),
    queueOffset: new Long(sent.queueOffsetLow, sent.queueOffsetHigh),
    transactionId: uniqueId,
    recallHandle: sent.recallHandle,
    regionId: sent.regionId ?? DEFAULT_REGION,
    traceOn: sent.traceOn
  }
}

/** The result of a send with a deduplication id always says whether it was a duplicate. */
export function noteChecked(result: { duplicate?: boolean }): void {
  result.duplicate ??= false
}

/** What a response means for its connection's window. */
export function outcomeOf({ code, remark = '', extFields: fields }: RemotingCommand): TransferOutcome {
  if (sendStatusOf(code) !== undefined) return 'stored'
  const cause = causeOf({ responseCode: code, requestCode: RequestCode.SEND_MESSAGE_V2, remark, fields })
  return cause === 'overloaded' ? cause : 'refused'
}

/**
 * Parses a send response (`impl/MQClientAPIImpl.java#processSendResponse`).
 *
 * @param mq where it was sent
 * @param sentId the id that the client gave it
 * @returns an error if the response lacks the message's position
 */
export function readSendResult(
  fields: RemotingCommand['extFields'],
  sendStatus: SendStatus,
  mq: MessageQueue,
  sentId: string
): SendResult | ProtocolError {
  const { msgId, queueId, queueOffset, transactionId, recallHandle, batchUniqId, MSG_REGION, TRACE_ON } = fields
  if (msgId === undefined || !isWhole(queueId) || !isWhole(queueOffset)) {
    const what = `queueId ${queueId}, queueOffset ${queueOffset}, msgId ${msgId}`
    return new ProtocolError(`broker ${mq.brokerName} returned an invalid send response: ${what}`)
  }
  const result = {
    sendStatus,
    msgId: batchUniqId ?? sentId,
    offsetMsgId: msgId,
    messageQueue: new MessageQueue(mq.topic, mq.brokerName, Number(queueId)),
    queueOffset: Long.fromString(queueOffset),
    transactionId: transactionId ?? '',
    recallHandle,
    regionId: MSG_REGION === undefined || MSG_REGION === '' ? DEFAULT_REGION : MSG_REGION,
    traceOn: TRACE_ON !== 'false'
  }
  const { positions } = fields
  return positions === undefined ? result : withPositions(result, positions)
}

/**
 * Where one message of a send is stored. `firstId` is the `msgId` of its first copy, if an earlier send has stored
 * that.
 */
type Position = readonly [queueId: number, queueOffset: string, firstId?: string]

/** The positions of a result's messages, if they are not consecutive because one was a duplicate. */
const positionsByResult = new WeakMap<SendResult, readonly Position[]>()

function withPositions(result: SendResult, text: string): SendResult | ProtocolError {
  const positions = parsePositions(text)
  if (positions?.length !== result.offsetMsgId.split(',').length) {
    return new ProtocolError(`broker ${result.messageQueue.brokerName} returned invalid positions: ${shortened(text)}`)
  }
  const ids = result.msgId === '' ? [] : result.msgId.split(',')
  const msgId = ids.map((id, index) => positions[index]?.[2] || id).join(',')
  const described = { ...result, msgId, duplicate: positions.every(([, , firstId]) => firstId !== undefined) }
  positionsByResult.set(described, positions)
  return described
}

function parsePositions(text: string): readonly Position[] | undefined {
  try {
    const parsed: unknown = JSON.parse(text)
    return Array.isArray(parsed) && parsed.every(isPosition) ? parsed : undefined
  } catch {
    // The caller reports it.
    return undefined
  }
}

function isWhole(text: string | undefined): text is string {
  return text !== undefined && /^-?\d{1,19}$/.test(text)
}

function isPosition(each: unknown): boolean {
  return Array.isArray(each) && Number.isInteger(each[0]) && typeof each[1] === 'string' && isWhole(each[1])
}

/** The ids of a batch's response. They usually have one length, and then cutting is faster than searching. */
export function splitIds(ids: string, count: number): string[] {
  const step = ids.indexOf(',') + 1
  if (step * count !== ids.length + 1) return ids.split(',')
  const parts = []
  for (let at = 0; at < ids.length; at += step) parts.push(ids.slice(at, at + step - 1))
  return parts
}

/** One message's part of a batch's result. Batches have no recall handle. */
export function partOf(
  result: SendResult,
  index: number,
  msgId: string,
  offsetMsgId: string,
  transactionId = result.transactionId
): SendResult {
  const part = consecutivePart(result, index, msgId, offsetMsgId, transactionId)
  if (result.duplicate === undefined) return part
  const position = positionsByResult.get(result)?.[index]
  if (position === undefined) return Object.assign(part, { duplicate: false })
  const [queueId, queueOffset, firstId] = position
  const { topic, brokerName } = result.messageQueue
  return {
    ...part,
    msgId: firstId || msgId,
    messageQueue: new MessageQueue(topic, brokerName, queueId),
    queueOffset: Long.fromString(queueOffset),
    duplicate: firstId !== undefined
  }
}

function consecutivePart(
  result: SendResult,
  index: number,
  msgId: string,
  offsetMsgId: string,
  transactionId: string
): SendResult {
  return {
    sendStatus: result.sendStatus,
    msgId,
    offsetMsgId,
    messageQueue: result.messageQueue,
    queueOffset: plus(result.queueOffset, index),
    transactionId,
    recallHandle: undefined,
    regionId: result.regionId,
    traceOn: result.traceOn
  }
}

/** `offset + index`, computed per message: only the carry into the high half, without the overhead of `Long#add`. */
function plus(offset: Long, index: number): Long {
  const low = (offset.low >>> 0) + index
  return new Long(low | 0, low > 0xffffffff ? offset.high + 1 : offset.high)
}
