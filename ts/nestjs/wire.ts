/** How the patterns and packets of NestJS look as messages. Clients in other languages rely on these rules. */
import { InvalidArgumentError, quoted } from '../errors.js'
import type { MessageExt } from '../index.js'
import { isOnlyAbsent, jsonLosses, lossError } from '../message/json-losses.js'
import { toJson } from '../message/json.js'
import { MessageConst, userProperties } from '../message/properties.js'
import { isUint8Array } from '../realm.js'

/** A property of a request whose sender takes a reply for each value. Other requesters read only the first reply. */
export const ACCEPTS_STREAM = 'NEST_ACCEPTS_STREAM'
/** A property of a request whose sender tells a server, when asked, whether it still waits. */
export const CONFIRMS_WAIT = 'NEST_CONFIRMS_WAIT'
/** A property of every reply but the last. */
export const MORE_REPLIES = 'NEST_MORE_REPLIES'

/** These belong to one message. With the id of the first, a second one would be dropped as its duplicate. */
const NOT_METADATA: ReadonlySet<string> = new Set([
  ACCEPTS_STREAM,
  CONFIRMS_WAIT,
  MessageConst.DEDUPLICATION_ID,
  MessageConst.DEDUPLICATION
])

/** The properties of a message that another one can carry on. */
export function metadataOf({ properties }: MessageExt): Record<string, string> {
  const metadata = userProperties([...properties].filter(([name]) => !NOT_METADATA.has(name)))
  // The others can still be read by name, but are left out of a copy.
  for (const [name, value] of properties) {
    if (Object.hasOwn(metadata, name)) continue
    Object.defineProperty(metadata, name, { value, writable: true, configurable: true })
  }
  return metadata
}

/** The topic and the tag of a pattern's messages. */
export interface Address {
  readonly topic: string
  readonly tags: string | undefined
}

/** The text of an object pattern begins with a brace, and its dots separate nothing. */
const TOPIC_AND_TAG = /^([^.{][^.]*)\.(.+)$/s
const NOT_IN_TOPIC = /[^\w%|-]/gu
/** Those of NestJS's other transports. Here they would match nothing. */
const WILDCARD = /(?:^|\.)[*#>](?:\.|$)/
/** A subscription cannot name such a tag. */
const INVALID_TAG = /\|\||^\s|\s$/

/**
 * @param pattern as NestJS normalizes it: an object is JSON with sorted keys
 * @throws InvalidArgumentError if it has a wildcard or an invalid tag
 */
export function addressOf(pattern: string): Address {
  if (WILDCARD.test(pattern)) {
    throw new InvalidArgumentError(
      `the pattern ${quoted(pattern)} has a wildcard, which RocketMQ lacks: the part before the first dot alone, ` +
        'such as "order", matches all patterns that begin with it'
    )
  }
  const [, name = pattern, tags] = TOPIC_AND_TAG.exec(pattern) ?? []
  if (tags !== undefined && INVALID_TAG.test(tags)) {
    throw new InvalidArgumentError(
      `the tag of the pattern ${quoted(pattern)}, which follows its first dot, must not contain || or begin or end ` +
        'with a space'
    )
  }
  return { topic: name.replace(NOT_IN_TOPIC, percentEncoded), tags }
}

function percentEncoded(character: string): string {
  return Buffer.from(character).toString('hex').toUpperCase().replace(/../g, '%$&')
}

/**
 * Unlike `jsonSerializer()`, it takes a `Buffer`, as NestJS's own transports do.
 *
 * @throws InvalidArgumentError if JSON would lose a part of the data, such as a Map or a promise
 */
export function toJsonBody(data: unknown): string {
  const text = toJson(data)
  const loss = jsonLosses(data, text)?.find(each => !isOnlyAbsent(each, null))
  if (loss !== undefined) throw lossError(loss)
  return text
}

/** The body for what a `serializer` returns: bytes as they are, and anything else as {@link toJsonBody} writes it. */
export function toBody(serialized: unknown): string | Uint8Array {
  return isUint8Array(serialized) ? serialized : toJsonBody(serialized)
}

/** The same for the reply to a failed request, which is sent even if JSON loses a part of it, such as an `Error`. */
export function toErrorBody(serialized: unknown): string | Uint8Array {
  return isUint8Array(serialized) ? serialized : toJson(serialized)
}

/** What a `deserializer` gets, as with NestJS's own transports: the parsed body, or its bytes if it is not JSON. */
export function fromBody(message: MessageExt): unknown {
  try {
    return message.json()
  } catch {
    return message.body
  }
}
