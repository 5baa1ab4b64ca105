import type { LoggerService } from '@nestjs/common'
import { ReplaySubject, distinctUntilChanged } from 'rxjs'
import type { ErrorReporter } from '../diagnostics.js'
import { describeFault, guarded } from '../diagnostics.js'
import { InvalidArgumentError, quoted } from '../errors.js'
import type { ClientEvent } from '../index.js'

/** `connected` while a broker is connected. For a server that has not needed a broker yet, a name server counts too. */
export type RocketMQStatus = 'connected' | 'disconnected'

/** The events of `on()`, with their listeners. */
export interface RocketMQEvents {
  /** A broker or name server responded for the first time, or for the first time since `disconnect`. */
  connect: (event: Extract<ClientEvent, { type: 'connect' }>) => void
  /** The connection to a broker or name server closed. It is reopened when needed. */
  disconnect: (event: Extract<ClientEvent, { type: 'disconnect' }>) => void
  /** Something failed in the background, such as the handler of an event. */
  error: (error: Error) => void
}

/** Turns the events of a producer or consumer into the `status` and `on()` of a transport. */
export class StatusWatch {
  readonly #changes = new ReplaySubject<RocketMQStatus>(1)
  readonly status = this.#changes.pipe(distinctUntilChanged())
  readonly #listeners = new Map<string, Function[]>([
    ['connect', []],
    ['disconnect', []],
    ['error', []]
  ])
  #brokers = new Set<string>()

  /** @throws InvalidArgumentError if there is no such event */
  on(event: string, listener: Function): void {
    const listeners = this.#listeners.get(event)
    if (listeners === undefined) {
      throw new InvalidArgumentError(`there is no event ${quoted(event)}: use connect, disconnect or error`)
    }
    if (typeof listener !== 'function') {
      throw new InvalidArgumentError(`the listener of ${event} must be a function, not ${quoted(listener)}`)
    }
    listeners.push(listener)
  }

  set(status: RocketMQStatus): void {
    this.#changes.next(status)
  }

  /** Whether the client has a broker whose loss it would report. */
  get followsBroker(): boolean {
    return this.#brokers.size > 0
  }

  /**
   * Runs until the client shuts down.
   *
   * @param firstPeer whose connections decide until a broker has been connected
   */
  async follow(events: AsyncIterable<ClientEvent>, firstPeer: 'broker' | 'nameServer'): Promise<void> {
    const connected = { broker: new Set<string>(), nameServer: new Set<string>() }
    this.#brokers = connected.broker
    let decisive = connected[firstPeer]
    for await (const event of events) {
      if (event.type === 'fault') this.#emit('error', event.error)
      if (event.type !== 'connect' && event.type !== 'disconnect') continue
      this.#emit(event.type, event)
      if (event.type === 'connect') connected[event.peer].add(event.address)
      else connected[event.peer].delete(event.address)
      if (event.peer === 'broker') decisive = connected.broker
      if (connected[event.peer] === decisive) this.set(decisive.size > 0 ? 'connected' : 'disconnected')
    }
  }

  #emit(event: keyof RocketMQEvents, argument: unknown): void {
    for (const listener of this.#listeners.get(event)!) guarded(() => listener(argument))
  }
}

/** Sends background errors to NestJS's log, unless the options name a place for them. */
export function withErrorLog<Options extends { onError?: ErrorReporter | undefined; logger?: unknown }>(
  options: Options,
  log: LoggerService
): Options {
  if (options.onError !== undefined || options.logger !== undefined) return options
  const onError: ErrorReporter = (error, doing, failed) => log.error(describeFault(error, doing, failed))
  return { ...options, onError }
}
