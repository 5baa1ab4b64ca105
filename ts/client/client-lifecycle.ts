import { checkedSignal, abortable } from '../abort-listeners.js'
import { ClientStateError } from '../errors.js'
import type { ClientInstance, ClientGroup } from './client-instance.js'
import type { StatusOptions } from './client-status.js'
import { ClientStatus } from './client-status.js'
import { isConnectionFailure } from './retry-rule.js'
import { ServiceState, notRunning, notStartable } from './service-state.js'

/** As many as a send has by default: enough for one lost connection to a name server, and one to a broker. */
const START_ATTEMPTS = 3

/** The lifecycle steps of a kind of client, in their order. After a failed start they begin again with `open`. */
export interface LifecycleSteps {
  /** Registers with its client instance ({@link ClientLifecycle.enter}). Cleans up on failure. */
  open(signal: AbortSignal | undefined): Promise<void>
  /**
   * Finishes initialization. If it fails, or the signal fires, the client is closed. It is not cancelled then, so after
   * a wait it must not touch what the next start has created.
   */
  prepare(signal: AbortSignal | undefined): Promise<void>
  /** Like `prepare`, but the client already accepts calls, so it may call the application. */
  begin?(): Promise<unknown>
  /** Stops all work and leaves the client instance. The signal aborts only the waits. */
  close(signal: AbortSignal | undefined): Promise<void>
  /** Forgets what a failed start has created, and keeps what the application has set up. */
  reset?(): void
}

/**
 * The lifecycle of a client: it runs once, and is shut down once, even with concurrent calls. A failed start releases
 * everything, and can be repeated.
 */
export class ClientLifecycle {
  /** The client's events. Its iterators end at shutdown. */
  readonly status: ClientStatus
  readonly #what: string
  readonly #steps: LifecycleSteps
  #state: ServiceState = ServiceState.CREATE_JUST
  /** The start in progress. */
  #starting: Promise<void> | undefined
  #ending: Promise<void> = Promise.resolve()

  /** @param what the kind of client, for error texts */
  constructor(what: string, options: StatusOptions, steps: LifecycleSteps) {
    this.#what = what
    this.status = new ClientStatus(options)
    this.#steps = steps
  }

  /** The current state. */
  get state(): ServiceState {
    return this.#state
  }

  /** The error for a call that needs a running client. */
  notRunning(): ClientStateError {
    return notRunning(this.#what, this.#state)
  }

  /** @throws ClientStateError if it is starting, running or shut down */
  checkFresh(): void {
    const hasFailed = this.#state === ServiceState.START_FAILED && this.#starting === undefined
    if (this.#state !== ServiceState.CREATE_JUST && !hasFailed) throw notStartable(this.#what, this.#state)
  }

  /**
   * Starts the client.
   *
   * @param given a signal that aborts the start
   * @throws ClientStateError as {@link checkFresh}, AbortedError, and what {@link LifecycleSteps} throw
   */
  async start(given: AbortSignal | undefined): Promise<void> {
    const signal = checkedSignal(given)
    this.checkFresh()
    this.#state = ServiceState.START_FAILED
    this.#starting = this.#start(signal).finally(() => (this.#starting = undefined))
    return this.#starting
  }

  /**
   * Registers the client with its instance and starts the instance, as part of {@link LifecycleSteps.open}. Cleans up
   * on failure.
   *
   * @param registered false if the group is already registered there; the client then counts as never started
   */
  async enter(
    instance: ClientInstance,
    group: ClientGroup,
    registered: boolean,
    signal: AbortSignal | undefined
  ): Promise<void> {
    if (!registered) {
      this.#state = ServiceState.CREATE_JUST
      const { producerGroup, consumerGroup } = group
      const taken = producerGroup === undefined ? `consumer group ${consumerGroup}` : `producer group ${producerGroup}`
      throw new ClientStateError(
        `the ${taken} already exists on client ${instance.clientId}; use another group or instanceName`
      )
    }
    try {
      await abortable(`starting the ${this.#what}`, instance.start(), signal)
    } catch (error) {
      await instance.discard(group)
      throw error
    }
  }

  /**
   * Shuts the client down for good, after any start in progress. Does nothing if it was never started.
   *
   * @param given a signal that aborts the waits
   */
  async shutdown(given: AbortSignal | undefined): Promise<void> {
    const signal = checkedSignal(given)
    if (this.#state === ServiceState.START_FAILED && this.#starting !== undefined) {
      // This runs before the caller of `start()` sees a failure, so that caller cannot start again in between.
      const again = (): Promise<void> => this.shutdown(signal)
      return abortable('waiting for the start', this.#starting.then(again, again), signal).catch(() => undefined)
    }
    if (this.#state === ServiceState.START_FAILED) {
      this.#state = ServiceState.SHUTDOWN_ALREADY
      this.status.end()
    } else if (this.#state === ServiceState.RUNNING) {
      this.#state = ServiceState.SHUTDOWN_ALREADY
      this.#ending = this.#steps.close(signal).finally(() => this.status.end())
    }
    return this.#ending
  }

  async #start(signal: AbortSignal | undefined): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#attempt(signal)
      } catch (error) {
        if (this.#state === ServiceState.SHUTDOWN_ALREADY) throw error
        this.#steps.reset?.()
        if (attempt === START_ATTEMPTS || !isConnectionFailure(error)) throw error
      }
    }
  }

  async #attempt(signal: AbortSignal | undefined): Promise<void> {
    const doing = `starting the ${this.#what}`
    await this.#steps.open(signal)
    try {
      await abortable(doing, this.#steps.prepare(signal), signal)
      this.#state = ServiceState.RUNNING
      if (this.#steps.begin !== undefined) await abortable(doing, this.#steps.begin(), signal)
    } catch (error) {
      if (this.#state === ServiceState.SHUTDOWN_ALREADY) throw error
      this.#state = ServiceState.START_FAILED
      await this.#steps.close(undefined)
      throw error
    }
  }
}
