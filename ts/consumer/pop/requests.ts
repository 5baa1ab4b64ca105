import { isPopReadAsPull } from '../../causes.js'
import type { ClientInstance } from '../../client/client-instance.js'
import type { SubscriptionData } from '../../client/heartbeat.js'
import { idleTimeout } from '../../client/idle-timeout.js'
import { BrokerError, NotSupportedError, ProtocolError, isOverRate } from '../../errors.js'
import type { MessageFailure } from '../../message/failure.js'
import { encodeFailure } from '../../message/failure.js'
import { RETRY_PREFIX, retryTopicOf } from '../../message/topics.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import type { RemotingCommand } from '../../remoting/types.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import { capabilitiesOf } from '../../remoting/capabilities.js'
import type { Offsets } from './carried-acks.js'
import { CarriedAcks, expiredIn } from './carried-acks.js'

/** The most messages that a broker returns for one request. */
export const MAX_POP_MESSAGES = 32

/** How much longer than its poll time the response to a long poll may take (`MQClientAPIImpl.java#popMessageAsync`). */
export const LONG_POLL_MARGIN_MS = 10_000

/** Marks the handles of an ordered read (`common/KeyBuilder.java#POP_ORDER_REVIVE_QUEUE`). */
const ORDERLY_REVIVE_QUEUE = 999

/** Where messages were read: the topic itself, or the broker's retry topic for it in version 1 or 2. */
export type RetryFlag = '0' | '1' | '2'

/** The broker's record of the messages that one request took from one queue (`store/pop/PopCheckPoint.java`). */
export interface PopCheckpoint {
  readonly brokerName: string
  /** The topic in the request, also for messages from its retry topic. */
  readonly topic: string
  /** Set for a lite topic. The offsets are then positions in that lite topic. */
  readonly liteTopic?: string
  readonly retryFlag: RetryFlag
  readonly queueId: number
  readonly startOffset: number
  readonly popTime: number
  readonly invisibleTime: number
  readonly reviveQueueId: number
}

/** A new invisible time for one message. */
export interface Change {
  readonly invisibleTimeMs: number
  /** Whether the next delivery does not count as an attempt. Apache's broker ignores this before 5.5. */
  readonly suspend?: boolean
  /** For a lite topic: how many attempts the message has used in all. Brokers that ignore this go by `suspend`. */
  readonly usedAttempts?: number
  /**
   * For a lite topic on a broker that takes turns: returns the later messages of the batch too. None uses an attempt.
   */
  readonly handsBack?: boolean
  /** See {@link PopRequest.renews}. */
  readonly renews?: boolean
  /** The time is the delay of a retry, so the message no longer counts toward the group's `maxInFlight`. */
  readonly failed?: boolean
  /** Stored with the redelivered message. Apache's broker ignores this and `failed`. */
  readonly failure?: MessageFailure | undefined
  /** It may be sent again after a lost response. See {@link PopRequests.successorOf}. */
  readonly isRepeatable?: boolean
}

export interface PopRequest {
  readonly brokerName: string
  readonly subscription: SubscriptionData
  /** The tags that have handlers, if those are fewer. Our broker leaves the others to the members that want them. */
  readonly handles?: string | undefined
  /** With 0 the broker only validates the request and stores the initial offsets of a new group. */
  readonly maxMessages: number
  /** Of a priority topic, the broker leaves the jobs below this priority. Apache's broker ignores this. */
  readonly minPriority: number
  readonly invisibleTimeMs: number
  /** How long the broker may hold the request if it has no messages. */
  readonly pollMs: number
  /** Where a group without offsets starts. */
  readonly fromFirstOffset: boolean
  /** This member renews the invisible time, so a virtual clock must not end it. Apache's broker ignores this and `endsHeld`. */
  readonly renews: boolean
  /** First ends this member's long polls for the topic. */
  readonly endsHeld: boolean
}

export interface PopResponse<Kind = PopCheckpoint> {
  /** The stored records, concatenated. */
  readonly records: Buffer
  readonly checkpoints: readonly Kind[]
  /** From a proxy: the checkpoint of each record, in their order. A broker's records show theirs. */
  readonly checkpointOfEach?: readonly Kind[]
  /** For an ordered read: how often messages were delivered before, by `queueId%offset`. Their records do not count that. */
  readonly redeliveries?: ReadonlyMap<string, number> | undefined
  /** Whether the broker has more messages for the group. */
  readonly hasMore: boolean
  /** The highest priority among those, if the broker says so. */
  readonly restPriority: number | undefined
  /** See `reportGaps`. */
  readonly gaps?: string | undefined
  /** Whether a message that is handed back to this broker loses an attempt. */
  readonly countsReleases: boolean
  /** Set by a proxy, which holds any pop that finds nothing: one that takes longer than this is probably held. */
  readonly heldAfterMs?: number
}

/** The address is a proxy's, whose remoting port has no POP. */
export class ProxyRefusal extends NotSupportedError {}

/**
 * A retry topic of pull mode is read in order, one batch at a time, because that writes no checkpoint. On Apache's broker a
 * checkpoint for such a topic stops redelivery for all groups (`common/KeyBuilder.java#parseNormalTopic` throws).
 * A broker that knows `anyOrder` pops the group's own retry topic like any other.
 */
export function isReadInOrder(topic: string): boolean {
  return topic.startsWith(RETRY_PREFIX)
}

/** Whether its broker has read a retry topic in order, which closes the queue until its messages are settled. */
export function closesRetryQueue({ topic, reviveQueueId }: PopCheckpoint): boolean {
  return isReadInOrder(topic) && reviveQueueId === ORDERLY_REVIVE_QUEUE
}

/** The topic in which the broker has the messages of a checkpoint. */
export function storedTopicOf({ topic, retryFlag }: PopCheckpoint, group: string): string {
  return retryFlag === '0' ? topic : `${RETRY_PREFIX}${group}${retryFlag === '1' ? '_' : '+'}${topic}`
}

/**
 * The POP requests of one consumer group over remoting (`impl/MQClientAPIImpl.java`,
 * `remoting/protocol/header/ExtraInfoUtil.java`).
 */
export class PopRequests {
  readonly #instance: ClientInstance
  readonly #group: string
  /** The addresses that lack BATCH_ACK_MESSAGE: brokers before 5.1.4, and proxies. */
  readonly #withoutBatchAck = new Set<string>()
  readonly #carried = new CarriedAcks((brokerName, offsets) => this.#ackAlone(brokerName, offsets))

  constructor(instance: ClientInstance, group: string) {
    this.#instance = instance
    this.#group = group
  }

  /** POP_MESSAGE (200050), from all queues of the topic on one broker. */
  async pop(request: PopRequest): Promise<PopResponse> {
    const { brokerName, subscription, pollMs } = request
    const address = this.#instance.requireMaster(brokerName)
    const code = RequestCode.POP_MESSAGE
    const timeoutMs = pollMs === 0 ? this.#instance.config.mqClientApiTimeout : pollMs + LONG_POLL_MARGIN_MS
    const acks = this.#carried.takeFor(request)
    const extFields = {
      consumerGroup: this.#group,
      topic: subscription.topic,
      queueId: -1,
      maxMsgNums: request.maxMessages,
      invisibleTime: request.invisibleTimeMs,
      pollTime: pollMs,
      // The broker substitutes its own time. With ours, clock skew would make it discard requests as expired.
      bornTime: 0,
      initMode: request.fromFirstOffset ? 0 : 1,
      expType: subscription.expressionType,
      exp: subscription.subString,
      handles: request.handles,
      order: isReadInOrder(subscription.topic),
      anyOrder: subscription.topic === retryTopicOf(this.#group) || undefined,
      bname: brokerName,
      // Our broker makes messages visible again if it cannot deliver them within this time.
      timeout: timeoutMs,
      reportsGaps: true,
      minPriority: request.minPriority > 0 ? request.minPriority : undefined,
      renews: request.renews || undefined,
      endsHeld: request.endsHeld || undefined,
      acks: acks?.field
    }
    let response: RemotingCommand
    try {
      response = await this.#instance.remoting.invoke(address, { code, extFields }, idleTimeout(timeoutMs))
    } catch (error) {
      acks?.fail(error)
      throw error
    }
    acks?.responded(response)
    if (acks !== undefined && response.extFields['putOff'] === 'true') {
      this.#carried.notePutOff(brokerName)
      return this.pop(request)
    }
    switch (response.code) {
      case ResponseCode.SUCCESS:
      case ResponseCode.POLLING_TIMEOUT:
      case ResponseCode.PULL_NOT_FOUND:
        return popResponseOf(response, request)
      case ResponseCode.REQUEST_CODE_NOT_SUPPORTED:
        throw new NotSupportedError(
          `broker ${brokerName} (${address}) does not support POP for topic ${subscription.topic}: ${response.remark ?? ''}; ` +
            'upgrade it to RocketMQ 5, or use a PushConsumer in PULL mode'
        )
      default: {
        const error = new BrokerError(response.code, response.remark, address, code, response.extFields)
        if (isPopReadAsPull({ responseCode: response.code, remark: error.remark, fields: response.extFields })) {
          throw new ProxyRefusal(`${address} is a proxy, which serves POP only over gRPC`, { cause: error })
        }
        // A quota has refused the pop, which has already waited on the broker. So the next pop can follow at once.
        if (isOverRate(error)) return popResponseOf(response, request)
        throw error
      }
    }
  }

  /**
   * If the caller pops before it yields, that pop may carry the acknowledgements.
   *
   * @returns the checkpoints that had expired, which only our broker reports
   */
  ack(brokerName: string, offsets: Offsets): Promise<PopCheckpoint[]> {
    const { routes, features, remoting } = this.#instance
    // A hook may look for acknowledgements, or change the topic of a pop.
    const isTaken = !remoting.hasHooks && features.of(routes.masterAddress(brokerName) ?? '')?.acksInPops === true
    return isTaken && !isOfLiteTopics(offsets)
      ? this.#carried.add(brokerName, offsets)
      : this.#ackAlone(brokerName, offsets)
  }

  /** BATCH_ACK_MESSAGE (200151), or one ACK_MESSAGE (200051) for each message if the broker lacks it. */
  async #ackAlone(brokerName: string, offsets: Offsets): Promise<PopCheckpoint[]> {
    const { brokerApi } = this.#instance
    const address = this.#instance.requireMaster(brokerName)
    const limits = this.#instance.waitOptions()
    // A batch cannot name a lite topic.
    if (!isOfLiteTopics(offsets) && !this.#withoutBatchAck.has(address)) {
      const acks = [...offsets].map(([checkpoint, acked]) => this.#batchAck(checkpoint, acked))
      const body = Buffer.from(JSON.stringify({ brokerName, acks }))
      try {
        const code = RequestCode.BATCH_ACK_MESSAGE
        return expiredIn(await brokerApi.invoke(address, code, { bname: brokerName }, limits, body), offsets)
      } catch (error) {
        if (!(error instanceof BrokerError) || error.responseCode !== ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
          throw error
        this.#withoutBatchAck.add(address)
      }
    }
    const requests = [...offsets].flatMap(([checkpoint, acked]) =>
      acked.map(offset => brokerApi.invoke(address, RequestCode.ACK_MESSAGE, this.#handle(checkpoint, offset), limits))
    )
    await Promise.all(requests)
    return []
  }

  /** CHANGE_MESSAGE_INVISIBLETIME (200053). Returns the checkpoint that replaces the given one for this message. */
  async changeInvisibleTime(old: PopCheckpoint, offset: number, change: Change): Promise<PopCheckpoint> {
    const { invisibleTimeMs: invisibleTime, suspend = false, renews, failed, usedAttempts, handsBack } = change
    const { brokerName } = old
    const code = RequestCode.CHANGE_MESSAGE_INVISIBLETIME
    const failure = change.failure && encodeFailure(change.failure)
    const fields = {
      ...this.#handle(old, offset),
      invisibleTime,
      suspend,
      failure,
      usedAttempts,
      handsBack,
      ...(renews && { renews }),
      ...(failed && { failed }),
      ...(change.isRepeatable && { repeatable: true })
    }
    const limits = this.#instance.waitOptions()
    const response = await this.#instance.brokerApi.invoke(
      this.#instance.requireMaster(brokerName),
      code,
      fields,
      limits
    )
    const startOffset = old.liteTopic === undefined ? offset : old.startOffset
    return { ...old, startOffset, ...timesOf(response, brokerName) }
  }

  /**
   * The checkpoint that a repeatable change gives a message, even if its response is lost. Undefined if the change
   * keeps the checkpoint, or if the broker knows no such changes.
   */
  successorOf(old: PopCheckpoint, offset: number): PopCheckpoint | undefined {
    const { routes, features } = this.#instance
    const broker = features.latest(routes.findBroker(old.brokerName, MASTER_ID)?.address ?? '')
    if (broker?.repeatsChanges !== true || old.reviveQueueId === ORDERLY_REVIVE_QUEUE) return undefined
    return { ...old, startOffset: offset, popTime: old.popTime + 1 }
  }

  /** The header fields that identify one delivery of a message. */
  #handle(checkpoint: PopCheckpoint, offset: number): Record<string, string | number> {
    const { brokerName, retryFlag, queueId, startOffset, popTime, invisibleTime, reviveQueueId } = checkpoint
    return {
      consumerGroup: this.#group,
      topic: storedTopicOf(checkpoint, this.#group),
      queueId,
      offset,
      extraInfo: [startOffset, popTime, invisibleTime, reviveQueueId, retryFlag, brokerName, queueId, offset].join(' '),
      ...(checkpoint.liteTopic !== undefined && { liteTopic: checkpoint.liteTopic }),
      bname: brokerName
    }
  }

  /** `remoting/protocol/body/BatchAck.java` */
  #batchAck(checkpoint: PopCheckpoint, offsets: readonly number[]): object {
    const { topic, retryFlag, queueId, startOffset, popTime, invisibleTime, reviveQueueId } = checkpoint
    const bits = Buffer.alloc(((Math.max(...offsets) - startOffset) >> 3) + 1)
    for (const offset of offsets) bits[(offset - startOffset) >> 3]! |= 1 << ((offset - startOffset) & 7)
    return {
      c: this.#group,
      t: topic,
      r: retryFlag,
      so: startOffset,
      q: queueId,
      rq: reviveQueueId,
      pt: popTime,
      it: invisibleTime,
      b: bits.toString('base64')
    }
  }
}

function isOfLiteTopics(offsets: Offsets): boolean {
  return offsets.keys().next().value?.liteTopic !== undefined
}

function popResponseOf(response: RemotingCommand, request: PopRequest): PopResponse {
  const { restNum, restPriority, gaps } = response.extFields
  const isFound = response.code === ResponseCode.SUCCESS
  return {
    records: isFound ? response.body : Buffer.alloc(0),
    checkpoints: isFound ? checkpointsOf(response, request) : [],
    redeliveries: redeliveriesOf(response),
    hasMore: Number(restNum) > 0,
    restPriority: Number(restPriority) >= 0 ? Number(restPriority) : undefined,
    gaps,
    countsReleases: !capabilitiesOf(response.version).knowsSuspend
  }
}

function checkpointsOf(
  response: RemotingCommand,
  { brokerName, subscription: { topic } }: PopRequest
): PopCheckpoint[] {
  const { popTime, invisibleTime, reviveQueueId } = timesOf(response, brokerName)
  const entries = (response.extFields['startOffsetInfo'] ?? '').split(';').filter(entry => entry !== '')
  return entries.map(entry => {
    const [, flag, queueId, startOffset] = /^([012]) (\d+) (\d+)$/.exec(entry) ?? []
    if (flag === undefined) throw new ProtocolError(`broker ${brokerName} sent a malformed startOffsetInfo`)
    // Brokers derive the flag from the topic's name, also for a retry topic that is read directly. See `withRevived`.
    const retryFlag = isReadInOrder(topic) ? '0' : (flag as RetryFlag)
    return {
      brokerName,
      topic,
      retryFlag,
      queueId: Number(queueId),
      startOffset: Number(startOffset),
      popTime,
      invisibleTime,
      reviveQueueId
    }
  })
}

function redeliveriesOf({ extFields: { orderCountInfo } }: RemotingCommand): PopResponse['redeliveries'] {
  if (orderCountInfo === undefined) return undefined
  const entries = [...orderCountInfo.matchAll(/qo(\d+%\d+) (\d{1,6})/g)]
  return new Map(entries.map(([, place, count]) => [place!, Number(count)]))
}

export function timesOf(
  { extFields }: RemotingCommand,
  brokerName: string
): Pick<PopCheckpoint, 'popTime' | 'invisibleTime' | 'reviveQueueId'> {
  const field = (name: string): number => {
    const value = Number(extFields[name])
    if (!Number.isSafeInteger(value)) throw new ProtocolError(`the POP response of broker ${brokerName} has no ${name}`)
    return value
  }
  return { popTime: field('popTime'), invisibleTime: field('invisibleTime'), reviveQueueId: field('reviveQid') }
}
