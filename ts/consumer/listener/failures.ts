import type { MessageExt } from '../../message/message-ext.js'

/** Why a message of a call has failed. */
export interface Failure {
  readonly error: Error
  /** Whether its call had other messages, one of which may be the cause. */
  readonly isShared: boolean
}

/** The failed messages of a call. */
export type Failures = ReadonlyMap<MessageExt, Failure>

/**
 * @param messages all of a call. They fail with `error`, except the first `acknowledged` ones
 * @param own the messages that the handler has failed one by one
 */
export function failuresOf(messages: readonly MessageExt[], error: Error, own?: Failures, acknowledged = 0): Failures {
  const failure = { error, isShared: messages.length > 1 }
  return new Map([...messages.slice(acknowledged).map(message => [message, failure] as const), ...(own ?? [])])
}
