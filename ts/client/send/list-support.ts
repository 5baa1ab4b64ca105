import { dropsListResponses } from '../../causes.js'
import { BrokerError, RocketMQError } from '../../errors.js'
import { MessageConst, encodeProperty } from '../../message/properties.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { timers } from '../../timers.js'
import { isKeyless, turnKeysOf } from './content.js'
import { FirstBurst } from './first-burst.js'
import type { Gate } from './gate.js'
import type { SendResult } from './result.js'
import type { Sender } from './sender.js'
import type { SendContent } from './types.js'

/** An operator may raise the broker's limit, and a list may have been refused for one invalid message. */
const REFUSAL_MEMORY_MS = 10 * 60_000
/** For so long after it was last overloaded, a broker that drops the responses to lists gets single sends. */
const OVERLOAD_MEMORY_MS = 10_000
/** The properties of a message in a list must leave room for those that are added. */
const MAX_PROPERTIES_BYTES = 30_000
const NO_PROPERTIES = Buffer.alloc(0)

/** What a broker demands of automatic lists. */
export interface ListRules {
  readonly maxBytes: number
  /**
   * The encoded properties that Apache's broker adds to a single message, but since 5.3.4 not to those of a list
   * (`broker/processor/AbstractSendMessageProcessor.java#buildMsgContext`). Without the region, consumers write no
   * trace.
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
  if (error instanceof BrokerError) return error.refusalCause === 'tooLarge' || takesNoLists(error)
  return error instanceof RocketMQError && isListRefusal(error.cause)
}

/**
 * Apache's proxy of 5.2.0 misreads the header of a list, so it finds the wrong type or takes its client for too old.
 */
function takesNoLists({ responseCode, requestCode, refusalCause }: BrokerError): boolean {
  if (requestCode !== RequestCode.SEND_BATCH_MESSAGE) return false
  if (responseCode === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) return true
  return responseCode === ResponseCode.VERSION_NOT_SUPPORTED || refusalCause === 'wrongMessageType'
}

/** What a producer has learnt about how one broker takes lists. */
export class ListSupport {
  readonly #sender: Sender
  readonly #brokerName: string
  #refused: { readonly maxBytes: number; readonly untilMs: number } | undefined
  #overloadedAtMs: number | undefined
  /** From the last response that has acknowledged a send. */
  #stored: { readonly regionId: string; readonly traceOn: boolean; readonly properties: Buffer } | undefined
  /**
   * The topics that have taken a message without `keys`. One with compaction refuses such a message only if it is sent
   * by itself. In a list it is acknowledged, and never delivered.
   */
  readonly #takesKeyless = new Set<string>()
  /** By topic. */
  readonly #firstBursts = new Map<string, FirstBurst>()

  constructor(sender: Sender, brokerName: string) {
    this.#sender = sender
    this.#brokerName = brokerName
  }

  /** The largest list that is worth trying; 0 if the broker takes none. */
  get maxBytes(): number {
    if (this.#refused !== undefined && timers.now() >= this.#refused.untilMs) this.#refused = undefined
    return this.#refused?.maxBytes ?? Infinity
  }

  /**
   * Whether a broker that takes no shared frames gets a send in an automatic list.
   *
   * @param entryBytes an upper bound on its size
   */
  takes(address: string, content: SendContent, entryBytes: number): boolean {
    const { isAutoBatch, maxKeyedBytes } = this.#sender.lists!
    const hasKey = turnKeysOf(content) !== undefined
    if (entryBytes - content.bodyBytes > MAX_PROPERTIES_BYTES || 2 * entryBytes > this.maxBytes) return false
    if (hasKey && 2 * content.bodyBytes >= maxKeyedBytes) return false
    // Without lists, each send with a key would cost a round trip.
    return isAutoBatch || (this.#knowsEnough(address, content) && (hasKey || !this.#isOverloaded))
  }

  /** What the lists of a new batch have to obey. */
  rulesAt(address: string): ListRules {
    const features = this.#sender.instance.features.latest(address)
    const addsThemItself = features?.copiesListHeader === true || features?.isOwn === true
    return {
      maxBytes: this.maxBytes,
      addedProperties: addsThemItself ? NO_PROPERTIES : (this.#stored?.properties ?? NO_PROPERTIES),
      separatesKeys: features?.isProxy !== false
    }
  }

  /** The gate at which a send has to wait before it leaves, if there is one. */
  closedGate(address: string, content: SendContent): Gate | undefined {
    const { instance, lists, settings } = this.#sender
    if (content.labels === undefined || lists!.isAutoBatch) return undefined
    const features = instance.features.latest(address)
    if (features?.isOwn === true || this.#knowsEnough(address, content)) return undefined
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
    const burst = this.#firstBursts.get(topic)
    if (burst !== undefined) burst.sends++
  }

  /** @param wasKeyless whether the message had no `keys`, and could have gone into a list */
  noteStored(result: SendResult, wasKeyless: boolean): void {
    const { topic } = result.messageQueue
    if (wasKeyless) this.#takesKeyless.add(topic)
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

  /** The broker has refused a list of this size as a whole. */
  noteRefusal(error: BrokerError, listBytes: number): void {
    const maxBytes = takesNoLists(error) ? 0 : Math.min(this.maxBytes, Math.floor(listBytes / 2))
    this.#refused = { maxBytes, untilMs: timers.now() + REFUSAL_MEMORY_MS }
  }

  #noteProperties({ regionId, traceOn }: SendResult): void {
    if (regionId === this.#stored?.regionId && traceOn === this.#stored.traceOn) return
    const cluster = this.#sender.instance.routes.clusterOf(this.#brokerName)
    const text =
      encodeProperty(MessageConst.MSG_REGION, regionId) +
      encodeProperty(MessageConst.TRACE_SWITCH, String(traceOn)) +
      (cluster === undefined ? '' : encodeProperty(MessageConst.CLUSTER, cluster))
    this.#stored = { regionId, traceOn, properties: Buffer.from(text) }
  }

  get #isOverloaded(): boolean {
    return this.#overloadedAtMs !== undefined && timers.now() - this.#overloadedAtMs < OVERLOAD_MEMORY_MS
  }

  /**
   * Whether it is Apache's broker, and enough is known to make it treat a message in a list as it does a single one.
   */
  #knowsEnough(address: string, content: SendContent): boolean {
    const features = this.#sender.instance.features.latest(address)
    if (this.#stored === undefined || features === undefined || features.isOwn === true) return false
    return !isKeyless(content) || this.#takesKeyless.has(content.topic)
  }

  #endIfKnown(burst: FirstBurst): void {
    const features = this.#sender.instance.features.latest(burst.address)
    if (features !== undefined && (features.isOwn === true || burst.hasStored)) burst.end()
  }
}
