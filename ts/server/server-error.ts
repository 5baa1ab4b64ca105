import { ServerError, toError } from '../errors.js'

/** Wraps an addon exception in an error of this package. */
export function serverError(thrown: unknown): ServerError {
  const error = toError(thrown)
  return new ServerError(error.message, { cause: error })
}
