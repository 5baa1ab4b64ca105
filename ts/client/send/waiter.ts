import type { RocketMQError } from '../../errors.js'
import { SOON } from '../../timers.js'
import type { SendResult } from './result.js'
import type { ResultListener } from './types.js'

/** Settles a promise. Thousands may be pending, and each garbage collection copies them, so `reject` is not kept. */
export type Resolve = (result: SendResult | undefined | Promise<never>) => void

/** All that stays of an ordinary send while it is in flight: its promise, or its callback. */
export type Waiter = Resolve | ResultListener<SendResult>

let newResolve: Resolve | undefined
/** One executor for all promises instead of a closure each; the Promise constructor calls it synchronously. */
const capture = (resolve: Resolve): void => {
  newResolve = resolve
}

/** A new promise. Call {@link takeResolve} next. */
export function newPromise(): Promise<SendResult | undefined> {
  return new Promise(capture)
}

/** The waiter of the last {@link newPromise}. */
export function takeResolve(): Resolve {
  const resolve = newResolve!
  // Otherwise it would retain the last promise, and through its error the producer.
  newResolve = undefined
  return resolve
}

/** @param result undefined for a one-way send */
export function fulfil(waiter: Waiter, result: SendResult | undefined): void {
  if (typeof waiter === 'function') waiter(result)
  else waiter.notify(undefined, result)
}

export function reject(waiter: Waiter, error: RocketMQError): void {
  if (typeof waiter === 'function') waiter(Promise.reject(error))
  else waiter.notify(error, undefined)
}

/** For a failure inside `send()`, where a callback is never called. */
export function rejectSoon(waiter: Waiter, reason: RocketMQError): void {
  void SOON.then(() => reject(waiter, reason))
}
