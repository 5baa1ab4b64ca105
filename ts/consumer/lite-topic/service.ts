import { InvalidArgumentError, quoted } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { timers } from '../../timers.js'
import { timeoutOf } from '../listener/call-signals.js'
import { queueOf } from '../listener/consume-directly.js'
import { failuresOf } from '../listener/failures.js'
import type { CallSetup } from '../listener/kinds.js'
import { retriesUsed } from '../config/attempts.js'
import { backoffOf } from '../config/retry.js'
import { serialOptions } from '../listener/kinds.js'
import { SerialService } from '../listener/serial-service.js'
import type { SerialQueue } from '../listener/serial-queue.js'
import { CONCURRENT_STATUSES } from '../listener/results.js'
import { statusError } from '../listener/types.js'
import type { GroupMember } from '../member/group-member.js'
import { REFUSED_RETRY_MS } from '../member/send-back.js'
import type { Faults } from '../pop/intake.js'
import type { Leases } from '../pop/leases.js'
import { usualDelayMs } from '../pop/retries.js'
import type { Arrivals, HeldMessages } from '../queues/arrivals.js'
import type { Batch } from './batch.js'
import type { LiteTopicContext } from './context.js'
import { HeldName } from './held-name.js'
import { TurnSize } from './turn-size.js'

type Context = Required<LiteTopicContext>

/** The longest invisible time that the broker takes: three days. A longer back-off or suspension is cut to it. */
const MAX_PAUSE_MS = 3 * 24 * 3_600_000

/**
 * Runs the listener, with a serial queue for each lite topic. A lite topic goes back to the broker when it has to wait
 * for long, has overrun its turn or finds no worker. Unless it {@link HeldName.canHandBack | can go back} unharmed, it
 * waits here with its leases renewed.
 */
export class LiteService extends SerialService<Context> implements Arrivals {
  readonly leases: Leases
  readonly turnSize = new TurnSize()
  /** The memory that the messages of all its lite topics take. */
  heldBytes = 0
  readonly #member: GroupMember
  readonly #config: CallSetup['config']
  readonly #names = new Map<string, HeldName>()
  /** Messages that become dead letters when their turn comes, without a listener call. */
  readonly #faults: WeakMap<MessageExt, Error>
  readonly #suspensions = new WeakMap<Context, number>()

  constructor(member: GroupMember, setup: CallSetup, leases: Leases, onCapacity: () => void) {
    const options = serialOptions(member, setup, CONCURRENT_STATUSES)
    const faults = new WeakMap<MessageExt, Error>()
    super({
      ...options,
      onCapacity,
      listener: (messages, context) => (faults.has(messages[0]!) ? undefined : options.listener(messages, context)),
      sendToDeadLetters(message, failure, cause) {
        faults.set(message, cause)
        return options.sendToDeadLetters(message, failure, cause)
      }
    })
    this.#config = setup.config
    this.#member = member
    this.#faults = faults
    this.leases = leases
  }

  /** Takes the next messages of one lite topic. The caller already holds their leases. */
  add(batch: Batch, faults: Faults): void {
    const { messages, checkpoint } = batch
    if (this.stopped) return this.leases.release(messages)
    const name = checkpoint.liteTopic!
    const [first] = this.#names.get(name)?.messages ?? []
    // A broker that delivers a second batch has forgotten the first. A batch from another broker means that the lite
    // topic has moved.
    if (first?.brokerName === checkpoint.brokerName) this.drop(name)
    const held = this.#names.get(name) ?? new HeldName(this.#member, this.leases, checkpoint, timers.now())
    const wanted = messages.filter(message => {
      const fault = faults.get(message)
      if (fault === 'skip') this.leases.finish([message])
      else if (fault !== undefined) this.#faults.set(message, fault)
      return fault !== 'skip'
    })
    if (wanted.length === 0) return
    const bytes = messages.reduce((sum, { storeSize }) => sum + storeSize, 0)
    held.add(batch, wanted)
    held.bytes += bytes
    this.heldBytes += bytes
    this.#names.set(name, held)
    this.take(wanted, held)
  }

  /** Returns the messages of a lite topic to the broker. A running listener call continues. */
  drop(name: string): void {
    this.#names.get(name)?.drop()
    this.#forget(name)
    this.endPause(name)
  }

  /**
   * Leaves the lite topics whose calls may not start to the other members. One that waits for a retry stays until that
   * is due.
   */
  dropHeldBack(): void {
    for (const [name, { messageQueue, canHandBack }] of this.#names) {
      if (canHandBack && !this.gate.admits(messageQueue.brokerName) && !this.awaitsRetry(name)) this.drop(name)
    }
  }

  /**
   * Leaves the stale lite topics that still wait for a busy worker to the other members.
   *
   * @returns the names of their brokers
   */
  dropWaiting(isStale: (queue: HeldMessages) => boolean): string[] {
    // With a free worker they only wait for the event loop. Behind a listener that blocks it, the same lite topic would
    // come first in every pop, and the others would always go back.
    if (this.idle.length > 0) return []
    const brokerNames: string[] = []
    for (const serialQueue of this.waiting.toArray()) {
      const held = serialQueue.processQueue as HeldName
      if (held.dropped || !held.canHandBack || !isStale(held)) continue
      // The broker would have a message run again that only waits to become a dead letter.
      if (held.hasStarted && this.isDoomed(serialQueue.peek(1)[0]!)) continue
      this.drop(serialQueue.id!)
      brokerNames.push(held.messageQueue.brokerName)
    }
    return brokerNames
  }

  override stop(deadlineMs: number, signal?: AbortSignal): Promise<boolean> {
    for (const name of this.#names.keys()) this.drop(name)
    return super.stop(deadlineMs, signal)
  }

  newContext(_mq: unknown, [message]: readonly MessageExt[]): Context {
    const context: Context = {
      liteTopic: message!.liteTopic!,
      messageQueue: queueOf(message!),
      signal: this.inFlight.signal,
      get timeoutSignal() {
        return timeoutOf(context).signal
      },
      suspend: ms => void this.#suspensions.set(context, checkSuspension(ms))
    }
    return context
  }

  protected serialQueueIdOf(message: MessageExt): string {
    return message.liteTopic!
  }

  protected judge(serialQueue: SerialQueue, messages: readonly MessageExt[], context: Context, status: string): void {
    const suspendMs = this.#suspensions.get(context)
    const error = status === CONCURRENT_STATUSES[0] ? this.#faults.get(messages[0]!) : statusError(status)
    if (suspendMs !== undefined) {
      serialQueue.rollback()
      this.scheduleAfter(suspendMs, serialQueue)
    } else if (error !== undefined) {
      void this.retry(serialQueue, messages, context, failuresOf(messages, error))
    } else {
      serialQueue.processQueue.stats.consumed++
      this.finish(serialQueue.processQueue, serialQueue.commit())
      this.advance(serialQueue)
    }
  }

  /**
   * In a suspect batch a crash counts against the first unacknowledged message, so the next call waits for the
   * acknowledgement.
   */
  protected override advance(serialQueue: SerialQueue): void {
    const held = serialQueue.processQueue as HeldName
    if (!held.dropped && (held.messages.size === 0 || held.hasOverrun)) {
      this.turnSize.record(held.finished, held.spentMs)
      this.drop(serialQueue.id!)
    }
    if (held.dropped || !held.awaitsAcks) return this.schedule(serialQueue)
    void this.leases.finished.then(() => this.resume(serialQueue))
  }

  /** A message that only waits to become a dead letter stays here, because the broker would have it run again. */
  protected override scheduleAfter(wantedMs: number, serialQueue: SerialQueue): void {
    const pauseMs = Math.min(wantedMs, MAX_PAUSE_MS)
    const held = serialQueue.processQueue as HeldName
    const [first] = serialQueue.peek(1)
    const isHandedBack = !this.isDoomed(first!) && held.planWait(pauseMs) === 'broker'
    if (isHandedBack && !held.dropped) {
      this.turnSize.recordWait(held.finished, held.spentMs)
      this.drop(serialQueue.id!)
    }
    super.scheduleAfter(pauseMs, serialQueue)
  }

  /**
   * A lite topic that finds no free worker after its wait, or has used up its turn, goes to the end of the broker's
   * round. Staying here, enough of them would keep the member from fetching any other.
   */
  protected override resume(serialQueue: SerialQueue): void {
    const held = serialQueue.processQueue as HeldName
    const hasWaited = serialQueue.pause !== undefined && !this.isDoomed(serialQueue.peek(1)[0]!)
    const keepsTurn = this.capacity > 0 && held.mayResume
    if (!hasWaited || !held.canHandBack || held.dropped || keepsTurn) return super.resume(serialQueue)
    this.turnSize.recordWait(held.finished, held.spentMs)
    this.drop(serialQueue.id!)
  }

  protected override isDoomed(message: MessageExt): boolean {
    return this.#faults.has(message)
  }

  protected retryLimit(message: MessageExt): Promise<number> {
    return this.#member.retryLimit(message.brokerName)
  }

  protected pauseOf(_context: Context, [message]: readonly MessageExt[]): number {
    if (this.isDoomed(message!)) return REFUSED_RETRY_MS
    return backoffOf(this.#config.retry, message!, this.#member.report) ?? usualDelayMs(retriesUsed(message!))
  }

  #forget(name: string): void {
    this.heldBytes -= this.#names.get(name)?.bytes ?? 0
    this.#names.delete(name)
  }
}

function checkSuspension(ms: number): number {
  if (typeof ms === 'number' && ms >= 0) return ms
  throw new InvalidArgumentError(`a suspension must last 0 ms or more, not ${quoted(ms)}`)
}
