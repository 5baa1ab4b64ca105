import { dropsListResponses } from '../../../../causes.js'
import { BrokerError, RocketMQError } from '../../../../errors.js'
import { MessageConst, encodeProperty } from '../../../../message/properties.js'
import { RETRY_PREFIX } from '../../../../message/topics.js'
import { RequestCode, ResponseCode } from '../../../../remoting/request-code.js'
import { entryBytesAtMost } from '../../../../remoting/send-entries.js'
import { SOON, timers } from '../../../../timers.js'
import type { Features } from '../../../broker-features.js'
import { IdleMap } from '../../../idle-map.js'
import type { Bulk } from '../../flow/bulk.js'
import { Gate } from '../../flow/window.js'
import { type SendContent, isKeyless, turnKeysOf } from '../../model/content.js'
import { type Objection, type Outcome, UnsafeListError, lossyListsError } from '../../model/errors.js'
import type { SendPlan } from '../../model/plan.js'
import { type SendResult, outcomeOf } from '../../model/result.js'
import type { AttemptEnd, AttemptOwner, Link, Master, SendContext } from '../transport.js'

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
/** Longer tags or ordering keys would leave too little room for the keys in the header of a list. */
const MAX_LABEL_LENGTH = 1_024
const NO_PROPERTIES = Buffer.alloc(0)
/** So many sends leave without waiting. A whole burst of single requests could overrun Apache's broker. */
const FIRST_SENDS = 8
/** If the first responses take longer, the waiting sends leave without lists. */
const MAX_WAIT_MS = 250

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

/** An automatic list that a broker has refused. Each of its messages gets one attempt by itself at that broker. */
export interface RefusedList {
  unstored: number
}

interface ListRefusals {
  /** The list that a send was refused in, until the send has had its attempt by itself. */
  list: RefusedList | undefined
  /** Whether that attempt was refused too. */
  wasAlone: boolean
}

/** Whether a message that a server would treat alike in a list goes into one (`DefaultMQProducer.java#canBatch`). */
export function isWorthList(
  { lists, backPressure, settings }: SendContext,
  content: SendContent,
  plan: SendPlan
): boolean {
  const { orderingKey, tags, bodyBytes } = content
  if (lists === undefined || plan.chooseFirst !== undefined || !backPressure.hasRoomInBatches) return false
  const hasKey = (orderingKey ?? content.turnKeys) !== undefined
  // A one-way send or a large body is worth a list only if it would otherwise cost its key a round trip.
  const isLarge = bodyBytes >= settings.compressMsgBodyOverHowmuch || 2 * bodyBytes >= lists.maxBytes
  if (!hasKey && (isLarge || plan.mode === 'oneway')) return false
  if ((tags?.length ?? 0) >= MAX_LABEL_LENGTH || (orderingKey?.length ?? 0) >= MAX_LABEL_LENGTH) return false
  // Brokers move only a single message from its chosen queue to the queue of its priority.
  if (content.priority !== undefined && (plan.mq ?? plan.choose) !== undefined) return false
  return !content.topic.startsWith(RETRY_PREFIX)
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
  readonly #link: Link
  readonly #context: SendContext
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

  /** By send, what lists have been refused with it. */
  readonly #refusals = new WeakMap<AttemptOwner, ListRefusals>()

  constructor(link: Link) {
    this.#link = link
    this.#context = link.context
  }

  /** The largest list that is worth trying; 0 if the broker takes none. */
  get maxBytes(): number {
    if (this.#refused !== undefined && timers.now() >= this.#refused.untilMs) this.#refused = undefined
    return this.#refused?.maxBytes ?? Infinity
  }

  /** The same for the lists of a `sendBatch()`. Until the broker is known, a list may try: {@link allows} stops it. */
  maxBytesFor(bulk: Bulk): number {
    const features = this.#features()
    return features === undefined || this.allows(features, bulk) ? this.maxBytes : 0
  }

  /**
   * Whether this package may make lists of its own accord.
   *
   * @param bulk the `sendBatch()` that they are for, whose messages all have one topic
   */
  allows({ lists }: Features, bulk?: Bulk): boolean {
    if (lists === 'safe') return true
    const { lists: settings, instance } = this.#context
    if (settings?.isAutoBatch === true) return true
    if (lists !== 'unchecked') return false
    // A broker that checks permissions refuses every unsigned request. An RPC hook may sign.
    const isSigned = instance.config.credentials !== undefined || instance.remoting.hasHooks
    return !isSigned || bulk?.hasStoredSingle === true
  }

  /** Why a list of `sendBatch()` must not leave, if it must not. */
  objectionTo({ topic }: SendContent, bulk: Bulk): Objection | undefined {
    const { features } = this.#link.master
    if (features === undefined || this.allows(features, bulk)) return undefined
    return { error: new UnsafeListError(this.#link.brokerName, topic), isFinal: false }
  }

  /** A list that is not automatic, as the broker needs it. */
  fitted(list: SendContent): SendContent {
    this.#warnIfLossy(this.#features())
    return this.#context.queueTypes.fit(this.#link.master, list)
  }

  /** A list leaves that the application has asked for. */
  #warnIfLossy(features: Features | undefined): void {
    const context = this.#context
    if (features?.lists !== 'lossy' || context.hasWarnedOfLists) return
    context.hasWarnedOfLists = true
    // Later, because `onError` may send, and the caller is in the middle of a batch.
    void SOON.then(() => context.table.status?.report(lossyListsError(this.#link.brokerName), 'sending a batch'))
  }

  /** Whether the broker gets a send in an automatic list, if that would help. */
  takes(content: SendContent, { latest }: Master): boolean {
    const entryBytes = entryBytesAtMost(content.topic, content)
    const { isAutoBatch, maxKeyedBytes } = this.#context.lists!
    const hasKey = turnKeysOf(content) !== undefined
    if (entryBytes - content.bodyBytes > MAX_PROPERTIES_BYTES || 2 * entryBytes > this.maxBytes) return false
    if (hasKey && 2 * content.bodyBytes >= maxKeyedBytes) return false
    // Without lists, each send with a key would cost a round trip.
    return isAutoBatch || (this.#knowsEnough(content, latest) && (hasKey || !this.#isOverloaded()))
  }

  /** What a new list has to obey. */
  rules(): ListRules {
    const features = this.#features()
    this.#warnIfLossy(features)
    return {
      addedProperties: this.#addedProperties(features),
      separatesKeys: features?.isProxy !== false
    }
  }

  /** The gate at which a send has to wait before it leaves, if there is one. */
  closedGate(content: SendContent, { address, latest: features }: Master): Gate | undefined {
    const { instance, lists, settings } = this.#context
    if (!content.mayCombine || lists!.isAutoBatch) return undefined
    if (this.#knowsEnough(content, features) || this.#getsNoLists(features)) return undefined
    let burst = this.#firstBursts.get(content.topic)
    if (burst === undefined) this.#firstBursts.set(content.topic, (burst = new FirstBurst(address!)))
    const { isWaiting } = burst
    const gate = burst.closedGate()
    if (gate === undefined || isWaiting || features !== undefined) return gate
    // After a failure the sends leave, and report what is wrong with the connection.
    instance.features.learnMore(address!, settings.producerGroup, settings.sendMsgTimeout).then(
      () => this.#endIfKnown(burst),
      () => burst.end()
    )
    return gate
  }

  /** A send leaves outside a list. */
  noteSingle(topic: string): void {
    const burst = this.#firstBursts.get(topic)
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

  noteFailure({ topic, batch, bodyBytes }: SendContent, error: RocketMQError): void {
    if (batch && error instanceof BrokerError && isListRefusal(error)) this.noteRefusal(error, bodyBytes)
    if (error instanceof BrokerError && dropsListResponses(error.remark)) this.#overloadedAtMs = timers.now()
    // The waiting sends may have to find another broker.
    const burst = this.#firstBursts.get(topic)
    if (burst?.isWaiting === true) burst.end()
  }

  /**
   * A list may be refused for another of its messages, or for being a list. Returns whether this send of it is
   * repeated without using up a retry.
   *
   * @param hasKey whether it keeps the order of a key
   */
  noteRefusedIn(
    list: RefusedList,
    owner: AttemptOwner,
    error: RocketMQError,
    outcome: Outcome,
    hasKey: boolean
  ): boolean {
    const wasRefused = this.#refusals.has(owner)
    const refusals = this.#refusals.getOrInsert(owner, { list: undefined, wasAlone: false })
    if (refusals.wasAlone) return false
    const isLasting = outcome === 'refused' && (!error.retryable || wasRefused)
    // Alone, each send of a key costs a round trip, so they first try another list.
    const triesAnother = outcome === 'refused' && hasKey && !wasRefused
    if (!triesAnother && (isLasting || refusals.list === undefined)) refusals.list = list
    return isLasting
  }

  /** Whether a send has yet to be tried by itself, after a list was refused with it. */
  goesAlone(owner: AttemptOwner | undefined): boolean {
    return owner !== undefined && this.#refusals.get(owner)?.list !== undefined
  }

  /** If all messages of a refused list are stored, the broker has objected to the list, as hosted services do. */
  noteEndAlone(owner: AttemptOwner, end: AttemptEnd): void {
    const refusals = this.#refusals.get(owner)
    if (refusals?.list === undefined) return
    const isRefused =
      end.kind === 'refused' && outcomeOf(end.response) === 'refused' && end.response.code !== ResponseCode.GO_AWAY
    if (end.kind === 'stored' && --refusals.list.unstored === 0) this.#pause()
    if (end.kind === 'stored' || isRefused) refusals.list = undefined
    refusals.wasAlone ||= isRefused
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

  #features(): Features | undefined {
    return this.#link.master.latest
  }

  /** Whether it is known that the broker needs no automatic lists, or must not get any. */
  #getsNoLists(features: Features | undefined): boolean {
    return features !== undefined && (features.isOwn || !this.allows(features))
  }

  #noteProperties({ regionId, traceOn }: SendResult): void {
    if (regionId === this.#stored?.regionId && traceOn === this.#stored.traceOn) return
    this.#stored = { regionId, traceOn }
    this.#added = undefined
  }

  #addedProperties(features: Features | undefined): Buffer {
    if (this.#stored === undefined || features === undefined || features.isOwn) return NO_PROPERTIES
    if (this.#added !== undefined) return this.#added
    // A proxy replaces the broker's switch in a response with its own, which is off by default while the broker's is
    // on.
    const traceOn = this.#stored.traceOn || features.isProxy
    const cluster = this.#context.instance.routes.clusterOf(this.#link.brokerName)
    const text =
      encodeProperty(MessageConst.MSG_REGION, this.#stored.regionId) +
      encodeProperty(MessageConst.TRACE_SWITCH, String(traceOn)) +
      (cluster === undefined ? '' : encodeProperty(MessageConst.CLUSTER, cluster))
    return (this.#added = Buffer.from(text))
  }

  #isOverloaded(): boolean {
    return this.#overloadedAtMs !== undefined && timers.now() - this.#overloadedAtMs < OVERLOAD_MEMORY_MS
  }

  /**
   * Whether the broker gains by lists, and enough is known to make it treat a message in a list as it does a single
   * one.
   */
  #knowsEnough(content: SendContent, features: Features | undefined): boolean {
    if (features === undefined || this.#getsNoLists(features)) return false
    return this.#stored !== undefined && (!isKeyless(content) || this.#takesKeyless.get(content.topic) === true)
  }

  #endIfKnown(burst: FirstBurst): void {
    const features = this.#context.instance.features.latest(burst.address)
    if (this.#getsNoLists(features) || (features !== undefined && burst.hasStored)) burst.end()
  }
}

/** Holds the first burst of a topic to a broker, until it is known whether its sends can leave in lists. */
class FirstBurst {
  /** How many have left by themselves. */
  sends = 0
  hasStored = false
  readonly #gate = new Gate(() => this.#isOver || this.sends < FIRST_SENDS)
  #timer: NodeJS.Timeout | undefined
  #isOver = false

  /** @param address of the broker's master */
  constructor(readonly address: string) {}

  get isWaiting(): boolean {
    return this.#timer !== undefined
  }

  /** The gate at which a further send has to wait, if it has to. */
  closedGate(): Gate | undefined {
    if (this.#isOver || this.#gate.isOpen) return undefined
    this.#timer ??= timers.setTimeout(() => this.end(), MAX_WAIT_MS).unref()
    return this.#gate
  }

  end(): void {
    timers.clearTimeout(this.#timer)
    this.#timer = undefined
    this.#isOver = true
    this.#gate.check()
  }
}
