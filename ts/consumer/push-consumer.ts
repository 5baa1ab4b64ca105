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
import { ConfigError, InvalidArgumentError } from '../errors.js'
import type { MessageExt } from '../message/message-ext.js'
import type { MessageQueue } from '../message/message-queue.js'
import { ConsumerQueries } from './consumer-queries.js'
import type { Received } from './config/deserializer.js'
import type { ConsumerKind } from './member/group-member.js'
import { GroupMember } from './member/group-member.js'
import type { ConsumerHealth } from './member/health.js'
import { healthOf } from './member/health.js'
import type { ConsumeMessageHook, FilterMessageHook } from './member/hooks.js'
import { ConsumerHooks } from './member/hooks.js'
import type { AnyListener, OrderlyOptions } from './listener/kinds.js'
import { kindOf } from './listener/kinds.js'
import type { MessageSelector } from './subscription/message-selector.js'
import { traceConsumed } from './member/message-trace.js'
import type { PushConsumerConfig, PushConsumerOptions } from './config/options.js'
import { readPushConsumerOptions } from './config/options.js'
import type { ConsumeOrderlyContext, MessageListenerOrderly, OrderlyListenerResult } from './listener/orderly-types.js'
import { SUB_ALL, subscriptionTo } from './subscription/subscription.js'
import type { ConsumeConcurrentlyContext, ListenerResult, MessageListenerConcurrently } from './listener/types.js'
import { deadLetterTopicOf } from '../message/topics.js'
import type { CheckedResult } from './listener/results.js'

/**
 * Receives the messages of a consumer group and gives them to a listener
 * (`client/consumer/DefaultMQPushConsumer.java`).
 *
 * ```ts
 * await using consumer = new PushConsumer({ namesrvAddr: '127.0.0.1:9876', consumerGroup: 'billing' })
 * consumer.subscribe('TopicTest', 'TagA || TagB')
 * consumer.eachMessage(async message => handle(message.body))
 * await consumer.start()
 * ```
 *
 * Each message is delivered at least once. If the listener fails, the broker delivers the message again later, and
 * after `maxReconsumeTimes` retries it is a dead letter. A running consumer keeps the process alive.
 *
 * @typeParam Value what the option `deserializer` makes of a body
 */
export class PushConsumer<Value = unknown> extends ConsumerQueries {
  readonly #config: PushConsumerConfig
  readonly #registry: ClientRegistry
  readonly #subscriptions = new Map<string, SubscriptionData>()
  readonly #lifecycle: ClientLifecycle
  readonly #hooks = new ConsumerHooks((error, doing) => this.#lifecycle.status.report(error, doing))
  /** What its listener makes of it. */
  #kind: ConsumerKind | undefined
  /** Exists from the start on. */
  #member: GroupMember | undefined

  /**
   * Checks the options; connects to nothing.
   *
   * @param registry where client instances live; for tests
   * @throws ConfigError for an option that is unknown or wrong
   */
  constructor(options: PushConsumerOptions<Value>, registry: ClientRegistry = clientRegistry) {
    super()
    this.#config = readPushConsumerOptions(options)
    this.#registry = registry
    this.#lifecycle = new ClientLifecycle('push consumer', this.#config, {
      open: signal => this.#open(signal),
      prepare: () => this.#member!.join(this.#subscriptions.values()),
      close: signal => this.#member!.leave(signal)
    })
  }

  /** The state of the consumer, such as `RUNNING`. */
  get state(): ServiceState {
    return this.#lifecycle.state
  }

  /** The checked options. */
  get options(): PushConsumerConfig {
    return this.#config
  }

  /** `ip@instanceName` once started. */
  get clientId(): string | undefined {
    return this.#member?.instance.clientId
  }

  /**
   * Gives the events of this client from now on: connections, routes, name servers, failures in the background.
   *
   * You can call it before `start()`, and several times. The loop ends when you leave it, when the signal fires, and
   * with the consumer. A loop that is slow misses the oldest events and gets their number. If the `error` of a `fault`
   * is a `ConsumeTimeoutError`, it has the `messages` that the listener still works on, and how long it has had them
   * (`heldMs`).
   *
   * ```ts
   * for await (const event of consumer.status()) if (event.type === 'disconnect') console.log(event.address, event.reason)
   * ```
   */
  status(options: { signal?: AbortSignal } = {}): AsyncIterableIterator<ClientEvent> {
    return this.#lifecycle.status.stream(options.signal)
  }

  /**
   * Asks the brokers whether this consumer works: which brokers answer, which queues it reads, how far behind each
   * queue is, and what holds it up. You can call it at any time. A broker that does not answer within
   * `mqClientApiTimeout` counts as not reached.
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

  /** The queues that this member reads at the moment, sorted. */
  get assignedMessageQueues(): MessageQueue[] {
    const { namespace } = this.#config
    return (this.#member?.assignment.queues ?? []).map(mq => queueWithoutNamespace(namespace, mq))
  }

  /**
   * Subscribes to a topic: to all messages, to those with certain tags, or to those with certain properties. You can
   * call it before and after `start()`. A second call for the same topic replaces the first. All members of a group
   * must subscribe to the same.
   *
   * @param expression `*` or null for all messages; tags such as `TagA || TagB`; or a {@link MessageSelector} for
   *   properties. A text such as `TagA,TagB` is one tag, and the consumer warns of it. If a broker refuses the
   *   expression of a `MessageSelector`, `start()` fails; a running consumer tells `onError`
   * @throws InvalidArgumentError if the topic or the expression is not valid
   */
  subscribe(topic: string, expression: string | null | MessageSelector = SUB_ALL): void {
    const subscription = subscriptionTo(this.#config, topic, expression)
    this.#subscriptions.set(subscription.topic, subscription)
    this.#member?.subscribe(subscription)
  }

  /** Ends the subscription to a topic. */
  unsubscribe(topic: string): void {
    const wireTopic = wrapNamespace(this.#config.namespace, topic)
    this.#subscriptions.delete(wireTopic)
    this.#member?.unsubscribe(wireTopic)
  }

  /**
   * Sets the function that gets the messages, in lists of up to `consumeMessageBatchMaxSize`. Call it before `start()`.
   * With `{ orderly: ... }` messages keep their order. A consumer has one listener for all topics: a second call
   * replaces the first and reports a `ConfigError`.
   *
   * The listener does not get a message whose body cannot be decompressed. The consumer reports it, and it is a dead
   * letter (with `BROADCASTING` it is dropped).
   *
   * @throws ClientStateError after `start()`
   */
  registerMessageListener(
    listener: (...given: Parameters<MessageListenerConcurrently<Received<Value>>>) => Promised<ListenerResult>
  ): void
  registerMessageListener(listener: MessageListenerConcurrently<Received<Value>>): void
  registerMessageListener(
    listener: (...given: Parameters<MessageListenerOrderly<Received<Value>>>) => Promised<OrderlyListenerResult>,
    options: OrderlyOptions
  ): void
  registerMessageListener(listener: MessageListenerOrderly<Received<Value>>, options: OrderlyOptions): void
  registerMessageListener<const Result>(
    listener: ((messages: readonly Received<Value>[], context: ConsumeConcurrentlyContext) => Result) &
      CheckedResult<Result, ListenerResult>
  ): void
  registerMessageListener<const Result>(
    listener: ((messages: readonly Received<Value>[], context: ConsumeOrderlyContext) => Result) &
      CheckedResult<Result, OrderlyListenerResult>,
    options: OrderlyOptions
  ): void
  registerMessageListener(listener: AnyListener, options?: OrderlyOptions): void {
    this.#lifecycle.checkFresh()
    this.#setListener(kindOf(listener, options, this.#config, this.#hooks))
  }

  /**
   * Sets the function that gets the messages, one in each call. All else is as in {@link registerMessageListener}.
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
    options: OrderlyOptions
  ): void
  eachMessage(
    listener: (
      message: Received<Value>,
      context: ConsumeOrderlyContext
    ) => OrderlyListenerResult | Promise<OrderlyListenerResult>,
    options: OrderlyOptions
  ): void
  eachMessage<const Result>(
    listener: ((message: Received<Value>, context: ConsumeConcurrentlyContext) => Result) &
      CheckedResult<Result, ListenerResult>
  ): void
  eachMessage<const Result>(
    listener: ((message: Received<Value>, context: ConsumeOrderlyContext) => Result) &
      CheckedResult<Result, OrderlyListenerResult>,
    options: OrderlyOptions
  ): void
  eachMessage(listener: AnyListener, options?: OrderlyOptions): void {
    this.#lifecycle.checkFresh()
    if (typeof listener !== 'function') throw new InvalidArgumentError('the message listener must be a function')
    const alone = ([message]: readonly MessageExt[], context: unknown): unknown =>
      // The overloads say which message and context belong to which listener.
      listener(message as never, context as never)
    this.#setListener(kindOf(alone, options, { ...this.#config, consumeMessageBatchMaxSize: 1 }, this.#hooks))
  }

  /** Adds a hook that is called before and after the listener; see {@link ConsumeMessageHook}. */
  registerConsumeMessageHook(hook: ConsumeMessageHook): void {
    this.#hooks.addConsumeMessageHook(hook)
  }

  /** Adds a hook that can leave out messages; see {@link FilterMessageHook}. */
  registerFilterMessageHook(hook: FilterMessageHook): void {
    this.#hooks.addFilterMessageHook(hook)
  }

  /** The topic with the dead letters of this group. To read them, subscribe another group to it. */
  get deadLetterTopic(): string {
    return deadLetterTopicOf(withoutNamespace(this.#config.namespace, this.#config.consumerGroup))
  }

  /** Whether {@link suspend} has stopped this consumer. */
  get suspended(): boolean {
    return this.#member?.suspended === true
  }

  /**
   * Fetches no more messages until {@link resume}. The listener still gets those that are here, and the queues stay
   * with this member.
   *
   * @throws ClientStateError if the consumer does not run
   */
  suspend(): void {
    this.running().suspended = true
  }

  /** Fetches messages again. @throws ClientStateError if the consumer does not run */
  resume(): void {
    this.running().suspended = false
  }

  /**
   * Starts the consumer: it joins the group and gets its share of the queues
   * (`impl/consumer/DefaultMQPushConsumerImpl.java#start`). A consumer starts once. If a topic does not exist yet, the
   * consumer waits for it.
   *
   * @throws ClientStateError if it was started before, or another consumer of its client instance has the same group
   * @throws ConfigError if there is no listener or no name server, or the name of the group is not valid
   * @throws RouteError if no name server answers
   * @throws BrokerError if a broker refuses a `MessageSelector`; the consumer is shut down then
   * @throws AbortedError if the signal fires; the consumer is shut down then
   */
  start(options: { signal?: AbortSignal } = {}): Promise<void> {
    return this.#lifecycle.start(options.signal)
  }

  /**
   * Stops the consumer. It takes no more messages, waits for the listener for up to
   * `awaitTerminationMillisWhenShutdown`, stores the offsets, waits up to 5 s until the brokers have them, and leaves
   * the group. If the consumer is still starting, it ends the start first. Further calls do nothing.
   *
   * A listener may await it: it then resolves when the other calls have finished and their offsets are stored, and the
   * shutdown completes when that listener returns.
   *
   * @param options if the signal fires, it does not wait for the listener any longer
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
   * Asks the broker to deliver a message to the group again (`CONSUMER_SEND_MSG_BACK`).
   *
   * @param delayLevel the delay level; 0 for the next one in turn, −1 for the dead letters
   * @throws BrokerError if the broker refuses
   * @throws RouteError, ConnectionError, TimeoutError, ClientStateError
   */
  async sendMessageBack(message: MessageExt, delayLevel = 0, options: { signal?: AbortSignal } = {}): Promise<void> {
    if (this.#member === undefined) throw this.#lifecycle.notRunning()
    await this.#member.sendMessageBack(message, delayLevel, checkedSignal(options.signal))
  }

  /** @throws ClientStateError if the consumer does not run */
  protected running(): GroupMember {
    if (this.state !== ServiceState.RUNNING) throw this.#lifecycle.notRunning()
    return this.#member!
  }

  #setListener(kind: ConsumerKind): void {
    if (this.#kind !== undefined) {
      const error = new ConfigError(
        `the consumer of group ${this.#config.consumerGroup} already has a listener; the new one replaces it and gets the ` +
          'messages of all topics: branch on message.topic in one listener, or use one consumer group per topic'
      )
      this.#lifecycle.status.report(error, 'setting the message listener')
    }
    this.#kind = kind
  }

  async #open(signal: AbortSignal | undefined): Promise<void> {
    const { consumerGroup, messageModel } = this.#config
    checkGroup('consumerGroup', consumerGroup, 'DEFAULT_CONSUMER')
    if (this.#kind === undefined) throw new ConfigError('the consumer has no message listener')
    const instance = this.#registry.getOrCreate(this.#config, messageModel === MessageModel.CLUSTERING)
    const member = await GroupMember.create(instance, this.#config, this.#lifecycle.status, this.#kind)
    const registered = instance.registerConsumer(consumerGroup, member.inner())
    await this.#lifecycle.enter(instance, { consumerGroup }, registered, signal)
    this.#member = member
    await traceConsumed(this.#hooks, this.#config, member)
  }
}
