import { SOON } from '../../timers.js'

/**
 * Whether a consumer's listener may be called: not while it is paused, nor for a broker on which its group is disabled.
 */
export class CallGate {
  #isPaused = false
  readonly #disabledAt = new Set<string>()
  readonly #watchers = new Set<() => void>()

  get isPaused(): boolean {
    return this.#isPaused
  }

  /** The names of the brokers on which the group is disabled. */
  get disabledAt(): ReadonlySet<string> {
    return this.#disabledAt
  }

  /** Whether a call may start with the messages of a broker. */
  admits(brokerName: string): boolean {
    return !this.#isPaused && (this.#disabledAt.size === 0 || !this.#disabledAt.has(brokerName))
  }

  pause(): void {
    this.#isPaused = true
  }

  /** Returns whether it was paused. */
  resume(): boolean {
    if (!this.#isPaused) return false
    this.#isPaused = false
    this.#opened()
    return true
  }

  setEnabled(brokerName: string, isEnabled: boolean): void {
    if (!isEnabled) this.#disabledAt.add(brokerName)
    else if (this.#disabledAt.delete(brokerName)) this.#opened()
  }

  /** Calls `onOpened` whenever the gate admits more than before, until the signal fires. */
  watch(onOpened: () => void, signal: AbortSignal): void {
    this.#watchers.add(onOpened)
    signal.addEventListener('abort', () => this.#watchers.delete(onOpened))
  }

  /** Later, so that no listener runs inside the application's `resume()`. */
  #opened(): void {
    void SOON.then(() => this.#watchers.forEach(onOpened => onOpened()))
  }
}

/**
 * Gives a consumer class its getter `paused`. Subclasses may have a field of that name from before it existed, so an
 * assignment creates that field instead of throwing.
 */
export function definePaused<Consumer extends object>(
  prototype: Consumer,
  gateOfConsumer: (consumer: Consumer) => CallGate
): void {
  Object.defineProperty(prototype, 'paused', {
    configurable: true,
    get(this: Consumer) {
      return gateOfConsumer(this).isPaused
    },
    set(this: Consumer, value: unknown) {
      Object.defineProperty(this, 'paused', { value, configurable: true, enumerable: true, writable: true })
    }
  })
}
