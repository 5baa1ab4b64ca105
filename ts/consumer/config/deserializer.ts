import { ConfigError, ProtocolError, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { Deserializer } from '../../message/serializer.js'
import { isPromise } from '../../realm.js'

/**
 * What validators have in common that follow https://standardschema.dev, such as those of zod, valibot and arktype; the part of it that
 * matters here.
 */
export interface StandardSchema<Value> {
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    readonly validate: (value: unknown) => SchemaResult<Value> | Promise<SchemaResult<Value>>
  }
}

type SchemaResult<Value> =
  { readonly value: Value; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] }

interface SchemaIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/** A message with the value that the deserializer of its consumer made of the body. */
export type TypedMessage<Value> = MessageExt & {
  /** The value. @throws ProtocolError if the deserializer could not read the body, with `whenUnreadable: 'fail'` */
  readonly value: Value
}

/** What listeners and loops get: messages, which have a `value` if the consumer has a deserializer. */
export type Received<Value> = unknown extends Value ? MessageExt : TypedMessage<Value>

/** The option `deserializer`, from which a consumer takes the type of its values. */
export interface DeserializerOption<Value> {
  /**
   * Turns message bodies into values, which messages have as `value`. Take `jsonSerializer<Order>()`, or a schema of
   * zod or another library that follows Standard Schema. @default none: messages have only their `body`
   */
  deserializer?: Deserializer<Value> | StandardSchema<Value> | undefined
}

/** @throws ConfigError when it is neither a deserializer nor a validator */
export function parseDeserializer(
  key: string,
  given: Deserializer<unknown> | StandardSchema<unknown>
): Deserializer<unknown> {
  if (Object(given) === given) {
    if ('deserialize' in given && typeof given.deserialize === 'function') return given
    if ('~standard' in given && typeof given['~standard']?.validate === 'function') return validating(given)
  }
  throw new ConfigError(
    `option ${key} must have a method deserialize, as jsonSerializer() has, or be a schema of zod or of another library that follows Standard Schema`
  )
}

/** Reads a message. @throws ProtocolError that says which one cannot be read and why */
export function valueOf(deserializer: Deserializer<unknown>, message: MessageExt): unknown {
  try {
    return deserializer.deserialize(message.body, message.topic)
  } catch (error) {
    // What JSON.parse says quotes the body, which is not for logs.
    const reason = toError(error).name === 'SyntaxError' ? 'it is not JSON' : toError(error).message
    throw new ProtocolError(`the body of ${message.toString()} cannot be read: ${reason}`, { cause: error })
  }
}

function validating({ '~standard': schema }: StandardSchema<unknown>): Deserializer<unknown> {
  return {
    deserialize(body) {
      const result = schema.validate(JSON.parse(body.toString()))
      if (isPromise(result)) {
        result.catch(() => undefined)
        throw new ConfigError(
          `the ${schema.vendor} schema answers with a promise; check in the listener what has to wait`
        )
      }
      if (result.issues === undefined) return result.value
      throw new ProtocolError(result.issues.map(textOf).join('; '))
    }
  }
}

/** `items.0.price: Required` */
function textOf({ message, path = [] }: SchemaIssue): string {
  const names = path.map(part => String(typeof part === 'object' ? part.key : part))
  return names.length === 0 ? message : `${names.join('.')}: ${message}`
}
