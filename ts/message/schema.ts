import { ConfigError, ProtocolError } from '../errors.js'
import { isPromise } from '../realm.js'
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
      parse(text)
      return text
    },
    deserialize: body => parse(body.toString())
  }
}

/** `items.0.price: Required` */
function describeIssue({ message, path = [] }: SchemaIssue): string {
  const names = path.map(part => String(typeof part === 'object' ? part.key : part))
  return names.length === 0 ? message : `${names.join('.')}: ${message}`
}
