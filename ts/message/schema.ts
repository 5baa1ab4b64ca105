import { ConfigError, ProtocolError, toError } from '../errors.js'
import { isPromise } from '../realm.js'
import { withoutNeighbours } from './body-copies.js'
import { harmfulLoss } from './harmful-losses.js'
import { jsonLosses, lossError } from './json-losses.js'
import { parseJson } from './json.js'
import type { MessageExt } from './message-ext.js'
import type { Deserializer, Serializer } from './serializer.js'
import { bodyJson, readingText, textReaders } from './serializer.js'

/**
 * A validator that implements https://standardschema.dev, such as a zod, valibot or arktype schema. It must be synchronous.
 *
 * @typeParam Value the schema's output, which consumers receive
 * @typeParam Input the schema's input, which producers send
 */
export interface StandardSchema<Value, Input = unknown> {
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    readonly validate: (value: unknown) => SchemaResult<Value> | Promise<SchemaResult<Value>>
    readonly types?: { readonly input: Input } | undefined
  }
}

type SchemaResult<Value> =
  { readonly value: Value; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] }

/**
 * One reason why a schema has rejected a value.
 *
 * @group Supporting types, not for direct use
 */
export interface SchemaIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

export function isStandardSchema(given: unknown): given is StandardSchema<unknown> {
  return typeof (given as Partial<StandardSchema<unknown>> | null | undefined)?.['~standard']?.validate === 'function'
}

/** Undefined if it is neither a serializer nor a Standard Schema. */
export function asSerializer(given: unknown): Serializer<unknown> | undefined {
  const candidate = given as Partial<Serializer<unknown>> | null | undefined
  if (typeof candidate?.serialize === 'function') return given as Serializer<unknown>
  return isStandardSchema(given) ? schemaSerializer(given) : undefined
}

/** Undefined if it is neither a deserializer nor a Standard Schema. */
export function asDeserializer(given: unknown): Deserializer<unknown> | undefined {
  const candidate = given as Partial<Deserializer<unknown>> | null | undefined
  if (typeof candidate?.deserialize === 'function') return given as Deserializer<unknown>
  return isStandardSchema(given) ? schemaSerializer(given) : undefined
}

/** Takes the place of a schema for messages that have none, and says why. */
export class Refusal {
  readonly reasonOf: (message: MessageExt) => string

  constructor(reasonOf: (message: MessageExt) => string) {
    this.reasonOf = reasonOf
  }
}

/** What gives a message its `value`. */
export type Parser = Deserializer<unknown> | Refusal

/** Deserializes a message. @throws ProtocolError that gives the cause, and then identifies the message */
export function valueOf(deserializer: Parser, message: MessageExt): unknown {
  try {
    if (deserializer instanceof Refusal) throw new ProtocolError(deserializer.reasonOf(message))
    // Not `message.body`, whose copy would stay with the message.
    const body = message.bodyView
    return deserializer.deserialize(
      textReaders.has(deserializer.deserialize) ? body : withoutNeighbours(body),
      message.topic
    )
  } catch (error) {
    // The reason comes first, because lists of failures show only the beginning.
    const text = `${describeFailure(toError(error))}; the body of ${message.toString()} cannot be read`
    throw new ProtocolError(text, { cause: error })
  }
}

function describeFailure({ name, message }: Error): string {
  // The error message of JSON.parse quotes the body, which must not be logged. BigInt() throws a SyntaxError too.
  return name === 'SyntaxError' && message.includes('JSON') ? 'it is not JSON' : message
}

/** JSON bodies that are validated in both directions. */
export function schemaSerializer(schema: StandardSchema<unknown>): Serializer<unknown> & Deserializer<unknown> {
  const validate = validatorOf(schema)
  const parse = (text: string): unknown => {
    const result = validate(parseJson(text))
    if (result.issues === undefined) return result.value
    throw new ProtocolError(result.issues.map(describeIssue).join('; '))
  }
  /** What the schema makes of a body that has not been through JSON. */
  const validateOriginal = (body: unknown): SchemaResult<unknown> => {
    try {
      return validate(body)
    } catch {
      // A transform may expect the JSON form.
      return { issues: [] }
    }
  }
  return {
    serialize(body) {
      const text = bodyJson(body)
      let received: unknown
      // Validates what consumers will see: JSON turns a Date into a string, and NaN into null.
      try {
        received = parse(text)
      } catch (error) {
        const isJsonAtFault = error instanceof ProtocolError && validateOriginal(body).issues === undefined
        throw isJsonAtFault ? changedByJson(error) : error
      }
      const losses = jsonLosses(body, text)
      const loss = losses && harmfulLoss(losses, text, received, validateOriginal)
      if (loss !== undefined) throw lossError(loss)
      return text
    },
    deserialize: readingText(parse)
  }
}

/** The validator throws what a transform has thrown, or a ConfigError if the schema is asynchronous. */
function validatorOf(schema: StandardSchema<unknown>): (value: unknown) => SchemaResult<unknown> {
  const standard = schema['~standard']
  return value => {
    const result = standard.validate(value)
    if (!isPromise(result)) return result
    result.catch(() => undefined)
    if (standard.vendor === 'zod') rethrowFromZod(schema, value)
    throw new ConfigError(`the ${standard.vendor} schema returned a promise; asynchronous schemas are not supported`)
  }
}

/**
 * Zod also returns a promise if a transform throws. Its own method throws that error at once, and has an error of its
 * own for a schema that is really asynchronous.
 */
function rethrowFromZod(schema: object, value: unknown): void {
  try {
    ;(schema as { safeParse?(value: unknown): unknown }).safeParse?.(value)
  } catch (error) {
    if (!/synchronous parse/i.test(toError(error).message)) throw error
  }
}

function changedByJson({ message }: Error): Error {
  return new ProtocolError(
    `${message}; the body fits the schema, but it travels as JSON, in which a Date is a string and the size of an ` +
      'integer decides between number and bigint: use a schema that accepts the JSON form, such as z.coerce.date() or ' +
      'z.coerce.bigint()'
  )
}

/** `items.0.price: Required` */
function describeIssue({ message, path = [] }: SchemaIssue): string {
  const names = path.map(part => String(typeof part === 'object' ? part.key : part))
  return names.length === 0 ? message : `${names.join('.')}: ${message}`
}
