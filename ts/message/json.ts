/** JSON as other languages write it, in which an integer may have 64 bits or more. */
import { InvalidArgumentError } from '../errors.js'

/** As `JSON.parse()`, but an integer that a number cannot hold exactly becomes a `bigint`. */
export function parseJson(text: string): unknown {
  const value: unknown = JSON.parse(text)
  // A reviver makes parsing several times slower, so only a text that needs one gets it.
  return hasUnsafeInteger(value) ? JSON.parse(text, exactInteger) : value
}

function hasUnsafeInteger(value: unknown): boolean {
  if (typeof value !== 'object') return typeof value === 'number' && isUnsafeInteger(value)
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length; index++) if (hasUnsafeInteger(value[index])) return true
    return false
  }
  const fields = value as Record<string, unknown> | null // what JSON has besides
  for (const name in fields) if (hasUnsafeInteger(fields[name])) return true
  return false
}

function isUnsafeInteger(value: number): boolean {
  return Math.abs(value) > Number.MAX_SAFE_INTEGER && Number.isFinite(value)
}

function exactInteger(_name: string, value: unknown, { source = '' }: { source?: string } = {}): unknown {
  // With a fraction or an exponent, its writer means a floating-point number.
  return typeof value === 'number' && isUnsafeInteger(value) && /^-?\d+$/.test(source) ? BigInt(source) : value
}

/**
 * As `JSON.stringify()`, but a `bigint` becomes an integer.
 *
 * @throws InvalidArgumentError for a value without JSON, such as undefined
 */
export function toJson(value: unknown): string {
  const text = stringify(value)
  if (text === undefined) throw new InvalidArgumentError(`JSON cannot represent ${typeof value}`)
  return text
}

function stringify(value: unknown): string | undefined {
  try {
    return JSON.stringify(value)
  } catch {
    // A replacer is slow too. An error that does not come from a bigint is thrown again.
    return JSON.stringify(value, (_name, each: unknown) => (typeof each === 'bigint' ? JSON.rawJSON(`${each}`) : each))
  }
}
