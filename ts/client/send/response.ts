import Long from 'long'
import { causeOf } from '../../causes.js'
import { BrokerError, ProtocolError, type RocketMQError, shortened } from '../../errors.js'
import { MessageQueue } from '../../message/message-queue.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { sendCodeOf } from '../../remoting/send-header.js'
import type { RemotingCommand, Sent } from '../../remoting/types.js'
import type { SendContent } from './content.js'
import { noDeduplicationError } from './failure.js'
import { type Outcome, outcomeOfError } from './outcome.js'
import { type SendResult, SendStatus, sendStatusOf } from './result.js'
import type { TransferOutcome } from './window.js'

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

/** The error for a response that refuses a send, and whether no other attempt could succeed. */
export function readRefusal(
  { code, remark, extFields }: RemotingCommand,
  content: SendContent,
  brokerName: string,
  address: string | undefined
): { error: RocketMQError; outcome: Outcome; isFinal: boolean } {
  if (content.deduplicationIds !== undefined && code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) {
    return { error: noDeduplicationError(brokerName, content.topic), outcome: 'refused', isFinal: true }
  }
  const error = new BrokerError(code, remark, address ?? brokerName, sendCodeOf(content), extFields)
  // The master has stored it, but its replicas have not confirmed that.
  const outcome = extFields['msgId'] === undefined ? outcomeOfError(error) : 'stored'
  return { error, outcome, isFinal: false }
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
