import { checkedSignal } from '../abort-listeners.js'
import { ClientLifecycle } from '../client/client-lifecycle.js'
import type { ClientRegistry } from '../client/client-registry.js'
import { clientRegistry } from '../client/client-registry.js'
import type { SubscriptionData } from '../client/heartbeat.js'
import { MessageModel } from '../client/heartbeat.js'
import { queueWithoutNamespace, withoutNamespace, wrapNamespace } from '../client/namespace.js'
import type { Promised } from '../client/promised.js'
import { ServiceState } from '../client/service-state.js'
import { checkGroup } from '../client/validators.js'
import type { ClientEvent } from '../diagnostics.js'
import { ConfigError } from '../errors.js'
import type { MessageExt } from '../message/message-ext.js'
import type { MessageQueue } from '../message/message-queue.js'
import { ConsumerQueries } from './consumer-queries.js'
import type { Received } from './config/deserializer.js'
import type { SendBackOptions } from './member/group-member.js'
import { GroupMember } from './member/group-member.js'
import type { ConsumerHealth } from './member/health.js'
import { healthOf } from './member/health.js'
import type { ConsumeMessageHook, FilterMessageHook } from './member/hooks.js'
import { ConsumerHooks } from './member/hooks.js'
import { pullKind } from './listener/kinds.js'
import type { AnyListener, OrderlyOptions } from './listener/listeners.js'
import { Listeners } from './listener/listeners.js'
import { popKind } from './pop/push-kind.js'
import type { MessageSelector } from './subscription/message-selector.js'
import { traceConsumed } from './member/message-trace.js'
import type { PushConsumerConfig, PushConsumerOptions } from './config/options.js'
import { readPushConsumerOptions } from './config/options.js'
import type { ConsumeOrderlyContext, MessageListenerOrderly, OrderlyListenerResult } from './listener/orderly-types.js'
import { SUB_ALL, subscriptionTo } from './subscription/subscription.js'
import type { ConsumeConcurrentlyContext, ListenerResult, MessageListenerConcurrently } from './listener/types.js'
import { deadLetterTopicOf } from '../message/topics.js'
import type { CheckedResult } from './listener/results.js'

type Expression = string | null | MessageSelector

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
export class PushConsumer<Value = unknown> extends ConsumerQueries {
  readonly #config: PushConsumerConfig
  readonly #registry: ClientRegistry
  readonly #subscriptions = new Map<string, SubscriptionData>()
  readonly #lifecycle: ClientLifecycle
  readonly #hooks = new ConsumerHooks((error, doing) => this.#lifecycle.status.report(error, doing))
  readonly #listeners: Listeners
  /** Exists from the start on. */
  #member: GroupMember | undefined

  /**
   * Validates the options. Does not connect.
   *
   * @param registry where client instances live; for tests
   * @throws ConfigError if an option is unknown or invalid
   */
  constructor(options: PushConsumerOptions<Value>, registry: ClientRegistry = clientRegistry) {
    super()
    this.#config = readPushConsumerOptions(options)
    this.#registry = registry
    this.#listeners = new Listeners(this.#config.consumeMessageBatchMaxSize)
    this.#lifecycle = new ClientLifecycle('push consumer', this.#config, {
      open: signal => this.#open(signal),
      prepare: () => this.#member!.join(this.#subscriptions.values()),
      close: signal => this.#member!.leave(signal)
    })
  }

  /** The lifecycle state, such as `RUNNING`. */
  get state(): ServiceState {
    return this.#lifecycle.state
  }

  /** The validated options, with defaults applied. */
  get options(): PushConsumerConfig {
    return this.#config
  }

  /** `ip@instanceName` once started. */
  get clientId(): string | undefined {
    return this.#member?.instance.clientId
  }

  /**
   * Iterates over this client's events: connections, route and name server changes, and background errors.
   *
   * It can be called before `start()`, and more than once. The iterator ends when the signal fires or the consumer
   * shuts down. A slow reader loses the oldest events, and gets a `missed` event with their count.
   *
   * ```ts
   * for await (const event of consumer.status()) if (event.type === 'disconnect') console.log(event.address, event.reason)
   * ```
   */
  status(options: { signal?: AbortSignal } = {}): AsyncIterableIterator<ClientEvent> {
    return this.#lifecycle.status.stream(options.signal)
  }

  /**
   * Reports which brokers respond, which queues this consumer reads, their lag, and what blocks them. It can be called
   * in any state. A broker that does not respond within `mqClientApiTimeout` counts as unreachable.
   *
   * ```ts
   * http.createServer(async (_request, response) => response.writeHead((await consumer.health()).healthy ? 200 : 503).end())
   * ```
   *
   * @throws AbortedError if the signal fires
   */
  async health(options: { signal?: AbortSignal } = {}): Promise<ConsumerHealth> {
    return healthOf(this.#member, this.state, checkedSignal(options.signal))
  }

  /** The queues currently assigned to this member, sorted. Empty in POP mode, which assigns none. */
  get assignedMessageQueues(): MessageQueue[] {
    const { namespace } = this.#config
    return (this.#member?.assignment.queues ?? []).map(mq => queueWithoutNamespace(namespace, mq))
  }

  /**
   * Subscribes to a topic, before or after `start()`. A second call for the same topic replaces the first. All members
   * of a group must have the same subscriptions.
   *
   * @param expression `*` or null for all messages, tags such as `TagA || TagB`, or a {@link MessageSelector}.
   *   `TagA,TagB` is a single tag, and causes a warning. If a broker rejects a selector, `start()` fails; a running
   *   consumer reports it to `onError`
   * @throws InvalidArgumentError if the topic or the expression is invalid
   * @throws ConfigError if the consumer is running and has no listener for the topic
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
   * handler: a call that replaces it with another, or with none, reports a `ConfigError`.
   *
   * @throws InvalidArgumentError if the topic, the expression or the handler is invalid
   * @throws ConfigError if the consumer is running and the handler is of another kind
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
  subscribe<const Result>(
    topic: string,
    expression: Expression,
    handler: ((message: Received<Value>, context: ConsumeConcurrentlyContext) => Result) &
      CheckedResult<Result, ListenerResult>
  ): void
  subscribe<const Result>(
    topic: string,
    expression: Expression,
    handler: ((message: Received<Value>, context: ConsumeOrderlyContext) => Result) &
      CheckedResult<Result, OrderlyListenerResult>,
    options: OrderlyOptions<Received<Value>>
  ): void
  subscribe(
    topic: string,
    expression: Expression = SUB_ALL,
    handler?: AnyListener,
    options?: OrderlyOptions<never>
  ): void {
    const subscription = subscriptionTo(this.#config, topic, expression)
    const name = withoutNamespace(this.#config.namespace, subscription.topic)
    // After `unsubscribe()` a handler only stays for late retries.
    const isDisplaced =
      this.#listeners.setHandler(name, handler, options) && this.#subscriptions.has(subscription.topic)
    this.#subscriptions.set(subscription.topic, subscription)
    this.#member?.subscribe(subscription)
    if (!isDisplaced) return
    const text =
      `topic ${name} already has a handler in group ${this.#config.consumerGroup}; this call replaces it and its expression: ` +
      "subscribe once with 'A || B' and branch on message.tags, or call unsubscribe() first to replace it on purpose"
    this.#lifecycle.status.report(new ConfigError(text), `subscribing to ${name}`)
  }

  /** Ends the subscription to a topic. */
  unsubscribe(topic: string): void {
    const wireTopic = wrapNamespace(this.#config.namespace, topic)
    this.#subscriptions.delete(wireTopic)
    this.#member?.unsubscribe(wireTopic)
  }

  /**
   * Sets the listener, which gets batches of up to `consumeMessageBatchMaxSize` messages. Pass `{ orderly: ... }` to
   * preserve order. It serves every topic that has no handler of its own. A second call replaces the listener and
   * reports a `ConfigError`.
   *
   * A message whose body cannot be decompressed is reported and dead-lettered (with `BROADCASTING`, dropped) without a
   * call.
   *
   * @throws ClientStateError after `start()`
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
   * @throws ClientStateError after `start()`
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
  eachMessage<const Result>(
    listener: ((message: Received<Value>, context: ConsumeConcurrentlyContext) => Result) &
      CheckedResult<Result, ListenerResult>
  ): void
  eachMessage<const Result>(
    listener: ((message: Received<Value>, context: ConsumeOrderlyContext) => Result) &
      CheckedResult<Result, OrderlyListenerResult>,
    options: OrderlyOptions<Received<Value>>
  ): void
  eachMessage(listener: AnyListener, options?: OrderlyOptions<never>): void {
    this.#setListener(listener, options, false)
  }

  /** Adds a hook that is called before and after the listener; see {@link ConsumeMessageHook}. */
  registerConsumeMessageHook(hook: ConsumeMessageHook): void {
    this.#hooks.addConsumeMessageHook(hook)
  }

  /** Adds a hook that can drop messages; see {@link FilterMessageHook}. */
  registerFilterMessageHook(hook: FilterMessageHook): void {
    this.#hooks.addFilterMessageHook(hook)
  }

  /** The topic that holds this group's dead letters. To read them, subscribe another group to it. */
  get deadLetterTopic(): string {
    return deadLetterTopicOf(withoutNamespace(this.#config.namespace, this.#config.consumerGroup))
  }

  /** Whether {@link suspend} has paused this consumer. */
  get suspended(): boolean {
    return this.#member?.suspended === true
  }

  /**
   * Pauses fetching until {@link resume}. Buffered messages are still delivered, and the member keeps its queues.
   *
   * @throws ClientStateError if the consumer is not running
   */
  suspend(): void {
    this.running().suspended = true
  }

  /** Resumes fetching. @throws ClientStateError if the consumer is not running */
  resume(): void {
    const member = this.running()
    member.suspended = false
    member.popping?.resume()
  }

  /**
   * Connects, joins the group and starts consuming. A consumer can be started only once. A topic that does not exist
   * yet is read when it appears.
   *
   * @throws ClientStateError if it was started before, or its client instance already has a consumer of this group
   * @throws ConfigError if a listener or name server is missing, the group name is invalid, or POP mode has an orderly
   *   listener
   * @throws RouteError if no name server responds
   * @throws BrokerError if a broker rejects a `MessageSelector`; NotSupportedError if it lacks POP in POP mode;
   *   AbortedError. The consumer is then shut down
   */
  start(options: { signal?: AbortSignal } = {}): Promise<void> {
    return this.#lifecycle.start(options.signal)
  }

  /**
   * Stops fetching, waits for running listener calls for up to `awaitTerminationMillisWhenShutdown`, commits the
   * offsets (waiting up to 5 s for the brokers), and leaves the group. In POP mode it hands unfinished messages back
   * instead. It waits for a `start()` in progress, and is idempotent.
   *
   * A listener may await it. It then resolves once the other calls have finished and are committed, and the shutdown
   * completes when that listener returns.
   *
   * @param options the signal ends the wait for the listener
   */
  shutdown(options: { signal?: AbortSignal } = {}): Promise<void> {
    const shutdown = this.#lifecycle.shutdown(options.signal)
    return this.#member?.awaitShutdown(shutdown) ?? shutdown
  }

  /** The same as {@link shutdown}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.shutdown()
  }

  /**
   * Asks the broker to redeliver a message to the group (`CONSUMER_SEND_MSG_BACK`).
   *
   * @param delayLevel the delay level; 0 for the default back-off, −1 for the dead letter queue
   * @throws BrokerError if the broker rejects it
   * @throws RouteError, ConnectionError, TimeoutError, ClientStateError
   */
  async sendMessageBack(message: MessageExt, delayLevel = 0, options: SendBackOptions = {}): Promise<void> {
    if (this.#member === undefined) throw this.#lifecycle.notRunning()
    await this.#member.sendMessageBack(message, delayLevel, options)
  }

  /** @throws ClientStateError if the consumer does not run */
  protected running(): GroupMember {
    if (this.state !== ServiceState.RUNNING) throw this.#lifecycle.notRunning()
    return this.#member!
  }

  #setListener(listener: AnyListener, options: OrderlyOptions<never> | undefined, takesBatches: boolean): void {
    this.#lifecycle.checkFresh()
    if (this.#listeners.setListener(listener, options, takesBatches)) {
      const error = new ConfigError(
        `the consumer of group ${this.#config.consumerGroup} already has a listener; the new one replaces it and gets the ` +
          'messages of all topics: pass a handler to subscribe() for each topic, or branch on message.topic in one listener'
      )
      this.#lifecycle.status.report(error, 'setting the message listener')
    }
  }

  async #open(signal: AbortSignal | undefined): Promise<void> {
    const { consumerGroup, messageModel, consumeMode, namespace } = this.#config
    checkGroup('consumerGroup', consumerGroup, 'DEFAULT_CONSUMER')
    const listeners = this.#listeners
    const topics = [...this.#subscriptions.keys()].map(topic => withoutNamespace(namespace, topic))
    const setup = { ...listeners.start(topics), listeners, config: this.#config, hooks: this.#hooks }
    const kind = consumeMode === 'POP' ? popKind(setup) : pullKind(setup)
    const instance = this.#registry.getOrCreate(this.#config, messageModel === MessageModel.CLUSTERING)
    const member = await GroupMember.create(instance, this.#config, this.#lifecycle.status, kind)
    const registered = instance.registerConsumer(consumerGroup, member.inner())
    await this.#lifecycle.enter(instance, { consumerGroup }, registered, signal)
    this.#member = member
    await traceConsumed(this.#hooks, this.#config, member)
  }
}
