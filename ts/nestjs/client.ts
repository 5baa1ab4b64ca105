import { Logger } from '@nestjs/common'
import type { Deserializer, MsPattern, ReadPacket, Serializer, WritePacket } from '@nestjs/microservices'
import { ClientProxy } from '@nestjs/microservices'
import { Observable, defer, lastValueFrom } from 'rxjs'
import { TimeoutError, toError } from '../errors.js'
import type { Message, MessageExt, MessageInit, Producer, ProducerOptions } from '../index.js'
import { definedMessage } from '../message/typed-topic.js'
import { bool, readOptions, timeMs } from '../options.js'
import { interimReplies } from '../producer/request/request.js'
import { isMap } from '../realm.js'
import { pauseInBackground } from '../timers.js'
import { TransportProducer } from './brokers.js'
import { PACKET_OPTIONS, checkOwnNames } from './options.js'
import { type AnyPattern, type PatternData, type TypedPattern, checkedPattern, typedPattern } from './pattern.js'
import { RocketMQRecord, checkRecordOptions } from './record.js'
import { type RocketMQEvents, type RocketMQStatus, StatusWatch, withErrorLog } from './status.js'
import { ACCEPTS_STREAM, CONFIRMS_WAIT, MORE_REPLIES, addressOf, fromBody, toBody, toJsonBody } from './wire.js'

/** The options of a `Producer`, and those below. */
export interface RocketMQClientOptions extends Omit<ProducerOptions, 'serializer'> {
  /** How long `send()` waits for all values of the reply, in milliseconds. @default 30000 */
  requestTimeoutMs?: number | undefined
  /** Makes each `connect()` fail unless a broker responds, as a health check with Terminus needs. @default false */
  checkBrokerOnConnect?: boolean | undefined
  /** Turns `{ pattern, data }` into a body: bytes, or a value that is sent as JSON. @default the data as JSON */
  serializer?: Serializer | undefined
  /**
   * Returns the packet of a reply. It gets the parsed body, or its bytes if it is not JSON, and `{ message }`.
   * @default NestJS's, which takes a body that is no packet as the response
   */
  deserializer?: Deserializer | undefined
}

const OWN_OPTIONS = { ...PACKET_OPTIONS, requestTimeoutMs: timeMs(30_000, 1), checkBrokerOnConnect: bool(false) }
const REQUEST_PROPERTIES = { [ACCEPTS_STREAM]: 'true', [CONFIRMS_WAIT]: 'true' }
/** How often a client that follows no broker checks whether one responds. */
const POLL_MS = 3_000

/** Starts a client's producer, without the check of a broker that `connect()` may make. */
export let startedProducer: (client: RocketMQClient) => Promise<Producer>

/**
 * Reaches the handlers behind a `RocketMQServer`. It connects on first use.
 *
 * ```ts
 * await lastValueFrom(client.emit('order.created', order))
 * const price = await lastValueFrom(client.send<number>('price.get', 'tea'))
 * ```
 *
 * `emit()` gives the `SendResult` when the broker has the event. Both fail with the errors of `Producer#send`, and
 * `send()` also with the handler's error or a `TimeoutError`.
 */
export class RocketMQClient extends ClientProxy {
  readonly #log = new Logger(RocketMQClient.name)
  readonly #watch = new StatusWatch()
  readonly #producerOptions: ProducerOptions
  readonly #requestTimeoutMs: number
  readonly #checksBroker: boolean
  readonly #serializer: Serializer | undefined
  readonly #emitting = new Set<Promise<unknown>>()
  #producer: TransportProducer
  #started: Promise<void> | undefined
  #closing: Promise<void> | undefined
  #isDispatching = false
  /** A logger may emit its entries through this client. An entry for each lost event would then cause the next loss. */
  #hasLoggedLoss = false

  static {
    startedProducer = client => client.#start().then(() => client.#producer)
  }

  /**
   * Validates the options. Does not connect.
   *
   * @throws ConfigError if an option is unknown or invalid
   */
  constructor(options: RocketMQClientOptions) {
    super()
    checkOwnNames('RocketMQClient', Object.keys(OWN_OPTIONS), options)
    const all = withErrorLog({ ...options }, this.#log)
    const { requestTimeoutMs, checkBrokerOnConnect, serializer, deserializer, ...others } = all
    const given = { requestTimeoutMs, checkBrokerOnConnect, serializer, deserializer }
    const own = readOptions('RocketMQClient', OWN_OPTIONS, given)
    this.#checksBroker = own.checkBrokerOnConnect
    this.#requestTimeoutMs = own.requestTimeoutMs
    this.#serializer = serializer
    this.initializeDeserializer(deserializer && { deserializer })
    this.#producerOptions = others
    this.#producer = this.#createProducer()
  }

  /** Emits the current status and each change. */
  override get status(): Observable<RocketMQStatus> {
    return this.#watch.status
  }

  /** Adds a listener for one of {@link RocketMQEvents}. @throws InvalidArgumentError if there is no such event */
  override on<Event extends keyof RocketMQEvents>(event: Event, listener: RocketMQEvents[Event]): void {
    this.#watch.on(event, listener)
  }

  /** Returns the `Producer`. It runs after `connect()`. */
  unwrap<T = Producer>(): T {
    // NestJS lets the caller name the type.
    return this.#producer as T
  }

  /**
   * Starts the producer, unless it runs. Only with the option `checkBrokerOnConnect` does it wait for a broker, and
   * then each call checks that anew. `emit()` and `send()` do not need it.
   *
   * @throws RouteError, ConnectionError, TimeoutError if that check fails; the client stays usable
   * @throws the errors of `Producer#start`; the next call tries again
   */
  connect(): Promise<void> {
    const producer = this.#producer
    if (!this.#checksBroker || this.#isDispatching) return this.#start()
    return this.#start().then(() => this.#reachBroker(producer))
  }

  /**
   * Waits for the events that were emitted, and fails the requests that wait for replies. As with NestJS's own clients,
   * a later call connects again.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close().finally(() => (this.#closing = undefined))
    return this.#closing
  }

  /** The only hook that NestJS always calls after it has closed its servers, whose handlers may need this client. */
  onApplicationShutdown(): Promise<void> {
    return this.close()
  }

  /** Sends a request for each subscription. A server does not start one whose subscription has ended. */
  // oxlint-disable-next-line typescript/no-explicit-any -- the defaults of `ClientProxy`
  override send<Result = any, Input = any, Pattern extends TypedPattern = TypedPattern>(
    pattern: AnyPattern<Pattern>,
    data: PatternData<Pattern, Input>
  ): Observable<Result> {
    const replies = super.send<Result>(pattern, data)
    return new Observable(subscriber => this.#dispatching(() => replies.subscribe(subscriber)))
  }

  /**
   * Sends an event, even if nothing subscribes to the result. In that case a failure is logged, but only the first
   * until the client has sent an event again.
   */
  // oxlint-disable-next-line typescript/no-explicit-any -- the defaults of `ClientProxy`
  override emit<Result = any, Input = any, Pattern extends TypedPattern = TypedPattern>(
    pattern: AnyPattern<Pattern>,
    data: PatternData<Pattern, Input>
  ): Observable<Result> {
    const result = this.#dispatching(() => super.emit<Result>(pattern, data))
    let isObserved = false
    const emitting = lastValueFrom(result)
      .then(
        () => void (this.#hasLoggedLoss = false),
        (error: unknown) => {
          if (!isObserved) this.#logLoss(pattern, error)
        }
      )
      .finally(() => this.#emitting.delete(emitting))
    this.#emitting.add(emitting)
    return defer(() => {
      isObserved = true
      return result
    })
  }

  #logLoss(pattern: unknown, error: unknown): void {
    if (this.#hasLoggedLoss) return
    this.#hasLoggedLoss = true
    const shown = JSON.stringify(typedPattern(pattern)?.toString() ?? pattern)
    this.#log.error(`emitting ${shown}: ${toError(error).message} (further losses are logged once an event was sent)`)
  }

  protected override normalizePattern(pattern: MsPattern): string {
    return typedPattern(pattern)?.toString() ?? super.normalizePattern(checkedPattern(pattern))
  }

  protected async dispatchEvent<T>(packet: ReadPacket): Promise<T> {
    const { message, timeoutMs } = await this.#messageOf(packet)
    // NestJS lets the caller name the type.
    return (await this.#producer.send(message, timeoutMs)) as T
  }

  protected publish(packet: ReadPacket, observe: (packet: WritePacket) => void): () => void {
    const unsubscribed = new AbortController()
    this.#request(packet, observe, unsubscribed.signal).catch((err: unknown) => observe({ err }))
    return () => unsubscribed.abort()
  }

  async #request(packet: ReadPacket, observe: (packet: WritePacket) => void, signal: AbortSignal): Promise<void> {
    const { message, timeoutMs = this.#requestTimeoutMs } = await this.#messageOf(packet, REQUEST_PROPERTIES)
    // A deserializer may be asynchronous, and the values have to keep their order.
    let delivered = Promise.resolve()
    const deliver = (reply: MessageExt, isDisposed: boolean): void => {
      delivered = delivered
        .then(() => this.deserializer.deserialize(fromBody(reply), { message: reply }))
        .then(
          received => observe({ ...received, isDisposed }),
          (err: unknown) => observe({ err })
        )
    }
    let values = 0
    interimReplies.set(signal, reply => {
      if (reply.getProperty(MORE_REPLIES) === undefined) return false
      values++
      deliver(reply, false)
      return true
    })
    try {
      deliver(await this.#producer.request(message, { timeoutMs, signal }), true)
    } catch (error) {
      await delivered
      if (values === 0 || !(error instanceof TimeoutError)) throw error
      throw new TimeoutError(
        `the request ${this.normalizePattern(packet.pattern)} got ${values === 1 ? '1 value' : `${values} values`}, ` +
          `but its stream did not complete within ${timeoutMs} ms: raise requestTimeoutMs or the record's timeoutMs`,
        timeoutMs,
        { clientErrorCode: error.clientErrorCode }
      )
    }
  }

  /** @throws InvalidArgumentError if the pattern or a record's options are invalid */
  async #messageOf(
    packet: ReadPacket,
    ownProperties?: Record<string, string>
  ): Promise<{ message: Message | MessageInit; timeoutMs: number | undefined }> {
    const { data, options } = packet.data instanceof RocketMQRecord ? packet.data : new RocketMQRecord(packet.data)
    checkRecordOptions(options)
    const { timeoutMs, properties, ...fields } = options
    const given = isMap(properties) ? Object.fromEntries(properties) : properties
    const init = { ...fields, properties: { ...packet.metadata, ...given, ...ownProperties } }
    const typed = typedPattern(packet.pattern)
    if (typed !== undefined) {
      const message = definedMessage({ ...init, tags: typed.tag, body: data }, typed.topic)
      // The topic's serializer may reuse its buffer before the message is sent.
      message.body = Buffer.from(message.body)
      return { message, timeoutMs }
    }
    const address = addressOf(this.normalizePattern(packet.pattern))
    const body = this.#serializer ? toBody(await this.#serializer.serialize({ ...packet, data })) : toJsonBody(data)
    return { message: { ...init, ...address, body }, timeoutMs }
  }

  /**
   * `ClientProxy` calls `connect()` before each message, synchronously. That call must not check a broker: a send waits
   * for one by the producer's rules.
   */
  #dispatching<Result>(dispatch: () => Result): Result {
    this.#isDispatching = true
    try {
      return dispatch()
    } finally {
      this.#isDispatching = false
    }
  }

  #start(): Promise<void> {
    const producer = this.#producer
    this.#started ??= producer.start().then(
      () => void this.#pollBrokers(producer),
      (error: unknown) => {
        this.#started = undefined
        throw error
      }
    )
    return this.#started
  }

  /** A producer follows only the brokers of the topics that it has sent to. Without one, the status needs polling. */
  async #pollBrokers(producer: TransportProducer): Promise<void> {
    while (producer === this.#producer) {
      // The status reports the failure.
      if (!this.#watch.followsBroker) await this.#reachBroker(producer).catch(() => undefined)
      await pauseInBackground(POLL_MS)
    }
  }

  async #reachBroker(producer: TransportProducer): Promise<void> {
    let status: RocketMQStatus = 'disconnected'
    try {
      await producer.reachBroker()
      status = 'connected'
    } finally {
      if (producer === this.#producer) this.#watch.set(status)
    }
  }

  async #close(): Promise<void> {
    while (this.#emitting.size > 0) await Promise.all(this.#emitting)
    const producer = this.#producer
    this.#producer = this.#createProducer()
    this.#started = undefined
    await producer.shutdown()
    if (this.#started === undefined) this.#watch.set('disconnected')
  }

  #createProducer(): TransportProducer {
    const producer = new TransportProducer(this.#producerOptions)
    void this.#watch.follow(producer.status(), 'broker')
    return producer
  }
}
