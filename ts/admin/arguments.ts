/**
 * Checks the arguments of a public call against its signature. An ignored option is dangerous here: without its
 * `dryRun` or its `brokers`, a call changes more than was meant.
 */
import { checkedSignal } from '../abort-listeners.js'
import { checkTopic } from '../client/validators.js'
import { InvalidArgumentError, excerpt, quoted } from '../errors.js'
import { isDefinition } from '../message/typed-topic.js'
import { suggestion } from '../options.js'
import { isRecord } from '../realm.js'

const KINDS = {
  string: ['a string', value => typeof value === 'string'],
  strings: ['an array of strings', isStrings],
  names: ['an array with at least one name', value => isStrings(value) && value.length > 0],
  boolean: ['true or false', value => typeof value === 'boolean'],
  number: ['a number', value => typeof value === 'number' && !Number.isNaN(value)],
  function: ['a function', value => typeof value === 'function'],
  array: ['an array', Array.isArray],
  object: ['an object with fields', isRecord],
  message: ['a received message', value => typeof Reflect.get(Object(value), 'getProperty') === 'function'],
  signal: ['an AbortSignal', value => checkedSignal(value as AbortSignal) === (value ?? undefined)], // it throws otherwise
  /** The method checks it. */
  other: ['anything', () => true]
} satisfies Record<string, [string, (value: unknown) => boolean]>

function isStrings(value: unknown): value is string[] {
  return Array.isArray(value) && value.every(each => typeof each === 'string')
}

type Kind = keyof typeof KINDS
type AnyFields = { readonly [name: string]: Kind }
type AnyParameter = Kind | `${Kind}?` | AnyFields | { readonly [EACH]: AnyFields }

/** The kind of each field. The compiler demands them all, so a new option cannot be forgotten. */
type Fields<Given> = { readonly [Name in keyof Given]-?: Kind }
type Parameter<Given> =
  Kind | `${Kind}?` | (Given extends readonly (infer Item)[] ? { readonly [EACH]: Fields<Item> } : Fields<Given>)
type ParametersOf<Given extends readonly unknown[]> = {
  readonly [At in keyof Given]-?: Parameter<NonNullable<Given[At]>>
}
type Signature<Given extends readonly unknown[], Result> =
  Result extends Promise<unknown> ? ParametersOf<Given> : { readonly yields: ParametersOf<Given> }

/** The parameters of each method of a part of `Admin`. */
export type Signatures<Part> = {
  readonly [Name in keyof Part as Part[Name] extends (...args: never) => unknown ? Name : never]: Part[Name] extends (
    ...args: infer Given
  ) => infer Result
    ? Signature<Given, Result>
    : never
}

/** The key for a parameter that is an array of objects. */
export const EACH: unique symbol = Symbol('each')

type AnySignature = readonly AnyParameter[] | { readonly yields: readonly AnyParameter[] }

/**
 * The part as the application gets it. The parts call each other unchecked, because they pass their whole options on.
 */
export function withCheckedArguments<Part extends object>(
  name: string,
  part: Part,
  signatures: Signatures<Part>
): Part {
  const prototype: object = Object.getPrototypeOf(part)
  const checked: Part = Object.create(prototype)
  for (const [key, { get, value: method }] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
    const signature: AnySignature | undefined = Object.hasOwn(signatures, key)
      ? Reflect.get(signatures, key)
      : undefined
    if (get !== undefined) Object.defineProperty(checked, key, { get: get.bind(part) })
    if (signature === undefined) continue
    const value = checking(`${name}.${key}()`, signature, method.bind(part))
    Object.defineProperty(checked, key, { value, writable: true, configurable: true })
  }
  return checked
}

/** A mistake rejects, as every other failure of the method does. */
function checking(
  what: string,
  signature: AnySignature,
  method: (...args: unknown[]) => AsyncIterable<unknown>
): object {
  if ('yields' in signature) {
    return async function* (...args: unknown[]) {
      checkArguments(what, signature.yields, args)
      yield* method(...args)
    }
  }
  return async (...args: unknown[]) => {
    checkArguments(what, signature, args)
    return method(...args)
  }
}

/** @throws InvalidArgumentError that names the argument or the field */
export function checkArguments(what: string, parameters: readonly AnyParameter[], args: readonly unknown[]): void {
  for (const [at, parameter] of parameters.entries()) {
    const given = args[at]
    const place = `argument ${at + 1} of ${what}`
    if (typeof parameter === 'string') {
      const kind = parameter.replace('?', '') as Kind // the type has no other mark
      if (given !== undefined || kind === parameter) checkKind(place, kind, given)
    } else if (EACH in parameter) {
      checkKind(place, 'array', given)
      for (const each of given as unknown[]) checkFields(`an item in ${place}`, what, parameter[EACH], each) // checked above
    } else if (given !== undefined) checkFields(place, what, parameter, given)
  }
}

function checkFields(place: string, what: string, fields: AnyFields, given: unknown): void {
  checkKind(place, 'object', given)
  const names = Object.keys(fields)
  for (const [name, value] of Object.entries(Object(given))) {
    if (value === undefined) continue
    if (!names.includes(name)) {
      const advice = suggestion(name, names) || `; it has ${names.join(', ')}`
      throw new InvalidArgumentError(`${what} has no option ${excerpt(name)}${advice}`)
    }
    checkKind(`${name} of ${what}`, fields[name]!, value)
  }
}

function checkKind(place: string, kind: Kind, given: unknown): void {
  const [expected, fits] = KINDS[kind]
  if (fits(given)) return
  if (isDefinition(given)) checkTopic(given as never) // its error has the remedy
  // A value in the wrong place may be a password.
  const shown = typeof given === 'object' || given === undefined ? quoted(given) : `a ${typeof given}`
  throw new InvalidArgumentError(`${place} must be ${expected}, not ${Number.isNaN(given) ? 'NaN' : shown}`)
}
