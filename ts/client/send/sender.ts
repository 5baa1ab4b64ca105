import { AbortedError, asRocketMQError } from '../../errors.js'
import { Compressor, isShortBacklog } from '../../message/compressor.js'
import type { MQFaultStrategy } from '../../route/fault-strategy.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
import type { ClientInstance } from '../client-instance.js'
import { isAdmitted } from './admission.js'
import { needsOwnRequest } from './attempt.js'
import type { BackPressure, Charge } from './back-pressure.js'
import type { Bulk } from './bulk.js'
import { keyOf, toKeep, turnKeysOf } from './content.js'
import { DroppedOneways } from './dropped-oneways.js'
import { SendQueues } from './send-queues.js'
import { ListHeaders } from './list-headers.js'
import { BrokerBatcher } from './broker-batcher.js'
import { Destination } from './destination.js'
import type { PublishTable } from './publish-table.js'
import { RetryTimer } from './retry-timer.js'
import type { SendResult } from './result.js'
import { type SendMode, attemptTimeoutMs } from './retries.js'
import { Send } from './send.js'
import type { ListSettings, ResultListener, SendContent, SendPlan, SendSettings } from './types.js'
import { type Waiter, fulfil, newPromise, takeResolve } from './waiter.js'

/** A larger body is not kept twice while it is in flight, by its caller and by its batch. */
const MAX_SMALL_BODY_BYTES = 64 * 1024

/**
 * The path of every send: of producers, of `Admin`, and of the consumers' retries and traces. internals/client.md has
 * its diagram. A send goes straight into the batch for its broker. One that has to wait becomes a {@link Send} first.
 */
export class Sender {
  readonly retryTimer = new RetryTimer()
  readonly sendQueues = new SendQueues(this.retryTimer)
  readonly listHeaders = new ListHeaders(this)
  readonly compressor: Compressor
  /** The brokers that have got one-way sends. */
  readonly onewayAddresses = new Set<string>()
  readonly droppedOneways = new DroppedOneways(this)
  /** From now on no send waits for an unavailable broker. */
  isClosing = false
  /** The warning about lists that a broker may lose is given once. */
  hasWarnedOfLists = false
  readonly #batchers = new Map<string, BrokerBatcher>()
  #lastBatcher: BrokerBatcher | undefined
  #serial = 0
  #unfinished = 0
  #onIdle: (() => void) | undefined

  /** `faults` is set only with `sendLatencyFaultEnable`, and `lists` only if sends may be combined. */
  constructor(
    readonly instance: ClientInstance,
    readonly settings: SendSettings,
    readonly table: PublishTable,
    readonly backPressure: BackPressure,
    readonly faults?: MQFaultStrategy,
    readonly lists?: ListSettings
  ) {
    this.compressor = new Compressor(settings.compressLevel)
  }

  /**
   * Returns a promise if there is no callback. That of a one-way send resolves to undefined.
   *
   * @throws InvalidArgumentError from a selector or a hook, AbortedError, ClientStateError
   */
  send(
    content: SendContent,
    plan: SendPlan,
    mode: SendMode,
    callback?: ResultListener<SendResult>
  ): Promise<SendResult | undefined> | undefined {
    checkNotAborted(content, plan)
    const place = new Destination(this)
    const address = this.#findFreeWay(content, plan, mode, place)
    const promise = callback === undefined ? newPromise() : undefined
    const waiter = callback ?? takeResolve()
    this.#unfinished++
    if (address === undefined) {
      new Send(this, toKeep(content, plan), plan, mode, waiter, place).begin()
      return promise
    }
    const serial = place.mayMove ? 0 : this.nextSerial()
    const sendQueue = plan.observer === undefined ? undefined : this.sendQueues.of(place.mq!)
    const isBlocked = sendQueue?.block() === true
    try {
      this.#write(this.#observed(content, plan, place, address), plan, mode, waiter, place, address, serial)
    } catch (thrown) {
      const error = asRocketMQError(thrown)
      plan.observer?.ended(error, undefined)
      this.#leave()
      throw error
    } finally {
      if (isBlocked) sendQueue.unblock()
    }
    return promise
  }

  /** Whether a send waits for its compressed body. Otherwise the addon compresses that with the rest of its batch. */
  compressesFirst(content: SendContent, { observer, unusualFields }: SendPlan, mode: SendMode): boolean {
    if (!content.compress) return false
    const isSeen = observer?.hasHooks === true || needsOwnRequest(this, content, unusualFields)
    if (isSeen || mode === 'oneway' || content.bodyBytes > MAX_SMALL_BODY_BYTES) return true
    // A batch holds up all later ones to its broker, and its wait counts as time of the request.
    const { compressType, compressLevel, sendMsgMaxTimeoutPerRequest } = this.settings
    return sendMsgMaxTimeoutPerRequest >= 0 || !isShortBacklog(compressType, compressLevel, this.backPressure.bytes)
  }

  /** Whether a send has to wait for the earlier ones with its key, because only our broker keeps their order. */
  needsTurn(content: SendContent, address: string): boolean {
    if (turnKeysOf(content) === undefined) return false
    const { features } = this.instance
    // While a connection is replaced, only a broker that checks the order is trusted to be the same again.
    return (features.of(address)?.isOwn ?? features.latest(address)?.checksOrder) !== true
  }

  /** Whether `autoBatch: true` applies to a send. */
  isAutoBatched({ labels }: SendContent): boolean {
    return labels !== undefined && this.lists!.isAutoBatch
  }

  /** Counts a send for back-pressure. @param bodyBytes before compression */
  admit(bodyBytes: number, content: SendContent): Charge {
    return this.backPressure.admit(bodyBytes, this.isAutoBatched(content))
  }

  /** The largest list that a bulk should try on every broker of a topic; 0 if its messages have to go singly. */
  maxListBytes(topic: string, bulk: Bulk): number {
    return Math.min(...this.#brokersOf(topic).map(name => this.batcherOf(name).listSupport.maxBytesFor(bulk)))
  }

  /** Whether all brokers of a topic are known to be this package's. */
  hasOnlyOwnBrokers(topic: string): boolean {
    const { features, routes } = this.instance
    const names = this.#brokersOf(topic)
    return names.length > 0 && names.every(name => features.latest(routes.masterAddress(name) ?? '')?.isOwn === true)
  }

  /** The sends for a master that takes none get only half of back-pressure's room, or they would stop all others. */
  crowdsOutOthers(place: Destination, { bulk }: SendPlan): boolean {
    return this.backPressure.isHalfFull && bulk === undefined && place.isLeftBehind
  }

  /** The route by which a new send may choose its queue now. */
  routeOf(topic: string): TopicPublishInfo | undefined {
    return this.sendQueues.awaitsRoute(topic) ? undefined : this.table.get(topic)
  }

  batcherOf(brokerName: string): BrokerBatcher {
    if (this.#lastBatcher?.header.brokerName === brokerName) return this.#lastBatcher
    let batcher = this.#batchers.get(brokerName)
    if (batcher === undefined) this.#batchers.set(brokerName, (batcher = new BrokerBatcher(this, brokerName)))
    return (this.#lastBatcher = batcher)
  }

  /** The next position in the order of the calls, from 1. */
  nextSerial(): number {
    return ++this.#serial
  }

  /** A send has succeeded or failed for good. @param charge undefined if back-pressure has not admitted it */
  ended(bodyBytes: number, charge: Charge | undefined): void {
    if (charge !== undefined) this.backPressure.release(bodyBytes, charge)
    this.#leave()
  }

  /** Makes {@link drained} wait for work that sends one request after another. */
  during<T>(work: Promise<T>): Promise<T> {
    this.#unfinished++
    return work.finally(() => this.#leave())
  }

  /** Stops waiting for unavailable brokers, and resolves once every send has ended. */
  async drained(): Promise<void> {
    this.isClosing = true
    for (const batcher of this.#batchers.values()) batcher.submitAll()
    this.sendQueues.stopWaiting()
    if (this.#unfinished > 0) await new Promise<void>(resolve => (this.#onIdle = resolve))
  }

  #brokersOf(topic: string): string[] {
    return [...new Set(this.table.get(topic)?.messageQueues.map(mq => this.table.brokerNameOf(mq)))]
  }

  #leave(): void {
    if (--this.#unfinished === 0) this.#onIdle?.()
  }

  /**
   * The master that a new send can go to now; undefined if it has to wait. Either way, `place` may have got its queue.
   */
  #findFreeWay(content: SendContent, plan: SendPlan, mode: SendMode, place: Destination): string | undefined {
    if (plan.keepsPriority !== undefined || this.backPressure.isFullFor(mode)) return undefined
    // Only `transmit` finds out whether RPC hooks see a send in a list or by itself.
    if (this.instance.remoting.hasHooks || needsOwnRequest(this, content, plan.unusualFields)) return undefined
    if (this.compressesFirst(content, plan, mode)) return undefined
    const info = this.routeOf(content.topic)
    if (info === undefined) return undefined
    place.mq = place.first(info, plan, content)
    const address = this.instance.routes.masterAddress(place.brokerName)
    if (address === undefined || !this.#takesAsItIs(address, content)) return undefined
    if (this.crowdsOutOthers(place, plan)) return undefined
    const { features, windows } = this.instance
    const { bulk } = plan
    if (bulk !== undefined && features.of(address) === undefined) return undefined
    const window = windows.of(address)
    if (bulk !== undefined) bulk.window = window
    const { quotas, listSupport } = this.batcherOf(place.brokerName)
    if (!isAdmitted(window, quotas, content.topic, mode, bulk !== undefined)) return undefined
    if (listSupport.closedGate(address, content) !== undefined) return undefined
    const keepsPlace = mode !== 'oneway' && !place.mayMove
    return this.sendQueues.of(place.mq).lets(address, keepsPlace, turnKeysOf(content) !== undefined)
      ? address
      : undefined
  }

  /** Whether enough is known of the broker: that it keeps the order of a key, has timers, or how it takes lists. */
  #takesAsItIs(address: string, content: SendContent): boolean {
    const { timer, liteTopic, batch } = content
    const { features } = this.instance
    if (this.needsTurn(content, address)) return false
    if (liteTopic !== undefined) return features.of(address)?.isOwn === true
    if (content.deduplicationIds !== undefined && features.of(address)?.brokerIgnoresUnknown !== false) return false
    if (timer) return features.of(address)?.hasTimers === true
    if (!batch && !this.isAutoBatched(content)) return true
    const broker = features.of(address)
    if (broker === undefined) return false
    if (batch) return broker.lists === 'safe' && !broker.copiesListHeader
    return !this.listHeaders.lacksQueueType(address, content.topic)
  }

  #observed(content: SendContent, plan: SendPlan, { mq }: Destination, address: string): SendContent {
    if (plan.observer === undefined && plan.choose === undefined) return content
    const observed = plan.observer?.attempt(mq!, this.instance.sendAddress(address), content) ?? content
    // A hook or the selector may have aborted it.
    checkNotAborted(content, plan)
    return observed
  }

  #write(
    content: SendContent,
    plan: SendPlan,
    mode: SendMode,
    waiter: Waiter,
    place: Destination,
    address: string,
    serial: number
  ): void {
    const mq = place.mq!
    const batcher = this.batcherOf(place.brokerName)
    if (mode === 'oneway') {
      batcher.writeOneway(address, mq, content)
      return this.#endOneway(batcher, plan, waiter)
    }
    const timeoutMs = plan.timeoutMs ?? this.settings.sendMsgTimeout
    const requestMs = attemptTimeoutMs(this.settings, mode, place, 0, timeoutMs)
    const terms = {
      address,
      timeoutMs,
      requestMs,
      isBulk: plan.bulk !== undefined,
      hasAllTime: requestMs === timeoutMs
    }
    const slot = batcher.write(terms, mq, place.mayMove, content)
    slot.follow(waiter, plan)
    slot.binding = place.binding
    slot.charge = this.admit(content.bodyBytes, content)
    slot.serial = serial
    const isReadBack = !content.batch && content.turnKeys === undefined && content.bodyBytes <= MAX_SMALL_BODY_BYTES
    if (!isReadBack) slot.content = toKeep(content, plan)
    if (serial !== 0) this.sendQueues.of(mq).attemptBegan(serial, keyOf(content), address)
    batcher.commit(slot)
  }

  /** It ends when the connection has it, because its caller may then exit. */
  #endOneway(batcher: BrokerBatcher, { observer }: SendPlan, waiter: Waiter): void {
    batcher.afterCompression(() => {
      observer?.ended(undefined, undefined)
      this.#leave()
      fulfil(waiter, undefined)
    })
  }
}

function checkNotAborted({ topic }: SendContent, { signal }: SendPlan): void {
  if (signal?.aborted === true) throw new AbortedError(`the send to topic ${topic}`, signal)
}
