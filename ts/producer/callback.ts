import { AsyncResource } from 'node:async_hooks'
import type { ResultListener } from '../client/send/model/plan.js'
import type { RocketMQError } from '../errors.js'

/**
 * A Node.js-style callback that receives an error or a result.
 *
 * @group Supporting types, not for direct use
 */
export type ResultCallback<T> = (error: RocketMQError | undefined, result: T | undefined) => void

/**
 * A user callback. Like Node's, it runs in the async context of the call that it was passed to, so `AsyncLocalStorage`
 * values are preserved. If it throws, that is an uncaught exception.
 */
export class Callback<T> extends AsyncResource implements ResultListener<T> {
  readonly #callback: ResultCallback<T>

  constructor(callback: ResultCallback<T>) {
    super('ROCKETMQ_CALLBACK')
    this.#callback = callback
  }

  notify(error: RocketMQError | undefined, result: T | undefined): void {
    try {
      this.runInAsyncScope(this.#callback, undefined, error, result)
    } catch (thrown) {
      process.nextTick(() => {
        throw thrown
      })
    }
  }
}
