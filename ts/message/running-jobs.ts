/**
 * Lets a send know that it comes from the handler of a message with a deduplication id. The broker drops a successor
 * with the same id as a duplicate of that very message, which would end a chain of jobs unnoticed.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { MessageExt } from './message-ext.js'

const running = new AsyncLocalStorage<readonly MessageExt[]>()

/** Calls whose messages have no deduplication id get no context, which would cost more than the check. */
export function withRunningJobs<Context, Result>(
  listener: (messages: readonly MessageExt[], context: Context) => Result
): (messages: readonly MessageExt[], context: Context) => Result {
  return (messages, context) =>
    messages.some(hasId) ? running.run(messages, listener, messages, context) : listener(messages, context)
}

/** Those of the messages that the caller is handling which have one of these deduplication ids. */
export function runningJobsWith(ids: readonly string[]): MessageExt[] {
  return running.getStore()?.filter(job => hasId(job) && ids.includes(job.deduplicationId!)) ?? []
}

function hasId(message: MessageExt): boolean {
  return message.deduplicationId !== undefined
}
