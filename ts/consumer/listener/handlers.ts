import { isRegExp, isSet } from 'node:util/types'
import { InvalidArgumentError, quoted } from '../../errors.js'
import type { StandardSchema } from '../../message/schema.js'
import { asDeserializer } from '../../message/schema.js'
import type { Deserializer } from '../../message/serializer.js'
import { isOneTag } from '../../message/typed-topic.js'
import { custom, readOptions } from '../../options.js'
import type { Received, TypedMessage } from '../config/deserializer.js'
import { MessageSelector } from '../subscription/message-selector.js'
import { SUB_ALL, expressionFor, tagOf } from '../subscription/tags.js'
import type { BatchRules } from './batch-rules.js'
import { BATCH_OPTIONS } from './batch-rules.js'

/** A listener or handler. The overloads of `PushConsumer` check its parameters and its result. */
export type AnyListener = (messages: never, context: never) => unknown

/** A handler with the schema of its messages. */
export interface SchemaHandler<Value, Context> {
  /**
   * Parses each body into `message.value`, in place of the consumer's `deserializer`: a Standard Schema (zod, valibot, arktype), or
   * `jsonSerializer<Order>()`. The option `whenUnreadable` applies to the messages that it rejects.
   */
  readonly schema: StandardSchema<Value> | Deserializer<Value>
  readonly handler: (message: TypedMessage<Value>, context: Context) => unknown
}

/**
 * A handler for each tag. That of `'*'` gets the messages with any other tag or none.
 *
 * @typeParam Values the output of each tag's schema
 * @typeParam Value the result of the consumer's `deserializer`, for handlers without a schema
 */
export type TagHandlers<Values, Value, Context> = {
  readonly [Tag in keyof Values]:
    SchemaHandler<Values[Tag], Context> | ((message: Received<Value>, context: Context) => unknown)
}

/** A validated handler. */
export interface Handler {
  readonly handler: AnyListener
  readonly schema: Deserializer<unknown> | undefined
  /** The tags that a subscription's only handler is typed for. Undefined if it takes any. */
  readonly onlyTags?: readonly string[] | undefined
  /** Set for a batch handler. */
  readonly batch?: BatchRules
}

/** The handlers of a topic by tag. That of {@link SUB_ALL} serves all others. */
export type TopicHandlers = ReadonlyMap<string, Handler>

/** Whether the second argument of `subscribe()` is handlers by tag, and not an expression. */
export function isByTag(given: unknown): given is Readonly<Record<string, unknown>> {
  if (typeof given !== 'object' || given === null) return false
  return !(Array.isArray(given) || isSet(given) || isRegExp(given) || given instanceof MessageSelector)
}

/** @throws InvalidArgumentError if it is neither a function nor `{ schema, handler }` */
export function parseHandler(topic: string, given: unknown): TopicHandlers {
  return new Map([[SUB_ALL, parseOne(`topic ${topic}`, given)]])
}

const AS_GIVEN = custom<unknown>(undefined, (_key, given) => given)
const BATCH_HANDLER_OPTIONS = { ...BATCH_OPTIONS, orderly: AS_GIVEN, schema: AS_GIVEN }

/**
 * @returns `orderly` as it was given
 * @throws InvalidArgumentError if the handler or its schema is invalid; ConfigError for another option
 */
export function parseBatchHandler(
  topic: string,
  handler: unknown,
  options: object | undefined
): { readonly handlers: TopicHandlers; readonly orderly: unknown } {
  if (typeof handler !== 'function') {
    throw new InvalidArgumentError(
      `the batch handler of topic ${topic} must be a function, not ${quoted(handler)}: subscribeBatches(topic, '*', handler)`
    )
  }
  const { orderly, schema, ...limits } = readOptions('subscribeBatches()', BATCH_HANDLER_OPTIONS, options)
  const parsed = parseOne(`topic ${topic}`, schema === undefined ? handler : { handler, schema })
  return { handlers: new Map([[SUB_ALL, { ...parsed, batch: { ...limits, isHandler: true } }]]), orderly }
}

/**
 * @param defined the tags of the topic's definition
 * @throws InvalidArgumentError if there is no handler, or a tag or a handler is invalid
 */
export function parseTagHandlers(
  topic: string,
  given: Readonly<Record<string, unknown>>,
  defined?: readonly string[]
): TopicHandlers {
  const entries = Object.entries(given)
  if (entries.length === 0) {
    throw new InvalidArgumentError(`the handlers of topic ${topic} must be an object with a handler for each tag`)
  }
  // These would be tags named "schema" and "handler", and no message would arrive.
  if (asDeserializer(given['schema']) !== undefined && 'handler' in given) {
    throw new InvalidArgumentError(
      `{ schema, handler } needs an expression: subscribe('${topic}', '*', { schema, handler })`
    )
  }
  return new Map(
    entries.map(([key, each]) => {
      if (!isOneTag(key)) {
        throw new InvalidArgumentError(
          `each handler of topic ${topic} needs one tag or '*' as its key, not ${quoted(key)}`
        )
      }
      const handler = parseOne(`tag ${key} of topic ${topic}`, each)
      return [key === SUB_ALL ? key : tagOf(topic, key, defined), handler]
    })
  )
}

/** The expression that selects the handlers' messages. */
export function expressionOf(handlers: TopicHandlers): string {
  return handlers.has(SUB_ALL) ? SUB_ALL : expressionFor(handlers.keys())
}

function parseOne(what: string, given: unknown): Handler {
  if (typeof given === 'function') return { handler: given as AnyListener, schema: undefined }
  const { handler, schema: givenSchema, ...others } = Object(given) as Record<string, unknown>
  if (typeof handler !== 'function' || Object.keys(others).length > 0) {
    throw new InvalidArgumentError(
      `the handler of ${what} must be a function or { schema, handler }, not ${quoted(given)}`
    )
  }
  const schema = asDeserializer(givenSchema)
  if (schema !== undefined) return { handler: handler as AnyListener, schema }
  throw new InvalidArgumentError(
    `the schema of ${what} must be a Standard Schema such as a zod schema, or have a method deserialize, not ${quoted(givenSchema)}`
  )
}
