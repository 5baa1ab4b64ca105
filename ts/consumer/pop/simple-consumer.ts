import { checkedSignal } from '../../abort-listeners.js'
import { abortable } from '../../client/abortable.js'
import { ClientLifecycle } from '../../client/client-lifecycle.js'
import type { ClientRegistry } from '../../client/client-registry.js'
import { clientRegistry } from '../../client/client-registry.js'
import type { SubscriptionData } from '../../client/heartbeat.js'
import { withoutNamespace, wrapNamespace } from '../../client/namespace.js'
import { ServiceState } from '../../client/service-state.js'
import { checkGroup } from '../../client/validators.js'
import type { ClientEvent } from '../../diagnostics.js'
import { ClientStateError, InvalidArgumentError, quoted, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { deadLetterTopicOf } from '../../message/topics.js'
import { MAX_TIMER_MS, int, optionalInt, readOptions, timeMs } from '../../options.js'
import { timers } from '../../timers.js'
import type { Received } from '../config/deserializer.js'
import { MAX_INVISIBLE_TIME_MS, PUSH_CONSUMER_OPTIONS } from '../config/options.js'
import { NonRetryableError } from '../listener/non-retryable-error.js'
import { DeliveryHooks } from '../lite-pull/delivery-hooks.js'
import { GroupMember } from '../member/group-member.js'
import type { ConsumerHealth } from '../member/health.js'
import { healthOf } from '../member/health.js'
import type { ConsumeMessageHook, FilterMessageHook } from '../member/hooks.js'
import { ConsumerHooks } from '../member/hooks.js'
import { traceConsumed } from '../member/message-trace.js'
import { DEAD_LETTER } from '../member/send-back.js'
import { callersOf } from '../queues/call-stack.js'
import type { MessageSelector } from '../subscription/message-selector.js'
import { SUB_ALL, subscriptionTo } from '../subscription/subscription.js'
import type { SimpleConsumerConfig, SimpleConsumerOptions } from './options.js'
import { readSimpleConsumerOptions } from './options.js'
import type { ReceiveRequest } from './receives.js'
import { Receives } from './receives.js'
import { MAX_POP_MESSAGES } from './requests.js'

/** Options of `SimpleConsumer#receive()`. */
export interface ReceiveOptions {
  /** The maximum number of messages to return, from 1 to 32. @default 1 */
  readonly maxMessages?: number | undefined
  /** How long the messages are hidden from the group, in milliseconds. @default the consumer's `invisibleTimeMs` */
  readonly invisibleTimeMs?: number | undefined
  /** How long to wait if there are no messages, in milliseconds. @default 15000 */
  readonly waitMs?: number | undefined
  readonly signal?: AbortSignal | undefined
}

/** Options of `SimpleConsumer#nack()`. */
export interface NackOptions {
  /** The reason, stored as `failure`. A `NonRetryableError` makes the message a dead letter immediately. */
  readonly error?: unknown
  /** The delay before the retry, in milliseconds, up to 12 hours. @default `retry.backoff`, else 10 s, 30 s, 1 min and so on */
  readonly delayMs?: number | undefined
}

const INVISIBLE_TIME = { invisibleTimeMs: optionalInt(1_000, MAX_INVISIBLE_TIME_MS) }
const RECEIVE_OPTIONS = { ...INVISIBLE_TIME, maxMessages: int(1, 1, MAX_POP_MESSAGES), waitMs: timeMs(15_000, 0) }
/** How long a loop waits after a failure. */
const LOOP_RETRY_MS = 1_000

/**
 * Receives messages on demand and acknowledges each one individually, using POP. Any number of consumers can share a
 * topic, regardless of its queues. It needs RocketMQ 5 or this package's broker.
 *
 * ```ts
 * await using consumer = new SimpleConsumer({ namesrvAddr: '127.0.0.1:9876', consumerGroup: 'thumbnails' })
 * consumer.subscribe('Uploads')
 * await consumer.start()
 * for await (const message of consumer.messages()) {
 *   await resize(message.body)
 *   await consumer.ack(message)
 * }
 * ```
 *
 * A received message is invisible to the group for `invisibleTimeMs`, and is redelivered unless it is acknowledged in that
 * time. Delivery is at least once and unordered. A running consumer keeps the process alive.
 *
 * @typeParam Value the result of the `deserializer` option
 */
export class SimpleConsumer<Value = unknown> {
  readonly #config: SimpleConsumerConfig
  readonly #registry: ClientRegistry
  readonly #lifecycle: ClientLifecycle
  readonly #subscriptions = new Map<string, SubscriptionData>()
  readonly #hooks = new ConsumerHooks((error, doing) => this.#lifecycle.status.report(error, doing))
  readonly #deliveries: DeliveryHooks
  /** Both exist once the consumer has started. */
  #member: GroupMember | undefined
  #receives: Receives | undefined

  /**
   * Validates the options. Does not connect.
   *
   * @param registry where client instances live; for tests
   * @throws ConfigError if an option is unknown or invalid
   */
  constructor(options: SimpleConsumerOptions<Value>, registry: ClientRegistry = clientRegistry) {
    this.#config = readSimpleConsumerOptions(options)
    this.#registry = registry
    this.#deliveries = new DeliveryHooks(this.#hooks, this.#config.consumerGroup, this.#config.namespace)
    this.#lifecycle = new ClientLifecycle('simple consumer', this.#config, {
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
  get options(): SimpleConsumerConfig {
    return this.#config
  }

  /** `ip@instanceName`, once started. */
  get clientId(): string | undefined {
    return this.#member?.instance.clientId
  }

  /** The topic that holds this group's dead letters. */
  get deadLetterTopic(): string {
    return deadLetterTopicOf(withoutNamespace(this.#config.namespace, this.#config.consumerGroup))
  }

  /** Iterates over this client's events; see `PushConsumer#status()`. */
  status(options: { signal?: AbortSignal } = {}): AsyncIterableIterator<ClientEvent> {
    return this.#lifecycle.status.stream(options.signal)
  }

  /**
   * Checks the brokers and the group's lag; see `PushConsumer#health()`.
   *
   * @throws AbortedError if the signal fires
   */
  async health(options: { signal?: AbortSignal } = {}): Promise<ConsumerHealth> {
    return healthOf(this.#member, this.state, checkedSignal(options.signal))
  }

  /**
   * Subscribes to a topic, before or after `start()`. A second call for the same topic replaces the first. All members of
   * a group must have the same subscriptions.
   *
   * @param expression `*` or null for all messages, tags such as `TagA || TagB`, or a {@link MessageSelector}
   * @throws InvalidArgumentError if the topic or the expression is invalid
   */
  subscribe(topic: string, expression: string | null | MessageSelector = SUB_ALL): void {
    const subscription = subscriptionTo(this.#config, topic, expression)
    this.#subscriptions.set(subscription.topic, subscription)
    this.#member?.subscribe(subscription)
  }

  /** Ends the subscription to a topic. Messages that were already received can still be acknowledged. */
  unsubscribe(topic: string): void {
    const wireTopic = wrapNamespace(this.#config.namespace, topic)
    this.#subscriptions.delete(wireTopic)
    this.#member?.unsubscribe(wireTopic)
  }

  /** Adds a hook that is called when a message is received, and when it is passed to `ack()` or `nack()`. */
  registerConsumeMessageHook(hook: ConsumeMessageHook): void {
    this.#hooks.addConsumeMessageHook(hook)
  }

  /** Adds a hook that can drop messages; see {@link FilterMessageHook}. */
  registerFilterMessageHook(hook: FilterMessageHook): void {
    this.#hooks.addFilterMessageHook(hook)
  }

  /**
   * Connects and joins the group. A consumer can be started only once. A topic that does not exist yet is read when it
   * appears.
   *
   * @throws ClientStateError if it was started before, or its client instance already has a consumer of this group
   * @throws ConfigError if there is no name server, or the group name is invalid
   * @throws RouteError if no name server responds
   * @throws NotSupportedError if a broker does not support POP; BrokerError if it rejects a filter; AbortedError. The
   *   consumer is then shut down
   */
  start(options: { signal?: AbortSignal } = {}): Promise<void> {
    return this.#lifecycle.start(options.signal)
  }

  /**
   * Stops the consumer. Pending `receive()` calls return no messages, and loops end. It waits for loops to settle their
   * current message, up to `awaitTerminationMillisWhenShutdown`, and for acknowledgements in flight. Other unacknowledged
   * messages are redelivered when their invisible time expires. A loop body may await it.
   *
   * @param options the signal ends the wait for loops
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
   * Returns messages of the subscribed topics as soon as there are any. Calls may run concurrently.
   *
   * @returns an empty array if none arrive within `waitMs`, or if the consumer shuts down
   * @throws ClientStateError if the consumer is not running or has no subscription
   * @throws BrokerError, ConnectionError, TimeoutError or RouteError if all brokers of all topics fail
   * @throws ConfigError if an option is unknown or invalid; AbortedError
   */
  async receive({ signal, ...options }: ReceiveOptions = {}): Promise<Received<Value>[]> {
    const { invisibleTimeMs = this.#config.invisibleTimeMs, ...rest } = readOptions(
      'receive()',
      RECEIVE_OPTIONS,
      options
    )
    const request = { ...rest, invisibleTimeMs, signal: checkedSignal(signal) }
    // The receiver has given the messages their values.
    return (await this.#running().receive(request)) as Received<Value>[]
  }

  /**
   * Iterates over messages, receiving one at a time. Call {@link ack} or {@link nack} for each. Several loops can run
   * concurrently. A loop ends when its signal fires or the consumer shuts down. It outlasts broker failures, which are
   * reported to `onError`.
   *
   * @throws ClientStateError if the consumer is not running or has no subscription
   * @throws ConfigError if an option is unknown or invalid
   */
  messages({ signal, ...options }: Pick<ReceiveOptions, 'invisibleTimeMs' | 'signal'> = {}): AsyncIterableIterator<
    Received<Value>
  > {
    const { invisibleTimeMs = this.#config.invisibleTimeMs } = readOptions('messages()', INVISIBLE_TIME, options)
    const request = { maxMessages: 1, invisibleTimeMs, waitMs: MAX_TIMER_MS, signal: checkedSignal(signal) }
    return this.#loop(this.#running(), request, callersOf(this.messages)[0]?.location)
  }

  /**
   * Acknowledges a message, so that it is not redelivered. Acknowledgements of one event loop iteration share a request.
   *
   * @returns false if its invisible time had already expired, so that it may be redelivered anyway
   * @throws InvalidArgumentError if this consumer did not receive the message
   * @throws BrokerError, ConnectionError, TimeoutError or RouteError if the broker did not confirm it; you may call it again
   * @throws ClientStateError after the shutdown, or if `nack()` has scheduled a retry
   */
  async ack(message: MessageExt): Promise<boolean> {
    const inTime = await this.#settle(message, this.#notClosed().receiver.leases.acknowledge(message))
    this.#deliveries.acknowledged(message)
    return inTime
  }

  /**
   * Marks a message as failed. It is retried after a delay, or becomes a dead letter if it has no attempts left.
   *
   * @throws ClientStateError if the message was already passed to `ack()` or `nack()`, or its invisible time has expired
   * @throws ConfigError if an option is unknown or invalid; otherwise as {@link ack}
   */
  async nack(message: MessageExt, { error: thrown, ...options }: NackOptions = {}): Promise<void> {
    const { delayMs } = readOptions('nack()', { delayMs: optionalInt(0, MAX_INVISIBLE_TIME_MS) }, options)
    const { leases, retries } = this.#notClosed().receiver
    leases.checkOpen(message)
    const error = thrown === undefined ? undefined : toError(thrown)
    const sent = retries.sendBack(message, {
      error,
      delayMs,
      delayLevel: error instanceof NonRetryableError ? DEAD_LETTER : 0
    })
    await this.#settle(message, sent)
    this.#deliveries.failed(message)
  }

  /**
   * Sets how long a message stays invisible, counted from now. Use it to extend a long job. If the new time expires
   * without an acknowledgement, the message is redelivered and the attempt counts.
   *
   * @param invisibleTimeMs milliseconds, from 0 to 43200000 (12 hours)
   * @throws ClientStateError if the message was already passed to `ack()` or `nack()`, or its invisible time has expired
   * @throws otherwise as {@link ack}
   */
  async changeInvisibleTime(message: MessageExt, invisibleTimeMs: number): Promise<void> {
    if (!Number.isInteger(invisibleTimeMs) || invisibleTimeMs < 0 || invisibleTimeMs > MAX_INVISIBLE_TIME_MS) {
      throw new InvalidArgumentError(
        `the invisible time must be an integer from 0 to ${MAX_INVISIBLE_TIME_MS} ms, not ${quoted(invisibleTimeMs)}`
      )
    }
    await this.#notClosed().receiver.leases.change(message, invisibleTimeMs)
  }

  async #settle<T>(message: MessageExt, request: Promise<T>): Promise<T> {
    const result = await request
    this.#receives!.leaveLoop(message)
    return result
  }

  async *#loop(
    receives: Receives,
    request: ReceiveRequest,
    location: string | undefined
  ): AsyncGenerator<Received<Value>, void> {
    while (this.state === ServiceState.RUNNING && request.signal?.aborted !== true) {
      const [message] = await receives.receive(request).catch(async () => {
        // The receiver has reported the failure, unless it is the signal's.
        const pause = new Promise(resolve => timers.setTimeout(resolve, LOOP_RETRY_MS).unref())
        await abortable('receiving messages', pause, request.signal).catch(() => undefined)
        return []
      })
      if (message === undefined) continue
      receives.enterLoop(message, location)
      try {
        yield message as Received<Value>
      } finally {
        receives.leaveLoop(message)
      }
    }
  }

  #running(): Receives {
    if (this.state !== ServiceState.RUNNING) throw this.#lifecycle.notRunning()
    if (this.#subscriptions.size === 0) throw new ClientStateError('the consumer has no subscription; call subscribe()')
    return this.#receives!
  }

  /** Loops may still settle their messages while the shutdown waits for them. */
  #notClosed(): Receives {
    if (this.#member === undefined || this.#member.closed) throw this.#lifecycle.notRunning()
    return this.#receives!
  }

  async #open(signal: AbortSignal | undefined): Promise<void> {
    const { consumerGroup } = this.#config
    checkGroup('consumerGroup', consumerGroup, 'DEFAULT_CONSUMER')
    const instance = this.#registry.getOrCreate(this.#config, true)
    const config = {
      ...readOptions('PushConsumer', PUSH_CONSUMER_OPTIONS),
      ...this.#config,
      consumeMode: 'POP' as const
    }
    const member = await GroupMember.create(instance, config, this.#lifecycle.status, {
      consumeType: 'CONSUME_POP',
      orderly: false,
      hooks: this.#hooks,
      createArrivals: owner => (this.#receives = new Receives(owner, this.#config, this.#deliveries)),
      createPopping: () => this.#receives!.receiver
    })
    const registered = instance.registerConsumer(consumerGroup, member.inner())
    await this.#lifecycle.enter(instance, { consumerGroup }, registered, signal)
    this.#member = member
    await traceConsumed(this.#hooks, this.#config, member)
  }
}
