import { InvalidArgumentError } from '../errors.js'
import { editDistance, nearest } from '../options.js'
import { isPlainObject } from '../realm.js'

/** What other clients call fields of a message, and what people write for them; in small letters. */
const OTHER_WORDS: Readonly<Record<string, string>> = {
  key: 'keys',
  tag: 'tags',
  flags: 'flag',
  header: 'properties',
  headers: 'properties',
  property: 'properties',
  props: 'properties',
  userproperties: 'properties',
  content: 'body',
  data: 'body',
  message: 'body',
  payload: 'body',
  value: 'body',
  delay: 'delayMs',
  delaylevel: 'delayTimeLevel',
  deliverytime: 'deliverAt',
  deliverytimestamp: 'deliverAt',
  startdelivertime: 'deliverAt'
}

/** Names from here on are no other word by chance when two letters differ. */
const LONG_NAME = 8
const MAX_INNOCENT = 1_024

/**
 * The fields that an object of the caller's may have. What is surely one of them misspelt would be dropped without a word, and is
 * refused; what is not may be the caller's own, as all that instances of classes have.
 */
export class Fields {
  readonly #what: string
  readonly #names: ReadonlySet<string>
  /** Names that were found to be no misspelt ones. */
  readonly #innocent = new Set<string>()

  /** @param what whose they are, for the error */
  constructor(what: string, names: readonly string[]) {
    this.#what = what
    this.#names = new Set(names)
  }

  /** @throws InvalidArgumentError that names the field which is meant */
  check(given: object): void {
    for (const name in given) {
      // Most messages have no others, and to compare costs next to nothing.
      if (name === 'topic' || name === 'body' || name === 'tags' || name === 'keys') continue
      if (!this.#names.has(name) && !this.#innocent.has(name)) this.#judge(given as Record<string, unknown>, name)
    }
  }

  #judge(given: Readonly<Record<string, unknown>>, name: string): void {
    const meant = this.#meantBy(name)
    if (meant === undefined) {
      if (this.#innocent.size === MAX_INNOCENT) this.#innocent.clear()
      this.#innocent.add(name)
      return
    }
    if (!isPlainObject(given) || given[name] === undefined || given[meant] !== undefined) return
    throw new InvalidArgumentError(`${this.#what} has no field ${name}; did you mean ${meant}?`)
  }

  #meantBy(name: string): string | undefined {
    const plain = name.toLowerCase().replaceAll(/[^a-z]/g, '')
    const other = Object.hasOwn(OTHER_WORDS, plain) ? OTHER_WORDS[plain]! : ''
    if (this.#names.has(other)) return other
    const names = [...this.#names]
    const known = names.find(each => lettersOf(each.toLowerCase()) === lettersOf(plain)) ?? nearest(plain, names)
    const isSame = lettersOf(known.toLowerCase()) === lettersOf(plain)
    const isNear = known.length >= LONG_NAME && editDistance(plain, known.toLowerCase()) <= 2
    return isSame || isNear ? known : undefined
  }
}

/** `kyes` has those of `keys`. */
function lettersOf(name: string): string {
  return [...new Set(name)].sort().join('')
}
