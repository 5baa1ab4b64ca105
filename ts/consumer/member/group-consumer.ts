import { signalIn, signalOfShutdown } from '../../call-options.js'
import { ServiceState } from '../../client/service-state.js'
import type { ClientEvent } from '../../diagnostics.js'
import type { ConsumerHealth } from './health.js'
import type { GroupConfig, Membership } from './membership.js'

/**
 * The lifecycle of `PushConsumer`, `LitePullConsumer` and `SimpleConsumer`.
 *
 * @group Supporting types, not for direct use
 */
export abstract class GroupConsumer<Config extends GroupConfig> {
  /** Not protected: that would collide with the fields of applications' subclasses. */
  readonly #membership: Membership<Config>

  protected constructor(membership: Membership<Config>) {
    this.#membership = membership
  }

  /** The lifecycle state, such as `RUNNING`. */
  get state(): ServiceState {
    return this.#membership.lifecycle.state
  }

  /** The validated options, with defaults applied. */
  get options(): Config {
    return this.#membership.config
  }

  /** `ip@instanceName` once started. */
  get clientId(): string | undefined {
    return this.#membership.member?.instance.clientId
  }

  /**
   * Iterates over this client's events: connections, route and name server changes, and background errors.
   *
   * It can be called before `start()`, and more than once. The iterator ends when the signal fires or the consumer
   * shuts down. A slow reader loses the oldest events, and gets a `missed` event with their count.
   *
   * ```ts
   * for await (const event of consumer.status()) if (event.type === 'disconnect') console.log(event.address, event.reason)
   * ```
   */
  status(options: { signal?: AbortSignal } = {}): AsyncIterableIterator<ClientEvent> {
    return this.#membership.lifecycle.status.stream(signalIn('status()', options))
  }

  /**
   * Reports which brokers respond, which queues this consumer reads, their lag, and what blocks them. It can be called
   * in any state. A broker that does not respond within `mqClientApiTimeout` counts as unreachable.
   *
   * ```ts
   * http.createServer(async (_request, response) => response.writeHead((await consumer.health()).healthy ? 200 : 503).end())
   * ```
   *
   * @throws AbortedError if the signal fires
   */
  async health(options: { signal?: AbortSignal } = {}): Promise<ConsumerHealth> {
    const signal = signalIn('health()', options)
    const [{ member }, state] = [this.#membership, this.state]
    if (member !== undefined && state === ServiceState.RUNNING) return member.health(signal)
    return { healthy: false, state, brokers: [], missingTopics: [], queues: [], lag: NaN }
  }

  /**
   * Connects and joins the group. A topic that does not exist yet is read when it appears. A `LitePullConsumer` also
   * completes its first rebalance.
   *
   * After a failed or aborted start the consumer holds no connection or timer, and `start()` can be called again. It
   * keeps its subscriptions, assigned queues, listeners, hooks and `status()` iterators. {@link shutdown} ends it for
   * good.
   *
   * @throws ClientStateError if it is starting, running or shut down, or its client instance already has a consumer of
   *   this group
   * @throws ConfigError if there is no name server or the group name is invalid; if a `PushConsumer` has no listener, or
   *   an orderly one in POP mode
   * @throws RouteError if no name server responds
   * @throws BrokerError if a broker rejects a `MessageSelector`; NotSupportedError if it lacks POP and the consumer needs
   *   it; AbortedError
   */
  start(options: { signal?: AbortSignal } = {}): Promise<void> {
    return Promise.try(() => this.#membership.lifecycle.start(signalIn('start()', options)))
  }

  /**
   * Stops fetching, waits for listener calls and loops for up to `awaitTerminationMillisWhenShutdown`, commits the offsets
   * (waiting up to 5 s for the brokers), and leaves the group. Loops end, and a pending `poll()` or `receive()` returns no
   * messages. It waits for a `start()` in progress, and is idempotent.
   *
   * - A `PushConsumer` in POP mode hands unfinished messages back.
   * - A `LitePullConsumer` reports unacknowledged messages to `onError`, and they are redelivered to the group. Call
   *   `commit()` after the last `poll()` to avoid that.
   * - A `SimpleConsumer` waits for acknowledgements in flight. Unacknowledged messages are redelivered when their invisible
   *   time expires.
   *
   * A listener or the body of a `messages()` loop may await it. It then resolves once the other calls have finished and
   * are committed, and the shutdown completes when that listener returns or that loop continues.
   *
   * @param options the signal ends the wait for listeners and loops
   */
  shutdown(options: { signal?: AbortSignal } = {}): Promise<void> {
    let signal: AbortSignal | undefined
    try {
      signal = signalOfShutdown(options)
    } catch (error) {
      return Promise.reject(error)
    }
    const shutdown = this.#membership.lifecycle.shutdown(signal)
    return this.#membership.member?.awaitShutdown(shutdown) ?? shutdown
  }

  /** The same as {@link shutdown}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.shutdown()
  }
}
