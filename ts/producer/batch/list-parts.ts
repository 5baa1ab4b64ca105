import { type Bulk, isRefusedMessage } from '../../client/send/flow/bulk.js'
import { FIRST_WINDOW_BYTES } from '../../client/send/flow/window.js'
import { type SendResult, partOf, splitIds } from '../../client/send/model/result.js'
import { isListRefusal } from '../../client/send/transport/lists/support.js'
import { BrokerError, RocketMQError, SendError, isOverRate } from '../../errors.js'
import { mustYield, ownTurn } from '../../event-loop.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { mustGoAlone, specialOf } from '../../message/message.js'
import { MessageConst } from '../../message/properties.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { timers } from '../../timers.js'
import type { SendCall } from '../send/arguments.js'
import type { ProducerContext } from '../send/context.js'
import type { Sending } from '../send/sending.js'
import type { ListInput } from './list-input.js'
import type { DestinationKeys } from './list-keys.js'
import type { ListProgress } from './list-progress.js'
import type { Rows } from './rows.js'

/** A list of this size is one request on any link. */
const MIN_PART_BYTES = FIRST_WINDOW_BYTES
const MAX_OVERLAPPING_PART_BYTES = 256 * 1024
/** A part that is in flight alone takes about this long, so that the wait for its response costs little. */
const LONE_PART_MS = 1_000
/** A change of the queue leaves the link idle for two round trips, so overlapping parts stay for at least so many. */
const ROUND_TRIPS_PER_QUEUE = 40

/** What all destinations of one `sendBatch()` share. */
export interface List<Body> {
  readonly sending: Sending<Body>
  readonly rows: Rows
  readonly progress: ListProgress
  /** The largest request; 0 if the messages go singly. */
  readonly maxBytes: number
  /** By the index of the row. Each destination fills in its results in order, up to its first failure. */
  readonly results: SendResult[]
  readonly input: ListInput<Body>
}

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
  readonly #list: List<Body>
  readonly #context: ProducerContext
  /** The rows of this destination. */
  readonly #indexes: readonly number[]
  readonly #keys: DestinationKeys
  readonly #call: SendCall
  readonly #bulk: Bulk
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

  /** @param call it has the bulk of this destination */
  constructor(list: List<Body>, indexes: readonly number[], keys: DestinationKeys, call: SendCall) {
    this.#list = list
    this.#context = list.sending.context
    this.#indexes = indexes
    this.#keys = keys
    this.#call = call
    this.#bulk = call.bulk!
  }

  /**
   * Stops early once the list has failed.
   *
   * @throws the error of the first request that failed
   */
  async send(from = 0): Promise<void> {
    const [sent] = await Promise.allSettled([this.#sendParts(from)])
    await this.#ended
    if (this.#failure !== undefined) return this.#resendOrThrow(this.#failure.error, this.#failure.part)
    if (sent.status === 'rejected') throw sent.reason
    // Whatever has stopped it, it must not look complete.
    if (this.#bulk.failure !== undefined) throw this.#bulk.failure
  }

  async #resendOrThrow(error: unknown, part: Part): Promise<void> {
    const { progress, input } = this.#list
    const row = this.#indexes[part.start]!
    const isBadRow = part.count === 1 && error instanceof RocketMQError && isRefusedMessage(error)
    if (isBadRow) Object.assign(error, { index: input.indexOf(row) })
    if (this.#bulk.mayHaveStoredFailed || this.#keys.isReleased) throw error
    const isSkipped = part.count === 1 && this.#skips(error)
    if (isSkipped) {
      input.refuse!(error, row)
      this.#splitBytes = Infinity
    } else if (isOverRate(error) ? !part.isEarly || !(await progress.isTakenByQuota()) : !this.#split(error, part)) {
      throw error
    }
    this.#bulk.forget(error)
    this.#failure = undefined
    return this.send(isSkipped ? part.start + 1 : part.start)
  }

  /** Whether the list goes on without the message that has caused this error. */
  #skips(error: unknown): error is RocketMQError {
    return this.#list.input.refuse !== undefined && error instanceof RocketMQError && isRefusedMessage(error)
  }

  /** Makes the next requests smaller, and returns true, if that may help against this refusal. */
  #split(error: unknown, { count, bytes }: Part): boolean {
    const exceedsRate = error instanceof BrokerError && error.responseCode === ResponseCode.FLOW_CONTROL
    const isHalved = exceedsRate || isListRefusal(error) || this.#skips(error)
    if (count === 1 || !(isHalved || this.#mayRefuseLists(error))) return false
    this.#splitBytes = isHalved ? bytes / 2 : 0
    return true
  }

  /** A hosted service that takes no lists may say so with any code. The first single message shows whether it has. */
  #mayRefuseLists(error: unknown): boolean {
    if (!(error instanceof SendError) || error.responseCode === undefined) return false
    return !error.retryable && error.quota === undefined && !this.#context.sender.hasOnlyOwnBrokers(error.topic)
  }

  /** Our broker acts on only one property that a list cannot have. */
  #goesAlone(row: number): boolean {
    const message = this.#list.rows.unusualAt(row)
    if (message === undefined || !mustGoAlone(message)) return false
    const hasStartTime = specialOf(message, MessageConst.START_DELIVER_TIME) !== undefined
    return hasStartTime || !this.#context.sender.hasOnlyOwnBrokers(message.topic)
  }

  async #sendParts(from: number): Promise<void> {
    const { rows, maxBytes } = this.#list
    const indexes = this.#indexes
    const bulk = this.#bulk
    const { sender } = this.#context
    let end = from
    for (let start = from; start < indexes.length; start = end) {
      let bytes = rows.bytesAt(indexes[start]!)
      if (this.#queueBytes > 0 && this.#queueBytes + bytes > maxBytes) await this.#changeQueue()
      // Nothing is awaited between the last check and the request, because other destinations take the same room.
      for (let obstacle; (obstacle = this.#obstacle()) !== undefined;) await obstacle
      if (this.#isStopped()) return
      const mayOverlap = this.#mayOverlap()
      const brokerBytes = Math.min(this.#splitBytes, sender.maxListBytes(rows.topic, bulk))
      const limit = Math.min(maxBytes - this.#queueBytes, this.#partBytes(mayOverlap), brokerBytes)
      const isAlone = this.#goesAlone(indexes[start]!)
      for (end++; end < indexes.length; end++) {
        const withNext = bytes + rows.bytesAt(indexes[end]!)
        if (isAlone || withNext > limit || this.#goesAlone(indexes[end]!)) break
        bytes = withNext
      }
      this.#queueBytes += bytes
      this.#isOverlapping = mayOverlap
      this.#sendPart(indexes.slice(start, end), { start, count: end - start, bytes, isEarly: !bulk.waitsForQuota })
      if (!mayOverlap) await this.#ended
      else if (mustYield()) await ownTurn()
    }
  }

  #isStopped(): boolean {
    return (this.#list.progress.failure ?? this.#bulk.failure ?? this.#failure) !== undefined
  }

  /** What the next request has to wait for, if anything. */
  #obstacle(): Promise<unknown> | undefined {
    if (this.#isStopped()) return undefined
    if (this.#isOverlapping && !this.#mayOverlap()) return this.#ended.then(() => (this.#isOverlapping = false))
    return this.#list.progress.holds(this.#bulk) ? this.#list.progress.changed() : undefined
  }

  #sendPart(indexes: readonly number[], part: Part): void {
    const { sending, rows, progress } = this.#list
    const queue = this.#queue
    const call = queue && this.#call.with({ chooseFirst: () => queue, keepsFirstQueue: this.#isOverlapping })
    const sent = sending.sendPart(rows, indexes, call ?? this.#call)
    this.#ended = this.#collect(sent, indexes, part)
    progress.follow(sent)
    this.#keys.follow(sent, part.count, this.#keepsForm(part))
  }

  /** Only Apache's broker refuses a request for being a list, and ours has stored one of this size. */
  #keepsForm({ count, bytes }: Part): boolean {
    const { sending, rows, input } = this.#list
    if (input.refuse !== undefined) return false
    if (count === 1) return true
    return this.#context.sender.hasOnlyOwnBrokers(rows.topic) && bytes <= (sending.storedListBytes.get(rows.topic) ?? 0)
  }

  /** Takes the outcome of a request after the outcomes of all earlier ones. */
  async #collect(sent: Promise<SendResult>, indexes: readonly number[], part: Part): Promise<void> {
    const isAlone = !this.#isOverlapping
    const [outcome] = await Promise.allSettled([sent, this.#ended])
    if (outcome.status === 'rejected') this.#failure ??= { error: outcome.reason, part }
    if (outcome.status === 'rejected' || this.#failure !== undefined) return
    if (isAlone) this.#queue = outcome.value.messageQueue
    const { sending, rows, results } = this.#list
    if (part.count === 1) {
      this.#bulk.hasStoredSingle = true
      results[indexes[0]!] = outcome.value
      return
    }
    sending.storedListBytes.set(rows.topic, Math.max(part.bytes, sending.storedListBytes.get(rows.topic) ?? 0))
    splitResult(outcome.value, rows, indexes, results)
  }

  async #changeQueue(): Promise<void> {
    const { mq } = this.#call
    const bulk = this.#bulk
    const isTooSoon = timers.now() - this.#queueSinceMs < ROUND_TRIPS_PER_QUEUE * (bulk.window?.roundTripMs ?? 0)
    this.#queueBytes = 0
    if (mq !== undefined || (this.#isOverlapping && isTooSoon)) return
    await this.#ended
    this.#queue = undefined
    this.#queueSinceMs = timers.now()
  }

  /** Overlapping parts cannot leave their queue, so a list that another broker could take over has none. */
  #mayOverlap(): boolean {
    const { table, instance, config } = this.#context
    const { mq: given } = this.#call
    const bulk = this.#bulk
    // The first responses decide whether a quota takes the list.
    if (!bulk.waitsForQuota) return false
    const mq = given === undefined ? this.#queue : table.userQueue(given)
    // A part must not fail because the list's own earlier ones have filled the producer.
    if (mq === undefined || config.onBackPressure === 'fail') return false
    const brokerName = table.brokerNameOf(mq)
    if (instance.features.of(instance.routes.masterAddress(brokerName) ?? '')?.isOwn !== true) return false
    return (
      given !== undefined || table.get(mq.topic)?.messageQueues.every(each => each.brokerName === brokerName) === true
    )
  }

  #partBytes(mayOverlap: boolean): number {
    const { window } = this.#bulk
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
function splitResult(result: SendResult, rows: Rows, indexes: readonly number[], results: SendResult[]): void {
  const msgIds = result.msgId === '' ? undefined : result.msgId.split(',')
  const offsetMsgIds = splitIds(result.offsetMsgId, indexes.length)
  const isWhole = msgIds !== undefined && msgIds.length !== indexes.length
  for (let at = 0; at < indexes.length; at++) {
    const row = indexes[at]!
    const offsetMsgId = offsetMsgIds[at] ?? result.offsetMsgId
    results[row] = isWhole ? result : partOf(result, at, msgIds?.[at] ?? rows.idAt(row), offsetMsgId)
  }
}
