import type { ClientRegistry } from '../client/client-registry.js'
import { clientRegistry } from '../client/client-registry.js'
import { queueWithoutNamespace, withoutNamespace } from '../client/namespace.js'
import type { Promised } from '../client/promised.js'
import { ConfigError } from '../errors.js'
import type { MessageExt } from '../message/message-ext.js'
import type { MessageQueue } from '../message/message-queue.js'
import { ConsumerQueries } from './consumer-queries.js'
import type { Received } from './config/deserializer.js'
import type { ConsumerKind, GroupMember, SendBackOptions } from './member/group-member.js'
import { Membership } from './member/membership.js'
import type { ConsumeMessageHook, FilterMessageHook } from './member/hooks.js'
import { pullKind } from './listener/kinds.js'
import type { AnyListener, OrderlyOptions } from './listener/listeners.js'
import { Listeners } from './listener/listeners.js'
import { popKind } from './pop/push-kind.js'
import type { MessageSelector } from './subscription/message-selector.js'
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
  readonly #membership: Membership
  readonly #listeners: Listeners

  /**
   * Validates the options. Does not connect.
   *
   * @param registry where client instances live; for tests
   * @throws ConfigError if an option is unknown or invalid
   */
  constructor(options: PushConsumerOptions<Value>, registry: ClientRegistry = clientRegistry) {
    const config = readPushConsumerOptions(options)
    const steps = { config: () => config, kind: () => this.#kind() }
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
    const wasSubscribed = this.#membership.subscriptions.has(subscription.topic)
    const isReplaced = this.#listeners.setHandler(name, handler, options)
    this.#membership.subscribe(subscription)
    if (!wasSubscribed || !isReplaced) return
    const text =
      `topic ${name} already has a handler in group ${this.#config.consumerGroup}; this call replaces it and its expression: ` +
      "subscribe once with 'A || B' and branch on message.tags, or call unsubscribe() first to replace it on purpose"
    this.#membership.lifecycle.status.report(new ConfigError(text), `subscribing to ${name}`)
  }

  /** Ends the subscription to a topic. */
  unsubscribe(topic: string): void {
    this.#membership.unsubscribe(topic)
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

  /** Whether {@link suspend} has paused this consumer. */
  get suspended(): boolean {
    return this.#membership.member?.suspended === true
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
    this.#membership.lifecycle.checkFresh()
    if (this.#listeners.setListener(listener, options, takesBatches)) {
      const error = new ConfigError(
        `the consumer of group ${this.#config.consumerGroup} already has a listener; the new one replaces it and gets the ` +
          'messages of all topics: pass a handler to subscribe() for each topic, or branch on message.topic in one listener'
      )
      this.#membership.lifecycle.status.report(error, 'setting the message listener')
    }
  }

  #kind(): ConsumerKind {
    const { consumeMode, namespace } = this.#config
    const listeners = this.#listeners
    const topics = [...this.#membership.subscriptions.keys()].map(topic => withoutNamespace(namespace, topic))
    const setup = { ...listeners.start(topics), listeners, config: this.#config, hooks: this.#membership.hooks }
    return consumeMode === 'POP' ? popKind(setup) : pullKind(setup)
  }
}
