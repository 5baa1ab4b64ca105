import { ConfigError, ProtocolError, toError } from '../errors.js'
import { isPromise } from '../realm.js'
import type { MessageExt } from './message-ext.js'
import { withoutNeighbours } from './message-ext.js'
import type { Deserializer, Serializer } from './serializer.js'
import { jsonSerializer } from './serializer.js'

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

interface SchemaIssue {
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

/** The schema of a topic or a handler that made a message's `value`. A consumer's deserializer is not recorded. */
export const parsedWith = new WeakMap<MessageExt, Parser>()

/** Deserializes a message. @throws ProtocolError that identifies the message and the cause */
export function valueOf(deserializer: Parser, message: MessageExt): unknown {
  try {
    if (deserializer instanceof Refusal) throw new ProtocolError(deserializer.reasonOf(message))
    // Not `message.body`, whose copy would stay while the message waits.
    return deserializer.deserialize(withoutNeighbours(message.bodyView), message.topic)
  } catch (error) {
    // The error message of JSON.parse quotes the body, which must not be logged.
    const reason = toError(error).name === 'SyntaxError' ? 'it is not JSON' : toError(error).message
    throw new ProtocolError(`the body of ${message.toString()} cannot be read: ${reason}`, { cause: error })
  }
}

/** JSON bodies that are validated in both directions. */
export function schemaSerializer({
  '~standard': schema
}: StandardSchema<unknown>): Serializer<unknown> & Deserializer<unknown> {
  const json = jsonSerializer<unknown>()
  const parse = (text: string): unknown => {
    const result = schema.validate(JSON.parse(text))
    if (isPromise(result)) {
      result.catch(() => undefined)
      throw new ConfigError(`the ${schema.vendor} schema returned a promise; asynchronous schemas are not supported`)
    }
    if (result.issues === undefined) return result.value
    throw new ProtocolError(result.issues.map(describeIssue).join('; '))
  }
  return {
    serialize(value, topic) {
      const text = json.serialize(value, topic) as string
      // Validates what consumers will see: JSON turns a Date into a string, and NaN into null.
      try {
        parse(text)
      } catch (error) {
        throw error instanceof ProtocolError && accepts(schema, value) ? changedByJson(error) : error
      }
      return text
    },
    deserialize: body => parse(body.toString())
  }
}

function accepts(schema: StandardSchema<unknown>['~standard'], value: unknown): boolean {
  try {
    const result = schema.validate(value)
    if (!isPromise(result)) return result.issues === undefined
    result.catch(() => undefined)
  } catch {
    // A transform may expect the JSON form.
  }
  return false
}

function changedByJson({ message }: Error): Error {
  return new ProtocolError(
    `${message}; the body fits the schema, but it travels as JSON, in which a Date is a string: use a schema that ` +
      'accepts the JSON form, such as z.coerce.date()'
  )
}

/** `items.0.price: Required` */
function describeIssue({ message, path = [] }: SchemaIssue): string {
  const names = path.map(part => String(typeof part === 'object' ? part.key : part))
  return names.length === 0 ? message : `${names.join('.')}: ${message}`
}
