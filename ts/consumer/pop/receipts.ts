/** Settles deliveries that no member keeps track of, such as those whose receipts the gateway has handed to callers. */
import Long from 'long'
import { BrokerError, ClientStateError, RocketMQError } from '../../errors.js'
import type { MessageFailure } from '../../message/failure.js'
import { encodeFailure } from '../../message/failure.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { pause } from '../../timers.js'
import type { Retry } from '../member/send-back.js'
import { AckBatcher } from './ack-batcher.js'
import { settleFailed, storeCopy } from './failures.js'
import { MIN_CHECKPOINT_AGE_MS, RELEASE } from './leases.js'
import { messagesOf } from './popped-messages.js'
import { Repeater } from './repeat.js'
import type { Change, PopCheckpoint } from './requests.js'
import { storedTopicOf } from './requests.js'
import { usualDelayMs } from './retries.js'
import type { Checkpoint, PopTransport } from './transport.js'
import { isOfProxy } from './transport.js'

/** Bounds the work for a forged count. */
const MAX_COUNTED_RETRIES = 10_000

/** One delivery of a message. */
export interface Delivery {
  readonly checkpoint: Checkpoint
  readonly offset: number
  /** −1 behind a proxy. */
  readonly commitLogOffset: number
  /** How many retries the message has used. */
  readonly retries: number
  /** By the wall clock of a client, since a broker's may be virtual. */
  readonly expiresAtMs: number
}

export interface Failure {
  readonly failure: MessageFailure | undefined
  readonly delayMs: number | undefined
  readonly deadLetter: boolean
}

/** The invisible time of a delivery has ended. */
export class ExpiredError extends ClientStateError {}

/** The `cause` has ended a step that only reads, so nothing was changed. */
export class UnchangedError extends ClientStateError {}

/** The `cause` has ended a step after one that may have changed something. */
export class UnconfirmedError extends ClientStateError {}

/** The deliveries of one topic. Besides the errors of a request, its methods throw the three errors above. */
export class Receipts {
  readonly #transport: PopTransport
  readonly #topic: string
  readonly #acks: AckBatcher

  constructor(transport: PopTransport, topic: string) {
    this.#transport = transport
    this.#topic = topic
    // Without retries, because the error of a later attempt would hide that an earlier one may have arrived.
    this.#acks = new AckBatcher(transport, new Repeater(0))
  }

  /** A late acknowledgement is sent all the same, since it may still prevent the redelivery. */
  async ack({ checkpoint, offset, expiresAtMs }: Delivery): Promise<void> {
    const isLate = Date.now() >= expiresAtMs
    const tooLate = await this.#acks.add(checkpoint, offset)
    if (isLate || tooLate.includes(checkpoint)) throw expired()
  }

  extend(delivery: Delivery, invisibleTimeMs: number): Promise<Delivery> {
    return this.#change(delivery, { invisibleTimeMs })
  }

  /** Makes the message visible again, without counting an attempt. */
  async release(delivery: Delivery): Promise<void> {
    await this.#change(delivery, RELEASE)
  }

  async fail(delivery: Delivery, { failure, delayMs, deadLetter }: Failure): Promise<'retrying' | 'dead'> {
    const { checkpoint, retries } = delivery
    checkInTime(delivery)
    const postpone = (change: Change): Promise<Delivery> => this.#change(delivery, change)
    const replace = (retry: Retry): Promise<void> => this.#replace(delivery, retry)
    const verdict = { isFinal: deadLetter, failure, delayMs: () => delayMs ?? usualDelayMs(retries) }
    return settleFailed(this.#transport, { checkpoint, retries, postpone, replace }, verdict)
  }

  async #change(delivery: Delivery, change: Change): Promise<Delivery> {
    const { checkpoint: old, offset } = delivery
    const { routes, features } = this.#transport.context.instance
    // Only Apache's broker confuses two checkpoints of one millisecond, and a handle does not tell its exact age.
    if (features.latest(routes.masterAddress(old.brokerName) ?? '')?.isOwn !== true) await pause(MIN_CHECKPOINT_AGE_MS)
    checkInTime(delivery)
    const expiresAtMs = Date.now() + change.invisibleTimeMs
    return { ...delivery, checkpoint: await this.#transport.changeInvisibleTime(old, offset, change), expiresAtMs }
  }

  async #replace(delivery: Delivery, retry: Retry): Promise<void> {
    await this.#store(delivery, retry)
    await this.#acks.add(delivery.checkpoint, delivery.offset).catch((cause: unknown) => {
      throw unconfirmed(cause)
    })
  }

  async #store(delivery: Delivery, retry: Retry): Promise<void> {
    const { checkpoint, offset } = delivery
    // The handle of a proxy does not tell in which topic the record is, so there is nothing to copy.
    if (isOfProxy(checkpoint)) return this.#transport.deadLetter(checkpoint, offset)
    const message = await this.#read(checkpoint, delivery)
    if (message === undefined) return this.#sendReference(delivery, retry)
    await storeCopy(this.#transport, checkpoint, message, retry).catch((error: unknown) => {
      // It is the error of the last of several attempts.
      throw error instanceof BrokerError ? error : unconfirmed(error)
    })
  }

  /** Undefined if the read is refused: Apache's broker asks for a permission on its tools' group. */
  async #read(checkpoint: PopCheckpoint, { offset, retries }: Delivery): Promise<MessageExt | undefined> {
    const { context } = this.#transport
    const { instance, config } = context
    const { brokerName, queueId } = checkpoint
    const mq = new MessageQueue(storedTopicOf(checkpoint, config.consumerGroup), brokerName, queueId)
    const source = { address: instance.requireMaster(brokerName), brokerName, mq, liteTopic: undefined }
    let records: Buffer
    try {
      ;({ records } = await instance.reads.read(source, { offset, count: 1, limits: instance.waitOptions() }))
    } catch (cause) {
      if (cause instanceof BrokerError) return undefined
      throw cause instanceof RocketMQError ? new UnchangedError('the message could not be read', { cause }) : cause
    }
    // The record of an ordered read does not count its redeliveries.
    const redeliveries = new Map([[`${queueId}%${offset}`, Math.min(retries, MAX_COUNTED_RETRIES)]])
    const response = { records, checkpoints: [checkpoint], redeliveries }
    const message = messagesOf(context, response, inflated => inflated).get(checkpoint)?.[0]
    if (message?.queueOffsetNumber !== offset) throw expired()
    return message
  }

  async #sendReference({ checkpoint, commitLogOffset }: Delivery, { failure, ...delay }: Retry): Promise<void> {
    const { instance, config } = this.#transport.context
    const { brokerName } = checkpoint
    await instance.brokerApi.consumerSendMessageBack(
      instance.requireMaster(brokerName),
      config.consumerGroup,
      { topic: this.#topic, brokerName, commitLogOffset: Long.fromNumber(commitLogOffset) },
      { ...delay, maxReconsumeTimes: undefined, failure: failure && encodeFailure(failure) },
      instance.waitOptions()
    )
  }
}

/** The broker would accept a late change, and deliver the message once more than it already does. */
function checkInTime({ expiresAtMs }: Delivery): void {
  if (Date.now() >= expiresAtMs) throw expired()
}

function expired(): Error {
  return new ExpiredError('the invisible time of the message has ended')
}

function unconfirmed(cause: unknown): Error {
  return new UnconfirmedError('the broker has not confirmed the request', { cause })
}
