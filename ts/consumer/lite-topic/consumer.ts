import { signalIn } from '../../call-options.js'
import type { ClientRegistry } from '../../client/client-registry.js'
import { clientRegistry } from '../../client/client-registry.js'
import { withoutNamespace } from '../../client/namespace.js'
import { ServiceState } from '../../client/service-state.js'
import { ConfigError } from '../../errors.js'
import { checkLiteTopic } from '../../message/lite-topic.js'
import type { MessageExt } from '../../message/message-ext.js'
import { deadLetterTopicOf } from '../../message/topics.js'
import type { AnyTopic, ByTopic, TopicMessage } from '../../message/typed-topic.js'
import { custom, readOptions } from '../../options.js'
import { checkWholeConsumer } from '../config/call-arguments.js'
import type { Received } from '../config/deserializer.js'
import { withPushDefaults } from '../config/options.js'
import { CallGate, definePaused } from '../listener/call-gate.js'
import { checkHandler } from '../listener/signature.js'
import { GroupConsumer } from '../member/group-consumer.js'
import type { ConsumerKind } from '../member/group-member.js'
import type { ConsumerHealth } from '../member/health.js'
import type { ConsumeMessageHook } from '../member/hooks.js'
import { Membership } from '../member/membership.js'
import { SUB_ALL, buildSubscriptionData } from '../subscription/subscription.js'
import type { LiteTopicContext, LiteTopicListener } from './context.js'
import { liteHealthOf } from './health.js'
import type { LiteTopicConsumerConfig, LiteTopicConsumerOptions } from './options.js'
import { readLiteTopicConsumerOptions } from './options.js'
import { LiteSink } from './sink.js'
import type { LiteSources } from './sources.js'
import type { LiteTopicStart } from './start.js'
import { checkStart } from './start.js'
import type { Change } from './subscription-sync.js'
import { DefinedTopics } from '../subscription/defined-topics.js'

/** Options of `LiteTopicConsumer#subscribe()`. */
export interface LiteSubscribeOptions {
  /** Moves the whole group to this position in these lite topics. @default where the group is, or else the first message */
  readonly from?: LiteTopicStart | undefined
}

const SUBSCRIBE_OPTIONS = { from: custom<LiteTopicStart | undefined>(undefined, (_key, given) => checkStart(given)) }

/**
 * Consumes lite topics of one parent: the messages of each in order, and different lite topics concurrently. Each member of the group has
 * its own subscriptions, which it can change at any time. A member of a wildcard group gets all lite topics without subscribing.
 *
 * ```ts
 * await using consumer = new LiteTopicConsumer({ namesrvAddr: '127.0.0.1:9876', consumerGroup: 'agents', topic: 'Tasks' })
 * consumer.eachMessage(async message => console.log(message.liteTopic, message.body.toString()))
 * await consumer.start()
 * await consumer.subscribe(['task-1', 'task-2'])
 * ```
 *
 * Delivery is at least once. A running consumer keeps the process alive.
 *
 * @typeParam Value the result of the `deserializer` option
 * @typeParam Topic the option `topic`, if that is a definition
 */
// oxlint-disable-next-line typescript/no-unsafe-declaration-merging -- `definePaused()` implements the interface
export class LiteTopicConsumer<
  Value = unknown,
  Topic extends AnyTopic = AnyTopic
> extends GroupConsumer<LiteTopicConsumerConfig> {
  readonly #membership: Membership<LiteTopicConsumerConfig>
  readonly #definitions = new DefinedTopics()
  readonly #names = new Set<string>()
  readonly #early: Change[] = []
  #listener: LiteTopicListener | undefined
  /** Exists once the consumer starts. */
  #sources: LiteSources | undefined
  readonly #gate = new CallGate()

  static {
    definePaused(this.prototype, consumer => consumer.#gate)
  }

  /**
   * Validates the options. Does not connect.
   *
   * @param registry where client instances live; for tests
   * @throws ConfigError if an option is unknown or invalid; InvalidArgumentError if the topic is invalid
   */
  constructor(
    options: LiteTopicConsumerOptions<Value, string | ByTopic<Topic, string, Topic>>,
    registry: ClientRegistry = clientRegistry
  ) {
    const config = readLiteTopicConsumerOptions(options)
    const membership = new Membership('consumer of lite topics', config, registry, {
      config: () => withPushDefaults({ ...config, consumeMode: 'POP' }),
      kind: () => this.#kind(),
      join: member => {
        member.subscriptions.current.set(config.topic, buildSubscriptionData(config.topic, SUB_ALL, Date.now()))
        return this.#sources!.receiver.start()
      },
      reset: () => (this.#sources = undefined),
      inner: {
        // A heartbeat would create an ordinary group on a broker that does not have this one yet.
        consumerData: () => undefined,
        updateTopicRoute: () => this.#sources?.receiver.update(),
        liteTopicLost: name => this.#sources?.lost(name)
      }
    })
    super(membership)
    this.#membership = membership
    this.#definitions.set(options.topic, config.namespace)
  }

  /** The lite topics that this member subscribes to. */
  get liteTopics(): string[] {
    return [...this.#names]
  }

  /** The topic that holds this group's dead letters. */
  get deadLetterTopic(): string {
    return deadLetterTopicOf(withoutNamespace(this.options.namespace, this.options.consumerGroup))
  }

  /**
   * Sets the listener. When it throws, the message's lite topic waits for the retry. After the last attempt the message becomes a dead letter.
   *
   * @throws ClientStateError after `start()`; InvalidArgumentError if it is not a function
   * @throws ConfigError if the consumer has another listener
   */
  eachMessage(
    listener: (
      message: ByTopic<Topic, Received<Value>, TopicMessage<Topic>>,
      context: Required<LiteTopicContext>
    ) => unknown
  ): void {
    this.#membership.checkFirstListener(this.#listener, listener)
    checkHandler('the listener', listener)
    // Messages get their values before the call.
    this.#listener = listener as LiteTopicListener
  }

  /**
   * Subscribes to lite topics, before or after `start()`. They need not exist yet. In an exclusive group it takes them from other
   * members. It resolves when all reachable brokers have the subscription. The other brokers get it when they are back.
   *
   * @throws InvalidArgumentError if a name or `from` is invalid; ClientStateError after the shutdown
   * @throws BrokerError if a broker refuses, for example above the group's quota. Before the start, `start()` throws this
   */
  async subscribe(names: string | Iterable<string>, options: LiteSubscribeOptions = {}): Promise<void> {
    const { from } = readOptions('subscribe()', SUBSCRIBE_OPTIONS, options)
    const all = this.#checked(names)
    const added = all.filter(name => !this.#names.has(name))
    for (const name of added) this.#names.add(name)
    try {
      await this.#change({ action: 'PARTIAL_ADD', names: all, from })
    } catch (error) {
      // Otherwise the broker would also refuse each periodic update, which lists all subscriptions.
      for (const name of added) this.#names.delete(name)
      this.#sources?.receiver.resume()
      throw error
    }
  }

  /**
   * Unsubscribes from lite topics. A listener call in progress finishes, and the group keeps its offsets.
   *
   * @throws as {@link subscribe}
   */
  async unsubscribe(names: string | Iterable<string>): Promise<void> {
    const all = this.#checked(names)
    await this.#change({ action: 'PARTIAL_REMOVE', names: all.filter(name => this.#names.delete(name)) })
  }

  /**
   * Starts no further listener call until {@link resume}, and stops fetching. Running calls go on. The member keeps its
   * subscriptions, and hands its waiting messages back, which uses no attempt.
   *
   * It can be called in any state, so a consumer can start paused.
   *
   * @param _none there are no parameters. This type lets a subclass have a `pause()` with its own
   */
  pause(..._none: never[]): void {
    checkWholeConsumer('pause()', _none)
    this.#gate.pause()
  }

  /** Ends {@link pause}. @param _none see there */
  resume(..._none: never[]): void {
    checkWholeConsumer('resume()', _none)
    this.#gate.resume()
  }

  /** Adds a hook that is called before and after each listener call. */
  registerConsumeMessageHook(hook: ConsumeMessageHook): void {
    this.#membership.hooks.addConsumeMessageHook(hook)
  }

  /** Reports which brokers respond, and the lag of the whole group. `queues` is empty. @throws AbortedError if the signal fires */
  override async health(options: { signal?: AbortSignal } = {}): Promise<ConsumerHealth> {
    if (this.state !== ServiceState.RUNNING) return super.health(options)
    return liteHealthOf(this.#sources!, signalIn('health()', options))
  }

  #checked(names: string | Iterable<string>): string[] {
    if (this.state === ServiceState.SHUTDOWN_ALREADY) throw this.#membership.lifecycle.notRunning()
    const isList = typeof names === 'object' && names !== null && Symbol.iterator in names
    return [...new Set(isList ? names : [names])].map(checkLiteTopic)
  }

  async #change(change: Change): Promise<void> {
    if (change.names.length === 0) return
    if (this.state !== ServiceState.RUNNING) this.#early.push(change)
    await this.#sources?.change(change)
  }

  /** What each start sends first. A subscription that made an earlier start fail may have been removed since. */
  #earlyChanges(): Change[] {
    return this.#early.flatMap(change => {
      const names = change.names.filter(name => change.action !== 'PARTIAL_ADD' || this.#names.has(name))
      return names.length === 0 ? [] : { ...change, names }
    })
  }

  #kind(): ConsumerKind {
    const { config, hooks } = this.#membership
    const listener = this.#listener
    if (listener === undefined) throw new ConfigError('the consumer has no listener; call eachMessage() before start()')
    const dispatch = ([message]: readonly MessageExt[], context: unknown): unknown =>
      listener(message!, context as LiteTopicContext)
    const setup = {
      listeners: { dispatch },
      ordering: 'key',
      config: withPushDefaults(config),
      hooks,
      gate: this.#gate
    } as const
    const reading = { ...config, schemas: this.#definitions }
    return {
      consumeType: 'CONSUME_POP',
      orderly: false,
      createArrivals: member => {
        const sink = new LiteSink(member, setup, reading, { names: this.#names, early: this.#earlyChanges() })
        this.#sources = sink.receiver.sources
        return sink.service
      },
      createPopping: () => this.#sources!.receiver
    }
  }
}

// Declared in an interface, which lets a subclass have a field or an accessor of this name.
// oxlint-disable-next-line typescript/no-unsafe-declaration-merging -- `definePaused()` implements it
export interface LiteTopicConsumer {
  /** Whether `pause()` was called, and `resume()` has not been since. */
  readonly paused: boolean
}
