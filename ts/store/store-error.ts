/** The exceptions of the addon's store, as errors of this package. */
import { InvalidArgumentError, StoreError, toError } from '../errors.js'

/** @param isGiven whether the value that the addon has refused came from the caller */
export function storeError(thrown: unknown, isGiven = true): Error {
  const error = toError(thrown) as NodeJS.ErrnoException
  const Class = isGiven && error.code === 'InvalidArg' ? InvalidArgumentError : StoreError
  return new Class(error.message, { cause: error })
}

export function rethrow(thrown: unknown): never {
  throw storeError(thrown)
}

export function attempt<T>(call: () => T): T {
  try {
    return call()
  } catch (error) {
    throw storeError(error)
  }
}
