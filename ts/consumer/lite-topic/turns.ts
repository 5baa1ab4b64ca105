import { abortable } from '../../client/abortable.js'
import type { ConsumeMessageDirectlyResult } from '../../client/consumer-info.js'
import { failedMessage } from '../../diagnostics.js'
import { BusyError, NotSupportedError, TimeoutError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { timers } from '../../timers.js'
import type { GroupMember } from '../member/group-member.js'
import { Leases } from '../pop/leases.js'
import type { PopCheckpoint } from '../pop/requests.js'
import { PopRequests } from '../pop/requests.js'
import type { Arrivals } from '../queues/arrivals.js'
import type { Frame } from '../queues/call-stack.js'
import { Attempts } from './attempt.js'
import type { LiteTopicConsumerConfig } from './options.js'

/** Bounds the memory of names that wait for a retry or are suspended. */
const MAX_HELD_MESSAGES = 10_000

/** The unfinished messages of one name. */
interface Line {
  readonly name: string
  /** Without the one that is being processed. */
  messages: MessageExt[]
  /** Set while it waits for its next attempt. */
  timer?: NodeJS.Timeout | undefined
}

interface Call {
  readonly message: MessageExt
  /** When it is reported as overdue. */
  dueMs: number
  /** Its name was dropped or delivered anew, so it is not retried here. */
  isLast: boolean
}

/**
 * Gives names their turns: one call at a time for each, and a bounded number in all. Retries and suspensions wait here with their leases
 * renewed, because a broker would count the redelivery against every message of the batch.
 */
export class Turns implements Arrivals {
  readonly leases: Leases
  readonly concurrency: number
  readonly maxSpan = Infinity
  /** Called when it may take more messages. */
  onRoom: (() => void) | undefined
  readonly #member: GroupMember
  readonly #attempts: Attempts
  readonly #timeoutMs: number
  readonly #lines = new Map<string, Line>()
  readonly #ready = new Set<Line>()
  readonly #calls = new Map<Line, Call>()
  #onCallEnded: (() => void)[] = []
  /** How many calls await `shutdown()`. */
  #awaitingShutdown = 0
  #wasFull = false
  #isStopped = false

  constructor(member: GroupMember, config: LiteTopicConsumerConfig, attempts: Attempts) {
    this.#member = member
    this.#attempts = attempts
    this.#timeoutMs = config.consumeTimeout * 60_000
    this.concurrency = config.consumeThreadMax
    this.leases = new Leases(
      new PopRequests(member.instance, config.consumerGroup),
      config.mqClientApiTimeout,
      member.report
    )
  }

  get hasRoom(): boolean {
    return this.#ready.size < this.concurrency && this.leases.heldCount < MAX_HELD_MESSAGES
  }

  /** @param isWanted otherwise the messages are handed back */
  add(messages: readonly MessageExt[], checkpoint: PopCheckpoint, isWanted: boolean): void {
    const name = checkpoint.liteTopic!
    for (const message of messages) this.leases.hold(message, checkpoint, timers.now())
    if (!isWanted || this.#isStopped) return this.leases.release(messages)
    const held = this.#lines.get(name)?.messages[0]
    // A broker that delivers an open name again has forgotten the earlier batch. Another broker has it after a move.
    if (held?.brokerName === checkpoint.brokerName) this.drop(name)
    const line = this.#lines.get(name) ?? { name, messages: [] }
    this.#lines.set(name, line)
    line.messages.push(...messages)
    if (!this.#calls.has(line) && line.timer === undefined) this.#offer(line)
  }

  /** Hands back the messages of a name that the listener has not got. */
  drop(name: string): void {
    const line = this.#lines.get(name)
    if (line === undefined) return
    timers.clearTimeout(line.timer)
    line.timer = undefined
    this.#ready.delete(line)
    this.leases.release(line.messages.splice(0))
    const call = this.#calls.get(line)
    if (call === undefined) this.#lines.delete(name)
    else call.isLast = true
  }

  /** Renews leases, and reports calls that take too long and names that take all the room. */
  tick(): void {
    this.leases.renew()
    const isFull = this.leases.heldCount >= MAX_HELD_MESSAGES
    if (isFull && !this.#wasFull) {
      const text = `${MAX_HELD_MESSAGES} messages wait for a retry or are suspended, so no other name is fetched; add members`
      this.#member.report(new BusyError(text), 'consuming lite topics')
    }
    this.#wasFull = isFull
    for (const [{ name }, call] of this.#calls) {
      if (timers.now() < call.dueMs) continue
      call.dueMs = Infinity
      const text = `the listener has blocked lite topic ${name} for ${this.#timeoutMs} ms; make it finish, or raise consumeTimeout`
      this.#member.report(new TimeoutError(text, this.#timeoutMs), 'consuming', failedMessage([call.message]))
    }
    this.onRoom?.()
  }

  /** Nothing is pulled. */
  take(): void {}

  async stop(deadlineMs: number, signal?: AbortSignal): Promise<boolean> {
    this.#isStopped = true
    for (const name of this.#lines.keys()) this.drop(name)
    let timer: NodeJS.Timeout | undefined
    const timeout = new Promise<boolean>(resolve => (timer = timers.setTimeout(resolve, deadlineMs, false)))
    try {
      return await abortable(
        'waiting for the listener',
        Promise.race([this.#callsDownTo(() => 0).then(() => true), timeout]),
        signal
      )
    } finally {
      timers.clearTimeout(timer)
    }
  }

  drainOthers(callers: readonly Frame[]): Promise<void> | undefined {
    if (!callers.some(({ name }) => name === Attempts.prototype.attemptLiteMessage.name)) return undefined
    this.#awaitingShutdown++
    this.#callEnded()
    return this.#callsDownTo(() => this.#awaitingShutdown)
  }

  consumeDirectly(): Promise<ConsumeMessageDirectlyResult> {
    return Promise.reject(
      new NotSupportedError('a LiteTopicConsumer cannot consume a message directly, which would break its order')
    )
  }

  async #callsDownTo(count: () => number): Promise<void> {
    while (this.#calls.size > count()) await new Promise<void>(resolve => this.#onCallEnded.push(resolve))
  }

  #callEnded(): void {
    for (const notify of this.#onCallEnded.splice(0)) notify()
  }

  #offer(line: Line): void {
    line.timer = undefined
    this.#ready.add(line)
    this.#dispatch()
  }

  #dispatch(): void {
    for (const line of this.#ready) {
      if (this.#calls.size >= this.concurrency) return
      this.#ready.delete(line)
      void this.#run(line)
    }
  }

  async #run(line: Line): Promise<void> {
    const message = line.messages.shift()!
    const call = { message, dueMs: timers.now() + this.#timeoutMs, isLast: false }
    this.#calls.set(line, call)
    const waitMs = await this.#attempts.attemptLiteMessage(message)
    this.#calls.delete(line)
    if (waitMs === undefined) this.leases.finish([message])
    else if (call.isLast) this.leases.release([message])
    else {
      line.messages.unshift(message)
      line.timer = timers.setTimeout(() => this.#offer(line), waitMs)
    }
    if (line.messages.length === 0) this.#lines.delete(line.name)
    else if (line.timer === undefined) this.#ready.add(line)
    this.#dispatch()
    this.#callEnded()
    this.onRoom?.()
  }
}
