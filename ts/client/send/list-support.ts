import { dropsListResponses } from '../../causes.js'
import { BrokerError, RocketMQError } from '../../errors.js'
import { MessageConst, encodeProperty } from '../../message/properties.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { timers } from '../../timers.js'
import { Gate } from './gate.js'
import type { SendResult } from './result.js'
import type { Sender } from './sender.js'
import type { SendContent } from './types.js'

/** So many sends go to an unknown broker without waiting. A whole burst of single requests could overrun it. */
const FIRST_SENDS = 8
/** If the first responses take longer, the waiting sends leave without lists. */
const MAX_FIRST_WAIT_MS = 250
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
   * (`broker/processor/AbstractSendMessageProcessor.java#buildMsgContext`). Without the region, consumers write no trace.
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

/** Apache's proxy of 5.2.0 misreads the header of a list, so it finds the wrong type or takes its client for too old. */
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
  /** Where a first burst waits until it is known whether it can leave in lists. Undefined afterwards. */
  #firstGate: Gate | undefined
  #firstSends = 0
  #firstWait: { readonly address: string; readonly timer: NodeJS.Timeout } | undefined

  constructor(sender: Sender, brokerName: string) {
    this.#sender = sender
    this.#brokerName = brokerName
    if (sender.lists?.isAutoBatch !== false) return
    this.#firstGate = new Gate(() => this.#firstGate === undefined || this.#firstSends < FIRST_SENDS)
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
  takes(address: string, { bodyBytes }: SendContent, entryBytes: number): boolean {
    if (entryBytes - bodyBytes > MAX_PROPERTIES_BYTES || 2 * entryBytes > this.maxBytes) return false
    return this.#sender.lists!.isAutoBatch || (this.#isKnownAsApache(address) && !this.#isOverloaded)
  }

  /** What the lists of a new batch have to obey. */
  rulesAt(address: string): ListRules {
    const features = this.#sender.instance.features.latest(address)
    const addsThemItself = features?.copiesListHeader === true || features?.isOwn === true
    return {
      maxBytes: this.maxBytes,
      addedProperties: addsThemItself ? NO_PROPERTIES : (this.#stored?.properties ?? NO_PROPERTIES),
      separatesKeys: features?.copiesListHeader === undefined
    }
  }

  /** The gate at which a send has to wait before it leaves, if there is one. */
  closedGate(address: string, { labels }: SendContent): Gate | undefined {
    if (this.#firstGate === undefined || labels === undefined) return undefined
    this.#endFirstWaitIfKnown(address)
    if (this.#firstGate?.isOpen !== false) return undefined
    if (this.#firstWait === undefined) this.#beginFirstWait(address)
    return this.#firstGate
  }

  /** A send leaves outside a list. */
  noteSingle(): void {
    if (this.#firstGate !== undefined) this.#firstSends++
  }

  noteStored({ regionId, traceOn }: SendResult): void {
    if (regionId === this.#stored?.regionId && traceOn === this.#stored.traceOn) return
    const cluster = this.#sender.instance.routes.clusterOf(this.#brokerName)
    const text =
      encodeProperty(MessageConst.MSG_REGION, regionId) +
      encodeProperty(MessageConst.TRACE_SWITCH, String(traceOn)) +
      (cluster === undefined ? '' : encodeProperty(MessageConst.CLUSTER, cluster))
    this.#stored = { regionId, traceOn, properties: Buffer.from(text) }
    if (this.#firstWait !== undefined) this.#endFirstWaitIfKnown(this.#firstWait.address)
  }

  noteFailure(error: RocketMQError): void {
    if (error instanceof BrokerError && dropsListResponses(error.remark)) this.#overloadedAtMs = timers.now()
    // The waiting sends may have to find another broker.
    if (this.#firstWait !== undefined) this.#endFirstWait()
  }

  /** The broker has refused a list of this size as a whole. */
  noteRefusal(error: BrokerError, listBytes: number): void {
    const maxBytes = takesNoLists(error) ? 0 : Math.min(this.maxBytes, Math.floor(listBytes / 2))
    this.#refused = { maxBytes, untilMs: timers.now() + REFUSAL_MEMORY_MS }
  }

  get #isOverloaded(): boolean {
    return this.#overloadedAtMs !== undefined && timers.now() - this.#overloadedAtMs < OVERLOAD_MEMORY_MS
  }

  /** Whether enough is known to make its messages in a list the same as single ones. */
  #isKnownAsApache(address: string): boolean {
    const features = this.#sender.instance.features.latest(address)
    return this.#stored !== undefined && features !== undefined && features.isOwn !== true
  }

  #beginFirstWait(address: string): void {
    const { instance, settings } = this.#sender
    const endWait = (): void => this.#endFirstWait()
    this.#firstWait = { address, timer: timers.setTimeout(endWait, MAX_FIRST_WAIT_MS).unref() }
    if (instance.features.latest(address) !== undefined) return
    // After a failure the sends leave, and report what is wrong with the connection.
    instance.features
      .learnMore(address, settings.producerGroup, settings.sendMsgTimeout)
      .then(() => this.#endFirstWaitIfKnown(address), endWait)
  }

  #endFirstWaitIfKnown(address: string): void {
    const isOwn = this.#sender.instance.features.latest(address)?.isOwn === true
    if (isOwn || this.#isKnownAsApache(address)) this.#endFirstWait()
  }

  #endFirstWait(): void {
    timers.clearTimeout(this.#firstWait?.timer)
    this.#firstGate?.check()
    this.#firstGate = this.#firstWait = undefined
  }
}
