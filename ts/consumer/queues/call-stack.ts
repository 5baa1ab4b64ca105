import { timers } from '../../timers.js'

/**
 * Finds out who awaits a call, from V8's async stack traces. `AsyncLocalStorage` would slow down every promise of the
 * process, and cannot tell `await shutdown()` from `void shutdown()`. Where the trace is cut off (callbacks, a promise with
 * several consumers), the caller is not recognised and the shutdown's timeout applies.
 *
 * @packageDocumentation
 */

/** A function on the stack. */
export interface Frame {
  readonly name: string | null
  /** Where the function is defined: `file:line:column`. */
  readonly location: string
}

const MAX_FRAMES = 100

/** The callers of `callee`, innermost first, followed by the async functions that await them. */
export function callersOf(callee: (...args: never[]) => unknown): Frame[] {
  const { prepareStackTrace, stackTraceLimit } = Error
  const holder: { stack?: unknown } = {}
  try {
    // Unlike an assignment, this does not throw under --frozen-intrinsics.
    Reflect.set(Error, 'stackTraceLimit', MAX_FRAMES)
    Reflect.set(Error, 'prepareStackTrace', (_error: Error, sites: NodeJS.CallSite[]) => sites)
    Error.captureStackTrace(holder, callee)
    const sites = Array.isArray(holder.stack) ? (holder.stack as NodeJS.CallSite[]) : []
    return sites.map(site => ({
      name: site.getFunctionName(),
      location: `${site.getFileName()}:${site.getEnclosingLineNumber?.()}:${site.getEnclosingColumnNumber?.()}`
    }))
  } finally {
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
    Reflect.set(Error, 'prepareStackTrace', prepareStackTrace)
  }
}

/** The async functions that await the caller, once they have had time to suspend. Rejects if `work` does so first. */
export async function awaitingFrames(work: Promise<void>): Promise<Frame[]> {
  await Promise.race([work, new Promise(resolve => timers.setImmediate(resolve))])
  return callersOf(callersOf)
}
