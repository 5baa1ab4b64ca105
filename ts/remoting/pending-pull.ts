import Long from 'long'
import { ProtocolError, toError } from '../errors.js'
import { timers } from '../timers.js'
import { NO_RECORDS } from './completion-reader.js'
import { goneAwayTwice } from './go-away.js'
import { RequestCode, ResponseCode } from './request-code.js'
import type { PullListener, PullRequest, PulledBatch, RemotingCommand, RequestWaiter } from './types.js'

/** The codes of pull responses with offsets; the others are errors (`MQClientAPIImpl.java#processPullResponse`). */
export const PULL_RESULTS: ReadonlySet<number> = new Set([
  ResponseCode.SUCCESS,
  ResponseCode.PULL_NOT_FOUND,
  ResponseCode.PULL_RETRY_IMMEDIATELY,
  ResponseCode.PULL_OFFSET_MOVED
])

const SOON = Promise.resolve()

/**
 * A pull in flight. Each queue has one for most of the time, and the garbage collector copies all of them in every minor
 * collection, so it is one object and no chain of promises.
 *
 * Its listener is called in microtasks, because user code must not run while completions are being read.
 */
export class PendingPull implements RequestWaiter {
  readonly isEnded = true
  readonly requestCode = RequestCode.PULL_MESSAGE
  readonly #request: PullRequest
  readonly #listener: PullListener
  readonly #send: (request: PullRequest, pending: PendingPull) => void
  readonly #startMs = timers.now()
  #isRetry = false

  constructor(
    request: PullRequest,
    listener: PullListener,
    send: (request: PullRequest, pending: PendingPull) => void
  ) {
    this.#request = request
    this.#listener = listener
    this.#send = send
  }

  /** Sends the request, and once more after GO_AWAY. */
  start(): void {
    this.#attempt(this.#request)
  }

  onPart(batch: PulledBatch): void {
    void SOON.then(() => this.#deliver('onPart', batch))
  }

  onPulled(batch: PulledBatch): void {
    void SOON.then(() => this.#deliver('onPulled', batch))
  }

  /** A response without readable offsets. Guessing one would move the consumer (`PullMessageResponseHeader.java#decode`). */
  onResponse(_entry: number, { code, remark }: RemotingCommand): void {
    const { address, timeoutMs } = this.#request
    const leftMs = this.#startMs + timeoutMs - timers.now()
    if (code === ResponseCode.GO_AWAY && this.#isRetry) this.#fail(goneAwayTwice(address))
    else if (code === ResponseCode.GO_AWAY && leftMs > 0) {
      this.#isRetry = true
      this.#attempt({ ...this.#request, timeoutMs: leftMs })
    } else if (PULL_RESULTS.has(code)) {
      const offsets = 'suggestWhichBrokerId, nextBeginOffset, minOffset and maxOffset'
      this.#fail(new ProtocolError(`${address} responded to a pull with code ${code}, but without valid ${offsets}`))
    } else this.onPulled(emptyBatch(code, remark))
  }

  onFailed(_entry: number, failure: Error): void {
    this.#fail(failure)
  }

  /** Whatever the listener does with a response, no chunk stays in the addon without an owner. */
  #deliver(method: 'onPart' | 'onPulled', batch: PulledBatch): void {
    try {
      this.#listener[method]?.(batch)
    } finally {
      for (const chunk of batch.records.chunks) if (!chunk.isBooked) chunk.takeOut()
    }
  }

  #fail(failure: Error): void {
    void SOON.then(() => this.#listener.onFailed(failure))
  }

  #attempt(request: PullRequest): void {
    try {
      this.#send(request, this)
    } catch (error) {
      this.#fail(toError(error))
    }
  }
}

/** A response that has a code but neither offsets nor messages. */
export function emptyBatch(code: number, remark: string | undefined): PulledBatch {
  return {
    code,
    remark,
    nextBeginOffset: Long.ZERO,
    minOffset: Long.ZERO,
    maxOffset: Long.ZERO,
    suggestWhichBrokerId: 0,
    offsetDelta: Long.ZERO,
    records: NO_RECORDS,
    unreadable: undefined
  }
}
