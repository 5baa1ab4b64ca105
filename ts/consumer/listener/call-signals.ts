import { isError } from '../../realm.js'

/** What the context of every listener call has. */
export interface CallContext {
  readonly signal: AbortSignal
  readonly timeoutSignal: AbortSignal
}

const timeouts = new WeakMap<CallContext, AbortController>()

/** The controller of a call's `timeoutSignal`. It is made on demand, because it costs more than a short call. */
export function timeoutOf(context: CallContext): AbortController {
  if (!timeouts.has(context)) timeouts.set(context, new AbortController())
  return timeouts.get(context)!
}

/** Whether the listener only passes on that one of its signals has fired, which needs no report. */
export function isOwnAbort(context: CallContext, error: unknown): boolean {
  const fired = [context.signal, timeouts.get(context)?.signal].filter(signal => signal?.aborted === true)
  return (
    isError(error) && fired.some(signal => error.name === 'AbortError' || [error, error.cause].includes(signal!.reason))
  )
}
