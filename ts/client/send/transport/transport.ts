/**
 * What lies between a send and its connection. A {@link Transport} takes an attempt, and reports how that has ended.
 * `Entries` is the transport for our broker, and `Lists` the one for all others.
 *
 * @packageDocumentation
 */
import { randomBytes } from 'node:crypto'
import { type RocketMQError, asRocketMQError } from '../../../errors.js'
import type { Compressor } from '../../../message/compressor.js'
import type { MessageQueue } from '../../../message/message-queue.js'
import type { UnusualFields } from '../../../remoting/send-header.js'
import {
  ALL_ENTRIES,
  type RemotingCommand,
  type RequestWaiter,
  type SendTemplate,
  type SendTemplateFields
} from '../../../remoting/types.js'
import { SOON, timers } from '../../../timers.js'
import type { Features } from '../../broker-features.js'
import type { ClientInstance } from '../../client-instance.js'
import type { SendHealth } from '../../server-health.js'
import type { BackPressure, Charge, Unfinished } from '../flow/back-pressure.js'
import type { RetryTimer } from '../flow/clock.js'
import { QuotaWaits } from '../flow/quotas.js'
import { Window } from '../flow/window.js'
import type { SendContent } from '../model/content.js'
import type { Outcome } from '../model/errors.js'
import type { Binding, ListSettings, SendPlan, Waiter } from '../model/plan.js'
import type { SendResult } from '../model/result.js'
import type { Routing } from '../route/publish-table.js'
import type { SendQueue, Sequence } from '../route/send-queue.js'
import type { QueueTypes } from '../route/topic-types.js'
import type { Oneways } from './oneways.js'

/** Carries the attempts of one producer to one broker. */
export interface Transport {
  /** @throws what an RPC hook throws, ClientStateError, and InvalidArgumentError for a body that was transferred */
  append(attempt: Attempt): void
}

/** A queue that attempts go to. */
export interface Target {
  readonly mq: MessageQueue
  readonly wireTopic: string
  readonly queue: SendQueue
}

/** One attempt of a send, on its way into a transport. It is a class for the same reason as `SendContent`. */
export class Attempt {
  declare readonly target: Target
  /** Its broker's master, as of now. */
  declare master: Master
  declare readonly binding: Binding
  declare content: SendContent
  declare readonly plan: SendPlan
  declare readonly waiter: Waiter
  /** Its place in the order of the calls. */
  declare readonly serial: number
  /** The time that its send has left. */
  declare timeoutMs: number
  /** The time of this attempt, which may be less. It is 0 if the attempt gets no response. */
  declare requestMs: number
  /** How long ago its send was called. */
  declare ageMs: number
  /** Set for a send with state of its own. Any other is counted by its batch, which also gives it its result. */
  declare owner: AttemptOwner | undefined
  declare unusualFields: UnusualFields | undefined

  constructor(
    target: Target,
    master: Master,
    binding: Binding,
    content: SendContent,
    plan: SendPlan,
    waiter: Waiter,
    serial: number,
    timeoutMs: number,
    requestMs: number
  ) {
    this.target = target
    this.master = master
    this.binding = binding
    this.content = content
    this.plan = plan
    this.waiter = waiter
    this.serial = serial
    this.timeoutMs = timeoutMs
    this.requestMs = requestMs
    this.ageMs = 0
    this.owner = undefined
    this.unusualFields = plan.unusualFields
  }

  /** What numbers it, if it keeps its place. The broker checks no number of a one-way send or a reply. */
  get sequence(): Sequence | undefined {
    return this.binding === 'none' || this.requestMs === 0 || this.content.reply
      ? undefined
      : this.target.queue.sequence
  }
}

/**
 * - `stored`, `refused`: the broker has responded.
 * - `failed`: there was no response, or it was malformed.
 * - `final`: no other attempt could succeed.
 * - `repeat`: it was not stored because of other messages, which uses up no retry.
 * - `recalled`: it has not left, and has to wait in its send queue again.
 * - `expired`: its time is over, while the transport goes on for other attempts.
 */
export type AttemptEnd =
  | { readonly kind: 'stored'; readonly result: SendResult; readonly wireBytes: number }
  | { readonly kind: 'refused'; readonly response: RemotingCommand }
  | { readonly kind: 'failed' | 'repeat'; readonly error: RocketMQError }
  | { readonly kind: 'final'; readonly error: RocketMQError; readonly outcome: Outcome }
  | { readonly kind: 'recalled' | 'expired' }

/** A send with state of its own, as a transport sees it. */
export interface AttemptOwner {
  /** It may end before its attempt does. */
  readonly isEnded: boolean
  /** The attempt is on its way to the connection. A transport may have given it another queue and born time. */
  onLeft(target: Target, bornTimestampMs: number): void
  /** Called once for each attempt. */
  onEnd(end: AttemptEnd): void
  handleAbort(): void
}

/** What all sends of a producer share. */
export interface SendContext extends Routing {
  /** Set only if sends may be combined. */
  readonly lists: ListSettings | undefined
  readonly backPressure: BackPressure
  readonly unfinished: Unfinished
  readonly retryTimer: RetryTimer
  readonly compressor: Compressor
  readonly oneways: Oneways
  readonly queueTypes: QueueTypes
  /** From then on no send waits for an unavailable broker. */
  readonly isClosing: boolean
  /** The warning about lists that a broker may lose is given once. */
  hasWarnedOfLists: boolean
  targetOf(mq: MessageQueue): Target
  /**
   * Gives a send state of its own, because its first attempt has failed or has to wait.
   *
   * @param address where the attempt goes
   */
  adopt(attempt: Attempt, address: string, charge: Charge, hasLeft: boolean): AttemptOwner
}

/** What the sends to one broker have to know of its master. It holds until a route or a connection changes. */
export interface Master {
  /** Undefined while the broker has no master. */
  readonly address: string | undefined
  /** Undefined until the master has responded on its current connection. */
  readonly features: Features | undefined
  /** The same, or else the features of its last connection. */
  readonly latest: Features | undefined
  /** Whether a connection has closed since the server at its address last showed the id of the route. */
  readonly mayBeReplaced: boolean
  /** Whether the entries of a batch leave in one frame. */
  readonly sharesFrames: boolean
  /** Whether it may store the requests of a connection in any order. */
  readonly mayReorder: boolean
  readonly window: Window
  readonly quotas: QuotaWaits
  readonly health: SendHealth
  /** What all requests to it have in common. */
  readonly header: SendTemplateFields
  readonly template: SendTemplate
}

/** What a transport has to learn from the requests of another. */
export interface LinkListener {
  /** A message was stored outside any list. @param wasKeyless see `isKeyless()` */
  onStoredSingle(result: SendResult, wasKeyless: boolean): void
  onRequestEnded(): void
}

/** What the transports of one producer to one broker share. */
export class Link {
  readonly quotas = new QuotaWaits()
  /** The number of writes of batches that have not got all their responses. */
  inFlight = 0
  listener: LinkListener | undefined = undefined
  readonly #producerId = randomBytes(8).toString('hex')
  #master: Master
  #version: number

  constructor(
    readonly context: SendContext,
    readonly brokerName: string
  ) {
    this.#version = versionOf(context.instance)
    this.#master = this.#findMaster(undefined)
  }

  get master(): Master {
    const version = versionOf(this.context.instance)
    if (version === this.#version) return this.#master
    this.#version = version
    return (this.#master = this.#findMaster(this.#master))
  }

  /** Whether an attempt that was prepared for this address can still leave. */
  stillTakes(address: string): boolean {
    return this.master.address === address && !this.context.instance.sendHealth.isHeld(address)
  }

  /** Behind a broker that hangs, each turn of a key would delay a shutdown by a timeout. */
  isSilentAtShutdown(timeoutMs: number): boolean {
    return this.context.isClosing && timers.now() - this.master.window.servedAtMs >= timeoutMs
  }

  /** Counts an attempt without an owner, for back-pressure and in its send queue. */
  admit({ target, binding, content }: Attempt, address: string): Charge {
    if (binding !== 'none') target.queue.attemptBegan(address)
    return this.context.backPressure.admit(content.bodyBytes, isAutoBatched(this.context, content))
  }

  /** Gives entries to the connection. Returns the token of their requests, unless the waiter gets a failure. */
  submit(
    address: string,
    entries: Buffer,
    timeoutMs: number,
    isShared: boolean,
    waiter: RequestWaiter
  ): number | undefined {
    const { instance } = this.context
    const { template } = this.master
    try {
      return instance.remoting.send(instance.sendAddress(address), template, entries, timeoutMs, isShared, waiter)
    } catch (error) {
      // The connections were closed while the batch was open.
      void SOON.then(() => waiter.onFailed(ALL_ENTRIES, asRocketMQError(error)))
      return undefined
    }
  }

  requestEnded(): void {
    this.inFlight--
    this.listener?.onRequestEnded()
  }

  #findMaster(former: Master | undefined): Master {
    const { instance, settings, compressor } = this.context
    const { brokerName } = this
    const address = instance.routes.masterAddress(brokerName)
    const storeId = instance.routes.storeId(brokerName)
    const features = instance.features.of(address ?? '')
    const latest = instance.features.latest(address ?? '')
    const { producerGroup, createTopicKey: defaultTopic, defaultTopicQueueNums, unitMode } = settings
    const fixed = {
      producerGroup,
      defaultTopic,
      defaultTopicQueueNums,
      brokerName,
      unitMode,
      producerId: this.#producerId
    }
    // The addon takes no field that is undefined.
    const header: SendTemplateFields = storeId === undefined ? fixed : { ...fixed, storeId }
    const hasSameHeader = former !== undefined && former.header.storeId === storeId
    return {
      address,
      features,
      latest,
      mayBeReplaced: storeId !== undefined && latest !== undefined && features?.storeId !== storeId,
      sharesFrames: features?.takesSharedFrames === true && !instance.remoting.hasHooks,
      mayReorder: latest?.isOwn !== true,
      window: address === undefined ? new Window() : instance.windows.of(address),
      quotas: this.quotas,
      health: instance.sendHealth,
      header,
      template: hasSameHeader ? former.template : instance.remoting.sendTemplate(header, compressor)
    }
  }
}

/** Whether `autoBatch: true` applies to a send. */
export function isAutoBatched({ lists }: SendContext, { mayCombine }: SendContent): boolean {
  return mayCombine && lists?.isAutoBatch === true
}

/** Both counts only grow. */
function versionOf({ routes, features }: ClientInstance): number {
  return routes.version + features.version
}
