/** The clients of the users who call the gateway. The brokers check each request, so no password is checked here. */
import { randomUUID } from 'node:crypto'
import { isUtf8 } from 'node:buffer'
import type { ErrorReporter } from '../diagnostics.js'
import { toError } from '../errors.js'
import { Producer } from '../producer/producer.js'
import type { SessionCredentialsInit } from '../remoting/session-credentials.js'
import type { ConnectionOptions, GatewayConfig } from './options.js'
import { Problem } from './problem.js'
import { Throttle } from './throttle.js'

/** The clients of a user are closed when no request has come for this long, or at most twice as long. */
const IDLE_MS = 5 * 60_000
const MAX_AUTHORIZATION_LENGTH = 1_024

/** A client that a {@link Caller} starts on first use. */
export interface ClientKind<Client extends { shutdown(): Promise<void> }> {
  start(caller: Caller): Promise<Client>
}

/** The producer of a caller. */
export const PRODUCER: ClientKind<Producer> = {
  async start({ options, config: { maxMessageSize, sendMsgTimeout } }) {
    const producer = new Producer({
      ...options,
      producerGroup: 'rocketmq-native-gateway',
      maxMessageSize,
      sendMsgTimeout
    })
    await producer.start()
    return producer
  }
}

/** One user with one password, or all who give none. */
export class Caller {
  readonly config: GatewayConfig
  /** For each of its clients, which then share their connections. */
  readonly options: ConnectionOptions & { credentials: SessionCredentialsInit | undefined; instanceName: string }
  /** Its requests in progress. */
  requests = 0
  /** Whether a broker has accepted it. Only then is a request certainly no guess. */
  isAccepted = false
  wasUsed = true
  readonly #clients = new Map<object, Promise<{ shutdown(): Promise<void> }>>()

  constructor(config: GatewayConfig, credentials: SessionCredentialsInit | undefined) {
    this.config = config
    this.options = { ...config.connection, credentials, instanceName: `gateway-${randomUUID()}` }
  }

  /**
   * Whose share of the room its uploads take. Callers without a user are told apart by their addresses. All whom no
   * broker could be asked about have one share, or each made-up name would get its own.
   */
  holderAt(address: string): string {
    if (!this.isAccepted) return ''
    return this.options.credentials?.accessKey ?? `:${address}`
  }

  /** Its client of this kind. A start that has failed is repeated by the next call. */
  client<Client extends { shutdown(): Promise<void> }>(kind: ClientKind<Client>): Promise<Client> {
    // Only `kind.start()` fills the entry of a kind.
    const known = this.#clients.get(kind) as Promise<Client> | undefined
    if (known !== undefined) return known
    const started = kind.start(this)
    this.#clients.set(kind, started)
    started.catch(() => this.#clients.delete(kind))
    return started
  }

  async close(): Promise<void> {
    // The failure of a start was its request's.
    const starts = await Promise.allSettled(this.#clients.values())
    await Promise.all(starts.map(start => start.status === 'fulfilled' && start.value.shutdown()))
  }
}

/** The callers, by their `Authorization` header. */
export class Callers {
  readonly #config: GatewayConfig
  readonly #report: ErrorReporter
  readonly #known = new Map<string, Caller>()
  readonly #closing = new Set<Promise<void>>()
  readonly #throttle = new Throttle()
  readonly #logins = new Map<Caller, Promise<void>>()
  /** The end of each address's last login. */
  readonly #turns = new Map<string, Promise<void>>()
  readonly #sweeper = setInterval(() => this.#sweep(), IDLE_MS).unref()

  constructor(config: GatewayConfig, report: ErrorReporter) {
    this.#config = config
    this.#report = report
  }

  /**
   * The caller of a request, which has to {@link leave} afterwards.
   *
   * @throws Problem if the header is malformed or is missing where it is needed, its address has guessed too often,
   *   or there is no room
   */
  enter(authorization: string | undefined, address: string): Caller {
    if (!authorization && this.#config.needsUsers)
      throw new Problem('unauthenticated', 'the gateway needs a user and password, sent with Basic authentication')
    const known = this.#known.get(authorization ?? '')
    if (authorization !== undefined && known?.isAccepted !== true) this.#checkThrottle(address)
    const caller = known ?? this.#add(authorization)
    caller.requests++
    caller.wasUsed = true
    return caller
  }

  /**
   * Runs the login of a caller that is not accepted yet. Those of one address take turns, so that the throttle counts
   * each wrong password before the next guess of a burst. A request without a password is no guess.
   *
   * @throws Problem
   */
  admit(caller: Caller, address: string, logIn: () => Promise<void>): Promise<void> {
    const known = this.#logins.get(caller)
    if (known !== undefined) return known
    const { credentials } = caller.options
    if (credentials === undefined) {
      const asked = logIn().finally(() => this.#logins.delete(caller))
      this.#logins.set(caller, asked)
      return asked
    }
    const attempt = async (): Promise<void> => {
      this.#checkThrottle(address)
      await logIn().catch((error: unknown) => {
        if (error instanceof Problem && error.code === 'unauthenticated')
          this.#throttle.noteFailure(address, `${credentials.accessKey}:${credentials.secretKey}`)
        throw error
      })
    }
    const login = (this.#turns.get(address) ?? Promise.resolve()).then(attempt)
    const end = (): void => {
      this.#logins.delete(caller)
      if (this.#turns.get(address) === turn) this.#turns.delete(address)
    }
    const turn: Promise<void> = login.then(end, end)
    this.#logins.set(caller, login)
    this.#turns.set(address, turn)
    return login
  }

  /** @param problem that of the request, if it has failed */
  leave(caller: Caller, problem: Problem | undefined): void {
    caller.requests--
    if (problem?.code !== 'unauthenticated' && problem?.code !== 'throttled') return
    caller.isAccepted = false
    // Its heartbeats would go on failing. The caller without a password stays, since no throttle limits its return.
    const [key] = [...this.#known].find(([, known]) => known === caller) ?? []
    if (key && caller.requests === 0) this.#drop(key)
  }

  /** Behind a balancer all have one address, so this is not asked for the users who are at work. */
  #checkThrottle(address: string): void {
    if (!this.#throttle.isBlocked(address)) return
    const detail = 'this address has sent ten different wrong passwords in a minute'
    throw new Problem('throttled', detail, { retryAfterSeconds: 60 })
  }

  async close(): Promise<void> {
    clearInterval(this.#sweeper)
    for (const key of this.#known.keys()) this.#drop(key)
    await Promise.all(this.#closing)
  }

  #add(authorization: string | undefined): Caller {
    const caller = new Caller(this.#config, authorization === undefined ? undefined : credentialsOf(authorization))
    if (this.#known.size >= this.#config.maxUsers) this.#makeRoom()
    this.#known.set(authorization ?? '', caller)
    return caller
  }

  #makeRoom(): void {
    const idle = [...this.#known].filter(([, caller]) => caller.requests === 0)
    const [key] = idle.find(([, caller]) => !caller.isAccepted) ?? idle[0] ?? []
    if (key === undefined) throw new Problem('busy', `${this.#known.size} other users have requests here (maxUsers)`)
    this.#drop(key)
  }

  #sweep(): void {
    for (const [key, caller] of this.#known) {
      if (caller.requests === 0 && !caller.wasUsed) this.#drop(key)
      caller.wasUsed = false
    }
  }

  #drop(key: string): void {
    const closed: Promise<void> = this.#known
      .get(key)!
      .close()
      .catch((error: unknown) => this.#report(toError(error), "closing a user's clients"))
      .finally(() => this.#closing.delete(closed))
    this.#known.delete(key)
    this.#closing.add(closed)
  }
}

function credentialsOf(authorization: string): SessionCredentialsInit {
  const encoded = authorization.length <= MAX_AUTHORIZATION_LENGTH && /^Basic +([\w+/]+=*)$/i.exec(authorization)?.[1]
  const bytes = Buffer.from(encoded || '', 'base64')
  const [, accessKey, secretKey] = (isUtf8(bytes) && /^([^:\s\p{Cc}]+):(.+)$/su.exec(bytes.toString())) || []
  if (accessKey !== undefined && secretKey !== undefined) return { accessKey, secretKey }
  throw new Problem('unauthenticated', 'the Authorization header must be Basic, with a user and a password')
}
