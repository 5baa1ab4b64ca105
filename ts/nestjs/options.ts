/** Checks of the options that mean something else in NestJS than in the clients of this package. */
import type { Deserializer, Serializer } from '@nestjs/microservices'
import { ConfigError, excerpt, quoted } from '../errors.js'
import { jsonSerializer } from '../index.js'
import { isStandardSchema } from '../message/schema.js'
import { isDefinition } from '../message/typed-topic.js'
import { type Option, custom, editDistance } from '../options.js'
import { isRecord } from '../realm.js'

/** NestJS's options `serializer` and `deserializer`, which convert packets and not bodies. */
export const PACKET_OPTIONS = {
  /** Turns a packet into the body of its message. */
  serializer: packetOption<Serializer>('serialize'),
  /** Turns the body of a message into its packet. */
  deserializer: packetOption<Deserializer>('deserialize')
}

function packetOption<Given extends object>(method: keyof Given & string): Option<Given | undefined> {
  return custom<Given | undefined>(undefined, (key, given) => {
    if (isForBodies(given)) {
      throw new ConfigError(
        `option ${key} converts NestJS's packets, so it takes no schema, topic definition or jsonSerializer(): leave ` +
          'it out to use JSON, and validate with a pipe or with a typed topic as the pattern'
      )
    }
    if (typeof given?.[method] === 'function') return given
    throw new ConfigError(`option ${key} must be an object with a method ${method}, not ${quoted(given)}`)
  })
}

function isForBodies(given: { serialize?: unknown } | undefined): boolean {
  // All results of `jsonSerializer()` share one function.
  return isStandardSchema(given) || isDefinition(given) || given?.serialize === jsonSerializer().serialize
}

/** Options of a `PushConsumer` that have no effect behind NestJS, with what applies instead. */
const REPLACED = {
  whenUnreadable: 'an unreadable event becomes a dead letter, unless a deserializer returns data for it',
  consumeMessageBatchMaxSize:
    'NestJS calls a handler with one message, and consumeThreadMax limits the calls at a time',
  strictListenerResult: 'the result of an event handler is ignored, and a handler fails by throwing'
}

/** The options of a `PushConsumer` that a `RocketMQServer` does not take. */
export type ReplacedOption = keyof typeof REPLACED

/** @throws ConfigError if one of them is set */
export function refuseReplaced(options: object): void {
  for (const [name, instead] of Object.entries(REPLACED)) {
    if (Reflect.get(options, name) === undefined) continue
    throw new ConfigError(`RocketMQServer has no option ${name}, so leave it out: ${instead}`)
  }
}

/**
 * Checks options before they are split. The client that gets the rest knows none of the transport's own names, so it
 * could not suggest them.
 *
 * @throws ConfigError if they are no object, or one of them misspells one of `names`
 */
export function checkOwnNames(what: string, names: readonly string[], given: object): void {
  if (!isRecord(given)) throw new ConfigError(`the options of ${what} must be an object, not ${quoted(given)}`)
  for (const key of Object.keys(given)) {
    const meant = names.includes(key) ? undefined : names.find(name => isMisspelling(key, name))
    if (meant !== undefined) throw new ConfigError(`${what} has no option ${excerpt(key)}; did you mean ${meant}?`)
  }
}

function isMisspelling(word: string, name: string): boolean {
  return Math.abs(word.length - name.length) <= 2 && editDistance(word.toLowerCase(), name.toLowerCase()) <= 2
}
