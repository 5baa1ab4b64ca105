/** Why a consumer failed to process a message. Retries and dead letters carry it as `message.failure`. */
export interface MessageFailure {
  /** The error's name, such as `TypeError`. At most 128 characters. */
  readonly name: string
  /** The error's message. At most 1,024 characters; longer text is truncated and ends with `…`. */
  readonly message: string
  /**
   * The frames of the error's stack, one `at …` a line, followed by those of its causes. At most 4,096 characters.
   * Absent if the error had none.
   */
  readonly stack?: string
  /** When the attempt failed, in milliseconds since the epoch, by the consumer's clock. */
  readonly timestamp: number
  /** The client id of the consumer that failed. At most 255 characters. */
  readonly clientId: string
}

const MAX_NAME_LENGTH = 128
const MAX_MESSAGE_LENGTH = 1_024
const MAX_CLIENT_ID_LENGTH = 255
const MAX_STACK_LENGTH = 4_096
/** The broker's limit (`crates/broker-core/src/message/failure.rs`). A failure without a stack is always within it. */
const MAX_ENCODED_BYTES = 10 * 1024

/** The value of the `__FAILURE` property. JSON escapes the control characters that separate properties. */
export function encodeFailure(failure: MessageFailure): string {
  const encoded = JSON.stringify(bounded(failure))
  const bytes = new TextEncoder().encode(encoded).length
  return bytes <= MAX_ENCODED_BYTES ? encoded : JSON.stringify(bounded(withoutStack(failure)))
}

function withoutStack({ name, message, timestamp, clientId }: MessageFailure): MessageFailure {
  return { name, message, timestamp, clientId }
}

/** Any producer can set the property, so a malformed value counts as absent and the limits are applied again. */
export function decodeFailure(encoded: string | undefined): MessageFailure | undefined {
  if (encoded === undefined) return undefined
  try {
    const { name, message, stack, timestamp, clientId } = JSON.parse(encoded) as MessageFailure
    const isValid = [name, message, clientId].every(text => typeof text === 'string') && isTime(timestamp)
    return isValid
      ? bounded({ name, message, ...(typeof stack === 'string' && { stack }), timestamp, clientId })
      : undefined
  } catch {
    return undefined
  }
}

function isTime(value: unknown): boolean {
  return typeof value === 'number' && !Number.isNaN(new Date(value).getTime())
}

function bounded({ name, message, stack, timestamp, clientId }: MessageFailure): MessageFailure {
  return {
    name: truncated(name, MAX_NAME_LENGTH),
    message: truncated(message, MAX_MESSAGE_LENGTH),
    ...(stack && { stack: truncated(stack, MAX_STACK_LENGTH) }),
    timestamp,
    clientId: truncated(clientId, MAX_CLIENT_ID_LENGTH)
  }
}

function truncated(text: string, maxLength: number): string {
  // Does not split a surrogate pair.
  return text.length <= maxLength ? text : `${text.slice(0, maxLength - 1).replace(/[\ud800-\udbff]$/, '')}…`
}
