import { isAsyncFunction, isGeneratorFunction } from 'node:util/types'
import { ConfigError } from '../../errors.js'
import { isPromise } from '../../realm.js'

/** @throws ConfigError if a callback whose result is needed at once is an async function or a generator */
export function checkSynchronous(what: string, callback: unknown): void {
  if (!isAsyncFunction(callback) && !isGeneratorFunction(callback)) return
  throw new ConfigError(`${what} must be a plain function, without async or *, because its result is needed at once`)
}

/** Passes on the rejection of a promise that a callback has returned and nobody awaits, which would end the process. */
export function catchRejection(result: unknown, onRejected: (thrown: unknown) => void = () => undefined): void {
  if (isPromise(result)) result.catch(onRejected)
}
