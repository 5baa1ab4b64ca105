import { BrokerError, ProtocolError, type RocketMQError, isOverRate } from '../../../../errors.js'
import { ResponseCode } from '../../../../remoting/request-code.js'
import { sendCodeOf } from '../../../../remoting/send-header.js'
import type { RemotingCommand, Sent } from '../../../../remoting/types.js'
import { MESSAGE_OVERHEAD_BYTES } from '../../flow/back-pressure.js'
import type { Bulk } from '../../flow/bulk.js'
import { HoldClock } from '../../flow/clock.js'
import { SendContent } from '../../model/content.js'
import { type Outcome, readRefusal } from '../../model/errors.js'
import { type SendResult, partOf, readSendResult, resultOf, sendStatusOf, splitIds } from '../../model/result.js'
import { Turn, type TurnHolder } from '../../route/turns.js'
import { Batch, type Written } from '../batch.js'
import { Column, Trait } from '../positions.js'
import type { Attempt, AttemptEnd, Link, Target } from '../transport.js'
import { ListBytes, ListHeader } from './encoding.js'
import { type ListSupport, isListRefusal } from './support.js'

/** A send may time out so much late, which saves most lists a timer. */
const SLACK_MS = 10

/**
 * Which order the sends of a list keep with those of other lists.
 *
 * - `none`: they may go to any queue.
 * - `queue`: the lists of a queue leave in the order of their sends.
 * - `keys`: a list leaves when the earlier requests of its keys have ended.
 */
export type ListOrder = 'none' | 'queue' | 'keys'

/** What a list needs of the transport that has made it. */
export interface ListHost {
  readonly link: Link
  readonly support: ListSupport
  /** The earlier requests of its keys have ended. */
  unblocked(list: ListBatch): void
  /** All its sends have their outcomes. */
  finished(): void
}

/**
 * Sends to one queue that leave as one request, in Apache's encoding.
 *
 * Assign no function literal to a field. V8 allocates such a function in the old heap, where it would keep the list
 * alive until a full collection.
 */
export class ListBatch extends Batch implements TurnHolder {
  /** Set with the order `keys`. */
  readonly turn: Turn | undefined
  /** Whether further sends may be added. */
  isFilling = true
  /** Whether it waits for the earlier requests of its keys. */
  isBlocked = false
  /** The least time that one of its sends has. */
  shortestMs = Infinity
  /** The time of each attempt, if that is not all the time that its send has. */
  readonly limitMs: number | undefined
  readonly #host: ListHost
  readonly #header: ListHeader
  readonly #bytes: ListBytes
  readonly #maxBytes: number
  readonly #clock: HoldClock
  /** When its time began for the sends that it had before it was held or left. */
  #sinceMs: number | undefined = undefined
  /** The positions that its request has, once it has left. */
  #sent: readonly number[] | undefined = undefined
  /** When the connection gives its request up, if that is certain. */
  #requestEndsMs = Infinity
  #withdraw: (() => void) | undefined = undefined
  #isWithdrawn = false
  /** Only such sends are counted by their send queue, which has to restart its numbers after a refusal. */
  #hasTiedSend = false
  /** The bulks of its sends, with the bytes that each counts for it while it is blocked. */
  #bulks: Map<Bulk, number> | undefined = undefined

  /** @param target may differ from the target of the first attempt, if the order is `none` */
  constructor(
    host: ListHost,
    readonly target: Target,
    readonly order: ListOrder,
    first: Attempt,
    expected: { readonly count: number; readonly bytes: number },
    maxBytes: number
  ) {
    super(host.link, expected.count)
    const { content } = first
    const { lists, table, retryTimer } = this.context
    const { addedProperties, separatesKeys } = host.support.rules()
    const isJavaBatch = lists!.isAutoBatch && content.sysFlag === 0
    const isLabelled = isJavaBatch && table.get(content.topic)?.splitsBatches !== true
    this.turn = order === 'keys' ? new Turn(this) : undefined
    this.limitMs = limitOf(first)
    this.#host = host
    this.#header = new ListHeader(content, isJavaBatch, isLabelled, separatesKeys)
    this.#bytes = new ListBytes(target.wireTopic, addedProperties, expected.bytes)
    this.#maxBytes = maxBytes
    this.#clock = new HoldClock(retryTimer)
  }

  /** Of its encoded messages. */
  get bytes(): number {
    return this.#bytes.end - this.#bytes.start
  }

  /** Whether it has a bulk send, so that its request has an idle timeout. */
  get hasBulk(): boolean {
    return this.#bulks !== undefined
  }

  /** Whether it is sent as the one message that it has. A topic with queues of type BatchCQ needs Java's batches. */
  get isSingle(): boolean {
    return this.#sent!.length === 1 && !this.#header.isJavaBatch && !this.context.instance.remoting.hasHooks
  }

  /** A key must not go on behind a failed send of its bulk, and a master that has moved or is held must not get it. */
  get mayGo(): boolean {
    const isStopped = [...(this.#bulks?.keys() ?? [])].some(({ failure }) => failure !== undefined)
    return !isStopped && this.link.stillTakes(this.address)
  }

  /** Adds an attempt. Returns false if that does not fit the others, or finds no room. */
  add(attempt: Attempt, address: string): boolean {
    const { content, plan } = attempt
    if (!this.isFilling || address !== this.address) return false
    if (limitOf(attempt) !== this.limitMs || (this.count > 0 && !this.#header.fits(content))) return false
    const bytes = this.#bytes
    const start = bytes.end
    const end = bytes.write(content)
    if (this.count > 0 && end - bytes.start > this.#maxBytes) return (this.isFilling = false)
    bytes.end = end
    this.#header.add(content)
    this.#hasTiedSend ||= attempt.binding !== 'none'
    if (plan.bulk !== undefined && !(this.#bulks ??= new Map()).has(plan.bulk)) this.#bulks.set(plan.bulk, 0)
    const position = this.addPosition(attempt, this.target, start)
    this.positions.set(position, Column.LaterMs, this.#sinceMs === undefined ? 0 : this.#clock.nowMs - this.#sinceMs)
    if (attempt.requestMs < this.shortestMs) this.shortestMs = attempt.requestMs
    if (this.isBlocked) this.#waitsForKey(position)
    this.isFilling = this.count < this.context.lists!.maxMessages
    return true
  }

  /** It does not leave in this tick, so the time of its sends begins now. */
  hold(): void {
    this.#clock.hold()
    this.#sinceMs ??= this.#clock.nowMs
  }

  /** It has to wait for the earlier requests of its keys. */
  block(): void {
    this.isBlocked = true
    this.hold()
    for (let position = 0; position < this.count; position++) this.#waitsForKey(position)
  }

  go(): void {
    this.#unblock()
    this.#host.unblocked(this)
    if (!this.context.isClosing) return
    for (const position of this.openPositions()) {
      const isOneway = this.isOpen(position) && !this.hasLeft && this.positions.has(position, Trait.IsOneway)
      if (isOneway && this.link.isSilentAtShutdown(this.positions.get(position, Column.TimeoutMs)))
        this.#expire(position)
    }
  }

  recall(): void {
    this.#unblock()
    this.isFilling = false
    for (const position of this.openPositions()) this.takeOut(position).onEnd({ kind: 'recalled' })
    this.finish()
  }

  /**
   * Drops the sends that have ended or have no time left.
   *
   * @returns the time that its request needs; 0 if no send is left
   */
  close(): number {
    const { positions } = this
    const nowMs = this.#clock.nowMs
    this.isFilling = false
    this.#clock.stop()
    this.#sinceMs ??= nowMs
    let longestMs = 0
    for (let position = 0; position < this.count; position++) {
      if (!this.isOpen(position)) continue
      if (this.#isPatient(position)) positions.set(position, Column.LaterMs, nowMs - this.#sinceMs)
      const leftMs = this.#dueMs(position) - nowMs
      if (positions.has(position, Trait.HasOwner) && this.ownerAt(position).isEnded) this.endPosition(position)
      else if (leftMs <= 0) this.#expire(position)
      else longestMs = Math.max(longestMs, leftMs)
    }
    const sent = (this.#sent = this.openPositions())
    if (sent.length < this.count) this.#dropEnded(sent)
    return sent.length === 0 ? 0 : longestMs
  }

  /** The fields of its request. The body is valid until it has finished. */
  content(): SendContent {
    const header = this.#header
    if (!this.isSingle) return this.context.queueTypes.fit(this.link.master, header.around(this.#bytes.body))
    const { flag, body, properties } = this.#bytes.read(this.#bytes.start)
    const content = new SendContent(
      this.target.mq.topic,
      body,
      body.length,
      properties.toString(),
      header.bornTimestampMs
    )
    content.flag = flag
    content.sysFlag = header.sysFlag
    content.deduplicationIds = header.deduplicationIds
    return content
  }

  /** Its request as one entry in its own memory, unless it {@link isSingle}. */
  asEntry(): Buffer {
    const content = this.content()
    const header = Object.assign(content, { properties: String(content.properties) })
    return this.#bytes.asEntry(this.target.mq.queueId, header, this.takeNumber())
  }

  /** The field `series` of its request. */
  takeNumber(): number {
    if (!this.#hasTiedSend) return 0
    const { sequence } = this.target.queue
    const field = sequence.next(this.link.master.features)
    sequence.advance()
    return field
  }

  /**
   * The connection has its request, and gives that up after `requestMs`.
   *
   * @param withdraw takes the request back, if that still waits for its connection
   */
  left(requestMs: number, withdraw: () => void): void {
    this.#withdraw = withdraw
    if (!this.hasBulk) this.#requestEndsMs = this.#clock.nowMs + requestMs
    for (const position of this.#sent!) {
      const hasOwner = this.isOpen(position) && this.positions.has(position, Trait.HasOwner)
      if (hasOwner) this.ownerAt(position).onLeft(this.target, this.#header.bornTimestampMs)
    }
    this.#watch()
  }

  onSent(sent: Sent): void {
    this.link.quotas.note(this.target.mq.topic, sent.userWaitMs, sent.topicWaitMs)
    this.#stored(resultOf(sent, this.target.mq, '', ''))
  }

  onResponse(response: RemotingCommand): void {
    const { code, remark, extFields } = response
    const { mq } = this.target
    const [only] = this.#sent!
    if (this.isSingle) return this.isOpen(only!) ? this.responded(only!, response) : undefined
    this.link.quotas.noteResponse(mq.topic, response)
    const sendStatus = sendStatusOf(code)
    if (sendStatus !== undefined) {
      const result = readSendResult(extFields, sendStatus, mq, '')
      return result instanceof ProtocolError ? this.onFailed(result) : this.#stored(result)
    }
    const kind = { topic: mq.topic, batch: true, reply: false, deduplicationIds: this.#header.deduplicationIds }
    const error = new BrokerError(code, remark, this.address, sendCodeOf(kind), extFields)
    const { support } = this.#host
    if (isListRefusal(error)) {
      support.noteRefusal(error, this.bytes)
      return this.#endAll({ kind: 'repeat', error })
    }
    const refusal = readRefusal(response, kind, this.link.brokerName, this.address)
    if (refusal.isFinal || isAboutTiming(error)) return this.#endAll({ kind: 'refused', response })
    const refused = { unstored: this.#sent!.length }
    for (const position of this.#sent!) {
      if (!this.isOpen(position)) continue
      const owner = this.takeOut(position)
      const isRepeated = support.noteRefusedIn(refused, owner, error, refusal.outcome, this.order === 'keys')
      owner.onEnd(isRepeated ? { kind: 'repeat', error } : { kind: 'refused', response })
    }
  }

  onFailed(error: RocketMQError): void {
    const wasTakenBack = error.outage && this.#isWithdrawn
    this.#endAll({ kind: wasTakenBack ? 'repeat' : 'failed', error })
  }

  /** Ends its attempts with an error after which no other could succeed. */
  fail(error: RocketMQError, outcome: Outcome): void {
    this.#endAll({ kind: 'final', error, outcome })
  }

  /** All its sends have their outcomes. The repeated ones have recalled the later sends of their keys by now. */
  finish(): void {
    this.#clock.stop()
    this.#bytes.release()
    this.#host.finished()
    this.release()
    if (this.turn !== undefined) this.target.queue.turns.end(this.turn)
  }

  protected get hasLeft(): boolean {
    return this.#sent !== undefined
  }

  /** A send whose list has left keeps its position, because it may still be stored. */
  protected abort(position: number): void {
    if (!this.hasLeft) return this.takeOut(position).handleAbort()
    const owner = this.ownerAt(position)
    this.positions.forgetPlan(position)
    owner.handleAbort()
    this.#takeBack()
  }

  protected override readBack(position: number): Written {
    const { flag, body, properties } = this.#bytes.read(this.positions.get(position, Column.Start))
    const { sysFlag, bornTimestampMs, deduplicationIds } = this.#header
    const once = deduplicationIds !== undefined
    return {
      flag,
      sysFlag,
      bornTimestampMs,
      once,
      reply: false,
      compress: false,
      body: Buffer.from(body),
      properties: `${properties}`
    }
  }

  protected spentMs(position: number): number {
    return this.#sinceMs === undefined ? 0 : Math.max(0, this.#clock.nowMs - this.#startOf(position))
  }

  protected positionEnded(): void {
    // The list ends with its request.
  }

  #expire(position: number): void {
    this.takeOut(position).onEnd({ kind: 'expired' })
  }

  #endAll(end: AttemptEnd): void {
    for (const position of this.#sent!) if (this.isOpen(position)) this.takeOut(position).onEnd(end)
  }

  #takeBack(): void {
    if (!this.#isWithdrawn) this.#withdraw?.()
    this.#isWithdrawn = true
  }

  #dropEnded(open: readonly number[]): void {
    const starts = this.#bytes.keepOnly(open.map(position => this.positions.get(position, Column.Start)))
    open.forEach((position, index) => this.positions.set(position, Column.Start, starts[index]!))
  }

  #startOf(position: number): number {
    return this.#sinceMs! + this.positions.get(position, Column.LaterMs)
  }

  #dueMs(position: number): number {
    return this.#startOf(position) + (this.limitMs ?? this.positions.get(position, Column.TimeoutMs))
  }

  /** Whether its time begins only when the list leaves. */
  #isPatient(position: number): boolean {
    return this.positions.planAt(position)?.bulk !== undefined || this.positions.has(position, Trait.IsOneway)
  }

  #waitsForKey(position: number): void {
    if (!this.#isPatient(position)) return this.#clock.alarm(this.#dueMs(position), this)
    const bulk = this.positions.planAt(position)?.bulk
    if (bulk === undefined) return
    // The stream's source waits once too much of it has not left.
    const bytes = this.positions.get(position, Column.BodyBytes) + MESSAGE_OVERHEAD_BYTES
    const unsentBytes = this.#bulks!.get(bulk)!
    if (unsentBytes > 0) bulk.countUnsent(-1, 0)
    bulk.countUnsent(1, bytes)
    this.#bulks!.set(bulk, unsentBytes + bytes)
  }

  #unblock(): void {
    if (!this.isBlocked) return
    this.isBlocked = false
    for (const [bulk, bytes] of this.#bulks ?? []) if (bytes > 0) bulk.countUnsent(-1, bytes)
  }

  /** When a send times out, unless the connection sees to that, which times only a whole request. */
  #ownDueMs(position: number): number {
    if ((this.#sent === undefined || this.hasBulk) && this.#isPatient(position)) return Infinity
    const dueMs = this.#dueMs(position)
    return dueMs < this.#requestEndsMs - SLACK_MS ? dueMs : Infinity
  }

  #watch(): void {
    let firstMs = Infinity
    for (let position = 0; position < this.count; position++) {
      if (this.isOpen(position)) firstMs = Math.min(firstMs, this.#ownDueMs(position))
    }
    this.#clock.alarm(firstMs, this)
  }

  /** The time of a send is over. */
  onAlarm(): void {
    const nowMs = this.#clock.nowMs
    for (const position of this.openPositions()) {
      if (!this.isOpen(position) || this.#ownDueMs(position) > nowMs) continue
      if (this.#sent !== undefined) this.#takeBack()
      this.#expire(position)
    }
    this.#watch()
    // Its keys must not wait for as long as the other lists of its request may.
    if (this.#sent !== undefined && this.ended === this.count && this.turn !== undefined)
      this.target.queue.turns.end(this.turn)
  }

  /**
   * Gives each message its part of the result (`ProduceAccumulator.java#splitSendResults`). A topic with queues of type
   * BatchCQ stores the list as one message, so its messages share an offset id. Java then returns one result for all.
   * Here each has its own msgId and queueOffset, as a consumer sees them.
   *
   * @param result it has a msgId only if the broker returned one, as it does for BatchCQ
   */
  #stored(result: SendResult): void {
    const { mq } = this.target
    const { support } = this.#host
    const sent = this.#sent!
    const isSplit = result.msgId === ''
    support.noteStored(result, false)
    if (!this.isSingle) support.noteStoredList()
    if (this.#header.isJavaBatch) this.context.table.get(mq.topic)?.noteBatch(mq, isSplit)
    if (!isSplit && !this.#header.isLabelled) {
      const text = `topic ${mq.topic} was recreated with queues of type BatchCQ on broker ${mq.brokerName}, where no filter or query finds this message: send it again`
      return this.fail(new ProtocolError(text), 'stored')
    }
    const offsetMsgIds = splitIds(result.offsetMsgId, sent.length)
    if (offsetMsgIds.length !== sent.length && offsetMsgIds.length !== 1) {
      const text = `broker ${mq.brokerName} returned ${offsetMsgIds.length} ids for a batch of ${sent.length} messages`
      return this.fail(new ProtocolError(text), 'stored')
    }
    for (let index = 0; index < sent.length; index++) {
      const position = sent[index]!
      if (!this.isOpen(position)) continue
      const id = this.idOf(position)
      this.stored(position, partOf(result, index, id, offsetMsgIds[index] ?? result.offsetMsgId, id), 0)
    }
  }
}

function limitOf({ timeoutMs, requestMs }: Attempt): number | undefined {
  return requestMs < timeoutMs ? requestMs : undefined
}

/** Whether a refusal only says when or where to try again. Single requests would add to the broker's load. */
function isAboutTiming(error: BrokerError): boolean {
  const { responseCode, refusalCause } = error
  if (responseCode === ResponseCode.SYSTEM_BUSY || responseCode === ResponseCode.GO_AWAY) return true
  return refusalCause === 'overloaded' || refusalCause === 'outOfSequence' || isOverRate(error)
}
