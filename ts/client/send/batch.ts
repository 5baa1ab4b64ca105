import { type AbortListener, listenToAbort, stopListening } from '../../abort-listeners.js'
import { invariant } from '../../invariants.js'
import { uniqueId } from '../../message/message-id.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { Entry } from '../../remoting/send-entries.js'
import type { Charge } from './back-pressure.js'
import type { BrokerBatcher } from './broker-batcher.js'
import { type SendContent, contentOfEntry, isKeyless, toKeep } from './content.js'
import { type Binding, Destination } from './destination.js'
import { Column, Positions, type Recipient, Trait } from './positions.js'
import { noteChecked } from './response.js'
import { type SendResult, SendStatus } from './result.js'
import type { SendMode } from './retries.js'
import { Send } from './send.js'
import type { Sender } from './sender.js'
import type { SendPlan } from './types.js'
import { type Waiter, fulfil } from './waiter.js'

/** A larger body is not kept twice while it is in flight, by its caller and by its batch. */
export const MAX_SMALL_BODY_BYTES = 64 * 1024

/** One attempt of a send, on its way into a batch. */
export interface Attempt {
  readonly recipient: Recipient
  readonly content: SendContent
  readonly plan: SendPlan
  readonly mode: SendMode
  readonly destination: Destination
  /** Its place in the order of the calls. */
  readonly serial: number
  /** The time that the send has left, and that of this attempt, which may be less. */
  readonly timeoutMs: number
  readonly requestMs: number
}

/** A message as a batch has it. */
export type Written = Omit<Entry, 'topic' | 'queueId' | 'series' | 'batch'>

/**
 * Attempts that leave for one broker together. A batch has their bytes and their times, so a send is only a position in
 * it. One whose attempt fails becomes a {@link Send}.
 */
export abstract class Batch implements AbortListener {
  /** Of the master. */
  readonly address: string
  count = 0
  protected ended = 0
  protected readonly sender: Sender
  protected readonly batcher: BrokerBatcher
  protected readonly positions = Positions.take()
  #signals: AbortSignal[] | undefined = undefined

  constructor(sender: Sender, batcher: BrokerBatcher) {
    this.address = batcher.master.address!
    this.sender = sender
    this.batcher = batcher
  }

  /** One of its signals has fired. */
  handleAbort(): void {
    for (const position of this.openPositions()) {
      if (this.positions.plans[position]?.signal?.aborted === true) this.abort(position)
    }
  }

  protected abstract abort(position: number): void

  protected abstract readBack(position: number): Written

  /** How much of its time the send has used. */
  protected abstract spentMs(position: number): number

  /** The position has lost its recipient. */
  protected abstract positionEnded(position: number): void

  protected get hasAbortedSignal(): boolean {
    return this.#signals?.some(({ aborted }) => aborted) === true
  }

  /** Gives the attempt, whose bytes are written, the next position. */
  protected addPosition(attempt: Attempt, mq: MessageQueue, start: number): number {
    const { recipient, content, plan, mode } = attempt
    const { positions } = this
    const position = this.count++
    const isSend = typeof recipient !== 'function' && recipient instanceof Send
    const traits = isSend ? Trait.IsSend | (mode === 'oneway' ? Trait.IsOneway : 0) : this.#admit(attempt)
    positions.reserve(position)
    positions.recipients[position] = recipient
    positions.queues[position] = mq
    positions.idHeads[position] = content.idHead
    positions.plans[position] = isFollowed(plan) && mode !== 'oneway' ? plan : undefined
    positions.kept[position] = keptOf(content, plan, isSend)
    positions.set(position, Column.Start, start)
    positions.set(position, Column.BodyBytes, content.bodyBytes)
    positions.set(position, Column.IdCount, content.idCount)
    positions.set(position, Column.Serial, attempt.serial)
    positions.set(position, Column.Traits, traits | (isKeyless(content) ? Trait.IsKeyless : 0))
    positions.set(position, Column.TimeoutMs, attempt.timeoutMs)
    if (plan.signal !== undefined && mode !== 'oneway') this.#listenTo(plan.signal)
    return position
  }

  protected idOf(position: number): string {
    return uniqueId(this.positions.idHeads[position]!, this.positions.get(position, Column.IdCount))
  }

  /** @param wireBytes the size of its body after any compression; 0 if it was sent as it is */
  protected stored(position: number, result: SendResult, wireBytes: number): void {
    const { sender, positions } = this
    const traits = positions.get(position, Column.Traits) | 0
    const bodyBytes = positions.get(position, Column.BodyBytes) | 0
    const mayRetry = result.sendStatus !== SendStatus.SEND_OK && sender.settings.retryAnotherBrokerWhenNotStoreOK
    const queue = bindingOf(traits) === 'none' ? undefined : sender.sendQueues.of(positions.queues[position]!)
    // Only a `Send` knows its key, with which it may have overtaken a failed one.
    const mayBeAhead = queue?.cause !== undefined
    if (mayRetry || mayBeAhead || (traits & Trait.IsSend) !== 0)
      return this.takeOut(position).onStored(result, wireBytes || bodyBytes)
    const waiter = positions.recipients[position] as Waiter
    const plan = positions.plans[position]
    if ((traits & Trait.HasDeduplicationId) !== 0) noteChecked(result)
    sender.faults?.updateFaultItem(this.batcher.header.brokerName, this.spentMs(position), false, true)
    // Before any code of the application runs, which could abort it.
    this.endPosition(position)
    plan?.trace?.stored(result, wireBytes || bodyBytes)
    plan?.observer?.ended(undefined, result)
    queue?.attemptEnded(true)
    sender.ended(bodyBytes, chargeOf(traits))
    fulfil(waiter, result)
  }

  /** Removes a position. The caller gives the returned send its outcome. */
  protected takeOut(position: number): Send {
    const send = this.sendAt(position)
    this.endPosition(position)
    return send
  }

  /** Gives the send at a position state of its own, if it has none yet. */
  protected sendAt(position: number): Send {
    const { sender, positions } = this
    const recipient = positions.recipients[position]!
    const traits = positions.get(position, Column.Traits)
    if ((traits & Trait.IsSend) !== 0) return recipient as Send
    const { signal, observer, trace, bulk } = positions.plans[position] ?? {}
    const plan = { timeoutMs: positions.get(position, Column.TimeoutMs), signal, observer, trace, bulk }
    const destination = Destination.at(sender, positions.queues[position]!, bindingOf(traits))
    const mode = (traits & Trait.HasCallback) === 0 ? 'promise' : 'callback'
    const content = this.#contentAt(position)
    const send = new Send(sender, content, plan, mode, recipient as Waiter, destination, this.spentMs(position))
    send.takeOver(positions.get(position, Column.Serial), chargeOf(traits), this.address)
    positions.recipients[position] = send
    positions.set(position, Column.Traits, traits | Trait.IsSend)
    return send
  }

  protected isOpen(position: number): boolean {
    return position < this.count && this.ended < this.count && this.positions.recipients[position] !== undefined
  }

  protected openPositions(): number[] {
    const open = []
    for (let position = 0; position < this.count; position++) if (this.isOpen(position)) open.push(position)
    return open
  }

  protected endPosition(position: number): void {
    invariant(this.isOpen(position), 'a position of a batch has one outcome')
    this.positions.clear(position)
    this.ended++
    this.positionEnded(position)
  }

  /** All positions have ended. */
  protected release(): void {
    if (this.#signals !== undefined) for (const signal of this.#signals) stopListening(signal, this)
    this.positions.release()
  }

  /** Counts a send without state of its own for back-pressure and in its send queue, and returns its traits. */
  #admit({ content, mode, destination }: Attempt): number {
    const charge = this.sender.admit(content.bodyBytes, content)
    let traits = mode === 'callback' ? Trait.HasCallback : 0
    if (charge !== 'single') traits |= charge === 'firstOfBatch' ? Trait.FirstOfBatch : Trait.RestOfBatch
    if (content.deduplicationIds !== undefined) traits |= Trait.HasDeduplicationId
    if (content.labels !== undefined) traits |= Trait.MayCombine
    if (destination.mayMove) return traits
    destination.queue.attemptBegan(this.address)
    return traits | (destination.hasQueue ? Trait.HasQueue : Trait.HasBroker)
  }

  #listenTo(signal: AbortSignal): void {
    if (signal === this.#signals?.at(-1)) return
    this.#signals ??= []
    this.#signals.push(signal)
    listenToAbort(signal, this)
  }

  #contentAt(position: number): SendContent {
    const { positions } = this
    const kept = positions.kept[position]
    if (typeof kept === 'object') return kept
    const id = { idHead: positions.idHeads[position]!, idCount: positions.get(position, Column.IdCount) }
    const entry = { ...this.readBack(position), topic: positions.queues[position]!.topic }
    const content = contentOfEntry(entry, id, positions.has(position, Trait.MayCombine))
    return kept === undefined ? content : content.with({ turnKeys: kept })
  }
}

function isFollowed({ signal, observer, trace, bulk }: SendPlan): boolean {
  return signal !== undefined || observer !== undefined || trace !== undefined || bulk !== undefined
}

function keptOf(content: SendContent, plan: SendPlan, isSend: boolean): SendContent | string | undefined {
  if (isSend) return content
  if (content.batch || content.bodyBytes > MAX_SMALL_BODY_BYTES) return toKeep(content, plan)
  // Only a list has several keys.
  return content.turnKeys as string | undefined
}

function bindingOf(traits: number): Binding {
  if ((traits & Trait.HasQueue) !== 0) return 'queue'
  return (traits & Trait.HasBroker) === 0 ? 'none' : 'broker'
}

function chargeOf(traits: number): Charge {
  if ((traits & Trait.RestOfBatch) !== 0) return 'restOfBatch'
  return (traits & Trait.FirstOfBatch) === 0 ? 'single' : 'firstOfBatch'
}
