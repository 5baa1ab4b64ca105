import type { ClientRegistry } from '../client/client-registry.js'
import { clientRegistry } from '../client/client-registry.js'
import { queueWithoutNamespace, withoutNamespace } from '../client/namespace.js'
import type { Promised } from '../client/promised.js'
import { ServiceState } from '../client/service-state.js'
import { ConfigError, InvalidArgumentError } from '../errors.js'
import type { MessageExt } from '../message/message-ext.js'
import type { MessageQueue } from '../message/message-queue.js'
import { ConsumerQueries } from './consumer-queries.js'
import { checkWholeConsumer } from './config/call-arguments.js'
import type { InferredDeserializer, Received, TypedMessage } from './config/deserializer.js'
import type { ConsumerKind, GroupMember, SendBackOptions } from './member/group-member.js'
import { Membership } from './member/membership.js'
import type { ConsumeMessageHook, FilterMessageHook } from './member/hooks.js'
import type { BatchContext } from './listener/batch-context.js'
import type { BatchFilter, BatchMessage, BatchOptions } from './listener/batch-types.js'
import { CallGate, definePaused } from './listener/call-gate.js'
import { pullKind } from './listener/kinds.js'
import type { AnyListener, SchemaHandler, TagHandlers, TopicHandlers } from './listener/handlers.js'
import { expressionOf, isByTag, parseBatchHandler, parseHandler, parseTagHandlers } from './listener/handlers.js'
import type { OrderlyOptions } from './listener/listeners.js'
import { Listeners } from './listener/listeners.js'
import { requestCallsOf } from './listener/request-calls.js'
import { ownFilterOf, popKind } from './pop/push-kind.js'
import type { MessageSelector } from './subscription/message-selector.js'
import type { OptionsWith, PushConsumerConfig, PushConsumerOptions } from './config/options.js'
import { readPushConsumerOptions } from './config/options.js'
import type { ConsumeOrderlyContext, MessageListenerOrderly, OrderlyListenerResult } from './listener/orderly-types.js'
import { SUB_ALL, checkOneTopic } from './subscription/subscription.js'
import type { ConsumeConcurrentlyContext, ListenerResult, MessageListenerConcurrently } from './listener/types.js'
import { deadLetterTopicOf } from '../message/topics.js'
import type { AnyTopic, ByTopic, NameOr, TagOf, TopicDefinition, TopicMessage } from '../message/typed-topic.js'
import { isDefinition, nameOf } from '../message/typed-topic.js'
import type { CheckedResult } from './listener/results.js'
import type { FilterOf, TagFilter } from './subscription/defined-topics.js'
import { definedTagsOf, subscriptionOf } from './subscription/defined-topics.js'
import type { FallbackMessage, HandledMessage, HandlersOf, PartialOption } from './listener/topic-handlers.js'
import { coverTopic, typedHandlers } from './listener/topic-handlers.js'

type Expression = string | readonly string[] | null | MessageSelector | undefined
type Handler<Value, Context, Result, Status> = ((message: Received<Value>, context: Context) => Result) &
  CheckedResult<Result, Status>
type Concurrent<Value, Result> = Handler<Value, ConsumeConcurrentlyContext, Result, ListenerResult>
type Orderly<Value, Result> = Handler<Value, ConsumeOrderlyContext, Result, OrderlyListenerResult>
/**
 * The same as `Type`. TypeScript compares an override with the overloads after erasing their type parameters, and then every
 * parameter matches this. So subclasses that override `subscribe()` without these forms still compile.
 */
type Overridable<Inferred, Type> = 0 extends 1 & Inferred ? never : Type

/** The arguments of the overload for a definition that a call resembles. The first branch serves only to infer them. */
type Resembled<Topic extends AnyTopic, Keys extends string, Second, Third, Fourth> = [Topic] extends [never]
  ? [Topic, (Second | { [Key in Keys]: unknown })?, Third?, Fourth?]
  : [Second] extends [TagFilter<string>]
    ? [
        topic: Topic,
        filter: TagFilter<TagOf<Topic>>,
        handler?: (
          message: TopicMessage<Topic, SelectedTag<Topic, Second>>,
          context: [Fourth] extends [undefined] ? ConsumeConcurrentlyContext : ConsumeOrderlyContext
        ) => unknown,
        options?: OrderlyOptions<TopicMessage<Topic, SelectedTag<Topic, Second>>>
      ]
    : [Keys] extends [never]
      ? [topic: Topic, filter: TagFilter<TagOf<Topic>>]
      : [
          topic: Topic,
          handlers: HandlersOf<
            Topic,
            Extract<Keys, TagOf<Topic> | '*'>,
            Third extends { partial: true } ? true : false,
            Third extends { orderly: unknown } ? ConsumeOrderlyContext : ConsumeConcurrentlyContext
          >,
          options?: PartialOption & Partial<OrderlyOptions<FallbackMessage<Topic>>>
        ]
type SelectedTag<Topic extends AnyTopic, Filter> = Filter extends TagOf<Topic> ? Filter : TagOf<Topic>

/**
 * Receives messages as a member of a consumer group, and passes them to a listener
 * (`client/consumer/DefaultMQPushConsumer.java`).
 *
 * ```ts
 * await using consumer = new PushConsumer({ namesrvAddr: '127.0.0.1:9876', consumerGroup: 'billing' })
 * consumer.subscribe('TopicTest', 'TagA || TagB', async message => handle(message.body))
 * await consumer.start()
 * ```
 *
 * Delivery is at least once. If the listener fails, the message is retried later, and becomes a dead letter after
 * `maxReconsumeTimes` retries. With `consumeMode: 'POP'` the members share messages instead of queues. A running
 * consumer keeps the process alive.
 *
 * @typeParam Value the result of the `deserializer` option
 */
// oxlint-disable-next-line typescript/no-unsafe-declaration-merging -- `definePaused()` implements the interface
export class PushConsumer<Value = unknown> extends ConsumerQueries {
  readonly #config: PushConsumerConfig
  readonly #membership: Membership
  readonly #listeners: Listeners
  readonly #gate = new CallGate()

  static {
    definePaused(this.prototype, consumer => consumer.#gate)
  }

  /**
   * Validates the options. Does not connect.
   *
   * @param registry where client instances live; for tests
   * @throws ConfigError if an option is unknown or invalid
   */
  constructor(options: OptionsWith<InferredDeserializer<Value>>, registry: ClientRegistry = clientRegistry) {
    const config = readPushConsumerOptions(options as PushConsumerOptions)
    const steps = { config: () => config, kind: () => this.#kind(), reset: () => this.#listeners.reset() }
    const membership = new Membership('push consumer', config, registry, steps)
    super(membership)
    this.#config = config
    this.#membership = membership
    this.#listeners = new Listeners(config.consumeMessageBatchMaxSize)
  }

  /** The queues currently assigned to this member, sorted. Empty in POP mode, which assigns none. */
  get assignedMessageQueues(): MessageQueue[] {
    const { namespace } = this.#config
    return (this.#membership.member?.assignment.queues ?? []).map(mq => queueWithoutNamespace(namespace, mq))
  }

  /**
   * Subscribes to a topic, before or after `start()`. A running consumer changes its filter with another call. All
   * members of a group should have the same filter on a topic, and on Apache's broker the same topics.
   *
   * This form follows Java's client, and passes the messages to the listener of {@link registerMessageListener}. The
   * preferred form is `subscribe(topic, tags, handler)`, with a topic from `defineTopic()` for typed messages.
   *
   * @param expression `*` or null for all messages, tags as in `TagA || TagB` or as a list, or a
   *   {@link MessageSelector}. A tag with a space, a comma or the like goes in double quotes. If a broker rejects a
   *   selector, `start()` fails; a running consumer reports it to `onError`
   * @throws InvalidArgumentError if the topic or the expression is invalid
   * @throws ConfigError before `start()` if the topic has another subscription, and afterwards if it has no listener
   */
  subscribe(topic: string, expression?: Expression): void
  /**
   * Subscribes to a topic with its own handler, which gets one message per call instead of the consumer's listener.
   *
   * ```ts
   * consumer.subscribe('Orders', 'paid', async message => ship(message.json()))
   * consumer.subscribe('Refunds', '*', async message => refund(message.json()))
   * ```
   *
   * All handlers and the listener must be of one kind: concurrent, ordered by queue, or ordered by key. A topic has one
   * handler: to replace it, call {@link unsubscribe} first.
   *
   * @throws InvalidArgumentError if the topic, the expression or the handler is invalid
   * @throws ConfigError if the topic has another handler, or the consumer is running and this one is of another kind
   */
  subscribe(
    topic: string,
    expression: Expression,
    handler: (message: Received<Value>, context: ConsumeConcurrentlyContext) => Promised<ListenerResult>
  ): void
  subscribe(
    topic: string,
    expression: Expression,
    handler: (message: Received<Value>, context: ConsumeOrderlyContext) => Promised<OrderlyListenerResult>,
    options: OrderlyOptions<Received<Value>>
  ): void
  subscribe<const Result>(topic: string, expression: Expression, handler: Concurrent<Value, Result>): void
  subscribe<const Result>(
    topic: string,
    expression: Expression,
    handler: Orderly<Value, Result>,
    options: OrderlyOptions<Received<Value>>
  ): void
  /**
   * Subscribes to a topic with a handler and the schema of its messages, which takes the place of the option `deserializer`.
   *
   * ```ts
   * consumer.subscribe('Orders', '*', { schema: Order, handler: async message => ship(message.value.items) })
   * ```
   */
  subscribe<Own>(
    topic: string,
    expression: Expression,
    handler: Overridable<Own, SchemaHandler<Own, ConsumeConcurrentlyContext>>
  ): void
  subscribe<Own>(
    topic: string,
    expression: Expression,
    handler: Overridable<Own, SchemaHandler<Own, ConsumeOrderlyContext>>,
    options: Overridable<Own, OrderlyOptions<TypedMessage<Own>>>
  ): void
  /**
   * Subscribes to these tags of a topic, each with its own handler and optionally a schema. A handler for `'*'` gets all other messages
   * of the topic. A retry whose tag no longer has a handler goes to the consumer's listener, or fails.
   *
   * ```ts
   * consumer.subscribe('Jobs', {
   *   email: async message => deliver(message.json()),
   *   resize: { schema: Resize, handler: async message => resize(message.value.width) }
   * })
   * ```
   *
   * @throws InvalidArgumentError if the topic, a tag, a handler or a schema is invalid
   * @throws ConfigError if the consumer is running and the handlers are of another kind
   */
  subscribe<Values extends Record<string, unknown>>(
    topic: string,
    handlers: Overridable<Values, TagHandlers<Values, Value, ConsumeConcurrentlyContext>>
  ): void
  subscribe<Values extends Record<string, unknown>>(
    topic: string,
    handlers: Overridable<Values, TagHandlers<Values, Value, ConsumeOrderlyContext>>,
    options: Overridable<Values, OrderlyOptions<Received<Values[keyof Values]>>>
  ): void
  /**
   * Subscribes to a topic from {@link defineTopic}, with a handler for each tag.
   *
   * ```ts
   * consumer.subscribe(Orders, { paid: message => book(message.value), cancelled: message => refund(message.value) })
   * ```
   *
   * Every tag needs a handler, unless there is one for `'*'`, which gets all other messages, or `partial` is set, which
   * skips them. Without either, a message with a tag that the definition does not have is unreadable: see the option
   * `whenUnreadable`.
   *
   * @throws InvalidArgumentError if a handler is missing or invalid, or the definition does not have its tag
   * @throws ConfigError if an option is invalid, or the consumer is running and the handlers are of another kind
   */
  subscribe<Topic extends AnyTopic, Keys extends TagOf<Topic> | '*'>(
    topic: Topic,
    handlers: Overridable<Topic, HandlersOf<Topic, Keys, false, ConsumeConcurrentlyContext>>
  ): void
  subscribe<Topic extends AnyTopic, Keys extends TagOf<Topic> | '*', IsPartial extends boolean = false>(
    topic: Topic,
    handlers: Overridable<Topic, HandlersOf<Topic, Keys, IsPartial, ConsumeConcurrentlyContext>>,
    options: Overridable<Topic, PartialOption<IsPartial> & { readonly orderly?: undefined }>
  ): void
  subscribe<Topic extends AnyTopic, Keys extends TagOf<Topic> | '*', IsPartial extends boolean = false>(
    topic: Topic,
    handlers: Overridable<Topic, HandlersOf<Topic, Keys, IsPartial, ConsumeOrderlyContext>>,
    options: Overridable<Topic, PartialOption<IsPartial> & OrderlyOptions<HandledMessage<Topic, Keys, Keys>>>
  ): void
  /**
   * Subscribes to a topic from {@link defineTopic}, with one handler, or with none for the consumer's listener. A
   * selected message with a tag that the definition does not have is unreadable: see the option `whenUnreadable`.
   *
   * ```ts
   * consumer.subscribe(Orders, 'paid', message => book(message.value))
   * ```
   *
   * @throws InvalidArgumentError if the handler is invalid, or the definition does not have a tag of the filter
   */
  // The other consumers have exactly this signature, or a union of consumers could not be called.
  subscribe<Topic extends AnyTopic = AnyTopic>(topic: NameOr<Topic>, expression?: FilterOf<Topic>): void
  subscribe<Topic extends AnyTopic, Tag extends TagOf<Topic> = TagOf<Topic>>(
    topic: Topic,
    filter: Overridable<Topic, TagFilter<Tag>>,
    handler: Overridable<Topic, (message: TopicMessage<Topic, Tag>, context: ConsumeConcurrentlyContext) => unknown>
  ): void
  subscribe<Topic extends AnyTopic, Tag extends TagOf<Topic> = TagOf<Topic>>(
    topic: Topic,
    filter: Overridable<Topic, TagFilter<Tag>>,
    handler: Overridable<Topic, (message: TopicMessage<Topic, Tag>, context: ConsumeOrderlyContext) => unknown>,
    options: Overridable<Topic, OrderlyOptions<TopicMessage<Topic, Tag>>>
  ): void
  // `Parameters<>`, `call()` and `apply()` see only the last overload, so it has every form with an expression and a
  // function. The compiler also explains a wrong call by it, so for a definition it has the form that the call
  // resembles.
  subscribe<
    const Result,
    Topic extends AnyTopic = AnyTopic,
    Keys extends string = never,
    const Second = unknown,
    const Third = unknown,
    Fourth = undefined
  >(
    ...given: ByTopic<
      Topic,
      | [topic: string, expression?: Expression]
      | [topic: string, expression: Expression, handler: Concurrent<Value, Result>]
      | [
          topic: string,
          expression: Expression,
          handler: Orderly<Value, Result>,
          options: OrderlyOptions<Received<Value>>
        ],
      Resembled<Topic, Keys, Second, Third, Fourth>
    >
  ): void
  subscribe(
    topic: string | TopicDefinition,
    selection: unknown = SUB_ALL,
    third?: unknown,
    options?: OrderlyOptions<never>
  ): void {
    checkOneTopic(nameOf(topic))
    if (typeof selection === 'function') {
      throw new InvalidArgumentError(`a handler needs an expression: subscribe(topic, '*', handler)`)
    }
    if (!isByTag(selection)) {
      if (third === undefined && options !== undefined) {
        throw new InvalidArgumentError(
          `subscribe() has options, but no handler: subscribe(topic, '*', handler, options)`
        )
      }
      const handlers = third === undefined ? undefined : parseHandler(nameOf(topic), third)
      return this.#subscribe(topic, selection as TagFilter<string>, handlers, options)
    }
    if (typeof third === 'function') {
      throw new InvalidArgumentError(`subscribe() takes handlers by tag, or an expression and a handler, but not both`)
    }
    const handlers = parseTagHandlers(nameOf(topic), selection, definedTagsOf(topic))
    const given = third as OrderlyOptions<never> | undefined
    if (!isDefinition(topic)) return this.#subscribe(topic, expressionOf(handlers), handlers, given)
    const { expression, orderly } = coverTopic(topic, handlers, given)
    this.#subscribe(topic, expression, handlers, orderly, handlers.has(SUB_ALL))
  }

  /**
   * Subscribes to a topic with a handler that gets its messages in batches, for example to write them to a database.
   *
   * ```ts
   * consumer.subscribeBatches(Orders, 'paid', messages => insert(messages.map(m => m.value)), { maxMessages: 200 })
   * ```
   *
   * A batch fills from all queues of this member, and has the messages of each queue in their order. It starts when it
   * is full, or when its oldest message has waited for `maxWaitMs`. Up to `consumeThreadMax` batches run at a time;
   * with `orderly`, no two of them have the same queue or key.
   *
   * Returning acknowledges all messages but those passed to `context.fail()`. Throwing retries them all. A message
   * comes alone from its third attempt on, and once more before it would become a dead letter for its batch's failure.
   *
   * @throws InvalidArgumentError if the topic, the filter, the handler or the schema is invalid
   * @throws ConfigError if an option is invalid, or the consumer is running and its handlers have another `orderly`
   */
  subscribeBatches<Topic extends string | AnyTopic, const Filter extends BatchFilter<Topic>, Own = Value>(
    topic: Topic,
    filter: Filter,
    handler: (messages: BatchMessage<Topic, Filter, Own>[], context: BatchContext) => unknown,
    options?: BatchOptions<BatchMessage<Topic, Filter, Own>> & Partial<Pick<SchemaHandler<Own, never>, 'schema'>>
  ): void
  subscribeBatches(topic: string | TopicDefinition, filter: Expression, handler: unknown, options?: object): void {
    const { handlers, orderly } = parseBatchHandler(nameOf(topic), handler, options)
    // `Listeners` checks the value.
    const ordering = orderly === undefined ? undefined : ({ orderly } as OrderlyOptions<never>)
    this.#subscribe(topic, filter ?? null, handlers, ordering)
  }

  #subscribe(
    topic: string | TopicDefinition,
    expression: TagFilter<string>,
    handlers: TopicHandlers | undefined,
    options: OrderlyOptions<never> | undefined,
    hasFallback = false
  ): void {
    const subscription = subscriptionOf(this.#config, topic, expression)
    const name = withoutNamespace(this.#config.namespace, subscription.topic)
    const bound = handlers && isDefinition(topic) ? typedHandlers(topic, handlers, subscription.tagsSet) : handlers
    const listeners = this.#listeners
    const isSame = listeners.definitions.has(topic) && listeners.hasHandlers(name, bound, options)
    this.#membership.checkFirst(subscription, isSame)
    // After `unsubscribe()` a handler only stays for late retries.
    if (this.#membership.subscriptions.has(subscription.topic) && listeners.displaces(name, bound)) {
      throw new ConfigError(
        `topic ${name} already has a handler in group ${this.#config.consumerGroup}: subscribe once with a handler ` +
          'for each tag, as in { A: first, B: second }, pass the same function to change only the filter, or call ' +
          'unsubscribe() first to replace it'
      )
    }
    listeners.setHandlers(name, bound, options)
    listeners.definitions.set(topic, this.#config.namespace, hasFallback)
    this.#membership.subscribe(subscription)
  }

  /** Ends the subscription to a topic. */
  unsubscribe<Topic extends AnyTopic = AnyTopic>(topic: NameOr<Topic>): void {
    this.#membership.unsubscribe(nameOf(topic))
  }

  /**
   * Sets the listener, which gets batches of up to `consumeMessageBatchMaxSize` messages. Pass `{ orderly: ... }` to
   * preserve order. It serves every topic that has no handler of its own. Without `orderly`, returning a
   * `ConsumeOrderlyStatus` is a failure. Each batch is from one queue, and does not wait for further messages. Prefer
   * {@link subscribe} with a handler, or {@link subscribeBatches}.
   *
   * A message whose body cannot be decompressed is reported and dead-lettered (with `BROADCASTING`, dropped) without a
   * call.
   *
   * @throws ClientStateError after `start()`; ConfigError if the consumer has another listener
   */
  registerMessageListener(
    listener: (...given: Parameters<MessageListenerConcurrently<Received<Value>>>) => Promised<ListenerResult>
  ): void
  registerMessageListener(listener: MessageListenerConcurrently<Received<Value>>): void
  registerMessageListener(
    listener: (...given: Parameters<MessageListenerOrderly<Received<Value>>>) => Promised<OrderlyListenerResult>,
    options: OrderlyOptions<Received<Value>>
  ): void
  registerMessageListener(
    listener: MessageListenerOrderly<Received<Value>>,
    options: OrderlyOptions<Received<Value>>
  ): void
  registerMessageListener<const Result>(
    listener: ((messages: readonly Received<Value>[], context: ConsumeConcurrentlyContext) => Result) &
      CheckedResult<Result, ListenerResult>
  ): void
  registerMessageListener<const Result>(
    listener: ((messages: readonly Received<Value>[], context: ConsumeOrderlyContext) => Result) &
      CheckedResult<Result, OrderlyListenerResult>,
    options: OrderlyOptions<Received<Value>>
  ): void
  registerMessageListener(listener: AnyListener, options?: OrderlyOptions<never>): void {
    this.#setListener(listener, options, true)
  }

  /**
   * Like {@link registerMessageListener}, but the listener gets one message per call.
   *
   * ```ts
   * consumer.eachMessage(async message => ship(message.json()))
   * ```
   *
   * @throws ClientStateError after `start()`; ConfigError if the consumer has another listener
   */
  eachMessage(
    listener: (message: Received<Value>, context: ConsumeConcurrentlyContext) => Promised<ListenerResult>
  ): void
  eachMessage(
    listener: (
      message: Received<Value>,
      context: ConsumeConcurrentlyContext
    ) => ListenerResult | Promise<ListenerResult>
  ): void
  eachMessage(
    listener: (message: Received<Value>, context: ConsumeOrderlyContext) => Promised<OrderlyListenerResult>,
    options: OrderlyOptions<Received<Value>>
  ): void
  eachMessage(
    listener: (
      message: Received<Value>,
      context: ConsumeOrderlyContext
    ) => OrderlyListenerResult | Promise<OrderlyListenerResult>,
    options: OrderlyOptions<Received<Value>>
  ): void
  eachMessage<const Result>(listener: Concurrent<Value, Result>): void
  eachMessage<const Result>(listener: Orderly<Value, Result>, options: OrderlyOptions<Received<Value>>): void
  eachMessage(listener: AnyListener, options?: OrderlyOptions<never>): void {
    this.#setListener(listener, options, false)
  }

  /** Adds a hook that is called before and after the listener; see {@link ConsumeMessageHook}. */
  registerConsumeMessageHook(hook: ConsumeMessageHook): void {
    this.#membership.hooks.addConsumeMessageHook(hook)
  }

  /** Adds a hook that can drop messages; see {@link FilterMessageHook}. */
  registerFilterMessageHook(hook: FilterMessageHook): void {
    this.#membership.hooks.addFilterMessageHook(hook)
  }

  /** The topic that holds this group's dead letters. To read them, subscribe another group to it. */
  get deadLetterTopic(): string {
    return deadLetterTopicOf(withoutNamespace(this.#config.namespace, this.#config.consumerGroup))
  }

  /** Whether {@link suspend} has stopped this consumer from fetching. */
  get suspended(): boolean {
    return this.#membership.member?.suspended === true
  }

  /**
   * Stops fetching until {@link resume}. Buffered messages are still delivered, and the member keeps its queues. To
   * stop the calls too, use {@link pause}.
   *
   * @throws ClientStateError if the consumer is not running
   */
  suspend(): void {
    this.running().suspended = true
  }

  /**
   * Starts no further listener call until {@link resume}, and stops fetching. Running calls go on. In pull mode the
   * member keeps its queues and its buffered messages. In POP mode it hands its waiting messages back, which uses no
   * attempt. On Apache's broker before 5.5 that would use one, so it keeps them.
   *
   * It can be called in any state, so a consumer can start paused.
   *
   * @param _none there are no parameters. This type lets a subclass have a `pause()` with its own
   */
  pause(..._none: never[]): void {
    checkWholeConsumer('pause()', _none)
    this.#gate.pause()
  }

  /** Ends {@link pause} and {@link suspend}. @throws ClientStateError if the consumer is neither running nor paused */
  resume(): void {
    checkWholeConsumer('resume()', [...arguments])
    if (this.#gate.resume() && this.state !== ServiceState.RUNNING) return
    const member = this.running()
    member.suspended = false
    member.popping?.resume()
  }

  /**
   * Asks the broker to redeliver a message to the group (`CONSUMER_SEND_MSG_BACK`).
   *
   * @param delayLevel the delay level; 0 for the default back-off, −1 for the dead letter queue
   * @throws BrokerError if the broker rejects it
   * @throws RouteError, ConnectionError, TimeoutError, ClientStateError
   */
  async sendMessageBack(message: MessageExt, delayLevel = 0, options: SendBackOptions = {}): Promise<void> {
    await this.#membership.started().sendMessageBack(message, delayLevel, options)
  }

  /** @throws ClientStateError if the consumer does not run */
  protected running(): GroupMember {
    return this.#membership.running()
  }

  #setListener(listener: AnyListener, options: OrderlyOptions<never> | undefined, takesBatches: boolean): void {
    this.#membership.checkFirstListener(this.#listeners.listener, listener)
    this.#listeners.setListener(listener, options, takesBatches)
  }

  #kind(): ConsumerKind {
    const { consumeMode, namespace } = this.#config
    const listeners = this.#listeners
    const topics = [...this.#membership.subscriptions.keys()].map(topic => withoutNamespace(namespace, topic))
    const { hooks } = this.#membership
    const requestCalls = requestCallsOf.get(this)
    const setup = { ...listeners.start(topics), listeners, config: this.#config, hooks, gate: this.#gate, requestCalls }
    return consumeMode === 'POP' ? popKind(setup, ownFilterOf.get(this)) : pullKind(setup)
  }
}

// Declared in an interface, which lets a subclass have a field or an accessor of this name.
// oxlint-disable-next-line typescript/no-unsafe-declaration-merging -- `definePaused()` implements it
export interface PushConsumer {
  /** Whether `pause()` was called, and `resume()` has not been since. */
  readonly paused: boolean
}
