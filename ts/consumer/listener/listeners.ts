import { isDeepStrictEqual } from 'node:util'
import { ConfigError, InvalidArgumentError, quoted } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { Deserializer } from '../../message/serializer.js'
import type { Parser } from '../../message/schema.js'
import { checkOptionNames } from '../../options.js'
import { inOwnContext } from '../../own-context.js'
import type { Schemas } from '../config/deserializer.js'
import { checkSynchronous } from '../config/synchronous.js'
import { SUB_ALL } from '../subscription/subscription.js'
import { batchContextOf } from './batch-context.js'
import type { BatchRules, Batching } from './batch-rules.js'
import { listenerRules } from './batch-rules.js'
import type { CallContext } from './call-signals.js'
import type { AnyListener, TopicHandlers } from './handlers.js'
import { checkHandler } from './signature.js'
import { DefinedTopics } from '../subscription/defined-topics.js'

type BatchListener = (messages: readonly MessageExt[], context: CallContext) => unknown

/**
 * Returns the ordering key of a message, or undefined if it needs no order.
 *
 * @group Supporting types, not for direct use
 */
export type KeyOf<Message = MessageExt> = (message: Message) => string | number | bigint | undefined

/** Which messages are processed in order. */
export interface OrderlyOptions<Message extends MessageExt = MessageExt> {
  /**
   * - `true`: the messages of each queue, one call at a time. A failed message is retried before later ones are delivered.
   * - `'orderingKey'`: the messages with the same `orderingKey`. Other keys are processed concurrently, and messages
   *   without a key are unordered.
   * - a function: the same, with the key that it returns, such as `m => m.value.id`. Undefined means no key.
   *
   * Only one member of the group reads a queue at a time, and the committed offset never passes an unfinished message.
   */
  readonly orderly: true | 'orderingKey' | KeyOf<Message>
}

/** What is processed in order: nothing, each queue, or each key. */
export type Ordering = 'none' | 'queue' | 'key'

interface Registered {
  /** As the application passed it. */
  readonly given: AnyListener
  readonly listener: BatchListener
  readonly ordering: Ordering
  readonly keyOf?: KeyOf
  /** Undefined if each message gets a call of its own. */
  readonly batch?: BatchRules | undefined
  readonly schema?: Deserializer<unknown> | undefined
  readonly onlyTags?: readonly string[] | undefined
  /** Set for the listener of `registerMessageListener()`. */
  readonly isJavaListener?: true
}

/** The listener of a push consumer, and the handlers of its subscriptions, which take precedence for their topics. */
export class Listeners implements Schemas, Batching {
  /** The schemas of the topics that were subscribed with a definition. */
  readonly definitions = new DefinedTopics()
  #hasHandlerSchemas = false
  /** Whether the application has passed a function as `orderly`. */
  hasKeyFunctions = false
  hasBatches = false
  /** Among the handlers and the listener, how many messages a call takes at most. */
  callSizes = { smallest: 1, largest: 1 }
  readonly #batchMaxSize: number
  /** By topic, and by tag or {@link SUB_ALL}. */
  readonly #handlers = new Map<string, ReadonlyMap<string, Registered>>()
  #fallback: Registered | undefined
  /** Set by {@link start}, in whose async context the application's key functions begin. */
  #callKeyFunction: ((keyOf: KeyOf, message: MessageExt) => unknown) | undefined
  #started: { readonly ordering: Ordering } | undefined

  constructor(batchMaxSize: number) {
    this.#batchMaxSize = batchMaxSize
  }

  get hasSchemas(): boolean {
    return this.#hasHandlerSchemas || this.definitions.hasSchemas
  }

  get listener(): AnyListener | undefined {
    return this.#fallback?.given
  }

  setListener(listener: AnyListener, options: OrderlyOptions<never> | undefined, takesBatches: boolean): void {
    const batch = listenerRules(this.#batchMaxSize)
    this.#fallback = takesBatches
      ? { ...register(listener, listener as BatchListener, options), batch, isJavaListener: true }
      : register(listener, callOf(listener, undefined), options)
    this.#countSizes()
    this.hasKeyFunctions ||= typeof options?.orderly === 'function'
  }

  /** Whether a topic has exactly these handlers, with these options. */
  hasHandlers(topic: string, handlers: TopicHandlers | undefined, options: OrderlyOptions<never> | undefined): boolean {
    // Each registration makes a new `listener`, and wraps a schema anew.
    const [present, wanted] = [this.#handlers.get(topic), handlers && registerAll(handlers, options)].map(
      byTag => new Map(Array.from(byTag ?? [], ([tag, each]) => [tag, { ...each, listener: 0, schema: !each.schema }]))
    )
    return isDeepStrictEqual(present, wanted)
  }

  /** Whether these handlers would take the place of another one. */
  displaces(topic: string, handlers: TopicHandlers | undefined): boolean {
    return [...(this.#handlers.get(topic) ?? [])].some(([tag, { given }]) => handlers?.get(tag)?.handler !== given)
  }

  /** @param handlers undefined leaves the topic to the listener */
  setHandlers(topic: string, handlers: TopicHandlers | undefined, options: OrderlyOptions<never> | undefined): void {
    if (handlers === undefined) {
      if (this.#started !== undefined && this.#fallback === undefined) throw noHandler(topic)
      this.#handlers.delete(topic)
      return this.#countSizes()
    }
    const byTag = registerAll(handlers, options)
    const registered = [...byTag.values()]
    if (this.#started !== undefined && registered[0]!.ordering !== this.#started.ordering) throw mixedOrdering()
    this.#handlers.set(topic, byTag)
    this.#countSizes()
    this.hasKeyFunctions ||= typeof options?.orderly === 'function'
    this.#hasHandlerSchemas ||= registered.some(({ schema }) => schema !== undefined)
  }

  /**
   * Fixes how the consumer calls them.
   *
   * @throws ConfigError if a topic has no listener, the listeners need different ordering, or none takes the batch size
   */
  start(topics: readonly string[]): { readonly ordering: Ordering } {
    const all = this.#all()
    if (all.length === 0) throw new ConfigError('the consumer has no message listener')
    const unhandled = topics.find(topic => !this.#handlers.has(topic) && this.#fallback === undefined)
    if (unhandled !== undefined) throw noHandler(unhandled)
    if (this.#batchMaxSize > 1 && this.#fallback?.isJavaListener !== true) throw unusedBatchSize()
    const { ordering } = all[0]!
    if (all.some(other => other.ordering !== ordering)) throw mixedOrdering()
    this.#callKeyFunction = inOwnContext((keyOf: KeyOf, message: MessageExt) => keyOf(message))
    this.#started = { ordering }
    return this.#started
  }

  /** Undoes {@link start}, after the consumer has failed to start. */
  reset(): void {
    this.#started = undefined
  }

  readonly dispatch: BatchListener = (messages, context) => {
    const first = messages[0]!
    const target = this.#of(first)
    // A retry may have a topic or a tag that the group subscribed to earlier.
    if (target === undefined) throw this.#handlers.has(first.topic) ? noTagHandler(first) : noHandler(first.topic)
    return target.listener(messages, context)
  }

  readonly keyOf: KeyOf = message => {
    const keyOf = this.#of(message)?.keyOf
    if (keyOf === undefined || keyOf === orderingKeyOf) return keyOf?.(message)
    return this.#callKeyFunction!(keyOf, message) as ReturnType<KeyOf>
  }

  readonly hasJavaListener = (message: MessageExt): boolean => this.#of(message)?.isJavaListener === true

  schemaOf(message: MessageExt): Parser | undefined {
    return this.#of(message)?.schema ?? this.definitions.schemaOf(message)
  }

  rulesOf(message: MessageExt): BatchRules | undefined {
    return this.#of(message)?.batch
  }

  #all(): Registered[] {
    const handlers = [...this.#handlers.values()].flatMap(byTag => [...byTag.values()])
    return this.#fallback === undefined ? handlers : [...handlers, this.#fallback]
  }

  #countSizes(): void {
    const all = this.#all()
    const sizes = all.map(({ batch }) => batch?.maxMessages ?? 1)
    // It stays set, because a batch of a replaced handler may still be open.
    this.hasBatches ||= all.some(({ batch }) => batch !== undefined)
    if (all.length > 0) this.callSizes = { smallest: Math.min(...sizes), largest: Math.max(...sizes) }
  }

  #of(message: MessageExt): Registered | undefined {
    const byTag = this.#handlers.size === 0 ? undefined : this.#handlers.get(message.topic)
    if (byTag === undefined) return this.#fallback
    const others = byTag.get(SUB_ALL)
    if (others?.onlyTags !== undefined) return others.onlyTags.includes(message.tags ?? '') ? others : this.#fallback
    // Reading the tag scans the message's properties.
    if (others !== undefined && byTag.size === 1) return others
    return byTag.get(message.tags ?? SUB_ALL) ?? others ?? this.#fallback
  }
}

function callOf(handler: AnyListener, batch: BatchRules | undefined): BatchListener {
  // The overloads of `PushConsumer` have checked the handler's parameters.
  const call = handler as (first: unknown, context: unknown) => unknown
  if (batch === undefined) return (messages, context) => call(messages[0], context)
  // A copy, because the handler may sort or empty its array.
  return (messages, context) => call([...messages], batchContextOf(context, messages))
}

function registerAll(handlers: TopicHandlers, options: OrderlyOptions<never> | undefined): Map<string, Registered> {
  const byTag = new Map<string, Registered>()
  for (const [tag, { handler, schema, onlyTags, batch }] of handlers) {
    byTag.set(tag, { ...register(handler, callOf(handler, batch), options), schema, onlyTags, batch })
  }
  return byTag
}

function register(given: AnyListener, listener: BatchListener, options: OrderlyOptions<never> | undefined): Registered {
  checkHandler('the message listener', given)
  const common = { given, listener }
  if (options === undefined) return { ...common, ordering: 'none' }
  if (typeof options !== 'object' || options === null) {
    throw new InvalidArgumentError(`the options must be an object such as { orderly: true }, not ${quoted(options)}`)
  }
  checkOptionNames('a handler or listener', { orderly: true }, options)
  const by: unknown = options.orderly
  checkSynchronous('the function in orderly', by)
  if (by === false) return { ...common, ordering: 'none' }
  if (by === true) return { ...common, ordering: 'queue' }
  if (by === 'orderingKey') return { ...common, ordering: 'key', keyOf: orderingKeyOf }
  if (typeof by === 'function') return { ...common, ordering: 'key', keyOf: by as KeyOf }
  throw new InvalidArgumentError(
    `orderly must be true, 'orderingKey' or a function that returns the key, not ${quoted(by)}`
  )
}

function orderingKeyOf(message: MessageExt): string | undefined {
  return message.orderingKey
}

function noHandler(topic: string): ConfigError {
  return new ConfigError(`topic ${topic} has no handler: pass one to subscribe(), or set a listener for all topics`)
}

function noTagHandler({ topic, tags }: MessageExt): ConfigError {
  const what = tags === undefined ? 'messages without a tag' : `the tag ${tags}`
  return new ConfigError(`topic ${topic} has no handler for ${what}: pass one to subscribe(), or one for '*'`)
}

function unusedBatchSize(): ConfigError {
  return new ConfigError(
    'option consumeMessageBatchMaxSize applies only to registerMessageListener(); for batches, call ' +
      'subscribeBatches(topic, filter, handler, { maxMessages }), and otherwise leave the option out'
  )
}

function mixedOrdering(): ConfigError {
  return new ConfigError(
    'the handlers of a consumer must all be concurrent, all ordered by queue, or all ordered by key; use separate consumer groups'
  )
}
