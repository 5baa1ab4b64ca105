import { InvalidArgumentError, quoted } from '../errors.js'

/** More than the properties that fit into a message. */
const MAX_PARAMETERS = 10_000

/** The query parameters of a request. */
export class Query {
  readonly #parameters: URLSearchParams

  /** @throws InvalidArgumentError if it has too many parameters */
  constructor(text: string) {
    if (text.split('&', MAX_PARAMETERS + 1).length > MAX_PARAMETERS)
      throw new InvalidArgumentError(`a URL may have ${MAX_PARAMETERS} parameters`)
    this.#parameters = new URLSearchParams(text)
  }

  /** @throws InvalidArgumentError when it is missing or empty */
  text(name: string): string {
    const value = this.optional(name)
    if (value === undefined) throw new InvalidArgumentError(`${name} is missing`)
    return value
  }

  /** Undefined when it is missing or empty. */
  optional(name: string): string | undefined {
    return this.#parameters.get(name)?.trim() || undefined
  }

  /** A whole number, 0 or more. @throws InvalidArgumentError for anything else */
  whole(name: string, otherwise?: number): number {
    const text = otherwise === undefined ? this.text(name) : (this.optional(name) ?? String(otherwise))
    if (/^\d{1,15}$/.test(text)) return Number(text)
    throw new InvalidArgumentError(`${name} must be a whole number, not ${quoted(text)}`)
  }

  /** The `name=value` pairs of a repeated parameter. @throws InvalidArgumentError for any other form */
  pairs(name: string): Map<string, string> {
    const entries = this.#parameters.getAll(name).map(text => {
      const at = text.indexOf('=')
      if (at < 1) throw new InvalidArgumentError(`a ${name} must be name=value, not ${quoted(text)}`)
      return [text.slice(0, at).trim(), text.slice(at + 1).trim()] as const
    })
    return new Map(entries)
  }

  flag(name: string): boolean {
    return this.optional(name) === 'true'
  }
}
