import { InvalidArgumentError, ProtocolError, quoted } from '../errors.js'
import { notingInvalidBody } from '../message/invalid-body.js'
import type { MessageExt } from '../message/message-ext.js'
import { originOf } from '../message/origin.js'
import { checkPropertyText } from '../message/properties.js'
import { asDeserializer, asSerializer, isStandardSchema, valueOf } from '../message/schema.js'
import { jsonSerializer, textReaders } from '../message/serializer.js'
import { holdsFailedMessages } from '../message/topics.js'
import type { Codec, InputsOf, TopicDefinition, TopicSchema, TopicSchemas, ValuesOf } from '../message/typed-topic.js'
import { isOneTag, unknownTag } from '../message/typed-topic.js'
import { isPlainObject } from '../realm.js'
import { checkTopic } from './validators.js'

/**
 * Defines a topic whose bodies are JSON of the type `Value`, which is not validated.
 *
 * ```ts
 * export const Orders = defineTopic<Order>('Orders')
 * ```
 *
 * @throws InvalidArgumentError if the name is invalid
 */
export function defineTopic<Value = unknown>(name: string): TopicDefinition<{ '*': Value }>
/**
 * Defines a topic with one schema, or with one for each tag. Pass the result in place of the topic's name, to send and
 * to receive. It takes precedence over a client's `serializer` and `deserializer`. This call creates nothing on a
 * broker.
 *
 * ```ts
 * export const Orders = defineTopic('Orders', { paid: Paid, cancelled: jsonSerializer<Cancelled>() })
 *
 * await producer.send({ topic: Orders, tags: 'paid', body: { id: 7, total: 12.5 } })
 * consumer.subscribe(Orders, { paid: message => book(message.value), cancelled: message => refund(message.value) })
 * ```
 *
 * @param name without a namespace
 * @throws InvalidArgumentError if the name, a tag or a schema is invalid
 */
export function defineTopic<Schemas extends TopicSchema | { readonly [tag: string]: TopicSchema }>(
  name: string,
  schemas: Schemas
): TopicDefinition<InputsOf<Schemas>, ValuesOf<Schemas>>
export function defineTopic(name: string, ...given: unknown[]): TopicDefinition {
  checkTopic(name)
  // An undefined schema, as from an import cycle, must not turn the validation off.
  const schemas = parseSchemas(name, given.length === 0 ? jsonSerializer() : given[0])

  function read(message: MessageExt): MessageExt {
    const schema = schemas.of(message.tags)
    if (schema === undefined) throw new ProtocolError(unknownTag(definition, message.tags))
    const value = valueOf(schema, message)
    message.parsedWith = schema
    return Object.defineProperty(message, 'value', { value, writable: true, enumerable: true, configurable: true })
  }

  function matches(message: MessageExt, tag?: string): boolean {
    if (tag !== undefined && schemas.of(tag) === undefined) throw new InvalidArgumentError(unknownTag(definition, tag))
    if (message.topic !== name && !hasFailedIn(name, message)) return false
    const { tags } = message
    const schema = schemas.of(tags)
    if (schema === undefined || (tag !== undefined && tag !== tags)) return false
    if (message.parsedWith !== schema) definition.read(message)
    return true
  }

  // The types of the messages exist only for the compiler.
  const definition = Object.freeze({
    name,
    '~schemas': schemas,
    matches,
    read: (message: MessageExt) => notingInvalidBody(() => read(message)),
    toString: () => name
  }) as TopicDefinition
  return definition
}

/** Whether it is a dead letter or a stored retry of this topic. */
function hasFailedIn(name: string, message: MessageExt): boolean {
  if (!holdsFailedMessages(message.topic)) return false
  const origin = originOf(message)
  // The origin includes the namespace, which a definition does not know.
  return origin === name || origin?.endsWith(`%${name}`) === true
}

function parseSchemas(name: string, given: unknown): TopicSchemas {
  if (!isByTag(given)) {
    const codec = parseSchema(`topic ${name}`, given)
    return { tags: undefined, of: () => codec }
  }
  const byTag = new Map<string | undefined, Codec>()
  for (const [tag, schema] of Object.entries(given)) {
    if (tag === '*' || !isOneTag(tag)) {
      throw new InvalidArgumentError(`each schema of topic ${name} needs one tag as its key, not ${quoted(tag)}`)
    }
    byTag.set(checkPropertyText('a tag', tag), parseSchema(`tag ${tag} of topic ${name}`, schema))
  }
  if (byTag.size === 0) throw new InvalidArgumentError(`topic ${name} needs a schema, or a schema for each tag`)
  return { tags: Object.freeze(Object.keys(given)), of: tag => byTag.get(tag) }
}

function isByTag(given: unknown): given is object {
  if (typeof given !== 'object' || given === null || !isPlainObject(given) || isStandardSchema(given)) return false
  // A tag may be named like a serializer's method, and some schemas are functions.
  const methods = [Reflect.get(given, 'serialize'), Reflect.get(given, 'deserialize')]
  return !methods.some(method => typeof method === 'function' && !isStandardSchema(method))
}

function parseSchema(what: string, given: unknown): Codec {
  const [serializer, deserializer] = [asSerializer(given), asDeserializer(given)]
  if (serializer === undefined || deserializer === undefined) {
    throw new InvalidArgumentError(
      `the schema of ${what} must be a Standard Schema such as a zod schema, or have the methods serialize and ` +
        `deserialize like jsonSerializer(), not ${quoted(given)}`
    )
  }
  const readsText = textReaders.has(deserializer.deserialize)
  return {
    serialize: serializer.serialize.bind(serializer),
    deserialize: readsText ? deserializer.deserialize : deserializer.deserialize.bind(deserializer)
  }
}
