import { TimeoutError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'

/**
 * A listener call exceeded `consumeTimeout`. Its messages are retried, unless the listener is orderly or lite. It is
 * reported to `onError`, `logger` and `status()`.
 */
export class ConsumeTimeoutError extends TimeoutError {
  /** The messages of the call. */
  readonly messages: readonly MessageExt[]
  /** How long the call has been running, in milliseconds. */
  readonly heldMs: number

  constructor(messages: readonly MessageExt[], heldMs: number, timeoutMs: number, orderly = false) {
    const outcome = orderly
      ? 'later messages wait for it, to keep their order'
      : 'the call counts as failed, and its worker is replaced'
    const others = messages.length > 1 ? ` and ${messages.length - 1} more` : ''
    const duration = heldMs < 1_000 ? `${Math.round(heldMs)} ms` : `${Math.round(heldMs / 1_000)} s`
    super(
      `the listener has been processing ${messages[0]!.toString()}${others} for ${duration}: ` +
        `${outcome}; increase consumeTimeout (minutes) or consumeTimeoutMs if it needs longer`,
      timeoutMs,
      { clientErrorCode: undefined }
    )
    this.messages = messages
    this.heldMs = heldMs
  }
}

/** The report of a call that has ignored its `timeoutSignal`. @param overdue how many such calls are running */
export function stillRunningError(messages: readonly MessageExt[], timeoutMs: number, overdue: number): TimeoutError {
  return new TimeoutError(
    `the listener is still processing ${messages[0]!.toString()} after its timeout, and may run beside its retry ` +
      `(overdue calls: ${overdue}); stop the work when context.timeoutSignal fires`,
    timeoutMs,
    { clientErrorCode: undefined }
  )
}
