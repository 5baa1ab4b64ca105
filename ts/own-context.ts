import { AsyncResource } from 'node:async_hooks'

/**
 * Gives each call an async context of its own, which begins as that of the caller of this function. So what the
 * application sets with `AsyncLocalStorage#enterWith()` reaches no other call.
 */
export function inOwnContext<First, Second = void, Result = unknown>(
  callback: (first: First, second: Second) => Result
): (first: First, second: Second) => Result | Promise<unknown> {
  const client = new AsyncResource('ROCKETMQ_CONSUMER')
  const call = (first: First, second: Second): Result | Promise<unknown> => {
    const result = callback(first, second)
    // A query builder starts its work in `then()`, which must see the context of the call too.
    return isThenable(result) ? Promise.resolve(result) : result
  }
  // With --no-async-context-frame, `enterWith()` writes to the current resource. So a call cannot run in that of the
  // client.
  const callInNew: typeof call = (first, second) =>
    new AsyncResource('ROCKETMQ_LISTENER').runInAsyncScope(call, undefined, first, second)
  return (first, second) => client.runInAsyncScope(callInNew, undefined, first, second)
}

export function isThenable(result: unknown): result is PromiseLike<unknown> {
  return typeof result === 'object' && result !== null && 'then' in result && typeof result.then === 'function'
}
