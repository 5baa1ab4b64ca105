/** Acknowledges, fails and extends deliveries of which only the handles are known. */
import Long from 'long'
import { outcomeOfError } from '../../client/send/outcome.js'
import { allowsDelivery } from '../../consumer/config/attempts.js'
import { exactDelay } from '../../consumer/listener/delay-levels.js'
import { retryLimitOf } from '../../consumer/member/retry-limits.js'
import type { Retry, SendBackContext } from '../../consumer/member/send-back.js'
import { DEAD_LETTER, sendCopyOrReference } from '../../consumer/member/send-back.js'
import { AckBatcher } from '../../consumer/pop/ack-batcher.js'
import { MIN_CHECKPOINT_AGE_MS, RELEASE } from '../../consumer/pop/leases.js'
import { messagesOf } from '../../consumer/pop/popped-messages.js'
import type { Change } from '../../consumer/pop/requests.js'
import { PopRequests, isReadInOrder, storedTopicOf } from '../../consumer/pop/requests.js'
import { usualDelayMs } from '../../consumer/pop/retries.js'
import { BrokerError, RocketMQError, toError } from '../../errors.js'
import { encodeFailure } from '../../message/failure.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { retryTopicOf } from '../../message/topics.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { pause } from '../../timers.js'
import { Problem, problemOf } from '../problem.js'
import type { Brokers } from '../brokers.js'
import type { Delivery, Place } from './handle.js'

/** Bounds the work for a forged count. */
const MAX_COUNTED_RETRIES = 10_000

/** What a caller says about a failed message. */
export interface Failure {
  readonly reason?: string
  readonly delayMs?: number
  readonly deadLetter?: boolean
}

/** For one request. What its methods throw becomes a problem by {@link problemOf}. */
export class Settlement {
  readonly #place: Place
  readonly #context: SendBackContext
  readonly #requests: PopRequests
  readonly #acks: AckBatcher
  #isRefreshing = false

  constructor({ instance, config: common, status: { report } }: Brokers, place: Place) {
    const config = { ...common, consumerGroup: place.group }
    const retryLimit = retryLimitOf(instance, config, report)
    this.#place = place
    this.#context = { instance, config, report, retryLimit, retryTopic: retryTopicOf(place.group) }
    this.#requests = new PopRequests(instance, place.group)
    // Without retries, because the error of a later attempt would hide that an earlier one may have arrived.
    this.#acks = new AckBatcher(this.#requests, 0)
  }

  /** A late one is sent all the same, since it may still prevent the redelivery. */
  async ack({ checkpoint, offset, expiresAtMs }: Delivery): Promise<void> {
    const isLate = Date.now() >= expiresAtMs
    const tooLate = await this.#acks.add(checkpoint, offset)
    if (isLate || tooLate.includes(checkpoint)) throw expired()
  }

  extend(delivery: Delivery, invisibleTimeMs: number): Promise<Delivery> {
    return this.#change(delivery, { invisibleTimeMs })
  }

  /** Makes it visible again, without counting an attempt. */
  async release(delivery: Delivery): Promise<void> {
    await this.#change(delivery, RELEASE)
  }

  async fail(delivery: Delivery, given: Failure): Promise<'retrying' | 'dead'> {
    const { checkpoint, retries } = delivery
    const { reason, delayMs = usualDelayMs(retries), deadLetter = false } = given
    const { instance, retryLimit } = this.#context
    const failure =
      reason === undefined
        ? undefined
        : { name: 'Error', message: reason, timestamp: Date.now(), clientId: instance.clientId }
    checkInTime(delivery)
    if (deadLetter || !allowsDelivery(retries, await retryLimit(checkpoint.brokerName), 'next')) {
      await this.#replace(delivery, { delayLevel: DEAD_LETTER, failure })
      return 'dead'
    }
    // In an ordered read, an invisible message would block its queue for the whole delay.
    if (isReadInOrder(checkpoint.topic)) await this.#replace(delivery, { ...exactDelay(delayMs), failure })
    else await this.#change(delivery, { invisibleTimeMs: delayMs, failed: true, failure })
    return 'retrying'
  }

  /** What to tell the caller about an error of one of the methods. */
  problemOf(error: unknown, subject: string): Problem {
    if (!(error instanceof RocketMQError)) return problemOf(error, subject)
    if (error instanceof BrokerError && error.responseCode === ResponseCode.NO_MESSAGE) return expired()
    if (error.retryable) this.#refreshRoute()
    return outcomeOfError(error) === 'unknown' ? unknown(error) : problemOf(error, subject)
  }

  #refreshRoute(): void {
    if (this.#isRefreshing) return
    this.#isRefreshing = true
    const { instance, report } = this.#context
    instance.updateTopicRoute(this.#place.topic).catch(error => report(toError(error), 'refreshing topic routes'))
  }

  async #change(delivery: Delivery, change: Change): Promise<Delivery> {
    const { checkpoint: old, offset } = delivery
    const { routes, features } = this.#context.instance
    // Only Apache's broker confuses two checkpoints of one millisecond, and a handle does not tell its exact age.
    if (features.latest(routes.masterAddress(old.brokerName) ?? '')?.isOwn !== true) await pause(MIN_CHECKPOINT_AGE_MS)
    checkInTime(delivery)
    const expiresAtMs = Date.now() + change.invisibleTimeMs
    return { ...delivery, checkpoint: await this.#requests.changeInvisibleTime(old, offset, change), expiresAtMs }
  }

  /** Stores a retry or a dead letter, and then acknowledges the delivery. */
  async #replace(delivery: Delivery, retry: Retry): Promise<void> {
    const message = await this.#read(delivery)
    if (message === undefined) await this.#sendReference(delivery, retry)
    else {
      await sendCopyOrReference(this.#context, message, retry).catch((error: unknown) => {
        // It is the error of the last of several attempts.
        throw error instanceof BrokerError ? error : unknown(error)
      })
    }
    await this.#acks.add(delivery.checkpoint, delivery.offset).catch((error: unknown) => {
      throw unknown(error)
    })
  }

  /**
   * Only a copy takes the reason to Apache's dead letters. Undefined if the read is refused: that broker asks for a
   * permission on its tools' group.
   */
  async #read({ checkpoint, offset, retries }: Delivery): Promise<MessageExt | undefined> {
    const { instance } = this.#context
    const { brokerName, queueId } = checkpoint
    const mq = new MessageQueue(storedTopicOf(checkpoint, this.#place.group), brokerName, queueId)
    const source = { address: instance.requireMaster(brokerName), brokerName, mq, liteTopic: undefined }
    let records: Buffer
    try {
      ;({ records } = await instance.reads.read(source, { offset, count: 1, limits: instance.waitOptions() }))
    } catch (error) {
      if (error instanceof BrokerError) return undefined
      throw problemOf(error, 'the message')
    }
    // The record of an ordered read does not count its redeliveries.
    const redeliveries = new Map([[`${queueId}%${offset}`, Math.min(retries, MAX_COUNTED_RETRIES)]])
    const response = { records, checkpoints: [checkpoint], redeliveries }
    const message = messagesOf(this.#context, response, inflated => inflated).get(checkpoint)?.[0]
    if (message?.queueOffsetNumber !== offset) throw expired()
    return message
  }

  async #sendReference({ checkpoint, commitLogOffset }: Delivery, { failure, ...delay }: Retry): Promise<void> {
    const { instance } = this.#context
    const { topic, group } = this.#place
    const { brokerName } = checkpoint
    await instance.brokerApi.consumerSendMessageBack(
      instance.requireMaster(brokerName),
      group,
      { topic, brokerName, commitLogOffset: Long.fromNumber(commitLogOffset) },
      { ...delay, maxReconsumeTimes: undefined, failure: failure && encodeFailure(failure) },
      instance.waitOptions()
    )
  }
}

/** The broker would accept a late change, and deliver the message once more than it already does. */
function checkInTime({ expiresAtMs }: Delivery): void {
  if (Date.now() >= expiresAtMs) throw expired()
}

function expired(): Problem {
  const remedy = 'receive with a longer invisibleTimeMs, or extend it in time'
  return new Problem('handle-expired', `the handle came too late, so the message may be delivered again; ${remedy}`)
}

function unknown(cause: unknown): Problem {
  const detail = 'the broker has not confirmed it. An ack is safe to repeat; repeating others may duplicate the message'
  return new Problem('outcome-unknown', detail, { cause })
}
