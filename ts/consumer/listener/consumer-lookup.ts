/**
 * A thread handler needs more of its consumer than a listener's context shows. It cannot get that from a hidden field
 * of the context, because an application that wraps the handler may pass it a new object with only the public fields.
 * So the handler looks its consumer up by the `signal`, which all calls of a consumer share. Those that start
 * during the shutdown share another one.
 */
import type { CallGate } from './call-gate.js'

/** What a handler may know about the consumer that calls it. */
export interface CallingConsumer {
  readonly gate: CallGate
  /** Fires when the consumer's shutdown has stopped waiting for calls. */
  readonly drained: AbortSignal
}

const consumers = new WeakMap<AbortSignal, CallingConsumer>()

export function registerConsumer(signal: AbortSignal, consumer: CallingConsumer): void {
  consumers.set(signal, consumer)
}

/** Returns undefined for a signal that is not from the context of a listener. */
export function consumerOf(signal: AbortSignal): CallingConsumer | undefined {
  return consumers.get(signal)
}
