import { ConfigError, InvalidArgumentError, quoted } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'

/** A listener or handler. The overloads of `PushConsumer` check its parameters and its result. */
export type AnyListener = (messages: never, context: never) => unknown

type BatchListener = (messages: readonly MessageExt[], context: unknown) => unknown

/** Returns the ordering key of a message, or undefined if it needs no order. */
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
  readonly takesBatches: boolean
}

/** The listener of a push consumer, and the handlers of its subscriptions, which take precedence for their topics. */
export class Listeners {
  readonly #batchMaxSize: number
  readonly #handlers = new Map<string, Registered>()
  #fallback: Registered | undefined
  #started: { readonly ordering: Ordering; readonly batchMaxSize: number } | undefined

  constructor(batchMaxSize: number) {
    this.#batchMaxSize = batchMaxSize
  }

  /** @returns whether it replaced another listener */
  setListener(listener: AnyListener, options: OrderlyOptions<never> | undefined, takesBatches: boolean): boolean {
    const replaced = this.#fallback !== undefined
    this.#fallback = register(listener, options, takesBatches)
    return replaced
  }

  /**
   * @param handler undefined leaves the topic to the listener
   * @returns whether it replaced another handler
   */
  setHandler(topic: string, handler: AnyListener | undefined, options: OrderlyOptions<never> | undefined): boolean {
    const previous = this.#handlers.get(topic)?.given
    if (handler === undefined) {
      if (this.#started !== undefined && this.#fallback === undefined) throw noHandler(topic)
      return this.#handlers.delete(topic)
    }
    const registered = register(handler, options, false)
    if (this.#started !== undefined) {
      if (registered.ordering !== this.#started.ordering) throw mixedOrdering()
      if (this.#started.batchMaxSize > 1) {
        throw new ConfigError(`the running consumer delivers batches; add the handler of topic ${topic} before start()`)
      }
    }
    this.#handlers.set(topic, registered)
    return previous !== undefined && previous !== handler
  }

  /**
   * Fixes how the consumer calls them. A batch of retries may mix topics, so with handlers each call gets one message.
   *
   * @throws ConfigError if a topic has no listener, or the listeners need different ordering
   */
  start(topics: readonly string[]): { readonly ordering: Ordering; readonly batchMaxSize: number } {
    const all = [...this.#handlers.values(), ...(this.#fallback === undefined ? [] : [this.#fallback])]
    if (all.length === 0) throw new ConfigError('the consumer has no message listener')
    const unhandled = topics.find(topic => this.#of(topic) === undefined)
    if (unhandled !== undefined) throw noHandler(unhandled)
    const { ordering } = all[0]!
    if (all.some(other => other.ordering !== ordering)) throw mixedOrdering()
    this.#started = { ordering, batchMaxSize: all.every(each => each.takesBatches) ? this.#batchMaxSize : 1 }
    return this.#started
  }

  readonly dispatch: BatchListener = (messages, context) => {
    const target = this.#handlers.size === 0 ? this.#fallback : this.#of(messages[0]!.topic)
    // A retry may be from a topic that the group subscribed to earlier.
    if (target === undefined) throw noHandler(messages[0]!.topic)
    return target.listener(messages, context)
  }

  readonly keyOf: KeyOf = message =>
    (this.#handlers.size === 0 ? this.#fallback : this.#of(message.topic))?.keyOf?.(message)

  #of(topic: string): Registered | undefined {
    return this.#handlers.get(topic) ?? this.#fallback
  }
}

function register(given: AnyListener, options: OrderlyOptions<never> | undefined, takesBatches: boolean): Registered {
  if (typeof given !== 'function') throw new InvalidArgumentError('the message listener must be a function')
  const listener: BatchListener = takesBatches
    ? (given as BatchListener)
    : (messages, context) => given(messages[0] as never, context as never)
  const common = { given, listener, takesBatches }
  if (options === undefined) return { ...common, ordering: 'none' }
  const by = options?.orderly
  if (by === true) return { ...common, ordering: 'queue' }
  if (by === 'orderingKey') return { ...common, ordering: 'key', keyOf: message => message.orderingKey }
  if (typeof by === 'function') return { ...common, ordering: 'key', keyOf: by as KeyOf }
  throw new InvalidArgumentError(
    `orderly must be true, 'orderingKey' or a function that returns the key, not ${quoted(by)}`
  )
}

function noHandler(topic: string): ConfigError {
  return new ConfigError(`topic ${topic} has no handler: pass one to subscribe(), or set a listener for all topics`)
}

function mixedOrdering(): ConfigError {
  return new ConfigError(
    'the handlers of a consumer must all be concurrent, all ordered by queue, or all ordered by key; use separate consumer groups'
  )
}
