import type Long from 'long'
import type { RocketMQError } from '../errors.js'
import { AbortedError, InvalidArgumentError, asRocketMQError, quoted, toError } from '../errors.js'
import type { ClientEvent } from '../diagnostics.js'
import { readOptions } from '../options.js'
import { abortable } from '../client/abortable.js'
import type { ClientInstance } from '../client/client-instance.js'
import { ClientLifecycle } from '../client/client-lifecycle.js'
import type { ClientRegistry } from '../client/client-registry.js'
import { clientRegistry } from '../client/client-registry.js'
import { checkQueue, maxOffset, minOffset, searchOffset } from '../client/queue-queries.js'
import { ServiceState } from '../client/service-state.js'
import { checkGroup } from '../client/validators.js'
import type { Message } from '../message/message.js'
import type { MessageExt } from '../message/message-ext.js'
import type { MessageQueue } from '../message/message-queue.js'
import type { MessageBody } from '../message/serializer.js'
import type { AsyncTraceDispatcher } from '../trace/async-trace-dispatcher.js'
import { BackPressure } from './send/back-pressure.js'
import type { CheckForbiddenHook, SendMessageHook } from './hooks.js'
import { ProducerHooks, hookOwner } from './hooks.js'
import {
  EndTransactionTraceHook,
  SendMessageTraceHook,
  producerTraceDispatcher,
  traceProducerOptions
} from './message-trace.js'
import type { ProducerConfig, ProducerOptions } from './options.js'
import { PRODUCER_OPTIONS, checkProducerConfig } from './options.js'
import { startFaultStrategy } from './send/fault-tolerance.js'
import { wrongTopic } from './send/choose-queue.js'
import type { ResultListener } from './callback.js'
import { Callback } from './callback.js'
import type { Sender } from './send/pending-send.js'
import { PublishTable } from './publish-table.js'
import { recallMessage } from './recall.js'
import type { RequestCallback, SendTo } from './request/request.js'
import { PendingRequests } from './request/request.js'
import type { SendArguments } from './send/arguments.js'
import { hasCallback, readLimits, readSendArguments } from './send/arguments.js'
import type { MessageList, Sendable } from './send/content.js'
import { checkedMessages, isList, toMessage } from './send/content.js'
import { sendByKey } from './batch/keyed-batch.js'
import type { SendBatchOptions } from './batch/send-batch.js'
import { sendInParts } from './batch/send-batch.js'
import { SendOrder } from './send/order.js'
import { Sending } from './send/sending.js'
import { createTopic, fetchPublishQueues } from './topics.js'
import type { QueueSelector, SendCallback, SendOptions, SendResult } from './types.js'
import type { WritableOptions } from './writable.js'
import { WaitingSends } from './send/waiting.js'
import { MessageWritable } from './writable.js'
import { BrokerVersions } from './send/broker-versions.js'

const NO_ARGUMENTS: SendArguments = {}

/**
 * Sends messages (`client/producer/DefaultMQProducer.java`).
 *
 * ```ts
 * await using producer = new Producer({ namesrvAddr: '127.0.0.1:9876', producerGroup: 'orders' })
 * await producer.start()
 * const result = await producer.send({ topic: 'TopicTest', body: 'hello', tags: 'TagA' })
 * ```
 *
 * @typeParam Body what messages are made from: text or bytes, or what the option `serializer` takes
 */
export class Producer<Body = MessageBody> {
  readonly #config: ProducerConfig
  /** The options as they were given. */
  readonly #given: ProducerOptions<Body>
  readonly #registry: ClientRegistry
  readonly #life: ClientLifecycle
  readonly #hooks = new ProducerHooks()
  #sending: Sending<Body> | undefined
  #trace: Promise<AsyncTraceDispatcher | undefined> | undefined
  readonly #backPressure: BackPressure
  readonly #requests = new PendingRequests()

  /**
   * Checks the options; connects to nothing.
   *
   * @param registry where client instances live; for tests
   * @throws ConfigError for an option that is unknown or wrong
   */
  constructor(options: ProducerOptions<Body>, registry: ClientRegistry = clientRegistry) {
    this.#config = checkProducerConfig(readOptions('Producer', PRODUCER_OPTIONS, options))
    this.#given = { ...options }
    this.#registry = registry
    this.#life = new ClientLifecycle('producer', this.#config, {
      open: signal => this.#open(signal),
      prepare: () => this.#prepare(),
      close: signal => this.#close(signal)
    })
    this.#backPressure = new BackPressure(this.#config)
  }

  /** The state of the producer, such as `RUNNING`. */
  get state(): ServiceState {
    return this.#life.state
  }

  /** The checked options. */
  get options(): ProducerConfig {
    return this.#config
  }

  /** Whether the limits are reached, so that the next send waits or fails; see `backPressureForAsyncSendNum`. */
  get writableNeedDrain(): boolean {
    return this.#backPressure.full
  }

  /** `ip@instanceName` once started. */
  get clientId(): string | undefined {
    return this.#sending?.context.instance.clientId
  }

  /**
   * Gives the events of this client from now on: connections, routes, name servers, failures in the background.
   *
   * You can call it before `start()`, and several times. The loop ends when you leave it, when the signal fires, and
   * with the producer. A loop that is slow misses the oldest events and gets their number.
   *
   * ```ts
   * for await (const event of producer.status()) if (event.type === 'disconnect') console.log(event.address, event.reason)
   * ```
   */
  status(options: { signal?: AbortSignal } = {}): AsyncIterableIterator<ClientEvent> {
    return this.#life.status.stream(options.signal)
  }

  /**
   * Starts the producer (`impl/producer/DefaultMQProducerImpl.java#start`). It connects to name servers and brokers
   * when it first needs them. A producer starts once: make a new one after a failure or after `shutdown()`.
   *
   * @param options if the signal fires, the start fails and the producer is shut down
   * @throws ClientStateError if it was started before, or another producer of its client instance has the same group
   * @throws ConfigError if the name of the group is not valid
   * @throws RouteError if no name server is known
   * @throws AbortedError if the signal fires first
   */
  start(options: { signal?: AbortSignal } = {}): Promise<void> {
    return this.#life.start(options.signal)
  }

  /**
   * Waits for the sends that are on their way, then closes the connections that no other client uses. New sends fail at
   * once. If the producer is still starting, it ends the start first. Further calls do nothing.
   *
   * @param options if the signal fires, it waits no longer: sends that are on their way fail
   */
  shutdown(options: { signal?: AbortSignal } = {}): Promise<void> {
    return this.#life.shutdown(options.signal)
  }

  /** The same as {@link shutdown}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.shutdown()
  }

  /**
   * Sends a message, or a list of messages as one batch. They go to the next queue in turn, to a given queue, or to the
   * queue that a selector chooses.
   *
   * Without a callback it returns a promise, and tries a failed send again on other brokers, unless you chose the
   * queue. With a callback as the last argument it returns nothing, and tries again only if the connection failed, as
   * Java's asynchronous sends do. While no broker is there, a send waits for one as long as it has time.
   *
   * A single function after the message is a callback, unless its source clearly picks a queue. That form of a selector
   * is deprecated: pass its argument, `undefined` if it needs none.
   *
   * First attempts leave for a queue in the order of the calls, whether you await them or not. Retries come later, and
   * a broker with several threads for sends, as Apache's has by default, may store messages that travel together in
   * another order. Await each send where the order matters.
   *
   * @throws InvalidArgumentError if the message is not valid
   * @throws RouteError if the topic cannot be found
   * @throws SendError if all attempts failed
   * @throws NotSupportedError if the message has a timer and the broker is older than 5.0
   * @throws BusyError if the limits are reached (see `backPressureForAsyncSendNum`)
   * @throws TimeoutError, AbortedError, ClientStateError
   */
  // Forms with a callback come first, so that its parameters get their types.
  send(message: Sendable<Body> | MessageList<Body>, callback: SendCallback): void
  send(message: Sendable<Body> | MessageList<Body>, mq: MessageQueue, callback: SendCallback): void
  send(
    message: Sendable<Body> | MessageList<Body>,
    mq: MessageQueue,
    limits: SendOptions | number,
    callback: SendCallback
  ): void
  send(message: Sendable<Body>, selector: QueueSelector<undefined>, callback: SendCallback): void
  send<A>(message: Sendable<Body>, selector: QueueSelector<A>, arg: A, callback: SendCallback): void
  send<A>(
    message: Sendable<Body>,
    selector: QueueSelector<A>,
    arg: A,
    limits: SendOptions | number,
    callback: SendCallback
  ): void
  send(message: Sendable<Body> | MessageList<Body>, limits?: SendOptions | number): Promise<SendResult>
  send(
    message: Sendable<Body> | MessageList<Body>,
    mq: MessageQueue,
    limits?: SendOptions | number
  ): Promise<SendResult>
  /** @deprecated A lone function may be taken for a callback. Write `send(message, selector, undefined)`. */
  send(message: Sendable<Body>, selector: QueueSelector<undefined>): Promise<SendResult>
  send<A>(
    message: Sendable<Body>,
    selector: QueueSelector<A>,
    arg: A,
    limits?: SendOptions | number
  ): Promise<SendResult>
  send(message: Sendable<Body> | MessageList<Body>, limits: SendOptions | number, callback: SendCallback): void
  send(message: Sendable<Body> | MessageList<Body>, ...args: unknown[]): Promise<SendResult> | undefined {
    const read: SendArguments = args.length > 0 ? {} : NO_ARGUMENTS
    try {
      let count = args.length
      if (hasCallback(args)) read.callback = new Callback(args[--count] as SendCallback)
      if (count > 0) readSendArguments(args, count, read)
      return this.#running().send(message, read)
    } catch (thrown) {
      const error = asRocketMQError(thrown)
      const { callback } = read
      if (callback === undefined) return Promise.reject(error)
      void Promise.resolve().then(() => callback.tell(error, undefined))
      return undefined
    }
  }

  /**
   * Sends any number of messages of one topic, in batches of at most `maxBytes`, one after the other. A message that
   * fits into no batch goes alone. Messages with an `orderingKey` go to the queue of their key.
   *
   * @returns a result for each message, in their order
   * @throws InvalidArgumentError before it sends anything, if a message is not valid or the messages do not fit
   *   together
   * @throws PartialBatchError if a request fails after some messages were stored
   * @throws else the errors of {@link send}
   */
  async sendBatch(messages: Iterable<Sendable<Body>>, options: SendBatchOptions = {}): Promise<SendResult[]> {
    const sending = this.#running()
    if (typeof options !== 'object' || options === null) {
      throw new InvalidArgumentError(`the options of sendBatch must be an object, not ${quoted(options)}`)
    }
    const { messageQueue, maxBytes = this.#config.maxMessageSize, ...limits } = options
    const read: SendArguments = {}
    readLimits(limits, read)
    if (messageQueue !== undefined) read.mq = checkQueue(messageQueue)
    if (!Number.isSafeInteger(maxBytes) || maxBytes < 1 || maxBytes > this.#config.maxMessageSize) {
      throw new InvalidArgumentError(
        `maxBytes must be a whole number from 1 to maxMessageSize (${this.#config.maxMessageSize}), not ${quoted(maxBytes)}`
      )
    }
    if (typeof messages !== 'object' || messages === null || !(Symbol.iterator in messages)) {
      throw new InvalidArgumentError('sendBatch takes a list, or another iterable, of messages')
    }
    const list = checkedMessages([...messages], this.#config)
    const send = (part: readonly Message[], mq: MessageQueue | undefined): Promise<SendResult[]> =>
      sendInParts(part, maxBytes, async each => (await sending.send(each, mq === undefined ? read : { ...read, mq }))!)
    if (read.mq !== undefined || !list.some(message => message.orderingKey !== undefined)) return send(list, undefined)
    const { table } = sending.context
    const { topic } = list[0]!
    const { messageQueues } = table.get(topic) ?? (await table.find(topic))
    return sendByKey(list, messageQueues, send)
  }

  /**
   * Sends a message and does not ask for an answer: nobody learns whether a broker stored it, and the producer does not
   * try again. The promise resolves when the connection has the message.
   *
   * @throws the errors of {@link send} that are found before anything is sent
   */
  sendOneway(message: Sendable<Body>): Promise<void>
  sendOneway(message: Sendable<Body>, mq: MessageQueue): Promise<void>
  sendOneway(message: Sendable<Body>, selector: QueueSelector<undefined>): Promise<void>
  sendOneway<A>(message: Sendable<Body>, selector: QueueSelector<A>, arg: A): Promise<void>
  sendOneway(message: Sendable<Body>, ...given: unknown[]): Promise<unknown> {
    try {
      const args: SendArguments = given.length > 0 ? {} : NO_ARGUMENTS
      if (given.length > 0) readSendArguments(given, given.length, args)
      if (isList(message)) throw new InvalidArgumentError('a oneway send takes one message, not a list of them')
      return this.#running().sendOneway(message, args)
    } catch (error) {
      return Promise.reject(asRocketMQError(error))
    }
  }

  /** Adds a hook around the attempts to send; see {@link SendMessageHook}. */
  registerSendMessageHook(hook: SendMessageHook): void {
    this.#hooks.addSendMessageHook(hook)
  }

  /** Adds a hook that may forbid a send; see {@link CheckForbiddenHook}. */
  registerCheckForbiddenHook(hook: CheckForbiddenHook): void {
    this.#hooks.addCheckForbiddenHook(hook)
  }

  /**
   * Sends a request and waits for the reply. A consumer makes the reply with {@link createReplyMessage}, and any
   * producer sends it. The arguments are those of {@link send}. `timeoutMs` is the time for the send and the reply
   * together.
   *
   * Without a callback it returns a promise. With a callback as the last argument it returns nothing.
   *
   * @throws TimeoutError if no reply came in time (`clientErrorCode` 10006), or no broker had the request by then
   *   (10002)
   * @throws ClientStateError if the producer is shut down meanwhile
   * @throws AbortedError, and the errors of {@link send}
   */
  request(message: Sendable<Body>, limits?: SendOptions | number): Promise<MessageExt>
  request(message: Sendable<Body>, mq: MessageQueue, limits?: SendOptions | number): Promise<MessageExt>
  request<A>(
    message: Sendable<Body>,
    selector: QueueSelector<A>,
    arg: A,
    limits?: SendOptions | number
  ): Promise<MessageExt>
  request(message: Sendable<Body>, callback: RequestCallback): void
  /** @deprecated A lone function may be taken for a callback. Write `request(message, selector, undefined)`. */
  request(message: Sendable<Body>, selector: QueueSelector<undefined>): Promise<MessageExt>
  request(message: Sendable<Body>, selector: QueueSelector<undefined>, callback: RequestCallback): void
  request(message: Sendable<Body>, limits: SendOptions | number, callback: RequestCallback): void
  request(message: Sendable<Body>, mq: MessageQueue, callback: RequestCallback): void
  request(message: Sendable<Body>, mq: MessageQueue, limits: SendOptions | number, callback: RequestCallback): void
  request<A>(message: Sendable<Body>, selector: QueueSelector<A>, arg: A, callback: RequestCallback): void
  request<A>(
    message: Sendable<Body>,
    selector: QueueSelector<A>,
    arg: A,
    limits: SendOptions | number,
    callback: RequestCallback
  ): void
  request(message: Sendable<Body>, ...args: unknown[]): Promise<MessageExt> | undefined {
    if (hasCallback(args)) {
      this.#request(message, args.slice(0, -1), new Callback(args.at(-1) as RequestCallback))
      return undefined
    }
    return new Promise((resolve, reject) => {
      const tell = (error: RocketMQError | undefined, reply: MessageExt | undefined): void =>
        reply === undefined ? reject(error!) : resolve(reply)
      this.#request(message, args, { tell })
    })
  }

  /**
   * Takes a delayed message back, so that the broker does not deliver it.
   *
   * @param recallHandle the `recallHandle` in its `SendResult`
   * @returns the unique id of the message
   * @throws InvalidArgumentError if the handle is malformed
   * @throws BrokerError if the broker allows no recalls (code 16, setting `recallMessageEnable`), or if it is too late
   *   (604)
   * @throws NotSupportedError if the broker does not know recalls
   */
  async recallMessage(topic: string, recallHandle: string, options: SendOptions = {}): Promise<string> {
    const limits: Pick<SendArguments, 'timeoutMs' | 'signal'> = {}
    readLimits(options, limits)
    const { timeoutMs = this.#config.sendMsgTimeout, signal } = limits
    return recallMessage(this.#running().context, topic, recallHandle, { timeoutMs, signal })
  }

  /**
   * A Writable in object mode that sends what is written to it: messages, and with a `topic` bodies alone. For `pipeline()`:
   *
   * ```ts
   * await pipeline(lines, producer.asWritable({ topic: 'Lines' }))
   * ```
   *
   * @throws ConfigError for an option that is unknown or wrong
   */
  asWritable(options: WritableOptions = {}): MessageWritable<Body> {
    return new MessageWritable<Body>(message => this.send(message), this.#config.serializer, options)
  }

  /**
   * Asks a name server for the queues of a topic that can be written to.
   *
   * @throws RouteError if there are none
   */
  async fetchPublishMessageQueues(topic: string, options: { signal?: AbortSignal } = {}): Promise<MessageQueue[]> {
    return fetchPublishQueues(this.#running().context, topic, options.signal)
  }

  /**
   * Creates a topic on every broker that has the topic `key` (`impl/MQAdminImpl.java#createTopic`). By default all
   * brokers have `TBW102`.
   *
   * @param queueNum how many queues each broker makes, for reading and for writing
   * @throws RouteError if no broker has `key`
   * @throws BrokerError or another error of the last broker, if no broker created the topic
   */
  async createTopic(
    key: string,
    newTopic: string,
    queueNum: number,
    options: { topicSysFlag?: number; signal?: AbortSignal } = {}
  ): Promise<void> {
    await createTopic(this.#running().context, key, newTopic, queueNum, options)
  }

  /** Tells the first offset of a queue that was stored at or after a time. */
  async searchOffset(mq: MessageQueue, time: Date | number, options: { signal?: AbortSignal } = {}): Promise<Long> {
    const { instance, table } = this.#running().context
    return searchOffset(instance, table.wireQueue(checkQueue(mq)), time, options.signal)
  }

  /** Tells the offset that the next message of a queue will get. */
  async maxOffset(mq: MessageQueue, options: { signal?: AbortSignal } = {}): Promise<Long> {
    const { instance, table } = this.#running().context
    return maxOffset(instance, table.wireQueue(checkQueue(mq)), options.signal)
  }

  /** Tells the offset of the oldest message that a queue still has. */
  async minOffset(mq: MessageQueue, options: { signal?: AbortSignal } = {}): Promise<Long> {
    const { instance, table } = this.#running().context
    return minOffset(instance, table.wireQueue(checkQueue(mq)), options.signal)
  }

  /** What is told of its sends. */
  protected get hooks(): ProducerHooks {
    return this.#hooks
  }

  /** Called when it is known to its client instance, before any broker hears of it. */
  protected onStart(_context: Sender): void {}

  /** Called at the end, when no send is under way any more and connections are still there. */
  protected async onEnd(_context: Sender, _signal: AbortSignal | undefined): Promise<void> {}

  async #open(signal: AbortSignal | undefined): Promise<void> {
    const { producerGroup } = this.#config
    checkGroup('producerGroup', producerGroup, 'DEFAULT_PRODUCER')
    const instance = this.#registry.getOrCreate(this.#config, true)
    const table = new PublishTable(instance, this.#config, this.#life.status)
    await this.#life.enter(instance, { producerGroup }, instance.registerProducer(producerGroup, table), signal)
    const context: Sender = {
      instance,
      config: this.#config,
      table,
      faults: startFaultStrategy(this.#config, instance, table),
      versions: new BrokerVersions(instance, producerGroup),
      order: new SendOrder(),
      waiting: new WaitingSends(),
      hooks: this.#hooks,
      hookOwner: hookOwner(this.#config, instance),
      sendEnded: send => this.#sending!.ended(send)
    }
    this.#sending = new Sending(context, this.#backPressure)
    this.onStart(context)
  }

  async #prepare(): Promise<void> {
    const { instance, table } = this.#sending!.context
    if (this.#config.enableTrace) this.#trace = this.#startTrace(instance)
    await this.#trace
    await this.#findTopics(instance, table)
    void instance.sendHeartbeatToAllBrokers()
  }

  #running(): Sending<Body> {
    if (this.#life.state !== ServiceState.RUNNING) throw this.#life.notRunning()
    return this.#sending!
  }

  #request(given: Sendable<Body>, args: readonly unknown[], callback: ResultListener<MessageExt>): void {
    try {
      const read: SendArguments = {}
      readSendArguments(args, args.length, read)
      const { context } = this.#running()
      const message = toMessage(given, this.#config.serializer)
      const { timeoutMs = this.#config.sendMsgTimeout, signal, mq } = read
      if (mq !== undefined && mq.topic !== message.topic) throw wrongTopic(mq, message.topic)
      if (signal?.aborted === true) throw new AbortedError(`the request to topic ${message.topic}`, signal)
      this.#requests.start(context, this.#sendTo, message, { ...read, timeoutMs }, callback)
    } catch (error) {
      void Promise.resolve().then(() => callback.tell(asRocketMQError(error), undefined))
    }
  }

  readonly #sendTo: SendTo = (message, { mq, selector, arg }, limits, callback) => {
    if (mq !== undefined) this.send(message, mq, limits, callback)
    else if (selector !== undefined) this.send(message, selector, arg, limits, callback)
    else this.send(message, limits, callback)
  }

  /** `impl/producer/DefaultMQProducerImpl.java#initTopicRoute`: what is not there yet is found by the first send. */
  async #findTopics(instance: ClientInstance, table: PublishTable): Promise<void> {
    const { topics } = this.#config
    await Promise.all(
      topics.map(topic =>
        table.find(topic).catch((error: unknown) => instance.report(toError(error), `the route of topic ${topic}`))
      )
    )
  }

  /** Tracing never keeps a producer from its work: what fails here is reported (`DefaultMQProducer.java#start`). */
  async #startTrace(instance: ClientInstance): Promise<AsyncTraceDispatcher | undefined> {
    try {
      const options = traceProducerOptions(this.#given, instance.nameServerApi.nameServers.addresses)
      const dispatcher = producerTraceDispatcher(this.#config, new Producer(options, this.#registry), instance.report)
      await dispatcher.start()
      this.#hooks.addSendMessageHook(new SendMessageTraceHook(dispatcher))
      this.#hooks.addEndTransactionHook(new EndTransactionTraceHook(dispatcher, this.#config.namespace))
      return dispatcher
    } catch (error) {
      instance.report(toError(error), 'starting the message trace')
      return undefined
    }
  }

  async #close(signal: AbortSignal | undefined): Promise<void> {
    this.#requests.failAll()
    const { context } = this.#sending!
    // Aborted or not, the rest of the shutdown is the same.
    await abortable('waiting for sends', this.#sending!.drained(), signal).catch(() => undefined)
    context.faults?.shutdown()
    await this.onEnd(context, signal)
    await context.instance.unregisterProducer(this.#config.producerGroup, signal)
    const trace = await this.#trace
    await trace?.shutdown(signal)
  }
}
