import type { AbortListener } from '../abort-listeners.js'
import { listenToAbort, stopListening } from '../abort-listeners.js'
import { AbortedError, type RocketMQError } from '../errors.js'
import type { RequestWaiter, RemotingCommand } from './types.js'

/** A request in flight, as the promise of its response. */
export class PendingPromise implements RequestWaiter, AbortListener {
  readonly isEnded = true
  #resolve!: (response: RemotingCommand) => void
  #reject!: (error: RocketMQError) => void
  readonly promise = new Promise<RemotingCommand>((resolve, reject) => {
    this.#resolve = resolve
    this.#reject = reject
  })
  readonly #what: string
  readonly #signal: AbortSignal | undefined
  readonly #withdraw: () => void

  constructor(
    readonly requestCode: number,
    what: string,
    signal: AbortSignal | undefined,
    withdraw: () => void
  ) {
    this.#what = what
    this.#signal = signal
    this.#withdraw = withdraw
    if (signal !== undefined) listenToAbort(signal, this)
  }

  onResponse(_entry: number, response: RemotingCommand): void {
    this.#end()
    this.#resolve(response)
  }

  onFailed(_entry: number, error: RocketMQError): void {
    this.#end()
    this.#reject(error)
  }

  /** The signal fired. */
  handleAbort(): void {
    this.#withdraw()
    this.#reject(new AbortedError(this.#what, this.#signal!))
  }

  #end(): void {
    if (this.#signal !== undefined) stopListening(this.#signal, this)
  }
}
