import { AsyncResource } from 'node:async_hooks'
import type { MessageExt } from '../../message/message-ext.js'
import { isThenable } from './worker.js'

type Listener<Context> = (messages: readonly MessageExt[], context: Context) => unknown

/**
 * Gives each call an async context of its own, which begins as that of the caller of this function. So what a listener sets with
 * `AsyncLocalStorage#enterWith()` reaches no other call.
 */
export function inOwnContext<Context>(listener: Listener<Context>): Listener<Context> {
  const consumer = new AsyncResource('ROCKETMQ_CONSUMER')
  const call: Listener<Context> = (messages, context) => {
    const result = listener(messages, context)
    // A query builder starts its work in `then()`, which must see the context of the call too.
    return isThenable(result) ? Promise.resolve(result) : result
  }
  // Before Node.js 24, `enterWith()` writes to the current resource. So a call cannot run in that of the consumer itself.
  const callInNew: Listener<Context> = (messages, context) =>
    new AsyncResource('ROCKETMQ_LISTENER').runInAsyncScope(call, undefined, messages, context)
  return (messages, context) => consumer.runInAsyncScope(callInNew, undefined, messages, context)
}
