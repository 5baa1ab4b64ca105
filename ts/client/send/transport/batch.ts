import { type AbortListener, listenToAbort, stopListening } from '../../../abort-listeners.js'
import { ProtocolError } from '../../../errors.js'
import { invariant } from '../../../invariants.js'
import { uniqueId } from '../../../message/message-id.js'
import type { Entry } from '../../../remoting/send-entries.js'
import type { RemotingCommand } from '../../../remoting/types.js'
import { type SendContent, contentOfEntry } from '../model/content.js'
import { type Waiter, fulfil } from '../model/plan.js'
import { type SendResult, SendStatus, noteChecked, readSendResult, sendStatusOf } from '../model/result.js'
import { Column, Positions, Trait, chargeIn } from './positions.js'
import type { Attempt, AttemptOwner, Link, SendContext, Target } from './transport.js'

/** A message as a batch has it. */
export type Written = Omit<Entry, 'topic' | 'queueId' | 'series' | 'batch'>

/**
 * Attempts that leave for one broker together. A batch has their bytes and their times, so a send is only a position in
 * it. A send whose attempt fails gets an owner, which is read back from those bytes.
 */
export abstract class Batch implements AbortListener {
  /** Of the master. */
  readonly address: string
  count = 0
  protected ended = 0
  protected readonly link: Link
  protected readonly context: SendContext
  protected readonly positions: Positions
  #signals: AbortSignal[] | undefined = undefined

  constructor(link: Link, expectedCount = 0) {
    this.address = link.master.address!
    this.link = link
    this.context = link.context
    this.positions = new Positions(link.context.unfinished.lastSerial, expectedCount)
  }

  /** One of its signals has fired. */
  handleAbort(): void {
    for (const position of this.openPositions()) {
      if (this.isOpen(position) && this.positions.planAt(position)?.signal?.aborted === true) this.abort(position)
    }
  }

  /** Whether its attempts may have reached the broker. */
  protected abstract get hasLeft(): boolean

  protected abstract abort(position: number): void

  /** For a position whose content is not kept. */
  protected readBack?(position: number): Written

  /** How much of its time the send has used. */
  protected abstract spentMs(position: number): number

  /** The position has lost its recipient. */
  protected abstract positionEnded(position: number): void

  protected get hasAbortedSignal(): boolean {
    return this.#signals?.some(({ aborted }) => aborted) === true
  }

  /** Gives an attempt whose bytes are written the next position. Every send that gets a response passes here. */
  protected addPosition(attempt: Attempt, target: Target, start: number): number {
    const { signal, mode } = attempt.plan
    const charge = attempt.owner === undefined ? this.link.admit(attempt, this.address) : undefined
    this.count++
    if (signal !== undefined && mode !== 'oneway') this.#listenTo(signal)
    return this.positions.add(attempt, target, start, charge)
  }

  /** The unique id of its request. */
  protected idOf(position: number): string {
    return uniqueId(this.positions.idHeadAt(position), this.positions.idCountAt(position))
  }

  /** The value of `SendResult.msgId`. */
  protected msgIdOf(position: number, id: string): string {
    const kept = this.positions.keptAt(position)
    return (typeof kept === 'object' ? kept.msgIds : undefined) ?? id
  }

  /**
   * @param result undefined only for the trait `NeedsNoResult`
   * @param wireBytes the size of its body after any compression; 0 if it was sent as it is
   */
  protected stored(position: number, result: SendResult | undefined, wireBytes: number): void {
    const { context, positions } = this
    const traits = positions.get(position, Column.Traits)
    const bodyBytes = positions.get(position, Column.BodyBytes)
    const mayRetry =
      context.settings.retryAnotherBrokerWhenNotStoreOK &&
      result !== undefined &&
      result.sendStatus !== SendStatus.SEND_OK
    if (mayRetry || (traits & Trait.HasOwner) !== 0)
      return this.takeOut(position).onEnd({ kind: 'stored', result: result!, wireBytes: wireBytes || bodyBytes })
    const waiter = positions.recipients[position] as Waiter
    const plan = positions.planAt(position)
    const serial = positions.serialAt(position)
    if ((traits & Trait.HasDeduplicationId) !== 0) noteChecked(result!)
    context.faults?.updateFaultItem(this.link.brokerName, this.spentMs(position), false, true)
    // Before any code of the application runs, which could abort it.
    this.endPosition(position)
    plan?.trace?.stored(result!, wireBytes || bodyBytes)
    plan?.observer?.ended(undefined, result)
    if ((traits & (Trait.HasQueue | Trait.HasBroker)) !== 0) positions.targets[position]!.queue.attemptEnded(true)
    context.backPressure.release(bodyBytes, chargeIn(traits))
    fulfil(waiter, result)
    context.unfinished.end(serial)
  }

  /** The response to a request with only this position's message, in its long form. */
  protected responded(position: number, response: RemotingCommand): void {
    const { mq } = this.positions.targets[position]!
    const sendStatus = sendStatusOf(response.code)
    this.link.quotas.noteResponse(mq.topic, response)
    if (sendStatus === undefined) return this.takeOut(position).onEnd({ kind: 'refused', response })
    const result = readSendResult(response.extFields, sendStatus, mq, this.msgIdOf(position, this.idOf(position)))
    if (result instanceof ProtocolError) return this.takeOut(position).onEnd({ kind: 'failed', error: result })
    this.link.listener?.onStoredSingle(result, this.positions.has(position, Trait.IsKeyless))
    this.stored(position, result, 0)
  }

  /** Removes a position. The caller gives the returned owner its outcome. */
  protected takeOut(position: number): AttemptOwner {
    const owner = this.ownerAt(position)
    this.endPosition(position)
    return owner
  }

  /** Gives the send at a position state of its own, if it has none yet. */
  protected ownerAt(position: number): AttemptOwner {
    const { positions } = this
    const traits = positions.get(position, Column.Traits)
    if ((traits & Trait.HasOwner) !== 0) return positions.recipients[position] as AttemptOwner
    const attempt = positions.attemptAt(position, this.link.master, this.#contentAt(position))
    attempt.ageMs = this.spentMs(position)
    const owner = this.context.adopt(attempt, this.address, chargeIn(traits), this.hasLeft)
    positions.recipients[position] = owner
    positions.set(position, Column.Traits, (traits | Trait.HasOwner) & ~Trait.NeedsNoResult)
    return owner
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

  #listenTo(signal: AbortSignal): void {
    if (signal === this.#signals?.at(-1)) return
    this.#signals ??= []
    this.#signals.push(signal)
    listenToAbort(signal, this)
  }

  #contentAt(position: number): SendContent {
    const { positions } = this
    const kept = positions.keptAt(position)
    if (typeof kept === 'object') return kept
    const id = { idHead: positions.idHeadAt(position), idCount: positions.idCountAt(position) }
    const entry = { ...this.readBack!(position), topic: positions.targets[position]!.mq.topic }
    const content = contentOfEntry(entry, id, positions.has(position, Trait.MayCombine))
    content.turnKeys = kept
    return content
  }
}
