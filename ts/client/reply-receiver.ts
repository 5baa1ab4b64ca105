import { NO_LONGER_WAITS } from '../causes.js'
import { ProtocolError } from '../errors.js'
import type { MessageExt } from '../message/message-ext.js'
import { MessageConst } from '../message/properties.js'
import { decodeRecord, encodeRecord } from '../message/record.js'
import { COMPRESSION_FLAGS, MessageSysFlag, isReadable } from '../message/sys-flag.js'
import { viewFirst, viewRecord } from '../message/view-record.js'
import { ResponseCode } from '../remoting/request-code.js'
import type { RemotingCommand, RemotingResponse } from '../remoting/types.js'

/** A property of a reply that only asks whether its request still waits. The request does not get it. */
export const ONLY_IF_AWAITED = '__ONLY_IF_AWAITED'

/** A request that waits for its reply. */
export interface ReplyWaiter {
  onReply(reply: MessageExt): void
}

/**
 * PUSH_REPLY_MESSAGE_TO_CLIENT (326): gives the reply to the request that waits for it
 * (`impl/ClientRemotingProcessor.java#receiveReplyMessage`). A reply with no waiting request is dropped, but still
 * acknowledged, unless it is {@link ONLY_IF_AWAITED}.
 *
 * @param waiting requests by correlation id
 * @throws ProtocolError when the request holds no message; the replier gets the error
 */
export function receiveReply(waiting: ReadonlyMap<string, ReplyWaiter>, request: RemotingCommand): RemotingResponse {
  const reply = viewReply(request)
  const waiter = waiting.get(reply.getProperty(MessageConst.CORRELATION_ID) ?? '')
  if (reply.getProperty(ONLY_IF_AWAITED) === undefined) waiter?.onReply(reply)
  else if (waiter === undefined) return { code: ResponseCode.SYSTEM_ERROR, remark: NO_LONGER_WAITS }
  return { code: 0 }
}

/** The addon has made a record of the request, or its remark says why not (`crates/node/src/replies.rs`). */
function viewReply({ extFields, remark, body: record }: RemotingCommand): MessageExt {
  if (record.length === 0) throw new ProtocolError(remark ?? 'a reply holds no message')
  const from = { brokerName: extFields['bname'] ?? '' }
  const plain = viewFirst(record, from)
  if (isReadable(plain)) return plain
  try {
    return viewRecord(record, from)
  } catch (error) {
    // Go's client marks a large reply as compressed, names no algorithm, and sends the plain body. Java takes it as it
    // is.
    if ((plain.sysFlag & COMPRESSION_FLAGS) !== MessageSysFlag.COMPRESSED) throw error
    return viewRecord(encodeRecord({ ...decodeRecord(record), sysFlag: plain.sysFlag & ~COMPRESSION_FLAGS }), from)
  }
}
