import { ConnectionError, type RocketMQError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { MQFaultStrategy } from '../../route/fault-strategy.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
import type { ClientInstance } from '../client-instance.js'
import type { BackPressure } from './back-pressure.js'
import { byPriority, fixedQueue, nextQueue } from './choose-queue.js'
import { keyOf } from './content.js'
import { Draft } from './draft.js'
import { Lines } from './lines.js'
import { Outlet } from './outlet.js'
import type { PublishTable } from './publish-table.js'
import { Pulse } from './pulse.js'
import type { SendResult } from './result.js'
import { type SendMode, attemptTimeoutMs } from './retries.js'
import { Send } from './send.js'
import type { ResultListener, SendContent, SendPlan, SendSettings } from './types.js'
import { newPromise, takeResolve } from './waiter.js'

/** A larger body is not kept twice while it is in flight, by its caller and by its batch. */
const MAX_ORDINARY_BODY_BYTES = 64 * 1024

/**
 * The path of every send: of producers, of `Admin`, and of the consumers' retries and traces. internals/client.md has
 * its diagram. An ordinary send goes straight into the batch for its broker. Any other becomes a {@link Send} first.
 */
export class Sender {
  readonly pulse = new Pulse()
  readonly lines = new Lines(this.pulse)
  /** The brokers that have got one-way sends. */
  readonly onewayAddresses = new Set<string>()
  /** From now on no send waits for an unavailable broker. */
  isClosing = false
  readonly #outlets = new Map<string, Outlet>()
  #serial = 0
  #unfinished = 0
  #onIdle: (() => void) | undefined

  /** @param faults only when `sendLatencyFaultEnable` is on */
  constructor(
    readonly instance: ClientInstance,
    readonly settings: SendSettings,
    readonly table: PublishTable,
    readonly backPressure: BackPressure,
    readonly faults?: MQFaultStrategy
  ) {}

  /**
   * Returns a promise if there is no callback. That of a one-way send resolves to undefined.
   *
   * @throws InvalidArgumentError from a selector
   */
  send(
    content: SendContent,
    plan: SendPlan,
    mode: SendMode,
    callback?: ResultListener<SendResult>
  ): Promise<SendResult | undefined> | undefined {
    const info = plan.extras === undefined && this.#isOrdinary(content, mode) ? this.routeOf(content.topic) : undefined
    if (info === undefined) return this.#sendWithState(content, plan, mode, callback, undefined)
    const fixed = fixedQueue(info, plan, content)
    const mq = fixed ?? byPriority(info, nextQueue(this.faults, info), content.priority)
    const brokerName = this.table.brokerNameOf(mq)
    const address = this.instance.routes.masterAddress(brokerName)
    const keepsPlace = fixed !== undefined && mode !== 'oneway'
    const line = this.lines.of(mq)
    line.openBatch?.launch()
    const serial = keepsPlace ? this.nextSerial() : 0
    const mayLeave = address !== undefined && this.#takesAsItIs(address, content)
    if (!mayLeave || !line.lets(address, serial, keyOf(content))) {
      return this.#sendWithState(content, fixed === undefined ? plan : { ...plan, mq }, mode, callback, mq)
    }
    const outlet = this.outletOf(brokerName)
    if (mode === 'oneway') {
      this.onewayAddresses.add(this.instance.sendAddress(address))
      outlet.write(address, 0, 0, mq, content, undefined, undefined, 0)
      return Promise.resolve(undefined)
    }
    const timeoutMs = plan.timeoutMs ?? this.settings.sendMsgTimeout
    const requestMs = attemptTimeoutMs(this.settings, { mode, isPinned: keepsPlace, attempts: undefined }, timeoutMs)
    const promise = callback === undefined ? newPromise() : undefined
    this.#unfinished++
    outlet.write(address, timeoutMs, requestMs, mq, content, plan.series, callback ?? takeResolve(), serial)
    return promise
  }

  /** The route by which a new send may choose its queue now. */
  routeOf(topic: string): TopicPublishInfo | undefined {
    return this.lines.awaitsRoute(topic) ? undefined : this.table.get(topic)
  }

  outletOf(brokerName: string): Outlet {
    let outlet = this.#outlets.get(brokerName)
    if (outlet === undefined) this.#outlets.set(brokerName, (outlet = new Outlet(this, brokerName)))
    return outlet
  }

  /** The next position in the order of the calls, from 1. */
  nextSerial(): number {
    return ++this.#serial
  }

  /** A send has succeeded or failed for good. @param admittedBytes undefined if back-pressure has not admitted it */
  ended(admittedBytes: number | undefined): void {
    if (admittedBytes !== undefined) this.backPressure.release(admittedBytes)
    this.#leave()
  }

  /** Their promises have resolved, so this is all that their caller can learn. */
  onewaysDropped(count: number, brokerName: string, cause: RocketMQError): void {
    const address = this.instance.routes.masterAddress(brokerName) ?? ''
    const sends = count === 1 ? 'a one-way send' : `${count} one-way sends`
    const text = `${sends} to broker ${brokerName} may not have left this process: ${cause.message}; use send() for messages that must not be lost`
    const error = new ConnectionError(text, address, { cause })
    if (this.table.status === undefined) this.instance.report(error, 'sending one-way')
    else this.table.status.report(error, 'sending one-way')
  }

  /** Makes {@link drained} wait for work that sends one request after another. */
  during<T>(work: Promise<T>): Promise<T> {
    this.#unfinished++
    return work.finally(() => this.#leave())
  }

  /** Stops waiting for unavailable brokers, and resolves once every send has ended. */
  async drained(): Promise<void> {
    this.isClosing = true
    this.lines.stopWaiting()
    if (this.#unfinished > 0) await new Promise<void>(resolve => (this.#onIdle = resolve))
  }

  #leave(): void {
    if (--this.#unfinished === 0) this.#onIdle?.()
  }

  #isOrdinary({ batch, reply, compress, deduplicationIds, body }: SendContent, mode: SendMode): boolean {
    if (batch || reply || compress || deduplicationIds !== undefined) return false
    return (
      body.length <= MAX_ORDINARY_BODY_BYTES && !this.backPressure.isFullFor(mode) && !this.instance.remoting.hasHooks
    )
  }

  /** Whether the broker is known to have timers, or to keep the order of a lite topic, if the message needs that. */
  #takesAsItIs(address: string, { timer, liteTopic }: SendContent): boolean {
    if (!timer && liteTopic === undefined) return true
    const features = this.instance.features.of(address)
    return liteTopic === undefined ? features?.isBefore5 === false : features?.isOwn === true
  }

  #sendWithState(
    content: SendContent,
    plan: SendPlan,
    mode: SendMode,
    callback: ResultListener<SendResult> | undefined,
    chosen: MessageQueue | undefined
  ): Promise<SendResult | undefined> | undefined {
    const promise = callback === undefined ? newPromise() : undefined
    this.#unfinished++
    const kept = content instanceof Draft ? content.copy() : content
    new Send(this, kept, plan, mode, callback ?? takeResolve()).begin(chosen)
    return promise
  }
}
