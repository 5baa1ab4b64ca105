/** Results that stand for work which has not run. */
import { isGeneratorObject } from 'node:util/types'
import { InvalidArgumentError } from '../../errors.js'

/** Counts as an Observable, and can be posted from a thread. */
export const OBSERVABLE = { '@@observable': true } as const

/** RxJS and its kin mark theirs with `Symbol.observable` if a polyfill has defined that, and else with a string. */
export function isObservable(result: unknown): boolean {
  if (typeof result !== 'object' || result === null) return false
  const { observable } = Symbol as { observable?: symbol }
  return '@@observable' in result || (observable !== undefined && observable in result)
}

/** @throws InvalidArgumentError for a generator, synchronous or not, whose body runs only when it is iterated */
export function checkNoGenerator(result: unknown): void {
  if (!isGeneratorObject(result)) return
  throw new InvalidArgumentError(
    'a listener returned a generator, whose body has not run: use a plain or async function, or iterate it in the listener'
  )
}
