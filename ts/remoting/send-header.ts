import { bytesOfBody } from '../message/batch.js'
import type { MessageQueue } from '../message/message-queue.js'
import { RequestCode } from './request-code.js'
import type { RemotingRequest, SendFields, SendKind, SendTemplateFields } from './types.js'

/** The request code of a send. */
export function sendCodeOf({ batch, reply, deduplicationIds }: SendKind): number {
  if (deduplicationIds !== undefined) return RequestCode.SEND_MESSAGE_ONCE
  if (reply) return RequestCode.SEND_REPLY_MESSAGE_V2
  return batch ? RequestCode.SEND_BATCH_MESSAGE : RequestCode.SEND_MESSAGE_V2
}

/** What an entry of a batch has no room for. */
export interface UnusualFields {
  /** The number of failed attempts to consume it. @default 0 */
  readonly reconsumeTimes?: number | undefined
  /** After this many, the broker makes it a dead letter. @default the group's limit */
  readonly maxReconsumeTimes?: number | undefined
  /** Set if an earlier attempt may have arrived: how long before this one arrives at most, in milliseconds. */
  readonly retryAgeMs?: number | undefined
  /** What all requests for one retry or dead letter have in common, so that the broker stores it once. */
  readonly copyId?: string | undefined
}

/**
 * A send as a request of its own, for hooks to see or with unusual fields
 * (`remoting/protocol/header/SendMessageRequestHeaderV2.java`).
 */
export function sendRequest(
  template: SendTemplateFields,
  { topic, queueId }: Pick<MessageQueue, 'topic' | 'queueId'>,
  fields: SendFields,
  more: UnusualFields & { readonly series?: number | undefined; readonly producerId?: string | undefined }
): RemotingRequest {
  const extFields = {
    a: template.producerGroup,
    b: topic,
    c: template.defaultTopic,
    d: template.defaultTopicQueueNums,
    e: queueId,
    f: fields.sysFlag,
    g: fields.bornTimestampMs,
    h: fields.flag,
    i: String(fields.properties),
    j: more.reconsumeTimes ?? 0,
    k: template.unitMode,
    l: more.maxReconsumeTimes,
    m: fields.batch,
    n: template.brokerName,
    storeId: template.storeId,
    retryAge: more.retryAgeMs,
    copyId: more.copyId,
    series: more.series,
    producerId: more.producerId
  }
  return { code: sendCodeOf(fields), extFields, body: bytesOfBody(fields) }
}
