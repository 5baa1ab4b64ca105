import { dropsListResponses } from '../../causes.js'
import { BrokerError, RocketMQError } from '../../errors.js'
import { MessageConst, encodeProperty } from '../../message/properties.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { entryBytesAtMost } from '../../remoting/send-entries.js'
import { SOON, timers } from '../../timers.js'
import type { Features } from '../broker-features.js'
import type { BrokerBatcher } from './broker-batcher.js'
import type { Bulk } from './bulk.js'
import { type SendContent, isKeyless, turnKeysOf } from './content.js'
import { UnsafeListError, lossyListsError } from './failure.js'
import { FirstBurst } from './first-burst.js'
import type { Gate } from './gate.js'
import type { SendResult } from './result.js'
import type { Sender } from './sender.js'
import { IdleMap } from '../idle-map.js'

/** An operator may raise the broker's limit. */
const REFUSAL_MEMORY_MS = 10 * 60_000
/**
 * A broker that has refused a list and stored its messages may only have recovered meanwhile. Each repeat doubles this.
 */
const FIRST_PAUSE_MS = 10_000
/** For so long after it was last overloaded, a broker that drops the responses to lists gets single sends. */
const OVERLOAD_MEMORY_MS = 10_000
/** The properties of a message in a list must leave room for those that are added. */
const MAX_PROPERTIES_BYTES = 30_000
const NO_PROPERTIES = Buffer.alloc(0)

/** What a broker demands of automatic lists. */
export interface ListRules {
  /**
   * The encoded properties that Apache's broker adds to a single message, but with DLedger or since 5.3.4 not to those
   * of a list (`broker/processor/AbstractSendMessageProcessor.java#buildMsgContext`). Without the region, consumers
   * write no trace.
   */
  readonly addedProperties: Buffer
  /**
   * Whether a list may have only one ordering key. A proxy needs a key in the header, and the broker behind it may give
   * that to all messages.
   */
  readonly separatesKeys: boolean
}

/** Whether a request has failed because its list was too large, or because the server takes no lists. */
export function isListRefusal(error: unknown): boolean {
  if (error instanceof UnsafeListError) return true
  if (error instanceof BrokerError) return error.refusalCause === 'tooLarge' || takesNoLists(error)
  return error instanceof RocketMQError && isListRefusal(error.cause)
}

/**
 * Apache's proxy up to 5.3.2 misreads the header of a list, so it finds the wrong type or takes its client for too old.
 */
function takesNoLists({ responseCode, requestCode, refusalCause }: BrokerError): boolean {
  if (requestCode !== RequestCode.SEND_BATCH_MESSAGE) return false
  if (responseCode === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) return true
  return responseCode === ResponseCode.VERSION_NOT_SUPPORTED || refusalCause === 'wrongMessageType'
}

/** What a producer has learnt about how one broker takes lists. */
export class ListSupport {
  readonly #sender: Sender
  readonly #batcher: BrokerBatcher
  readonly #brokerName: string
  #refused: { readonly maxBytes: number; readonly untilMs: number } | undefined
  #pauseMs = FIRST_PAUSE_MS
  #overloadedAtMs: number | undefined
  /** From the last response that has acknowledged a send. */
  #stored: { readonly regionId: string; readonly traceOn: boolean } | undefined
  /** See {@link ListRules.addedProperties}. */
  #added: Buffer | undefined
  /**
   * The topics that have taken a message without `keys`. One with compaction refuses such a message only if it is sent
   * by itself. In a list it is acknowledged, and never delivered.
   */
  readonly #takesKeyless = new IdleMap<true>()
  /** By topic. */
  readonly #firstBursts = new IdleMap<FirstBurst>()

  constructor(sender: Sender, batcher: BrokerBatcher) {
    this.#sender = sender
    this.#batcher = batcher
    this.#brokerName = batcher.header.brokerName
  }

  /** The largest list that is worth trying; 0 if the broker takes none. */
  get maxBytes(): number {
    if (this.#refused !== undefined && timers.now() >= this.#refused.untilMs) this.#refused = undefined
    return this.#refused?.maxBytes ?? Infinity
  }

  /** The same for the lists of a `sendBatch()`. Until the broker is known, a list may try: {@link allows} stops it. */
  maxBytesFor(bulk: Bulk): number {
    const features = this.#features
    return features === undefined || this.allows(features, bulk) ? this.maxBytes : 0
  }

  /**
   * Whether this package may make lists of its own accord.
   *
   * @param bulk the `sendBatch()` that they are for, whose messages all have one topic
   */
  allows({ lists }: Features, bulk?: Bulk): boolean {
    const { lists: settings, instance } = this.#sender
    if (lists === 'safe' || settings?.isAutoBatch === true) return true
    if (lists !== 'unchecked') return false
    // A broker that checks permissions refuses every unsigned request. An RPC hook may sign.
    const isSigned = instance.config.credentials !== undefined || instance.remoting.hasHooks
    return !isSigned || bulk?.hasStoredSingle === true
  }

  /** A list that is not automatic, as the broker needs it. */
  fitted(list: SendContent): SendContent {
    this.#warnIfLossy(this.#features)
    return this.#sender.queueTypes.fit(this.#batcher.master, list)
  }

  /** A list leaves that the application has asked for. */
  #warnIfLossy(features: Features | undefined): void {
    const sender = this.#sender
    if (features?.lists !== 'lossy' || sender.hasWarnedOfLists) return
    sender.hasWarnedOfLists = true
    // Later, because `onError` may send, and the caller is in the middle of a batch.
    void SOON.then(() => sender.table.status?.report(lossyListsError(this.#brokerName), 'sending a batch'))
  }

  /** Whether the broker gets a send in an automatic list, if that would help. */
  takes(content: SendContent): boolean {
    const entryBytes = entryBytesAtMost(content.topic, content)
    const { isAutoBatch, maxKeyedBytes } = this.#sender.lists!
    const hasKey = turnKeysOf(content) !== undefined
    if (entryBytes - content.bodyBytes > MAX_PROPERTIES_BYTES || 2 * entryBytes > this.maxBytes) return false
    if (hasKey && 2 * content.bodyBytes >= maxKeyedBytes) return false
    // Without lists, each send with a key would cost a round trip.
    return isAutoBatch || (this.#knowsEnough(content) && (hasKey || !this.#isOverloaded))
  }

  /** What a new list has to obey. */
  rules(): ListRules {
    const features = this.#features
    this.#warnIfLossy(features)
    return {
      addedProperties: this.#addedProperties(features),
      separatesKeys: features?.isProxy !== false
    }
  }

  /** The gate at which a send has to wait before it leaves, if there is one. */
  closedGate(content: SendContent): Gate | undefined {
    const { instance, lists, settings } = this.#sender
    if (content.labels === undefined || lists!.isAutoBatch) return undefined
    const features = this.#features
    if (this.#getsNoLists(features) || this.#knowsEnough(content)) return undefined
    const address = this.#batcher.master.address!
    let burst = this.#firstBursts.get(content.topic)
    if (burst === undefined) this.#firstBursts.set(content.topic, (burst = new FirstBurst(address)))
    const { isWaiting } = burst
    const gate = burst.closedGate()
    if (gate === undefined || isWaiting || features !== undefined) return gate
    // After a failure the sends leave, and report what is wrong with the connection.
    instance.features.learnMore(address, settings.producerGroup, settings.sendMsgTimeout).then(
      () => this.#endIfKnown(burst),
      () => burst.end()
    )
    return gate
  }

  /** A send leaves outside a list. */
  noteSingle(topic: string): void {
    const burst = this.#batcher.master.sharesFrames ? undefined : this.#firstBursts.get(topic)
    if (burst !== undefined) burst.sends++
  }

  /** @param wasKeyless whether the message had no `keys`, and could have gone into a list */
  noteStored(result: SendResult, wasKeyless: boolean): void {
    const { topic } = result.messageQueue
    if (wasKeyless && !this.#takesKeyless.get(topic)) this.#takesKeyless.set(topic, true)
    this.#noteProperties(result)
    const burst = this.#firstBursts.get(topic)
    if (burst === undefined) return
    burst.hasStored = true
    if (burst.isWaiting) this.#endIfKnown(burst)
  }

  noteFailure(topic: string, error: RocketMQError): void {
    if (error instanceof BrokerError && dropsListResponses(error.remark)) this.#overloadedAtMs = timers.now()
    // The waiting sends may have to find another broker.
    const burst = this.#firstBursts.get(topic)
    if (burst?.isWaiting === true) burst.end()
  }

  /** The broker has refused an automatic list, and has not said that lists or their size are the cause. */
  refusedList(messages: number): RefusedList {
    return new RefusedList(this.#brokerName, messages, () => this.#pause())
  }

  /** The broker has stored an automatic list. */
  noteStoredList(): void {
    this.#pauseMs = FIRST_PAUSE_MS
  }

  /** The broker has refused a list of this size as a whole. */
  noteRefusal(error: BrokerError, listBytes: number): void {
    const maxBytes = takesNoLists(error) ? 0 : Math.min(this.maxBytes, Math.floor(listBytes / 2))
    this.#refused = { maxBytes, untilMs: timers.now() + REFUSAL_MEMORY_MS }
  }

  #pause(): void {
    // The lists that were in flight together count once.
    if (this.maxBytes === 0) return
    this.#refused = { maxBytes: 0, untilMs: timers.now() + this.#pauseMs }
    this.#pauseMs = Math.min(2 * this.#pauseMs, REFUSAL_MEMORY_MS)
  }

  get #features(): Features | undefined {
    return this.#batcher.master.latest
  }

  /** Whether it is known that the broker needs no automatic lists, or must not get any. */
  #getsNoLists(features: Features | undefined): boolean {
    return features !== undefined && (features.isOwn === true || !this.allows(features))
  }

  #noteProperties({ regionId, traceOn }: SendResult): void {
    if (regionId === this.#stored?.regionId && traceOn === this.#stored.traceOn) return
    this.#stored = { regionId, traceOn }
    this.#added = undefined
  }

  #addedProperties(features: Features | undefined): Buffer {
    if (this.#stored === undefined || features === undefined || features.isOwn === true) return NO_PROPERTIES
    if (this.#added !== undefined) return this.#added
    // A proxy replaces the broker's switch in a response with its own, which is off by default while the broker's is
    // on.
    const traceOn = this.#stored.traceOn || features.isProxy
    const cluster = this.#sender.instance.routes.clusterOf(this.#brokerName)
    const text =
      encodeProperty(MessageConst.MSG_REGION, this.#stored.regionId) +
      encodeProperty(MessageConst.TRACE_SWITCH, String(traceOn)) +
      (cluster === undefined ? '' : encodeProperty(MessageConst.CLUSTER, cluster))
    return (this.#added = Buffer.from(text))
  }

  get #isOverloaded(): boolean {
    return this.#overloadedAtMs !== undefined && timers.now() - this.#overloadedAtMs < OVERLOAD_MEMORY_MS
  }

  /**
   * Whether the broker gains by lists, and enough is known to make it treat a message in a list as it does a single
   * one.
   */
  #knowsEnough(content: SendContent): boolean {
    const features = this.#features
    if (features === undefined || this.#getsNoLists(features)) return false
    return this.#stored !== undefined && (!isKeyless(content) || this.#takesKeyless.get(content.topic) === true)
  }

  #endIfKnown(burst: FirstBurst): void {
    const features = this.#sender.instance.features.latest(burst.address)
    if (this.#getsNoLists(features) || (features !== undefined && burst.hasStored)) burst.end()
  }
}

/**
 * An automatic list that a broker has refused. Each of its messages gets one attempt by itself at that broker. If all
 * of those are stored, the broker has objected to the list and not to a message, as hosted services do.
 */
export class RefusedList {
  #unstored: number
  readonly #onAllStored: () => void

  constructor(
    readonly brokerName: string,
    messages: number,
    onAllStored: () => void
  ) {
    this.#unstored = messages
    this.#onAllStored = onAllStored
  }

  noteStoredAlone(): void {
    if (--this.#unstored === 0) this.#onAllStored()
  }
}
