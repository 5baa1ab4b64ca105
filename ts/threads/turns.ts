import type { CallGate } from '../consumer/listener/call-gate.js'
import type { Lane } from '../consumer/queues/rotation.js'
import { Rotation } from '../consumer/queues/rotation.js'
import type { MessageExt } from '../message/message-ext.js'
import { timers } from '../timers.js'

interface Waiter {
  readonly brokerName: string
  readonly lane: Lane
  resolve(): void
  reject(reason: unknown): void
}

/** Admits as many calls as there are threads. The pool has a queue too, but does not report when a task starts. */
export class Turns {
  #free: number
  readonly #gate: CallGate | undefined
  readonly #waiting: Rotation<Waiter>

  /**
   * @param shutdown rejects the calls that wait, so that their messages return to the broker
   * @param gate that of the consumer. The job of a call that waits has not started, so a pause holds it back
   */
  constructor(threads: number, shutdown: AbortSignal, gate: CallGate | undefined) {
    this.#free = threads
    this.#gate = gate
    this.#waiting = new Rotation(threads)
    shutdown.addEventListener('abort', () => this.#waiting.clear().forEach(each => each.reject(shutdown.reason)))
    gate?.watch(() => this.#admit(), shutdown)
  }

  /** Takes a turn for a message. Returns a promise if the caller has to wait for it. */
  take({ topic, brokerName }: MessageExt): Promise<void> | undefined {
    const lane = this.#laneOf(topic)
    if (this.#free === 0) {
      return new Promise((resolve, reject) => this.#waiting.push({ brokerName, lane, resolve, reject }))
    }
    this.#begin(lane)
    return undefined
  }

  /** @param startedMs when the turn began, in `timers.now()` */
  release({ topic }: MessageExt, startedMs: number): void {
    this.#free++
    this.#waiting.callEnded(this.#laneOf(topic), startedMs, timers.now())
    this.#admit()
  }

  /** The consumer has already chosen among a topic's queues, with POP by their priority. */
  #laneOf(topic: string): Lane {
    return this.#waiting.laneOf({ topic, key: topic })
  }

  #begin(lane: Lane): void {
    this.#free--
    this.#waiting.callBegan(lane)
  }

  #admit(): void {
    const heldBack: Waiter[] = []
    while (this.#free > 0 && this.#waiting.length > 0) {
      const waiter = this.#waiting.shift()
      if (this.#gate?.admits(waiter.brokerName) === false) {
        heldBack.push(waiter)
        continue
      }
      this.#begin(waiter.lane)
      waiter.resolve()
    }
    if (heldBack.length > 0) this.#waiting.putBack(heldBack)
  }
}
