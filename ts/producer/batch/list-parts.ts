import type { Bulk } from '../../client/send/bulk.js'
import { isListRefusal } from '../../client/send/list-support.js'
import { partOf } from '../../client/send/response.js'
import type { SendResult } from '../../client/send/result.js'
import { FIRST_WINDOW_BYTES } from '../../client/send/window.js'
import { BrokerError, SendError, isOverRate } from '../../errors.js'
import { mustYield, ownTurn } from '../../event-loop.js'
import { batchedBytesOf } from '../../message/batch.js'
import { type Message, mustGoAlone, specialOf } from '../../message/message.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { MessageConst } from '../../message/properties.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { timers } from '../../timers.js'
import type { SendArguments } from '../send/arguments.js'
import type { Sending } from '../send/sending.js'
import type { ListProgress } from './list-progress.js'

/** A list of this size is one request on any link. */
const MIN_PART_BYTES = FIRST_WINDOW_BYTES
const MAX_OVERLAPPING_PART_BYTES = 256 * 1024
/** A part that is in flight alone takes about this long, so that the wait for its response costs little. */
const LONE_PART_MS = 1_000
/** A change of the queue leaves the link idle for two round trips, so overlapping parts stay for at least so many. */
const ROUND_TRIPS_PER_QUEUE = 40

/** The messages of one request. */
interface Part {
  readonly start: number
  readonly count: number
  readonly bytes: number
  /** Whether it began before anything of the list was stored, so that it does not wait for a quota. */
  readonly isEarly: boolean
}

/**
 * Sends the messages of one destination in order, in requests of at most `maxBytes`; a larger message is sent alone (as
 * by the `ListSplitter` of Apache's batch example). Requests are smaller if the connection's window is, and go to one
 * queue until that has got `maxBytes`. Several are in flight only if the broker stores none behind a failed one. A
 * request that the broker refuses for its size is split. Messages go singly where a list is not known to be safe.
 */
export class ListParts<Body> {
  readonly #sending: Sending<Body>
  readonly #list: ListProgress
  readonly #args: SendArguments & { readonly bulk: Bulk }
  readonly #maxBytes: number
  readonly #onStored: (index: number, result: SendResult) => void
  /** Resolves once all requests so far have ended. */
  #ended: Promise<void> = Promise.resolve()
  #failure: { readonly error: unknown; readonly part: Part } | undefined
  /** Half the size of the last request that was refused for its size. */
  #splitBytes = Infinity
  /** Where the next request goes, unless it is the first of its queue. */
  #queue: MessageQueue | undefined
  #queueBytes = 0
  #queueSinceMs = timers.now()
  #isOverlapping = false

  /** @param onStored is called in order, up to the first failure */
  constructor(
    sending: Sending<Body>,
    list: ListProgress,
    args: SendArguments & { readonly bulk: Bulk },
    maxBytes: number,
    onStored: (index: number, result: SendResult) => void
  ) {
    this.#sending = sending
    this.#list = list
    this.#args = args
    this.#maxBytes = maxBytes
    this.#onStored = onStored
  }

  /**
   * Stops early once the list has failed.
   *
   * @throws the error of the first request that failed
   */
  async send(messages: readonly Message[], from = 0): Promise<void> {
    const [sent] = await Promise.allSettled([this.#sendParts(messages, from)])
    await this.#ended
    if (this.#failure !== undefined) return this.#resendOrThrow(messages, this.#failure.error, this.#failure.part)
    if (sent.status === 'rejected') throw sent.reason
    // Whatever has stopped it, it must not look complete.
    if (this.#args.bulk.failure !== undefined) throw this.#args.bulk.failure
  }

  async #resendOrThrow(messages: readonly Message[], error: unknown, part: Part): Promise<void> {
    const { bulk } = this.#args
    if (bulk.mayHaveStoredFailed) throw error
    const mayResend = isOverRate(error) ? part.isEarly && (await this.#list.isTakenByQuota()) : this.#split(error, part)
    if (!mayResend) throw error
    bulk.forget(error)
    this.#failure = undefined
    return this.send(messages, part.start)
  }

  /** Makes the next requests smaller, and returns true, if that may help against this refusal. */
  #split(error: unknown, { count, bytes }: Part): boolean {
    const exceedsRate = error instanceof BrokerError && error.responseCode === ResponseCode.FLOW_CONTROL
    const isTooLarge = exceedsRate || isListRefusal(error)
    if (count === 1 || !(isTooLarge || this.#mayRefuseLists(error))) return false
    this.#splitBytes = isTooLarge ? bytes / 2 : 0
    return true
  }

  /** A hosted service that takes no lists may say so with any code. The first single message shows whether it has. */
  #mayRefuseLists(error: unknown): boolean {
    if (!(error instanceof SendError) || error.responseCode === undefined) return false
    return !error.retryable && error.quota === undefined && !this.#sending.context.sender.hasOnlyOwnBrokers(error.topic)
  }

  /** Our broker acts on only one property that a list cannot have. */
  #goesAlone(message: Message): boolean {
    if (!mustGoAlone(message)) return false
    const hasStartTime = specialOf(message, MessageConst.START_DELIVER_TIME) !== undefined
    return hasStartTime || !this.#sending.context.sender.hasOnlyOwnBrokers(message.topic)
  }

  async #sendParts(messages: readonly Message[], from: number): Promise<void> {
    const { bulk } = this.#args
    const { sender } = this.#sending.context
    for (let start = from, end = from; start < messages.length; start = end) {
      let bytes = batchedBytesOf(messages[start]!)
      if (this.#queueBytes > 0 && this.#queueBytes + bytes > this.#maxBytes) await this.#changeQueue()
      // Nothing is awaited between the last check and the request, because other destinations take the same room.
      for (let obstacle; (obstacle = this.#obstacle()) !== undefined;) await obstacle
      if (this.#isStopped) return
      const mayOverlap = this.#mayOverlap()
      const brokerBytes = Math.min(this.#splitBytes, sender.maxListBytes(messages[start]!.topic, bulk))
      const limit = Math.min(this.#maxBytes - this.#queueBytes, this.#partBytes(mayOverlap), brokerBytes)
      const isAlone = this.#goesAlone(messages[start]!)
      for (end++; end < messages.length; end++) {
        const withNext = bytes + batchedBytesOf(messages[end]!)
        if (isAlone || withNext > limit || this.#goesAlone(messages[end]!)) break
        bytes = withNext
      }
      this.#queueBytes += bytes
      this.#isOverlapping = mayOverlap
      this.#sendPart(messages.slice(start, end), { start, count: end - start, bytes, isEarly: !bulk.waitsForQuota })
      if (!mayOverlap) await this.#ended
      else if (mustYield()) await ownTurn()
    }
  }

  get #isStopped(): boolean {
    return (this.#list.failure ?? this.#args.bulk.failure ?? this.#failure) !== undefined
  }

  /** What the next request has to wait for, if anything. */
  #obstacle(): Promise<unknown> | undefined {
    if (this.#isStopped) return undefined
    if (this.#isOverlapping && !this.#mayOverlap()) return this.#ended.then(() => (this.#isOverlapping = false))
    return this.#list.holds(this.#args.bulk) ? this.#list.changed() : undefined
  }

  #sendPart(messages: readonly Message[], part: Part): void {
    const queue = this.#queue
    const args = queue && { ...this.#args, chooseFirst: () => queue, keepsFirstQueue: this.#isOverlapping }
    // A single message is sent without the batch envelope, which lets it be larger.
    const sent = this.#sending.send(part.count === 1 ? messages[0]! : messages, args ?? this.#args)!
    this.#list.follow(sent)
    this.#ended = this.#collect(sent, part)
  }

  /** Takes the outcome of a request after those of all earlier ones. */
  async #collect(sent: Promise<SendResult>, part: Part): Promise<void> {
    const isAlone = !this.#isOverlapping
    const [outcome] = await Promise.allSettled([sent, this.#ended])
    if (outcome.status === 'rejected') this.#failure ??= { error: outcome.reason, part }
    if (outcome.status === 'rejected' || this.#failure !== undefined) return
    if (isAlone) this.#queue = outcome.value.messageQueue
    if (part.count === 1) this.#args.bulk.hasStoredSingle = true
    splitSendResult(outcome.value, part.count).forEach((result, at) => this.#onStored(part.start + at, result))
  }

  async #changeQueue(): Promise<void> {
    const { mq, bulk } = this.#args
    const isTooSoon = timers.now() - this.#queueSinceMs < ROUND_TRIPS_PER_QUEUE * (bulk.window?.roundTripMs ?? 0)
    this.#queueBytes = 0
    if (mq !== undefined || (this.#isOverlapping && isTooSoon)) return
    await this.#ended
    this.#queue = undefined
    this.#queueSinceMs = timers.now()
  }

  /** Overlapping parts cannot leave their queue, so a list that another broker could take over has none. */
  #mayOverlap(): boolean {
    const { table, instance, config } = this.#sending.context
    const { mq: given, bulk } = this.#args
    // The first responses decide whether a quota takes the list.
    if (!bulk.waitsForQuota) return false
    const mq = given === undefined ? this.#queue : table.userQueue(given)
    // A part must not fail because the list's own earlier ones have filled the producer.
    if (mq === undefined || config.onBackPressure === 'fail') return false
    const brokerName = table.brokerNameOf(mq)
    if (instance.features.of(instance.routes.masterAddress(brokerName) ?? '')?.checksOrder !== true) return false
    return (
      given !== undefined || table.get(mq.topic)?.messageQueues.every(each => each.brokerName === brokerName) === true
    )
  }

  #partBytes(mayOverlap: boolean): number {
    const { window } = this.#args.bulk
    if (window === undefined) return MIN_PART_BYTES
    const bytes = mayOverlap
      ? Math.min(window.batchBytes, MAX_OVERLAPPING_PART_BYTES)
      : Math.min(window.bytes, window.bytesPerMs * LONE_PART_MS)
    return Math.max(MIN_PART_BYTES, bytes)
  }
}

/**
 * Splits a batch's result (`client/producer/ProduceAccumulator.java#splitSendResults`) into ids and queue offsets per
 * message. In inner-batch queues the messages share one position, and all get the same result.
 */
function splitSendResult(result: SendResult, count: number): SendResult[] {
  const msgIds = result.msgId.split(',')
  const offsetMsgIds = result.offsetMsgId.split(',')
  if (msgIds.length !== count || offsetMsgIds.length !== count) return Array.from({ length: count }, () => result)
  return msgIds.map((msgId, index) => partOf(result, index, msgId, offsetMsgIds[index]!))
}
