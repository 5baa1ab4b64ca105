import type Long from 'long'
import type { RocketMQError } from '../errors.js'
import type { SentProperties } from '../message/sent-properties.js'
import type { SendKind } from './request-code.js'
import type { RPCHook } from './rpc-hook.js'
import type { SessionCredentials } from './session-credentials.js'
import type { TlsSettings } from './tls-settings.js'

/** A decoded remoting frame. Header values are strings, as on the wire. */
export interface RemotingCommand {
  /** Request or response code (`RequestCode`, `ResponseCode`). */
  readonly code: number
  /** Ordinal of the sender's version (`MQVersion`), 0 when unknown. */
  readonly version: number
  /** Free text, usually an error message. */
  readonly remark: string | undefined
  /** Header fields by their names on the wire. */
  readonly extFields: Readonly<Record<string, string>>
  /** Empty when the frame has none. Owns its memory. */
  readonly body: Buffer
}

/** A request header value. `undefined` is omitted; other values are converted to strings. */
export type ExtField = string | number | bigint | boolean | Long | undefined

/** A request to be sent. */
export interface RemotingRequest {
  readonly code: number
  /** Free text; for END_TRANSACTION why the local transaction failed. */
  readonly remark?: string | undefined
  readonly extFields?: Readonly<Record<string, ExtField>>
  readonly body?: Uint8Array
}

/** A response to a request from the broker. */
export interface RemotingResponse {
  readonly code: number
  readonly remark?: string
  readonly extFields?: Readonly<Record<string, ExtField>>
  readonly body?: Uint8Array
}

/** The timeout and signal of one call. */
export interface InvokeOptions {
  /** Milliseconds from now until the call fails with `RMQ_TIMEOUT`, connecting included. */
  readonly timeoutMs: number
  /** Ends the wait with `RMQ_ABORTED`; the broker may still act on the request. */
  readonly signal?: AbortSignal | undefined
}

/** A pull. */
export interface PullRequest {
  readonly address: string
  readonly extFields: Readonly<Record<string, ExtField>>
  /** Messages with other tags are dropped; undefined keeps all. */
  readonly tags?: readonly string[] | undefined
  readonly timeoutMs: number
}

/** Receives the outcome of a pull: any number of parts, and then one call of `onPulled` or `onFailed`. */
export interface PullListener {
  /** All but the last response of a streaming pull. */
  onPart?(batch: PulledBatch): void
  /** An error response comes as an empty batch with its code. */
  onPulled(batch: PulledBatch): void
  onFailed(error: Error): void
}

/** The parts of a send request's header that stay the same from message to message (SendMessageRequestHeaderV2). */
export interface SendTemplateFields extends SendKind {
  readonly producerGroup: string
  readonly topic: string
  readonly defaultTopic: string
  readonly defaultTopicQueueNums: number
  readonly queueId: number
  readonly brokerName: string
  readonly unitMode: boolean
  readonly maxReconsumeTimes?: number
}

/** A header registered with `RemotingClient.sendTemplate()`; only meaningful to the client that returned it. */
export type SendTemplate = number & { readonly __sendTemplate: unique symbol }

/** The parts of a send request that change from message to message. */
export interface SendFields {
  /** Bits of the system flag: compression and its type, transaction type. */
  readonly sysFlag: number
  /** The user's flag. */
  readonly flag: number
  readonly bornTimestampMs: number
  /** Encoded properties: `name 0x01 value 0x02` repeated. */
  readonly properties: string | SentProperties
  readonly body: Uint8Array
  readonly reconsumeTimes: number
  /** Set if an earlier attempt may have arrived: how long before this one arrives at most, in milliseconds. */
  readonly retryAgeMs?: number | undefined
  /** What all requests for one retry or dead letter have in common, so that the broker stores it once. */
  readonly copyId?: string | undefined
  /** Above 0. After a quota has refused a send, the broker refuses those on the connection that have the same number. */
  readonly series?: number | undefined
}

/** Called exactly once, by one of its three methods, when a send has ended. Implemented by the producer, once per send. */
export interface SendWaiter {
  /** The code of a request that is not a send. */
  readonly requestCode?: number
  /**
   * The broker stored the message: response code 0, or 10, 11, 12 (stored, yet not flushed or replicated in time).
   * `queueOffset` comes as two signed 32-bit halves; `regionId` is undefined for the default region.
   */
  onSent(
    code: number,
    queueId: number,
    queueOffsetLow: number,
    queueOffsetHigh: number,
    offsetMsgId: string,
    traceOn: boolean,
    regionId: string | undefined,
    recallHandle?: string
  ): void
  /**
   * Any other response: an error code, or a success with header fields beyond those of `onSent`, or with a transaction
   * id that is not the unique id that was sent.
   */
  onResponse(response: RemotingCommand): void
  /** No response: the connection failed or was lost, or the request timed out. */
  onFailed(error: RocketMQError): void
}

/** The response to a pull, decoded off the main thread. */
export interface PulledBatch {
  /** Response code: 0 found, 19 not found, 20 retry immediately, 21 offset moved; others are errors, see `remark`. */
  readonly code: number
  readonly remark: string | undefined
  readonly nextBeginOffset: Long
  readonly minOffset: Long
  readonly maxOffset: Long
  readonly suggestWhichBrokerId: number
  /** Added to each message's queue offset; 0 except for static topics. */
  readonly offsetDelta: Long
  /** With a reset from this package's broker: the generation that the queue is read under from now on; else 0. */
  readonly generation?: number
  /** Messages in `messages`, after the tag filter. */
  readonly messageCount: number
  /**
   * The concatenated stored records (Apache's layout; each begins with its own length as int32 BE). Bodies are
   * decompressed, except `unreadable` ones, and messages excluded by the tags are omitted. Walk it with
   * `start += buffer.readInt32BE(start)`.
   */
  readonly messages: Buffer
  /**
   * The messages whose body could not be decompressed, and whose sysFlag still has COMPRESSED: `queueOffset: cause`,
   * separated by `; `. Undefined if there are none.
   */
  readonly unreadable: string | undefined
}

/** The options of a RemotingClient. */
export interface RemotingClientOptions {
  /** @default 3000 */
  readonly connectTimeoutMs?: number
  /** Header encoding of requests; responses may use either. @default 'ROCKETMQ' */
  readonly serializeType?: 'JSON' | 'ROCKETMQ'
  /** Hooks that see every request and response. @default none */
  readonly rpcHooks?: readonly RPCHook[]
  /** Sent with every request, in the fields `nsd` and `ns` (`client/rpchook/NamespaceRpcHook.java`). @default none */
  readonly namespaceV2?: string | undefined
  /** Frames larger than this close their connection. @default 16777216 */
  readonly maxFrameBytes?: number
  /** The maximum total of requests in flight; further ones fail immediately with a retryable error. @default 65535 */
  readonly maxPendingRequests?: number
  /**
   * The maximum bytes queued for a socket; further requests fail immediately with a retryable error. @default 134217728
   */
  readonly maxPendingBytes?: number
  /** Connect with TLS. @default plain TCP */
  readonly tls?: TlsSettings | undefined
  /** Sign every request for this user. @default requests are not signed */
  readonly credentials?: SessionCredentials | undefined
}
