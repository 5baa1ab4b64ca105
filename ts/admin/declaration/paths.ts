/** Says where in a declaration an error belongs. */
import { InvalidArgumentError, RocketMQError } from '../../errors.js'

/** The keys and list positions that lead to a value. */
export type Path = readonly (string | number)[]

const paths = new WeakMap<object, Path>()

/** Undefined for an error that concerns no part of the declaration. */
export function pathOf(error: unknown): Path | undefined {
  return error instanceof RocketMQError ? paths.get(error) : undefined
}

/** Any other key may be a typo that contains a secret, such as `password:secret`. */
const keyText = (key: string): string =>
  /^[\w%|.@-]{1,255}$/.test(key) ? key : `${/^[\w%|.@-]{0,255}/.exec(key)![0]}…`

/** Such as `users.shop.policies[0]`. */
export function pathText(path: Path): string {
  return path
    .map((key, index) => (typeof key === 'number' ? `[${key}]` : `${index > 0 ? '.' : ''}${keyText(key)}`))
    .join('')
}

/** Puts the path before an error's message, unless it has one. The error keeps its class. */
export function located<T>(path: Path, error: T): T {
  if (!(error instanceof RocketMQError) || paths.has(error)) return error
  paths.set(error, path)
  error.message = `${path.length === 0 ? 'the declaration' : pathText(path)}: ${error.message}`
  return error
}

export function mistake(path: Path, text: string): InvalidArgumentError {
  return located(path, new InvalidArgumentError(text))
}

/** Runs a check whose error belongs to this path. */
export function checkAt<T>(path: Path, check: () => T): T {
  try {
    return check()
  } catch (error) {
    throw located(path, error)
  }
}
