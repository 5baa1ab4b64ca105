import { Readable } from 'node:stream'
import type Long from 'long'
import { checkedSignal } from '../../abort-listeners.js'
import { checkOptions, signalIn } from '../../call-options.js'
import type { ClientRegistry } from '../../client/client-registry.js'
import { clientRegistry } from '../../client/client-registry.js'
import type { SubscriptionData } from '../../client/heartbeat.js'
import { queueWithNamespace, queueWithoutNamespace, withoutNamespace, wrapNamespace } from '../../client/namespace.js'
import { checkQueue, fetchSubscribeQueues, readableQueues, searchOffset } from '../../client/queue-queries.js'
import { checkTopic } from '../../client/validators.js'
import { ClientStateError, InvalidArgumentError, NotSupportedError, quoted } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { LongLike } from '../../message/record.js'
import { toLong } from '../../message/record.js'
import type { AnyTopic, GivenTopic, NameOr, TopicMessage } from '../../message/typed-topic.js'
import { isDefinition, nameOf } from '../../message/typed-topic.js'
import { isMap } from '../../realm.js'
import { MAX_TIMER_MS, checkOptionNames } from '../../options.js'
import { type ExactTime, type TimeLike, isTimeObject } from '../../time.js'
import { checkNoHandler, checkReceived } from '../config/call-arguments.js'
import { CATCH_UP_BATCH_SIZE, withPushDefaults } from '../config/options.js'
import { GroupConsumer } from '../member/group-consumer.js'
import type { GroupMember, SendBackOptions } from '../member/group-member.js'
import { Membership } from '../member/membership.js'
import { DeliveryHooks } from './delivery-hooks.js'
import { commit, committed, seek } from './offsets.js'
import type { LitePullConsumerConfig, LitePullConsumerOptions } from './options.js'
import { readLitePullConsumerOptions } from './options.js'
import { ChosenQueues } from './chosen-queues.js'
import type { TopicMessageQueueChangeListener } from './topic-watch.js'
import { TopicWatch } from './topic-watch.js'
import type { MessagesOptions } from './message-loop.js'
import { MessageLoop } from './message-loop.js'
import { MessageStream } from './message-stream.js'
import type { Received } from '../config/deserializer.js'
import { timers } from '../../timers.js'
import { PausedQueues } from './paused-queues.js'
import type { FilterOf, TagFilter } from '../subscription/defined-topics.js'
import { DefinedTopics, subscriptionOf } from '../subscription/defined-topics.js'

const POLL_OPTIONS = { signal: true, topic: true }

/**
 * A message that `poll()` returns.
 *
 * @group Supporting types, not for direct use
 */
export type Polled<Topic extends AnyTopic, Value> = GivenTopic<Topic, Received<Value>, TopicMessage<Topic>>

/**
 * A member of a consumer group that delivers messages on demand: to a loop, a stream or `poll()`
 * (`client/consumer/DefaultLitePullConsumer.java`).
 *
 * ```ts
 * await using consumer = new LitePullConsumer({ namesrvAddr: '127.0.0.1:9876', consumerGroup: 'billing' })
 * consumer.subscribe('TopicTest')
 * await consumer.start()
 * for await (const message of consumer.messages()) await handle(message.body)
 * ```
 *
 * It prefetches up to the limits in its options. Messages that are unacknowledged when it stops are redelivered to the
 * group. A running consumer keeps the process alive. With `enableTrace`, it records each delivery and each acknowledgement.
 *
 * @typeParam Value the result of the `deserializer` option
 */
export class LitePullConsumer<Value = unknown> extends GroupConsumer<LitePullConsumerConfig> {
  readonly #config: LitePullConsumerConfig
  readonly #membership: Membership
  readonly #queues: ChosenQueues
  readonly #definitions = new DefinedTopics()
  readonly #paused = new PausedQueues()
  readonly #watch: TopicWatch
  /** Set at the start. */
  #stream: MessageStream | undefined
  #commits: NodeJS.Timeout | undefined
  /** How many calls of `poll()` with a topic are waiting. */
  #typedPolls = 0

  /**
   * Validates the options. Does not connect.
   *
   * @param registry where client instances live; for tests
   * @throws ConfigError if an option is unknown or invalid
   */
  constructor(options: LitePullConsumerOptions<Value>, registry: ClientRegistry = clientRegistry) {
    const config = readLitePullConsumerOptions(options)
    const catchUpBatchSize = options.pullBatchSize === undefined ? CATCH_UP_BATCH_SIZE : undefined
    const membership = new Membership('pull consumer', config, registry, {
      // Each pull request carries the subscription, because heartbeats do not cover assigned queues.
      config: () => withPushDefaults({ ...config, catchUpBatchSize, postSubscriptionWhenPull: true }),
      kind: () => ({
        consumeType: 'CONSUME_ACTIVELY',
        orderly: false,
        explicitCommit: !config.autoCommit,
        reading: { ...config, schemas: this.#definitions },
        createArrivals: member => (this.#stream = this.#createStream(member))
      }),
      join: member => this.#join(member),
      rebalance: () => this.#queues.rebalance(),
      // The consumer is already running, so a messageQueueListener can seek and pause.
      begin: () => Promise.all([this.#watch.begin(config.topicMetadataCheckIntervalMillis), this.#queues.rebalance()]),
      close: () => {
        timers.clearInterval(this.#commits)
        this.#watch.end()
      }
    })
    super(membership)
    this.#config = config
    this.#membership = membership
    this.#queues = new ChosenQueues(membership)
    this.#watch = new TopicWatch(topic => this.#queuesOf(topic), membership.lifecycle.status.report)
  }

  /**
   * Subscribes to a topic, before or after `start()`. Its queues are distributed among the group's members, which must
   * have the same subscriptions. A running consumer changes its filter with another call.
   *
   * @param topic a name, or the result of {@link defineTopic}, whose schemas parse the bodies. Its `matches()` gives a
   *   message its type
   * @param expression `*` or null for all messages, tags as in `TagA || TagB` or as a list, or a
   *   {@link MessageSelector}
   * @throws InvalidArgumentError if the topic or the expression is invalid
   * @throws ConfigError before `start()` if the topic has another subscription
   * @throws ClientStateError after {@link assign}
   */
  subscribe<Topic extends AnyTopic = AnyTopic>(topic: NameOr<Topic>, expression?: FilterOf<Topic>): void {
    this.#checkNoTypedPoll()
    checkNoHandler('LitePullConsumer', arguments)
    this.#queues.subscribe(this.#subscriptionOf(topic, expression))
    this.#definitions.set(topic, this.#config.namespace)
  }

  /** Ends the subscription to a topic. */
  unsubscribe<Topic extends AnyTopic = AnyTopic>(topic: NameOr<Topic>): void {
    this.#queues.forget(nameOf(topic))
  }

  /**
   * Assigns queues manually, before or after `start()`, replacing the previous assignment. There is no rebalancing.
   *
   * @throws InvalidArgumentError if the list is empty or contains something other than a queue
   * @throws ClientStateError after {@link subscribe}
   */
  assign(queues: Iterable<MessageQueue>): void {
    const assigned = this.#allOnWire(queues)
    if (assigned.length === 0) throw new InvalidArgumentError('assign() needs at least one queue')
    this.#checkNoTypedPoll()
    this.#queues.assign(assigned)
  }

  /**
   * Filters the messages of a topic whose queues you {@link assign}. Call it before `start()`.
   *
   * @param expression see {@link subscribe}
   * @param topic a name, or the result of {@link defineTopic}, whose schemas parse the bodies
   * @throws InvalidArgumentError if the topic or the expression is invalid
   * @throws ClientStateError after `start()` or {@link subscribe}
   * @throws ConfigError if the topic has another filter
   */
  setSubExpressionForAssign<Topic extends AnyTopic = AnyTopic>(
    topic: NameOr<Topic>,
    expression: FilterOf<Topic>
  ): void {
    this.#membership.lifecycle.checkFresh()
    this.#queues.filter(this.#subscriptionOf(topic, expression))
    this.#definitions.set(topic, this.#config.namespace)
  }

  /**
   * Acknowledges the previous batch and returns the next: up to `pullBatchSize` messages of one queue.
   *
   * @param timeoutMs how long to wait if there are none. @default the option `pollTimeoutMillis`
   * @param options `topic` gives the messages their types. It has to be the definition of the consumer's only topic
   * @returns an empty array if none arrive in time, or if the consumer shuts down
   * @throws ClientStateError if the consumer is not running
   * @throws InvalidArgumentError, AbortedError
   */
  async poll<Topic extends AnyTopic = AnyTopic>(
    timeoutMs = this.#config.pollTimeoutMillis,
    options: { signal?: AbortSignal; topic?: Topic } = {}
  ): Promise<Polled<Topic, Value>[]> {
    const stream = this.#runningStream()
    checkOptions('poll()', '{ signal, topic }', options)
    checkOptionNames('poll()', POLL_OPTIONS, options)
    if (typeof timeoutMs !== 'number' || !(timeoutMs >= 0))
      throw new InvalidArgumentError(`the timeout must be 0 or more milliseconds, not ${quoted(timeoutMs)}`)
    const waitMs = Math.min(timeoutMs, MAX_TIMER_MS)
    const next = (): Promise<MessageExt[]> =>
      stream.poll(this.#config.pullBatchSize, waitMs, checkedSignal(options.signal))
    // The stream gives the messages their values.
    return (await (options.topic === undefined ? next() : this.#onlyOf(options.topic, next))) as Polled<Topic, Value>[]
  }

  async #onlyOf(topic: AnyTopic, poll: () => Promise<MessageExt[]>): Promise<MessageExt[]> {
    this.#checkOnlyTopic(topic)
    this.#typedPolls++
    this.#definitions.restrictTo(topic.name)
    try {
      return await poll()
    } finally {
      if (--this.#typedPolls === 0) this.#definitions.restrictTo(undefined)
    }
  }

  #checkNoTypedPoll(): void {
    if (this.#typedPolls === 0) return
    throw new ClientStateError('the topics cannot change while a poll() with the option topic waits; await that first')
  }

  #checkOnlyTopic(topic: AnyTopic): void {
    if (!isDefinition(topic) || !this.#definitions.has(topic)) {
      throw new InvalidArgumentError(
        `the topic of poll() must be a definition that was passed to subscribe(), not ${quoted(nameOf(topic))}`
      )
    }
    const { namespace } = this.#config
    const { retryTopic, subscriptions } = this.#membership.running()
    const own = wrapNamespace(namespace, topic.name)
    const other = subscriptions.current.keys().find(name => name !== own && name !== retryTopic)
    if (other === undefined) return
    throw new InvalidArgumentError(
      `poll() cannot return only topic ${topic.name}, because this consumer also reads topic ` +
        `${withoutNamespace(namespace, other)}; leave the option out, and narrow each message with matches()`
    )
  }

  /**
   * Iterates over messages. A message is acknowledged when the loop asks for the next one, or by {@link ack}.
   *
   * After `break` or an exception, unacknowledged messages, including the current one, go to the next loop or
   * `poll()`. Concurrent loops share the messages. A loop ends when its signal fires or the consumer shuts down.
   *
   * ```ts
   * for await (const message of consumer.messages({ signal })) await handle(message)
   * ```
   *
   * @param options with `autoAck: false` only `ack()` acknowledges, so that you can process messages concurrently
   * @throws ClientStateError if the consumer is not running
   * @throws InvalidArgumentError if the signal is not an AbortSignal
   * @throws ConfigError if another option is unknown or invalid
   */
  messages(options: MessagesOptions = {}): AsyncIterableIterator<Received<Value>> {
    checkOptions('messages()', '{ signal, autoAck }', options)
    return new MessageLoop(this.#runningStream(), options) as AsyncIterableIterator<Received<Value>>
  }

  /**
   * Returns the messages as a Readable in object mode. Streams read ahead, so acknowledge each message with {@link ack}
   * when it is done. The consumer reads a queue no further than `consumeMaxSpan` and `pullThresholdForQueue` allow
   * beyond a message that is unacknowledged.
   *
   * ```ts
   * await pipeline(consumer.asReadable({ signal }), async messages => {
   *   for await (const message of messages) {
   *     await handle(message)
   *     consumer.ack(message)
   *   }
   * })
   * ```
   *
   * @param options a signal ends the stream
   * @throws as {@link messages}
   */
  asReadable(options: { signal?: AbortSignal } = {}): Readable {
    return Readable.from(this.messages({ signal: signalIn('asReadable()', options), autoAck: false }))
  }

  /**
   * Acknowledges a message, in any order. The offset of its queue advances once all earlier messages are acknowledged
   * too.
   *
   * @returns false if the message was already acknowledged, or came from another consumer
   * @throws ClientStateError if the consumer was never started
   * @throws InvalidArgumentError if it is not a received message
   */
  ack(message: MessageExt): boolean {
    if (this.#stream === undefined) throw this.#membership.lifecycle.notRunning()
    if (this.#stream.acknowledge(message)) return true
    checkReceived('ack()', message)
    return false
  }

  /**
   * Asks the broker to redeliver a message to the group later, and acknowledges it here. Use it for transient
   * failures.
   *
   * @param delayLevel the delay level; 0 for the default back-off, −1 for the dead letter queue
   * @throws NotSupportedError after {@link assign} and with `BROADCASTING`, where nobody reads the retry topic
   * @throws BrokerError if the broker rejects it
   * @throws RouteError, ConnectionError, TimeoutError, ClientStateError
   */
  async sendMessageBack(message: MessageExt, delayLevel = 0, options: SendBackOptions = {}): Promise<void> {
    const member = this.#membership.started()
    if (this.#queues.areAssigned || !member.clustering) {
      throw new NotSupportedError(
        'sendMessageBack() needs subscribe() with CLUSTERING; otherwise nobody reads the retry topic'
      )
    }
    await member.sendMessageBack(message, delayLevel, options)
    this.ack(message)
  }

  /** The queues assigned to this member, sorted. */
  assignment(): MessageQueue[] {
    const { namespace } = this.#config
    return this.#queues.all.map(mq => queueWithoutNamespace(namespace, mq))
  }

  /**
   * Pauses these queues, and the retries of their topics, until {@link resume}. They stay assigned. The pause survives
   * seeks, resets and rebalances. Queues of other members are ignored.
   *
   * @throws ClientStateError if the consumer is not running
   * @throws InvalidArgumentError if the list contains something other than a queue
   */
  pause(queues: Iterable<MessageQueue>): void {
    const { allQueues } = this.#membership.running().assignment
    const keys = new Set(this.#keysOf(queues))
    for (const mq of allQueues) {
      if (keys.has(mq.key)) this.#paused.pause(mq, withoutNamespace(this.#config.namespace, mq.topic))
    }
  }

  /**
   * Resumes these queues. Once no assigned queue of a topic is paused, its paused queues that have moved to other members are
   * resumed too, so that they are not still paused if they come back.
   *
   * @throws as {@link pause}
   */
  resume(queues: Iterable<MessageQueue>): void {
    const { allQueues } = this.#membership.running().assignment
    this.#paused.resume(this.#allOnWire(queues), allQueues)
    this.#stream!.notify()
  }

  /**
   * Moves the read position in an assigned queue, and discards its prefetched messages. With `autoCommit: false` the
   * group's offset does not change.
   *
   * @param to an offset, or a Date or Temporal time for the first message stored at or after it
   * @throws InvalidArgumentError if the offset is outside the queue
   * @throws ClientStateError if the queue is not assigned to this member, or the consumer is not running
   */
  async seek(mq: MessageQueue, to: LongLike | Date | ExactTime): Promise<void> {
    const offset = isTimeObject(to) ? await this.offsetForTimestamp(mq, to) : toLong('the offset', to)
    await seek(this.#membership.running(), this.#onWire(mq), (min, max) => {
      if (offset.gte(min) && offset.lte(max)) return offset
      throw new InvalidArgumentError(`offset ${offset} is not in ${mq.toString()}, which goes from ${min} to ${max}`)
    })
  }

  /** Seeks to the oldest message; see {@link seek}. */
  async seekToBegin(mq: MessageQueue): Promise<void> {
    await seek(this.#membership.running(), this.#onWire(mq), min => min)
  }

  /** Seeks to the end of the queue; see {@link seek}. */
  async seekToEnd(mq: MessageQueue): Promise<void> {
    await seek(this.#membership.running(), this.#onWire(mq), (_min, max) => max)
  }

  /** Returns the first offset of a queue that was stored at or after a time. @throws as {@link committed} */
  async offsetForTimestamp(mq: MessageQueue, time: TimeLike): Promise<Long> {
    return searchOffset(this.#membership.running().instance, this.#onWire(mq), time, undefined)
  }

  /**
   * Returns the group's committed offset in a queue, which is that of the next message to consume, or −1 if there is
   * none.
   *
   * @throws ClientStateError if the consumer is not running
   * @throws RouteError, BrokerError, ConnectionError, TimeoutError
   */
  async committed(mq: MessageQueue): Promise<Long> {
    return committed(this.#membership.running(), this.#onWire(mq))
  }

  /**
   * Commits acknowledged messages, the batch of the last `poll()`, and messages skipped by `seek()`. Queues of other
   * members are ignored; if you pass an offset for one, that is reported to `onError`. A loop can still commit while
   * `shutdown()` waits for it.
   *
   * @param what only these queues, or a map from queues to the offsets of their next messages. @default all assigned
   *   queues
   * @param persist whether to wait until the brokers have stored the offsets. With false they are stored within
   *   `persistConsumerOffsetInterval`. @default true
   * @throws ClientStateError before the start, after the shutdown, or if a reset overrides a given offset
   * @throws RouteError, BrokerError, ConnectionError, TimeoutError, or the error of the `offsetStore`, if an offset
   *   was not stored. The consumer retries in the background
   * @throws InvalidArgumentError
   */
  async commit(what?: Iterable<MessageQueue> | ReadonlyMap<MessageQueue, LongLike>, persist = true): Promise<void> {
    const member = this.#membership.notClosed()
    if (typeof what === 'boolean' || typeof persist !== 'boolean') {
      throw new InvalidArgumentError('commit() takes queues and then true or false, as in commit(undefined, false)')
    }
    const wanted = isOffsets(what)
      ? [...what].map(([mq, offset]) => [this.#onWire(mq).key, toLong('the offset', offset).toNumber()] as const)
      : what && this.#keysOf(what).map(key => [key, undefined] as const)
    const named = wanted && new Map<string, number | undefined>(wanted)
    if (!isOffsets(what)) this.#stream!.acknowledgePolled(({ messageQueue }) => named?.has(messageQueue.key) ?? true)
    await commit(member, named, persist)
  }

  /** Fetches the readable queues of a topic from a name server. @throws RouteError if there are none */
  async fetchMessageQueues<Topic extends AnyTopic = AnyTopic>(topic: NameOr<Topic>): Promise<MessageQueue[]> {
    checkTopic(nameOf(topic))
    const { namespace } = this.#config
    const queues = await fetchSubscribeQueues(
      this.#membership.running().instance,
      wrapNamespace(namespace, nameOf(topic)),
      undefined
    )
    return queues.map(mq => queueWithoutNamespace(namespace, mq))
  }

  /**
   * Calls a listener when the queues of a topic change, for applications that {@link assign} them. A topic has one
   * listener, and is checked every `topicMetadataCheckIntervalMillis`. It can be called before or after `start()`.
   *
   * @throws InvalidArgumentError if the topic or the listener is invalid
   */
  async registerTopicMessageQueueChangeListener<Topic extends AnyTopic = AnyTopic>(
    topic: NameOr<Topic>,
    listener: TopicMessageQueueChangeListener
  ): Promise<void> {
    checkTopic(nameOf(topic))
    if (typeof listener !== 'function')
      throw new InvalidArgumentError(`the listener must be a function, not ${quoted(listener)}`)
    await this.#watch.register(nameOf(topic), listener)
  }

  #subscriptionOf(topic: string | AnyTopic, filter: TagFilter<string> | undefined): SubscriptionData {
    const subscription = subscriptionOf(this.#config, topic, filter)
    this.#membership.checkFirst(subscription, this.#definitions.has(topic))
    return subscription
  }

  #createStream(member: GroupMember): MessageStream {
    const { offsets, retryTopic, report, deserializing } = member
    const { autoCommit, pullThresholdForAll, consumeMaxSpan, consumerGroup, namespace } = this.#config
    return new MessageStream({
      maxMessages: pullThresholdForAll,
      queueCount: () => member.assignment.size,
      maxSpan: consumeMaxSpan,
      paused: this.#paused,
      retryTopic,
      consumed: autoCommit ? ({ messageQueue }, offset) => offsets.update(messageQueue, offset, true) : undefined,
      values: deserializing,
      deliveryHooks: new DeliveryHooks(this.#membership.hooks, consumerGroup, namespace),
      report
    })
  }

  async #join(member: GroupMember): Promise<void> {
    const { autoCommit, autoCommitIntervalMillis, persistConsumerOffsetInterval } = this.#config
    // The client instance's first write is after ten seconds, and a crash before it would redeliver the uncommitted
    // messages.
    if (autoCommit) {
      const everyMs = Math.min(autoCommitIntervalMillis, persistConsumerOffsetInterval)
      this.#commits = timers.setInterval(member.inner().persistConsumerOffset, everyMs).unref()
    }
    await this.#queues.join(member)
  }

  async #queuesOf(topic: string): Promise<MessageQueue[]> {
    const { namespace } = this.#config
    const queues = await readableQueues(this.#membership.started().instance, wrapNamespace(namespace, topic))
    return queues.map(mq => queueWithoutNamespace(namespace, mq))
  }

  /** @throws ClientStateError if the consumer is not running */
  #runningStream(): MessageStream {
    this.#membership.running()
    return this.#stream!
  }

  #keysOf(queues: Iterable<MessageQueue>): string[] {
    return this.#allOnWire(queues).map(mq => mq.key)
  }

  #allOnWire(queues: Iterable<MessageQueue>): MessageQueue[] {
    if (typeof queues?.[Symbol.iterator] !== 'function') {
      throw new InvalidArgumentError(`the queues must be a list such as [queue], not ${quoted(queues)}`)
    }
    return [...queues].map(mq => this.#onWire(mq))
  }

  /** Adds the namespace to the queue's topic. @throws InvalidArgumentError if the argument is not a queue */
  #onWire(mq: MessageQueue): MessageQueue {
    return queueWithNamespace(this.#config.namespace, checkQueue(mq))
  }
}

function isOffsets(
  what: Iterable<MessageQueue> | ReadonlyMap<MessageQueue, LongLike> | undefined
): what is ReadonlyMap<MessageQueue, LongLike> {
  return isMap(what)
}
