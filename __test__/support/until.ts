import { clearTimeout, setTimeout } from 'node:timers'
import { setTimeout as pause } from 'node:timers/promises'

/** How {@link until} asks. */
export interface UntilOptions {
  /** Milliseconds after which it starts no further try; 60,000 by default. A try in flight gets as long again. */
  readonly timeoutMs?: number
  /** Milliseconds between two tries; 50 by default. */
  readonly everyMs?: number
  /** Which rejections count as "not yet"; all by default. Any other is thrown at once. */
  readonly retryOn?: (error: unknown) => boolean
}

interface Failure {
  readonly cause: unknown
  readonly inTry: number
}

const UNSETTLED = Symbol('unsettled')

/**
 * Asks `condition` until it gives something truthy and resolves with that. A rejection counts as "not yet". When time
 * runs out, the error quotes the last rejection and has it as its cause.
 */
export async function until<T>(
  what: string,
  condition: () => T | Promise<T>,
  { timeoutMs = 60_000, everyMs = 50, retryOn = () => true }: UntilOptions = {}
): Promise<Exclude<T, false | null | undefined>> {
  const end = performance.now() + timeoutMs
  let failure: Failure | undefined
  for (let tries = 1; ; tries++) {
    let outcome = 'failed'
    let hangs = false
    try {
      const answer = await within(Math.max(end - performance.now(), 0) + timeoutMs, condition())
      hangs = answer === UNSETTLED
      if (answer && !hangs) return answer as Exclude<T, false | null | undefined>
      outcome = hangs ? 'never settled' : `returned ${String(answer)}`
    } catch (cause) {
      if (!retryOn(cause)) throw cause
      failure = { cause, inTry: tries }
    }
    if (hangs || performance.now() >= end) {
      throw withFailure(`${what}: not so after ${timeoutMs} ms; try ${tries} ${outcome}`, failure)
    }
    await pause(everyMs)
  }
}

function within<T>(limitMs: number, answer: T | Promise<T>): Promise<T | typeof UNSETTLED> {
  let timer: NodeJS.Timeout
  const limit = new Promise<typeof UNSETTLED>(resolve => (timer = setTimeout(resolve, limitMs, UNSETTLED)))
  return Promise.race([answer, limit]).finally(() => clearTimeout(timer))
}

function withFailure(message: string, failure: Failure | undefined): Error {
  if (failure === undefined) return new Error(message)
  const { cause, inTry } = failure
  return new Error(`${message}; the last error, in try ${inTry}: ${String(cause)}`, { cause })
}
