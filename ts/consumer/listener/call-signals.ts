import type { MessageQueue } from '../../message/message-queue.js'
import { isError } from '../../realm.js'
import { timers } from '../../timers.js'

/** What the context of every listener call has. */
export interface CallContext {
  readonly signal: AbortSignal
  readonly timeoutSignal: AbortSignal
}

const NEVER: AbortSignal = new AbortController().signal

/**
 * Under this key a context has itself. A wrapper may pass on a copy such as `{ ...context }`, which gets this field but
 * not the getter of `timeoutSignal`. An own getter would cost more than a short call.
 */
const ORIGINAL = Symbol('original context')

interface WithOriginal {
  [ORIGINAL]?: CallContext
}

/**
 * The part that the contexts of concurrent and orderly calls share.
 *
 * @group Supporting types, not for direct use
 */
export class ListenerContext {
  /** The queue the messages are from. */
  readonly messageQueue: MessageQueue
  /**
   * Fires when the shutdown starts, or halfway through its limit for a call that starts during the shutdown. Pass it
   * to operations that should be cancelled then.
   */
  readonly signal: AbortSignal

  constructor(messageQueue: MessageQueue, signal = NEVER) {
    this.messageQueue = messageQueue
    this.signal = signal
    // The field is not declared, because a program that builds a context of this public type would no longer compile.
    // Every subclass adds the `timeoutSignal` that makes it a CallContext.
    ;(this as WithOriginal)[ORIGINAL] = this as unknown as CallContext
  }
}

const timeouts = new WeakMap<CallContext, AbortController>()
/**
 * The key is the `timeoutSignal`, because a thread handler may get an object with only the signals. While a wait is
 * open, `ms` lacks the current time.
 */
const waits = new WeakMap<AbortSignal, { open: number; ms: number }>()

/** The controller of a call's `timeoutSignal`. It is made on demand, because it costs more than a short call. */
export function timeoutOf(context: CallContext): AbortController {
  const original = (context as WithOriginal)[ORIGINAL] ?? context
  if (!timeouts.has(original)) timeouts.set(original, new AbortController())
  return timeouts.get(original)!
}

/** The `timeoutSignal` of a context, or of the context from which this object was copied. */
export function timeoutSignalIn(context: Partial<CallContext>): AbortSignal | undefined {
  return context.timeoutSignal ?? (context as WithOriginal)[ORIGINAL]?.timeoutSignal
}

/** Stops the clock of a call while its job waits to run. */
export function offTheClock(timeoutSignal: AbortSignal, turn: Promise<void>): Promise<void> {
  const wait = waits.get(timeoutSignal) ?? { open: 0, ms: 0 }
  waits.set(timeoutSignal, wait)
  if (wait.open++ === 0) wait.ms -= timers.now()
  return turn.finally(() => --wait.open === 0 && (wait.ms += timers.now()))
}

/** How long the clock of a call has stood still. */
export function waitedMs(context: CallContext): number {
  const wait = waits.get(timeouts.get(context)?.signal ?? NEVER)
  return wait === undefined ? 0 : wait.ms + (wait.open > 0 ? timers.now() : 0)
}

/** Whether the listener only passes on that one of its signals has fired, which needs no report. */
export function isOwnAbort(context: CallContext, error: unknown): boolean {
  const fired = [context.signal, timeouts.get(context)?.signal].filter(signal => signal?.aborted === true)
  return (
    isError(error) && fired.some(signal => error.name === 'AbortError' || [error, error.cause].includes(signal!.reason))
  )
}
