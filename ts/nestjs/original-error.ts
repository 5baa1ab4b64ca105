/**
 * NestJS's default exception filter replaces an error with a reply, such as "Internal server error", before a transport
 * sees it. A consumer needs the error itself, to decide on a retry and to record the reason.
 *
 * NestJS has no hook for that. A transport cannot register a filter, a global one would hide those of the application,
 * and an interceptor misses the errors of guards. So two methods of the default filter are wrapped to note which error
 * each replacement stands for. What they log and return stays the same, for every transport.
 */
import { inspect } from 'node:util'
import { BaseRpcExceptionFilter, RpcException } from '@nestjs/microservices'
import { type Observable, tap } from 'rxjs'
import { isError } from '../realm.js'

const originals = new WeakMap<object, unknown>()
let isWatching = false

/** Starts to note the errors that the default filter replaces. Idempotent. */
export function watchDefaultFilter(): void {
  if (isWatching) return
  isWatching = true
  const { prototype } = BaseRpcExceptionFilter
  prototype.catch = noting(prototype.catch)
  // NestJS calls this one directly for what an application's filter throws.
  prototype.handleUnknownError = noting(prototype.handleUnknownError)
}

function noting<Second, Value>(method: (exception: unknown, second: Second) => Observable<Value>): typeof method {
  return function (this: unknown, exception, second) {
    const note = (replacement: unknown): void => {
      if (isObject(replacement)) originals.set(replacement, exception)
    }
    return method.call(this, exception, second).pipe(tap({ error: note }))
  }
}

/** The error behind what a handler failed with. What an application's filter has put in its place stays. */
export function originalError(failure: unknown): Error {
  const thrown = isObject(failure) && originals.has(failure) ? originals.get(failure) : failure
  const held = thrown instanceof RpcException ? thrown.getError() : undefined
  if (isError(held)) return held
  if (isError(thrown)) return thrown
  const text = isObject(thrown) && 'message' in thrown ? thrown.message : thrown
  return new Error(typeof text === 'string' ? text : inspect(thrown))
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}
