import { checkedSignal, abortable } from '../../abort-listeners.js'
import { checkOptions } from '../../call-options.js'
import type { ClientRegistry } from '../../client/client-registry.js'
import { clientRegistry } from '../../client/client-registry.js'
import { withoutNamespace } from '../../client/namespace.js'
import { ServiceState } from '../../client/service-state.js'
import { ClientStateError, InvalidArgumentError, quoted, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { deadLetterTopicOf } from '../../message/topics.js'
import type { AnyTopic, NameOr } from '../../message/typed-topic.js'
import { nameOf } from '../../message/typed-topic.js'
import { MAX_TIMER_MS, int, optionalInt, readOptions, timeMs } from '../../options.js'
import { timers } from '../../timers.js'
import { checkNoHandler, checkReceived } from '../config/call-arguments.js'
import type { Received } from '../config/deserializer.js'
import { MAX_INVISIBLE_TIME_MS, withPushDefaults } from '../config/options.js'
import { isNonRetryable } from '../listener/non-retryable-error.js'
import { DeliveryHooks } from '../lite-pull/delivery-hooks.js'
import { GroupConsumer } from '../member/group-consumer.js'
import { Membership } from '../member/membership.js'
import type { ConsumeMessageHook, FilterMessageHook } from '../member/hooks.js'
import { DEAD_LETTER } from '../member/send-back.js'
import { callersOf } from '../queues/call-stack.js'
import type { SimpleConsumerConfig, SimpleConsumerOptions } from './options.js'
import { readSimpleConsumerOptions } from './options.js'
import type { ReceiveRequest } from './receives.js'
import { Receives } from './receives.js'
import { MAX_POP_MESSAGES } from './requests.js'
import type { FilterOf } from '../subscription/defined-topics.js'
import { DefinedTopics, subscriptionOf } from '../subscription/defined-topics.js'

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
export class SimpleConsumer<Value = unknown> extends GroupConsumer<SimpleConsumerConfig> {
  readonly #config: SimpleConsumerConfig
  readonly #membership: Membership
  readonly #definitions = new DefinedTopics()
  readonly #deliveries: DeliveryHooks
  readonly #defaultRequest: ReceiveRequest
  /** Exists once the consumer has started. */
  #receives: Receives | undefined

  /**
   * Validates the options. Does not connect.
   *
   * @param registry where client instances live; for tests
   * @throws ConfigError if an option is unknown or invalid
   */
  constructor(options: SimpleConsumerOptions<Value>, registry: ClientRegistry = clientRegistry) {
    const config = readSimpleConsumerOptions(options)
    const membership = new Membership('simple consumer', config, registry, {
      config: () => withPushDefaults({ ...config, consumeMode: 'POP' }),
      kind: () => ({
        consumeType: 'CONSUME_POP',
        orderly: false,
        createArrivals: member =>
          (this.#receives = new Receives(member, { ...config, schemas: this.#definitions }, this.#deliveries)),
        createPopping: () => this.#receives!.receiver
      })
    })
    super(membership)
    this.#config = config
    this.#defaultRequest = this.#requestOf({})
    this.#membership = membership
    this.#deliveries = new DeliveryHooks(membership.hooks, config.consumerGroup, config.namespace)
  }

  /** The topic that holds this group's dead letters. */
  get deadLetterTopic(): string {
    return deadLetterTopicOf(withoutNamespace(this.#config.namespace, this.#config.consumerGroup))
  }

  /**
   * Subscribes to a topic, before or after `start()`. A running consumer changes its filter with another call. All
   * members of a group should have the same filter on a topic.
   *
   * @param topic a name, or the result of {@link defineTopic}, whose schemas parse the bodies. Its `matches()` gives a
   *   message its type
   * @param expression `*` or null for all messages, tags as in `TagA || TagB` or as a list, or a
   *   {@link MessageSelector}
   * @throws InvalidArgumentError if the topic or the expression is invalid
   * @throws ConfigError before `start()` if the topic has another subscription
   */
  subscribe<Topic extends AnyTopic = AnyTopic>(topic: NameOr<Topic>, expression?: FilterOf<Topic>): void {
    checkNoHandler('SimpleConsumer', arguments)
    const subscription = subscriptionOf(this.#config, topic, expression)
    this.#membership.checkFirst(subscription, this.#definitions.has(topic))
    this.#membership.subscribe(subscription)
    this.#definitions.set(topic, this.#config.namespace)
  }

  /** Ends the subscription to a topic. Messages that were already received can still be acknowledged. */
  unsubscribe<Topic extends AnyTopic = AnyTopic>(topic: NameOr<Topic>): void {
    this.#membership.unsubscribe(nameOf(topic))
  }

  /** Adds a hook that is called when a message is received, and when it is passed to `ack()` or `nack()`. */
  registerConsumeMessageHook(hook: ConsumeMessageHook): void {
    this.#membership.hooks.addConsumeMessageHook(hook)
  }

  /** Adds a hook that can drop messages; see {@link FilterMessageHook}. */
  registerFilterMessageHook(hook: FilterMessageHook): void {
    this.#membership.hooks.addFilterMessageHook(hook)
  }

  /**
   * Returns messages of the subscribed topics as soon as there are any. Calls may run concurrently.
   *
   * @returns an empty array if none arrive within `waitMs`, or if the consumer shuts down
   * @throws ClientStateError if the consumer is not running or has no subscription
   * @throws BrokerError, ConnectionError, TimeoutError or RouteError if all brokers of all topics fail
   * @throws ConfigError if an option is unknown or invalid; AbortedError
   */
  async receive(options?: ReceiveOptions): Promise<Received<Value>[]> {
    const request = options === undefined ? this.#defaultRequest : this.#requestOf(options)
    // The receiver has given the messages their values.
    return (await this.#running().receive(request)) as Received<Value>[]
  }

  /**
   * Iterates over messages, receiving one at a time. Call {@link ack} or {@link nack} for each. Several loops can run
   * concurrently. A loop ends when its signal fires or the consumer shuts down. It continues through broker failures, which are
   * reported to `onError`.
   *
   * @throws ClientStateError if the consumer is not running or has no subscription
   * @throws ConfigError if an option is unknown or invalid
   */
  messages(options: Pick<ReceiveOptions, 'invisibleTimeMs' | 'signal'> = {}): AsyncIterableIterator<Received<Value>> {
    checkOptions('messages()', '{ invisibleTimeMs, signal }', options)
    const { signal, ...others } = options
    const { invisibleTimeMs = this.#config.invisibleTimeMs } = readOptions('messages()', INVISIBLE_TIME, others)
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
    checkReceived('ack()', message)
    const receives = this.#notClosed()
    const inTime = await receives.acknowledge(message)
    receives.leaveLoop(message)
    receives.count(message, 'consumed')
    this.#deliveries.acknowledged(message)
    return inTime
  }

  /**
   * Marks a message as failed. It is retried after a delay, or becomes a dead letter if it has no attempts left.
   *
   * @throws ClientStateError if the message was already passed to `ack()` or `nack()`, or its invisible time has expired
   * @throws ConfigError if an option is unknown or invalid; otherwise as {@link ack}
   */
  async nack(message: MessageExt, options: NackOptions = {}): Promise<void> {
    checkReceived('nack()', message)
    checkOptions('nack()', '{ error, delayMs }', options)
    const { error: thrown, ...others } = options
    const { delayMs } = readOptions('nack()', { delayMs: optionalInt(0, MAX_INVISIBLE_TIME_MS) }, others)
    const { leases, retries } = this.#notClosed().receiver
    leases.checkOpen(message)
    const error = thrown === undefined ? undefined : toError(thrown)
    await retries.sendBack(message, {
      error,
      delayMs,
      delayLevel: error !== undefined && isNonRetryable(error) ? DEAD_LETTER : 0
    })
    this.#receives!.leaveLoop(message)
    this.#receives!.count(message, 'failed')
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

  #requestOf(given: ReceiveOptions): ReceiveRequest {
    checkOptions('receive()', '{ maxMessages, invisibleTimeMs, waitMs }', given)
    const { signal, ...options } = given
    const {
      maxMessages,
      waitMs,
      invisibleTimeMs = this.#config.invisibleTimeMs
    } = readOptions('receive()', RECEIVE_OPTIONS, options)
    return { maxMessages, invisibleTimeMs, waitMs, signal: checkedSignal(signal) }
  }

  async *#loop(
    receives: Receives,
    request: ReceiveRequest,
    location: string | undefined
  ): AsyncGenerator<Received<Value>, void> {
    while (this.state === ServiceState.RUNNING && request.signal?.aborted !== true) {
      const [message] = await receives.receive(request).catch(async () => {
        // The receiver has already reported the failure, unless the signal has caused it.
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
    this.#membership.running()
    if (this.#membership.subscriptions.size > 0) return this.#receives!
    throw new ClientStateError('the consumer has no subscription; call subscribe()')
  }

  #notClosed(): Receives {
    this.#membership.notClosed()
    return this.#receives!
  }
}
