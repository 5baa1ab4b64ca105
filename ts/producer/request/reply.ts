import { ClientErrorCode, InvalidArgumentError } from '../../errors.js'
import { Message, withProperties } from '../../message/message.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageConst, REPLY_MESSAGE_FLAG } from '../../message/properties.js'

/**
 * Creates the reply to a request. Any producer can send it (`client/utils/MessageUtil.java#createReplyMessage`).
 *
 * ```ts
 * consumer.eachMessage(async request => {
 *   await producer.send(createReplyMessage(request, 'pong'))
 * })
 * ```
 *
 * @param request the received message
 * @throws InvalidArgumentError (10007) if the request lacks the `CLUSTER` property, which the broker adds
 */
export function createReplyMessage(request: Message | MessageExt, body: string | Uint8Array): Message {
  const cluster = request?.getProperty(MessageConst.CLUSTER)
  if (cluster === undefined) {
    throw new InvalidArgumentError(
      `cannot create a reply: ${request === undefined ? 'the request is missing' : 'the message has no property CLUSTER'}`,
      { clientErrorCode: ClientErrorCode.CREATE_REPLY_MESSAGE_EXCEPTION }
    )
  }
  const { CORRELATION_ID, MESSAGE_REPLY_TO_CLIENT, MESSAGE_TTL, MESSAGE_TYPE } = MessageConst
  return withProperties(new Message({ topic: `${cluster}_REPLY_TOPIC`, body }), {
    [MESSAGE_TYPE]: REPLY_MESSAGE_FLAG,
    [CORRELATION_ID]: request.getProperty(CORRELATION_ID),
    [MESSAGE_REPLY_TO_CLIENT]: request.getProperty(MESSAGE_REPLY_TO_CLIENT),
    [MESSAGE_TTL]: request.getProperty(MESSAGE_TTL)
  })
}

/** Returns the id of the client that is waiting for the reply, or `undefined` if the message is not a request. */
export function getReplyToClient(request: Message | MessageExt): string | undefined {
  return request.getProperty(MessageConst.MESSAGE_REPLY_TO_CLIENT)
}
