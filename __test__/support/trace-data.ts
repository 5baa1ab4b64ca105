/** Reads the trace messages of producers, as Apache's `TraceDataEncoder#decoderFromTraceDataString` does. */
import { MessageType } from '../../ts/message/message-type.js'
import type { EndTransactionTraceContext, PubTraceContext } from '../../ts/trace/trace-context.js'

const MESSAGE_TYPES = Object.values(MessageType)

/**
 * Types other than `Pub` and `EndTransaction` are skipped. The text `null` of tags, keys and ids is read as undefined.
 */
export function decodeTraceData(traceData: string): (PubTraceContext | EndTransactionTraceContext)[] {
  const contexts: (PubTraceContext | EndTransactionTraceContext)[] = []
  for (const record of traceData.split('\u0002')) {
    const fields = record.split('\u0001')
    if (fields[0] === 'Pub') contexts.push(readPub(fields))
    else if (fields[0] === 'EndTransaction') contexts.push(readEndTransaction(fields))
  }
  return contexts
}

function readHead(fields: readonly string[], typeAt: number) {
  const [, , regionId, groupName, topic, msgId, tags, keys, storeHost] = fields as string[]
  return {
    timeStamp: Number(fields[1]),
    regionId: regionId!,
    groupName: groupName!,
    topic: topic!,
    msgId: msgId!,
    tags: orNull(tags),
    keys: orNull(keys),
    storeHost: storeHost!,
    msgType: MESSAGE_TYPES[Number(fields[typeAt])]!
  }
}

function readPub(fields: readonly string[]): PubTraceContext {
  const head = readHead(fields, 11)
  // Old clients send no offsetMsgId; those before 5.x add a client host at the end.
  const hasOffsetMsgId = fields.length > 13
  return {
    traceType: 'Pub',
    ...head,
    bodyLength: Number(fields[9]),
    costTime: Number(fields[10]),
    offsetMsgId: hasOffsetMsgId ? orNull(fields[12]) : undefined,
    success: fields[hasOffsetMsgId ? 13 : 12] === 'true'
  }
}

function readEndTransaction(fields: readonly string[]): EndTransactionTraceContext {
  return {
    traceType: 'EndTransaction',
    ...readHead(fields, 9),
    transactionId: orNull(fields[10]),
    transactionState: fields[11] as EndTransactionTraceContext['transactionState'],
    fromTransactionCheck: fields[12] === 'true'
  }
}

function orNull(text: string | undefined): string | undefined {
  return text === 'null' ? undefined : text
}
