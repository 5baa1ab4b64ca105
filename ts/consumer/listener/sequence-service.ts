import { toError } from '../../errors.js'
import { mustYield, ownTurn } from '../../event-loop.js'
import type { MessageFailure } from '../../message/failure.js'
import type { MessageExt } from '../../message/message-ext.js'
import { hasAttempt } from '../config/attempts.js'
import type { HeldMessages } from '../queues/arrivals.js'
import type { CallContext } from './call-signals.js'
import { Fifo } from './fifo.js'
import { Sequence } from './sequence.js'
import type { ListenerServiceOptions } from './listener-service.js'
import { ListenerService } from './listener-service.js'
import { NonRetryableError } from './non-retryable-error.js'
import { ConsumeTimeoutError } from './timeout-error.js'
import type { ListenerWorker } from './worker.js'

/** What a service with sequences needs of its consumer. */
export interface SequenceServiceOptions<Context> extends ListenerServiceOptions<Context> {
  /** Whether the application's code decides on the sequences. */
  readonly hasKeyFunctions?: () => boolean
  /** What to record with a message that failed. */
  readonly failureOf?: (message: MessageExt, error: Error) => MessageFailure | undefined
  readonly sendToDeadLetters: (message: MessageExt, failure: MessageFailure | undefined, cause: Error) => Promise<void>
}

/** Messages that wait to be put into their sequences. */
interface Unsorted {
  readonly messages: readonly MessageExt[]
  readonly queue: HeldMessages
  /** Index of the first one that is in no sequence yet. */
  position: number
}

/**
 * Delivers the messages of each sequence in order, one call at a time. Failed messages are retried here, and block
 * later ones.
 */
export abstract class SequenceService<Context extends CallContext> extends ListenerService<Sequence, Context> {
  readonly #options: SequenceServiceOptions<Context>
  /** The non-empty sequences, by {@link Sequence.id}. */
  readonly #sequences = new Map<string, Sequence>()
  /** Oldest first. */
  readonly #unsorted = new Fifo<Unsorted>()
  /** Sequences that wait for a worker. */
  #ready: Sequence[] = []

  constructor(options: SequenceServiceOptions<Context>) {
    super(options)
    this.#options = options
  }

  /** Undefined if the message needs no order. */
  protected abstract sequenceIdOf(message: MessageExt, queue: HeldMessages): string | undefined
  /** Acts on the result of a call that has not thrown. */
  protected abstract judge(sequence: Sequence, messages: readonly MessageExt[], context: Context, status: string): void
  /** How many retries a message gets. Never rejects. */
  protected abstract retryLimit(message: MessageExt): number | Promise<number>
  /** The delay before these failed messages are retried, in milliseconds. */
  protected abstract pauseOf(context: Context, messages: readonly MessageExt[]): number

  /** How many more sequences could start a call right now. */
  get capacity(): number {
    return this.gate.isPaused ? 0 : Math.max(0, this.idle.length - this.#ready.length)
  }

  override get idleWorkers(): number {
    return this.#unsorted.length > 0 ? 0 : super.idleWorkers
  }

  take(messages: readonly MessageExt[], queue: HeldMessages): void {
    if (this.stopped || queue.dropped) return
    this.#unsorted.push({ messages, queue, position: 0 })
    if (this.#unsorted.length === 1) this.#sort()
  }

  #sort(): void {
    while (this.#unsorted.length > 0 && this.#addToSequences(this.#unsorted.first!)) this.#unsorted.shift()
    if (this.#unsorted.length > 0) void ownTurn().then(() => this.#sort())
    this.work()
  }

  /** Returns false if the event loop needs its turn before the rest. */
  #addToSequences(unsorted: Unsorted): boolean {
    const { messages, queue } = unsorted
    // A key function is the application's code, and may be as slow as a listener.
    const mayBeSlow = this.#options.hasKeyFunctions?.() === true
    while (unsorted.position < messages.length && !this.stopped && !queue.dropped) {
      if (mayBeSlow && mustYield()) return false
      const message = messages[unsorted.position++]!
      const sequence = this.#sequenceOf(queue, this.sequenceIdOf(message, queue))
      sequence.add(message)
      if (!sequence.busy) this.schedule(sequence)
    }
    return true
  }

  override stop(deadlineMs: number, signal?: AbortSignal): Promise<boolean> {
    this.#ready.length = 0
    return super.stop(deadlineMs, signal)
  }

  protected assign(worker: ListenerWorker<Sequence, Context>): boolean {
    const permits = this.limiter?.available() ?? this.#options.batchMaxSize
    while (this.#ready.length > 0) {
      if (permits === 0) break
      const sequence = this.#ready.shift()!
      const { processQueue } = sequence
      if (processQueue.dropped || processQueue.lock?.holds === false) {
        this.#end(sequence)
        continue
      }
      if (!this.admits(processQueue)) {
        this.heldBack.push(sequence)
        continue
      }
      this.watchTimeouts()
      worker.source = sequence
      worker.messages = sequence.take(Math.min(permits, this.#options.batchMaxSize))
      this.limiter?.take(worker.messages.length)
      this.inFlight.began(processQueue)
      return true
    }
    return false
  }

  protected requeue(sequences: readonly Sequence[]): void {
    this.#ready = [...sequences, ...this.#ready]
  }

  /** The worker asks for its next messages when this returns. */
  ended({ source, messages }: ListenerWorker<Sequence, Context>, context: Context, result: string | Error): void {
    const sequence = source!
    // If the offset was released, these messages are redelivered to the queue's next owner.
    if (sequence.processQueue.offsetReleased) this.#end(sequence)
    else if (typeof result === 'string') this.judge(sequence, messages, context, result)
    else void this.retry(sequence, messages, context, result)
    this.inFlight.ended(sequence.processQueue)
  }

  /** The call is only reported. It keeps its sequence, or the order would break. */
  protected timedOut(worker: ListenerWorker<Sequence, Context>, heldMs: number): Error {
    const error = new ConsumeTimeoutError(worker.messages, heldMs, this.#options.timeoutMs, true)
    this.reportCall(worker, error)
    return error
  }

  protected hasWaiting(): boolean {
    return this.#ready.length > 0
  }

  /** Whether a message only waits to become a dead letter. */
  protected isDoomed(_message: MessageExt): boolean {
    return false
  }

  /**
   * Retries failed messages after a delay, and dead-letters those with no attempts left (Java's `checkReconsumeTimes`).
   */
  protected async retry(
    sequence: Sequence,
    messages: readonly MessageExt[],
    context: Context,
    error: Error
  ): Promise<void> {
    const { processQueue } = sequence
    const isFinal = error instanceof NonRetryableError
    // The shutdown may have caused the failure, so the messages stay unfinished and use up no attempt.
    if (this.stopped && !isFinal) return
    const [again, dead]: [MessageExt[], MessageExt[]] = [[], []]
    let pauseMs: number | undefined
    processQueue.stats.failed += messages.length
    this.inFlight.began(processQueue)
    for (const message of messages) {
      const failure = this.#options.failureOf?.(message, error)
      const isLast = isFinal || this.isDoomed(message) || !hasAttempt(message, await this.retryLimit(message), 'next')
      if (isLast && (await this.#tryDeadLetter(message, failure, error))) {
        dead.push(message)
      } else {
        pauseMs ??= this.pauseOf(context, messages)
        if (!this.isDoomed(message)) message.countRedelivery(failure)
        again.push(message)
      }
    }
    sequence.again(again, messages.length)
    if (dead.length > 0) this.finish(processQueue, dead)
    this.inFlight.ended(processQueue)
    if (pauseMs === undefined) this.advance(sequence)
    else this.scheduleAfter(pauseMs, sequence)
    this.work()
  }

  /** Goes on after finished messages. */
  protected advance(sequence: Sequence): void {
    this.schedule(sequence)
  }

  /** Queues the sequence for a worker, if it has more messages. */
  protected schedule(sequence: Sequence): void {
    if (sequence.empty || sequence.processQueue.dropped) return this.#end(sequence)
    sequence.busy = sequence.waits && !this.stopped
    if (sequence.busy) this.#ready.push(sequence)
  }

  protected scheduleAfter(pauseMs: number, sequence: Sequence): void {
    if (sequence.processQueue.dropped) return this.#end(sequence)
    sequence.pause = this.after(pauseMs, () => this.resume(sequence))
  }

  protected resume(sequence: Sequence): void {
    sequence.pause = undefined
    this.schedule(sequence)
    this.work()
  }

  protected awaitsRetry(id: string): boolean {
    return this.#sequences.get(id)?.pause !== undefined
  }

  /** Closes the sequence of a dropped queue now, if it only waits for a retry. */
  protected endPause(id: string): void {
    const sequence = this.#sequences.get(id)
    if (sequence?.pause === undefined) return
    this.cancel(sequence.pause)
    this.#end(sequence)
  }

  /** A restarted reader gets new sequences, which wait for the old sequences' calls in flight. */
  #sequenceOf(queue: HeldMessages, id: string | undefined): Sequence {
    if (id === undefined) return new Sequence(queue, undefined)
    const known = this.#sequences.get(id)
    if (known?.processQueue === queue) return known
    const sequence = new Sequence(queue, id)
    this.#sequences.set(id, sequence)
    if (known?.busy === true) {
      sequence.busy = true
      known.successor = sequence
    }
    return sequence
  }

  /** Closes a sequence: it is empty, or its queue passes to another owner, which resumes at the stored offset. */
  #end(sequence: Sequence): void {
    sequence.busy = false
    if (sequence.successor !== undefined) this.schedule(sequence.successor)
    else if (sequence.id !== undefined && this.#sequences.get(sequence.id) === sequence)
      this.#sequences.delete(sequence.id)
  }

  async #tryDeadLetter(message: MessageExt, failure: MessageFailure | undefined, cause: Error): Promise<boolean> {
    try {
      await this.#options.sendToDeadLetters(message, failure, cause)
      return true
    } catch (error) {
      this.#options.report(toError(error), `sending ${message.toString()} to the dead letters`)
      return false
    }
  }
}
