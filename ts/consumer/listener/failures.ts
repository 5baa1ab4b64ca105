import type { MessageExt } from '../../message/message-ext.js'

/** Why a message of a call has failed. */
export interface Failure {
  readonly error: Error
  /** Whether other messages have failed with it, so that one of those may be the cause. */
  readonly isShared: boolean
}

/** The failed messages of a call. */
export type Failures = ReadonlyMap<MessageExt, Failure>

/**
 * @param messages those that fail with `error`
 * @param own the messages that the handler has failed one by one
 */
export function failuresOf(messages: readonly MessageExt[], error: Error, own?: Failures): Failures {
  const others = own === undefined ? messages : messages.filter(message => !own.has(message))
  const failure = { error, isShared: others.length > 1 }
  return new Map([...others.map(message => [message, failure] as const), ...(own ?? [])])
}
