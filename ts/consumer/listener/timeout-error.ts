import { TimeoutError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'

/**
 * The listener has had messages for longer than the option `consumeTimeout` allows. They count as failed, unless
 * the listener is orderly. The `error` of a
 * `fault` event of `status()`, and what `onError` and `logger` are told.
 */
export class ConsumeTimeoutError extends TimeoutError {
  /** The messages of the call that has not ended. */
  readonly messages: readonly MessageExt[]
  /** How long the listener has had them, in milliseconds. */
  readonly heldMs: number

  constructor(messages: readonly MessageExt[], heldMs: number, timeoutMs: number, orderly = false) {
    const outcome = orderly
      ? 'later messages wait for it, to keep their order'
      : 'it counts as failed, and other messages are consumed in its place'
    const others = messages.length > 1 ? ` and ${messages.length - 1} more` : ''
    super(
      `the listener has not ended with ${messages[0]!.toString()}${others} for ${Math.round(heldMs / 1000)} s: ` +
        `${outcome}; a listener that needs longer wants a greater consumeTimeout`,
      timeoutMs,
      { clientErrorCode: undefined }
    )
    this.messages = messages
    this.heldMs = heldMs
  }
}
