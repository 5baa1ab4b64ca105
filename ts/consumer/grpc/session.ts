/**
 * A proxy keeps each client's settings in memory, and fails its calls once it has forgotten them. So a session
 * announces itself before its first call, on each new connection, and after each error that may have this cause.
 */
import { randomUUID } from 'node:crypto'
import type { OutgoingHttpHeaders } from 'node:http2'
import type { SubscriptionData } from '../../client/heartbeat.js'
import { ClientStateError, ConnectionError, toError } from '../../errors.js'
import { TlsRenewal } from '../../remoting/tls-renewal.js'
import { timers } from '../../timers.js'
import type { SendBackContext } from '../member/send-back.js'
import type { Subscriptions } from '../subscription/subscriptions.js'
import type { Call } from './connection.js'
import { Connection, DEADLINE_MS } from './connection.js'
import type { Decoded, Field } from './protobuf.js'
import { openSocket, signatureOf } from './security.js'
import type { Method } from './status.js'
import { Code, ProxyError, codeOf, errorOfStatus } from './status.js'

const HEARTBEAT_MS = 10_000
/** A session without calls leaves the proxy after this long, and connects again for its next call. */
const IDLE_MS = 60_000
/** How long the proxy waits for a broker (`proxy/processor/MessagingProcessor.java#DEFAULT_TIMEOUT_MILLS`). */
const BROKER_TIMEOUT_MS = 3_000
/** A simple consumer renews its leases itself, whereas the proxy would do that for a push consumer. */
const SIMPLE_CONSUMER = 3
const LANGUAGE_NODE_JS = 8
const FILTER_TYPE = { TAG: 1, SQL: 2 }

/** A consumer group. The gateway settles without being a member, so it has no subscriptions. */
export interface GroupContext extends SendBackContext {
  readonly subscriptions?: Subscriptions
}

/** What the proxy has replied to the client's settings. */
export interface GroupSettings {
  /** The proxy makes a dead letter of a message that has been delivered so often. */
  readonly maxAttempts: number
  /** Whether the proxy passes on that a message which is handed back is to use no attempt. */
  readonly forwardsSuspend: boolean
  /** The group has `consumeMessageOrderly`, so the proxy pops in order, whatever a receive asks for. */
  readonly isOrderly: boolean
}

export function resource(name: string): Field[] {
  return [[2, name]]
}

export function filterOf({ expressionType, subString }: SubscriptionData): Field[] {
  return [
    [1, expressionType === 'TAG' ? FILTER_TYPE.TAG : FILTER_TYPE.SQL],
    [2, subString]
  ]
}

/** The calls of one consumer group to one proxy. */
export class Session {
  readonly address: string
  /** How long the last call took that the proxy does not hold, in milliseconds. */
  roundTripMs = 0
  readonly #context: GroupContext
  /** The proxy has one group for each id, and the members of a process share the id of their instance. */
  readonly #clientId: string
  readonly #tls: TlsRenewal | undefined
  /** Also those that take no further calls, but whose last calls are still in flight. */
  readonly #connections = new Set<Connection>()
  readonly #calls = new Set<Call>()
  #connection: Connection | undefined
  /** Undefined while the proxy may not know this client. */
  #settings: Promise<GroupSettings> | undefined
  #telemetry: Call | undefined
  /** Whether the proxy has replied to the settings on that call. */
  #isAnnounced = false
  #heartbeats: NodeJS.Timeout | undefined
  #lastCallMs = 0
  #hasSpokenGrpc = false
  #isClosed = false

  constructor(context: GroupContext, address: string) {
    const { clientId, config } = context.instance
    this.address = address
    this.#context = context
    this.#clientId = encodeURI(`${clientId}@${randomUUID().slice(0, 8)}`)
    this.#tls = config.tls && new TlsRenewal(config.tls)
  }

  /** Whether the port has accepted the last connection, and has never spoken HTTP/2. */
  get isMute(): boolean {
    return !this.#hasSpokenGrpc && this.#connection?.isMute === true
  }

  /** Connects and announces this client, unless the proxy knows it. */
  async settings(): Promise<GroupSettings> {
    this.#lastCallMs = timers.now()
    const connection = this.#connected()
    return (this.#settings ??= this.#announce(connection))
  }

  /** Makes a call that has one response. @throws the error of its status, if that is not OK */
  async call(method: Method, request: readonly Field[]): Promise<Decoded> {
    const response = await this.callForEntries(method, request)
    this.check(method, response.message(1))
    return response
  }

  /** As {@link call}, but the caller checks the status. */
  async callForEntries(method: Method, request: readonly Field[]): Promise<Decoded> {
    await this.settings()
    const startMs = timers.now()
    const response = await this.#unary(method, request)
    this.roundTripMs = timers.now() - startMs
    return response
  }

  /** Makes a call that the proxy may hold for `heldMs`, and returns all messages of its response. */
  async stream(method: Method, request: readonly Field[], heldMs: number): Promise<Decoded[]> {
    await this.settings()
    return this.#exchange(method, request, heldMs)
  }

  /** @throws the error of a `Status` message, if that is not OK */
  check(method: Method, status: Decoded): void {
    if (codeOf(status) === Code.OK) return
    const error = errorOfStatus(this.address, method, status)
    if (error instanceof ProxyError) this.#settings = undefined
    throw error
  }

  /** Cancels the calls in flight. The proxy hands back what a cancelled receive takes later. Never rejects. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const call of this.#calls) call.cancel()
    await this.#leave()
  }

  #connected(): Connection {
    if (this.#isClosed) throw this.#closedError()
    if (this.#connection?.isUsable === true) return this.#connection
    // The files are read again for each connection, as for remoting.
    const fault = this.#tls?.hasFiles === true ? this.#tls.check(() => undefined) : undefined
    if (fault !== undefined) this.#context.report(fault, 'reloading the TLS certificates')
    const socket = openSocket(this.address, this.#tls?.current)
    const connection = new Connection(this.address, socket)
    this.#connections.add(connection)
    socket.once('close', () => this.#connections.delete(connection))
    this.#settings = undefined
    this.#heartbeats ??= timers.setInterval(() => void this.#heartbeat(), HEARTBEAT_MS).unref()
    return (this.#connection = connection)
  }

  /** The stream stays open, as with Apache's SDKs, and each later reply replaces the settings. */
  async #announce(connection: Connection): Promise<GroupSettings> {
    const startMs = timers.now()
    let onSettings: (settings: GroupSettings) => void
    const reply = new Promise<GroupSettings>(resolve => (onSettings = resolve))
    const onMessage = (command: Decoded): void => {
      if (command.has(1)) this.check('Telemetry', command.message(1))
      if (!command.has(2)) return
      const settings = groupSettingsOf(command.message(2))
      if (this.#telemetry === call && this.#settings !== undefined) this.#settings = Promise.resolve(settings)
      onSettings(settings)
    }
    this.#telemetry?.end()
    const call = connection.call('Telemetry', { headers: this.#headers(), onMessage })
    this.#telemetry = call
    this.#isAnnounced = false
    const ended = call.ended
      .finally(() => {
        if (this.#telemetry === call) this.#settings = undefined
      })
      .then(() => {
        throw new ConnectionError(`the proxy ${this.address} did not reply to the settings`, this.address)
      })
    call.write(this.#settingsCommand())
    const settings = await connection.within(this.#timeoutMs(0), call, Promise.race([reply, ended]))
    if (this.#telemetry === call) this.#isAnnounced = true
    this.#hasSpokenGrpc = true
    this.roundTripMs = timers.now() - startMs
    return settings
  }

  #settingsCommand(): Field[] {
    const { config, subscriptions } = this.#context
    const entryOf = (subscription: SubscriptionData): Field => [
      2,
      [
        [1, resource(subscription.topic)],
        [2, filterOf(subscription)]
      ]
    ]
    const subscribed = [...(subscriptions?.current.values() ?? [])]
    const entries = subscribed.filter(({ topic }) => topic !== this.#context.retryTopic).map(entryOf)
    const settings: Field[] = [
      [1, SIMPLE_CONSUMER],
      [6, [[1, resource(config.consumerGroup)], ...entries]],
      [7, [[1, LANGUAGE_NODE_JS]]]
    ]
    return [[2, settings]]
  }

  async #heartbeat(): Promise<void> {
    if (timers.now() - this.#lastCallMs > IDLE_MS) return this.#leave()
    // The next call announces this client anyway.
    if (this.#settings === undefined || this.#connection?.isUsable !== true) return
    // A heartbeat could overtake the settings, and the proxy would then refuse it.
    if (!this.#isAnnounced) return
    // The subscriptions may have changed here, and the group's limit at the proxy.
    this.#telemetry?.write(this.#settingsCommand())
    const group: Field = [1, resource(this.#context.config.consumerGroup)]
    try {
      this.check('Heartbeat', (await this.#unary('Heartbeat', [group, [2, SIMPLE_CONSUMER]])).message(1))
    } catch (error) {
      if (!this.#isClosed) this.#context.report(toError(error), `heartbeat to ${this.address}`)
    }
  }

  async #leave(): Promise<void> {
    timers.clearInterval(this.#heartbeats)
    this.#heartbeats = undefined
    const isKnown = this.#settings !== undefined && this.#connection?.isUsable === true && this.#hasSpokenGrpc
    const group: Field = [1, resource(this.#context.config.consumerGroup)]
    const notified = isKnown ? this.#unary('NotifyClientTermination', [group]) : undefined
    const connections = [...this.#connections]
    this.#connection = undefined
    // A proxy that is not notified forgets the client after two minutes without a heartbeat.
    await notified?.catch(() => undefined)
    for (const connection of connections) connection.close(this.#closedError())
  }

  async #unary(method: Method, request: readonly Field[]): Promise<Decoded> {
    const [response] = await this.#exchange(method, request, 0)
    if (response !== undefined) return response
    throw new ConnectionError(`the proxy ${this.address} ended ${method} without a response`, this.address)
  }

  async #exchange(method: Method, request: readonly Field[], heldMs: number): Promise<Decoded[]> {
    const connection = this.#connection
    if (connection === undefined) throw this.#closedError()
    const messages: Decoded[] = []
    const headers = { ...this.#headers(), 'grpc-timeout': `${DEADLINE_MS}m` }
    const call = connection.call(method, { headers, onMessage: message => messages.push(message) })
    call.write(request)
    call.end()
    this.#calls.add(call)
    await connection.within(this.#timeoutMs(heldMs), call, call.ended).finally(() => this.#calls.delete(call))
    return messages
  }

  #timeoutMs(heldMs: number): number {
    return this.#context.config.mqClientApiTimeout + BROKER_TIMEOUT_MS + heldMs
  }

  #headers(): OutgoingHttpHeaders {
    const { credentials, namespaceV2 } = this.#context.instance.config
    return {
      'x-mq-client-id': this.#clientId,
      // Proxies up to 5.3.1 do not know NODE_JS here.
      'x-mq-language': 'OTHER',
      'x-mq-protocol': 'v2',
      ...(namespaceV2 !== undefined && { 'x-mq-namespace': namespaceV2 }),
      ...signatureOf(credentials)
    }
  }

  #closedError(): Error {
    return new ClientStateError(`the consumer has left the proxy ${this.address}`)
  }
}

function groupSettingsOf(settings: Decoded): GroupSettings {
  const subscription = settings.message(6)
  return {
    maxAttempts: settings.message(3).number(1),
    // The proxy tells no version. It has learnt `suspend` in 5.5.0, together with the limit of a lite topic's name.
    forwardsSuspend: subscription.has(7),
    isOrderly: subscription.number(3) !== 0
  }
}
