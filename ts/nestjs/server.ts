import { Logger } from '@nestjs/common'
import type {
  CustomTransportStrategy,
  Deserializer,
  MessageHandler,
  Serializer,
  WritePacket
} from '@nestjs/microservices'
import { Server } from '@nestjs/microservices'
import { type Observable, lastValueFrom } from 'rxjs'
import { CLIENT_OPTIONS } from '../client/client-config.js'
import { requestCallsOf } from '../consumer/listener/request-calls.js'
import { ownFilterOf } from '../consumer/pop/push-kind.js'
import { ConfigError, quoted, toError } from '../errors.js'
import type { MessageExt, OrderlyOptions, PushConsumerOptions, TopicDefinition } from '../index.js'
import { NonRetryableError, PushConsumer, createReplyMessage, getReplyToClient } from '../index.js'
import { MessageConst } from '../message/properties.js'
import { int, oneOf, readOptions } from '../options.js'
import { timers } from '../timers.js'
import { TransportProducer } from './brokers.js'
import { type ConsumeContext, RocketMQContext } from './context.js'
import { PACKET_OPTIONS, type ReplacedOption, checkOwnNames, refuseReplaced } from './options.js'
import { isCalledByBundle, originalError, watchDefaultFilter } from './original-error.js'
import { checkedPattern, typedPattern } from './pattern.js'
import { limitedTo, replyWithEach, replyWithLast } from './replies.js'
import { Requesters, timeoutOf } from './requesters.js'
import { type Route, type TopicRoutes, routesByTopic } from './routes.js'
import { type RocketMQEvents, type RocketMQStatus, StatusWatch, withErrorLog } from './status.js'
import { ACCEPTS_STREAM, MORE_REPLIES, fromBody, toBody, toErrorBody } from './wire.js'

/** Binds a handler to this transport if there are several: `@EventPattern('Orders', ROCKETMQ_TRANSPORT)`. */
export const ROCKETMQ_TRANSPORT: symbol = Symbol.for('rocketmq-native')

/** The options of a `PushConsumer`, and those below. */
export interface RocketMQServerOptions extends Omit<PushConsumerOptions, 'deserializer' | ReplacedOption> {
  /** Handles the messages of each queue (`true`) or of each key in order, as in `eachMessage()`. @default none */
  orderly?: OrderlyOptions['orderly'] | undefined
  /**
   * What to do with a message whose topic has handlers, but none for its tag. `'skip'` subscribes only to the tags that
   * have handlers. `'deadLetter'` is for a service that owns its topics: an event becomes a dead letter, and a request
   * gets an error. @default 'skip'
   */
  whenUnhandled?: 'skip' | 'deadLetter' | undefined
  /**
   * How many requests are handled at a time, in addition to the `consumeThreadMax` events.
   * @default `consumeThreadMax` if that is set, and otherwise 1000
   */
  maxConcurrentRequests?: number | undefined
  /** Turns a reply's packet into its body: bytes, or a value that is sent as JSON. @default the packet as JSON */
  serializer?: Serializer | undefined
  /**
   * Returns `{ data }` for a message. It gets the parsed body, or its bytes if it is not JSON, and
   * `{ channel, message }` with the pattern as `channel`. @default the body as JSON
   */
  deserializer?: Deserializer | undefined
}

const OWN_OPTIONS = {
  ...PACKET_OPTIONS,
  whenUnhandled: oneOf(['skip', 'deadLetter'], 'skip'),
  maxConcurrentRequests: int(1_000, 1, 10_000)
}

/** Skipped requests are logged at most this often. */
const SKIP_LOG_MS = 10_000
/** The log names at most this many patterns without a handler, since tags may be ids. */
const MAX_LOGGED_PATTERNS = 100
const BUNDLED =
  'the application runs its own copy of @nestjs/microservices, as a bundle does, which hides the errors of handlers ' +
  'from this transport: every failed event is retried, and its dead letter lacks the reason; keep @nestjs/* and rxjs ' +
  'out of the bundle, like rocketmq-native'

// What NestJS's own transports reply. It exports neither.
const NO_MESSAGE_HANDLER = 'There is no matching message handler defined in the remote service.'
const INTERNAL_ERROR = { status: 'error', message: 'Internal server error' }

/**
 * Passes messages to the `@EventPattern()` and `@MessagePattern()` handlers of a NestJS application.
 *
 * ```ts
 * const strategy = new RocketMQServer({ namesrvAddr: '127.0.0.1:9876', consumerGroup: 'billing' })
 * const app = await NestFactory.createMicroservice(AppModule, { strategy })
 * ```
 *
 * The pattern `order.created` is the topic `order` with the tag `created`. A failed event is retried as the option
 * `retry` says, and a failed request gets an error as its reply.
 */
export class RocketMQServer extends Server implements CustomTransportStrategy {
  override transportId: symbol = ROCKETMQ_TRANSPORT
  /** The consumer reports a failed event, so NestJS need not log an `RpcException` too. */
  override readonly propagatesEventHandlerErrors: boolean = true
  protected override readonly logger = new Logger(RocketMQServer.name)
  readonly #consumer: PushConsumer
  readonly #replier: TransportProducer
  readonly #requesters: Requesters
  readonly #maxConcurrentRequests: number
  readonly #orderly: RocketMQServerOptions['orderly']
  /** By pattern. */
  readonly #definitions = new Map<string, TopicDefinition>()
  readonly #watch = new StatusWatch()
  readonly #skipsUnhandled: boolean
  readonly #deserializer: Deserializer | undefined
  readonly #loggedPatterns = new Set<string>()
  #topics = new Map<string, TopicRoutes>()
  #skipped = 0
  #skipLoggedAtMs = -Infinity

  /**
   * Validates the options. Does not connect.
   *
   * @throws ConfigError if an option is unknown or invalid
   */
  constructor(options: RocketMQServerOptions) {
    super()
    checkOwnNames('RocketMQServer', [...Object.keys(OWN_OPTIONS), 'orderly'], options)
    const { orderly, whenUnhandled, maxConcurrentRequests, serializer, deserializer, ...others } = withErrorLog(
      { ...options },
      this.logger
    )
    const own = readOptions('RocketMQServer', OWN_OPTIONS, {
      whenUnhandled,
      maxConcurrentRequests,
      serializer,
      deserializer
    })
    refuseReplaced(others)
    this.#skipsUnhandled = own.whenUnhandled === 'skip'
    this.#deserializer = deserializer
    this.#maxConcurrentRequests = maxConcurrentRequests ?? others.consumeThreadMax ?? own.maxConcurrentRequests
    this.#orderly = orderly
    this.initializeSerializer(serializer && { serializer })
    this.#consumer = new PushConsumer(others)
    const connection = Object.fromEntries(Object.entries(others).filter(([name]) => name in CLIENT_OPTIONS))
    this.#replier = new TransportProducer({ ...connection, producerGroup: `${others.consumerGroup}-replies` })
    this.#requesters = new Requesters(this.#replier)

    const listener = (message: MessageExt, call: ConsumeContext): Promise<void> => this.#receive(message, call)
    if (orderly === undefined) this.#consumer.eachMessage(listener)
    else this.#consumer.eachMessage(listener, { orderly })
    void this.#watch.follow(this.#consumer.status(), 'nameServer')
    watchDefaultFilter()
  }

  /** Emits the current status and each change. */
  override get status(): Observable<RocketMQStatus> {
    return this.#watch.status
  }

  /** Adds a listener for one of {@link RocketMQEvents}. @throws InvalidArgumentError if there is no such event */
  on<Event extends keyof RocketMQEvents>(event: Event, listener: RocketMQEvents[Event]): void
  on(event: string, listener: Function): void
  on(event: string, listener: Function): void {
    this.#watch.on(event, listener)
  }

  /** Returns the `PushConsumer`, for `health()`, `pause()` and hooks. */
  unwrap<T = PushConsumer>(): T {
    // NestJS lets the caller name the type.
    return this.#consumer as T
  }

  /** Starts to consume. The callback gets the error of an invalid pattern or a failed start. It can be repeated. */
  async listen(callback: (error?: unknown) => void): Promise<void> {
    try {
      await this.#start()
    } catch (error) {
      return callback(error)
    }
    callback()
  }

  /** Waits up to `awaitTerminationMillisWhenShutdown` for the running handlers and their replies. Idempotent. */
  async close(): Promise<void> {
    try {
      await this.#consumer.shutdown()
    } finally {
      await this.#replier.shutdown()
      this.#watch.set('disconnected')
    }
  }

  /** NestJS calls it for each handler of the application. */
  override addHandler(
    pattern: unknown,
    handler: MessageHandler,
    isEventHandler?: boolean,
    extras?: Record<string, unknown>
  ): void {
    const isFirst = this.messageHandlers.size === 0
    if (isFirst && isCalledByBundle(RocketMQServer.prototype.addHandler)) this.logger.warn(BUNDLED)
    const typed = typedPattern(pattern)
    if (typed !== undefined) this.#definitions.set(typed.toString(), typed.topic)
    super.addHandler(typed?.toString() ?? checkedPattern(pattern), handler, isEventHandler, extras)
  }

  async #start(): Promise<void> {
    this.#topics = routesByTopic(this.messageHandlers)
    for (const [topic, { expression }] of this.#topics)
      this.#consumer.subscribe(topic, this.#skipsUnhandled ? expression : '*')
    ownFilterOf.set(this.#consumer, { onBlindSkip: message => this.#logUnhandled(message) })
    if ([...this.#topics.values()].some(routes => routes.takesRequests)) {
      const isUnorderedRequest = (message: MessageExt): boolean =>
        isRequestMessage(message) && !this.#isOrdered(message)
      requestCallsOf.set(this.#consumer, { concurrency: this.#maxConcurrentRequests, isRequest: isUnorderedRequest })
    }
    if (this.#replier.state !== 'RUNNING') await this.#replier.start()
    await this.#consumer.start()
    this.#watch.set('connected')
  }

  /** A request that has a place in an order waits for it, like an event. */
  #isOrdered(message: MessageExt): boolean {
    const orderly = this.#orderly
    if (orderly === undefined || orderly === true) return orderly === true
    try {
      return (orderly === 'orderingKey' ? message.orderingKey : orderly(message)) !== undefined
    } catch {
      // The consumer calls the function again, and reports its error.
      return true
    }
  }

  async #receive(message: MessageExt, call: ConsumeContext): Promise<void> {
    const isRequest = isRequestMessage(message)
    const route = this.#topics.get(message.topic)?.find(message.tags, isRequest)
    if (route === undefined) return isRequest ? this.#refuseRequest(message) : this.#refuseEvent(message)
    if (isRequest && (await this.#requesters.hasGivenUp(message, call.messageQueue))) return this.#logSkipped(route)
    const context = new RocketMQContext([message, route.pattern, call])
    return this.#withHooks(context, () => (isRequest ? this.#answer(route, context) : this.#process(route, context)))
  }

  /** Runs the processing hooks, by which instrumentation wraps a handler. NestJS 10 has none. */
  #withHooks(context: RocketMQContext, work: () => Promise<void>): Promise<void> {
    if (this.onProcessingStartHook === undefined) return work()
    // A start hook need not return the promise of the work.
    return new Promise((resolve, reject) => {
      const end = (): void => this.onProcessingEndHook?.(this.transportId, context)
      const run = (): Promise<void> => work().finally(end).then(resolve, reject)
      Promise.resolve(this.onProcessingStartHook(this.transportId, context, run)).catch(reject)
    })
  }

  /** @throws ProtocolError of a typed topic, or NonRetryableError, if the body cannot be read */
  async #dataOf(context: RocketMQContext): Promise<unknown> {
    const message = context.getMessage()
    const definition = this.#definitions.get(context.getPattern())
    if (definition !== undefined) return definition.read(message).value
    try {
      if (this.#deserializer === undefined) return message.json()
      const packet = await this.#deserializer.deserialize(fromBody(message), { channel: context.getPattern(), message })
      if ('data' in Object(packet)) return packet.data
      throw new ConfigError(`option deserializer must return { data }, not ${quoted(packet)}`)
    } catch (cause) {
      throw new NonRetryableError(`cannot read the data of pattern ${context.getPattern()}`, { cause })
    }
  }

  /** Calls the handler, with its guards, interceptors, pipes and filters. */
  async #call({ handler }: Route, context: RocketMQContext): Promise<Observable<unknown>> {
    return this.transformToObservable(await handler(await this.#dataOf(context), context))
  }

  async #process(route: Route, context: RocketMQContext): Promise<void> {
    try {
      await lastValueFrom(await this.#call(route, context), { defaultValue: undefined })
    } catch (failure) {
      throw originalError(failure)
    }
  }

  #refuseEvent(message: MessageExt): void {
    // A retry is never for others: its handler has been removed since it failed.
    if (this.#skipsUnhandled && message.reconsumeTimes === 0) return
    const other = this.#skipsUnhandled ? '' : ", or set whenUnhandled to 'skip' if it is for others"
    throw new NonRetryableError(`there is no handler for the event ${patternIn(message)}: add one${other}`)
  }

  async #refuseRequest(request: MessageExt): Promise<void> {
    // A service that only follows the events of a topic must leave its requests to the one that answers them.
    if (this.#skipsUnhandled || !this.#topics.get(request.topic)?.takesRequests) return
    await this.#replyWithError(request, NO_MESSAGE_HANDLER)
  }

  /** Never rejects, because a retry would run the handler again for a requester that has its reply or has left. */
  async #answer(route: Route, context: RocketMQContext): Promise<void> {
    const request = context.getMessage()
    const reply = request.getProperty(ACCEPTS_STREAM) === undefined ? replyWithLast : replyWithEach
    try {
      await reply(limitedTo(await this.#call(route, context), timeoutOf(request)), packet =>
        this.#reply(request, packet)
      )
    } catch (error) {
      // The body is unreadable, a filter has thrown, or a reply is not sendable. No filter has approved this text.
      this.#logUnanswered(request, error)
      await this.#replyWithError(request, INTERNAL_ERROR)
    }
  }

  async #replyWithError(request: MessageExt, err: unknown): Promise<void> {
    await this.#reply(request, { err, isDisposed: true }).catch(error => this.#logUnanswered(request, error))
  }

  async #reply(request: MessageExt, packet: WritePacket): Promise<void> {
    const id = request.getProperty(MessageConst.CORRELATION_ID) ?? ''
    const serialized: unknown = await this.serializer.serialize({ ...packet, id })
    const body = packet.err === undefined ? toBody(serialized) : toErrorBody(serialized)
    const reply = createReplyMessage(request, body)
    if (!packet.isDisposed) reply.putUserProperty(MORE_REPLIES, 'true')
    await this.#replier.send(reply)
  }

  #logSkipped({ pattern }: Route): void {
    this.#skipped++
    if (timers.now() - this.#skipLoggedAtMs < SKIP_LOG_MS) return
    this.#skipLoggedAtMs = timers.now()
    this.logger.warn(
      `skipped a request ${pattern}, because its sender no longer waits (${this.#skipped} so far): if this goes on, add ` +
        "instances, or raise maxConcurrentRequests or the sender's timeout"
    )
  }

  #logUnhandled(message: MessageExt): void {
    const pattern = patternIn(message)
    if (this.#loggedPatterns.has(pattern) || this.#loggedPatterns.size >= MAX_LOGGED_PATTERNS) return
    this.#loggedPatterns.add(pattern)
    this.logger.warn(
      `skips every message ${pattern}, because it has no handler for them. The broker ${message.brokerName} cannot ` +
        'leave them to other instances of this service, so deploy a new handler everywhere before its first message'
    )
  }

  #logUnanswered({ msgId, topic }: MessageExt, thrown: unknown): void {
    const { message, stack } = toError(thrown)
    this.logger.error(`answering request ${msgId} of topic ${topic}: ${message}`, stack)
  }
}

function patternIn({ topic, tags }: MessageExt): string {
  return tags === undefined ? topic : `${topic}.${tags}`
}

function isRequestMessage(message: MessageExt): boolean {
  return getReplyToClient(message) !== undefined
}
