import { TimeoutError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'

/**
 * A listener call exceeded `consumeTimeout`. Its messages are retried, unless the listener is orderly. It is reported
 * to `onError`, `logger` and `status()`.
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
    super(
      `the listener has been processing ${messages[0]!.toString()}${others} for ${Math.round(heldMs / 1000)} s: ` +
        `${outcome}; increase consumeTimeout if it needs longer`,
      timeoutMs,
      { clientErrorCode: undefined }
    )
    this.messages = messages
    this.heldMs = heldMs
  }
}
