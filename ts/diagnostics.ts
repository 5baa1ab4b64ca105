import type { Channel } from 'node:diagnostics_channel'
import { tracingChannel } from 'node:diagnostics_channel'
import { RocketMQError, excerpt, withExcerpts } from './errors.js'
import { causesOf, withCauses, withoutUrlSecrets } from './thrown.js'

/**
 * Called with a background error, which no caller is waiting for.
 *
 * @param doing describes the operation that failed
 * @param failed identifies the message, if the error concerns one
 */
export type ErrorReporter = (error: Error, doing: string, failed?: FailedMessage) => void

/** Identifies the message that an error concerns. It does not include the body. */
export interface FailedMessage {
  readonly topic: string
  readonly msgId: string
  /** The message's keys, separated by spaces. */
  readonly keys: string | undefined
  /** Which delivery failed, starting at 1. */
  readonly attempt: number
  /** Set if a batch failed: its size. The other fields describe its first message. */
  readonly batchSize?: number
}

/** Identifies the messages of a failed call. */
export function failedMessage(
  messages: readonly (Omit<FailedMessage, 'attempt'> & { readonly reconsumeTimes: number })[]
): FailedMessage {
  const { topic, msgId, keys, reconsumeTimes } = messages[0]!
  return { topic, msgId, keys, attempt: reconsumeTimes + 1, ...(messages.length > 1 && { batchSize: messages.length }) }
}

/** The text of a log line or warning about an error. */
export function describeFault(error: Error, doing: string, failed: FailedMessage | undefined): string {
  const fields = Object.entries(failed ?? {}).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${name === 'keys' ? JSON.stringify(value) : value}`
  )
  const details = fields.length === 0 ? '' : ` [${fields.map(excerpt).join(', ')}]`
  // The errors of this package have the relevant part of their causes in their messages.
  const text = error instanceof RocketMQError ? error.message : withoutUrlSecrets(withCauses(error))
  return `${doing}: ${withExcerpts(text)}${details}`
}

/** A logger with pino's signature: structured fields, then the message. A winston logger is adapted automatically. */
export interface Logger {
  debug(fields: object, message: string): void
  info(fields: object, message: string): void
  warn(fields: object, message: string): void
  error(fields: object, message: string): void
}

/** A background event of a client. */
export type ClientEvent =
  /** A broker or name server responded for the first time, or for the first time since `disconnect`. */
  | { readonly type: 'connect'; readonly peer: Peer; readonly address: string }
  /** The connection to a broker or name server closed. It is reopened when needed. */
  | { readonly type: 'disconnect'; readonly peer: Peer; readonly address: string; readonly reason: string }
  /** A topic's route was discovered or changed. `brokers` maps broker names to the addresses of their masters. */
  | { readonly type: 'routeChange'; readonly topic: string; readonly brokers: Readonly<Record<string, string>> }
  /** The list of name servers has changed. */
  | { readonly type: 'nameServerChange'; readonly addresses: readonly string[]; readonly before: readonly string[] }
  /** Something failed in the background. `onError` gets it too. */
  | { readonly type: 'fault'; readonly error: Error; readonly doing: string; readonly failed?: FailedMessage }
  /** The reader was too slow, and the oldest `count` events were dropped. */
  | { readonly type: 'missed'; readonly count: number }

/**
 * The kind of server that a connection leads to.
 *
 * @group Supporting types, not for direct use
 */
export type Peer = 'broker' | 'nameServer'

/** The minimum interval between warnings about the same kind of failure, in milliseconds. */
const REPEAT_AFTER_MS = 30_000

/** Bounds the tracked kinds, since descriptions may name individual messages. */
const MAX_KINDS = 256

/**
 * The default reporter. It emits a process warning (printed on standard error unless the process handles `warning`), at
 * most one every 30 seconds per operation.
 */
export function warningReporter(): ErrorReporter {
  const lastMs = new Map<string, number>()
  return (error, doing, failed) => {
    const now = Date.now()
    if (now - (lastMs.get(doing) ?? -Infinity) < REPEAT_AFTER_MS) return
    if (lastMs.size >= MAX_KINDS) lastMs.clear()
    lastMs.set(doing, now)
    process.emitWarning(describeFault(error, doing, failed), { type: error.name, detail: detailOf(error) })
  }
}

function detailOf(error: Error): string {
  const [cause] = error instanceof RocketMQError ? causesOf(error) : []
  return cause === undefined ? '' : `because: ${withExcerpts(withoutUrlSecrets(withCauses(cause)))}`
}

/** Warns of a likely mistake in the application: through its logger, or without one as a process warning. */
export function warnOfMistake(logger: Logger | undefined, fields: object, warning: string): void {
  if (logger === undefined) process.emitWarning(warning)
  else guarded(() => logger.warn(fields, warning))
}

/** Calls a user callback. Its exception is rethrown as uncaught, and interrupts nothing here. */
export function guarded(callback: () => void): void {
  try {
    callback()
  } catch (thrown) {
    process.nextTick(() => {
      throw thrown
    })
  }
}

/**
 * An operation that begins, as this package's own instrumentation gets it. A subscriber of a {@link Tracing} channel
 * gets the end of every operation, whereas this one asks for it. So a span that is not sampled costs nothing after its
 * start.
 */
export interface Instrumented<Event> {
  readonly event: Event
  /** The client's `namespace`, or else its `namespaceV2`. */
  readonly namespace: string | undefined
  /** Called when the operation has ended. Without any, the event is not kept or updated. */
  readonly onEnd: (() => void)[]
}

/** The fields that a {@link Tracing} event gains on completion. */
interface Ended {
  error?: unknown
}

/**
 * A tracing channel of `node:diagnostics_channel` for asynchronous work. As with `TracingChannel#tracePromise`, its
 * five channels get the same object: `start` and `end` around the synchronous part, `error` after a failure,
 * `asyncStart` and `asyncEnd` on completion. Check {@link active} first, so that no event is built without subscribers.
 */
export class Tracing<Event extends Ended> {
  readonly #start: Channel
  readonly #end: Channel
  readonly #asyncStart: Channel
  readonly #asyncEnd: Channel
  readonly #error: Channel

  constructor(name: string) {
    // Kept separately: checking each is cheaper than `TracingChannel#hasSubscribers`.
    const { start, end, asyncStart, asyncEnd, error } = tracingChannel(name)
    this.#start = start
    this.#end = end
    this.#asyncStart = asyncStart
    this.#asyncEnd = asyncEnd
    this.#error = error
  }

  /** Whether there are subscribers. */
  get active(): boolean {
    return (
      this.#start.hasSubscribers ||
      this.#asyncEnd.hasSubscribers ||
      this.#error.hasSubscribers ||
      this.#end.hasSubscribers ||
      this.#asyncStart.hasSubscribers
    )
  }

  /** Runs the synchronous part, with the channel's bound stores active. Call {@link ended} on completion. */
  run<T>(event: Event, work: () => T): T {
    return this.#start.runStores(event, () => {
      try {
        return work()
      } finally {
        this.#end.publish(event)
      }
    })
  }

  /** Publishes the completion. */
  ended(event: Event): void {
    if (event.error !== undefined) this.#error.publish(event)
    this.#asyncStart.publish(event)
    this.#asyncEnd.publish(event)
  }
}
