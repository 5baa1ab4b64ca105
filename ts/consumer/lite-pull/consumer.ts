import { Readable } from 'node:stream'
import type Long from 'long'
import { checkedSignal } from '../../abort-listeners.js'
import { abortable } from '../../client/abortable.js'
import { ClientLifecycle } from '../../client/client-lifecycle.js'
import type { ClientRegistry } from '../../client/client-registry.js'
import { clientRegistry } from '../../client/client-registry.js'
import { MessageModel } from '../../client/heartbeat.js'
import { queueWithNamespace, queueWithoutNamespace, withoutNamespace, wrapNamespace } from '../../client/namespace.js'
import { checkQueue, searchOffset } from '../../client/queue-queries.js'
import { ServiceState } from '../../client/service-state.js'
import { checkGroup, checkTopic } from '../../client/validators.js'
import type { ClientEvent } from '../../diagnostics.js'
import { ClientErrorCode, InvalidArgumentError, NotSupportedError, RouteError, quoted } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { compareMessageQueues } from '../../message/message-queue.js'
import type { LongLike } from '../../message/record.js'
import { toLong } from '../../message/record.js'
import { isDate, isMap } from '../../realm.js'
import { subscribeQueues } from '../../route/topic-route-data.js'
import { MAX_TIMER_MS } from '../../options.js'
import type { SendBackOptions } from '../member/group-member.js'
import { GroupMember } from '../member/group-member.js'
import { DeliveryHooks } from './delivery-hooks.js'
import type { ConsumerHealth } from '../member/health.js'
import { healthOf } from '../member/health.js'
import { ConsumerHooks } from '../member/hooks.js'
import { commit, committed, seek } from './offsets.js'
import type { LitePullConsumerConfig, LitePullConsumerOptions } from './options.js'
import { memberConfigOf, readLitePullConsumerOptions } from './options.js'
import { ChosenQueues } from './chosen-queues.js'
import type { TopicMessageQueueChangeListener } from './topic-watch.js'
import { TopicWatch } from './topic-watch.js'
import type { MessageSelector } from '../subscription/message-selector.js'
import type { MessagesOptions } from './message-loop.js'
import { MessageLoop } from './message-loop.js'
import { MessageStream } from './message-stream.js'
import { traceConsumed } from '../member/message-trace.js'
import { SUB_ALL, subscriptionTo } from '../subscription/subscription.js'
import { withValues } from '../member/typed-arrivals.js'
import type { Received } from '../config/deserializer.js'
import { timers } from '../../timers.js'
import { PausedQueues } from './paused-queues.js'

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
 * group. A running consumer keeps the process alive.
 *
 * @typeParam Value the result of the `deserializer` option
 */
export class LitePullConsumer<Value = unknown> {
  readonly #config: LitePullConsumerConfig
  readonly #registry: ClientRegistry
  readonly #lifecycle: ClientLifecycle
  readonly #queues = new ChosenQueues()
  readonly #paused = new PausedQueues()
  readonly #hooks = new ConsumerHooks((error, doing) => this.#lifecycle.status.report(error, doing))
  readonly #watch: TopicWatch
  /** Both are set at the start. */
  #member: GroupMember | undefined
  #stream: MessageStream | undefined
  #commits: NodeJS.Timeout | undefined

  /**
   * Validates the options. Does not connect.
   *
   * @param registry where client instances live; for tests
   * @throws ConfigError if an option is unknown or invalid
   */
  constructor(options: LitePullConsumerOptions<Value>, registry: ClientRegistry = clientRegistry) {
    this.#config = readLitePullConsumerOptions(options)
    this.#registry = registry
    this.#lifecycle = new ClientLifecycle('pull consumer', this.#config, {
      open: signal => this.#open(signal),
      prepare: () => this.#join(),
      close: signal => this.#close(signal)
    })
    this.#watch = new TopicWatch(topic => this.#queuesOf(this.#member!, topic), this.#lifecycle.status.report)
  }

  /** The lifecycle state, such as `RUNNING`. */
  get state(): ServiceState {
    return this.#lifecycle.state
  }

  /** The validated options, with defaults applied. */
  get options(): LitePullConsumerConfig {
    return this.#config
  }

  /** `ip@instanceName` once started. */
  get clientId(): string | undefined {
    return this.#member?.instance.clientId
  }

  /** Iterates over this client's events; see `PushConsumer#status()`. */
  status(options: { signal?: AbortSignal } = {}): AsyncIterableIterator<ClientEvent> {
    return this.#lifecycle.status.stream(options.signal)
  }

  /**
   * Checks the brokers and the lag; see `PushConsumer#health()`.
   *
   * @throws AbortedError if the signal fires
   */
  async health(options: { signal?: AbortSignal } = {}): Promise<ConsumerHealth> {
    return healthOf(this.#member, this.state, checkedSignal(options.signal))
  }

  /**
   * Subscribes to a topic, before or after `start()`. Its queues are distributed among the group's members, which must
   * have the same subscriptions. A second call for the same topic replaces the first.
   *
   * @param expression `*` or null for all messages, tags such as `TagA || TagB`, or a {@link MessageSelector}
   * @throws InvalidArgumentError if the topic or the expression is invalid
   * @throws ClientStateError after {@link assign}
   */
  subscribe(topic: string, expression: string | null | MessageSelector = SUB_ALL): void {
    this.#queues.subscribe(subscriptionTo(this.#config, topic, expression))
  }

  /** Ends the subscription to a topic. */
  unsubscribe(topic: string): void {
    this.#queues.forget(wrapNamespace(this.#config.namespace, topic))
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
    this.#queues.assign(assigned)
  }

  /**
   * Filters the messages of a topic whose queues you {@link assign}. Call it before `start()`.
   *
   * @param expression see {@link subscribe}
   * @throws InvalidArgumentError if the topic or the expression is invalid
   * @throws ClientStateError after `start()` or {@link subscribe}
   */
  setSubExpressionForAssign(topic: string, expression: string | null | MessageSelector): void {
    this.#lifecycle.checkFresh()
    this.#queues.filter(subscriptionTo(this.#config, topic, expression))
  }

  /**
   * Connects, joins the group and completes the first rebalance; see {@link assignment}. A consumer can be started
   * only once. A topic that does not exist yet is read when it appears.
   *
   * @throws ClientStateError if it was started before, or its client instance already has a consumer of this group
   * @throws ConfigError if there is no name server, or the group name is invalid
   * @throws RouteError if no name server responds
   * @throws BrokerError if a broker rejects a `MessageSelector`; AbortedError. The consumer is then shut down
   */
  async start(options: { signal?: AbortSignal } = {}): Promise<void> {
    await this.#lifecycle.start(options.signal)
    // The consumer is already running, so a messageQueueListener can seek and pause.
    try {
      await abortable('starting the pull consumer', this.#queues.rebalance(), options.signal)
    } catch (error) {
      await this.shutdown()
      throw error
    }
  }

  /**
   * Stops fetching, waits for loops to finish their messages for up to `awaitTerminationMillisWhenShutdown`, commits
   * the offsets and leaves the group. Loops end, and a pending `poll()` returns an empty array.
   *
   * Unacknowledged messages are reported to `onError` and redelivered to the group. Call `commit()` after the last
   * `poll()` to avoid that.
   *
   * The body of a `messages()` loop may await it; the shutdown then completes when the loop continues.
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
   * Acknowledges the previous batch and returns the next: up to `pullBatchSize` messages of one queue.
   *
   * @param timeoutMs how long to wait if there are none. @default the option `pollTimeoutMillis`
   * @returns an empty array if none arrive in time, or if the consumer shuts down
   * @throws ClientStateError if the consumer is not running
   * @throws InvalidArgumentError, AbortedError
   */
  async poll(
    timeoutMs = this.#config.pollTimeoutMillis,
    options: { signal?: AbortSignal } = {}
  ): Promise<Received<Value>[]> {
    const { stream } = this.#running()
    if (!(timeoutMs >= 0))
      throw new InvalidArgumentError(`the timeout must be 0 or more milliseconds, not ${quoted(timeoutMs)}`)
    const waitMs = Math.min(timeoutMs, MAX_TIMER_MS)
    // The messages were deserialized before they entered the stream.
    return (await stream.poll(this.#config.pullBatchSize, waitMs, checkedSignal(options.signal))) as Received<Value>[]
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
    return new MessageLoop(this.#running().stream, options) as AsyncIterableIterator<Received<Value>>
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
  asReadable({ signal }: { signal?: AbortSignal } = {}): Readable {
    return Readable.from(this.messages({ signal, autoAck: false }))
  }

  /**
   * Acknowledges a message, in any order. The offset of its queue advances once all earlier messages are acknowledged
   * too.
   *
   * @returns false if the message was already acknowledged, or came from another consumer
   * @throws ClientStateError if the consumer was never started
   */
  ack(message: MessageExt): boolean {
    if (this.#stream === undefined) throw this.#lifecycle.notRunning()
    return this.#stream.acknowledge(message)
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
    if (this.#member === undefined) throw this.#lifecycle.notRunning()
    if (this.#queues.areAssigned || !this.#member.clustering) {
      throw new NotSupportedError(
        'sendMessageBack() needs subscribe() with CLUSTERING; otherwise nobody reads the retry topic'
      )
    }
    await this.#member.sendMessageBack(message, delayLevel, options)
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
    const { allQueues } = this.#running().member.assignment
    const keys = new Set(this.#keysOf(queues))
    for (const mq of allQueues) {
      if (keys.has(mq.key)) this.#paused.pause(mq, withoutNamespace(this.#config.namespace, mq.topic))
    }
  }

  /** Resumes these queues. @throws as {@link pause} */
  resume(queues: Iterable<MessageQueue>): void {
    const { member, stream } = this.#running()
    this.#paused.resume(this.#allOnWire(queues), member.assignment.allQueues)
    stream.notify()
  }

  /**
   * Moves the read position in an assigned queue, and discards its prefetched messages. With `autoCommit: false` the
   * group's offset does not change.
   *
   * @param to an offset, or a Date for the first message stored at or after it
   * @throws InvalidArgumentError if the offset is outside the queue
   * @throws ClientStateError if the queue is not assigned to this member, or the consumer is not running
   */
  async seek(mq: MessageQueue, to: LongLike | Date): Promise<void> {
    const offset = isDate(to) ? await this.offsetForTimestamp(mq, to) : toLong('the offset', to)
    await seek(this.#running().member, this.#onWire(mq), (min, max) => {
      if (offset.gte(min) && offset.lte(max)) return offset
      throw new InvalidArgumentError(`offset ${offset} is not in ${mq.toString()}, which goes from ${min} to ${max}`)
    })
  }

  /** Seeks to the oldest message; see {@link seek}. */
  async seekToBegin(mq: MessageQueue): Promise<void> {
    await seek(this.#running().member, this.#onWire(mq), min => min)
  }

  /** Seeks to the end of the queue; see {@link seek}. */
  async seekToEnd(mq: MessageQueue): Promise<void> {
    await seek(this.#running().member, this.#onWire(mq), (_min, max) => max)
  }

  /** Returns the first offset of a queue that was stored at or after a time. @throws as {@link committed} */
  async offsetForTimestamp(mq: MessageQueue, time: Date | number): Promise<Long> {
    return searchOffset(this.#running().member.instance, this.#onWire(mq), time, undefined)
  }

  /**
   * Returns the group's committed offset in a queue, which is that of the next message to consume, or −1 if there is
   * none.
   *
   * @throws ClientStateError if the consumer is not running
   * @throws RouteError, BrokerError, ConnectionError, TimeoutError
   */
  async committed(mq: MessageQueue): Promise<Long> {
    return committed(this.#running().member, this.#onWire(mq))
  }

  /**
   * Commits acknowledged messages, the batch of the last `poll()`, and messages skipped by `seek()`. Queues of other
   * members are ignored.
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
    const member = this.#member
    // A shutdown waits for loops, which may commit their last message meanwhile.
    if (member === undefined || member.closed) throw this.#lifecycle.notRunning()
    const wanted = isOffsets(what)
      ? [...what].map(([mq, offset]) => [this.#onWire(mq).key, toLong('the offset', offset).toNumber()] as const)
      : what && this.#keysOf(what).map(key => [key, undefined] as const)
    const named = wanted && new Map<string, number | undefined>(wanted)
    if (!isOffsets(what)) this.#stream!.acknowledgePolled(({ messageQueue }) => named?.has(messageQueue.key) ?? true)
    await commit(member, named, persist)
  }

  /** Fetches the readable queues of a topic from a name server. @throws RouteError if there are none */
  async fetchMessageQueues(topic: string): Promise<MessageQueue[]> {
    checkTopic(topic)
    const queues = await this.#queuesOf(this.#running().member, topic)
    if (queues.length > 0) return queues
    throw new RouteError(`topic ${topic} has no readable queues, or the name servers do not know it yet`, {
      clientErrorCode: ClientErrorCode.NOT_FOUND_TOPIC_EXCEPTION
    })
  }

  /**
   * Calls a listener when the queues of a topic change, for applications that {@link assign} them. A topic has one
   * listener, and is checked every `topicMetadataCheckIntervalMillis`. It can be called before or after `start()`.
   *
   * @throws InvalidArgumentError if the topic or the listener is invalid
   */
  async registerTopicMessageQueueChangeListener(
    topic: string,
    listener: TopicMessageQueueChangeListener
  ): Promise<void> {
    checkTopic(topic)
    if (typeof listener !== 'function')
      throw new InvalidArgumentError(`the listener must be a function, not ${quoted(listener)}`)
    await this.#watch.register(topic, listener)
  }

  async #open(signal: AbortSignal | undefined): Promise<void> {
    const { consumerGroup, messageModel, autoCommit, autoCommitIntervalMillis, persistConsumerOffsetInterval } =
      this.#config
    checkGroup('consumerGroup', consumerGroup, 'DEFAULT_CONSUMER')
    const instance = this.#registry.getOrCreate(this.#config, messageModel === MessageModel.CLUSTERING)
    const member = await GroupMember.create(instance, memberConfigOf(this.#config), this.#lifecycle.status, {
      consumeType: 'CONSUME_ACTIVELY',
      orderly: false,
      explicitCommit: !autoCommit,
      hooks: this.#hooks,
      createArrivals: owner => withValues((this.#stream = this.#createStream(owner)), owner, this.#config)
    })
    const inner = member.inner()
    const doRebalance = (): Promise<boolean> => this.#queues.rebalance()
    const registered = instance.registerConsumer(consumerGroup, { ...inner, doRebalance })
    await this.#lifecycle.enter(instance, { consumerGroup }, registered, signal)
    // The client instance's first write is after ten seconds, and a crash before it would redeliver the uncommitted
    // messages.
    if (autoCommit) {
      const everyMs = Math.min(autoCommitIntervalMillis, persistConsumerOffsetInterval)
      this.#commits = timers.setInterval(() => inner.persistConsumerOffset(), everyMs).unref()
    }
    this.#member = member
    await traceConsumed(this.#hooks, this.#config, member)
  }

  #createStream({ offsets, retryTopic, report }: GroupMember): MessageStream {
    const { autoCommit, pullThresholdForAll, consumeMaxSpan, consumerGroup, namespace } = this.#config
    return new MessageStream({
      maxMessages: pullThresholdForAll,
      maxSpan: consumeMaxSpan,
      paused: this.#paused,
      retryTopic,
      consumed: autoCommit ? ({ messageQueue }, offset) => offsets.update(messageQueue, offset, true) : undefined,
      deliveryHooks: new DeliveryHooks(this.#hooks, consumerGroup, namespace),
      report
    })
  }

  async #join(): Promise<void> {
    await this.#queues.begin(this.#member!)
    await this.#watch.begin(this.#config.topicMetadataCheckIntervalMillis)
  }

  async #close(signal: AbortSignal | undefined): Promise<void> {
    timers.clearInterval(this.#commits)
    this.#watch.end()
    await this.#member!.leave(signal)
  }

  async #queuesOf({ instance }: GroupMember, topic: string): Promise<MessageQueue[]> {
    const wireTopic = wrapNamespace(this.#config.namespace, topic)
    const route = await instance.nameServerApi.getTopicRoute(wireTopic, instance.waitOptions())
    return route === undefined ? [] : subscribeQueues(topic, route).sort(compareMessageQueues)
  }

  /** @throws ClientStateError if the consumer is not running */
  #running(): { readonly member: GroupMember; readonly stream: MessageStream } {
    if (this.state !== ServiceState.RUNNING) throw this.#lifecycle.notRunning()
    return { member: this.#member!, stream: this.#stream! }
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
