import { checkedSignal } from '../abort-listeners.js'
import { ClientStateError } from '../errors.js'
import { abortable } from './abortable.js'
import type { ClientInstance, ClientGroup } from './client-instance.js'
import type { StatusOptions } from './client-status.js'
import { ClientStatus } from './client-status.js'
import { ServiceState, notRunning, notStartable } from './service-state.js'

/** The lifecycle steps of a kind of client. Each is called at most once, in this order. */
export interface LifecycleSteps {
  /** Registers with its client instance ({@link ClientLifecycle.enter}). Cleans up on failure. */
  open(signal: AbortSignal | undefined): Promise<void>
  /** Finishes initialization. If it fails, or the signal fires, the client is closed. */
  prepare(signal: AbortSignal | undefined): Promise<void>
  /** Stops all work and leaves the client instance. The signal aborts only the waits. */
  close(signal: AbortSignal | undefined): Promise<void>
}

/** The lifecycle of a producer or consumer: it is started once, and shut down once, even with concurrent calls. */
export class ClientLifecycle {
  /** The client's events. Its iterators end at shutdown, and after a failed start. */
  readonly status: ClientStatus
  readonly #what: string
  readonly #steps: LifecycleSteps
  #state: ServiceState = ServiceState.CREATE_JUST
  #starting: Promise<void> = Promise.resolve()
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

  /** @throws ClientStateError when it was started */
  checkFresh(): void {
    if (this.#state !== ServiceState.CREATE_JUST) throw notStartable(this.#what, this.#state)
  }

  /**
   * Starts the client.
   *
   * @param given a signal that aborts the start
   * @throws ClientStateError when it was started before, AbortedError, and what {@link LifecycleSteps} throw
   */
  async start(given: AbortSignal | undefined): Promise<void> {
    const signal = checkedSignal(given)
    this.checkFresh()
    this.#state = ServiceState.START_FAILED
    this.#starting = this.#start(signal)
    return this.#starting
  }

  /**
   * Registers the client with its instance and starts the instance, as part of {@link LifecycleSteps.open}. Cleans up
   * on failure.
   *
   * @param registered false if the group is already registered there; the client can then be started again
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
   * Shuts the client down, after any start in progress. Does nothing if it is not running.
   *
   * @param given a signal that aborts the waits
   */
  async shutdown(given: AbortSignal | undefined): Promise<void> {
    const signal = checkedSignal(given)
    if (this.#state === ServiceState.START_FAILED) {
      const shutdown = this.#starting.then(
        () => this.shutdown(signal),
        () => undefined
      )
      return abortable('waiting for the start', shutdown, signal).catch(() => undefined)
    }
    if (this.#state === ServiceState.RUNNING) this.#end(signal)
    return this.#ending
  }

  async #start(signal: AbortSignal | undefined): Promise<void> {
    try {
      await this.#steps.open(signal)
    } catch (error) {
      if (this.#state === ServiceState.START_FAILED) this.status.end()
      throw error
    }
    try {
      await abortable(`starting the ${this.#what}`, this.#steps.prepare(signal), signal)
      this.#state = ServiceState.RUNNING
    } catch (error) {
      this.#end(undefined)
      await this.#ending
      throw error
    }
  }

  #end(signal: AbortSignal | undefined): void {
    this.#state = ServiceState.SHUTDOWN_ALREADY
    this.#ending = this.#steps.close(signal).finally(() => this.status.end())
  }
}
