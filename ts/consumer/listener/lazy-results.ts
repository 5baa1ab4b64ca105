/** Results that stand for work which has not ended, or not even started. */
import { isGeneratorObject } from 'node:util/types'
import { InvalidArgumentError } from '../../errors.js'
import { isThenable } from '../../own-context.js'

interface Observer {
  next(value: unknown): void
  error(thrown: unknown): void
  complete(): void
}

/**
 * Returns a promise for the end of an Observable, to which it subscribes, or of a list with promises or Observables.
 * Any other result is returned as it is.
 */
export function started(result: unknown): unknown {
  if (typeof result !== 'object' || result === null) return result
  if (Array.isArray(result)) return result.some(isPending) ? allOf(result) : result
  const key = observableKeyOf(result)
  return key === undefined ? result : lastValueOf(result, key).then(started)
}

/** Resolves once a result and the work that it stands for have ended. */
export async function finished(result: unknown): Promise<unknown> {
  return started(await result)
}

/** @throws InvalidArgumentError if the result, or an item of it, is work that only its author knows how to run */
export function checkHasRun(result: unknown): void {
  const lazy: unknown = Array.isArray(result) ? result.find(isLazy) : result
  if (!isLazy(lazy)) return
  throw new InvalidArgumentError(
    typeof lazy === 'function'
      ? 'a listener returned a function, which nothing calls: call it in the listener, or return nothing'
      : 'a listener returned a generator or a lazy iterator, whose body has not run: use a plain or async function, ' +
          'or iterate it in the listener'
  )
}

function isLazy(result: unknown): boolean {
  if (typeof result !== 'object' || result === null) return typeof result === 'function'
  // The first test keeps the call into Node.js away from rows and other data.
  return (
    'next' in result && (isGeneratorObject(result) || Reflect.get(result, Symbol.toStringTag) === 'Iterator Helper')
  )
}

function isPending(item: unknown): boolean {
  return typeof item === 'object' && item !== null && (isThenable(item) || observableKeyOf(item) !== undefined)
}

/** It waits for all items even if one fails, because the retry must not run beside the others. */
async function allOf(items: readonly unknown[]): Promise<unknown[]> {
  const outcomes = await Promise.allSettled(items.map(finished))
  return outcomes.map(outcome => {
    if (outcome.status === 'rejected') throw outcome.reason
    return outcome.value
  })
}

/** RxJS and its kin mark theirs with `Symbol.observable` if a polyfill has defined that, and else with a string. */
function observableKeyOf(result: object): string | symbol | undefined {
  if ('@@observable' in result) return '@@observable'
  const { observable } = Symbol as { observable?: symbol } // Only a polyfill defines it.
  return observable !== undefined && observable in result ? observable : undefined
}

function lastValueOf(source: object, key: string | symbol): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const observable: { subscribe(observer: Observer): unknown } = Reflect.get(source, key).call(source)
    let last: unknown
    observable.subscribe({ next: value => (last = value), error: reject, complete: () => resolve(last) })
  })
}
