import { MessageType } from '../message/message-type.js'
import { KEY_SEPARATOR } from '../message/properties.js'
import type {
  EndTransactionTraceContext,
  PubTraceContext,
  SubAfterTraceContext,
  SubBeforeTraceContext,
  TraceContext,
  TracedMessage
} from './trace-context.js'

/**
 * The text form of trace records (`client/trace/TraceDataEncoder.java`): U+0001 separates fields, and U+0002 ends each
 * record. A message type is its index in `MessageType`.
 *
 * @packageDocumentation
 */

/** What Java prints for null. */
const NULL = 'null'
const MESSAGE_TYPES = Object.values(MessageType)

/** A record as text, and the lookup keys of the trace message (`client/trace/TraceTransferBean.java`). */
export interface TraceTransferBean {
  readonly transData: string
  readonly transKey: readonly string[]
}

/** `#encoderFromContextBean`. Uses concatenation, because it runs for every traced message. */
export function encodeTraceContext(context: TraceContext): TraceTransferBean {
  if (context.traceType === 'SubBefore') return encodeMessages(context.messages, each => subBefore(context, each))
  if (context.traceType === 'SubAfter') return encodeMessages(context.messages, each => subAfter(context, each))
  const { traceType, timeStamp, regionId, groupName, topic, msgId, keys, storeHost } = context
  const transData =
    `${traceType}\u0001${timeStamp}\u0001${regionId}\u0001${groupName}\u0001${topic}\u0001${msgId}\u0001` +
    `${context.tags ?? NULL}\u0001${keys ?? NULL}\u0001${storeHost}\u0001` +
    (context.traceType === 'Pub' ? pubFields(context) : endTransactionFields(context))
  return { transData, transKey: [msgId, ...keysOf(keys)] }
}

/** Consumer traces have one record per message. */
function encodeMessages(
  messages: readonly TracedMessage[],
  encode: (message: TracedMessage) => string
): TraceTransferBean {
  return {
    transData: messages.map(encode).join(''),
    transKey: messages.flatMap(({ msgId, keys }) => [msgId, ...keysOf(keys)])
  }
}

function subBefore(context: SubBeforeTraceContext, { msgId, retryTimes, keys }: TracedMessage): string {
  const { timeStamp, regionId, groupName, requestId } = context
  return (
    `SubBefore\u0001${timeStamp}\u0001${regionId ?? NULL}\u0001${groupName}\u0001${requestId}\u0001` +
    `${msgId}\u0001${retryTimes}\u0001${keys ?? NULL}\u0002`
  )
}

function subAfter(context: SubAfterTraceContext, { msgId, keys }: TracedMessage): string {
  const { timeStamp, groupName, requestId, costTime, success, contextCode, accessChannel } = context
  return (
    `SubAfter\u0001${requestId}\u0001${msgId}\u0001${costTime}\u0001${success}\u0001${keys ?? NULL}\u0001` +
    `${contextCode}\u0001${accessChannel === 'CLOUD' ? '' : `${timeStamp}\u0001${groupName}`}\u0002`
  )
}

function pubFields({ bodyLength, costTime, msgType, offsetMsgId, success }: PubTraceContext): string {
  const ordinal = MESSAGE_TYPES.indexOf(msgType)
  return `${bodyLength}\u0001${costTime}\u0001${ordinal}\u0001${offsetMsgId ?? NULL}\u0001${success}\u0002`
}

function endTransactionFields(context: EndTransactionTraceContext): string {
  const { msgType, transactionId, transactionState, fromTransactionCheck } = context
  const ordinal = MESSAGE_TYPES.indexOf(msgType)
  return `${ordinal}\u0001${transactionId ?? NULL}\u0001${transactionState}\u0001${fromTransactionCheck}\u0002`
}

function keysOf(keys: string | undefined): string[] {
  return keys === undefined ? [] : keys.split(KEY_SEPARATOR).filter(key => key !== '')
}
