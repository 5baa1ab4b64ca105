import type { ClientEvent, ErrorReporter } from '../diagnostics.js'
import { toError } from '../errors.js'
import { javaStringHash } from '../message/java-hash.js'
import { Backoff } from './backoff.js'
import type { BrokerApi } from './broker-api.js'
import type { BrokerFeatures } from './broker-features.js'
import type { ConsumerData } from './heartbeat.js'
import { encodeHeartbeat } from './heartbeat.js'
import type { WaitOptions } from './name-server-api.js'
import { Rounds } from './rounds.js'
import type { RouteTable } from './route-table.js'
import type { ServerHealth } from './server-health.js'
import { timers } from '../timers.js'

/** The heartbeat interval for a disconnected broker, until it responds. */
const RECONNECT_INTERVAL_MS = 1_000
/**
 * A broker that closes an idle connection is still up, so the first heartbeat follows after this. The delay doubles
 * while connections keep closing.
 */
const FIRST_RECONNECT_MS = 5

/** The contents and destinations of heartbeats. */
export interface HeartbeatContext {
  readonly clientId: string
  readonly routes: RouteTable
  readonly brokerApi: BrokerApi
  readonly features: BrokerFeatures
  readonly health: ServerHealth
  /** `useHeartbeatV2`: omits subscriptions that a broker already has. */
  readonly v2: boolean
  readonly report: ErrorReporter
  /** Groups of producers. */
  producerGroups(): readonly string[]
  /** Groups of consumers. */
  consumers(): readonly ConsumerData[]
  waitOptions(): WaitOptions
  /** See `RemotingClient#isForeign`. */
  isForeign(address: string): boolean
  /**
   * False before the start and after the shutdown: no heartbeat is sent then except by {@link HeartbeatService.toAll}.
   */
  isRunning(): boolean
  emit(event: ClientEvent): void
  /** A broker has accepted a heartbeat after a lost connection. */
  reconnected(): void
  /** A broker has failed this many heartbeats, about one per second, since its connection broke. */
  unreachable(tries: number): void
}

/**
 * Sends heartbeats: to all brokers periodically, to a new one as soon as a route lists it, and to a disconnected one
 * until it responds (`impl/factory/MQClientInstance.java#sendHeartbeatToAllBrokerWithLock`, `#sendHeartbeatToBroker`).
 * Java sends one when a channel becomes active (`ChannelEventListener#onChannelActive`); here the heartbeat opens the
 * connection.
 */
export class HeartbeatService {
  readonly #context: HeartbeatContext
  /** Brokers that have responded on their current connection. */
  readonly #connected = new Set<string>()
  readonly #greetings = new Map<string, Promise<unknown>>()
  /** Disconnected brokers, with the number of failed heartbeats since. */
  readonly #lost = new Map<string, number>()
  readonly #reconnectTimers = new Set<NodeJS.Timeout>()
  /** The data that each broker with heartbeat V2 already has, by address. */
  readonly #known = new Map<string, string>()
  readonly #firstPause = new Backoff(FIRST_RECONNECT_MS, RECONNECT_INTERVAL_MS)
  readonly #rounds = new Rounds(() => this.#toAll())
  /** The callers of {@link toAll} that wait for the next round, and want to know of each broker that accepts it. */
  readonly #onAccepted: ((address: string) => void)[] = []
  #lastLossMs = -Infinity

  constructor(context: HeartbeatContext) {
    this.#context = context
  }

  /** The first heartbeats to new brokers that are in flight, by address. They never reject. */
  get greetings(): ReadonlyMap<string, Promise<unknown>> {
    return this.#greetings
  }

  /** Resolves when the rounds of {@link toAll} that have been asked for are over. */
  get roundEnded(): Promise<unknown> {
    return this.#rounds.ended
  }

  /**
   * Sends a heartbeat to all masters, and to slaves too if there are consumers. Rounds do not overlap. Each sends the
   * state at its start, and calls during a round share the next one. A round waits for no sick broker, unless all are.
   *
   * @param onAccepted called for each broker as soon as it has accepted the heartbeat
   * @returns false if there was no broker or no group
   */
  toAll(onAccepted?: (address: string) => void): Promise<boolean> {
    if (onAccepted !== undefined) this.#onAccepted.push(onAccepted)
    return this.#rounds.next()
  }

  /** Sends a heartbeat to brokers that are new after a route change. Each gets one, however many routes list it. */
  toNew(): void {
    const isNew = (address: string): boolean =>
      !this.#connected.has(address) && !this.#lost.has(address) && !this.#greetings.has(address)
    // This comes first, because `#wanted()` goes through all subscriptions.
    if (!this.#context.isRunning() || !this.#context.routes.addresses(false).some(isNew)) return
    for (const address of this.#wanted().filter(isNew)) {
      const greeting = this.#to(address).then(() => this.#greetings.delete(address))
      this.#greetings.set(address, greeting)
    }
  }

  /** Whether a broker has accepted a heartbeat on its current connection. */
  isConnected(address: string): boolean {
    return this.#connected.has(address)
  }

  /**
   * A broker has become a master: requests that failed at the former one are retried as soon as this one knows the
   * client.
   */
  async promoted(address: string): Promise<void> {
    if (!this.#wanted().includes(address)) return
    if ((await this.#to(address)) && this.#context.isRunning()) this.#context.reconnected()
  }

  /**
   * Unregisters from the brokers that are no longer in use. They would list the consumers until their heartbeats expire,
   * and other members would leave queues to them.
   */
  leaveUnused(): void {
    const used = new Set(this.#context.routes.addresses(false))
    for (const address of this.#connected) if (!used.has(address)) void this.#leave(address)
  }

  /** A connection has closed, so its broker has unregistered this client. */
  closed(address: string, reason: string): void {
    this.#known.delete(address)
    if (this.#connected.delete(address)) this.#context.emit({ type: 'disconnect', peer: 'broker', address, reason })
    if (!this.#context.isRunning() || this.#lost.has(address) || !this.#wanted().includes(address)) return
    if (timers.now() - this.#lastLossMs > 2 * RECONNECT_INTERVAL_MS) this.#firstPause.reset()
    else this.#firstPause.grow()
    this.#lastLossMs = timers.now()
    this.#reconnectLater(address, 0)
  }

  /** A broker has unregistered this client but kept its connection, as it does when a user is disabled. */
  forgotten(address: string): void {
    if (!this.#context.isRunning() || this.#lost.has(address)) return
    this.#known.delete(address)
    // Not at once, because the next response may say the same.
    this.#reconnectLater(address, 1)
  }

  /** Stops reconnecting. */
  stop(): void {
    for (const timer of this.#reconnectTimers) timers.clearTimeout(timer)
    this.#reconnectTimers.clear()
    this.#lost.clear()
  }

  #wanted(): string[] {
    const { routes, consumers, producerGroups } = this.#context
    if (consumers().length > 0) return routes.addresses(false)
    return producerGroups().length > 0 ? routes.addresses(true) : []
  }

  async #toAll(): Promise<boolean> {
    const listeners = this.#onAccepted.splice(0)
    const addresses = this.#wanted()
    if (addresses.length === 0) return false
    const send = async (address: string): Promise<void> => {
      if (await this.#to(address)) for (const listener of listeners) listener(address)
    }
    const heartbeats = addresses.map(address => ({ address, sent: send(address) }))
    await Promise.all(this.#context.health.preferred(heartbeats).map(({ sent }) => sent))
    return true
  }

  async #to(address: string): Promise<boolean> {
    const { health, report, isRunning } = this.#context
    try {
      // A frozen broker would get a heartbeat on one connection after another. Apache's registers them all when it
      // wakes, and lists each as a member for two minutes.
      const recovery = health.recovery(address)
      if (recovery !== undefined) await recovery
      await this.#register(address)
      return true
    } catch (error) {
      if (isRunning()) report(toError(error), `heartbeat to ${address}`)
      return false
    }
  }

  async #register(address: string): Promise<void> {
    const { clientId, brokerApi, v2, emit, isForeign } = this.#context
    const consumers = this.#context.consumers()
    const groups = this.#context.producerGroups()
    // Subscription versions are not part of the fingerprint, but brokers must receive them.
    const content = v2 ? JSON.stringify([groups, consumers]) : ''
    const known = v2 && this.#known.get(address) === content
    const body = encodeHeartbeat(clientId, groups, known ? consumers.map(withoutSubscriptions) : consumers, {
      heartbeatFingerprint: v2 ? fingerprintOf(groups, consumers) : 0,
      withoutSub: known
    })
    const wasForeign = isForeign(address)
    const response = await brokerApi.heartbeat(address, body, this.#context.waitOptions())
    this.#context.features.note(address, response.features)
    if (!wasForeign && isForeign(address)) {
      // The broker is older than its name server. It keeps the language that it could not read until the client
      // leaves.
      await this.#unregister(address)
      return this.#register(address)
    }
    if (v2 && response.subChanged) this.#known.delete(address)
    else if (v2 && response.supportsV2) this.#known.set(address, content)
    if (!this.#connected.has(address)) {
      this.#connected.add(address)
      emit({ type: 'connect', peer: 'broker', address })
    }
  }

  async #leave(address: string): Promise<void> {
    this.#connected.delete(address)
    await this.#unregister(address)
    if (!this.#context.isRunning() || !this.#wanted().includes(address)) return
    // It is in use again, and may have handled the new heartbeat before these requests.
    this.#known.delete(address)
    await this.promoted(address)
  }

  async #unregister(address: string): Promise<void> {
    const { clientId, brokerApi, consumers, producerGroups, waitOptions } = this.#context
    this.#known.delete(address)
    const groups = [
      ...consumers().map(({ groupName }) => ({ consumerGroup: groupName })),
      ...producerGroups().map(producerGroup => ({ producerGroup }))
    ]
    // An unreachable broker notices when the connection closes.
    await Promise.allSettled(groups.map(group => brokerApi.unregisterClient(address, clientId, group, waitOptions())))
  }

  #reconnectLater(address: string, tries: number): void {
    this.#lost.set(address, tries)
    const timer = timers
      .setTimeout(
        () => {
          this.#reconnectTimers.delete(timer)
          void this.#reconnect(address, tries)
        },
        tries === 0 ? this.#firstPause.ms : RECONNECT_INTERVAL_MS
      )
      .unref()
    this.#reconnectTimers.add(timer)
  }

  async #reconnect(address: string, tries: number): Promise<void> {
    const { isRunning, reconnected, unreachable } = this.#context
    const reached = this.#wanted().includes(address) && (await this.#to(address))
    this.#lost.delete(address)
    if (!isRunning()) return
    if (reached) {
      reconnected()
    } else if (this.#wanted().includes(address)) {
      this.#reconnectLater(address, tries + 1)
      if (tries > 0) unreachable(tries)
    }
  }
}

function withoutSubscriptions(data: ConsumerData): ConsumerData {
  return { ...data, subscriptionDataSet: [] }
}

/**
 * A hash of the heartbeat, which brokers store and compare (`HeartbeatData.java#computeHeartbeatFingerprint`:
 * everything except the client id and subscription versions). Never 0, which means heartbeat V1.
 */
function fingerprintOf(groups: readonly string[], consumers: readonly ConsumerData[]): number {
  const content = consumers.map(data => ({
    ...data,
    subscriptionDataSet: data.subscriptionDataSet.map(subscription => ({ ...subscription, subVersion: 0 }))
  }))
  return javaStringHash(JSON.stringify([groups, content])) || 1
}
