import { ConfigError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { Deserializer } from '../../message/serializer.js'
import type { Parser, StandardSchema } from '../../message/schema.js'
import { asDeserializer } from '../../message/schema.js'

/** A message whose body the consumer's deserializer has parsed. */
export type TypedMessage<Value> = MessageExt & {
  /** The parsed body. @throws ProtocolError if it could not be parsed, with `whenUnreadable: 'fail'` */
  readonly value: Value
}

/** What listeners and loops receive: a message, with a `value` if the consumer has a deserializer. */
export type Received<Value> = unknown extends Value ? MessageExt : TypedMessage<Value>

type Typed<Value> = Deserializer<Value> | StandardSchema<Value>
/**
 * Marks the deserializer of options without a value type. In `{ deserializer, ...base }`, TypeScript would otherwise
 * merge both types into that of `base`, and infer `unknown`.
 */
type Untyped<Given> = Given & { readonly '~untyped'?: never }

/**
 * The type of the `deserializer` option.
 *
 * @group Supporting types, not for direct use
 */
export type DeserializerOf<Value> = unknown extends Value
  ? Untyped<Deserializer<unknown>> | Untyped<StandardSchema<unknown>>
  : Typed<Value>
/**
 * What a constructor accepts. Only the marker is in common with an untyped one, so nothing is inferred from that.
 *
 * @group Supporting types, not for direct use
 */
export type InferredDeserializer<Value> =
  DeserializerOf<Value> | Typed<Value> | Untyped<{ readonly '~untyped'?: never }>

/**
 * The `deserializer` option, from which a consumer infers the type of its values.
 *
 * @group Supporting types, not for direct use
 */
export interface DeserializerOption<Value, Given = Typed<Value>> {
  /**
   * Parses each body into `message.value`. Pass `jsonSerializer<Order>()`, or a Standard Schema (zod, valibot,
   * arktype), which also validates it.
   * @default none
   */
  deserializer?: Given | undefined
}

/** @throws ConfigError when it is neither a deserializer nor a validator */
export function parseDeserializer(
  key: string,
  given: Deserializer<unknown> | StandardSchema<unknown>
): Deserializer<unknown> {
  const deserializer = asDeserializer(given)
  if (deserializer !== undefined) return deserializer
  throw new ConfigError(
    `option ${key} must have a method deserialize, like jsonSerializer(), or be a Standard Schema such as a zod schema`
  )
}

/** The schemas of a consumer's subscriptions, which take precedence over its deserializer. */
export interface Schemas {
  /** Whether a subscription has had one. */
  readonly hasSchemas: boolean
  schemaOf(message: MessageExt): Parser | undefined
}
