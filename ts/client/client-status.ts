import type { AbortListener } from '../abort-listeners.js'
import { checkedSignal, listenToAbort, stopListening } from '../abort-listeners.js'
import type { ClientEvent, ErrorReporter, Logger } from '../diagnostics.js'
import { describeFault, guarded, warningReporter } from '../diagnostics.js'
import type { Outage } from './outages.js'
import { Outages } from './outages.js'

/** The number of events buffered for a slow reader. */
const MAX_EVENTS = 256

/** One per process, so that clients that share a failure do not each print it. */
const warn = warningReporter()

/** Event callbacks, in addition to the iterators of `status()`. */
export interface StatusOptions {
  readonly onError: ErrorReporter | undefined
  readonly logger: Logger | undefined
}

/** Any event other than a failure. */
type Change = Exclude<ClientEvent, { type: 'fault' }>

/**
 * Distributes the events of one producer or consumer. `status()` delivers all events to any number of readers, the
 * `logger` option gets all of them, and `onError` gets the faults. With neither option, faults become process warnings.
 * It has no overhead while idle.
 *
 * Failures caused by an unreachable broker or name server would flood the logs. Loggers and warnings therefore report
 * an outage once at its start, and once at its end with the number of failures. `onError` and `status()` get its first,
 * second, fourth, eighth ... failure.
 */
export class ClientStatus {
  readonly #options: StatusOptions
  readonly #streams = new Set<EventStream>()
  readonly #outages = new Outages()
  #ended = false

  constructor(options: StatusOptions) {
    this.#options = options
  }

  /** Reports a failure in the background. */
  readonly report: ErrorReporter = (error, doing, failed) =>
    this.emit({ type: 'fault', error, doing, ...(failed && { failed }) })

  /** Reports an event. An exception from `logger` or `onError` is rethrown as uncaught, and interrupts nothing here. */
  emit(event: ClientEvent): void {
    if (event.type === 'fault') {
      this.#fault(event)
      return
    }
    const { logger } = this.#options
    const over = this.#follow(event, logger !== undefined)
    if (logger !== undefined) guarded(() => log(logger, event, over))
    this.#push(event)
  }

  #fault(event: Extract<ClientEvent, { type: 'fault' }>): void {
    const { logger, onError } = this.#options
    const { error, doing, failed } = event
    const outage = this.#outages.recordFailure(error, doing)
    const failures = outage?.failures ?? 1
    const isFirst = failures === 1 && outage?.known !== true
    if (logger !== undefined && isFirst) {
      guarded(() => logger.error({ err: error, doing, ...failed }, describeFault(error, doing, failed)))
    }
    if (onError === undefined && logger === undefined && isFirst) warn(error, doing, failed)
    if ((failures & (failures - 1)) !== 0) return
    if (onError !== undefined)
      guarded(() => (failed === undefined ? onError(error, doing) : onError(error, doing, failed)))
    this.#push(event)
  }

  /** Tracks which peers are reachable. Returns the outage that this event ends, if any. */
  #follow(event: Change, known: boolean): Outage | undefined {
    if (event.type === 'connect') return this.#outages.end(event.address)
    if (event.type === 'disconnect') this.#outages.begin(event.address, known)
    if (event.type === 'routeChange') this.#outages.routed()
    return undefined
  }

  #push(event: ClientEvent): void {
    for (const stream of this.#streams) stream.push(event)
  }

  /** The events from now on, until the reader leaves the loop, the signal fires, or the client has shut down. */
  stream(given?: AbortSignal): AsyncIterableIterator<ClientEvent> {
    const signal = checkedSignal(given)
    const stream: EventStream = new EventStream(() => {
      this.#streams.delete(stream)
      if (signal !== undefined) stopListening(signal, stream)
    })
    if (this.#ended || signal?.aborted === true) stream.end()
    else {
      this.#streams.add(stream)
      if (signal !== undefined) listenToAbort(signal, stream)
    }
    return stream
  }

  /** Ends the iterators once they have read their buffered events. */
  end(): void {
    this.#ended = true
    for (const stream of this.#streams) stream.end()
  }
}

/** The events that one reader has not read, at most {@link MAX_EVENTS}. */
class EventStream implements AsyncIterableIterator<ClientEvent>, AbortListener {
  readonly #onEnd: () => void
  #events: ClientEvent[] = []
  #missed = 0
  #waiting: ((result: IteratorResult<ClientEvent>) => void)[] = []
  #ended = false

  constructor(onEnd: () => void) {
    this.#onEnd = onEnd
  }

  push(event: ClientEvent): void {
    const reader = this.#waiting.shift()
    if (reader !== undefined) {
      reader({ done: false, value: event })
      return
    }
    this.#events.push(event)
    if (this.#events.length <= MAX_EVENTS) return
    this.#events.shift()
    this.#missed++
  }

  async next(): Promise<IteratorResult<ClientEvent>> {
    if (this.#missed > 0) {
      const count = this.#missed
      this.#missed = 0
      return { done: false, value: { type: 'missed', count } }
    }
    const value = this.#events.shift()
    if (value !== undefined) return { done: false, value }
    if (this.#ended) return { done: true, value: undefined }
    return new Promise(resolve => this.#waiting.push(resolve))
  }

  async return(): Promise<IteratorResult<ClientEvent>> {
    this.#events = []
    this.#missed = 0
    this.end()
    return { done: true, value: undefined }
  }

  end(): void {
    if (this.#ended) return
    this.#ended = true
    this.#onEnd()
    for (const reader of this.#waiting.splice(0)) reader({ done: true, value: undefined })
  }

  /** The reader's signal fired. */
  handleAbort(): void {
    this.end()
  }

  [Symbol.asyncIterator](): this {
    return this
  }
}

function log(logger: Logger, event: Change, over: Outage | undefined): void {
  switch (event.type) {
    case 'connect': {
      const { peer, address } = event
      if (over === undefined) {
        logger.info({ peer, address }, `connected to ${address}`)
        break
      }
      const { failures } = over
      const outageMs = Date.now() - over.sinceMs
      const text = `reconnected to ${address} after ${outageMs} ms and ${failures} failures`
      logger.info({ peer, address, outageMs, failures }, text)
      break
    }
    case 'disconnect':
      logger.warn(
        { peer: event.peer, address: event.address, reason: event.reason },
        `connection to ${event.address} ended: ${event.reason}`
      )
      break
    case 'routeChange':
      logger.info({ topic: event.topic, brokers: event.brokers }, `route of topic ${event.topic} has changed`)
      break
    case 'nameServerChange':
      logger.info(
        { addresses: event.addresses, before: event.before },
        `name servers are now ${event.addresses.join(';')}`
      )
      break
    case 'missed':
  }
}
